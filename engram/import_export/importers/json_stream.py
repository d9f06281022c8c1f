"""JSON larger than memory, read a record at a time: exports are one list, or one object, of a gigabyte."""

import codecs
import json
import re
from collections.abc import Iterable, Iterator, Mapping
from itertools import chain, islice
from typing import Any, Final

from engram.chat_formats.compare import exceeds_depth
from engram.errors import CorruptionError
from engram.import_export.importers.owners import (
    ENVELOPE_KEY,
    RecordOwners,
    as_json_object,
    find_owners,
    find_session_id,
)

RECORD_CHARACTERS_MAX: Final = 256 * 1024 * 1024
"""One conversation, with all that tools answered in it. The longest that people have are a tenth of that."""

RECORD_DEPTH_MAX: Final = 400
"""Arrays and objects inside one another. The decoder takes far more than the importers can recurse through."""

RECORD_LIST_FIELDS: Final = frozenset(
    {"conversations", "results", "memories", "facts", "edges", "nodes", "episodes", "items"}
)
"""Members of the outermost object that hold the records, if their value is a list."""

_SPEAKER_FIELDS: Final = frozenset({"role", "from"})
"""An object with one of these is a message, and a list of such objects is a conversation: one record."""

OWNER_FIELDS: Final = frozenset({"user_id", "session_id", "thread_id"})
"""Members of the outermost object that are added to the records of the lists after them."""

ACCOUNT_KEY: Final = "\0account"
"""Key of a chat in Telegram's export of an account, under which the reader puts the account's `personal_information`."""

_ACCOUNT_CHAT_FIELDS: Final = frozenset({"chats", "left_chats"})
"""Members of that export whose object has chats in its `list`."""

LOOKAHEAD_CHARACTERS: Final = 8 * 1024 * 1024
"""Records are held back for this much text, as the object around them may name their owner after the list."""

_ENCODING_SNIFF_BYTES: Final = 4
"""Bytes that are enough to detect the encoding of JSON, with or without a byte-order mark."""

_TRUNCATION_MARGIN: Final = 16
"""An error this near to the end may be a word, a number or an escape of which the rest was not read yet."""

_closing: Final = re.compile(r"[]}]")
_space: Final = re.compile(r"[ \t\r\n]*")
_decoder: Final = json.JSONDecoder(strict=False)

_HEX_ESCAPE: Final = re.compile(r"\\x([01][0-9A-F])")
"""Telegram has written control characters like this, which is no JSON."""
_BACKSLASH_OR_HEX_ESCAPE: Final = re.compile(rf"\\\\|{_HEX_ESCAPE.pattern}")

_BEFORE_JSON: Final = codecs.BOM_UTF8 + codecs.BOM_UTF16 + b"\0 \t\r\n"

_JSON_IN_STRING: Final = re.compile(r'"(?: |\\[nrt"\\]|\\ufeff)*[\[{]')
"""The beginning of a string that contains JSON."""

type Record = Mapping[str, Any]


class EnvelopeFields(dict[str, Any]):
    """The members of an object besides its lists of records."""


def looks_like_json(first_bytes: bytes) -> bool:
    """Return whether a file that begins like this has a list or an object of JSON, also inside a string, in any Unicode encoding."""
    text = first_bytes.lstrip(_BEFORE_JSON).replace(b"\0", b"").decode("latin-1")
    return text.startswith(("[", "{")) or _JSON_IN_STRING.match(text) is not None


def looks_like_json_array(first_bytes: bytes) -> bool:
    """Return whether a file that begins like this has a list."""
    return first_bytes.lstrip(_BEFORE_JSON)[:1] == b"["


def iter_records(parts: Iterable[bytes]) -> Iterator[Record]:
    """Yield the objects in a JSON text: those of its list, of the lists of its object, or one a line.

    An object with such a list is yielded last, without it, if anything else is in it. JSON that is encoded in a string is
    decoded. Any other value in a list becomes an empty record, so that it can be counted.

    Raises:
        CorruptionError: It is no JSON, or ends too early.
    """
    scanner = _JsonScanner(_decode_chunks(parts))
    while first := scanner.peek_character():
        if first == "[":
            yield from map(_as_record, scanner.read_array())
        elif first == "{":
            yield from scanner.read_object_records()
        elif first == '"':
            yield from iter_records([scanner.read_embedded_json().encode(errors="replace")])
        else:
            raise scanner.syntax_error()


def _as_record(value: object) -> Record:
    """Return an object; a list of objects becomes one object with `messages`."""
    if isinstance(value, list) and any(isinstance(each, dict) for each in value):
        return {"messages": value}
    return as_json_object(value)


def _attach_envelope(elements: Iterable[Record], envelope: Record) -> Iterator[Record]:
    """Yield records with the object around them, if that names an owner or a session."""
    is_naming = _owners_and_session(envelope) != (RecordOwners(), None)
    return ({**record, ENVELOPE_KEY: envelope} if is_naming else record for record in elements)


def _owners_and_session(envelope: Record) -> tuple[RecordOwners, str | None]:
    return find_owners(envelope), find_session_id(envelope)


def _decode_chunks(parts: Iterable[bytes]) -> Iterator[str]:
    """Yield text of bytes in any Unicode encoding."""
    rest, first_bytes = iter(parts), b""
    while len(first_bytes) < _ENCODING_SNIFF_BYTES and (part := next(rest, b"")):
        first_bytes += part
    decoder = codecs.getincrementaldecoder(json.detect_encoding(first_bytes))()
    try:
        yield decoder.decode(first_bytes)
        for part in rest:
            yield decoder.decode(part)
    except UnicodeDecodeError as error:
        raise CorruptionError(
            f"it is not all in {error.encoding}: it was saved in an older encoding (save it as UTF-8), or is damaged"
        ) from None
    if decoder.getstate()[0]:
        raise CorruptionError("it ends within a character: it was cut off")


class _JsonScanner:
    """Scans a JSON text, and buffers only the value that is being read."""

    def __init__(self, parts: Iterator[str]) -> None:
        self._parts = parts
        self._text = ""
        self._position = 0
        self._discarded_characters = 0
        """Characters before those that are held."""

    def peek_character(self) -> str:
        """Skip white space and return the next character without consuming it; an empty string at the end."""
        while True:
            self._position = _space.match(self._text, self._position).end()  # type: ignore[union-attr] # it always matches
            if self._position < len(self._text):
                return self._text[self._position]
            if not self._fill_buffer():
                return ""

    def read_array(self) -> Iterator[object]:
        """Consume an array, and yield its elements."""
        self._expect("[")
        if self.peek_character() == "]":
            self._expect("]")
            return
        while True:
            yield self._read_value()
            if self._expect(",]") == "]":
                return

    def read_object_records(self) -> Iterator[Record]:
        """Consume an object. Yield the records in its lists, then its other members as one record."""
        self._expect("{")
        others: dict[str, object] = {}
        pending: list[Record] = []
        released: tuple[RecordOwners, str | None] | None = None
        has_records, start = False, self._discarded_characters + self._position
        separator = "," if self.peek_character() != "}" else self._expect("}")
        while separator == ",":
            for record in self._read_member(others):
                has_records = True
                pending.append(record)
                if self._discarded_characters + self._position - start > LOOKAHEAD_CHARACTERS:
                    released = released or _owners_and_session(others)
                    yield from _attach_envelope(pending, dict(others))
                    pending.clear()
            separator = self._expect(",}")
        if released is not None and released != _owners_and_session(others):
            raise CorruptionError(
                f"it names the user, agent or session of its records after more than {LOOKAHEAD_CHARACTERS} characters "
                "of them: move that before the list"
            )
        if pending:
            yield from _attach_envelope(pending, others)
        if others:
            yield EnvelopeFields(others) if has_records else others

    def _read_member(self, others: dict[str, object]) -> Iterator[Record]:
        """Take a member of an object. Yield its records if it is a list of them, else add it to `others`."""
        name = self._read_name()
        if name in _ACCOUNT_CHAT_FIELDS and self.peek_character() == "{":
            yield from self._read_account_chats(name, others)
            return
        if name == "personal_information" and not _ACCOUNT_CHAT_FIELDS.isdisjoint(others):
            raise CorruptionError(f"it names its Telegram account after the chats: move {name!r} before them")
        if name not in RECORD_LIST_FIELDS or self.peek_character() != "[":
            others[name] = self._read_value()
            return
        elements = self.read_array()
        first = [*islice(elements, 1)]
        if name == "conversations" and first and isinstance(first[0], dict) and _SPEAKER_FIELDS & first[0].keys():
            others[name] = [*first, *elements]
            return
        owners = {key: others[key] for key in OWNER_FIELDS & others.keys()}
        for each in chain(first, elements):
            yield {**owners, **each} if isinstance(each, dict) else _as_record(each)

    def _read_account_chats(self, name: str, others: dict[str, object]) -> Iterator[Record]:
        """Take the object of a member. Yield the chats in its `list`, and add the rest to `others`."""
        rest: dict[str, object] = {}
        others[name] = rest
        self._expect("{")
        separator = "," if self.peek_character() != "}" else self._expect("}")
        while separator == ",":
            key = self._read_name()
            if key == "list" and self.peek_character() == "[":
                account = {ACCOUNT_KEY: others.get("personal_information")}
                yield from ({**_as_record(chat), **account} for chat in self.read_array())
            else:
                rest[key] = self._read_value()
            separator = self._expect(",}")

    def _read_name(self) -> str:
        """Take the name of a member, and its colon."""
        name = self._read_value()
        if not isinstance(name, str):
            raise self.syntax_error()
        self._expect(":")
        return name

    def read_embedded_json(self) -> str:
        """Take a string that contains JSON, and return its content."""
        error = _syntax_error(
            self._discarded_characters + self._position,
            self._text[self._position : self._position + _TRUNCATION_MARGIN],
        )
        content = str(self._read_value()).lstrip("\ufeff \t\r\n")
        if not content.startswith(("[", "{", '"')):
            raise error
        return content

    def syntax_error(self) -> CorruptionError:
        """Return the error for text at this position that is no JSON."""
        return _syntax_error(self._discarded_characters + self._position, self._text[self._position :])

    def _expect(self, expected: str) -> str:
        character = self.peek_character()
        if not character or character not in expected:
            raise self.syntax_error()
        self._position += 1
        return character

    def _read_value(self) -> object:
        """Take a whole value. If it is incomplete, twice as much text is held for the next attempt."""
        if self.peek_character() in {"]", "}", ",", ":"}:
            raise self.syntax_error()
        while True:
            try:
                value, self._position = _decoder.raw_decode(self._text, self._position)
            except json.JSONDecodeError as error:
                if _HEX_ESCAPE.match(self._text, error.pos) and error.msg.startswith("Invalid \\escape"):
                    self._replace_hex_escapes()
                    continue
                position, end = self._discarded_characters + error.pos, self._discarded_characters + len(self._text)
                rest = self._text[error.pos : error.pos + _TRUNCATION_MARGIN + 1]
                is_open = error.msg.startswith("Unterminated")
                if (is_open or len(rest) <= _TRUNCATION_MARGIN) and self._fill_buffer(len(self._text) - self._position):
                    continue
                is_cut = is_open or (len(rest) <= _TRUNCATION_MARGIN and not _closing.search(rest))
                raise (_syntax_error(end, "") if is_cut else _syntax_error(position, rest)) from None
            except (ValueError, RecursionError) as error:
                raise CorruptionError(
                    f"it cannot be read at character {self._discarded_characters + self._position + 1}: {error}"
                ) from None
            if exceeds_depth(value, RECORD_DEPTH_MAX):
                raise CorruptionError(
                    f"what ends at character {self._discarded_characters + self._position} has more than {RECORD_DEPTH_MAX} "
                    "arrays and objects inside one another"
                )
            return value

    def _replace_hex_escapes(self) -> None:
        """Turn those in the rest of the buffer into escapes of JSON. Later positions in errors stay those of the file."""
        rest = self._text[self._position :]
        self._text = _BACKSLASH_OR_HEX_ESCAPE.sub(lambda match: rf"\u00{match[1]}" if match[1] else match[0], rest)
        self._discarded_characters += self._position + len(rest) - len(self._text)
        self._position = 0

    def _fill_buffer(self, characters: int = 1) -> bool:
        """Buffer at least `characters` more characters, or the rest of the text; return whether any were added."""
        pieces = [self._text[self._position :]]
        length = target_length = len(pieces[0])
        target_length += characters
        while length < target_length and (part := next(self._parts, None)) is not None:
            pieces.append(part)
            length += len(part)
        if length > RECORD_CHARACTERS_MAX:
            raise CorruptionError(
                f"what begins at character {self._discarded_characters + self._position + 1} is longer than {RECORD_CHARACTERS_MAX} "
                "characters, more than one conversation can have"
            )
        grown = length > len(pieces[0])
        self._discarded_characters += self._position
        self._text, self._position = "".join(pieces), 0
        return grown


def _syntax_error(position: int, excerpt: str) -> CorruptionError:
    if not excerpt:
        return CorruptionError(f"it ends too early, after {position} characters: it was cut off")
    return CorruptionError(f"it is not valid JSON from character {position + 1} on: {excerpt[:_TRUNCATION_MARGIN]!r}")
