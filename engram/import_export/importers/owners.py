"""Finds the user, agent and session that a record names, in any spelling, as the ids that the API would take."""

import json
import re
from collections.abc import Iterator, Mapping
from functools import lru_cache
from typing import Any, Final, NamedTuple

import msgspec

from engram.errors import CorruptionError, InvalidError
from engram.import_export.importers.conversation import ForeignConversation, as_dict, id_or_hash, is_valid_id
from engram.limits import check_id

ENVELOPE_KEY: Final = "\0envelope"
"""Key of a record under which the reader of JSON puts the other members of the object around its list."""

_NESTED_FIELDS: Final = ("data", "metadata", "additional_kwargs", "session", "thread", ENVELOPE_KEY)
"""Members that may name the owner or session if the record itself does not."""

_NESTED_DEPTH: Final = 3
_SESSION_FIELDS: Final = ("session_id", "conversation_id", "thread_id", "chat_id")
_OBJECT_ID_FIELDS: Final = ("id", "user_id", "$oid", "$number_long", "username", "email")
"""Members that identify a user or agent that is given as an object. Those with `$` are MongoDB's extended JSON."""

_WORD_BREAK: Final = re.compile(r"(?<=[a-z0-9])(?=[A-Z])|[ -]")
_FIELD_CHARACTERS_MAX: Final = 40
_EXACT_FLOAT_MAX: Final = 2**53


class RecordOwners(NamedTuple):
    """Whom a record belongs to."""

    user_id: str | None = None
    agent_id: str | None = None
    user_uuid: str | None = None
    """The other program's internal id of the user."""

    @property
    def user(self) -> str | None:
        """The id by which users are told apart."""
        return self.user_id or self.user_uuid


def snake_case_keys(record: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return a record with `user_id` for `userId`, `UserID` or `user-id`, and so on. Of two spellings the first with a value counts."""
    result: dict[str, Any] = {}
    for key, value in record.items():
        if result.get(name := to_snake_case(key)) in (None, ""):
            result[name] = value
    return result


def as_json_object(value: object) -> Mapping[str, Any]:
    """Return an object of JSON, also one that is encoded in a string, as in dumps of databases; else an empty one."""
    try:
        return as_dict(json.loads(value) if isinstance(value, str) and value.lstrip().startswith("{") else value)
    except ValueError, RecursionError:
        return {}


def find_owners(*records: Mapping[str, Any]) -> RecordOwners:
    """Return the owners that a record names; further records are those around it, and fill in what it does not name.

    Raises:
        CorruptionError: An id is none that the API takes, or a record names two different users or agents.
    """
    levels = [level for record in records for level in _iter_nested_objects(record)]
    return RecordOwners(_find_owner_id(levels, "user"), _find_owner_id(levels, "agent"), _find_user_uuid(levels))


def find_session_id(*records: Mapping[str, Any]) -> str | None:
    """Return the id of the session that a record names, or a hash of it if the API would not take it."""
    for level in (snake_case_keys(level) for record in records for level in _iter_nested_objects(record)):
        for key in _SESSION_FIELDS:
            if text := id_to_string(level.get(key)):
                return text if is_valid_id(text) else id_or_hash(text)
    return None


def with_owners(
    conversation: ForeignConversation, owners: RecordOwners, session_id: str | None = None
) -> ForeignConversation:
    """Return a conversation with these owners, in the session `session_id` if that is given.

    `conversation` is as earlier versions read it, which is remembered to find what they imported.
    """
    current = msgspec.structs.replace(conversation, **owners._asdict())
    if session_id is not None:
        current = msgspec.structs.replace(current, session_id=session_id, is_of_user=False)
    if current == conversation:
        return conversation
    return msgspec.structs.replace(current, previous=conversation.previous or conversation)


def to_snake_case(key: str) -> str:
    """Return the name of a field in snake case."""
    return key if len(key) > _FIELD_CHARACTERS_MAX else _to_snake_case_cached(key)


@lru_cache(maxsize=1024)
def _to_snake_case_cached(key: str) -> str:
    name = _WORD_BREAK.sub("_", key.strip()).lower()
    return f"{name[:-2]}_id" if name in {"userid", "agentid", "sessionid", "threadid"} else name


def _iter_nested_objects(record: Mapping[str, Any], depth: int = 0) -> Iterator[Mapping[str, Any]]:
    yield record
    if depth < _NESTED_DEPTH:
        members = snake_case_keys(record)
        for key in _NESTED_FIELDS:
            if nested := as_json_object(members.get(key)):
                yield from _iter_nested_objects(nested, depth + 1)


def _find_owner_id(levels: list[Mapping[str, Any]], kind: str) -> str | None:
    for level in levels:
        ids = {parse_owner_id(key, value) for key, value in level.items() if to_snake_case(key) == f"{kind}_id"} - {""}
        if len(ids) > 1:
            raise CorruptionError(f"a record names more than one {kind}: {' and '.join(map(repr, sorted(ids)))}")
        if ids:
            return ids.pop()
    # A plain `user` may be a display name or a flag, and `agent` a browser, so they count only where no id is given.
    texts = (id_to_string(snake_case_keys(level).get(kind)) for level in levels)
    return next((parse_owner_id(kind, text) for text in texts if text and (kind == "user" or is_valid_id(text))), None)


def _find_user_uuid(levels: list[Mapping[str, Any]]) -> str | None:
    for level in map(snake_case_keys, levels):
        objects = (as_dict(level.get(key)).get("uuid") for key in ("user", "account", "creator"))
        for value in (level.get("user_uuid"), level.get("account_uuid"), *objects):
            if text := parse_owner_id("user_uuid", value):
                return text
    return None


def parse_owner_id(field: str, value: object) -> str:
    """Return an owner's id; empty if there is none."""
    text = id_to_string(value)
    if text is None:
        raise CorruptionError(f"{field} is {repr(value)[:60]}; an id is a string or a whole number")
    try:
        return text and check_id(f"{field} {text[:60]!r}", text)
    except InvalidError as error:
        raise CorruptionError(str(error)) from None


def id_to_string(value: object) -> str | None:
    """Return an id as a string: empty if there is none, None if the value cannot be one."""
    if isinstance(value, dict):
        members = snake_case_keys(value)
        value = next((members[key] for key in _OBJECT_ID_FIELDS if members.get(key) is not None), value)
    if isinstance(value, float) and value.is_integer() and abs(value) < _EXACT_FLOAT_MAX:
        return str(int(value))  # pandas writes a column of integers with gaps like this
    if value is None:
        return ""
    return str(value) if isinstance(value, str | int) and not isinstance(value, bool) else None
