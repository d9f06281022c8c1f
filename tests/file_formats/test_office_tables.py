"""Values of sheets and tables keep their sign, their column and the name of that column."""

import struct

import pytest

from tests.file_formats.office_samples import (
    SHEET,
    biff,
    build_odf,
    build_word,
    build_workbook,
    build_xls,
    paragraph,
    read,
    run,
    sheet,
    word_table,
)


def shorten(text: str) -> list[str]:
    """Return the lines without rules, with commas between the cells, and with "!" before a header."""
    lines = [line for line in text.split("\n") if line]
    return [
        "!" * following.startswith("| ---") + (line[2:-2].replace(" | ", ",") if line[0] == "|" else line)
        for line, following in zip(lines, [*lines[1:], ""], strict=True)
        if not line.startswith("| ---")
    ]


def read_sheet(xml: str, **options: str) -> tuple[list[str], dict[str, int]]:
    text, unread = read(build_workbook({"Sheet1": xml}, **options))
    return shorten(text), unread


def merges(*ranges: str) -> str:
    return "<mergeCells>" + "".join(f'<mergeCell ref="{each}"/>' for each in ranges) + "</mergeCells>"


@pytest.mark.parametrize(
    ("code", "value", "text"),
    [
        ("0.00;[Red]0.00", -420, "-420.00"),
        ("0.00;[Red]0.00", 420, "420.00"),
        ('"$"#,##0_);[Red]"$"#,##0', -1420, "-$1,420"),
        ("[Blue]General;[Red]General", -4, "-4"),
        ("0;[Red]\\-0", -4, "-4"),
        ("0_);[Red](0)", -4, "(4)"),
        ('0 "CR";0 "DR"', -4, "4 DR"),
        ("[>9]0;[Red]0", -4, "-4"),
        ("0.0%", 0.075, "7.5%"),
        ("#,##0.00 €", 1234.5, "1,234.50 €"),
        ("yyyy年m月d日", 45000, "2023-03-15"),
        ("[$-407]dd.mm.yyyy", 45000, "2023-03-15"),
    ],
)
def test_a_number_reads_as_its_format_shows_it_and_keeps_its_sign(code: str, value: float, text: str) -> None:
    assert read_sheet(sheet([value]), code=code) == ([text], {})


@pytest.mark.parametrize(
    ("font", "cell", "text"),
    [
        ("<strike/>", 12, "~~12~~"),
        ('<name val="Wingdings"/>', ' s="1" t="str"><v>ü</v>', "✓"),
        ("", ' t="s"><v>0</v>', "10⁵ l"),
    ],
)
def test_the_font_of_a_cell_or_of_its_parts_counts(font: str, cell: str | int, text: str) -> None:
    runs = '<r><t>10</t></r><r><rPr><vertAlign val="superscript"/></rPr><t>5</t></r><r><rPr><b/></rPr><t> l</t></r>'

    assert read_sheet(sheet([cell]), font=font, sharedStrings=f"<sst {SHEET}><si>{runs}</si></sst>")[0] == [text]


def test_filtered_rows_are_read_and_other_hidden_parts_are_counted() -> None:
    rows = [["Name", "Sum", "Cost"], ["Alder", 1, 7], ["Birch", 2, 8], ["Secret", 3, 9]]
    column = '<cols><col min="3" max="3" hidden="1"/></cols>'
    xml = sheet(*rows, hidden=[3, 4], before=column, after='<autoFilter ref="A1:C3"><filterColumn/></autoFilter>')

    text, unread = read(build_workbook({"Invoices": xml, "_Old": xml}))

    assert (shorten(text), unread) == (["## Invoices", "!Name,Sum", "Alder,1", "Birch,2"], {"hidden_parts": 3})


def test_formulas_without_a_value_are_counted() -> None:
    cells = ["<f>1+1</f>", "<f>1+1</f><v/>", '<f t="shared" si="0"/>', "<f>1+1</f><v>2</v>", ' t="str"><f>""</f><v/>']

    assert read_sheet(sheet(cells)) == (["2"], {"formulas_without_value": 3})


def test_zeros_that_only_stand_in_for_the_results_of_formulas_are_not_read() -> None:
    workbook = f'<workbook {SHEET}><sheets><sheet name="Sheet1" r:id="worksheet0"/></sheets><calcPr fullCalcOnLoad="1"/></workbook>'

    assert read_sheet(sheet(["Total", "<f>1+1</f><v>0</v>"]), workbook=workbook) == (
        ["Total"],
        {"formulas_without_value": 1},
    )


@pytest.mark.parametrize(
    ("rows", "merged", "lines"),
    [
        ([["Prices"], ["Item", "Net", "Gross"], ["Tea", "", 3]], ["A1:C1"], ["Prices", "!Item,Net,Gross", "Tea,,3"]),
        (
            [["Item", "2024", "", "2025"], ["", "Plan", "Real", "Plan"], ["Tea", 1, 2, 3]],
            ["A1:A2", "B1:C1"],
            ["!Item,2024 Plan,2024 Real,2025 Plan", "Tea,1,2,3"],
        ),
        (
            [["", "North", "", "South"], ["Item", "Q1", "Q2", "Q1", "Q2"], ["Tea", 1, 2, 3, 4]],
            [],
            ["!Item,North Q1,North Q2,South Q1,South Q2", "Tea,1,2,3,4"],
        ),
        (
            [["Zone", "City", "Fee"], ["A", "Rome", 5], ["", "Bari", ""]],
            ["A2:A3", "C2:C3"],
            ["!Zone,City,Fee", "A,Rome,5", "A,Bari,5"],
        ),
        (
            [["Item", "Price"], ["Tea", 3], [], ["Staff"], ["Name", "Age"], ["Ann", 30]],
            [],
            ["!Item,Price", "Tea,3", "Staff", "!Name,Age", "Ann,30"],
        ),
        (
            [["", 2024, 2025], [], ["Costs"], ["Rent", 5, 6], [], ["Total", 5, 6]],
            [],
            ["!,2024,2025", "Costs,,", "Rent,5,6", "Total,5,6"],
        ),
        (
            [["Item", "Net", "Gross"], ["Tea", 1, 2], ["Name", "Age", "Size"], ["Ann", 30, 170]],
            [],
            ["!Item,Net,Gross", "Tea,1,2", "!Name,Age,Size", "Ann,30,170"],
        ),
        (
            [["Item", "Net", "Gross"], ["Tea", 1, 2], [], ["Gin", "n/a", "n/a"], ["Rum", 3, 4]],
            [],
            ["!Item,Net,Gross", "Tea,1,2", "Gin,n/a,n/a", "Rum,3,4"],
        ),
        ([["Tenant", "Ann"], ["City", "Rome"], ["Rent", 900]], [], ["!,", "Tenant,Ann", "City,Rome", "Rent,900"]),
        ([["Loan", 9], [], ["Rate", 5]], [], ["!,", "Loan,9", "Rate,5"]),
        ([[5, 5], [6, 7]], [], ["!,", "5,5", "6,7"]),
        (
            [["Invoice:", 17], ["Item", "Count", "Price"], ["Tea", 2, 3]],
            [],
            ["!,", "Invoice:,17", "!Item,Count,Price", "Tea,2,3"],
        ),
        ([["Item", "1-9", "10+"], ["Tea", 3, 2]], [], ["!Item,1-9,10+", "Tea,3,2"]),
        (
            [
                ["Income", "Sum"],
                ["Wages", 9],
                ["Rents", 8, "", "Cost", "Sum"],
                ["", "", "", "Food", 4],
                ["", "", "", "Fuel", 3],
            ],
            [],
            ["!Income,Sum", "Wages,9", "Rents,8", "!Cost,Sum", "Food,4", "Fuel,3"],
        ),
    ],
)
def test_the_tables_of_a_sheet_get_their_own_headers(rows: list[list], merged: list[str], lines: list[str]) -> None:
    assert read_sheet(sheet(*rows, after=merges(*merged)))[0] == lines


@pytest.mark.slow
def test_a_long_sheet_reads_as_a_short_one() -> None:
    rows = [["Title"], ["Name", "Sum", "Note"], *[["a | *b* \\ &amp; x<br>", -4, ""]] * 3000]
    options = {"code": "0;[Red]0", "font": "<strike/>"}

    short, long = (read_sheet(sheet(*each), **options)[0] for each in (rows[:4], rows))

    assert long == short[:2] + short[2:3] * 3000


def test_the_older_format_of_excel_keeps_signs_raised_digits_and_filtered_rows() -> None:
    strings = biff(0xFC, struct.pack("<2IHBH2s", 1, 1, 3, 8, 1, b"10")) + biff(
        0x3C, b"\x015\0" + struct.pack("<2H", 2, 1)
    )
    cells = (
        biff(0x208, struct.pack("<12xB3x", 0x20))
        + biff(0xFD, bytes(10))
        + biff(0x203, struct.pack("<3Hd", 0, 1, 0, -4))
    )

    filtered, hidden = (
        read(build_xls(each + cells, code="0;[Red]0", strings=strings)) for each in (biff(0x9B, b""), b"")
    )

    assert (shorten(filtered[0]), filtered[1]) == (["## Profit", "!,", "10⁵,-4"], {})
    assert hidden == ("", {"hidden_parts": 1})


def test_a_sheet_of_opendocument_keeps_signs_and_filtered_rows_and_counts_the_rest() -> None:
    def row(visibility: str, *texts: str, value: int = 0) -> str:
        cells = "".join(
            f'<table:table-cell office:value="{value}"><text:p>{each}</text:p></table:table-cell>' for each in texts
        )
        return f'<table:table-row table:visibility="{visibility}">{cells}<table:table-cell table:formula="of:=1"/></table:table-row>'

    columns = '<table:table-column table:number-columns-repeated="2"/><table:table-column table:visibility="collapse"/>'
    rows = (
        row("visible", "Month", "Sum", "Cost") + row("collapse", "May", "1") + row("filter", "June", "420", value=-420)
    )

    text, unread = read(build_odf("spreadsheet", f'<table:table table:name="Profit">{columns}{rows}</table:table>'))

    assert shorten(text) == ["## Profit", "!Month,Sum", "June,-420"]
    assert unread == {"hidden_parts": 2, "formulas_without_value": 3}


def bold(*texts: str) -> list[str]:
    return [paragraph(run(text, "<w:b/>")) for text in texts]


@pytest.mark.parametrize(
    ("table", "lines"),
    [
        (word_table(bold("Term", "Meaning"), ["Flat", "The rooms"]), ["!Term,Meaning", "Flat,The rooms"]),
        (word_table(bold("Copies", "100", "250"), ["A4", "9", "19"]), ["!Copies,100,250", "A4,9,19"]),
        (word_table([*bold("Tenant"), "Ann"], [*bold("Rent"), "900"]), ["!,", "Tenant,Ann", "Rent,900"]),
        (
            word_table(["Item", "Price"], [paragraph("Tea") + paragraph("Gin"), paragraph("3") + paragraph("9")]),
            ["!Item,Price", "Tea,3", "Gin,9"],
        ),
        (
            word_table(["Fee:", paragraph("1") + paragraph("200")], ["Day:", "Monday"]),
            ["!,", "Fee:,1; 200", "Day:,Monday"],
        ),
        (
            word_table([paragraph("Prices") + word_table(["Item", "Net"], ["Tea", "3"]), "Aside"]),
            ["Prices", "!Item,Net", "Tea,3", "Aside"],
        ),
        (
            word_table(["Item", "Sizes"], ["Tea", word_table(["S", "3"], ["M", "4"])]),
            ["!,", "Item,Sizes", "Tea,S / 3; M / 4;"],
        ),
    ],
)
def test_a_table_of_word_reads_by_its_form(table: str, lines: list[str]) -> None:
    assert shorten(read(build_word(table))[0]) == lines
