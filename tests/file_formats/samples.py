"""Builds small files of each format, with the standard library alone."""

import io
import struct
import zipfile
from collections.abc import Mapping, Sequence
from xml.sax.saxutils import escape

OOXML = "http://schemas.openxmlformats.org"
RELATIONSHIPS = f"{OOXML}/officeDocument/2006/relationships"

PNG = b"\x89PNG\r\n\x1a\n\0\0\0\rIHDR" + struct.pack(">IIBBBBB", 1, 1, 8, 0, 0, 0, 0)


def build_pdf(pages: Sequence[str], *, has_password: bool = False) -> bytes:
    """Return a PDF with these pages, in the characters of cp1252. An empty page has no text, like a scanned one."""
    kids = " ".join(f"{4 + 2 * index} 0 R" for index in range(len(pages)))
    objects = [
        "<< /Type /Catalog /Pages 2 0 R >>",
        f"<< /Type /Pages /Kids [{kids}] /Count {len(pages)} >>",
        "<< /Type /Font /Subtype /Type1 /BaseFont /Helvetica /Encoding /WinAnsiEncoding >>",
    ]
    for page in pages:
        lines = " ".join(f"<{line.encode('cp1252').hex()}> Tj T*" for line in page.splitlines())
        stream = f"BT /F1 10 Tf 12 TL 50 800 Td {lines} ET"
        objects += [
            (
                f"<< /Type /Page /Parent 2 0 R /MediaBox [0 0 595 842] /Contents {len(objects) + 2} 0 R "
                "/Resources << /Font << /F1 3 0 R >> >> >>"
            ),
            f"<< /Length {len(stream)} >>\nstream\n{stream}\nendstream",
        ]
    body, offsets = "%PDF-1.4\n", ""
    for number, content in enumerate(objects, start=1):
        offsets += f"{len(body):010} 00000 n \n"
        body += f"{number} 0 obj\n{content}\nendobj\n"
    lock = f"/Encrypt << /Filter /Standard /V 1 /R 2 /P -4 /O <{'1' * 64}> /U <{'2' * 64}> >>" if has_password else ""
    trailer = f"trailer\n<< /Size {len(objects) + 1} /Root 1 0 R {lock} >>\nstartxref\n{len(body)}\n%%EOF\n"
    return f"{body}xref\n0 {len(objects) + 1}\n0000000000 65535 f \n{offsets}{trailer}".encode()


def build_zip(members: Mapping[str, str]) -> bytes:
    """Return a ZIP archive; the same members always give the same bytes."""
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w") as archive:
        for name, content in members.items():
            archive.writestr(zipfile.ZipInfo(name), content, zipfile.ZIP_DEFLATED)
    return buffer.getvalue()


def build_docx(paragraphs: Sequence[str]) -> bytes:
    """Return a Word document. A paragraph that begins with "# " is a heading."""
    heading = '<w:pPr><w:outlineLvl w:val="0"/></w:pPr>'
    body = "".join(
        f"<w:p>{heading * text.startswith('# ')}<w:r><w:t>{escape(text.removeprefix('# '))}</w:t></w:r></w:p>"
        for text in paragraphs
    )
    document = f'<w:document xmlns:w="{OOXML}/wordprocessingml/2006/main"><w:body>{body}</w:body></w:document>'
    return _build_package("word/document.xml", "wordprocessingml.document", {"word/document.xml": document})


def build_pptx(slides: Sequence[tuple[str, str]]) -> bytes:
    """Return a PowerPoint presentation; each slide is its title and its text."""
    spaces = (
        f'xmlns:p="{OOXML}/presentationml/2006/main" xmlns:a="{OOXML}/drawingml/2006/main" xmlns:r="{RELATIONSHIPS}"'
    )
    paths = [f"slides/slide{index + 1}.xml" for index in range(len(slides))]
    ids = "".join(f'<p:sldId id="{256 + index}" r:id="r{index}"/>' for index in range(len(slides)))
    members = {
        "ppt/presentation.xml": f"<p:presentation {spaces}><p:sldIdLst>{ids}</p:sldIdLst></p:presentation>",
        "ppt/_rels/presentation.xml.rels": _build_relationships("slide", paths),
    }
    for path, (title, text) in zip(paths, slides, strict=True):
        shapes = "".join(
            f"<p:sp><p:nvSpPr><p:nvPr>{placeholder}</p:nvPr></p:nvSpPr>"
            f"<p:txBody><a:p><a:r><a:t>{escape(content)}</a:t></a:r></a:p></p:txBody></p:sp>"
            for placeholder, content in (('<p:ph type="title"/>', title), ("", text))
        )
        members[f"ppt/{path}"] = f"<p:sld {spaces}><p:cSld><p:spTree>{shapes}</p:spTree></p:cSld></p:sld>"
    return _build_package("ppt/presentation.xml", "presentationml.presentation", members)


def build_xlsx(rows: Sequence[Sequence[str]]) -> bytes:
    """Return an Excel workbook with one sheet."""
    spaces = f'xmlns="{OOXML}/spreadsheetml/2006/main" xmlns:r="{RELATIONSHIPS}"'
    cells = ("".join(f'<c t="inlineStr"><is><t>{escape(cell)}</t></is></c>' for cell in row) for row in rows)
    table = "".join(f"<row>{row}</row>" for row in cells)
    members = {
        "xl/workbook.xml": f'<workbook {spaces}><sheets><sheet name="Sheet1" sheetId="1" r:id="r0"/></sheets></workbook>',
        "xl/_rels/workbook.xml.rels": _build_relationships("worksheet", ["sheet1.xml"]),
        "xl/sheet1.xml": f"<worksheet {spaces}><sheetData>{table}</sheetData></worksheet>",
    }
    return _build_package("xl/workbook.xml", "spreadsheetml.sheet", members)


def build_epub(title: str, text: str) -> bytes:
    """Return an e-book with one chapter."""
    return build_zip(
        {
            "mimetype": "application/epub+zip",
            "META-INF/container.xml": '<container xmlns="urn:oasis:names:tc:opendocument:xmlns:container">'
            '<rootfiles><rootfile full-path="book.opf"/></rootfiles></container>',
            "book.opf": '<package xmlns="http://www.idpf.org/2007/opf"><manifest>'
            '<item id="one" href="one.xhtml" media-type="application/xhtml+xml"/></manifest>'
            '<spine><itemref idref="one"/></spine></package>',
            "one.xhtml": '<html xmlns="http://www.w3.org/1999/xhtml">'
            f"<body><h1>{escape(title)}</h1><p>{escape(text)}</p></body></html>",
        }
    )


def build_ole_file(stream_names: Sequence[str]) -> bytes:
    """Return the container of older and of encrypted Office files, with up to three empty streams."""
    free, end = 0xFFFFFFFF, 0xFFFFFFFE
    header = b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1" + struct.pack(
        "<16x5H6x10I", 62, 3, 0xFFFE, 9, 6, 0, 1, 1, 0, 4096, end, 0, end, 0, 0
    )
    directory = b""
    for index, name in enumerate(["Root Entry", *sorted(stream_names, key=len)]):
        following = index + 1 if index < len(stream_names) else free
        kind, right, child = (2, following, free) if index else (5, free, following)
        fields = (name.encode("utf-16-le"), 2 * len(name) + 2, kind, 1, free, right, child, end)
        directory += struct.pack("<64sHBB3I36xI8x", *fields)
    allocation = struct.pack("<2I", 0xFFFFFFFD, end)
    return header.ljust(512, b"\xff") + allocation.ljust(512, b"\xff") + directory.ljust(512, b"\0")


def _build_package(main_path: str, main_type: str, members: Mapping[str, str]) -> bytes:
    content_types = (
        f'<Types xmlns="{OOXML}/package/2006/content-types"><Override PartName="/{main_path}" '
        f'ContentType="application/vnd.openxmlformats-officedocument.{main_type}.main+xml"/></Types>'
    )
    relationships = _build_relationships("officeDocument", [main_path])
    return build_zip({"[Content_Types].xml": content_types, "_rels/.rels": relationships, **members})


def _build_relationships(kind: str, targets: Sequence[str]) -> str:
    items = "".join(
        f'<Relationship Id="r{index}" Type="{RELATIONSHIPS}/{kind}" Target="{target}"/>'
        for index, target in enumerate(targets)
    )
    return f'<Relationships xmlns="{OOXML}/package/2006/relationships">{items}</Relationships>'
