"""Memories as mem0 has them, as documents: what is stored, what filters mean, and what is returned. Pure.

The value of a document is mem0's payload, flat: the text as `data`, its owners, its role, and the metadata beside them.
"""

import hashlib
import re
import warnings
from base64 import urlsafe_b64decode, urlsafe_b64encode
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import UTC, date, datetime
from typing import Any, Final, NamedTuple
from urllib.parse import unquote
from uuid import NAMESPACE_OID, uuid5

from engram_client.clock import unix_ms
from engram_client.identifiers import is_new_id, new_id
from engram_client.operations import field_path
from engram_client.wire import DocumentHitView, DocumentView

Payload = Mapping[str, Any]
Item = dict[str, Any]

OWNERS: Final = ("user_id", "agent_id", "run_id")
SHOWN: Final = (*OWNERS, "actor_id", "role", "expiration_date")
"""Fields that stand beside the metadata of a memory, where it has them."""
OWN: Final = frozenset({*SHOWN, "data", "hash", "created_at", "updated_at"})

NOBODY: Final = "%"
"""Namespace of memories without a user: a user's has `%` only before two digits."""

ID_LENGTH: Final = 36

FOUND, FOUND_OF_FIRST_VERSION = 20, 100

OPERATORS: Final = ("eq", "ne", "gt", "gte", "lt", "lte", "in", "nin", "contains", "icontains")

UNSET: Final[Any] = object()


class Place(NamedTuple):
    """Where a memory is."""

    label: str
    """Namespace of its user."""
    key: str


def owners_of(**ids: object) -> dict[str, str]:
    """Return the ids that are given, as texts.

    Raises:
        ValueError: None is, or one has spaces in it.
    """
    owners = {name: _owner(name, value) for name, value in ids.items() if value is not None}
    if not owners:
        raise ValueError(f"At least one of {', '.join(OWNERS)} must be provided.")
    return owners


def _owner(name: str, value: object) -> str:
    text = str(value).strip()
    if not text or re.search(r"\s", text):
        raise ValueError(f"Invalid {name}: {text!r}; it takes a text without spaces")
    return text


def label_of(user_id: str | None) -> str:
    """Return the label of a user's namespace, which has no dots."""
    if user_id is None:
        return NOBODY
    return re.sub(r"[%.*]", lambda sign: f"%{ord(sign[0]):02X}", user_id)


def user_of(label: str) -> str | None:
    """Return the user that a namespace belongs to."""
    return None if label == NOBODY else unquote(label)


def id_of(place: Place) -> str:
    """Return the id of a memory, which leads to its namespace, too."""
    if place.label == NOBODY:
        return place.key
    return f"{place.key}-{urlsafe_b64encode(place.label.encode()).decode().rstrip('=')}"


def place_of(memory_id: object) -> Place | None:
    """Return where a memory with this id is; None if there can be none."""
    text = str(memory_id)
    key, label = text[:ID_LENGTH], text[ID_LENGTH + 1 :]
    if not is_new_id(key):
        return None
    if not label:
        return Place(NOBODY, key) if len(text) == ID_LENGTH else None
    try:
        return Place(urlsafe_b64decode(label + "=" * (-len(label) % 4)).decode(), key)
    except ValueError:
        return None


def payloads_of(messages: object, about: Payload) -> dict[str, Payload]:
    """Return the memories in what was said, each with its new key: every message with a text, but for those of the system.

    Raises:
        ValueError: It is neither a text nor a message, nor a list of these.
    """
    if isinstance(messages, str):
        messages = {"role": "user", "content": messages}
    if isinstance(messages, Mapping):
        messages = [messages]
    if not isinstance(messages, Sequence):
        raise ValueError(f"messages is {messages!r:.200}; it takes a text, a message or a list of messages")  # noqa: TRY004 - as mem0
    said = [_said(message) for message in messages]
    return {new_id(): written({**about, **each}) for each in said if each is not None}


def _said(message: object) -> Payload | None:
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


def written(payload: Payload) -> Payload:
    """Return a payload with the hash of its text, and its times."""
    now = datetime.fromtimestamp(unix_ms() / 1000, UTC).isoformat()
    digest = hashlib.md5(str(payload["data"]).encode(), usedforsecurity=False).hexdigest()
    return {**payload, "hash": digest, "created_at": payload.get("created_at") or now, "updated_at": now}


def metadata_of(metadata: Payload | None) -> Payload:
    """Return metadata without owners and text: a memory can neither be moved to others by it, nor be replaced.

    Raises:
        ValueError: It is no dictionary.
    """
    if not isinstance(metadata, Mapping | None):
        raise ValueError(f"metadata is {metadata!r:.200}; it takes a dictionary")  # noqa: TRY004 - as mem0
    return {name: value for name, value in (metadata or {}).items() if name not in {*OWNERS, "actor_id", "data"}}


def time_of(timestamp: object) -> str:
    """Return a time in seconds since 1970, or in ISO 8601, as mem0 shows it.

    Raises:
        ValueError: It is no time.
    """
    match timestamp:
        case int() | float():
            return datetime.fromtimestamp(timestamp, UTC).isoformat()
        case datetime():
            return timestamp.replace(tzinfo=timestamp.tzinfo or UTC).astimezone(UTC).isoformat()
        case str():
            return time_of(datetime.fromisoformat(timestamp))
        case _:
            raise ValueError(f"timestamp is {timestamp!r:.200}; it takes seconds since 1970")


def day_of(expiration_date: object) -> str | None:
    """Return the last day of a memory, as YYYY-MM-DD.

    Raises:
        ValueError: It is no day.
    """
    match expiration_date:
        case None:
            return None
        case datetime():
            return expiration_date.date().isoformat()
        case date():
            return expiration_date.isoformat()
        case str():
            return date.fromisoformat(expiration_date).isoformat()
        case _:
            raise ValueError(f"expiration_date is {expiration_date!r:.200}; it takes a day such as '2026-05-01'")


def item_of(document: DocumentView | DocumentHitView, score: float | None = UNSET) -> Item:
    """Return a memory as mem0 returns it; with its score, if one is given."""
    payload = document.value
    metadata = {name: value for name, value in payload.items() if name not in OWN}
    label = document.namespace[-1]
    item = {
        "id": id_of(Place(label, document.key)),
        "memory": payload.get("data", ""),
        "hash": payload.get("hash"),
        "metadata": metadata or None,
        **({} if score is UNSET else {"score": score}),
        "created_at": payload.get("created_at"),
        "updated_at": payload.get("updated_at"),
    }
    return item | {name: payload[name] for name in SHOWN if payload.get(name) is not None}


def change_of(memory_id: str, before: DocumentView | None, after: DocumentView) -> Item:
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


def wanted_of(filters: Payload | None, given: Payload) -> Payload:
    """Return filters with the owners that were given beside them; a warning names what has no effect."""
    if not isinstance(filters, Mapping | None):
        raise ValueError(f"filters is {filters!r:.200}; it takes a dictionary")  # noqa: TRY004 - as mem0
    idle = sorted(name for name, value in given.items() if name not in OWNERS and value)
    if idle:
        warnings.warn(f"{', '.join(idle)}: this has no effect on engram", stacklevel=4)
    return {**(filters or {}), **{name: given[name] for name in OWNERS if given.get(name) is not None}}


def limit_of(top_k: int | None, limit: int | None, given: Payload) -> int:
    """Return how many memories are wanted. mem0 1.x, which takes owners beside the filters, returns more by default than 2.x."""
    default = FOUND_OF_FIRST_VERSION if any(given.get(name) is not None for name in OWNERS) else FOUND
    return next(count for count in (limit, top_k, default) if count is not None)


def check_limits(top_k: object, threshold: object = None) -> None:
    """Refuse a number of results, or a least score, that cannot be one.

    Raises:
        ValueError: It is out of range, or no number.
    """
    if not isinstance(top_k, int) or isinstance(top_k, bool) or top_k < 0:
        raise ValueError(f"top_k is {top_k!r:.200}; it takes a whole number of at least 0")
    if threshold is not None and not (isinstance(threshold, int | float) and 0 <= threshold <= 1):
        raise ValueError(f"threshold is {threshold!r:.200}; it takes a number from 0 to 1")


def label_in(filters: Payload) -> str | None:
    """Return the namespace that a filter is about; None: any.

    Raises:
        ValueError: It names no user, agent or run.
    """
    named = dict(_named(filters))
    if not named:
        raise ValueError(
            f"filters must contain at least one of: {', '.join(OWNERS)}. Example: filters={{'user_id': 'u1'}}"
        )
    user_id = filters.get("user_id", next((each["user_id"] for each in _all_of(filters) if "user_id" in each), None))
    if isinstance(user_id, Mapping) and "eq" in user_id:
        return label_of(_owner("user_id", user_id["eq"]))
    is_open = user_id is None or user_id == "*" or isinstance(user_id, Mapping | list)
    return None if is_open else label_of(_owner("user_id", user_id))


def _all_of(filters: Payload) -> Sequence[Payload]:
    parts = filters.get("AND", ())
    return [part for part in parts if isinstance(part, Mapping)] if isinstance(parts, list) else []


def _named(filters: Payload) -> Iterator[tuple[str, Any]]:
    for name, value in filters.items():
        if name in OWNERS:
            yield name, value
        elif name in {"AND", "OR"} and isinstance(value, list):
            for part in value:
                yield from _named(part)


def condition_of(filters: Payload, *, show_expired: bool) -> Payload:
    """Return a filter of mem0 as the node has it.

    Raises:
        ValueError: It has an operator that is none.
    """
    condition = _condition(filters)
    if show_expired:
        return condition
    today = datetime.fromtimestamp(unix_ms() / 1000, UTC).date().isoformat()
    lasts = {"or": [{"eq": {"expiration_date": None}}, {"gte": {"expiration_date": today}}]}
    return {"and": [condition, lasts]}


def _condition(filters: object) -> Payload:
    if not isinstance(filters, Mapping):
        raise ValueError(f"a filter is {filters!r:.200}; it takes a dictionary")  # noqa: TRY004 - as mem0
    parts = list(_conditions(filters))
    return parts[0] if len(parts) == 1 else {"and": parts}


def _conditions(filters: Payload) -> Iterator[Payload]:
    for name, wanted in filters.items():
        if name in {"AND", "OR", "NOT"}:
            if not isinstance(wanted, list):
                raise ValueError(f"{name} is {wanted!r:.200}; it takes a list of filters")
            parts = [_condition(part) for part in wanted]
            yield {"not": {"or": parts}} if name == "NOT" else {name.lower(): parts}
        elif isinstance(wanted, Mapping):
            yield from _compared(name, wanted)
        elif wanted == "*":
            yield {"ne": {field_path(name): None}}
        else:
            yield from _compared(name, {"in" if isinstance(wanted, list) else "eq": wanted})


def _compared(name: str, wanted: Payload) -> Iterator[Payload]:
    path = field_path(name)
    for operator, value in wanted.items():
        if operator not in OPERATORS:
            raise ValueError(f"Unsupported metadata filter operator: {operator}; it takes {', '.join(OPERATORS)}")
        if operator in {"eq", "ne", "in", "nin"}:
            among = _among(name, [value] if operator in {"eq", "ne"} else value)
            yield among if operator in {"eq", "in"} else {"not": among}
        else:
            yield {operator: {path: value}}


def _among(name: str, values: object) -> Payload:
    """Return the condition that a field is one of some values; as in mem0's default store, a list fits if one of its items does."""
    if not isinstance(values, list | tuple | set):
        raise ValueError(f"{name} is compared with {values!r:.200}; `in` and `nin` take a list")  # noqa: TRY004 - as mem0
    path = field_path(name)
    if name in OWNERS:
        return {"in": {path: [_owner(name, value) for value in values]}}
    absent = [{"eq": {path: None}}] if None in values else []
    return {"or": [{"in": {path: list(values)}}, {"in": {f"{path}[*]": list(values)}}, *absent]}


def best(hits: Iterable[DocumentHitView], threshold: float | None) -> list[Item]:
    """Return what was found as mem0 returns it, without what fits less than `threshold`."""
    return [item_of(hit, hit.score) for hit in hits if threshold is None or (hit.score or 0) >= threshold]
