"""The memory server of the Model Context Protocol: entities with observations, and relations, one on each line.

Every observation and relation is a message that can be understood by itself. There are no ids and no times: ids are hashes
of the texts, so what exists already is not recorded again.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence

from engram.events import MetadataValue
from engram.import_export.importers.conversation import (
    ForeignConversation,
    ForeignMessage,
    as_dict,
    as_list,
    id_or_hash,
    sanitize_text,
)
from engram.import_export.importers.json_stream import Record
from engram.import_export.importers.metadata import filter_metadata
from engram.import_export.importers.owners import RecordOwners, find_owners, with_owners


def matches_format(record: Record) -> bool:
    """Return whether it is an entity, a relation, or a whole graph of them."""
    kind = record.get("type")
    return (
        (kind == "entity" and "observations" in record)
        or (kind == "relation" and "relationType" in record)
        or (isinstance(record.get("entities"), list) and "relations" in record)
    )


def read_record(record: Record) -> Iterator[ForeignConversation]:
    """Yield the content of a record as one conversation for each of its owners."""
    is_graph = isinstance(record.get("entities"), list)
    parts = [*record["entities"], *as_list(record.get("relations"))] if is_graph else [record]
    by_owners: defaultdict[RecordOwners, list[Record]] = defaultdict(list)
    for part in map(as_dict, parts):
        by_owners[find_owners(part, record)].append(part)
    for owners, owned in by_owners.items():
        yield with_owners(_convert_graph_parts(owned), owners)


def _convert_graph_parts(parts: Sequence[Record]) -> ForeignConversation:
    metadata: dict[str, Mapping[str, MetadataValue]] = {}
    left_out: Counter[str] = Counter()
    for part in parts:
        texts = [*_to_sentences(part)]
        metadata |= dict.fromkeys(texts, filter_metadata({"entity_type": part.get("entityType")}).kept)
        observations = len(as_list(part.get("observations")))
        left_out["entities without observations"] += not (texts or observations)
        left_out["observations without text"] += observations + ("relationType" in part) - len(texts)
    return ForeignConversation(
        session_id="mcp-memory",
        is_of_user=True,
        messages=[
            ForeignMessage(message_id=id_or_hash("", text), role="user", text=text, metadata=kind)
            for text, kind in metadata.items()
        ],
        left_out=+left_out,
    )


def _to_sentences(part: Record) -> Iterator[str]:
    for observation in as_list(part.get("observations")):
        text = sanitize_text(observation) or sanitize_text(
            as_dict(observation).get("content") or as_dict(observation).get("text")
        )
        if text := text.strip():
            yield ": ".join(filter(None, (sanitize_text(part.get("name")), text)))
    if "relationType" in part:
        yield " ".join(sanitize_text(part.get(key)) for key in ("from", "relationType", "to"))
