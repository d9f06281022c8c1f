"""Rewrites what anydoc misreads or skips in a .docx file."""

import re
from collections.abc import Iterator, Mapping
from functools import cache
from typing import Final
from xml.etree.ElementTree import Element

from engram.file_formats.parsers import TEXT_BYTES_MAX, check_text_size
from engram.file_formats.parsers.office import marks
from engram.file_formats.parsers.office.charts import rewrite_charts
from engram.file_formats.parsers.office.marks import Look, Script, Source, Unread
from engram.file_formats.parsers.office.package import Package, build_element, find, find_outermost, get_attribute

_OFF: Final = frozenset({"0", "false", "off"})
_SCRIPTS: Final[Mapping[str, Script]] = {"superscript": "super", "subscript": "sub"}
_SIGNS: Final = {"w:noBreakHyphen": "-", "w:tab": "\t", "w:ptab": "\t"}
_USED_PROPERTIES: Final = frozenset({"w:rStyle", "w:b", "w:strike", "w:dstrike"})
"""What anydoc needs of a run's properties. Dropping the rest saves the time that rewriting takes."""
_SKIPPED: Final = frozenset({"w:del", "w:moveFrom", "w:proofErr", "w:tblPr", "w:tblPrEx", "w:tblGrid"})
_PROPERTIES: Final = frozenset({"w:pPr", "w:tcPr", "w:trPr", "w:sectPr"})
_LAYOUT: Final = re.compile(
    rb"<w:(?:sz|szCs|lang|color|spacing|jc|ind|bCs|iCs|i|u|noProof|shd|kern|tcW|vAlign|top|left|bottom|right|proofErr)\b[^<>]*+(?<=/)>"
)
_FONTS: Final = re.compile(rb"<w:rFonts\b[^<>]*+(?<=/)>")
"""With `_LAYOUT`, half of a usual document. It is quicker to remove than to parse."""
_SYMBOL_FONT: Final = re.compile(rb'w:ascii="(?i:symbol|w[a-z]+dings)')
_TEXT: Final = re.compile(rb"<w:t(?: [^<>]*)?>([^<]*)")
_PAGE_FIELD: Final = re.compile(r"\s*(?:PAGE|NUMPAGES|SECTIONPAGES)\b", re.IGNORECASE)
_PROMPT: Final = re.compile(r"\W*(?:click|choose|enter|select|type)\b", re.IGNORECASE)


def rewrite(data: bytes, unread: Unread) -> Source:
    """Return the document without its hidden text, and with its signs and form fields as text."""
    package = Package(data)
    main = package.find_main("word/document.xml")
    xml = package.parts[main] = _LAYOUT.sub(b"", package.parts[main])
    # Hidden text is not read, and a text box is stored twice.
    if len(xml) > TEXT_BYTES_MAX and b"<w:vanish" not in xml and b"txbxContent" not in xml:
        check_text_size(sum(len(text) - 5 * text.count(b"&") for text in _TEXT.findall(xml)))

    def read_related(kind: str) -> Element:
        return package.read(next(iter(package.find_related(main, kind)), f"word/{kind}.xml"))

    styles = _Styles(read_related("styles"))
    if not _SYMBOL_FONT.search(xml) and not styles.has_symbol_font:
        package.parts[main] = _FONTS.sub(b"", xml).replace(b"<w:rPr></w:rPr>", b"").replace(b"<w:pPr></w:pPr>", b"")
    rewriter = _Rewriter(styles, _Numbering(read_related("numbering"), styles), unread)
    document = package.read(main)
    margins: list[str] = []
    for path in _find_margins(document, read_related("settings"), package, main):
        root = package.read(path)
        rewriter.rewrite_children(root)
        unread["pictures"] += len(package.find_related(path, "image"))
        margins += _read_lines(root)
    for path in [main, *package.find_related(main, "footnotes", "endnotes")]:
        root = document if path == main else package.read(path)
        rewriter.rewrite_children(root)
        package.write(path, root)
    rewrite_charts(package, main, unread)
    return Source(package.to_bytes(), margins)


def _is_on(element: Element | None, attribute: str = "w:val") -> bool:
    return element is not None and element.get(attribute) not in _OFF


def _build_run(text: str) -> Element:
    return build_element("w:r", build_element("w:t", text=text))


def _read_properties(properties: Element | None) -> dict[str, str]:
    """Return the properties of a run that change its meaning."""
    values = {}
    for child in () if properties is None else properties:
        if child.tag in {"w:vanish", "w:vertAlign"}:
            values[child.tag] = child.get("w:val", "1")
        elif child.tag == "w:rFonts" and (font := child.get("w:asciiTheme") or child.get("w:ascii")):
            values[child.tag] = marks.find_symbol_font(font)
    return values


class _Styles:
    """The styles of a document, with what they inherit."""

    def __init__(self, root: Element) -> None:
        self._styles = {style.get("w:styleId", ""): style for style in root.iter("w:style")}
        self.has_symbol_font = any(marks.find_symbol_font(each.get("w:ascii")) for each in root.iter("w:rFonts"))
        self.find_chain = cache(self._find_chain)
        self.resolve = cache(self._resolve)

    def is_placeholder(self, style_id: str) -> bool:
        name = get_attribute(self._styles.get(style_id), "w:name", "w:val") or style_id
        return name.lower().replace(" ", "") == "placeholdertext"

    def _find_chain(self, style_id: str | None) -> list[Element]:
        chain: dict[str, Element] = {}
        while style_id is not None and style_id in self._styles and style_id not in chain:
            chain[style_id] = self._styles[style_id]
            style_id = get_attribute(chain[style_id], "w:basedOn", "w:val")
        return list(chain.values())

    def _resolve(self, paragraph_style: str | None, run_style: str | None) -> dict[str, str]:
        values: dict[str, str] = {}
        for style in reversed(self.find_chain(run_style) + self.find_chain(paragraph_style)):
            values |= _read_properties(style.find("w:rPr"))
        return values


class _Numbering:
    """Lets the lists of one definition share their counters, as in Word. anydoc counts each list alone."""

    def __init__(self, root: Element, styles: _Styles) -> None:
        self._styles = styles
        self._lists = {each.get("w:numId"): each for each in root.iter("w:num") if not any(each.iter("w:numFmt"))}
        self._counting: dict[str | None, str] = {}
        self._restarted: set[str] = set()

    def rewrite(self, properties: Element, style_id: str | None) -> None:
        owners = [properties, *(style.find("w:pPr") for style in self._styles.find_chain(style_id))]
        list_id = next(filter(None, (get_attribute(each, "w:numPr", "w:numId", "w:val") for each in owners)), "")
        if (instance := self._lists.get(list_id)) is None:
            return
        definition = get_attribute(instance, "w:abstractNumId", "w:val")
        level = next(filter(None, (get_attribute(each, "w:numPr", "w:ilvl", "w:val") for each in owners)), "0")
        restarts = {each.get("w:ilvl") for each in instance if each.find("w:startOverride") is not None}
        if level in restarts and list_id not in self._restarted:
            if level != "0":
                return  # anydoc can restart only a whole list
            self._restarted.add(list_id)
            self._counting[definition] = list_id
        if (shared_id := self._counting.setdefault(definition, list_id)) != list_id:
            numbering = build_element("w:numPr", Element("w:numId", {"w:val": shared_id}))
            numbering.extend(properties.iter("w:ilvl"))
            properties.insert(0, numbering)  # anydoc reads the first


class _Rewriter:
    """Walks through the parts of one document."""

    def __init__(self, styles: _Styles, numbering: _Numbering, unread: Unread) -> None:
        self._styles = styles
        self._numbering = numbering
        self._unread = unread
        self._box_count = 0

    def rewrite_children(self, parent: Element, style_id: str | None = None) -> None:
        children: list[Element] = []
        for child in parent:
            if child.tag == "w:r":
                children += self._rewrite_run(child, style_id)
            elif child.tag in _PROPERTIES:
                children.append(child)
            elif child.tag not in _SKIPPED:
                children += self._rewrite(child, style_id)
        parent[:] = children

    def _rewrite(self, element: Element, style_id: str | None) -> list[Element]:
        match element.tag:
            case "w:p":
                return self._rewrite_paragraph(element)
            case "w:sdt":
                return self._rewrite_control(element, style_id)
            case "w:tr" if find(element, "w:trPr", "w:del") is not None:
                return []
            case "mc:AlternateContent":  # anydoc's choice, so that nothing is counted twice
                element[:] = [each for each in element if each.get("Requires", "wps") in {"wps", "wpg"}][:1] or element
            case "w:altChunk" | "w:subDoc" | "w:commentReference":
                self._unread["unsupported_parts"] += 1
            case tag:
                self._box_count += tag == "w:txbxContent"
        self.rewrite_children(element, style_id)
        return list(element) if element.tag == "w:customXml" else [element]

    def _rewrite_paragraph(self, paragraph: Element) -> list[Element]:
        paragraph.attrib = {name: value for name, value in paragraph.items() if name.startswith("xmlns")}
        properties = paragraph.find("w:pPr")
        style_id = get_attribute(properties, "w:pStyle", "w:val")
        box_count = self._box_count
        self.rewrite_children(paragraph, style_id)
        if self._box_count > box_count:  # a text box would cut the sentence that it is anchored in
            paragraph[:] = sorted(paragraph, key=lambda child: bool(list(child.iter("w:txbxContent"))))
        if properties is not None:
            end = properties.find("w:rPr")
            is_deleted = end is not None and any(child.tag in {"w:del", "w:moveFrom"} for child in end)
            if (is_deleted or self._find_look(end, style_id) is None) and paragraph.find("w:r") is None:
                return [paragraph] if list(paragraph.iter("w:r")) else []  # it would take a number of its list
            properties[:] = [child for child in properties if child.tag in {"w:pStyle", "w:numPr", "w:outlineLvl"}]
            self._numbering.rewrite(properties, style_id)
        return [paragraph]

    def _find_look(self, properties: Element | None, style_id: str | None) -> Look | None:
        """Return how a run is shown; None if it is hidden."""
        values = self._styles.resolve(style_id, get_attribute(properties, "w:rStyle", "w:val"))
        values = values | _read_properties(properties)
        if not any(values.values()):
            return marks.PLAIN
        if values.get("w:vanish", "0") not in _OFF:
            return None
        return Look(_SCRIPTS.get(values.get("w:vertAlign", ""), ""), values.get("w:rFonts", ""))

    def _rewrite_run(self, run: Element, style_id: str | None) -> list[Element]:
        if len(run) == 1 and run[0].tag == "w:t" and not any(self._styles.resolve(style_id, None).values()):
            return [run]
        properties = run.find("w:rPr")
        look = self._find_look(properties, style_id)
        if look is None:
            run[:] = [child for child in run if child.tag in {"w:fldChar", "w:instrText"}]  # a field may end elsewhere
            return [run] if len(run) else []
        children = []
        for child in run:
            if child is properties:
                child[:] = [each for each in child if each.tag in _USED_PROPERTIES]
                children += [child] if len(child) else []
            elif child.tag == "w:t":
                child.text = look.apply(child.text or "")
                children.append(child)
            else:
                children += self._rewrite_run_content(child, look, style_id)
        run[:] = children
        return [run]

    def _rewrite_run_content(self, element: Element, look: Look, style_id: str | None) -> list[Element]:
        if element.tag in _SIGNS:
            text = Look(look.script).apply(_SIGNS[element.tag])
        elif element.tag == "w:sym":
            code = int(element.get("w:char", "F000"), 16)
            text = marks.format_symbol(element.get("w:font"), code, look.script)
        elif element.tag == "w:ruby":
            text = "".join(each.text or "" for base in element.iter("w:rubyBase") for each in base.iter("w:t"))
        elif element.tag == "w:fldChar":
            return [build_element("w:t", text=_read_form_field(element.find("w:ffData"))), element]
        else:
            return self._rewrite(element, style_id)
        return [build_element("w:t", text=text)]

    def _rewrite_control(self, control: Element, style_id: str | None) -> list[Element]:
        """Return the content of a content control, which anydoc skips where it consists of rows."""
        properties, content = control.find("w:sdtPr"), control.find("w:sdtContent")
        if content is None:
            return []
        texts, value = list(content.iter("w:t")), None
        if (box := find(properties, "w14:checkbox")) is not None:
            value = marks.format_box(is_checked=_is_on(box.find("w14:checked"), "w14:val"))
        elif _is_on(find(properties, "w:showingPlcHdr")):
            # Templates also set their labels as placeholders, which look like other text.
            prompt = "".join(each.text or "" for each in texts).strip()
            is_grey = any(self._styles.is_placeholder(each.get("w:val", "")) for each in content.iter("w:rStyle"))
            value = "" if is_grey or not prompt or _PROMPT.match(prompt) else f"[placeholder: {prompt}]"
        if value is not None:
            for index, run in enumerate(list(content.iter("w:r"))):
                run[:] = _build_run("" if index else value)
        self.rewrite_children(content, style_id)
        return list(content)


def _read_form_field(field: Element | None) -> str:
    """Return the value of a check box or a drop-down list. That of a text field is ordinary text."""
    if (box := find(field, "w:checkBox")) is not None:
        state = box.find("w:checked")
        return marks.format_box(is_checked=_is_on(box.find("w:default") if state is None else state))
    if (choices := find(field, "w:ddList")) is not None:
        index = get_attribute(choices, "w:result", "w:val") or get_attribute(choices, "w:default", "w:val") or "0"
        entries = {str(index): entry.get("w:val", "") for index, entry in enumerate(choices.iter("w:listEntry"))}
        return entries.get(index, "")
    return ""


def _find_margins(document: Element, settings: Element, package: Package, main: str) -> list[str]:
    """Return the headers and footers that are shown. Word also keeps those that are turned off."""
    relationships, paths = package.read_relationships(main), {}
    has_first = any(map(_is_on, document.iter("w:titlePg")))
    is_shown = {"first": has_first, "even": _is_on(settings.find("w:evenAndOddHeaders"))}
    for reference in [*document.iter("w:headerReference"), *document.iter("w:footerReference")]:
        link = relationships.get(reference.get("r:id", ""))
        if link and is_shown.get(reference.get("w:type", ""), True):
            paths[link.path] = True
    return list(paths)


def _read_lines(root: Element) -> Iterator[str]:
    """Yield a line for each paragraph or row of a header or footer, with marks in place of page numbers."""
    for field in root.iter("w:fldSimple"):
        if _PAGE_FIELD.match(field.get("w:instr", "")):
            field[:] = [_build_run(marks.PAGE_NUMBER)]
    for block in find_outermost(root, "w:p", "w:tr"):
        pieces, is_page_number = [], False
        for element in block.iter():
            if element.tag == "w:instrText" and _PAGE_FIELD.match(element.text or ""):
                is_page_number = True
                pieces.append(marks.PAGE_NUMBER)
            elif element.get("w:fldCharType") == "end":
                is_page_number = False
            elif element.tag in {"w:t", "w:p", "w:br"} and not is_page_number:
                pieces.append((element.text or "") if element.tag == "w:t" else "\t")
        yield "".join(pieces)
