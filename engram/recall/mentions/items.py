"""All kinds of memory in one form: a reference to one version, and the text that can mention a subject."""

import re
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from typing import Final, Literal, NamedTuple

import msgspec

from engram.chat_formats.links import LINK_FIELD
from engram.events import FILE_PARTS_COLLECTION, FILES_COLLECTION, NOTES_COLLECTION, Role, record_name
from engram.knowledge.statements import COLLECTION as STATEMENTS_COLLECTION
from engram.limits import ID_CHARACTERS_MAX
from engram.projections.primary.replies import Post, describe_post
from engram.projections.primary.rows import FactRow, MessageRow, RecordRow, SessionRow, SummaryRow
from engram.projections.primary.speaker_role import speaker_role

ItemKind = Literal["message", "fact", "note", "statement", "summary", "document", "file", "session"]

KIND_BY_COLLECTION: Final[dict[str, ItemKind]] = {
    "": "document", NOTES_COLLECTION: "note", STATEMENTS_COLLECTION: "statement", FILES_COLLECTION: "file",
}  # fmt: skip

_CALL_ID_FIELDS: Final = frozenset({"id", "call_id", "tool_call_id", "tool_use_id"})
_BOOKKEEPING_FIELDS: Final = frozenset(
    {"user_id", "agent_id", "run_id", "hash", "created_at", "updated_at", "engram_session"}
)
_PROTOCOL_FIELDS: Final = _CALL_ID_FIELDS | {"role", "type", "status", "model", "stop_reason", "usage", "signature"}
_PAYLOAD_FIELDS: Final = frozenset({"arguments", "input", "output"})
"""In a chat API's message, only the fields inside these are named by the app."""

_ENCODED_DATA: Final = re.compile(r"(?:data:[^,]{0,200},)?[A-Za-z0-9+/=_-]{500}")
_CAMEL_CASE: Final = re.compile(r"(?<=[a-z])(?=[A-Z])")


class ItemRef(NamedTuple):
    """One version of an item. It has none of the user's text."""

    kind: ItemKind
    session_key: int
    name: str
    """The ordinal of a message, the first one of a summary, or a hash of the id of a fact or record."""
    log_index: int
    at_ms: int
    """Another cluster, or this one after a restore, has other data at the same log index."""


@dataclass(slots=True, eq=False)  # a frozen one takes four times as long to create
class Item:
    """Something stored that can mention a subject."""

    ref: ItemRef
    session: SessionRow
    item_id: str
    text: str
    """With a line for each field, such as the arguments of tool calls."""
    role: Role | None = None
    """Set if it is a part of a conversation."""
    call_ids: Collection[str] = ()
    """The tool calls that it makes or answers."""
    erased_with: Sequence[Item] = ()
    """The messages that it was made from: it is erased with any of them."""
    labels: str = ""
    """A line for each field of a message's metadata and data. Apps repeat them on every message, so they are no part of what was said."""
    post: Post | None = None
    """The place of a message that may have a link, calls or results."""

    @property
    def whole_text(self) -> str:
        """The text and the labels."""
        return f"{self.text}\n{self.labels}".strip() if self.labels else self.text


def build_ref(session: SessionRow, row: MessageRow | FactRow | RecordRow | SummaryRow) -> ItemRef:
    """Return the reference to a row of a session."""
    key = session.session_key
    match row:
        case MessageRow():
            return ItemRef("message", key, str(row.ordinal), row.version, row.at_ms)
        case FactRow():
            return ItemRef("fact", key, record_name("facts", row.fact_id), row.log_index, row.at_ms)
        case SummaryRow():
            return ItemRef("summary", key, str(row.first_ordinal), row.log_index, row.at_ms)
        case RecordRow():
            return ItemRef(KIND_BY_COLLECTION[row.collection], key, row.name, row.version, row.changed_at_ms)


def build_session_item(session: SessionRow) -> Item:
    """Return the metadata of a session, which has its title."""
    ref = ItemRef("session", session.session_key, "", session.session_key, session.created_at_ms)
    return Item(ref, session, session.session_id, "\n".join(_format_fields(session.metadata)))


def build_message_item(session: SessionRow, row: MessageRow) -> Item:
    """Return a message with its tool calls, metadata and data."""
    original = _decode_json(row.original or "")
    link = original.pop(LINK_FIELD, None) if isinstance(original, dict) else None
    lines = [
        *_format_fields(row.text),
        *(line for line in _format_chat_fields(original) if line not in row.text),
    ]
    return Item(
        build_ref(session, row),
        session,
        row.message_id,
        "\n".join(lines),
        speaker_role(row),
        set(_find_call_ids(original)),
        labels="\n".join(_format_fields([row.metadata, row.data, link])),
        post=describe_post(row),
    )


def extract_record_text(collection: str, value: str) -> str:
    """Return the text of one version of a record. Of a file, only the parts have any."""
    fields = _decode_json(value)
    if not isinstance(fields, dict) or collection == FILES_COLLECTION:
        return ""
    if collection == FILE_PARTS_COLLECTION:
        return str(fields.get("text", ""))
    if collection == STATEMENTS_COLLECTION:
        return " ".join(str(fields[name]) for name in ("subject", "relation", "object") if name in fields)
    if collection == NOTES_COLLECTION:
        return "\n".join(str(fields[name]) for name in ("text", "quote", "question") if name in fields)
    return "\n".join(_format_fields(fields))


def build_mem0_item(session: SessionRow, row: RecordRow) -> Item | None:
    """Return a memory of the mem0 facade, which is a message in a document; None if the record is something else."""
    fields = None if row.collection else _decode_json(row.value)
    if not isinstance(fields, dict) or not isinstance(text := fields.pop("data", None), str) or "hash" not in fields:
        return None
    role: Role = "assistant" if fields.pop("role", None) == "assistant" else "user"
    return Item(build_ref(session, row), session, row.key, text, role, labels="\n".join(_format_fields(fields)))


def _decode_json(text: str) -> object:
    try:
        return msgspec.json.decode(text) if text.startswith(("{", "[")) else None
    except msgspec.MsgspecError, RecursionError:
        return None


def _format_fields(root: object) -> Iterator[str]:
    """Yield a line for each value, after the names of its field and the one around it. JSON in a string is decoded: it may escape letters."""
    stack: list[tuple[tuple[str, ...], object]] = [((), root)]
    while stack:
        path, value = stack.pop()
        value = (_decode_json(value) or value) if isinstance(value, str) else value
        if isinstance(value, dict):
            names = [name for name in reversed(value) if name not in _BOOKKEEPING_FIELDS]
            stack += [((*path[-1:], _CAMEL_CASE.sub(" ", name[:ID_CHARACTERS_MAX])), value[name]) for name in names]
        elif isinstance(value, list | tuple):
            stack += [(path, each) for each in reversed(value)]
        elif value not in {None, ""}:
            yield f"{' '.join(path)}: {value}" if path else str(value)


def _format_chat_fields(value: object) -> Iterator[str]:
    if isinstance(value, dict):
        for name, each in value.items():
            if name not in _PROTOCOL_FIELDS:
                yield from _format_fields(each) if name in _PAYLOAD_FIELDS else _format_chat_fields(each)
    elif isinstance(value, list):
        for each in value:
            yield from _format_chat_fields(each)
    elif isinstance(value, str) and not _ENCODED_DATA.match(value):
        yield from _format_fields(_CAMEL_CASE.sub(" ", value) if value.isidentifier() else value)


def _find_call_ids(message: object) -> Iterator[str]:
    if isinstance(message, dict):
        lists = [message.get("tool_calls"), message.get("content")]
        for part in (message, *(part for parts in lists if isinstance(parts, list) for part in parts)):
            if isinstance(part, dict):
                yield from (str(part[name]) for name in _CALL_ID_FIELDS if name in part)
