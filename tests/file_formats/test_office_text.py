"""Word, RTF, OpenDocument and EPUB texts read as a person sees them."""

import io
import struct
import zipfile

import pytest

from tests.file_formats.office_samples import build_doc, build_odf, build_word, paragraph, read, run, word_table
from tests.file_formats.samples import build_epub, build_zip

RAISED = '<w:vertAlign w:val="superscript"/>'
SYMBOL = '<w:rFonts w:ascii="Symbol" w:hAnsi="Symbol"/>'
STYLES = (
    '<w:style w:styleId="Base"><w:rPr><w:vanish/></w:rPr></w:style>'
    '<w:style w:styleId="Secret"><w:basedOn w:val="Base"/></w:style>'
    f'<w:style w:styleId="Greek"><w:rPr>{SYMBOL}</w:rPr></w:style>'
)
NUMBERING = (
    '<w:abstractNum w:abstractNumId="0">'
    '<w:lvl w:ilvl="0"><w:numFmt w:val="decimal"/><w:lvlText w:val="%1."/></w:lvl>'
    '<w:lvl w:ilvl="1"><w:numFmt w:val="decimal"/><w:lvlText w:val="%1.%2"/></w:lvl>'
    '<w:lvl w:ilvl="2"><w:numFmt w:val="lowerRoman"/><w:lvlText w:val="%3."/></w:lvl></w:abstractNum>'
    '<w:num w:numId="1"><w:abstractNumId w:val="0"/></w:num><w:num w:numId="2"><w:abstractNumId w:val="0"/></w:num>'
    '<w:num w:numId="3"><w:abstractNumId w:val="0"/>'
    '<w:lvlOverride w:ilvl="0"><w:startOverride w:val="1"/></w:lvlOverride></w:num>'
)


def symbol(font: str, code: str) -> str:
    return f'<w:r><w:sym w:font="{font}" w:char="{code}"/></w:r>'


def form_field(data: str) -> str:
    begin = f'<w:r><w:fldChar w:fldCharType="begin"><w:ffData>{data}</w:ffData></w:fldChar></w:r>'
    return begin + '<w:r><w:instrText>FORM</w:instrText></w:r><w:r><w:fldChar w:fldCharType="end"/></w:r>'


def control(properties: str, content: str) -> str:
    return f"<w:sdt><w:sdtPr>{properties}</w:sdtPr><w:sdtContent>{content}</w:sdtContent></w:sdt>"


def item(text: str, level: int = 0, list_id: int = 1, end: str = "") -> str:
    return paragraph(text, properties=f'<w:numPr><w:ilvl w:val="{level}"/><w:numId w:val="{list_id}"/></w:numPr>{end}')


def picture(alt: str) -> str:
    return f'<w:r><w:drawing><wp:docPr descr="{alt}"/></w:drawing></w:r>'


@pytest.mark.parametrize(
    ("runs", "text"),
    [
        (["50 ", symbol("Symbol", "F06D"), "g"], "50 µg"),
        ([run("£ 5 ± 1 m", SYMBOL), "g"], "≤ 5 ± 1 µg"),
        ([run("m", '<w:rStyle w:val="Greek"/>'), "g"], "µg"),
        ([symbol("Wingdings", "F0FC"), symbol("Wingdings 2", "0052"), symbol("Wingdings", "F0A8")], "✓☑☐"),
        (["<w:r><w:noBreakHyphen/></w:r>", "20"], "-20"),
        (["10", run("-", RAISED), run("5", RAISED + "<w:b/>")], "10⁻⁵"),
        (["1", run("st", RAISED), " year", run("a", RAISED)], "1st year^(a)"),
        (["H", run("2", '<w:vertAlign w:val="subscript"/>'), "O"], "H₂O"),
        ([run("90", "<w:strike/>"), run("0", "<w:strike/><w:b/>"), " 950"], "~~900~~ 950"),
        (["1", "<w:r><w:tab/></w:r>", "200"], "1\t200"),
        (
            [
                "<m:oMath><m:sSup><m:e><m:r><m:t>x</m:t></m:r></m:e><m:sup><m:r><m:t>2</m:t></m:r></m:sup></m:sSup></m:oMath>"
            ],
            "$x^{2}$",
        ),
        ([run("six ", "<w:vanish/>"), "three"], "three"),
        ([run("six ", '<w:rStyle w:val="Secret"/>'), "three"], "three"),
        ([run("six", '<w:rStyle w:val="Secret"/><w:vanish w:val="0"/>')], "six"),
        (["<w:del><w:r><w:delText>900</w:delText></w:r></w:del>", f"<w:ins>{run('950')}</w:ins>"], "950"),
        (["# of bedrooms"], "\\# of bedrooms"),
        (["a*b* <i> & x_y_"], "a*b* <i> & x_y_"),
        ([form_field('<w:checkBox><w:default w:val="0"/><w:checked/></w:checkBox>'), "Pets"], "[x] Pets"),
        ([form_field('<w:checkBox><w:default w:val="1"/><w:checked w:val="0"/></w:checkBox>'), "Pets"], "[ ] Pets"),
        (
            [
                "Size: ",
                form_field(
                    '<w:ddList><w:result w:val="1"/><w:listEntry w:val="S"/><w:listEntry w:val="M"/></w:ddList>'
                ),
            ],
            "Size: M",
        ),
        ([control('<w14:checkbox><w14:checked w14:val="1"/></w14:checkbox>', run("☒")), "Pets"], "[x] Pets"),
        (["Name: ", control("<w:showingPlcHdr/>", run("Your name", '<w:rStyle w:val="PlaceholderText"/>'))], "Name:"),
        (["Rent: ", control("<w:showingPlcHdr/>", run("$0.00"))], "Rent: [placeholder: $0.00]"),
        (["Name: ", control("", run("Ann"))], "Name: Ann"),
    ],
)
def test_a_paragraph_of_word_reads_as_it_is_shown(runs: list[str], text: str) -> None:
    assert read(build_word(paragraph(*runs), styles=STYLES)) == (text, {})


def test_what_word_shows_and_is_no_text_is_counted() -> None:
    runs = [
        symbol("Marlett", "F061"),
        picture("A red door"),
        picture("C:\\door.png"),
        picture("data:image/png;base64,AA"),
    ]

    assert read(build_word(paragraph(*runs), "<w:altChunk/>")) == (
        "\ufffd [picture: A red door]",
        {"unknown_symbols": 1, "pictures": 3, "unsupported_parts": 1},
    )


def test_clauses_keep_their_numbers_and_their_depth() -> None:
    deleted = item("<w:del><w:r><w:delText>Gone</w:delText></w:r></w:del>", end="<w:rPr><w:del/></w:rPr>")
    blocks = [item("A"), item("B", 1), item("C", 2), deleted, item("D", list_id=2), item("E", list_id=3), item("F")]

    assert read(build_word(*blocks, numbering=NUMBERING))[0] == "1. A\n  1.1 B\n    i. C\n2. D\n1. E\n2. F"


def test_notes_are_numbered_in_the_order_of_their_marks() -> None:
    marks = ['<w:r><w:endnoteReference w:id="7"/></w:r>', '<w:r><w:footnoteReference w:id="7"/></w:r>']
    footnote, endnote = (f'<w:{kind} w:id="7">{paragraph(kind)}</w:{kind}>' for kind in ("footnote", "endnote"))

    text, _ = read(build_word(paragraph("Theft", *marks), footnotes=footnote, endnotes=endnote))

    assert text == "Theft[^1][^2]\n\n[^1]: endnote\n\n[^2]: footnote"


def test_a_header_is_read_once_without_its_page_number_and_only_if_it_is_shown() -> None:
    section = '<w:sectPr><w:headerReference r:id="header"/><w:footerReference w:type="first" r:id="footer"/></w:sectPr>'
    header = paragraph("Offer 17 Page ", f'<w:fldSimple w:instr="PAGE">{run("3")}</w:fldSimple>')

    text, _ = read(build_word(paragraph("Rent", properties=section), section, header=header, footer=paragraph("Old")))

    assert text == "Offer 17\n\nRent"


def test_a_text_box_follows_the_sentence_that_it_is_anchored_in() -> None:
    box = f"<w:r><w:pict><w:txbxContent>{paragraph('Box')}</w:txbxContent></w:pict></w:r>"

    assert read(build_word(paragraph("The rent ", box, "is 900.")))[0] == "The rent is 900.\n\nBox"


def test_short_bold_lines_above_text_are_headings() -> None:
    lines = [paragraph(run(text, "<w:b/>")) for text in ("Adults", "Dose", "Total: 5", "Ann")]

    text, _ = read(build_word(*lines[:2], paragraph("400 mg"), *lines[2:]))

    assert text == "# Adults\n\n## Dose\n\n400 mg\n\nTotal: 5\n\nAnn"


def test_a_bold_clause_above_others_is_their_heading() -> None:
    blocks = [item(run("Rent", "<w:b/>")), item("It is due monthly.", 1)]

    assert read(build_word(*blocks, numbering=NUMBERING))[0] == "# 1. Rent\n\n  1.1 It is due monthly."


def test_rows_in_a_content_control_are_read_and_deleted_ones_are_not() -> None:
    table = (
        word_table(["Item", "Price"], ["Tea", "3"], ["Gin", "9"]).replace("</w:tr><w:tr>", "</w:tr>@<w:tr>").split("@")
    )
    deleted = table[2].replace("<w:tr>", "<w:tr><w:trPr><w:del/></w:trPr>")

    assert (
        read(build_word(table[0], control("", table[1]), deleted))[0] == "| Item | Price |\n| --- | --- |\n| Tea | 3 |"
    )


def test_other_prefixes_of_namespaces_make_no_difference() -> None:
    namespace = "http://schemas.openxmlformats.org/wordprocessingml/2006/main"
    body = paragraph("10", run("5", RAISED)).replace("w:", "ns0:")
    document = f'<ns0:document xmlns:ns0="{namespace}"><ns0:body>{body}</ns0:body></ns0:document>'

    assert read(build_zip({"word/document.xml": document})) == ("10⁵", {})


def test_a_damaged_document_is_read_as_far_as_possible_and_reported() -> None:
    assert read(build_word("<w:p>" + run("Rent"))) == ("Rent", {"unsupported_parts": 1})


@pytest.mark.parametrize(
    ("body", "text"),
    [
        (rb"{\deleted\revauthdel1 900}{\revised 950}", "950"),
        (rb"a\v b\'e9\u8364?\tab\par\v0 c{\v d\plain e}", "ace"),
        (rb"a{\v b{\footnote\plain note}}", "a"),
        (rb"50 {\f1 m}g {\f1\'a3} {\f2\u-3844\'fc}", "50 µg ≤ ✓"),
        (rb'50 {\field{\*\fldinst SYMBOL 109 \\f "Symbol" \\s 10}{\fldrslt\f1\fs20}}g', "50 µg"),
        (rb"10{\super \_}{\super\b 5} H\sub 2\nosupersub O {\strike 9}", "10⁻⁵ H₂O ~~9~~"),
        (rb"Theft{\super\chftn{\footnote Not at 22:00}}", "Theft[^1]\n\n[^1]: Not at 22:00"),
        (rb"{\header Offer {\field{\*\fldinst PAGE}{\fldrslt 2}}\par}{\headerf Offer\par}Rent", "Offer\n\nRent"),
        (rb"{\field{\*\fldinst FORMCHECKBOX {\*\formfield{\fftype1\ffres25\ffdefres1}}}{\fldrslt}}Pets", "[x] Pets"),
        (rb"{\field{\*\fldinst FORMCHECKBOX {\*\formfield{\fftype1\ffres0\ffdefres1}}}{\fldrslt}}Pets", "[ ] Pets"),
        (rb"{\field{\*\fldinst {\*\formfield{\fftype2\ffres1{\*\ffl S}{\*\ffl M}}}}{\fldrslt M}}", "M"),
        (rb"{\listtext 7.2\tab}\ls1 Rent", "7.2 Rent"),
        (rb"Rent 9{\shp{\*\shpinst{\sp{\sn a}{\sv 1}}{\shptxt\pard 10{\super 5}\par}}}00", "Rent 900\n\n10⁵"),
        (rb"a{\pict\bin3 }{\}b", "ab"),
    ],
)
def test_rtf_reads_as_it_is_shown(body: bytes, text: str) -> None:
    fonts = rb"{\fonttbl{\f0 Arial;}{\f1\froman\fcharset2{\*\panose 0505}Symbol;}{\f2\fnil Wingdings;}}"

    assert read(rb"{\rtf1\ansi" + fonts + body + rb"\par}")[0] == text


@pytest.mark.parametrize(
    ("properties", "text"),
    [
        (b"\x00\x08\x01", "10 g"),  # deleted
        (b"\x3c\x08\x81", "10 g"),  # hidden
        (b"\x48\x2a\x01", "10^(m) g"),
        (b"\x4f\x4a\x01\x00", "10µ g"),
        (b"\x09\x6a\x01\x00\xb1\xf0", "10± g"),
        (b"\x37\x08\x01", "10~~m~~ g"),
    ],
)
def test_the_older_format_of_word_reads_as_it_is_shown_and_keeps_its_notes(properties: bytes, text: str) -> None:
    data = build_doc([("10", b""), ("m", properties), (" g\2.\r", b"")], footnote="Note\r")

    assert read(data) == (f"{text}[^1].\n\n[^1]: Note", {})


@pytest.mark.parametrize(("result", "box"), [(0, "[ ]"), (1, "[x]"), (25, "[x]")])
def test_a_box_in_the_older_format_of_word_shows_its_state_or_else_its_default(result: int, box: str) -> None:
    runs = [("\x13 FORMCHECKBOX ", b""), ("\x01", b"\x06\x08\x01"), ("\x15Pets\r", b"")]

    assert read(build_doc(runs, data=struct.pack("<72xH8xH", 1 | result << 2, 1)))[0] == f"{box} Pets"


ODF_STYLES = "".join(
    f'<style:style style:name="{name}" style:family="text" {parent}><style:text-properties {properties}/></style:style>'
    for name, parent, properties in [
        ("Up", "", 'style:text-position="33% 58%"'),
        ("Down", "", 'style:text-position="sub 58%"'),
        ("Level", "", 'style:text-position="0% 100%"'),
        ("Greek", "", 'style:font-name="Symbol"'),
        ("Base", "", 'text:display="none"'),
        ("Secret", 'style:parent-style-name="Base"', ""),
    ]
)
ODF_FORM = (
    '<office:forms><form:form><form:checkbox form:id="a" form:label="Pets" form:current-state="checked"/>'
    '<form:text form:id="b" form:value="0" form:current-value="900"/><form:listbox form:id="c"><form:option form:label="S"/>'
    '<form:option form:label="M" form:current-selected="true"/></form:listbox></form:form></office:forms>'
)


def span(style: str, text: str) -> str:
    return f'<text:span text:style-name="{style}">{text}</text:span>'


@pytest.mark.parametrize(
    ("content", "text", "unread"),
    [
        (f"10{span('Up', '5')} H{span('Down', '2')}{span('Level', 'O')} {span('Greek', 'm')}g", "10⁵ H₂O µg", {}),
        (f"a{span('Secret', 'b<text:s/>c')}d", "ad", {}),
        ("9<office:annotation><text:p>Check</text:p></office:annotation>00", "900", {"unsupported_parts": 1}),
        ("9<draw:custom-shape><text:p>1</text:p></draw:custom-shape>00", "900\n\n1", {}),
        ("a<draw:frame><draw:object-ole/></draw:frame>", "a", {"embedded_objects": 1}),
        (
            '<draw:control draw:control="a"/>Rent:<draw:control draw:control="b"/>Size:<draw:control draw:control="c"/>',
            "[x] Pets Rent: 900 Size: M",
            {},
        ),
    ],
)
def test_opendocument_reads_as_it_is_shown(content: str, text: str, unread: dict[str, int]) -> None:
    assert read(build_odf("text", f"{ODF_FORM}<text:p>{content}</text:p>", ODF_STYLES)) == (text, unread)


def test_a_clause_of_opendocument_keeps_its_number_after_a_remark() -> None:
    levels = "".join(
        f'<text:list-level-style-number text:level="{n}" style:num-format="1" text:display-levels="{n}"/>'
        for n in (1, 2)
    )
    inner = "<text:list><text:list-item><text:p>B</text:p></text:list-item></text:list>"
    body = (
        f'<text:list text:style-name="L"><text:list-item><text:p>A</text:p>{inner}</text:list-item></text:list>'
        '<text:p>Remark</text:p><text:list text:style-name="L" text:continue-numbering="true">'
        f"<text:list-item>{inner}</text:list-item><text:list-item><text:p>C</text:p>{inner}</text:list-item></text:list>"
    )
    pages = '<style:master-page style:name="Standard"><style:footer><text:p>Lease</text:p></style:footer></style:master-page>'

    text, _ = read(build_odf("text", body, f'<text:list-style style:name="L">{levels}</text:list-style>', pages))

    assert text == "Lease\n\n1 A\n  1.1 B\n\nRemark\n\n  1.2 B\n2 C\n  2.1 B"


def test_an_e_book_keeps_raised_digits() -> None:
    with zipfile.ZipFile(io.BytesIO(build_epub("Germs", "TEXT"))) as book:
        parts = {name: book.read(name).decode().replace("TEXT", "10<sup>5</sup> per l") for name in book.namelist()}

    assert read(build_zip(parts))[0] == "# Germs\n\n10⁵ per l"
