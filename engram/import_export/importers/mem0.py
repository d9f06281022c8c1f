"""mem0: what `get_all` returned, saved as JSON. A memory is a sentence about somebody, and becomes a message."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

import msgspec

from engram.import_export.importers.conversation import ForeignConversation, ForeignMessage, fields, items, named, sound
from engram.import_export.importers.json_stream import Record
from engram.import_export.importers.metadata import LOST, labels
from engram.import_export.importers.owners import Owners, json_object, owners_of, reassigned, snake_case
from engram.import_export.importers.times import time_ms

PAGE: Final = 20
"""How many memories `get_all` returns by default."""

_FILED: Final = ("categories", "agent_id", "run_id", "actor_id", "expiration_date")
"""Fields of a memory that are stored as metadata, besides its `metadata`."""

_OWNERS: Final = ("user_id", "agent_id", "run_id")
_NOBODY: Final = Owners()


def knows(record: Record) -> bool:
    """Return whether it is a memory, or a graph of relations."""
    is_graph = isinstance(record.get("relations"), list) and "entities" not in record
    return is_graph or (isinstance(record.get("memory"), str) and "id" in record)


def read(record: Record, default: Owners = _NOBODY) -> Iterator[ForeignConversation]:
    """Yield the session of the memory's owners, with this memory; `default` owns relations that name nobody."""
    if "memory" not in record:
        for relation in map(fields, items(record.get("relations"))):
            yield _relation(relation, record, default)
        return
    memory, owners = snake_case(record), owners_of(record)
    owner = next((key for key in _OWNERS if memory.get(key)), "")
    text = sound(record["memory"])
    filed = labels({**{key: memory.get(key) for key in _FILED if key != owner}, **json_object(memory.get("metadata"))})
    left_out = {LOST: filed.lost} if filed.lost else {}
    previous = _session(record)
    conversation = msgspec.structs.replace(
        _session(memory),
        messages=[_message(record, text, filed.kept)] if text.strip() else [],
        left_out=left_out if text.strip() else {"without text": 1},
        previous=None if previous == _session(memory) else previous,
    )
    yield reassigned(conversation, owners)


def _session(record: Record) -> ForeignConversation:
    owner = next((key for key in _OWNERS if record.get(key)), "")
    return ForeignConversation(
        session_id="mem0",
        is_of_user=True,
        owner="" if owner in {"", "user_id"} else str(record[owner]),
        user_id=named(record["user_id"]) if record.get("user_id") else None,
    )


def _relation(relation: Record, graph: Record, default: Owners) -> ForeignConversation:
    text, owners = _related(relation), owners_of(relation, graph)
    conversation = ForeignConversation(
        session_id="mem0",
        is_of_user=True,
        messages=[ForeignMessage(message_id=named("", text), role="user", text=text)] if text else [],
        left_out={} if text else {"without text": 1},
    )
    return reassigned(conversation, default if owners == _NOBODY else owners)


def read_all(found: Iterable[Record]) -> Iterator[ForeignConversation]:
    """Yield the sessions of all memories in a file, and a hint if the file is probably only the first page."""
    memories = 0
    users: set[str | None] = set()
    for record in found:
        if "memory" in record:
            memories += 1
            users.add(owners_of(record).user_id)
            yield from read(record)
        else:  # the relations in a response follow its memories, and are about the same user
            yield from read(record, Owners(users.pop()) if len(users) == 1 else _NOBODY)
            users.clear()
    if memories == PAGE:
        yield ForeignConversation(
            session_id="",
            hint=f"the file has exactly {PAGE} memories, which is what mem0's get_all returns unless it is asked for more: "
            "with top_k=100000 it returns all",
        )


def _related(relation: Mapping[str, Any]) -> str:
    told = (relation.get(key) for key in ("source", "relationship", "target", "destination"))
    return " ".join(filter(None, map(sound, told)))


def _message(record: Record, text: str, metadata: Mapping[str, Any]) -> ForeignMessage:
    memory = snake_case(record)
    message_id, former_id = _message_id(memory), _message_id(record)
    return ForeignMessage(
        message_id=message_id,
        former_id="" if former_id == message_id else former_id,
        role="assistant" if memory.get("role") == "assistant" else "user",
        text=text,
        at_ms=time_ms(memory.get("updated_at"), memory.get("created_at")),
        metadata=metadata,
    )


def _message_id(record: Record) -> str:
    created_ms, updated_ms = time_ms(record.get("created_at")), time_ms(record.get("updated_at"))
    # A memory keeps its id when its text changes; a message never changes.
    changed = [updated_ms] if updated_ms not in {None, created_ms} else []
    return named("-".join(map(str, [record.get("id"), *changed])))
