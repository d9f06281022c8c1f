"""Reads Word, PowerPoint, Excel, OpenDocument, RTF and EPUB files.

A module for each format rewrites what anydoc would misread, anydoc builds a tree of the result, and `rendering` writes its text.

Excel's dates are written as 2024-01-31, and a negative number that it shows only in red gets its sign. Known limits:

* In .doc files, list numbers inside tables are lost, and later ones may be too low.
* In a filtered .xls sheet, rows that were hidden by hand are read. In .xlsb and Excel 95, filtered rows are lost, and
  so are signs that are only a colour. Above `long_sheets.TREE_CELLS_MAX`, a merged value stands only in its first cell.
* PowerPoint's shapes are read in the order in which they were drawn. Strikethrough in .ppt files is not shown.
"""

import gc
import importlib
import struct
import zipfile
import zlib
from collections.abc import Mapping
from typing import Final
from xml.parsers.expat import ExpatError

from engram.errors import UnreadableFileError
from engram.file_formats.detection import ZIP_SIGNATURE, FileFormat, build_unsupported_error
from engram.file_formats.parsers import PASSWORD_MESSAGE, ParsedFile
from engram.file_formats.parsers.office.library import anydoc
from engram.file_formats.parsers.office.marks import Source, Unread
from engram.file_formats.parsers.office.package import build_limit_error
from engram.file_formats.parsers.office.rendering import render

_FORMATS: Final[Mapping[str | None, tuple[FileFormat, str]]] = {
    "doc": ("word", "doc"),
    "docx": ("word", "docx"),
    "ppt": ("powerpoint", "ppt"),
    "pptx": ("powerpoint", "pptx"),
    "xlsx": ("excel", "xlsx"),  # also the older .xls
    "odt": ("opendocument", "odf"),
    "odp": ("opendocument", "odf"),
    "ods": ("opendocument", "odf"),
    "rtf": ("rtf", "rtf"),
    "epub": ("epub", "epub"),
}
"""The format and the rewriter for each of anydoc's kinds. Only the one that is needed is imported, to start fast."""

_ENCRYPTED_STREAM_NAME: Final = "EncryptedPackage".encode("utf-16-le")
_DAMAGE: Final = (
    *(ValueError, LookupError, ArithmeticError, RuntimeError, StopIteration, EOFError, OSError),
    *(ExpatError, struct.error, zipfile.BadZipFile, zlib.error),
)


def parse(data: bytes, suffix: str) -> ParsedFile:
    """Return the file as Markdown."""
    is_zip = data.startswith(ZIP_SIGNATURE)
    kind = anydoc.format_from_bytes(data)
    if kind is None and not is_zip and _ENCRYPTED_STREAM_NAME in data:
        raise UnreadableFileError(PASSWORD_MESSAGE)
    kind = kind or anydoc.format_from_extension(suffix)  # a damaged file is known only by its name
    if kind not in _FORMATS:
        raise build_unsupported_error("a ZIP archive" if is_zip else "an Outlook message or another OLE file")
    file_format, rewriter = _FORMATS[kind]
    source, unread = _rewrite("xls" if kind == "xlsx" and not is_zip else rewriter, data)
    try:
        content = (
            anydoc.to_markdown_bytes(source.data, kind) if source.is_long else anydoc.to_document(source.data, kind)
        )
    except anydoc.EncryptedError:
        raise UnreadableFileError(PASSWORD_MESSAGE) from None
    except anydoc.ResourceLimitError as error:
        raise build_limit_error(str(error)[:200]) from None
    except anydoc.ConvertError as error:
        if str(error).endswith("out of memory"):  # reported as a corrupt part
            raise MemoryError from None
        raise UnreadableFileError(f"the file is damaged: {str(error)[:200]}") from None
    parts = render(content, source, unread, has_slides=kind in {"ppt", "pptx", "odp"})
    return ParsedFile(file_format, parts, unread=unread)


def _rewrite(rewriter: str, data: bytes) -> tuple[Source, Unread]:
    unread = Unread()
    gc.disable()  # it would search a growing tree of XML again and again
    try:
        return importlib.import_module(f"{__name__}.{rewriter}").rewrite(data, unread), unread
    except _DAMAGE:
        # anydoc reads what it can of a damaged file, or names the damage. Signs may be wrong then, so that is reported.
        return Source(data), Unread({"unsupported_parts": 1})
    finally:
        gc.enable()
