"""Reads HTML as a browser shows it: `tree` parses it, `styles` reads what CSS does to words, and `renderer` writes Markdown.

The libraries that convert HTML to Markdown drop the values of forms, and leave the cells below a merged one empty.
"""

import codecs
import re
import sys
from collections import Counter
from typing import Final

from engram.errors import UnreadableFileError
from engram.file_formats.parsers import TEXT_BYTES_MAX, ParsedFile, check_text_size
from engram.file_formats.parsers.html.renderer import render_page
from engram.file_formats.parsers.html.tree import parse_page
from engram.file_formats.plain_text import decode_text
from engram.file_formats.unread import UnreadKind

ELEMENTS_MAX: Final = 1_000_000

_SUPERSETS: Final = {
    "ascii": "cp1252",
    "iso8859-1": "cp1252",
    "iso8859-9": "cp1254",
    "gb2312": "gb18030",
    "gbk": "gb18030",
    "shift_jis": "cp932",
    "euc_kr": "cp949",
}
"""What browsers take these declarations to mean."""

_DECLARATION: Final = re.compile(
    rb"""<(?:meta[^<>]{0,200}?charset|\?xml[^<>]{0,200}?encoding)\s*=\s*["']?([\w:.-]+)""", re.IGNORECASE
)
_DECLARATION_BYTES_MAX: Final = 64 * 1024

_NO_TEXT: Final = re.compile(
    r"<(?:(script|style|template|svg)\b.*?(?:</\1>|\Z)|!--.*?(?:-->|\Z))", re.DOTALL | re.IGNORECASE
)
_TAG: Final = re.compile(r"</?+[A-Za-z!][^<>]*+>")
_ENTITY: Final = re.compile(r"&#?\w{1,10};")
_STRUCTURE: Final = re.compile(r"<(/?(?:t[dhr]|li|p))\b[^<>]*+> ?", re.IGNORECASE)
_MARKUP: Final = {"td": "\0" * 3, "th": "\0" * 3, "tr": "\0" * 2, "li": "\0" * 4, "p": "\0" * 2}
"""As many bytes as these tags become in Markdown."""

_RECURSION_LIMIT: Final = 10_000
"""Old pages leave hundreds of tags open."""


def parse(data: bytes, _suffix: str) -> ParsedFile:
    """Return the text that a browser shows, without the targets of links and images."""
    unread: Counter[UnreadKind] = Counter()
    return ParsedFile("html", [convert_html(decode_text(data, _find_declared_encoding(data)), unread)], unread=unread)


def convert_html(html: str, unread: Counter[UnreadKind]) -> str:
    """Return a page as Markdown, and add to `unread` what is left out."""
    _check_size(html)
    sys.setrecursionlimit(_RECURSION_LIMIT)
    try:
        return render_page(parse_page(html), unread)
    except RecursionError:
        raise UnreadableFileError("the file exceeds a limit of the parser: its tags are nested too deeply") from None


def find_codec(declared_name: str) -> str | None:
    """Return the legacy encoding that a declaration means. Unicode is known by its bytes, whatever is declared."""
    try:
        name = codecs.lookup(declared_name).name
        b"a".decode(name, "replace")  # some codecs, such as base64, are not for text
    except LookupError, ValueError:
        return None
    return None if name.startswith("utf") else _SUPERSETS.get(name, name)


def _find_declared_encoding(data: bytes) -> str | None:
    declaration = _DECLARATION.search(data, 0, _DECLARATION_BYTES_MAX)
    return None if declaration is None else find_codec(declaration[1].decode())


def _check_size(html: str) -> None:
    """Refuse a page that is too large before parsing it, which takes ten times as long."""
    if len(html) <= TEXT_BYTES_MAX // 2:
        return
    if (count := html.count("<") - html.count("</")) > ELEMENTS_MAX:
        raise UnreadableFileError(f"the file has {count} elements; the limit is {ELEMENTS_MAX}")
    check_text_size(estimate_text_bytes(html))


def estimate_text_bytes(html: str) -> int:
    """Return about the size of a page as Markdown, and rather less; 0 if it shows no text."""
    html = " ".join(_NO_TEXT.sub("", html).split())
    html = _STRUCTURE.sub(lambda tag: _MARKUP.get(tag[1].lower(), ""), html)
    text = _ENTITY.sub(" ", _TAG.sub("", html))
    size_bytes, markup_bytes = len(" ".join(text.split()).encode(errors="replace")), text.count("\0")
    # Empty cells and paragraphs are left out.
    return size_bytes if size_bytes >= 2 * markup_bytes else len("".join(text.replace("\0", "").split()))
