"""Builds PDFs from text and rules at given positions, and reads them as the child process does."""

from collections.abc import Sequence

from engram.file_formats.parsers.pdf import parse
from engram.file_formats.plain_text import clean_text

FONTS = {"R": "Helvetica", "B": "Helvetica-Bold", "M": "Courier", "S": "Symbol", "Z": "ZapfDingbats", "W": "Wingdings"}
"""In one more font, H, the letters a, b and c are Hebrew. A and P have the names of fonts for mathematics."""
_GLYPHS = {"D": "600 0 50 230 550 280 d1 50 230 500 50 re f", "U": "600 0 50 0 550 500 d1 50 0 500 500 re f"}
"""Fonts in which only "2" has a Unicode mapping. Each character of D is a dash, and each of U a block."""
PROSE = [
    "the tenant shall keep the flat in",
    "good order and report any damage",
    "to the landlord without any delay",
    "and pay for all the smaller repairs",
    "that are needed during the lease",
]


def at(x: float, y: float, text: str, font: str = "R", size: float = 10) -> str:
    return f"BT /{font} {size} Tf {x} {y} Td <{text.encode('cp1252').hex()}> Tj ET\n"


def aligned(x: float, y: float, text: str, alignment: str, font: str = "R") -> str:
    """Return text that begins ("<"), ends (">") or has its middle ("^") at x. The width is exact for digits."""
    width = sum(2.78 if each in ",. il" else 5.56 for each in text)
    return at(x - width * {"<": 0, "^": 0.5, ">": 1}[alignment], y, text, font)


def lines(x: float, y: float, texts: Sequence[str], size: float = 10) -> str:
    return "".join(at(x, y - 1.2 * size * index, text, size=size) for index, text in enumerate(texts))


def flow(y: float, *runs: str | tuple[str, str] | tuple[str, float]) -> str:
    """Return one line. A run is a text, a text with its font, or a small text with how far it is raised."""
    operators = ""
    for run in runs:
        text, style = (run, "R") if isinstance(run, str) else run
        font = f"/{style} 10 Tf 0 Ts" if isinstance(style, str) else f"/R 6.5 Tf {style} Ts"
        operators += f"{font} <{text.encode('cp1252').hex()}> Tj "
    return f"BT 50 {y} Td {operators} 0 Ts ET\n"


def table(
    rows: Sequence[Sequence[str]],
    xs: Sequence[float] = (50, 200, 300, 400, 500),
    top: float = 700,
    alignment: str = "<",
) -> str:
    """Return rows that are 14 points apart. The first column is always left-aligned."""
    return "".join(
        aligned(xs[column], top - 14 * index, cell, alignment if column else "<")
        for index, row in enumerate(rows)
        for column, cell in enumerate(row)
        if cell
    )


def rule(x0: float, y0: float, x1: float, y1: float) -> str:
    return f"{x0} {y0} m {x1} {y1} l S\n"


def grid(xs: Sequence[float], ys: Sequence[float]) -> str:
    return "".join([*(rule(x, ys[0], x, ys[-1]) for x in xs), *(rule(xs[0], y, xs[-1], y) for y in ys)])


def picture(width: float, height: float) -> str:
    return f"q {width} 0 0 {height} 0 0 cm BI /W 1 /H 1 /CS /G /BPC 8 ID x EI Q\n"


def text_field(x: float, y: float, value: str, entries: str = "", width: float = 100) -> str:
    return f"/Subtype/Widget/FT/Tx/T(f{x}-{y})/V({value})/Rect[{x} {y - 3} {x + width} {y + 10}]{entries}"


def checkbox(x: float, y: float, state: str, entries: str = "") -> str:
    return f"/Subtype/Widget/FT/Btn/T(c{x}-{y})/V/{state}/AS/{state}/Rect[{x} {y - 1} {x + 10} {y + 9}]{entries}"


def build_pages(
    *contents: str, annotations: Sequence[str] = (), page: str = "", catalog: str = "", form: str | None = ""
) -> bytes:
    """Return a PDF. The first page is object 3, and has the annotations. With `form=None` no form lists them."""
    first = 3 + 2 * len(contents)
    references = " ".join(f"{first + index} 0 R" for index in range(len(annotations)))
    kids = " ".join(f"{3 + 2 * index} 0 R" for index in range(len(contents)))
    fonts = "".join(
        f"/{key}<</Type/Font/Subtype/Type1/BaseFont/{name}{'/Encoding/WinAnsiEncoding' * (key not in 'SZ')}>>"
        for key, name in FONTS.items()
    )
    fonts += "/H<</Type/Font/Subtype/Type1/BaseFont/Courier/Encoding<</Differences[97/uni05D0/uni05D1/uni05D2]>>>>"
    fonts += "".join(
        f"/{key}<</Type/Font/Subtype/Type3/FontBBox[0 0 1000 1000]/FontMatrix[.001 0 0 .001 0 0]/FirstChar 0/LastChar 255"
        f"/Widths[{'600 ' * 256}]/Encoding<</Differences[0{'/g' * 50}/two{'/g' * 205}]>>/CharProcs<</g {number} 0 R/two {number} 0 R>>>>"
        for number, key in enumerate(_GLYPHS, first + len(annotations))
    )
    fonts += "/A<</Type/Font/Subtype/Type1/BaseFont/AdvP4C4E74/Encoding/WinAnsiEncoding>>"
    fonts += "/P<</Type/Font/Subtype/Type1/BaseFont/MathematicalPi-One/Encoding/WinAnsiEncoding>>"
    if form or (annotations and form is not None):
        catalog += f"/AcroForm<</Fields[{references}]{form}>>"
    objects = [
        f"<</Type/Catalog/Pages 2 0 R{catalog}>>",
        f"<</Type/Pages/Kids[{kids}]/Count {len(contents)}/MediaBox[0 0 595 842]/Resources<</Font<<{fonts}>>>>>>",
    ]
    for index, content in enumerate(contents):
        objects += [
            f"<</Type/Page/Parent 2 0 R/Contents {4 + 2 * index} 0 R/Annots[{references * (not index)}]{page}>>",
            f"<</Length {len(content)}>>\nstream\n{content}\nendstream",
        ]
    objects += [f"<</Type/Annot{each}>>" for each in annotations]
    objects += [f"<</Length {len(each)}>>\nstream\n{each}\nendstream" for each in _GLYPHS.values()]
    parts, offsets, size = ["%PDF-1.7\n"], [], 9
    for number, content in enumerate(objects, start=1):
        offsets.append(f"{size:010} 00000 n \n")
        parts.append(f"{number} 0 obj\n{content}\nendobj\n")
        size += len(parts[-1])
    trailer = f"trailer\n<</Size {len(objects) + 1}/Root 1 0 R>>\nstartxref\n{size}\n%%EOF\n"
    return "".join([*parts, f"xref\n0 {len(objects) + 1}\n0000000000 65535 f \n", *offsets, trailer]).encode()


def read_pages(data: bytes) -> list[str]:
    return [clean_text([page], 10**7) for page in parse(data, ".pdf").parts]


def read(content: str, *annotations: str) -> str:
    return read_pages(build_pages(content, annotations=annotations))[0]


def read_rows(text: str) -> list[list[str]]:
    """Return the rows of all tables, with their headers."""
    rows = [line for line in text.splitlines() if line.startswith("| ") and not line.startswith("| ---")]
    return [[cell.strip() for cell in row[1:-1].split("|")] for row in rows]


def count_unread(data: bytes) -> dict[str, int]:
    parsed = parse(data, ".pdf")
    list(parsed.parts)
    return {kind: count for kind, count in parsed.unread.items() if count}


def square(x: float, y: float) -> str:
    return f"{x} {y - 1} 9 9 re S\n"
