"""Reads the pages of a PDF with PDFium."""

from collections.abc import Iterator
from contextlib import closing

import pypdfium2

from engram.errors import UnreadableFileError
from engram.file_formats.parsers import PASSWORD_MESSAGE, ParsedFile


def parse(data: bytes, _suffix: str) -> ParsedFile:
    """Return the text of each page.

    PDFium puts U+FFFE or U+0002 for a hyphen and the line break after it. Cleaning drops both, which joins the word.
    """
    try:
        document = pypdfium2.PdfDocument(data)
    except pypdfium2.PdfiumError as error:
        if error.err_code == pypdfium2.raw.FPDF_ERR_PASSWORD:
            raise UnreadableFileError(PASSWORD_MESSAGE) from None
        if error.err_code == pypdfium2.raw.FPDF_ERR_SECURITY:
            raise UnreadableFileError("the file is encrypted: save a copy without protection") from None
        raise UnreadableFileError("the file is damaged: it is not a complete PDF") from None
    return ParsedFile("pdf", _read_pages(document), has_pages=True)


def _read_pages(document: pypdfium2.PdfDocument) -> Iterator[str]:
    for index in range(len(document)):
        try:
            with closing(document[index]) as page:
                yield page.get_textpage().get_text_range()
        except pypdfium2.PdfiumError:
            raise UnreadableFileError(f"the file is damaged: page {index + 1} cannot be read") from None
