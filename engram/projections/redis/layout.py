"""The keys in Redis and their values, as pure functions. The rows read from it equal those of the primary store.

Keys are `engram:{node}:{tenant}:{session}:{part}` and `engram:{node}:state`. Every node has a key space of its own, so several can
use one server. A colon in a tenant or an id is written as `%3A` and a percent sign as `%25`, so no two sessions share a key.
The values are JSON objects: one for each session, message and fact, and one for the state of the whole.
"""

from collections.abc import Mapping, Sequence
from typing import Any, Final, NamedTuple, get_type_hints

import msgspec

from engram.projections.primary.rows import FactRow, MessageRow, SessionName, SessionRow

HEADER: Final = "session"
"""A string: the session as readers see it, and how much of it is here."""
MESSAGES: Final = "messages"
"""A list: the latest messages, oldest first."""
FACTS: Final = "core"
"""A hash: fact id -> fact, with its place in the order of pinning."""
KEY_SUFFIXES: Final = (HEADER, MESSAGES, FACTS)

_COLONS: Final = 4
"""In the key of a session's part."""

FORMAT: Final = 2
"""Raise it when an object's fields change what they mean: keys of another format are rewritten."""


class SessionKeys(NamedTuple):
    """The keys of one session."""

    header: str
    messages: str
    facts: str


class KeySpace:
    """The keys of one node."""

    def __init__(self, node_id: int) -> None:
        self.prefix: Final = f"engram:{node_id}:"
        self.state: Final = f"{self.prefix}state"
        self.pattern: Final = f"{self.prefix}*"
        """Pattern with which SCAN finds all of them."""

    def session_keys(self, name: SessionName) -> SessionKeys:
        """Return the keys of a session."""
        start = f"{self.prefix}{_escape_key_part(name.tenant)}:{_escape_key_part(name.session_id)}:"
        return SessionKeys(start + HEADER, start + MESSAGES, start + FACTS)

    def parse_session_name(self, key: str) -> SessionName | None:
        """Return the session that `key` belongs to; None when it is not a key that engram writes for a session."""
        if not key.startswith(self.prefix) or key.count(":") != _COLONS:
            return None
        tenant, session_id, part = key[len(self.prefix) :].split(":")
        return SessionName(_unescape_key_part(tenant), _unescape_key_part(session_id)) if part in KEY_SUFFIXES else None


def _escape_key_part(name: str) -> str:
    return name.replace("%", "%25").replace(":", "%3A")


def _unescape_key_part(name: str) -> str:
    return name.replace("%3A", ":").replace("%25", "%")


class RedisState(msgspec.Struct, frozen=True, kw_only=True):
    """What the key space holds.

    It is replaced in every transaction. So a server that has the state that was written last has seen every write, and one
    that has another lost something, or has another writer. It is the only key that does not expire.
    """

    format: int = FORMAT
    store: str
    """The log that it was folded from."""
    epoch: str
    """Id of a period in which all content of the server is known: a new one begins whenever that is in doubt."""
    number: int
    """Counts the transactions of the epoch."""
    applied: int
    """The keys reflect all entries of the log up to this one, unless `complete` is false."""
    complete: bool
    """Every session has been compared with the primary store since the epoch began."""
    unscrubbed: bool = False
    """Data was removed that the server's files may still have."""
    ttl_s: int | None = None
    """The longest life of a session's keys; None: they do not expire, as up to version 0.5.0."""


class SessionHeader(msgspec.Struct, frozen=True, kw_only=True):
    """How much of a session is here. Its JSON object has the fields of the session, too."""

    format: int = FORMAT
    store: str
    window: int
    """How many elements the list may have."""
    messages: int
    """How many it has: fewer when texts are long."""
    facts: int
    """Fields of the hash."""


class SessionWindow(NamedTuple):
    """The part of a session that Redis stores: its latest messages, oldest first, and its facts in order of pinning."""

    session: SessionRow
    recent: Sequence[MessageRow]
    facts: Sequence[FactRow]

    @property
    def name(self) -> SessionName:
        """The tenant and the id of the session."""
        return SessionName(self.session.tenant, self.session.session_id)


class RawSession(NamedTuple):
    """The undecoded responses of Redis for one session, in the order of the commands."""

    state: bytes | None
    header: bytes | None
    messages: Sequence[bytes]
    facts: Mapping[bytes, bytes]


class UnreadableValueError(ValueError):
    """A value in Redis was not written by engram, or not completely."""


def _build_row_decoder(
    row: type[SessionRow | MessageRow | FactRow], *before: tuple[str, type]
) -> msgspec.json.Decoder[Any]:
    """Return a decoder for an object with the fields `before` and those of `row`: msgspec writes a tuple as an array."""
    types, defaults = get_type_hints(row, include_extras=True), row._field_defaults
    fields = [(name, types[name], defaults.get(name, msgspec.NODEFAULT)) for name in row._fields]
    return msgspec.json.Decoder(msgspec.defstruct(row.__name__, [*before, *fields], frozen=True, gc=False))


_encode = msgspec.json.Encoder().encode
_state_decoder = msgspec.json.Decoder(RedisState)
_header_decoder = msgspec.json.Decoder(SessionHeader)
_session_decoder = _build_row_decoder(SessionRow)
_message_decoder = _build_row_decoder(MessageRow)
_fact_decoder = _build_row_decoder(FactRow, ("order", int))


def encode_state(state: RedisState) -> bytes:
    """Return the value of the key `state`."""
    return _encode(state)


def decode_state(data: bytes | None) -> RedisState | None:
    """Return the state in `data`; None when this version cannot decode it."""
    if data is None:
        return None
    try:
        return _state_decoder.decode(data)
    except msgspec.DecodeError:
        return None


def encode_header(session: SessionRow, store: str, *, window: int, messages: int, facts: int) -> bytes:
    """Return the value of a session's key."""
    header = {"format": FORMAT, "store": store, "window": window, "messages": messages, "facts": facts}
    return _encode({**header, **session._asdict()})


def decode_header(data: bytes | None) -> tuple[SessionHeader, SessionRow] | None:
    """Return the header in `data`, and the session; None when this version cannot decode it."""
    if data is None:
        return None
    try:
        return _header_decoder.decode(data), SessionRow(*msgspec.structs.astuple(_session_decoder.decode(data)))
    except msgspec.DecodeError:
        return None


def encode_message(row: MessageRow) -> bytes:
    """Return the list's element for a message."""
    fields = row._asdict()
    del fields["shared_by"]
    return _encode(fields)


def encode_facts(rows: Sequence[FactRow]) -> dict[str, bytes]:
    """Return the hash of a session's facts."""
    return {row.fact_id: _encode({"order": order, **row._asdict()}) for order, row in enumerate(rows)}


def decode_messages(values: Sequence[bytes]) -> list[MessageRow]:
    """Return the messages of a list.

    Raises:
        UnreadableValueError: One of them is no message.
    """
    return [MessageRow(*_decode_fields(_message_decoder, value)) for value in values]


def decode_facts(values: Mapping[bytes, bytes]) -> list[FactRow]:
    """Return the facts of a hash, in order of pinning.

    Raises:
        UnreadableValueError: One of them is no fact.
    """
    ordered = sorted(_decode_fields(_fact_decoder, value) for value in values.values())
    return [FactRow(*fields[1:]) for fields in ordered]


def _decode_fields(decoder: msgspec.json.Decoder[Any], value: bytes) -> tuple[Any, ...]:
    try:
        return msgspec.structs.astuple(decoder.decode(value))
    except msgspec.DecodeError as error:
        raise UnreadableValueError(str(error)) from error
