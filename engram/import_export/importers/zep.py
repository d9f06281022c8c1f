"""Zep: responses of its API, saved as JSON: messages of threads, facts, which are the edges of its graph, and its nodes.

A graph has thousands of facts, so they are messages, which searches find. They go into a session of their own, together with Zep's
summaries of people and things.
"""

from collections.abc import Iterable, Iterator
from typing import Final

from engram.import_export.importers.attribution import NO_OWNER_OPTIONS, OwnerOptions, Turn, TurnOrder
from engram.import_export.importers.conversation import (
    ForeignConversation,
    ForeignMessage,
    as_dict,
    as_list,
    id_or_hash,
    is_valid_id,
    sanitize_text,
)
from engram.import_export.importers.json_stream import OWNER_FIELDS, Record
from engram.import_export.importers.metadata import DROPPED_METADATA_REASON, filter_metadata
from engram.import_export.importers.owners import (
    as_json_object,
    find_owners,
    find_session_id,
    snake_case_keys,
    with_owners,
)
from engram.import_export.importers.times import parse_time_ms

_FACTS_SESSION: Final = "zep-facts"

_SPEAKER_FIELDS: Final = frozenset({"role", "role_type", "source"})
"""Fields that name the speaker; `source` is for data that was loaded."""


def matches_format(record: Record) -> bool:
    """Return whether it is a message, a fact, or a node, or holds messages."""
    return any(_is_zep_record(snake_case_keys(as_dict(each))) for each in as_list(record.get("messages")) or [record])


def read_records(records: Iterable[Record], options: OwnerOptions = NO_OWNER_OPTIONS) -> Iterator[ForeignConversation]:
    """Yield a conversation for each record, or for each message in it."""
    threads: dict[str | None, TurnOrder] = {}
    for record in records:
        inherited = {key: record[key] for key in OWNER_FIELDS & record.keys()}
        entries = [as_dict(each) for each in as_list(record.get("messages")) or [record]]
        for entry in entries:
            thread = _find_thread(entry, record)
            if thread not in threads:
                threads[thread] = TurnOrder(options, is_one_conversation=find_session_id(entry, record) is not None)
            if thread or _is_message(entry):
                threads[thread].add(_build_turn(entry, record))
        for entry in entries:
            conversation = _convert_record({**inherited, **entry})
            owners, thread = find_owners(entry, record), None
            if _is_message(entry):
                thread = _find_thread(entry, record)
                owners = threads[thread].attribute(_build_turn(entry, record))
            yield with_owners(
                conversation, owners, thread if thread is None or is_valid_id(thread) else id_or_hash(thread)
            )


def _find_thread(entry: Record, record: Record) -> str | None:
    return find_session_id(entry, record) or sanitize_text(snake_case_keys(entry).get("thread_uuid")) or None


def _build_turn(entry: Record, record: Record) -> Turn:
    role = _find_role(snake_case_keys(entry))
    return Turn(find_owners(entry, record), "user" if role == "norole" else role, repr(_record_id(entry)))


def _is_message(record: Record) -> bool:
    return "fact" not in record and "content" in record


def _is_zep_record(record: Record) -> bool:
    is_message = isinstance(record.get("content"), str) and not record.keys().isdisjoint(_SPEAKER_FIELDS)
    is_fact_or_summary = isinstance(record.get("fact"), str) or isinstance(record.get("summary"), str)
    return _record_id(record) is not None and (is_message or is_fact_or_summary)


def _convert_record(record: Record) -> ForeignConversation:
    is_message, normalized = _is_message(record), snake_case_keys(record)
    thread_id = record.get("thread_id") or record.get("session_id")
    thread = thread_id or record.get("thread_uuid")
    reason = _skip_reason(normalized, is_message=is_message)
    metadata = filter_metadata(as_json_object(record.get("metadata")))
    return ForeignConversation(
        session_id=_FACTS_SESSION if not is_message else id_or_hash(thread) if thread else "zep",
        is_of_user=not (is_message and thread),
        formerly="zep" if is_message and thread and not thread_id else "",
        user_id=id_or_hash(record["user_id"]) if record.get("user_id") else None,
        user_uuid=id_or_hash(record["user_uuid"]) if record.get("user_uuid") else None,
        messages=[]
        if reason
        else [_convert_message(normalized, metadata.kept) if is_message else _convert_fact_or_summary(normalized)],
        left_out={reason: 1}
        if reason
        else {DROPPED_METADATA_REASON: metadata.dropped}
        if metadata.dropped and is_message
        else {},
    )


def _record_id(record: Record) -> object:
    """Return the id; Zep's own library calls it `uuid_`."""
    return record.get("uuid") or record.get("uuid_")


def _skip_reason(record: Record, *, is_message: bool) -> str:
    """Return why a record is skipped; an empty string if it is imported."""
    if not is_message and (record.get("invalid_at") or record.get("expired_at")):
        return "facts that are no longer true"
    if is_message and _find_role(record) not in {"user", "assistant", "norole"}:
        return "instructions, calls of tools, and what they answered"
    text = sanitize_text(record.get("content" if is_message else "fact") or record.get("summary"))
    return "" if text.strip() else "without text"


def _find_role(record: Record) -> str:
    """Return the role; older responses have the name in `role`, and the role in `role_type`."""
    return sanitize_text(record.get("role_type") or record.get("role")) or ("norole" if "source" in record else "")


def _convert_message(record: Record, metadata: object) -> ForeignMessage:
    name = sanitize_text(record.get("name") or (record.get("role") if record.get("role_type") else ""))
    return ForeignMessage(
        message_id=id_or_hash(_record_id(record)),
        role="assistant" if _find_role(record) == "assistant" else "user",
        text=sanitize_text(record["content"]),
        at_ms=parse_time_ms(record.get("reference_time"), record.get("created_at")),
        name=name if is_valid_id(name) else None,
        metadata=as_dict(metadata),
    )


def _convert_fact_or_summary(record: Record) -> ForeignMessage:
    """Return a fact, or the summary of a node. That may change while the node keeps its id, so the message's id depends on the text."""
    text = sanitize_text(record.get("fact"))
    name = id_or_hash(_record_id(record))
    if not text:
        text = ": ".join(filter(None, (sanitize_text(record.get("name")), sanitize_text(record.get("summary")))))
        name = id_or_hash("", name, text)
    at_ms = parse_time_ms(record.get("valid_at"), record.get("created_at"))
    return ForeignMessage(message_id=name, role="user", text=text, at_ms=at_ms)
