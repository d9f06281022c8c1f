"""Converts between mem0's memories and documents. Pure.

The value of a document is mem0's flat payload: the text as `data`, its owners, its role, and the metadata beside them.
"""

import hashlib
import re
import warnings
from base64 import urlsafe_b64decode, urlsafe_b64encode
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, date, datetime, time
from typing import Any, Final, NamedTuple
from urllib.parse import unquote
from uuid import NAMESPACE_OID, uuid5

import msgspec

from engram_client.clock import unix_ms
from engram_client.identifiers import is_generated_id
from engram_client.long_texts import document_texts
from engram_client.wire import DocumentHitView, DocumentView, NoteView

Payload = Mapping[str, Any]
Mem0Item = dict[str, Any]

OWNER_FIELDS: Final = ("user_id", "agent_id", "run_id")
APP_ID_FIELD: Final = "app_id"
"""An owner that only the platform knows; it is kept among the metadata."""
PIECE_FIELD: Final = "text_piece"
"""In the metadata of a piece of a long text: its number, from 1."""
TOP_LEVEL_FIELDS: Final = (*OWNER_FIELDS, "actor_id", "role", "expiration_date")
"""Fields that stand beside the metadata of a memory, where it has them."""
SESSION_FIELD: Final = "engram_session"
"""Of a message that was passed to the node's model: the session that has it, under the document's key."""
CORRECTIONS_FIELD: Final = "engram_corrections"
"""Of such a message: the updated texts of its notes, so that searches find them."""
REST_FIELD: Final = "engram_rest"
"""Of such a message: what searches may show of it beside its notes. True: its text; else what an update or a deletion has left.

Earlier versions wrote no such field, and deleted notes without a trace. Their messages show nothing, so that no deleted note returns.
"""
EDITED_FIELD: Final = "engram_edited"
"""Of such a message: an update has set its text, so it is shown in place of its notes."""
LEARNING_FIELDS: Final = (SESSION_FIELD, CORRECTIONS_FIELD, REST_FIELD, EDITED_FIELD)
RESERVED_FIELDS: Final = frozenset({*TOP_LEVEL_FIELDS, *LEARNING_FIELDS, "data", "hash", "created_at", "updated_at"})

NO_USER_LABEL: Final = "%"
"""Namespace of memories without a user: a user's has `%` only before two digits."""

ID_LENGTH: Final = 36

REST_ID: Final = "00000000-0000-7000-8000-000000000000"
"""Takes the place of a note's id in the id of the *rest* of a message: the part that no note quotes."""

SHORT_WORD_LETTERS: Final = 3
"""A word such as "and" between two quotes is no part of the rest."""

DEFAULT_LIMIT, DEFAULT_LIMIT_V1 = 20, 100

UNSET: Final[Any] = object()


class MemoryLocation(NamedTuple):
    """Where a memory is."""

    label: str
    """Namespace of its user."""
    key: str
    """Of its document; for a note, a dot and the note's id follow."""


def split_key(key: str) -> tuple[str, str]:
    """Return the key of a memory's document, and the id of its note, which is empty if the memory is the document itself."""
    document_key, _, note_id = key.partition(".")
    return document_key, note_id


def derive_session_id(collection: str, fields: Payload) -> str:
    """Return the session for the messages of these owners. It is a hash, because a node keeps the ids of erased sessions."""
    owners = [collection, *(fields.get(name) for name in (*OWNER_FIELDS, APP_ID_FIELD))]
    return f"mem0-{hashlib.sha256(repr(owners).encode()).hexdigest()[:32]}"


def view_note_as_document(message: DocumentHitView, note: NoteView) -> DocumentHitView:
    """Return a note as a copy of its message's document."""
    return _view_as_document(message, note.id, note.text)


def view_rest_as_document(message: DocumentHitView, notes: Sequence[NoteView]) -> DocumentHitView | None:
    """Return the rest of a message as a copy of its document; None if it has none."""
    text = find_rest(message.value, notes) if notes else ""
    return _view_as_document(message, REST_ID, text) if text else None


def find_rest(payload: Payload, notes: Sequence[NoteView]) -> str:
    """Return the pieces of a message that none of its notes quotes, replaced ones included."""
    stored = payload.get(REST_FIELD)
    if stored is not True:
        return stored if isinstance(stored, str) else ""
    text = " ".join(payload["data"].split())
    spans = sorted(span for note in notes if note.quote for span in _find_spans(note.quote, text))
    pieces, position = [], 0
    for start, end in (*spans, (len(text), len(text))):
        pieces.append(text[position:start].lstrip(" .,;:!?\u3001\u3002\uff0c").rstrip())
        position = max(position, end)
    return " … ".join(piece for piece in pieces if len(piece) > SHORT_WORD_LETTERS)


def _find_spans(part: str, text: str) -> Iterator[tuple[int, int]]:
    end = 0
    while (start := text.find(part, end)) >= 0:
        end = start + len(part)
        yield start, end


def _view_as_document(message: DocumentHitView, note_id: str, text: str) -> DocumentHitView:
    value = {**message.value, "data": text, "hash": _hash_text(text)}
    return msgspec.structs.replace(message, key=f"{message.key}.{note_id}", value=value)


def _hash_text(text: str) -> str:
    return hashlib.md5(text.encode(), usedforsecurity=False).hexdigest()


def check_owners(**ids: object) -> dict[str, str]:
    """Return the ids that are not None, as strings.

    Raises:
        ValueError: All are None, or one contains whitespace.
    """
    owners = {name: check_owner_id(name, value) for name, value in ids.items() if value is not None}
    if not owners:
        raise ValueError(f"At least one of {', '.join(OWNER_FIELDS)} must be provided.")
    return owners


def check_owner_id(name: str, value: object) -> str:
    """Return the id of an owner as a text.

    Raises:
        ValueError: It is empty, or has spaces in it.
    """
    text = str(value).strip()
    if not text or re.search(r"\s", text):
        raise ValueError(f"Invalid {name}: {text!r}; it takes a text without spaces")
    return text


def encode_user_label(user_id: str | None) -> str:
    """Return the label of a user's namespace, which has no dots."""
    if user_id is None:
        return NO_USER_LABEL
    return re.sub(r"[%.*]", lambda sign: f"%{ord(sign[0]):02X}", user_id)


def decode_user_label(label: str) -> str | None:
    """Return the user that a namespace belongs to."""
    return None if label == NO_USER_LABEL else unquote(label)


def format_memory_id(location: MemoryLocation) -> str:
    """Return the id of a memory, which also encodes its namespace."""
    if location.label == NO_USER_LABEL:
        return location.key
    return f"{location.key}-{urlsafe_b64encode(location.label.encode()).decode().rstrip('=')}"


def parse_memory_id(memory_id: object) -> MemoryLocation | None:
    """Return the location that a memory id encodes; None if the id is malformed."""
    text = str(memory_id)
    key_length = 2 * ID_LENGTH + 1 if text[ID_LENGTH:].startswith(".") else ID_LENGTH
    key, label = text[:key_length], text[key_length + 1 :]
    if not all(map(is_generated_id, key.split("."))):
        return None
    if not label:
        return MemoryLocation(NO_USER_LABEL, key) if len(text) == key_length else None
    try:
        return MemoryLocation(urlsafe_b64decode(label + "=" * (-len(label) % 4)).decode(), key)
    except ValueError:
        return None


def build_payloads(messages: object, common_fields: Payload) -> list[Payload]:
    """Return a payload for every message that has a text, except system messages.

    Raises:
        ValueError: `messages` is not a text, a message or a list of these.
    """
    if isinstance(messages, str):
        messages = {"role": "user", "content": messages}
    if isinstance(messages, Mapping):
        messages = [messages]
    if not isinstance(messages, Sequence):
        raise ValueError(f"messages is {messages!r:.200}; it takes a text, a message or a list of messages")  # noqa: TRY004 - as mem0
    parsed = [_parse_message(message) for message in messages]
    return [
        piece
        for each in parsed
        if each is not None
        for piece in _split_payload(stamp_payload({**common_fields, **each}))
    ]


def _split_payload(payload: Payload) -> Iterator[Payload]:
    texts = document_texts(payload, "data")
    if texts == [payload["data"]]:
        yield payload
    else:
        yield from (
            stamp_payload({**payload, "data": text, PIECE_FIELD: number}) for number, text in enumerate(texts, 1)
        )


def deduplication_key(payload: Payload) -> str:
    """Return the key by which duplicates are recognized: text, owners and speaker. A message for the model repeats no plain memory."""
    parts = [payload.get(name) for name in ("data", PIECE_FIELD, *OWNER_FIELDS, APP_ID_FIELD, "actor_id")]
    return repr([*parts, SESSION_FIELD] if SESSION_FIELD in payload else parts)


def derive_document_key(payload: Payload, attempt: int) -> str:
    """Return a key that is the same for all concurrent writers of this memory, so that only one of them creates it."""
    return str(uuid5(NAMESPACE_OID, f"{attempt} {deduplication_key(payload)}"))


def merge_payloads(stored: Payload, repeated: Payload) -> Payload:
    """Merge a repeated memory into the stored one: new metadata overrides old, and the later expiration date wins."""
    added = {name: value for name, value in repeated.items() if name not in RESERVED_FIELDS}
    last_days = stored.get("expiration_date"), repeated.get("expiration_date")
    if last_days[0] is not None:
        added["expiration_date"] = None if last_days[1] is None else max(map(str, last_days))
    return {**stored, **added}


def _parse_message(message: object) -> Payload | None:
    if isinstance(message, str):
        return {"data": message, "role": "user"}
    if not isinstance(message, Mapping):
        raise ValueError(f"a message is {message!r:.200}; it takes a dictionary with role and content")  # noqa: TRY004 - as mem0
    role, content, name = message.get("role", "user"), message.get("content"), message.get("name")
    if isinstance(content, list):
        content = " ".join(part["text"] for part in content if isinstance(part, Mapping) and part.get("type") == "text")
    if role == "system" or not isinstance(content, str) or not content.strip():
        return None
    return {"data": content, "role": role, **({"actor_id": name} if name else {})}


def stamp_payload(payload: Payload) -> Payload:
    """Return a payload with the hash of its text and its timestamps."""
    now = datetime.fromtimestamp(unix_ms() / 1000, UTC).isoformat()
    digest = _hash_text(str(payload["data"]))
    return {**payload, "hash": digest, "created_at": payload.get("created_at") or now, "updated_at": now}


def clean_metadata(metadata: Payload | None) -> Payload:
    """Return metadata without owners and text, so that it can neither reassign a memory nor replace it.

    Raises:
        ValueError: It is not a dictionary.
    """
    if not isinstance(metadata, Mapping | None):
        raise ValueError(f"metadata is {metadata!r:.200}; it takes a dictionary")  # noqa: TRY004 - as mem0
    return {
        name: value
        for name, value in (metadata or {}).items()
        if name not in {*OWNER_FIELDS, *LEARNING_FIELDS, "actor_id", "data"}
    }


def normalize_timestamp(timestamp: object) -> str:
    """Return a time in seconds since 1970, or in ISO 8601, as mem0 shows it.

    Raises:
        ValueError: It is no time.
    """
    with suppress(ValueError, OverflowError, OSError):
        match timestamp:
            case int() | float():
                return datetime.fromtimestamp(timestamp, UTC).isoformat()
            case datetime():
                return timestamp.replace(tzinfo=timestamp.tzinfo or UTC).astimezone(UTC).isoformat()
            case date():
                return normalize_timestamp(datetime.combine(timestamp, time.min))
            case str():
                return normalize_timestamp(datetime.fromisoformat(timestamp))
            case _:
                pass
    raise ValueError(f"timestamp is {timestamp!r:.200}; it takes seconds since 1970, or a time in ISO 8601")


def normalize_expiration_date(expiration_date: object) -> str | None:
    """Return the last day of a memory, as YYYY-MM-DD.

    Raises:
        ValueError: It is no day.
    """
    with suppress(ValueError):
        match expiration_date:
            case None:
                return None
            case datetime():
                return expiration_date.date().isoformat()
            case date():
                return expiration_date.isoformat()
            case str():
                return normalize_expiration_date(datetime.fromisoformat(expiration_date))
            case _:
                pass
    raise ValueError(f"expiration_date is {expiration_date!r:.200}; it takes a day such as '2026-05-01'")


def to_mem0_item(document: DocumentView | DocumentHitView, score: float | None = UNSET) -> Mem0Item:
    """Return a memory as mem0 returns it; with its score, if one is given."""
    payload = document.value
    metadata = {name: value for name, value in payload.items() if name not in RESERVED_FIELDS}
    label = document.namespace[-1]
    item = {
        "id": format_memory_id(MemoryLocation(label, document.key)),
        "memory": payload.get("data", ""),
        "hash": payload.get("hash"),
        "metadata": metadata or None,
        **({} if score is UNSET else {"score": score}),
        "created_at": payload.get("created_at"),
        "updated_at": payload.get("updated_at"),
    }
    return item | {name: payload[name] for name in TOP_LEVEL_FIELDS if payload.get(name) is not None}


def to_platform_item(item: Mem0Item) -> Mem0Item:
    """Return a memory with the fields that only the platform has. Its categories are those in its metadata."""
    metadata = item["metadata"] or {}
    categories = metadata.get("categories") or []
    app = {APP_ID_FIELD: metadata[APP_ID_FIELD]} if APP_ID_FIELD in metadata else {}
    return {**item, "categories": categories if isinstance(categories, list) else [categories], **app}


def build_history_entry(memory_id: str, before: DocumentView | None, after: DocumentView | DocumentHitView) -> Mem0Item:
    """Return an entry of a memory's history."""
    return {
        "id": str(uuid5(NAMESPACE_OID, f"{memory_id} {after.index}")),
        "memory_id": memory_id,
        "old_memory": None if before is None else before.value.get("data"),
        "new_memory": after.value.get("data"),
        "event": "ADD" if before is None else "UPDATE",
        "created_at": after.value.get("created_at"),
        "updated_at": after.value.get("updated_at"),
        "is_deleted": False,
        "actor_id": after.value.get("actor_id"),
        "role": after.value.get("role"),
    }


def merge_owner_filters(filters: Payload | None, kwargs: Payload) -> Payload:
    """Merge the owners from keyword arguments into the filters; warn about arguments that have no effect."""
    if not isinstance(filters, Mapping | None):
        raise ValueError(f"filters is {filters!r:.200}; it takes a dictionary")  # noqa: TRY004 - as mem0
    ignored = sorted(name for name, value in kwargs.items() if name not in OWNER_FIELDS and value)
    if ignored:
        warnings.warn(f"{', '.join(ignored)}: this has no effect on engram", stacklevel=4)
    return {**(filters or {}), **{name: kwargs[name] for name in OWNER_FIELDS if kwargs.get(name) is not None}}


def resolve_limit(top_k: int | None, limit: int | None, kwargs: Payload) -> int:
    """Return the maximum number of results. mem0 1.x, which takes owners as keyword arguments, has a higher default than 2.x."""
    default = DEFAULT_LIMIT_V1 if any(kwargs.get(name) is not None for name in OWNER_FIELDS) else DEFAULT_LIMIT
    return next(count for count in (limit, top_k, default) if count is not None)


def check_limits(top_k: object, threshold: object = None) -> None:
    """Validate the number of results and the minimum score.

    Raises:
        ValueError: One is out of range, or not a number.
    """
    if not isinstance(top_k, int) or isinstance(top_k, bool) or top_k < 0:
        raise ValueError(f"top_k is {top_k!r:.200}; it takes a whole number of at least 0")
    if threshold is not None and not (isinstance(threshold, int | float) and 0 <= threshold <= 1):
        raise ValueError(f"threshold is {threshold!r:.200}; it takes a number from 0 to 1")
