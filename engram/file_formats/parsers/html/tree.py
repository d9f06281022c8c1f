"""Parses HTML into a tree. Pages may omit end tags, which Python's parser does not supply."""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from html.parser import HTMLParser
from typing import Final, NamedTuple

HEADINGS: Final = ("h1", "h2", "h3", "h4", "h5", "h6")

BLOCKS: Final = frozenset({
    "address", "article", "aside", "blockquote", "caption", "center", "dd", "details", "dialog", "div", "dl", "dt", "fieldset",
    "figcaption", "figure", "footer", "form", "header", "hr", "legend", "li", "main", "nav", "noscript", "ol", "p", "pre", "section",
    "summary", "table", "td", "th", "tr", "ul", *HEADINGS,
})  # fmt: skip

_VOID: Final = frozenset(
    {
        "area",
        "base",
        "br",
        "col",
        "embed",
        "frame",
        "hr",
        "img",
        "input",
        "link",
        "meta",
        "param",
        "source",
        "track",
        "wbr",
    }
)
_ROW_GROUPS: Final = ("thead", "tbody", "tfoot")
_CONTAINERS: Final = ("table", "td", "th")
_TABLE_PARTS: Final = frozenset({"caption", "tr", "td", "th", *_ROW_GROUPS})

_ENDED_BY: Final[dict[str, tuple[tuple[str, ...], tuple[str, ...]]]] = {
    **dict.fromkeys(BLOCKS - {"noscript"}, (("p",), (*_CONTAINERS, "button"))),
    **dict.fromkeys(HEADINGS, (("p", *HEADINGS), _CONTAINERS)),
    **dict.fromkeys(("dt", "dd"), (("dt", "dd"), ("dl", *_CONTAINERS))),
    **dict.fromkeys(("td", "th"), (("td", "th", "caption"), ("table",))),
    **dict.fromkeys(_ROW_GROUPS, ((*_ROW_GROUPS, "tr", "caption"), ("table",))),
    "tr": (("tr", "td", "th", "caption"), ("table",)),
    "li": (("li",), ("ul", "ol", *_CONTAINERS)),
    "option": (("option",), ("select",)),
    "a": (("a",), _CONTAINERS),
    "body": (("head",), ()),
}
"""For a start tag: the open elements that it ends, and those beyond which it does not look for them."""


@dataclass(slots=True, eq=False)
class Element:
    """A tag and what is inside it."""

    tag: str
    attributes: dict[str, str]
    position: int
    """Elements are numbered in the order of the page."""
    parent: Element | None = None
    children: list[Element | str] = field(default_factory=list)
    has_sections: bool = False
    """For a table: whether it has headings or other tables inside, as one that only lays out a page does."""

    def find(self, tags: Iterable[str]) -> Iterator[Element]:
        """Yield the outermost elements inside that have one of `tags`, without looking into tables."""
        for child in self.children:
            if isinstance(child, Element):
                if child.tag in tags:
                    yield child
                elif child.tag != "table":
                    yield from child.find(tags)


class Page(NamedTuple):
    """A parsed page."""

    root: Element
    anchors: dict[str, Element]
    """What a link can point to, by its id or name."""
    style_sheets: list[str]


def parse_page(html: str) -> Page:
    """Return the tree of any text; nothing is an error."""
    builder = _TreeBuilder()
    builder.feed(html)
    builder.close()
    return builder.page


class _TreeBuilder(HTMLParser):
    def __init__(self) -> None:
        super().__init__()
        self.page = Page(Element("", {}, 0), {}, [])
        self._open = [self.page.root]
        self._depths: defaultdict[str, list[int]] = defaultdict(list)
        """Where in `_open` each tag is, so that an end tag never scans it."""
        self._count = 0

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        if tag in _ENDED_BY:
            self._close(*_ENDED_BY[tag])
        if (tag == "table" or tag in HEADINGS) and self._depths["table"]:
            self._open[self._depths["table"][-1]].has_sections = True
        self._count += 1
        element = Element(tag, {name: value or "" for name, value in reversed(attrs)}, self._count, self._open[-1])
        self._open[-1].children.append(element)
        if anchor := element.attributes.get("id") or (tag == "a" and element.attributes.get("name")):
            self.page.anchors.setdefault(anchor, element)
        if tag not in _VOID:
            self._depths[tag].append(len(self._open))
            self._open.append(element)

    def handle_endtag(self, tag: str) -> None:
        if tag not in {"body", "html"}:
            boundaries = () if tag == "table" else ("table",) if tag in _TABLE_PARTS else _CONTAINERS
            self._close(HEADINGS if tag in HEADINGS else (tag,), boundaries)

    def handle_data(self, data: str) -> None:
        if self._open[-1].tag == "style":
            self.page.style_sheets.append(data)
        else:
            self._open[-1].children.append(data)

    def _close(self, tags: Iterable[str], boundaries: Iterable[str]) -> None:
        depths = [self._depths[tag][-1] for tag in tags if self._depths[tag]]
        if not depths:
            return
        boundary = max([self._depths[tag][-1] for tag in boundaries if self._depths[tag]], default=0)
        depth = min([each for each in depths if each > boundary], default=len(self._open))
        while len(self._open) > depth:
            self._depths[self._open.pop().tag].pop()
