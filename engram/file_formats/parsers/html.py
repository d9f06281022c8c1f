"""Converts HTML to Markdown with markdownify."""

import codecs
import sys
from typing import Any, Final

from bs4 import BeautifulSoup, Tag
from bs4.dammit import EncodingDetector
from bs4.element import PreformattedString
from markdownify import MarkdownConverter

from engram.errors import UnreadableFileError
from engram.file_formats.parsers import ParsedFile
from engram.file_formats.plain_text import decode_text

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

_BLOCKS: Final = [
    *("address", "aside", "button", "center", "details", "fieldset", "figure", "footer", "form", "header", "legend"),
    *("main", "nav", "noscript", "option", "summary"),
]
"""Elements that markdownify takes as inline, so that their words would run into those of their neighbours."""

_ENDED_BY: Final = {
    "p": {"p"},
    "li": {"li", "p"},
    "dt": {"dt", "dd", "p"},
    "dd": {"dt", "dd", "p"},
    "td": {"td", "th", "p"},
    "th": {"td", "th", "p"},
    "tr": {"tr", "td", "th", "p"},
    "body": {"head"},
}
"""For a start tag, the open elements that it ends. HTML lets pages omit their end tags, but Python's parser nests them."""

_RECURSION_LIMIT: Final = 10_000
"""Old pages leave hundreds of tags open."""


class _Page(BeautifulSoup):
    """A parsed page in which the omitted end tags are supplied."""

    def handle_starttag(self, name: str, *args: Any, **kwargs: Any) -> Tag | None:
        while self.currentTag is not None and self.currentTag.name in _ENDED_BY.get(name, ()):
            self.handle_endtag(self.currentTag.name)
        return super().handle_starttag(name, *args, **kwargs)


def parse(data: bytes, _suffix: str) -> ParsedFile:
    """Return the text that a browser shows, without the targets of links and images."""
    sys.setrecursionlimit(_RECURSION_LIMIT)
    soup = _Page(decode_text(data, _find_declared_encoding(data)), "html.parser")
    _remove_invisible(soup)
    for element in soup.find_all(_BLOCKS):
        element.name = "div"
    converter = MarkdownConverter(
        heading_style="ATX", strip=["a", "img", "video"], escape_asterisks=False, escape_underscores=False
    )
    try:
        return ParsedFile("html", [converter.convert_soup(soup)])
    except RecursionError:
        raise UnreadableFileError("the file exceeds a limit of the parser: its tags are nested too deeply") from None


def _remove_invisible(soup: BeautifulSoup) -> None:
    declarations = [each for each in soup.descendants if isinstance(each, PreformattedString)]
    # Without a `body` tag, a head that is left open holds the whole page.
    names = ["script", "style", "template", "title", *(["head"] if soup.body else [])]
    for element in (*declarations, *soup.find_all(names)):
        element.extract()


def _find_declared_encoding(data: bytes) -> str | None:
    """Return the legacy encoding that the page declares. Unicode is known by its bytes, whatever is declared."""
    try:
        name = codecs.lookup(EncodingDetector.find_declared_encoding(data, is_html=True) or "").name
    except (LookupError, ValueError):
        return None
    return None if name.startswith("utf") else _SUPERSETS.get(name, name)
