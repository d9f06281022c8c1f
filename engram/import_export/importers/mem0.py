"""mem0: what `get_all` returned, saved as JSON. A memory is a sentence about somebody, and becomes a message."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

import msgspec

from engram.import_export.importers.conversation import (
    ForeignConversation,
    ForeignMessage,
    as_dict,
    as_list,
    id_or_hash,
    sanitize_text,
)
from engram.import_export.importers.json_stream import Record
from engram.import_export.importers.metadata import DROPPED_METADATA_REASON, filter_metadata
from engram.import_export.importers.owners import (
    RecordOwners,
    as_json_object,
    find_owners,
    snake_case_keys,
    with_owners,
)
from engram.import_export.importers.times import parse_time_ms

DEFAULT_PAGE_SIZE: Final = 20
"""How many memories `get_all` returns by default."""

_METADATA_FIELDS: Final = ("categories", "agent_id", "run_id", "actor_id", "expiration_date")
"""Fields of a memory that are stored as metadata, besides its `metadata`."""

_OWNER_FIELDS: Final = ("user_id", "agent_id", "run_id")
_NO_OWNERS: Final = RecordOwners()


def matches_format(record: Record) -> bool:
    """Return whether it is a memory, or a graph of relations."""
    is_graph = isinstance(record.get("relations"), list) and "entities" not in record
    return is_graph or (isinstance(record.get("memory"), str) and "id" in record)


def read_record(record: Record, default: RecordOwners = _NO_OWNERS) -> Iterator[ForeignConversation]:
    """Yield the session of the memory's owners, with this memory; `default` owns relations that name nobody."""
    if "memory" not in record:
        for relation in map(as_dict, as_list(record.get("relations"))):
            yield _convert_relation(relation, record, default)
        return
    memory, owners = snake_case_keys(record), find_owners(record)
    owner = next((key for key in _OWNER_FIELDS if memory.get(key)), "")
    text = sanitize_text(record["memory"])
    metadata = filter_metadata(
        {**{key: memory.get(key) for key in _METADATA_FIELDS if key != owner}, **as_json_object(memory.get("metadata"))}
    )
    left_out = {DROPPED_METADATA_REASON: metadata.dropped} if metadata.dropped else {}
    previous = _empty_conversation(record)
    conversation = msgspec.structs.replace(
        _empty_conversation(memory),
        messages=[_convert_memory(record, text, metadata.kept)] if text.strip() else [],
        left_out=left_out if text.strip() else {"without text": 1},
        previous=None if previous == _empty_conversation(memory) else previous,
    )
    yield with_owners(conversation, owners)


def _empty_conversation(record: Record) -> ForeignConversation:
    owner = next((key for key in _OWNER_FIELDS if record.get(key)), "")
    return ForeignConversation(
        session_id="mem0",
        is_of_user=True,
        owner="" if owner in {"", "user_id"} else str(record[owner]),
        user_id=id_or_hash(record["user_id"]) if record.get("user_id") else None,
    )


def _convert_relation(relation: Record, graph: Record, default: RecordOwners) -> ForeignConversation:
    text, owners = _relation_to_text(relation), find_owners(relation, graph)
    conversation = ForeignConversation(
        session_id="mem0",
        is_of_user=True,
        messages=[ForeignMessage(message_id=id_or_hash("", text), role="user", text=text)] if text else [],
        left_out={} if text else {"without text": 1},
    )
    return with_owners(conversation, default if owners == _NO_OWNERS else owners)


def read_records(records: Iterable[Record]) -> Iterator[ForeignConversation]:
    """Yield the sessions of all memories in a file, and a hint if the file is probably only the first page."""
    memories = 0
    users: set[str | None] = set()
    for record in records:
        if "memory" in record:
            memories += 1
            users.add(find_owners(record).user_id)
            yield from read_record(record)
        else:  # the relations in a response follow its memories, and are about the same user
            yield from read_record(record, RecordOwners(users.pop()) if len(users) == 1 else _NO_OWNERS)
            users.clear()
    if memories == DEFAULT_PAGE_SIZE:
        yield ForeignConversation(
            session_id="",
            hint=f"the file has exactly {DEFAULT_PAGE_SIZE} memories, which is what mem0's get_all returns unless it is asked for more: "
            "with top_k=100000 it returns all",
        )


def _relation_to_text(relation: Mapping[str, Any]) -> str:
    words = (relation.get(key) for key in ("source", "relationship", "target", "destination"))
    return " ".join(filter(None, map(sanitize_text, words)))


def _convert_memory(record: Record, text: str, metadata: Mapping[str, Any]) -> ForeignMessage:
    memory = snake_case_keys(record)
    message_id, former_id = _derive_message_id(memory), _derive_message_id(record)
    return ForeignMessage(
        message_id=message_id,
        former_id="" if former_id == message_id else former_id,
        role="assistant" if memory.get("role") == "assistant" else "user",
        text=text,
        at_ms=parse_time_ms(memory.get("updated_at"), memory.get("created_at")),
        metadata=metadata,
    )


def _derive_message_id(record: Record) -> str:
    created_ms, updated_ms = parse_time_ms(record.get("created_at")), parse_time_ms(record.get("updated_at"))
    # A memory keeps its id when its text changes; a message never changes.
    changed = [updated_ms] if updated_ms not in {None, created_ms} else []
    return id_or_hash("-".join(map(str, [record.get("id"), *changed])))
