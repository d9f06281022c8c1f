"""Zep: responses of its API, saved as JSON: messages of threads, facts, which are the edges of its graph, and its nodes.

A graph has thousands of facts, so they are messages, which searches find. They go into a session of their own, together with Zep's
summaries of people and things.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import Final

from engram.import_export.importers.conversation import (
    ForeignConversation,
    ForeignMessage,
    fields,
    is_id,
    items,
    named,
    sound,
)
from engram.import_export.importers.json_stream import OWNERS, Record
from engram.import_export.importers.metadata import LOST, labels
from engram.import_export.importers.owners import (
    Participants,
    json_object,
    owners_of,
    reassigned,
    session_of,
    snake_case,
)
from engram.import_export.importers.times import time_ms

_FACTS: Final = "zep-facts"

_SPEAKERS: Final = frozenset({"role", "role_type", "source"})
"""Fields that name the speaker; `source` is for data that was loaded."""


def knows(record: Record) -> bool:
    """Return whether it is a message, a fact, or a node, or holds messages."""
    return any(_is_known(snake_case(fields(each))) for each in items(record.get("messages")) or [record])


def read_all(records: Iterable[Record]) -> Iterator[ForeignConversation]:
    """Yield a conversation for each record, or for each message in it."""
    threads: defaultdict[str | None, Participants] = defaultdict(Participants)
    for record in records:
        inherited = {key: record[key] for key in OWNERS & record.keys()}
        entries = [fields(each) for each in items(record.get("messages")) or [record]]
        for entry in entries:
            threads[session_of(entry, record)].add(owners_of(entry, record))
        for entry in entries:
            conversation = _conversation({**inherited, **entry})
            owners, thread = owners_of(entry, record), None
            if _is_message(entry):
                thread = session_of(entry, record)
                owners = threads[thread].attribute(
                    owners, is_reply=_role(snake_case(entry)) == "assistant", is_one_conversation=thread is not None
                )
                thread = thread or sound(snake_case(entry).get("thread_uuid")) or None
            yield reassigned(conversation, owners, thread if thread is None or is_id(thread) else named(thread))


def _is_message(record: Record) -> bool:
    return "fact" not in record and "content" in record


def _is_known(record: Record) -> bool:
    is_message = isinstance(record.get("content"), str) and not record.keys().isdisjoint(_SPEAKERS)
    is_told = isinstance(record.get("fact"), str) or isinstance(record.get("summary"), str)
    return _id(record) is not None and (is_message or is_told)


def _conversation(record: Record) -> ForeignConversation:
    is_message, normalized = _is_message(record), snake_case(record)
    known_thread = record.get("thread_id") or record.get("session_id")
    thread = known_thread or record.get("thread_uuid")
    reason = _unwanted(normalized, is_message=is_message)
    filed = labels(json_object(record.get("metadata")))
    return ForeignConversation(
        session_id=_FACTS if not is_message else named(thread) if thread else "zep",
        is_of_user=not (is_message and thread),
        formerly="zep" if is_message and thread and not known_thread else "",
        user_id=named(record["user_id"]) if record.get("user_id") else None,
        user_uuid=named(record["user_uuid"]) if record.get("user_uuid") else None,
        messages=[] if reason else [_message(normalized, filed.kept) if is_message else _told(normalized)],
        left_out={reason: 1} if reason else {LOST: filed.lost} if filed.lost and is_message else {},
    )


def _id(record: Record) -> object:
    """Return the id; Zep's own library calls it `uuid_`."""
    return record.get("uuid") or record.get("uuid_")


def _unwanted(record: Record, *, is_message: bool) -> str:
    """Return why a record is skipped; an empty string if it is imported."""
    if not is_message and (record.get("invalid_at") or record.get("expired_at")):
        return "facts that are no longer true"
    if is_message and _role(record) not in {"user", "assistant", "norole"}:
        return "instructions, calls of tools, and what they answered"
    text = sound(record.get("content" if is_message else "fact") or record.get("summary"))
    return "" if text.strip() else "without text"


def _role(record: Record) -> str:
    """Return the role; older responses have the name in `role`, and the role in `role_type`."""
    return sound(record.get("role_type") or record.get("role")) or ("norole" if "source" in record else "")


def _message(record: Record, metadata: object) -> ForeignMessage:
    name = sound(record.get("name") or (record.get("role") if record.get("role_type") else ""))
    return ForeignMessage(
        message_id=named(_id(record)),
        role="assistant" if _role(record) == "assistant" else "user",
        text=sound(record["content"]),
        at_ms=time_ms(record.get("reference_time"), record.get("created_at")),
        name=name if is_id(name) else None,
        metadata=fields(metadata),
    )


def _told(record: Record) -> ForeignMessage:
    """Return a fact, or the summary of a node. That may change while the node keeps its id, so the message's id depends on the text."""
    text = sound(record.get("fact"))
    name = named(_id(record))
    if not text:
        text = ": ".join(filter(None, (sound(record.get("name")), sound(record.get("summary")))))
        name = named("", name, text)
    at_ms = time_ms(record.get("valid_at"), record.get("created_at"))
    return ForeignMessage(message_id=name, role="user", text=text, at_ms=at_ms)
