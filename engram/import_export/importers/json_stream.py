"""JSON larger than memory, read a record at a time: exports are one list, or one object, of a gigabyte."""

import codecs
import json
import re
from collections.abc import Iterable, Iterator, Mapping
from itertools import chain, islice
from typing import Any, Final

from engram.errors import CorruptionError
from engram.import_export.importers.owners import ENVELOPE, Owners, json_object, owners_of, session_of

RECORD_CHARACTERS_MAX: Final = 256 * 1024 * 1024
"""One conversation, with all that tools answered in it. The longest that people have are a tenth of that."""

LISTS: Final = frozenset({"conversations", "results", "memories", "facts", "edges", "nodes", "episodes", "items"})
"""Members of the outermost object that hold the records, if their value is a list."""

_SPEAKERS: Final = frozenset({"role", "from"})
"""An object with one of these is a message, and a list of such objects is a conversation: one record."""

OWNERS: Final = frozenset({"user_id", "session_id", "thread_id"})
"""Members of the outermost object that are added to the records of the lists after them."""

LOOKAHEAD_CHARACTERS: Final = 8 * 1024 * 1024
"""Records are held back for this much text, as the object around them may name their owner after the list."""

_BEGINNING_BYTES: Final = 4
"""Bytes that are enough to detect the encoding of JSON, with or without a byte-order mark."""

_CUT_CHARACTERS: Final = 16
"""An error this near to the end may be a word, a number or an escape of which the rest was not read yet."""

_closing: Final = re.compile(r"[]}]")
_space: Final = re.compile(r"[ \t\r\n]*")
_decoder: Final = json.JSONDecoder(strict=False)

_BEFORE_JSON: Final = codecs.BOM_UTF8 + codecs.BOM_UTF16 + b"\0 \t\r\n"

_ENCODED: Final = re.compile(r'"(?: |\\[nrt"\\]|\\ufeff)*[\[{]')
"""The beginning of a string that contains JSON."""

Record = Mapping[str, Any]


class Remainder(dict[str, Any]):
    """The members of an object besides its lists of records."""


def is_json(beginning: bytes) -> bool:
    """Return whether a file that begins like this has a list or an object of JSON, also inside a string, in any Unicode encoding."""
    text = beginning.lstrip(_BEFORE_JSON).replace(b"\0", b"").decode("latin-1")
    return text.startswith(("[", "{")) or _ENCODED.match(text) is not None


def is_list(beginning: bytes) -> bool:
    """Return whether a file that begins like this has a list."""
    return beginning.lstrip(_BEFORE_JSON)[:1] == b"["


def records(parts: Iterable[bytes]) -> Iterator[Record]:
    """Yield the objects in a JSON text: those of its list, of the lists of its object, or one a line.

    An object with such a list is yielded last, without it, if anything else is in it. JSON that is encoded in a string is
    decoded. Any other value in a list becomes an empty record, so that it can be counted.

    Raises:
        CorruptionError: It is no JSON, or ends too early.
    """
    text = _Text(_decoded(parts))
    while first := text.next_character():
        if first == "[":
            yield from map(_as_record, text.elements())
        elif first == "{":
            yield from text.parts_of_object()
        elif first == '"':
            yield from records([text.encoded_json().encode(errors="replace")])
        else:
            raise text.wrong()


def _as_record(value: object) -> Record:
    """Return an object; a list of objects becomes one object with `messages`."""
    if isinstance(value, list) and any(isinstance(each, dict) for each in value):
        return {"messages": value}
    return json_object(value)


def _owned(elements: Iterable[Record], envelope: Record) -> Iterator[Record]:
    """Yield records with the object around them, if that names an owner or a session."""
    is_naming = _named_by(envelope) != (Owners(), None)
    return ({**record, ENVELOPE: envelope} if is_naming else record for record in elements)


def _named_by(envelope: Record) -> tuple[Owners, str | None]:
    return owners_of(envelope), session_of(envelope)


def _decoded(parts: Iterable[bytes]) -> Iterator[str]:
    """Yield text of bytes in any Unicode encoding."""
    rest, beginning = iter(parts), b""
    while len(beginning) < _BEGINNING_BYTES and (part := next(rest, b"")):
        beginning += part
    decoder = codecs.getincrementaldecoder(json.detect_encoding(beginning))()
    try:
        yield decoder.decode(beginning)
        for part in rest:
            yield decoder.decode(part)
    except UnicodeDecodeError as error:
        raise CorruptionError(
            f"it is not all in {error.encoding}: it was saved in an older encoding (save it as UTF-8), or is damaged"
        ) from None
    if decoder.getstate()[0]:
        raise CorruptionError("it ends within a character: it was cut off")


class _Text:
    """Scans a JSON text, and buffers only the value that is being read."""

    def __init__(self, parts: Iterator[str]) -> None:
        self._parts = parts
        self._text = ""
        self._at = 0
        self._before = 0
        """Characters before those that are held."""

    def next_character(self) -> str:
        """Skip white space and return the next character without consuming it; an empty string at the end."""
        while True:
            self._at = _space.match(self._text, self._at).end()  # type: ignore[union-attr] # it always matches
            if self._at < len(self._text):
                return self._text[self._at]
            if not self._read_on():
                return ""

    def elements(self) -> Iterator[object]:
        """Consume an array, and yield its elements."""
        self._take("[")
        if self.next_character() == "]":
            self._take("]")
            return
        while True:
            yield self._value()
            if self._take(",]") == "]":
                return

    def parts_of_object(self) -> Iterator[Record]:
        """Consume an object. Yield the records in its lists, then its other members as one record."""
        self._take("{")
        others: dict[str, object] = {}
        pending: list[Record] = []
        released: tuple[Owners, str | None] | None = None
        has_records, start = False, self._before + self._at
        separator = "," if self.next_character() != "}" else self._take("}")
        while separator == ",":
            for record in self._member(others):
                has_records = True
                pending.append(record)
                if self._before + self._at - start > LOOKAHEAD_CHARACTERS:
                    released = released or _named_by(others)
                    yield from _owned(pending, dict(others))
                    pending.clear()
            separator = self._take(",}")
        if released is not None and released != _named_by(others):
            raise CorruptionError(
                f"it names the user, agent or session of its records after more than {LOOKAHEAD_CHARACTERS} characters "
                "of them: move that before the list"
            )
        if pending:
            yield from _owned(pending, others)
        if others:
            yield Remainder(others) if has_records else others

    def _member(self, others: dict[str, object]) -> Iterator[Record]:
        """Take a member of an object. Yield its records if it is a list of them, else add it to `others`."""
        name = self._value()
        if not isinstance(name, str):
            raise self.wrong()
        self._take(":")
        if name not in LISTS or self.next_character() != "[":
            others[name] = self._value()
            return
        elements = self.elements()
        first = [*islice(elements, 1)]
        if name == "conversations" and first and isinstance(first[0], dict) and _SPEAKERS & first[0].keys():
            others[name] = [*first, *elements]
            return
        owners = {key: others[key] for key in OWNERS & others.keys()}
        for each in chain(first, elements):
            yield {**owners, **each} if isinstance(each, dict) else _as_record(each)

    def encoded_json(self) -> str:
        """Take a string that contains JSON, and return its content."""
        error = _wrong(self._before + self._at, self._text[self._at : self._at + _CUT_CHARACTERS])
        content = str(self._value()).lstrip("\ufeff \t\r\n")
        if not content.startswith(("[", "{", '"')):
            raise error
        return content

    def wrong(self) -> CorruptionError:
        """Return the error for text at this position that is no JSON."""
        return _wrong(self._before + self._at, self._text[self._at :])

    def _take(self, wanted: str) -> str:
        character = self.next_character()
        if not character or character not in wanted:
            raise self.wrong()
        self._at += 1
        return character

    def _value(self) -> object:
        """Take a whole value. If it is incomplete, twice as much text is held for the next attempt."""
        if self.next_character() in {"]", "}", ",", ":"}:
            raise self.wrong()
        while True:
            try:
                value, self._at = _decoder.raw_decode(self._text, self._at)
            except json.JSONDecodeError as error:
                place, end = self._before + error.pos, self._before + len(self._text)
                rest = self._text[error.pos : error.pos + _CUT_CHARACTERS + 1]
                is_open = error.msg.startswith("Unterminated")
                if (is_open or len(rest) <= _CUT_CHARACTERS) and self._read_on(len(self._text) - self._at):
                    continue
                is_cut = is_open or (len(rest) <= _CUT_CHARACTERS and not _closing.search(rest))
                raise (_wrong(end, "") if is_cut else _wrong(place, rest)) from None
            except (ValueError, RecursionError) as error:
                raise CorruptionError(
                    f"it cannot be read at character {self._before + self._at + 1}: {error}"
                ) from None
            else:
                return value

    def _read_on(self, characters: int = 1) -> bool:
        """Buffer at least `characters` more characters, or the rest of the text; return whether any were added."""
        held = [self._text[self._at :]]
        length = wanted = len(held[0])
        wanted += characters
        while length < wanted and (part := next(self._parts, None)) is not None:
            held.append(part)
            length += len(part)
        if length > RECORD_CHARACTERS_MAX:
            raise CorruptionError(
                f"what begins at character {self._before + self._at + 1} is longer than {RECORD_CHARACTERS_MAX} "
                "characters, more than one conversation can have"
            )
        grown = length > len(held[0])
        self._before += self._at
        self._text, self._at = "".join(held), 0
        return grown


def _wrong(place: int, found: str) -> CorruptionError:
    if not found:
        return CorruptionError(f"it ends too early, after {place} characters: it was cut off")
    return CorruptionError(f"it is not valid JSON from character {place + 1} on: {found[:_CUT_CHARACTERS]!r}")
