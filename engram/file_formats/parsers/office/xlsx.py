"""Rewrites what anydoc misreads or skips in an .xlsx file. Sheets can be large, so they are searched, and not parsed."""

import re
from collections.abc import Mapping, Sequence
from functools import reduce
from typing import Final
from xml.etree.ElementTree import Element

from engram.file_formats.parsers import TEXT_BYTES_MAX, check_text_size
from engram.file_formats.parsers.office import long_sheets, marks
from engram.file_formats.parsers.office.marks import Look, Script, Source, Unread
from engram.file_formats.parsers.office.number_formats import read_margin, rewrite_format
from engram.file_formats.parsers.office.package import Package, build_element, get_attribute, parse_xml

CELL_BORDER_BYTES: Final = len(" | ")
SHEET_COLUMNS_MIN: Final = 256

_SCRIPTS: Final[Mapping[str | None, Script]] = {"superscript": "super", "subscript": "sub"}
_PREFIX: Final = re.compile(rb"<(\w+):(?:worksheet|sst)\b([^<>]*)")
_RICH_RUN: Final = re.compile(rb"<r>\s*+(<rPr>(?>[^<]|<(?!/?rPr>))*+</rPr>)\s*+<t(?: [^<>/]*)?>")
_ESCAPE: Final = re.compile(rb"_x(000[9AD]|005F)_")
_EMPTY_CELL: Final = re.compile(rb'<c r="[^<>]*+(?<=/)>')
_FORMULA: Final = re.compile(rb"<f(?: [^<>]*+)?(?:(?<=/)>|>[^<]*+</f>)")
_FORMULA_WITHOUT_VALUE: Final = re.compile(
    rb'<c\b(?![^<>]*t="(?:str|inlineStr)"[^<>]*>\s*+' + _FORMULA.pattern + rb"\s*+<[vi])[^<>]*+>\s*+"
    rb"" + _FORMULA.pattern + rb"(?!\s*+<v(?: [^<>/]*)?>[^<])"
)
_HIDDEN: Final = re.compile(rb'hidden="(?:1|true)"')
_HIDDEN_ROW: Final = re.compile(rb"<row\b[^<>]*?" + _HIDDEN.pattern + rb"[^<>]*+>(?=(\s*+<c\b)?)")
_COLUMN: Final = re.compile(rb"<col\s[^<>]*+>")
_FILTER: Final = re.compile(
    rb'<autoFilter\s[^<>]*?ref="[$A-Za-z]{0,5}(\d{1,9}):[$A-Za-z]{0,5}(\d{1,9})"[^<>]*+>\s*+<filterColumn'
)
_ADVANCED_FILTER: Final = re.compile(rb'<sheetPr\s[^<>]*?filterMode="(?:1|true)"')
_MARGIN: Final = re.compile(rb"<odd(?:Header|Footer)>[^<]*+</odd(?:Header|Footer)>")
_FAR_COLUMN: Final = re.compile(rb'<c r="([A-Z]{2,3})')
_STRING: Final = re.compile(rb"<si\b")
_STRING_INDEX: Final = re.compile(rb't="s"[^<>]{0,200}+><v>(\d{1,9})<')
_TEXT: Final = re.compile(rb"<t(?: [^<>/]*)?>([^<&]*)")
_DIGITS: Final = re.compile(rb"<v>(-?\d{0,11}(?:\.\d\d?)?)")


def rewrite(data: bytes, unread: Unread) -> Source:
    """Return the workbook with its filtered rows shown, and with the signs of its numbers and the looks of its cells."""
    package = Package(data)
    main = package.find_main("xl/workbook.xml")
    if main.endswith(".bin"):
        return Source(data)
    strings = b""
    for path in package.find_related(main, "sharedStrings"):
        strings = package.parts[path] = _rewrite_strings(_remove_prefix(package.parts.get(path, b"")))
    for path in package.find_related(main, "styles"):
        package.write(path, _rewrite_styles(package.read(path)))
    relationships = package.read_relationships(main)
    sheets = list(package.read(main).iter("sheet"))
    shown = [sheet for sheet in sheets if sheet.get("state", "visible") == "visible"]
    unread["hidden_parts"] += len(sheets) - len(shown)
    paths = {link.path for sheet in shown if (link := relationships.get(sheet.get("r:id", "")))} & set(package.parts)
    unread["unsupported_parts"] += len(shown) - len(paths)
    margins = []
    for path in sorted(paths):
        xml = package.parts[path] = _rewrite_sheet(
            package, path, unread, is_computed=b"fullCalcOnLoad" not in package.parts[main]
        )
        margins += [read_margin(parse_xml(margin).text or "") for margin in _MARGIN.findall(xml)]
        _count_drawings(package, path, unread)
    parts = [package.parts[path] for path in paths]
    _check_size(parts, strings)
    cell_count = sum(max(xml.count(b"</c>"), _estimate_area(xml)) for xml in parts)
    is_long = long_sheets.is_long(cell_count, sum(xml.count(b"<mergeCell ") for xml in parts), unread)
    return Source(package.to_bytes(), margins, shown[0].get("name", "") if len(shown) == 1 else "", is_long)


def _estimate_area(xml: bytes) -> int:
    """Return the number of positions in a sheet that has cells far to the right. Empty ones cost memory, too."""
    last = max(_FAR_COLUMN.findall(xml), key=lambda letters: (len(letters), letters), default=b"")
    width = reduce(lambda number, letter: 26 * number + letter - ord("@"), last, 0)
    return width and width * xml.count(b"</row>")


def _remove_prefix(xml: bytes) -> bytes:
    """Return a part whose elements have no prefix. Some libraries write `x:row`."""
    match = _PREFIX.search(xml, 0, 2048)
    if match is None or b"xmlns=" in match[2]:
        return xml
    xml = xml.replace(b"<%s:" % match[1], b"<").replace(b"</%s:" % match[1], b"</")
    return xml.replace(b"xmlns:%s=" % match[1], b"xmlns=")


def _read_look(font: Element) -> Look:
    def is_on(tag: str) -> bool:
        return font.find(tag) is not None and get_attribute(font, tag, "val") not in {"0", "false"}

    name = get_attribute(font, "name", "val") or get_attribute(font, "rFont", "val")
    script = _SCRIPTS.get(get_attribute(font, "vertAlign", "val"), "")
    return Look(script, marks.find_symbol_font(name), is_on("strike"), is_on("b"))


def _rewrite_strings(xml: bytes) -> bytes:
    """Return a part in which each run of a text with several fonts begins with the mark of its look."""
    looks: dict[bytes, bytes] = {}

    def add_mark(run: re.Match[bytes]) -> bytes:
        if run[1] not in looks:
            looks[run[1]] = _read_look(parse_xml(run[1])).mark.encode()
        return b"<r><t>" + looks[run[1]]

    return _ESCAPE.sub(lambda match: b"_" if match[1] == b"005F" else b" ", _RICH_RUN.sub(add_mark, xml))


def _rewrite_styles(root: Element) -> Element:
    """Return only the styles of cells, each with a format of its own making."""
    custom = {
        int(each.get("numFmtId", 0)): each.get("formatCode", "") for group in root.iter("numFmts") for each in group
    }
    looks = dict(enumerate(_read_look(font) for group in root.iter("fonts") for font in group))
    ids: dict[tuple[int, Look], str] = {}
    styles, formats = build_element("cellXfs"), build_element("numFmts")
    for style in (style for group in root.iter("cellXfs") for style in group.iter("xf")):
        key = (int(style.get("numFmtId", 0)), looks.get(int(style.get("fontId", 0)), marks.PLAIN))
        if key not in ids:
            ids[key] = str(1000 + len(ids))
            formats.append(Element("numFmt", numFmtId=ids[key], formatCode=rewrite_format(key[0], custom, key[1])))
        styles.append(Element("xf", numFmtId=ids[key]))
    root[:] = [formats, styles]
    return root


def _rewrite_sheet(package: Package, path: str, unread: Unread, *, is_computed: bool) -> bytes:
    xml = _remove_prefix(package.parts[path])
    if not is_computed and xml.count(b"</f><v>0</v>") == xml.count(b"</f>"):  # XlsxWriter's stand-in for each result
        xml = xml.replace(b"</f><v>0</v>", b"</f>")
    if b"</f>" in xml:
        unread["formulas_without_value"] += len(_FORMULA_WITHOUT_VALUE.findall(xml))
        xml = _FORMULA.sub(b"", xml)
    if xml.count(b"<c ") == xml.count(b'<c r="'):  # a cell without its address needs the empty ones before it
        xml = _EMPTY_CELL.sub(b"", xml)
    if b'hidden="1"' in xml or b'hidden="t' in xml:
        tables = [package.parts.get(table, b"") for table in package.find_related(path, "table")]
        xml = _show_filtered_rows(xml, tables, unread)
        for column in (parse_xml(tag.rstrip(b"/>") + b"/>") for tag in _COLUMN.findall(xml) if _HIDDEN.search(tag)):
            count = int(column.get("max", 0)) - int(column.get("min", 0)) + 1
            unread["hidden_parts"] += count if count < SHEET_COLUMNS_MIN // 2 else 1  # the unused rest of the sheet
    return _rewrite_strings(xml)


def _show_filtered_rows(xml: bytes, tables: Sequence[bytes], unread: Unread) -> bytes:
    ranges = [range(int(first), int(last) + 1) for part in [xml, *tables] for first, last in _FILTER.findall(part)]
    is_all_filtered = not ranges and _ADVANCED_FILTER.search(xml)

    def show(row: re.Match[bytes]) -> bytes:
        number = re.search(rb'\sr="(\d+)"', row[0])
        if is_all_filtered or any(number is None or int(number[1]) in rows for rows in ranges):
            return _HIDDEN.sub(b"", row[0])
        unread["hidden_parts"] += bool(row[1])
        return row[0]

    return _HIDDEN_ROW.sub(show, xml)


def _count_drawings(package: Package, sheet_path: str, unread: Unread) -> None:
    for kind, path in package.read_relationships(sheet_path).values():
        if kind in {"oleObject", "package"}:
            unread["embedded_objects"] += 1
        elif kind == "comments":
            unread["unsupported_parts"] += len(list(package.read(path).iter("comment")))
        elif kind == "drawing":
            unread["charts"] += len(package.find_related(path, "chart", "chartEx"))
            for element in package.read(path).iter():
                name = element.tag.rpartition(":")[2]
                unread["pictures"] += name == "pic"
                # A control has a hidden twin among the drawings.
                if name == "sp" and not any(each.get("hidden") == "1" for each in element.iter()):
                    unread["text_boxes"] += any(text.text for text in element.iter("a:t"))


def _check_size(sheets: Sequence[bytes], strings: bytes) -> None:
    """Refuse a workbook with too much text, by the least that its cells can give."""
    if sum(map(len, sheets)) < 3 * TEXT_BYTES_MAX and len(strings) < TEXT_BYTES_MAX:  # anydoc is quick, then
        return
    sheets = [xml for xml in sheets if not _HIDDEN.search(xml)]
    size_bytes = sum(CELL_BORDER_BYTES * (xml.count(b"<v>") + xml.count(b"<is>")) for xml in sheets)
    check_text_size(size_bytes)
    sizes = dict(enumerate(sum(map(len, _TEXT.findall(each))) for each in _STRING.split(strings)[1:]))
    for xml in sheets:
        size_bytes += sum(sizes.get(int(index), 0) - len(index) for index in _STRING_INDEX.findall(xml))
        size_bytes += sum(map(len, _DIGITS.findall(xml))) + sum(map(len, _TEXT.findall(xml)))
        check_text_size(size_bytes)
