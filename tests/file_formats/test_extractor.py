"""Each format gives its text, and a file that cannot be read gives the cause."""

import random

import pytest

from engram.errors import TooLargeError, UnreadableFileError, UnsupportedFormatError
from engram.file_formats.extractor import ExtractedText, TextExtractor
from engram.limits import FILE_BYTES_MAX, FILE_TEXT_BYTES_MAX
from tests.file_formats.samples import (
    PNG,
    build_docx,
    build_epub,
    build_ole_file,
    build_pdf,
    build_pptx,
    build_xlsx,
    build_zip,
)

pytestmark = pytest.mark.slow

PDF = build_pdf(["Cats are allowed."])
DOCX = build_docx(["# Pets", "Cats are allowed."])
NOISE = random.Random(1).randbytes(2000)

DOCUMENTS = {
    "pdf": (PDF, "Cats are allowed.\f"),
    "word": (DOCX, "# Pets\n\nCats are allowed.\n"),
    "powerpoint": (build_pptx([("Pets", "Cats."), ("Rent", "Monthly.")]), "## Pets\n\nCats.\n\n## Rent\n\nMonthly.\n"),
    "excel": (build_xlsx([["Pet", "Fee"], ["Cat", "20"]]), "| Pet | Fee |\n| --- | --- |\n| Cat | 20 |\n"),
    "epub": (build_epub("Pets", "Cats are allowed."), "# Pets\n\nCats are allowed.\n"),
    "rtf": (rb"{\rtf1\ansi Cats in the caf\'e9.\par}", "Cats in the café.\n"),
    "html": (b"<!DOCTYPE html><h1>Pets</h1><p>Cats are allowed.", "# Pets\n\nCats are allowed."),
}


async def extract(name: str, data: bytes) -> ExtractedText:
    return await TextExtractor().extract(name, data)


@pytest.mark.parametrize("file_format", DOCUMENTS)
async def test_a_document_is_known_by_its_content_whatever_its_name(file_format: str) -> None:
    data, text = DOCUMENTS[file_format]

    assert await extract("lease.txt", data) == (text, file_format, {})


async def test_a_form_feed_ends_each_page_of_a_pdf_also_an_empty_one() -> None:
    extracted = await extract("lease.pdf", build_pdf(["Rent is due\nmonthly.", "", "Café", ""]))

    assert extracted.text == "Rent is due\nmonthly.\f\fCafé\f\f"


async def test_a_word_that_a_pdf_hyphenates_is_joined() -> None:
    extracted = await extract("lease.pdf", build_pdf(["Dogs need writ-\nten consent."]))

    assert extracted.text == "Dogs need written consent.\f"


@pytest.mark.parametrize(
    ("name", "data", "cause"),
    [
        ("cut.pdf", PDF[:200], "is damaged"),
        ("cut.docx", DOCX[:400], "is damaged"),
        ("noise.pdf", NOISE, "is damaged"),
        ("locked.pdf", build_pdf(["Cats"], has_password=True), "has a password"),
        ("locked.docx", build_ole_file(["EncryptionInfo", "EncryptedPackage"]), "has a password"),
        ("locked", build_ole_file(["EncryptionInfo", "EncryptedPackage"]), "has a password"),
        ("scan.pdf", build_pdf(["", ""]), "no text: its pages are scanned"),
        ("empty.docx", build_docx([]), "no text"),
        ("empty.txt", b"", "no text"),
        ("blank.txt", b"\xef\xbb\xbf \r\n", "no text"),
        ("app.html", b"<script>start()</script>", "no text"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
async def test_an_unreadable_file_is_refused_with_the_cause(name: str, data: bytes, cause: str) -> None:
    with pytest.raises(UnreadableFileError, match=cause):
        await extract(name, data)


@pytest.mark.parametrize(
    ("name", "data", "description"),
    [
        ("photo.pdf", PNG, "a PNG image"),
        ("notes.zip", build_zip({"notes.txt": "Cats"}), "a ZIP archive"),
        ("mail.msg", build_ole_file(["Properties"]), "an Outlook message"),
        ("noise.txt", NOISE, "binary data"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
async def test_another_format_is_named_beside_the_supported_ones(name: str, data: bytes, description: str) -> None:
    with pytest.raises(UnsupportedFormatError, match=f"looks like {description}.*Markdown, HTML, PDF"):
        await extract(name, data)


@pytest.mark.parametrize("file_format", DOCUMENTS)
async def test_with_the_parsers_off_a_document_is_refused(file_format: str) -> None:
    with pytest.raises(UnsupportedFormatError, match="ENGRAM_FILE_FORMATS=text"):
        await TextExtractor(text_only=True).extract("lease.txt", DOCUMENTS[file_format][0])


async def test_with_the_parsers_off_text_is_read() -> None:
    assert await TextExtractor(text_only=True).extract("a.md", b"# Caf\xe9") == ("# Café", "markdown", {})


async def test_a_text_of_the_largest_size_is_read() -> None:
    assert len((await extract("a.txt", b"a" * FILE_TEXT_BYTES_MAX)).text) == FILE_TEXT_BYTES_MAX


@pytest.mark.parametrize("size_bytes", [FILE_TEXT_BYTES_MAX + 1, FILE_BYTES_MAX, FILE_BYTES_MAX + 1])
async def test_a_larger_text_is_refused(size_bytes: int) -> None:
    with pytest.raises(TooLargeError, match=f" {size_bytes} bytes; the limit is"):
        await extract("a.txt", b"a" * size_bytes)
