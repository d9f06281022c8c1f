"""The content tells the format; the name decides only what the content leaves open."""

import pytest

from engram.errors import UnreadableFileError
from engram.file_formats.detection import detect_format


@pytest.mark.parametrize(
    ("name", "data", "expected"),
    [
        ("main.py", b"print('<html>')", "text"),
        ("fees.csv", b"pet,fee\ncat,20", "text"),
        ("fees.json", b'{"cat": 20}', "text"),
        ("pom.xml", b'<?xml version="1.0"?><project/>', "text"),
        ("LICENSE", b"MZ and PK are initials", "text"),
        ("notes.doc", b"Cats are allowed.", "text"),
        ("new.docx", b"\r\n", "text"),
        ("formats.txt", b"A PDF begins with %PDF-1.7", "text"),
        ("lease", b"\r\n%PDF-1.7", "pdf"),
        ("lease.pdf", b"Content-Type: application/pdf\r\n\r\n%PDF-1.7", "pdf"),
        ("docs/README.MD", b'<p align="center">Cats</p>\n\n# Pets', "markdown"),
        ("README.md", b"<html>\n\n# Pets", "markdown"),
        ("README.md", b"<!DOCTYPE html><p>Cats", "html"),
        ("part.HTML", b"Cats <b>only</b>", "html"),
        ("page", b'\xef\xbb\xbf<?xml version="1.0"?>\n<!-- saved -->\n<HTML lang="en">', "html"),
        ("page", "<!doctype html><p>Cats".encode("utf-16"), "html"),
        ("statement.xls", b"<html><table><tr><td>Rent", "html"),
    ],
)
def test_the_format_is_detected(name: str, data: bytes, expected: str) -> None:
    assert detect_format(name, data) == expected


@pytest.mark.parametrize(
    ("name", "data", "cause"),
    [
        ("lease.pdf", b"<html><h1>Not found</h1>", "named .pdf, but is an HTML page"),
        ("LEASE.PDF", b'{"error": "expired"}', "named .pdf, but is plain text"),
        ("notes.docx", b"Cats are allowed.", "named .docx, but is plain text"),
        ("fees.xlsx", "pet,fee".encode("utf-16"), "named .xlsx, but is plain text"),
    ],
)
def test_a_text_with_the_name_of_a_binary_document_is_refused(name: str, data: bytes, cause: str) -> None:
    with pytest.raises(UnreadableFileError, match=cause):
        detect_format(name, data)
