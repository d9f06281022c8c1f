"""Builds Office files from fragments of their markup, and reads them as the parser's process does."""

import struct
from collections.abc import Mapping, Sequence
from xml.sax.saxutils import escape, quoteattr

from engram.file_formats.parsers import office
from engram.file_formats.parsers.office import ole
from tests.file_formats.samples import OOXML, RELATIONSHIPS, build_zip

DRAWING = f'xmlns:a="{OOXML}/drawingml/2006/main" xmlns:c="{OOXML}/drawingml/2006/chart" xmlns:r="{RELATIONSHIPS}"'
WORD = (
    f'xmlns:w="{OOXML}/wordprocessingml/2006/main" xmlns:m="{OOXML}/officeDocument/2006/math" {DRAWING} '
    f'xmlns:wp="{OOXML}/drawingml/2006/wordprocessingDrawing" '
    'xmlns:w14="http://schemas.microsoft.com/office/word/2010/wordml"'
)
SHEET = f'xmlns="{OOXML}/spreadsheetml/2006/main" xmlns:r="{RELATIONSHIPS}"'
SLIDES = f'xmlns:p="{OOXML}/presentationml/2006/main" {DRAWING}'
ODF = " ".join(
    f'xmlns:{prefix}="urn:oasis:names:tc:opendocument:xmlns:{name}:1.0"'
    for prefix, name in {
        **{name: name for name in ["office", "text", "table", "style", "form", "presentation"]},
        "draw": "drawing",
        "svg": "svg-compatible",
    }.items()
)


def read(data: bytes) -> tuple[str, dict[str, int]]:
    parsed = office.parse(data, "")
    return "".join(parsed.parts).strip(), {kind: count for kind, count in parsed.unread.items() if count}


def build_package(main: str, content_type: str, parts: Mapping[str, str], links: Mapping[str, Sequence[str]]) -> bytes:
    """`links` has the targets of each part. A target's name is its id, and without digits the kind of the link."""
    members = {
        "[Content_Types].xml": f'<Types xmlns="{OOXML}/package/2006/content-types">'
        f'<Default Extension="rels" ContentType="application/vnd.openxmlformats-package.relationships+xml"/>'
        f'<Override PartName="/{main}" ContentType="application/vnd.openxmlformats-officedocument.{content_type}.main+xml"/></Types>',
        "_rels/.rels": _build_links([("main", "officeDocument", main)]),
    }
    for path, names in links.items():
        folder, _, name = path.rpartition("/")
        targets = [(each, each.rstrip("0123456789"), f"{each}.xml") for each in names]
        members[f"{folder}/_rels/{name}.rels"] = _build_links(targets)
    return build_zip({**members, **parts})


def _build_links(links: Sequence[tuple[str, str, str]]) -> str:
    items = "".join(f'<Relationship Id="{a}" Type="{RELATIONSHIPS}/{b}" Target="{c}"/>' for a, b, c in links)
    return f'<Relationships xmlns="{OOXML}/package/2006/relationships">{items}</Relationships>'


def run(text: str, properties: str = "") -> str:
    return f'<w:r><w:rPr>{properties}</w:rPr><w:t xml:space="preserve">{escape(text)}</w:t></w:r>'


def paragraph(*runs: str, properties: str = "") -> str:
    content = "".join(each if each.startswith("<") else run(each) for each in runs)
    return f"<w:p><w:pPr>{properties}</w:pPr>{content}</w:p>"


def word_table(*rows: Sequence[str]) -> str:
    cells = (
        "".join(f"<w:tc>{each if each.startswith('<') else paragraph(each)}</w:tc>" for each in row) for row in rows
    )
    return f"<w:tbl>{''.join(f'<w:tr>{row}</w:tr>' for row in cells)}</w:tbl>"


def build_word(*blocks: str, **parts: str) -> bytes:
    """`parts` has the content of `styles`, `footnotes`, `header` and so on."""
    roots = {"header": "hdr", "footer": "ftr"}
    members = {
        f"word/{name}.xml": f"<w:{roots.get(name, name)} {WORD}>{xml}</w:{roots.get(name, name)}>"
        for name, xml in {"document": f"<w:body>{''.join(blocks)}</w:body>", **parts}.items()
    }
    return build_package("word/document.xml", "wordprocessingml.document", members, {"word/document.xml": list(parts)})


def sheet(*rows: Sequence[str | float], hidden: Sequence[int] = (), before: str = "", after: str = "") -> str:
    """Numbers have style 1. A text that begins with "<" or a space is the rest of the cell's element."""

    def build_cell(address: str, value: str | float) -> str:
        if not isinstance(value, str):
            return f'<c r="{address}" s="1"><v>{value}</v></c>'
        if value.startswith(("<", " ")):
            return f'<c r="{address}"{">" * value.startswith("<")}{value}</c>'
        return f'<c r="{address}" t="inlineStr"><is><t>{escape(value)}</t></is></c>' if value else ""

    data = "".join(
        f'<row r="{number}"{HIDDEN * (number in hidden)}>'
        + "".join(build_cell(f"{chr(65 + index)}{number}", value) for index, value in enumerate(row))
        + "</row>"
        for number, row in enumerate(rows, start=1)
    )
    return f"<worksheet {SHEET}>{before}<sheetData>{data}</sheetData>{after}</worksheet>"


HIDDEN = ' hidden="1"'


def build_workbook(sheets: Mapping[str, str], *, code: str = "General", font: str = "", **parts: str) -> bytes:
    """Style 1 has `code` and `font`. A sheet whose name begins with "_" is hidden."""
    names = [f"worksheet{index}" for index in range(len(sheets))]
    entries = "".join(
        f'<sheet name="{name}" sheetId="{index + 1}" r:id="{names[index]}" state="{"hidden" if name[0] == "_" else "visible"}"/>'
        for index, name in enumerate(sheets)
    )
    members = {
        "workbook": f"<workbook {SHEET}><sheets>{entries}</sheets></workbook>",
        "styles": f'<styleSheet {SHEET}><numFmts><numFmt numFmtId="164" formatCode={quoteattr(code)}/></numFmts>'
        f'<fonts><font/><font>{font}</font></fonts><cellXfs><xf numFmtId="0" fontId="0"/>'
        '<xf numFmtId="164" fontId="1" applyFont="1" applyNumberFormat="1"/></cellXfs></styleSheet>',
        **dict(zip(names, sheets.values(), strict=True)),
        **parts,
    }
    links = {"xl/workbook.xml": list(members)[1:]}
    return build_package(
        "xl/workbook.xml", "spreadsheetml.sheet", {f"xl/{a}.xml": b for a, b in members.items()}, links
    )


def shape(runs: str, placeholder: str = "") -> str:
    kind = placeholder and f'<p:ph type="{placeholder}"/>'
    content = runs if runs.startswith("<") else f"<a:r><a:t>{runs}</a:t></a:r>"
    return f'<p:sp><p:nvSpPr><p:cNvPr id="2" name=""/><p:cNvSpPr/><p:nvPr>{kind}</p:nvPr></p:nvSpPr><p:spPr/><p:txBody><a:bodyPr/><a:p>{content}</a:p></p:txBody></p:sp>'


def build_slides(*slides: str, hidden: Sequence[int] = (), chart: str = "") -> bytes:
    names = [f"slide{number}" for number in range(1, len(slides) + 1)]
    ids = "".join(f'<p:sldId id="{256 + index}" r:id="{name}"/>' for index, name in enumerate(names))
    members = {"ppt/presentation.xml": f"<p:presentation {SLIDES}><p:sldIdLst>{ids}</p:sldIdLst></p:presentation>"}
    links = {"ppt/presentation.xml": names}
    for number, shapes in enumerate(slides, start=1):
        tree = f"<p:cSld><p:spTree>{shapes}</p:spTree></p:cSld>"
        members[f"ppt/slide{number}.xml"] = f'<p:sld {SLIDES} show="{int(number not in hidden)}">{tree}</p:sld>'
    if chart:
        members["ppt/chart.xml"], links["ppt/slide1.xml"] = f"<c:chartSpace {DRAWING}>{chart}</c:chartSpace>", ["chart"]
    return build_package("ppt/presentation.xml", "presentationml.presentation", members, links)


def build_odf(kind: str, body: str, styles: str = "", pages: str = "") -> bytes:
    """`kind` is "text", "spreadsheet" or "presentation"."""
    return build_zip(
        {
            "mimetype": f"application/vnd.oasis.opendocument.{kind}",
            "content.xml": f"<office:document-content {ODF}><office:automatic-styles>{styles}</office:automatic-styles>"
            f"<office:body><office:{kind}>{body}</office:{kind}></office:body></office:document-content>",
            "styles.xml": f"<office:document-styles {ODF}><office:master-styles>{pages}</office:master-styles></office:document-styles>",
        }
    )


def build_doc(runs: Sequence[tuple[str, bytes]], *, footnote: str = "", data: bytes = b"") -> bytes:
    """Return a .doc file of texts with the bytes of their properties. Font 1 is Symbol, and U+0002 refers to the footnote."""
    body = "".join(text for text, _ in runs)
    offsets, page, end = [1024], bytearray(512), 510
    for index, (text, properties) in enumerate([*runs, (footnote, b"")]):
        offsets.append(offsets[-1] + 2 * len(text))
        end -= (len(properties) + 2) // 2 * 2
        page[end : end + 1 + len(properties)] = bytes([len(properties)]) + properties
        page[4 * (len(runs) + 2) + index] = end // 2
    struct.pack_into(f"<{len(offsets)}I", page, 0, *offsets)
    page[511] = len(runs) + 1
    fonts = [bytes(39) + f"{name}\0".encode("utf-16-le") for name in ("Arial", "Symbol")]
    tables = {
        0xFA: struct.pack("<3I", 1024, offsets[-1], 4),
        0x112: struct.pack("<I", 2) + b"".join(bytes([len(font)]) + font for font in fonts),
        0x1A2: struct.pack("<BI2I2xI2x", 2, 16, 0, len(body + footnote), 1024),
        0xAA: struct.pack("<2IH", body.index("\2"), len(body), 1) if footnote else b"",
        0xB2: struct.pack("<2I", 0, len(footnote)) if footnote else b"",
    }
    header, table = bytearray(struct.pack("<2H", 0xA5EC, 0xC1).ljust(1024, b"\0")), b""
    struct.pack_into("<2I", header, 0x4C, len(body), len(footnote))
    for field, content in tables.items():
        struct.pack_into("<2I", header, field, len(table), len(content))
        table += content
    main = bytes(header) + (body + footnote).encode("utf-16-le").ljust(1024, b"\0") + page
    return ole.write_streams({"WordDocument": main, "0Table": table, "Data": data})


def biff(kind: int, body: bytes) -> bytes:
    return struct.pack("<HH", kind, len(body)) + body


def build_xls(cells: bytes, *, code: str = "General", strings: bytes = b"") -> bytes:
    """Return an .xls file with the sheet "Profit". Style 0 has `code`, and font 1 is raised."""
    fonts = (biff(0x31, struct.pack("<8xH4xBB5s", script, 5, 0, b"Arial")) for script in (0, 1))
    start = biff(0x809, struct.pack("<HH12x", 0x600, 5)) + b"".join(fonts)
    start += biff(0x41E, struct.pack("<HHB", 164, len(code), 0) + code.encode())
    start += biff(0xE0, struct.pack("<HH16x", 0, 164)) + strings
    start += biff(0x85, struct.pack("<I2xBB6s", len(start) + 22, 6, 0, b"Profit")) + biff(0x0A, b"")
    return ole.write_streams(
        {"Workbook": start + biff(0x809, struct.pack("<HH12x", 0x600, 16)) + cells + biff(0x0A, b"")}
    )


def record(kind: int, body: bytes, options: int = 0) -> bytes:
    return struct.pack("<HHI", options, kind, len(body)) + body


def build_ppt(*slides: bytes, hidden: Sequence[int] = ()) -> bytes:
    """Return a .ppt file from the records of the text of each slide."""
    outline = b"".join(
        record(0x3F3, struct.pack("<I8xI4x", 2 + index, 256 + index)) + text for index, text in enumerate(slides)
    )
    stream, offsets = record(0x3E8, record(0xFF0, outline, 0xF), 0xF), [0]
    for number in range(1, len(slides) + 1):
        offsets.append(len(stream))
        stream += record(0x3EE, record(0x3F9, struct.pack("<10xH4x", 4 * (number in hidden))), 0xF)
    directory = record(0x1772, struct.pack(f"<{1 + len(offsets)}I", len(offsets) << 20 | 1, *offsets))
    edit = record(0xFF5, struct.pack("<8x3I8x", 0, len(stream), 1))
    user = record(0xFF6, struct.pack("<3I", 20, 0xE391C05F, len(stream + directory)))
    return ole.write_streams({"PowerPoint Document": stream + directory + edit, "Current User": user})
