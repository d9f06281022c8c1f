"""Rewrites what anydoc misreads or skips in an RTF file."""

import re
from collections.abc import Mapping
from functools import lru_cache
from typing import Final, NamedTuple

from engram.file_formats.parsers import TEXT_BYTES_MAX, check_text_size
from engram.file_formats.parsers.office import marks
from engram.file_formats.parsers.office.marks import Look, Script, Source, Unread
from engram.file_formats.parsers.office.package import build_limit_error
from engram.file_formats.parsers.symbol_fonts import SYMBOL_BASE

GROUPS_MAX: Final = 400_000

_SCRIPTS: Final[Mapping[bytes, Script]] = {b"super": "super", b"sub": "sub", b"nosupersub": ""}
_MARGINS: Final = frozenset(name + side for name in (b"header", b"footer") for side in (b"", b"l", b"r", b"f"))
_WITHOUT_TEXT: Final = frozenset(b"fonttbl colortbl stylesheet info pict object fldinst sp".split())
_WITH_TEXT: Final = frozenset(b"footnote result".split())
_WORDS: Final = frozenset(
    b"f plain v deleted uc tab cell row shptxt bin field fldrslt fftype ffres ffdefres ffl listtext annotation".split()
).union(_SCRIPTS, _MARGINS, _WITHOUT_TEXT, _WITH_TEXT)
_TOKEN: Final = re.compile(rb"[{}]|\\(?:[\\{}*]|(%s)(?![a-zA-Z])(-?\d{1,10})? ?)" % b"|".join(sorted(_WORDS)))
_CONTENT: Final = re.compile(
    rb"\\u(?P<code>-?\d{1,6}) ?|\\'(?P<hex>[0-9a-fA-F]{2})|\\(?P<word>[a-zA-Z]+)-?\d* ?|\\.|[^\r\n]", re.DOTALL
)
_CONTROL: Final = re.compile(rb"\\(?:[a-zA-Z]+-?\d* ?|'.|)|[\r\n]")
_SIGN_WORDS: Final = frozenset(b"emdash endash lquote rquote ldblquote rdblquote bullet enspace emspace".split())
_FONT: Final = re.compile(rb"\\f(\d{1,9})(?>\\[a-z]+-?\d* ?|\{[^{}]*\}|\s){0,20}+([A-Za-z][\w ]{0,30})[;{]")
_INSTRUCTION: Final = re.compile(
    rb'(?>\\[a-z]+-?\d* ?|[{}\s]){0,80}+(?:(PAGE|NUMPAGES)\b|SYMBOL (\d{1,5}) [^{}"]{0,20}"([^"]{1,30})")'
)
_PLAIN_TEXT: Final = re.compile(rb"(?>[^{}\\]|\\[^{}])*+")
_USE_DEFAULT: Final = 25


class _Field:
    """A field whose value is not in its result."""

    def __init__(self, depth: int) -> None:
        self.depth = depth
        self.text: str | None = None
        self.values: dict[bytes, int] = {}
        self.choices: list[bytes] = []

    def read(self) -> bytes | None:
        result = self.values.get(b"ffres", _USE_DEFAULT)
        result = self.values.get(b"ffdefres", 0) if result == _USE_DEFAULT else result
        if self.values.get(b"fftype") == 1:
            return _encode(marks.format_box(is_checked=result == 1))
        if 0 <= result < len(self.choices):
            return b"{%s}" % self.choices[result]
        return None if self.text is None else _encode(self.text)


class _Group(NamedTuple):
    """The state that a pair of braces restores."""

    look: Look = marks.PLAIN
    hidden_by: frozenset[bytes] = frozenset()
    has_text: bool = True
    is_aside: bool = False
    """Whether it is a header, a footer or a text box, which anydoc gets as a footnote."""
    fallback_count: int = 1


def rewrite(data: bytes, unread: Unread) -> Source:
    """Return the document without its deleted and hidden text, and with its signs and form fields as text."""
    if (count := data.count(b"{")) > GROUPS_MAX:
        raise build_limit_error(f"it has {count} groups; the limit is {GROUPS_MAX}")
    return Source(_Rewriter(data, unread).run())


@lru_cache(maxsize=4096)
def _encode(text: str) -> bytes:
    units = memoryview(text.encode("utf-16", "surrogatepass")[2:]).cast("h")
    return b"{\\uc0%s}" % b"".join(b"\\u%d " % unit for unit in units)


class _Rewriter:
    """Copies one document, and looks at its text only where that is not plain."""

    def __init__(self, data: bytes, unread: Unread) -> None:
        self._data = data
        self._unread = unread
        start = data.find(b"\\fonttbl")
        fonts = _FONT.findall(data, start, start + 2**18) if start >= 0 else []
        self._fonts = {int(number): marks.find_symbol_font(name.decode()) for number, name in reversed(fonts)}
        self._group = _Group()
        self._outer: list[_Group] = []
        self._fields: list[_Field] = []
        self._position = self._text_bytes = 0

    def run(self) -> bytes:
        pieces = []
        while token := _TOKEN.search(self._data, self._position):
            pieces.append(self._rewrite_text(self._data[self._position : token.start()]))
            self._position = token.end()
            pieces.append(self._rewrite_word(token) if token[1] else self._rewrite_sign(token[0]))
        return b"".join([*pieces, self._rewrite_text(self._data[self._position :])])

    def _rewrite_sign(self, sign: bytes) -> bytes:
        if sign == b"{":
            self._outer.append(self._group)
        elif sign == b"}":
            self._group = self._outer.pop() if self._outer else self._group
            if self._fields and self._fields[-1].depth > len(self._outer):
                value = self._fields.pop().read()
                return sign + value if value and not self._group.hidden_by else sign
        elif sign == b"\\*":
            self._group = self._group._replace(has_text=False)
        else:
            return self._rewrite_text(sign)
        return sign

    def _rewrite_word(self, token: re.Match[bytes]) -> bytes:
        word, number = token[1], int(token[2] or 1)
        if word == b"bin":  # only pictures and objects are binary
            self._position += max(number, 0)
            return b" 00"
        if word in _MARGINS or word == b"shptxt":  # anydoc skips the first, and runs the second into the sentence
            self._group = _Group(is_aside=True, fallback_count=self._group.fallback_count)
            return b"\\footnote" + _encode(marks.MARGIN if word in _MARGINS else marks.TEXT_BOX)
        if word == b"tab" or (word in {b"cell", b"row"} and self._group.is_aside):
            return b"{}" if self._group.hidden_by else b"\\line " if word == b"row" else _encode("\t")
        if word == b"listtext":  # anydoc counts for itself, and leaves out the items in tables
            return b"{}" if self._group.hidden_by else _encode(marks.LABEL)
        self._follow_field(word, number)
        self._group = self._follow_group(word, number, self._follow_look(word, number, self._group))
        self._unread["embedded_objects"] += word == b"object"
        self._unread["unsupported_parts"] += word == b"annotation"
        return token[0]

    def _follow_look(self, word: bytes, number: int, group: _Group) -> _Group:
        if word == b"f" and (font := self._fonts.get(number, "")) != group.look.font:
            return group._replace(look=group.look._replace(font=font))
        if word in _SCRIPTS:
            return group._replace(look=group.look._replace(script=_SCRIPTS[word] if number else ""))
        if word in {b"v", b"deleted"}:
            return group._replace(hidden_by=group.hidden_by | {word} if number else group.hidden_by - {word})
        if word == b"plain":
            return group._replace(look=marks.PLAIN, hidden_by=group.hidden_by - {b"v", b"deleted"})
        return group

    def _follow_group(self, word: bytes, number: int, group: _Group) -> _Group:
        if word == b"uc":
            return group._replace(fallback_count=number)
        if word in _WITHOUT_TEXT:
            return group._replace(has_text=False)
        if word in _WITH_TEXT:  # a note is hidden with its mark, and not raised with it
            return group._replace(
                look=marks.PLAIN, has_text=True, hidden_by=frozenset([word] if group.hidden_by else [])
            )
        if word == b"fldrslt" and self._fields and self._fields[-1].read() is not None:
            return group._replace(hidden_by=frozenset([word]))
        return group

    def _follow_field(self, word: bytes, number: int) -> None:
        if word == b"field":
            self._fields.append(_Field(len(self._outer)))
        elif not self._fields:
            return
        elif word == b"ffl" and (choice := _PLAIN_TEXT.match(self._data, self._position, self._position + 2000)):
            self._fields[-1].choices.append(choice[0])
        elif word.startswith(b"ff"):
            self._fields[-1].values[word] = number
        elif word == b"fldinst" and (match := _INSTRUCTION.match(self._data, self._position)):
            if match[2]:
                self._fields[-1].text = marks.format_symbol(match[3].decode("latin-1"), int(match[2]))
            elif self._group.is_aside:
                self._fields[-1].text = marks.PAGE_NUMBER

    def _rewrite_text(self, content: bytes) -> bytes:
        """Return a stretch of text and of the control words that are not followed here."""
        group = self._group
        if not content or not group.has_text:
            return content
        if not group.hidden_by and len(self._data) > TEXT_BYTES_MAX:
            self._text_bytes += len(_CONTROL.sub(b"", content))
            check_text_size(self._text_bytes)
        if group.look == marks.PLAIN and not group.hidden_by:
            return content
        pieces, skipped_count = [], 0
        for token in _CONTENT.finditer(content):
            if token["word"] and token["word"] not in _SIGN_WORDS:
                is_hidden = group.hidden_by and token["word"] in {b"par", b"line"}
                pieces.append(b"" if is_hidden else token[0].rstrip() + b" ")
            elif skipped_count and not token["code"]:
                skipped_count -= 1
            else:
                skipped_count = group.fallback_count if token["code"] else 0
                pieces.append(b"" if group.hidden_by else _mark_character(token, group.look))
        return b"".join(pieces).replace(_encode(marks.PLAIN.mark) + _encode(group.look.mark), b"") or b"{}"


def _mark_character(token: re.Match[bytes], look: Look) -> bytes:
    character = token[0]
    if token["code"]:
        character = _encode(chr(int(token["code"]) % 0x10000))
    elif look.font and (token["hex"] or len(character) == 1):  # the code page does not apply to a symbol font
        character = _encode(chr(SYMBOL_BASE + (int(token["hex"], 16) if token["hex"] else character[0])))
    return _encode(look.mark) + character + _encode(marks.PLAIN.mark)
