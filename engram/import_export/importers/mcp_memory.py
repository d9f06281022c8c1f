"""The memory server of the Model Context Protocol: entities with observations, and relations, one on each line.

Every observation and relation is a message that can be understood by itself. There are no ids and no times: ids are hashes
of the texts, so what exists already is not recorded again.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence

from engram.events import Label
from engram.import_export.importers.conversation import ForeignConversation, ForeignMessage, fields, items, named, sound
from engram.import_export.importers.json_stream import Record
from engram.import_export.importers.metadata import labels
from engram.import_export.importers.owners import Owners, owners_of, reassigned


def knows(record: Record) -> bool:
    """Return whether it is an entity, a relation, or a whole graph of them."""
    kind = record.get("type")
    return (
        (kind == "entity" and "observations" in record)
        or (kind == "relation" and "relationType" in record)
        or (isinstance(record.get("entities"), list) and "relations" in record)
    )


def read(record: Record) -> Iterator[ForeignConversation]:
    """Yield the content of a record as one conversation for each of its owners."""
    is_graph = isinstance(record.get("entities"), list)
    parts = [*record["entities"], *items(record.get("relations"))] if is_graph else [record]
    by_owners: defaultdict[Owners, list[Record]] = defaultdict(list)
    for part in map(fields, parts):
        by_owners[owners_of(part, record)].append(part)
    for owners, owned in by_owners.items():
        yield reassigned(_conversation(owned), owners)


def _conversation(parts: Sequence[Record]) -> ForeignConversation:
    metadata: dict[str, Mapping[str, Label]] = {}
    left_out: Counter[str] = Counter()
    for part in parts:
        texts = [*_told(part)]
        metadata |= dict.fromkeys(texts, labels({"entity_type": part.get("entityType")}).kept)
        observations = len(items(part.get("observations")))
        left_out["entities without observations"] += not (texts or observations)
        left_out["observations without text"] += observations + ("relationType" in part) - len(texts)
    return ForeignConversation(
        session_id="mcp-memory",
        is_of_user=True,
        messages=[
            ForeignMessage(message_id=named("", text), role="user", text=text, metadata=kind)
            for text, kind in metadata.items()
        ],
        left_out=+left_out,
    )


def _told(part: Record) -> Iterator[str]:
    for observation in items(part.get("observations")):
        text = sound(observation) or sound(fields(observation).get("content") or fields(observation).get("text"))
        if text := text.strip():
            yield ": ".join(filter(None, (sound(part.get("name")), text)))
    if "relationType" in part:
        yield " ".join(sound(part.get(key)) for key in ("from", "relationType", "to"))
