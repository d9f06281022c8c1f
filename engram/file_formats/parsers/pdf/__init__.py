"""Reads the pages of a PDF with PDFium.

PDFium gives the text in the order in which it is drawn, which keeps columns of prose apart. `segments` cuts that text at its gaps, and the
other modules take tables, fields, footnotes and headings out of it by position. What they leave stays in PDFium's lines.

Known limits: records of two lines, tight headers and charts can give a wrong table. Ink and drawn round boxes are not
read. "first-class" can lose its hyphen at the end of a line. Damaged fonts can give wrong text, and the letters of the
Arabic ligature lam-alef are swapped.
"""

import gc
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

import pypdfium2
from pypdfium2 import raw

from engram.errors import UnreadableFileError
from engram.file_formats.parsers import PASSWORD_MESSAGE, TEXT_BYTES_MAX, ParsedFile, check_text_size
from engram.file_formats.parsers.pdf.characters import Characters
from engram.file_formats.parsers.pdf.headings import Outline
from engram.file_formats.parsers.pdf.pages import PageReader
from engram.file_formats.unread import UnreadKind

_SAMPLE_BYTES: Final = 64 * 1024
"""After so much text, the size of the whole is estimated."""


def parse(data: bytes, _suffix: str) -> ParsedFile:
    """Return the Markdown of each page."""
    try:
        document = pypdfium2.PdfDocument(data)
    except pypdfium2.PdfiumError as error:
        if error.err_code == raw.FPDF_ERR_PASSWORD:
            raise UnreadableFileError(PASSWORD_MESSAGE) from None
        if error.err_code == raw.FPDF_ERR_SECURITY:
            raise UnreadableFileError("the file is encrypted: save a copy without protection") from None
        raise UnreadableFileError("the file is damaged: it is not a complete PDF") from None
    unread: Counter[UnreadKind] = Counter()
    unread["attachments"] = document.count_attachments()
    unread["unsupported_parts"] = int(document.get_formtype() == raw.FORMTYPE_XFA_FULL)
    return ParsedFile("pdf", _read_pages(document, unread), has_pages=True, unread=unread)


def _read_pages(document: pypdfium2.PdfDocument, unread: Counter[UnreadKind]) -> Iterator[str]:
    settings = raw.FPDF_FORMFILLINFO(version=2)  # PDFium keeps a pointer to them
    form = raw.FPDFDOC_InitFormFillEnvironment(document, settings) if document.get_formtype() else None
    reader = PageReader(form, Outline(_read_bookmarks(document)), unread)
    page_count, size_bytes, is_measured = len(document), 0, False
    gc.disable()  # nothing here has cycles, and looking for them among the words takes a tenth of the time
    try:
        for index in range(page_count):
            with _open_page(document, index) as (page, text_page):
                text = reader.read(page, text_page, index)
            yield text
            size_bytes += len(text.encode(errors="replace"))
            if not is_measured and size_bytes > max(_SAMPLE_BYTES, TEXT_BYTES_MAX * (index + 1) / page_count):
                is_measured = True
                _check_size(document, index + 1, size_bytes)
    finally:
        gc.enable()
        raw.FPDFDOC_ExitFormFillEnvironment(form)


def _check_size(document: pypdfium2.PdfDocument, start: int, size_bytes: int) -> None:
    """Refuse a text that is too large without laying out its remaining pages, which takes much longer than counting."""
    for index in range(start, len(document)):
        with _open_page(document, index) as (_, text_page):
            size_bytes += len(" ".join(Characters(text_page).text.split()).encode(errors="replace"))
        check_text_size(size_bytes)


@contextmanager
def _open_page(document: pypdfium2.PdfDocument, index: int) -> Iterator[tuple[object, object]]:
    page = raw.FPDF_LoadPage(document, index)
    text_page = raw.FPDFText_LoadPage(page)
    try:
        if not text_page:
            raise UnreadableFileError(f"the file is damaged: page {index + 1} cannot be read")
        yield page, text_page
    finally:
        raw.FPDFText_ClosePage(text_page)
        raw.FPDF_ClosePage(page)


def _read_bookmarks(document: pypdfium2.PdfDocument) -> Iterator[tuple[int, int, str]]:
    for bookmark in document.get_toc():
        destination = bookmark.get_dest()
        if destination and (page_index := destination.get_index()) is not None:
            try:
                yield page_index, bookmark.level, bookmark.get_title()
            except UnicodeDecodeError:
                continue  # its heading can still be found by its size
