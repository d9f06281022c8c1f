"""The body of POST /sessions/{id}/messages: one message or several, plain ones or as a chat API gives them.

A plain message has only engram's own fields. Most messages are plain, and are decoded in one pass; others are read field by
field.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final, NamedTuple

import msgspec
from msgspec import UNSET, Struct, UnsetType

from engram.api.http.bodies import decode_json
from engram.api.http.times import parse_offset, parse_time
from engram.api.http.validation_errors import describe_mismatch
from engram.api.schemas.resources import SessionIfNew
from engram.chat_formats.parse import parse_message
from engram.commands import MessageDraft
from engram.errors import InvalidError, TooLargeError
from engram.events import Label, Role
from engram.limits import BATCH_BYTES_MAX, BATCH_MESSAGES_MAX, MESSAGE_BYTES_MAX, check_text

NewId = Callable[[], str]


class _Plain(Struct, kw_only=True, forbid_unknown_fields=True):
    """A message with only engram's own fields."""

    role: Role
    content: str
    id: str | None = None
    name: str | None = None
    timestamp: str | None = None
    metadata: dict[str, Label] | None = None


class _PlainBody(Struct, kw_only=True, forbid_unknown_fields=True):
    """One such message, or a batch of them in `messages`."""

    role: Role | UnsetType = UNSET
    content: str | UnsetType = UNSET
    id: str | None = None
    name: str | None = None
    timestamp: str | None = None
    metadata: dict[str, Label] | None = None
    messages: list[_Plain] | UnsetType = UNSET
    session: SessionIfNew | None = None


class MessageBody(NamedTuple):
    """The parsed messages of a request; tokens are not counted yet."""

    drafts: Sequence[MessageDraft]
    is_batch: bool
    session: SessionIfNew | None = None


class _Beside(Struct, kw_only=True):
    """Fields of the body that belong to no single message."""

    session: SessionIfNew | None = None


class _Own(Struct, kw_only=True):
    """The fields that engram stores or returns itself, of a message that may have any others."""

    id: str | None = None
    name: str | None = None
    timestamp: str | None = None
    metadata: dict[str, Label] | None = None
    tool_calls: list[dict[str, Any]] | None = None
    tool_call_id: str | None = None


class _Several(Struct, kw_only=True):
    """A batch of messages, each of which is checked on its own."""

    messages: list[dict[str, Any]]


_OWN: Final = frozenset(_Own.__struct_fields__)
_BOTH: Final = "the body has both messages and a message of its own; it takes one of the two"

_plain: Final = msgspec.json.Decoder(_PlainBody)
_any: Final = msgspec.json.Decoder(Any)


def read_posted(data: bytes, new_id: NewId) -> MessageBody:
    """Return the messages of a body; those without an id get one.

    Raises:
        MalformedError, InvalidError, TooLargeError: There is none, or one is invalid; the error names the first such.
    """
    posted = _read(data, new_id)
    if len(data) > BATCH_BYTES_MAX:  # what a shorter body holds is within the limit
        size_bytes = sum(
            len(draft.text.encode()) + len(draft.data or "") + len(draft.original or "") for draft in posted.drafts
        )
        if size_bytes > BATCH_BYTES_MAX:
            raise TooLargeError("what the messages hold", size_bytes=size_bytes, limit_bytes=BATCH_BYTES_MAX)
    return posted


def _read(data: bytes, new_id: NewId) -> MessageBody:
    try:
        body = _plain.decode(data)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        return _read_any(data, new_id)
    if body.messages is not UNSET:
        if body.role is not UNSET or body.content is not UNSET:
            raise InvalidError(_BOTH)
        _check_count(body.messages)
        drafts = [
            _drafted(message, message.role, message.content, f"messages[{place}].", new_id)
            for place, message in enumerate(body.messages)
        ]
        return MessageBody(drafts, is_batch=True, session=body.session)
    if body.role is UNSET or body.content is UNSET:
        return _read_any(data, new_id)
    return MessageBody([_drafted(body, body.role, body.content, "", new_id)], is_batch=False, session=body.session)


def _read_any(data: bytes, new_id: NewId) -> MessageBody:
    body = decode_json(data, _any)
    if not isinstance(body, dict):
        raise InvalidError(str(describe_mismatch(body, _PlainBody)))
    session = _session_beside(body)
    if "messages" not in body:
        return MessageBody([_taken(body, "", new_id)], is_batch=False, session=session)
    if "role" in body or "content" in body:
        raise InvalidError(_BOTH)
    reason = describe_mismatch(body, _Several)
    if reason is not None:
        raise InvalidError(reason)
    messages = body["messages"]
    _check_count(messages)
    drafts = [_taken(message, f"messages[{place}].", new_id) for place, message in enumerate(messages)]
    return MessageBody(drafts, is_batch=True, session=session)


def _session_beside(body: dict[str, Any]) -> SessionIfNew | None:
    """Remove `session` from `body`, and return it: it is no field of a message."""
    beside = {"session": body.pop("session", None)}
    try:
        return msgspec.convert(beside, _Beside).session
    except msgspec.ValidationError:
        raise InvalidError(str(describe_mismatch(beside, _Beside))) from None


def _taken(message: Mapping[str, Any], inside: str, new_id: NewId) -> MessageDraft:
    """Parse a message of any shape; `field_prefix` precedes the names of its fields in errors."""
    taken = parse_message(message, inside)
    own = {key: value for key, value in message.items() if key in _OWN}
    try:
        fields = msgspec.convert(own, _Own)
    except msgspec.ValidationError:
        raise InvalidError(str(describe_mismatch(own, _Own, inside[:-1] or "the body"))) from None
    if taken.text:
        check_text(f"{inside}content", taken.text, MESSAGE_BYTES_MAX)
    data = message.get("data")
    return _draft(fields, taken.role, taken.text, inside, new_id)._replace(
        data=None if data is None else msgspec.json.encode(data).decode(), original=taken.original
    )


def _drafted(fields: _Plain | _PlainBody | _Own, role: Role, text: str, inside: str, new_id: NewId) -> MessageDraft:
    if role == "assistant" and not text.strip():  # models do return empty texts
        return _draft(fields, role, "", inside, new_id)._replace(
            original=parse_message({"role": role, "content": text}).original
        )
    check_text(f"{inside}content", text, MESSAGE_BYTES_MAX)
    return _draft(fields, role, text, inside, new_id)


def _draft(fields: _Plain | _PlainBody | _Own, role: Role, text: str, inside: str, new_id: NewId) -> MessageDraft:
    message_id = new_id() if fields.id is None else fields.id
    timestamp = fields.timestamp
    at_ms = None if timestamp is None else parse_time(f"{inside}timestamp", timestamp)
    offset_min = None if timestamp is None else parse_offset(timestamp)
    return MessageDraft(
        message_id, role, text, fields.name, at_ms, fields.metadata or {}, tokens=0, utc_offset_min=offset_min
    )


def _check_count(messages: Sequence[object]) -> None:
    if not 1 <= len(messages) <= BATCH_MESSAGES_MAX:
        raise InvalidError(f"messages has {len(messages)} items; it takes 1 to {BATCH_MESSAGES_MAX}")
