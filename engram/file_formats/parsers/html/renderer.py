"""Writes the tree of a page as Markdown."""

import re
import unicodedata
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from typing import Final

from engram.file_formats import markup
from engram.file_formats.parsers.html.styles import Styles
from engram.file_formats.parsers.html.tables import CELL_TAGS, format_rows, is_layout, parse_number
from engram.file_formats.parsers.html.tree import BLOCKS, HEADINGS, Element, Page
from engram.file_formats.parsers.list_numbers import format_list_number
from engram.file_formats.parsers.symbol_fonts import decode_symbol_font
from engram.file_formats.unread import UnreadKind

INDENT_LEVELS_MAX: Final = 12

_NO_TEXT: Final = frozenset({"script", "template", "datalist", "annotation", "annotation-xml", "rp", "xml"})
_UNREAD_KINDS: Final[dict[str, UnreadKind]] = {
    **dict.fromkeys(("iframe", "frame", "object", "embed", "audio", "video", "canvas"), "embedded_objects"),
    "svg": "pictures",
}
_INPUTS_WITHOUT_VALUE: Final = frozenset({"hidden", "password", "submit", "reset", "button", "image", "file"})
_MATH: Final[dict[str, Callable[[str, str], str]]] = {
    "msup": lambda base, power: base + markup.format_superscript(power),
    "msub": lambda base, index: base + markup.format_subscript(index),
    "mfrac": lambda top, bottom: f" ({top})/({bottom})",
}
_FOOTNOTE_MARK: Final = re.compile(r"\[?((?:(?:n|nb|note) )?\d{1,3}|[a-z]|[*†‡]{1,3})\]?")
_FOOTNOTE_TAGS: Final = frozenset({"li", "p", "div", "aside", "dd"})
_FILLER: Final = "\N{ZERO WIDTH SPACE}"
"""Some editors write it into each empty cell."""
_SPACES: Final = re.compile(r"[ \t\n\r\f]+")


def render_page(page: Page, unread: Counter[UnreadKind]) -> str:
    """Return the text that a browser shows, and add to `unread` what is left out."""
    return _Renderer(page, unread).render()


class _Renderer:
    def __init__(self, page: Page, unread: Counter[UnreadKind]) -> None:
        self._page = page
        self._styles = Styles(page.style_sheets)
        self._unread = unread
        self._blocks: list[str] = []
        self._words: list[str] = []
        """Of the paragraph that is being written."""
        self._is_inline = False
        """Inside a cell, a heading or a footnote, where blocks only separate words."""
        self._effects: frozenset[str] = frozenset()
        self._list_depth = 0
        self._list_marker = ""
        """It waits for the first text of its item."""
        self._title = ""
        self._footnote_labels: dict[Element, str] = {}
        self._handlers: dict[str, Callable[[Element], None]] = {
            **dict.fromkeys(HEADINGS, self._write_heading),
            **dict.fromkeys(("ul", "ol"), self._write_list),
            **dict.fromkeys(_MATH, self._write_math),
            "a": self._write_link,
            "br": lambda _: self._words.append("\n"),
            "button": lambda button: self._words.append(f" {self._read(button.children)} "),
            "img": self._write_picture,
            "input": self._write_input,
            "pre": self._write_code,
            "select": self._write_choice,
            "table": self._write_table,
            "textarea": lambda area: self._words.append(f" {self._read(area.children)} "),
            "title": self._set_title,
        }

    def render(self) -> str:
        self._write_all(self._page.root.children)
        self._end_paragraph()
        heading = markup.format_heading(1, self._title)
        if heading not in self._blocks:  # it would be no heading for long above another of the first level
            has_top_heading = any(block.startswith("# ") for block in self._blocks)
            self._blocks.insert(0, markup.format_text(self._title) if has_top_heading else heading)
        return markup.join_blocks(self._blocks).removesuffix("\n")

    def _write_all(self, nodes: Iterable[Element | str]) -> None:
        for node in nodes:
            if isinstance(node, str):
                self._words.append(self._apply_effects(node if "code" in self._effects else _SPACES.sub(" ", node)))
            elif node.tag in _UNREAD_KINDS:
                self._unread[_UNREAD_KINDS[node.tag]] += 1
            elif node.tag not in _NO_TEXT and not (
                node.tag == "noscript" and node.parent and node.parent.tag == "head"
            ):
                self._write_styled(node)

    def _apply_effects(self, text: str) -> str:
        text = decode_symbol_font(text) if "symbol" in self._effects else text
        return markup.format_struck(text) if "struck" in self._effects else text

    def _write_styled(self, element: Element) -> None:
        effects, outer_effects = self._styles.list_effects(element), self._effects
        if "hidden" in effects:
            self._unread["hidden_parts"] += any(not isinstance(each, str) or each.strip() for each in element.children)
            return
        if effects:
            self._effects |= effects
        if not effects.isdisjoint({"sup", "sub"}) and element.tag in {"sup", "sub", "span", "font", "small"}:
            text = self._read(element.children)
            if "[^" not in text:
                before = self._words[-1] if self._words else ""
                text = markup.format_superscript(text, before) if "sup" in effects else markup.format_subscript(text)
            self._words.append(text)
        else:
            self._write_element(element)
        self._effects = outer_effects

    def _write_element(self, element: Element) -> None:
        if element.tag in BLOCKS:
            self._end_paragraph()
        if element in self._footnote_labels and not self._is_inline:
            self._list_marker = ""
            self._blocks.append(markup.format_footnote(self._footnote_labels[element], self._read(element.children)))
        elif element.tag in self._handlers:
            self._handlers[element.tag](element)
        else:
            self._write_all(element.children)
        if element.tag in BLOCKS:
            self._end_paragraph()

    def _read(self, nodes: Iterable[Element | str]) -> str:
        """Return the text of `nodes` instead of writing it."""
        outer = self._words, self._is_inline, self._list_marker
        self._words, self._is_inline = [], True
        self._write_all(nodes)
        text = "".join(self._words)
        self._words, self._is_inline, self._list_marker = outer
        return text

    def _end_paragraph(self) -> None:
        if self._is_inline:
            self._words.append("\n")
            return
        lines = [words for line in "".join(self._words).split("\n") if (words := " ".join(line.split()))]
        self._words = []
        if lines:
            indent = "  " * min(self._list_depth, INDENT_LEVELS_MAX)
            first = indent[2:] + self._list_marker if self._list_marker else indent
            self._blocks.append(markup.format_text(first + f"\n{indent}".join(lines)))
            self._list_marker = ""

    def _add_block(self, block: str, inline_text: str) -> None:
        if self._is_inline:
            self._words.append(inline_text)
        elif block:
            self._blocks.append(block)

    def _set_title(self, title: Element) -> None:
        self._title = self._title or " ".join(self._read(title.children).split())

    def _write_heading(self, heading: Element) -> None:
        text = self._read(heading.children)
        self._add_block(markup.format_heading(int(heading.tag[1]), text), text)

    def _write_code(self, element: Element) -> None:
        self._effects |= {"code"}
        text = self._read(element.children)
        self._add_block(markup.format_code(text), text)

    def _write_list(self, element: Element) -> None:
        items = [child for child in element.children if isinstance(child, Element) and child.tag == "li"]
        step = -1 if "reversed" in element.attributes else 1
        number = parse_number(element, "start", len(items) if step < 0 else 1)
        self._list_depth += 1
        for child in element.children:
            if isinstance(child, Element) and child.tag == "li":
                self._end_paragraph()
                number = parse_number(child, "value", number)
                style = element.attributes.get("type", "1")
                self._list_marker = f"{format_list_number(number, style)}. " if element.tag == "ol" else "- "
                self._words.append(self._list_marker if self._is_inline else "")
                number += step
            self._write_all([child])
        self._end_paragraph()
        self._list_depth -= 1
        self._list_marker = ""

    def _write_table(self, table: Element) -> None:
        rows = list(table.find(["tr"]))
        if self._is_inline:
            cells = [[self._read([cell]).strip() for cell in row.find(CELL_TAGS)] for row in rows]
            self._write_all(_list_strays(table))
            self._words.append(f" {'; '.join(' / '.join(filter(None, row)) for row in cells if any(row))} ")
        elif is_layout(table, rows):
            self._write_all(table.children)
        else:
            self._write_all(_list_strays(table))
            self._end_paragraph()
            shown = [row for row in rows if "hidden" not in self._styles.list_effects(row)]
            self._unread["hidden_parts"] += len(rows) - len(shown)
            shown.sort(key=lambda row: row.parent is not None and row.parent.tag == "tfoot")
            self._blocks += format_rows(shown, lambda cell: " ".join(self._read([cell]).replace(_FILLER, "").split()))

    def _write_link(self, link: Element) -> None:
        target = link.attributes.get("href", "")
        note = self._page.anchors.get(target[1:]) if target.startswith("#") else None
        if note is not None and note.tag not in _FOOTNOTE_TAGS:
            note = note.parent
        if note is None or note.tag not in _FOOTNOTE_TAGS or note.position < link.position:
            self._write_all(link.children)
            return
        text = self._read(link.children)
        mark = _FOOTNOTE_MARK.fullmatch(unicodedata.normalize("NFKC", text).strip())
        is_raised = "sup" in self._effects or not text.strip().isalnum() or not text.isascii()
        if mark and (is_raised or "note" in link.attributes.get("role", "") + link.attributes.get("class", "")):
            label = self._footnote_labels.setdefault(note, str(len(self._footnote_labels) + 1))
            text = markup.format_footnote_reference(label)
        self._words.append(text)

    def _write_picture(self, picture: Element) -> None:
        self._unread["pictures"] += 1
        if description := " ".join(picture.attributes.get("alt", "").split()):
            self._words.append(f" [picture: {description}] ")

    def _write_input(self, field: Element) -> None:
        kind = field.attributes.get("type", "").lower()
        if kind in {"checkbox", "radio"}:
            self._words.append(f" {markup.format_checkbox(is_checked='checked' in field.attributes)} ")
        elif kind not in _INPUTS_WITHOUT_VALUE:
            self._words.append(f" {field.attributes.get('value', '')} ")

    def _write_choice(self, field: Element) -> None:
        options = list(field.find(["option"]))
        selected = [option for option in options if "selected" in option.attributes]
        shown = selected if selected or "multiple" in field.attributes else options[:1]
        self._words.append(f" {', '.join(self._read(option.children).strip() for option in shown)} ")

    def _write_math(self, element: Element) -> None:
        parts = [self._read([child]).strip() for child in element.children if isinstance(child, Element)]
        self._words.append(_MATH[element.tag](*parts) if len(parts) == 2 else " ".join(parts))  # noqa: PLR2004


def _list_strays(element: Element, *, is_in_row: bool = False) -> Iterator[Element | str]:
    """Yield what a table has outside its cells, such as its caption. Browsers show that above it."""
    for child in element.children:
        if isinstance(child, str) or child.tag in {"caption", "table"}:
            yield child
        elif child.tag not in _NO_TEXT and not (is_in_row and child.tag in CELL_TAGS):
            yield from _list_strays(child, is_in_row=is_in_row or child.tag == "tr")
