"""Each slide has its own heading, and its values read as they are shown."""

import struct

from tests.file_formats.office_samples import build_odf, build_ppt, build_slides, read, record, shape

SLIDES = ("## Prices\n\nTea\n\n## Slide 3\n\n10⁵", {"hidden_parts": 1})


def old_text(text: str, kind: int = 4) -> bytes:
    return record(0xF9F, struct.pack("<I", kind)) + record(0xFA8, text.encode())


def test_a_slide_begins_with_its_title_or_its_number_and_a_hidden_one_is_counted() -> None:
    raised = shape('<a:r><a:t>10</a:t></a:r><a:r><a:rPr baseline="30000"/><a:t>5</a:t></a:r>')

    assert read(build_slides(shape("Tea") + shape("Prices", "title"), shape("Secret"), raised, hidden=[2])) == SLIDES


def test_the_older_format_of_powerpoint_reads_alike() -> None:
    style = record(0xFA1, struct.pack("<I6xI4xIIh", 4, 2, 2, 1 << 19, 30))

    assert (
        read(
            build_ppt(old_text("Tea") + old_text("Prices", 0), old_text("Secret"), old_text("105") + style, hidden=[2])
        )
        == SLIDES
    )


def test_opendocument_reads_alike() -> None:
    def frame(text: str, kind: str = "") -> str:
        return f'<draw:frame presentation:class="{kind}"><draw:text-box><text:p>{text}</text:p></draw:text-box></draw:frame>'

    pages = [("", frame("Tea") + frame("Prices", "title")), ("Off", frame("Secret")), ("", frame("10⁵"))]
    body = "".join(f'<draw:page draw:style-name="{style}">{frames}</draw:page>' for style, frames in pages)
    style = '<style:style style:name="Off" style:family="drawing-page"><style:drawing-page-properties presentation:visibility="hidden"/></style:style>'

    assert read(build_odf("presentation", body, style)) == SLIDES


def test_the_font_for_symbols_applies_only_to_their_private_codes() -> None:
    runs = '<a:r><a:rPr><a:sym typeface="Symbol"/></a:rPr><a:t>5 \uf06dg</a:t></a:r>'

    assert read(build_slides(shape(runs))) == ("## Slide 1\n\n5 µg", {})


def test_a_table_in_the_older_format_keeps_its_columns() -> None:
    cells = [(0, 0, "Item"), (1, 0, "Net"), (2, 0, "Gross"), (2, 1, "3"), (0, 1, "Tea")]
    shapes = [record(0xF122, b"\x9f\x03\1\0\0\0", 1 << 4)]
    shapes += [
        record(0xF00F, struct.pack("<4i", 9 * x, 9 * y, 9 * x + 9, 9 * y + 9)) + old_text(text) for x, y, text in cells
    ]

    text, _ = read(build_ppt(record(0xF003, b"".join(record(0xF004, each, 0xF) for each in shapes), 0xF)))

    assert text == "## Slide 1\n\n| Item | Net | Gross |\n| --- | --- | --- |\n| Tea |  | 3 |"


def test_the_values_of_a_chart_keep_their_categories_and_one_without_any_is_counted() -> None:
    def points(values: dict[int, str]) -> str:
        return "".join(f'<c:pt idx="{index}"><c:v>{value}</c:v></c:pt>' for index, value in values.items())

    frame = '<p:graphicFrame><c:chart r:id="chart"/></p:graphicFrame>'
    series = (
        f"<c:ser><c:tx><c:v>Share</c:v></c:tx><c:cat>{points({0: 'April', 1: 'May', 2: 'June'})}</c:cat>"
        f"<c:val><c:formatCode>0%</c:formatCode>{points({0: '0.5', 2: '0.07'})}</c:val></c:ser>"
    )

    assert read(build_slides(frame, chart=series))[0].endswith(
        "|  | Share |\n| --- | --- |\n| April | 50% |\n| May |  |\n| June | 7% |"
    )
    assert read(build_slides(frame, chart="<c:ser/>"))[1] == {"charts": 1}


def test_the_text_above_a_table_comes_before_it_whenever_it_was_drawn() -> None:
    def place(left: int) -> tuple[str, str]:
        return (
            f'<a:off x="{left}" y="0"/><a:ext cx="90" cy="10"/>',
            f'<a:off x="{left}" y="20"/><a:ext cx="90" cy="50"/>',
        )

    tables, labels = "", ""
    for left, year in ((0, "2024"), (100, "2025")):
        above, below = place(left)
        cell = f"<a:tc><a:txBody><a:p><a:r><a:t>Sales {left}</a:t></a:r></a:p></a:txBody></a:tc>"
        table = f'<a:graphicData uri="http://schemas.openxmlformats.org/drawingml/2006/table"><a:tbl><a:tr>{cell}</a:tr></a:tbl></a:graphicData>'
        tables += f"<p:graphicFrame><p:xfrm>{below}</p:xfrm><a:graphic>{table}</a:graphic></p:graphicFrame>"
        labels += shape(year).replace("<p:spPr/>", f"<p:spPr><a:xfrm>{above}</a:xfrm></p:spPr>")

    assert read(build_slides(tables + labels))[0].split("\n\n")[1:] == ["2024", "Sales 0", "2025", "Sales 100"]
