"""The bodies that add messages: one message or several, plain ones or as a chat API gives them.

A plain message has only engram's own fields. Most messages are plain, and are decoded in one pass; others are read field by
field.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Annotated, Any, Final, NamedTuple

import msgspec
from msgspec import UNSET, Meta, Struct, UnsetType

from engram.api.http.bodies import decode_json
from engram.api.http.common_schemas import Id
from engram.api.http.times import parse_time, parse_utc_offset
from engram.api.http.validation_errors import describe_mismatch
from engram.api.memory.rewinds import RewindRequest
from engram.api.misplaced_fields import check_object, is_mark
from engram.api.owner_check import ANY_OWNER, OwnerQuery
from engram.api.schemas.resources import Metadata, SessionIfNew
from engram.chat_formats.parse import parse_message
from engram.commands import MessageDraft
from engram.errors import InvalidError, TooLargeError
from engram.events import Role
from engram.limits import BATCH_BYTES_MAX, BATCH_MESSAGES_MAX, MESSAGE_BYTES_MAX, ORIGINAL_BYTES_MAX, check_text

IdGenerator = Callable[[], str]

_BATCH_SIZE: Final = Meta(min_length=1, max_length=BATCH_MESSAGES_MAX)


class _PlainMessage(Struct, kw_only=True, forbid_unknown_fields=True):
    """A message with only engram's own fields."""

    role: Role
    content: str
    id: str | None = None
    name: str | None = None
    timestamp: str | None = None
    metadata: Metadata | None = None
    private: bool | None = None


class _PlainSession(SessionIfNew, kw_only=True, forbid_unknown_fields=True):
    """A `session` with only engram's own fields."""


class _PlainBody(Struct, kw_only=True, forbid_unknown_fields=True):
    """One such message, or a batch of them in `messages`."""

    role: Role | UnsetType = UNSET
    content: str | UnsetType = UNSET
    id: str | None = None
    name: str | None = None
    timestamp: str | None = None
    metadata: Metadata | None = None
    private: bool | None = None
    messages: Annotated[list[_PlainMessage], _BATCH_SIZE] | UnsetType = UNSET
    session: _PlainSession | None = None


class MessageBody(NamedTuple):
    """The parsed messages of a request; tokens are not counted yet."""

    drafts: Sequence[MessageDraft]
    is_batch: bool
    session: SessionIfNew | None = None


class _SessionField(Struct, kw_only=True):
    """Fields of the body that belong to no single message."""

    session: SessionIfNew | None = None


class _OwnFields(Struct, kw_only=True):
    """The fields that engram stores or returns itself, of a message that may have any others."""

    id: str | None = None
    name: str | None = None
    timestamp: str | None = None
    metadata: Metadata | None = None
    private: bool | None = None
    tool_calls: list[dict[str, Any]] | None = None
    tool_call_id: str | None = None
    reply_to: str | None = None


class _MessageBatch(Struct, kw_only=True):
    """A batch of messages, each of which is checked on its own."""

    messages: Annotated[list[dict[str, Any]], _BATCH_SIZE]


class _RewindBody(Struct, kw_only=True, forbid_unknown_fields=True):
    """A `Rewind` whose messages are checked each on its own."""

    to: Id
    replacement: Annotated[list[dict[str, Any]], Meta(max_length=BATCH_MESSAGES_MAX)] | None = None
    keep: bool = False


_OWN_FIELD_NAMES: Final = frozenset(_OwnFields.__struct_fields__)
_BODY_FIELD_NAMES: Final = frozenset({"messages", "session"})
_BOTH_FORMS_MESSAGE: Final = "the body has both messages and a message of its own; it takes one of the two"
_BATCH_MARK_MESSAGE: Final = "private stands beside messages; it belongs into each message that it is meant for"

_plain_decoder: Final = msgspec.json.Decoder(_PlainBody)
_rewind_decoder: Final = msgspec.json.Decoder(_RewindBody)
_any_decoder: Final = msgspec.json.Decoder(Any)


def parse_message_body(data: bytes, new_id: IdGenerator, path_owner: OwnerQuery = ANY_OWNER) -> MessageBody:
    """Return the messages of a body; those without an id get one. `path_owner` is the owner, if the path names that.

    Raises:
        MalformedRequestError, InvalidError, TooLargeError: There is none, or one is invalid; the error names the first such.
    """
    body = _parse_body(data, new_id, path_owner)
    _check_total_size(body.drafts, len(data))
    return body


def parse_rewind_body(data: bytes, new_id: IdGenerator, owner: OwnerQuery = ANY_OWNER) -> RewindRequest:
    """Return what a rewind is to do; raises like `parse_message_body`."""
    body = decode_json(data, _rewind_decoder)
    if body.replacement is None:
        return RewindRequest(body.to, None, body.keep)
    for position, message in enumerate(body.replacement):
        _check_misplaced(message, f"replacement[{position}].", (), owner)
    drafts = [
        _parse_chat_message(message, f"replacement[{position}].", new_id)
        for position, message in enumerate(body.replacement)
    ]
    _check_total_size(drafts, len(data))
    return RewindRequest(body.to, drafts, body.keep)


def _check_total_size(drafts: Sequence[MessageDraft], body_bytes: int) -> None:
    if body_bytes > BATCH_BYTES_MAX:  # what a shorter body holds is within the limit
        size_bytes = sum(
            len(draft.text.encode()) + len(draft.data or "") + len(draft.original or "") for draft in drafts
        )
        if size_bytes > BATCH_BYTES_MAX:
            raise TooLargeError("what the messages hold", size_bytes=size_bytes, limit_bytes=BATCH_BYTES_MAX)


def _parse_body(data: bytes, new_id: IdGenerator, path_owner: OwnerQuery) -> MessageBody:
    try:
        body = _plain_decoder.decode(data)
    except msgspec.DecodeError, UnicodeDecodeError, RecursionError:
        return _parse_chat_body(data, new_id, path_owner)
    if body.messages is not UNSET:
        if body.role is not UNSET or body.content is not UNSET:
            raise InvalidError(_BOTH_FORMS_MESSAGE)
        if body.private:
            raise InvalidError(_BATCH_MARK_MESSAGE)
        drafts = [
            _parse_plain_message(message, message.role, message.content, f"messages[{position}].", new_id)
            for position, message in enumerate(body.messages)
        ]
        return MessageBody(drafts, is_batch=True, session=body.session)
    if body.role is UNSET or body.content is UNSET:
        return _parse_chat_body(data, new_id, path_owner)
    return MessageBody(
        [_parse_plain_message(body, body.role, body.content, "", new_id)], is_batch=False, session=body.session
    )


def _parse_chat_body(data: bytes, new_id: IdGenerator, path_owner: OwnerQuery) -> MessageBody:
    body = decode_json(data, _any_decoder)
    if not isinstance(body, dict):
        raise InvalidError(str(describe_mismatch(body, _PlainBody)))
    session = _pop_session(body)
    owner, body_fields = session or path_owner, _BODY_FIELD_NAMES if path_owner == ANY_OWNER else ()
    if "messages" not in body:
        _check_misplaced(body, "", body_fields, owner)
        return MessageBody([_parse_chat_message(body, "", new_id)], is_batch=False, session=session)
    if "role" in body or "content" in body:
        raise InvalidError(_BOTH_FORMS_MESSAGE)
    if body.get("private"):
        raise InvalidError(_BATCH_MARK_MESSAGE)
    reason = describe_mismatch(body, _MessageBatch)
    if reason is not None:
        raise InvalidError(reason)
    messages = body["messages"]
    check_object(body, (), "", body_fields, msgspec.structs.asdict(owner))
    for position, message in enumerate(messages):
        _check_misplaced(message, f"messages[{position}].", body_fields, owner)
    drafts = [
        _parse_chat_message(message, f"messages[{position}].", new_id) for position, message in enumerate(messages)
    ]
    return MessageBody(drafts, is_batch=True, session=session)


def _pop_session(body: dict[str, Any]) -> SessionIfNew | None:
    """Remove `session` from `body`, and return it: it is no field of a message."""
    session_field = {"session": body.pop("session", None)}
    try:
        session = msgspec.convert(session_field, _SessionField).session
    except msgspec.ValidationError:
        raise InvalidError(str(describe_mismatch(session_field, _SessionField))) from None
    if session is not None:
        check_object(session_field["session"], session.__struct_fields__, "session.", _BODY_FIELD_NAMES)
    return session


def _check_misplaced(
    message: Mapping[str, Any], field_prefix: str, body_fields: Collection[str], owner: SessionIfNew | OwnerQuery
) -> None:
    """Refuse an owner, a mark or a link that a message would only keep. Rows of an app's database often repeat their owner."""
    check_object(message, _OWN_FIELD_NAMES, field_prefix, body_fields, msgspec.structs.asdict(owner))
    content = message.get("content")
    if isinstance(content, list) and not message.get("private"):
        for position, part in enumerate(content):
            if not isinstance(part, dict) or not part:
                break  # `parse_message` refuses it
            if marks := {name: value for name, value in part.items() if is_mark(name)}:
                check_object(marks, (), f"{field_prefix}content[{position}].", body_fields)


def _parse_chat_message(message: Mapping[str, Any], field_prefix: str, new_id: IdGenerator) -> MessageDraft:
    """Parse a message of any shape; `field_prefix` precedes the names of its fields in errors."""
    parsed = parse_message(message, field_prefix)
    own_fields = {key: value for key, value in message.items() if key in _OWN_FIELD_NAMES}
    try:
        fields = msgspec.convert(own_fields, _OwnFields)
    except msgspec.ValidationError:
        raise InvalidError(str(describe_mismatch(own_fields, _OwnFields, field_prefix[:-1] or "the body"))) from None
    if parsed.text:
        check_text(f"{field_prefix}content", parsed.text, MESSAGE_BYTES_MAX)
    _check_original_size(message, parsed.original or "", field_prefix)
    data = message.get("data")
    return _build_draft(fields, parsed.role, parsed.text, field_prefix, new_id)._replace(
        data=None if data is None else msgspec.json.encode(data).decode(), original=parsed.original
    )


def _check_original_size(message: Mapping[str, Any], original: str, field_prefix: str) -> None:
    size_bytes = len(original.encode())
    if size_bytes <= ORIGINAL_BYTES_MAX:
        return
    if message.get("type") == "image_generation_call":
        advice = (
            "Its result is a generated picture: add the item with result set to null, so that the API finds a stored "
            "picture by its id, or have the tool make a smaller one with output_format 'webp' or 'jpeg'"
        )
    else:
        advice = "Pictures and files count with their Base64: make them smaller, or pass a URL or a file id"
    raise TooLargeError(f"{field_prefix}original", size_bytes=size_bytes, limit_bytes=ORIGINAL_BYTES_MAX, advice=advice)


def _parse_plain_message(
    fields: _PlainMessage | _PlainBody | _OwnFields, role: Role, text: str, field_prefix: str, new_id: IdGenerator
) -> MessageDraft:
    if role == "assistant" and not text.strip():  # models do return empty texts
        return _build_draft(fields, role, "", field_prefix, new_id)._replace(
            original=parse_message({"role": role, "content": text}).original
        )
    check_text(f"{field_prefix}content", text, MESSAGE_BYTES_MAX)
    return _build_draft(fields, role, text, field_prefix, new_id)


def _build_draft(
    fields: _PlainMessage | _PlainBody | _OwnFields, role: Role, text: str, field_prefix: str, new_id: IdGenerator
) -> MessageDraft:
    message_id = new_id() if fields.id is None else fields.id
    timestamp = fields.timestamp
    at_ms = None if timestamp is None else parse_time(f"{field_prefix}timestamp", timestamp)
    offset_min = None if timestamp is None else parse_utc_offset(timestamp)
    return MessageDraft(
        message_id, role, text, fields.name, at_ms, fields.metadata or {}, tokens=0, utc_offset_min=offset_min,
        private=fields.private,
    )  # fmt: skip
