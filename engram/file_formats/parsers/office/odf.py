"""Rewrites what anydoc misreads or skips in OpenDocument's texts, sheets and presentations."""

import re
from collections.abc import Iterator, Sequence
from functools import cache
from typing import Final, NamedTuple
from xml.etree.ElementTree import Element

from engram.file_formats.parsers import TEXT_BYTES_MAX, check_text_size
from engram.file_formats.parsers.office import long_sheets, marks
from engram.file_formats.parsers.office.marks import Look, Script, Source, Unread
from engram.file_formats.parsers.office.package import Package, build_element, find, find_outermost, get_attribute

_TEXT_FAMILIES: Final = {"text:p": "paragraph", "text:h": "paragraph", "text:span": "text"}
_CELLS: Final = ("table:table-cell", "table:covered-table-cell")
_SHAPES: Final = frozenset({"draw:custom-shape", "draw:rect", "draw:ellipse", "draw:caption", "draw:polygon"})
_SKIPPED: Final = frozenset(
    {
        "text:tracked-changes",
        "table:tracked-changes",
        "text:number",
        "text:placeholder",
        "text:ruby-text",
        "text:script",
    }
)
_CELL_ATTRIBUTES: Final = ("table:number-columns-repeated", "table:number-columns-spanned", "table:number-rows-spanned")
_NEGATIVE: Final = re.compile(r"[-(\N{MINUS SIGN}\N{EN DASH}▼▲△]|\b[CD]R\b", re.IGNORECASE)
_TEXT: Final = re.compile(rb"<text:[ph](?: [^<>]*+)?>([^<&]*)")


def rewrite(data: bytes, unread: Unread) -> Source:
    """Return the document without its hidden text and comments, and with its signs, numbers and form controls as text."""
    package = Package(data)
    if b"encryption-data" in package.parts.get("META-INF/manifest.xml", b""):
        return Source(data)
    xml = package.parts.get("content.xml", b"")
    if len(xml) > TEXT_BYTES_MAX and not re.search(rb'"collapse"|display="(?:none|false)"|<text:deletion', xml):
        check_text_size(sum(map(len, _TEXT.findall(xml))) + len(" | ") * xml.count(b"</table:table-cell>"))
    content, common = package.read("content.xml"), package.read("styles.xml")
    styles = _Styles([common, content])
    rewriter = _Rewriter(package, styles, _read_controls(content), unread)
    sheet_name, margins, is_long = "", [], False
    if (book := find(content, "office:body", "office:spreadsheet")) is not None:
        sheet_name = _rewrite_sheets(book, styles, unread)
        cell_count = xml.count(b"</table:table-cell>")
        if cell_count > long_sheets.TREE_CELLS_MAX:  # not sooner, as the Markdown has the emphasis within a cell
            is_long = long_sheets.is_long(cell_count, xml.count(b"number-columns-spanned"), unread)
    if (slides := find(content, "office:body", "office:presentation")) is not None:
        _rewrite_slides(slides, styles, unread)
        margins = [footer.text or "" for footer in slides.iter("presentation:footer-decl")]
    for body in content.findall("office:body"):
        rewriter.rewrite_children(body, _Text())
    if (text := find(content, "office:body", "office:text")) is not None:
        _ListNumbers([common, content]).rewrite(text)
        text[:] = [build_element("text:p", each) if each.tag.startswith("draw:") else each for each in text]
        margins = list(_read_margins(common, content, _Rewriter(package, _Styles([common]), {}, unread)))
    package.write("content.xml", content)
    return Source(package.to_bytes(), margins, sheet_name, is_long)


class _Text(NamedTuple):
    """How the text of an element is shown."""

    look: Look = marks.PLAIN
    is_hidden: bool = False


class _Styles:
    """The styles of a document, with what they inherit."""

    def __init__(self, roots: Sequence[Element]) -> None:
        self._styles = {
            (style.get("style:family"), style.get("style:name")): style
            for root in roots
            for style in root.iter("style:style")
        }
        faces = (face for root in roots for face in root.iter("style:font-face"))
        self._fonts = {face.get("style:name"): face.get("svg:font-family") for face in faces}
        self.read = cache(self._read)
        self.apply = cache(self._apply)

    def _read(self, family: str, name: str | None) -> dict[str, str]:
        """Return all properties of a style."""
        chain: dict[str | None, Element] = {}
        while name not in chain and (style := self._styles.get((family, name))) is not None:
            chain[name] = style
            name = style.get("style:parent-style-name")
        return {key: value for style in reversed(chain.values()) for group in style for key, value in group.items()}

    def _apply(self, family: str, name: str | None, outer: _Text) -> _Text:
        values, look = self.read(family, name), outer.look
        if position := values.get("style:text-position"):
            look = look._replace(script=_parse_script(position))
        if font := values.get("style:font-name") or values.get("fo:font-family"):
            look = look._replace(font=marks.find_symbol_font(self._fonts.get(font) or font))
        if family == "table-cell":  # anydoc reads the styles of paragraphs, but not those of cells
            is_struck = values.get("style:text-line-through-style", "none") != "none"
            look = look._replace(is_struck=is_struck, is_bold=values.get("fo:font-weight") == "bold")
        return _Text(look, values["text:display"] == "none" if "text:display" in values else outer.is_hidden)


def _parse_script(position: str) -> Script:
    height = position.partition(" ")[0].rstrip("%")
    return "sub" if height.startswith(("sub", "-")) else "super" if height.strip("0.") else ""


class _Rewriter:
    """Walks through the text of one document."""

    def __init__(self, package: Package, styles: _Styles, controls: dict[str, str], unread: Unread) -> None:
        self._package = package
        self._styles = styles
        self._controls = controls
        self._unread = unread

    def rewrite_children(self, parent: Element, text: _Text) -> None:
        parent.text = _show(parent.text, text)
        for child in parent:
            tail = _show(child.tail, text)
            if family := _TEXT_FAMILIES.get(child.tag):
                self.rewrite_children(child, self._styles.apply(family, child.get("text:style-name"), text))
            elif child.tag == "table:table-cell":
                self._rewrite_cell(child)
            elif (replacement := self._find_replacement(child, text)) is None:
                self._rewrite_container(child, text)
            else:
                is_inline = parent.tag.startswith("text:") and parent.tag not in {"text:section", "text:list-item"}
                child.clear()
                child.tag, child.text = "text:p" if replacement and not is_inline else "text:span", replacement
            child.tail = tail

    def _rewrite_cell(self, cell: Element) -> None:
        if len(cell):
            self.rewrite_children(cell, self._styles.apply("table-cell", cell.get("table:style-name"), _Text()))
            if cell[0].text:  # anydoc needs the value only where there is no text
                cell.attrib = {name: value for name, value in cell.items() if name in _CELL_ATTRIBUTES}

    def _rewrite_container(self, element: Element, text: _Text) -> None:
        has_own_text = element.tag == "text:note" or element.tag.startswith("draw:")
        self.rewrite_children(element, _Text() if has_own_text else text)
        if element.tag in _SHAPES:  # in a text, anydoc would run it into the sentence
            box = build_element("draw:text-box", *(each for each in element if each.tag.startswith("text:")))
            element.tag, element[:] = "draw:frame", [box]

    def _find_replacement(self, element: Element, text: _Text) -> str | None:
        """Return the text that stands for an element; None if it stays."""
        if text.is_hidden or element.tag in _SKIPPED or _is_hidden(element):
            return ""
        match element.tag:
            case "office:annotation" | "officeooo:annotation":
                self._unread["unsupported_parts"] += 1
                return ""
            case "draw:control":
                return self._controls.get(element.get("draw:control", ""), "")
            case "field:fieldmark" | "field:fieldmark-start":
                return _read_field(element)
            case "draw:frame":
                return self._count_object(element)
            case tag:
                return marks.TAB if tag == "text:tab" else None

    def _count_object(self, frame: Element) -> str | None:
        if frame.find("draw:object") is None and frame.find("draw:object-ole") is None:
            return None
        folder = (get_attribute(frame, "draw:object", "xlink:href") or "").removeprefix("./").rstrip("/")
        content = self._package.parts.get(f"{folder}/content.xml", b"")
        if b"<office:chart" in content:
            self._unread["charts"] += 1
        elif (b"MathML" in content and b"<office:body" not in content) or len(frame[0]):
            return None
        else:
            self._unread["embedded_objects"] += 1
        return ""


def _show(content: str | None, text: _Text) -> str | None:
    if text.is_hidden or not content:
        return None
    return content if content.isspace() else text.look.apply(content)


def _is_hidden(element: Element) -> bool:
    is_prompt = element.get("loext:showing-place-holder") == "true" and element.get("loext:checkbox") != "true"
    return is_prompt or element.get("text:display") == "none" or element.get("text:is-hidden") == "true"


def _read_field(field: Element) -> str:
    """Return the value of a check box or a drop-down list that came from Word."""
    values = [(each.get("field:name"), each.get("field:value", "")) for each in field]
    if field.get("field:type", "").endswith("FORMCHECKBOX"):
        return marks.format_box(is_checked=dict(values).get("Checkbox_Checked") == "true")
    entries = [value for name, value in values if name == "Dropdown_ListEntry"]
    return {str(index): entry for index, entry in enumerate(entries)}.get(
        dict(values).get("Dropdown_Selected", "0"), ""
    )


def _read_controls(content: Element) -> dict[str, str]:
    """Return what each control of a form shows, by its id."""
    controls = {}
    for control in (control for form in content.iter("form:form") for control in form):
        text = control.get("form:current-value") or control.get("form:value", "")
        if control.tag in {"form:checkbox", "form:radio"}:
            names = ("form:current-state", "form:current-selected", "form:state", "form:selected")
            state = next(filter(None, map(control.get, names)), "")
            text = marks.format_box(is_checked=state in {"checked", "true"}) + control.get("form:label", "")
        elif control.tag == "form:listbox":
            chosen = [each for each in control if each.get("form:current-selected") == "true"]
            chosen = chosen or [each for each in control if each.get("form:selected") == "true"]
            text = ", ".join(each.get("form:label", "") for each in chosen)
        elif control.tag in {"form:fixed-text", "form:frame", "form:button", "form:password"}:
            text = control.get("form:label", "")
        controls[control.get("xml:id", control.get("form:id", ""))] = f" {text} "
    return controls


def _read_margins(common: Element, content: Element, rewriter: _Rewriter) -> Iterator[str]:
    """Yield the lines of the headers and footers of the first page style, and of those that the text changes to."""
    used = {style.get("style:master-page-name") for style in content.iter("style:style")} | {"Standard"}
    pages = list(common.iter("style:master-page"))
    used |= {page.get("style:next-style-name") for page in pages if page.get("style:name") in used}
    for margin in (margin for page in pages if page.get("style:name") in used for margin in page):
        if margin.get("style:display") != "false":
            for element in list(margin.iter()):
                if element.tag in {"text:page-number", "text:page-count"}:
                    element.text = marks.PAGE_NUMBER
                elif element.tag in {"text:s", "text:line-break", "table:table-cell", "svg:title", "svg:desc"}:
                    element.text = " "
            rewriter.rewrite_children(margin, _Text())
            yield from (
                "".join(line.itertext()) for line in find_outermost(margin, "text:p", "text:h", "table:table-row")
            )


class _ListNumbers:
    """Gives each item of a list its number. After an interruption, anydoc counts the item that only holds a deeper one."""

    def __init__(self, roots: Sequence[Element]) -> None:
        self._starts = {
            (style.get("style:name"), int(level.get("text:level", 1)) - 1): int(level.get("text:start-value", 1))
            for root in roots
            for style in root.iter("text:list-style")
            for level in style
        }
        self._by_id: dict[str | None, list[int]] = {}
        self._by_style: dict[str | None, list[int]] = {}

    def rewrite(self, parent: Element) -> None:
        for each in find_outermost(parent, "text:list"):
            style, numbers = each.get("text:style-name"), []
            if target := each.get("text:continue-list"):
                numbers = self._by_id.get(target, [])
            elif each.get("text:continue-numbering") == "true":
                numbers = self._by_style.get(style, [])
            self._by_id[each.get("xml:id")] = self._by_style[style] = numbers
            self._number(each, style, numbers, 0)

    def _number(self, items: Element, style: str | None, numbers: list[int], depth: int) -> None:
        for item in items:
            is_counted = item.tag == "text:list-item" and len(item) > 0 and item[0].tag != "text:list"
            if len(numbers) <= depth:
                numbers.append(self._starts.get((style, depth), 1) - (item.tag != "text:list-item"))
            elif is_counted:
                numbers[depth:] = [numbers[depth] + 1]
            numbers[depth] = int(item.get("text:start-value", numbers[depth]))
            item.set("text:start-value", str(numbers[depth]))
            for inner in item.findall("text:list"):
                self._number(inner, style, numbers, depth + 1)


def _rewrite_slides(slides: Element, styles: _Styles, unread: Unread) -> None:
    for number, page in enumerate(slides.findall("draw:page"), start=1):
        if styles.read("drawing-page", page.get("draw:style-name")).get("presentation:visibility") == "hidden":
            unread["hidden_parts"] += 1
            page.clear()
            continue
        # anydoc moves the title up, so the mark has to be a title, too.
        mark = build_element("draw:text-box", build_element("text:p", text=f"{marks.SLIDE}{number}"))
        page.insert(0, build_element("draw:frame", mark))
        page[0].set("presentation:class", "title")


def _rewrite_sheets(book: Element, styles: _Styles, unread: Unread) -> str:
    """Empty what is hidden, and return the name of a lone sheet."""
    sheets = book.findall("table:table")
    shown = [
        each for each in sheets if styles.read("table", each.get("table:style-name")).get("table:display") != "false"
    ]
    unread["hidden_parts"] += len(sheets) - len(shown)
    book[:] = shown
    for sheet in shown:
        columns = list(_number_columns(list(sheet.iter("table:table-column"))))
        hidden = {index for index, column in columns if column.get("table:visibility") == "collapse"}
        column_styles = {index: column.get("table:default-cell-style-name", "") for index, column in columns}
        emptied = set()
        for row in sheet.iter("table:table-row"):
            is_hidden = row.get("table:visibility") == "collapse"
            for index, cell in _number_columns([cell for cell in row if cell.tag in _CELLS], only_first=True):
                if len(cell) and (is_hidden or index in hidden):
                    emptied.add(row if is_hidden else index)
                    cell[:], cell.attrib = [], {name: value for name, value in cell.items() if name in _CELL_ATTRIBUTES}
                elif cell.attrib:
                    _rewrite_value(cell, column_styles.get(index, ""), unread)
        unread["hidden_parts"] += len(emptied)
        unread["unsupported_parts"] += sum(len(each.findall("draw:control")) for each in sheet.findall("table:shapes"))
        frames = [frame for frame in sheet.iter("draw:frame") if len(frame)]
        unread["pictures"] += sum(frame[0].tag == "draw:image" for frame in frames)
        boxes = (box for tag in [*_SHAPES, "draw:text-box"] for box in sheet.iter(tag))
        unread["text_boxes"] += sum(any(map(str.strip, box.itertext())) for box in boxes)
    return shown[0].get("table:name", "") if len(shown) == 1 else ""


def _number_columns(elements: Sequence[Element], *, only_first: bool = False) -> Iterator[tuple[int, Element]]:
    index = 0
    for element in elements:
        count = int(element.get("table:number-columns-repeated", 1))
        for offset in range(1 if only_first else min(count, 1024 - index)):
            yield index + offset, element
        index += count


def _rewrite_value(cell: Element, column_style: str, unread: Unread) -> None:
    line = cell.find("text:p")
    if line is None:
        unread["formulas_without_value"] += "table:formula" in cell.attrib and "office:value-type" not in cell.attrib
        return
    cell.attrib.setdefault("table:style-name", column_style)
    if cell.get("office:value", "").startswith("-"):
        text = "".join(line.itertext())
        if not _NEGATIVE.search(text) and re.search("[1-9]", text):  # only its colour shows the sign
            line[:], line.text = [], f"-{text.strip()}"
