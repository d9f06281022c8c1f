"""Reads Word, PowerPoint, Excel, OpenDocument, RTF and EPUB files with anydoc."""

from collections.abc import Mapping
from typing import Final

import anydoc

from engram.errors import UnreadableFileError
from engram.file_formats.detection import ZIP_SIGNATURE, FileFormat, build_unsupported_error
from engram.file_formats.parsers import PASSWORD_MESSAGE, ParsedFile

_FORMATS: Final[Mapping[str | None, FileFormat]] = {
    "doc": "word",
    "docx": "word",
    "ppt": "powerpoint",
    "pptx": "powerpoint",
    "xlsx": "excel",  # also the older .xls
    "odt": "opendocument",
    "odp": "opendocument",
    "ods": "opendocument",
    "rtf": "rtf",
    "epub": "epub",
}

_ENCRYPTED_STREAM_NAME: Final = "EncryptedPackage".encode("utf-16-le")


def parse(data: bytes, suffix: str) -> ParsedFile:
    """Return the file as Markdown."""
    is_zip = data.startswith(ZIP_SIGNATURE)
    kind = anydoc.format_from_bytes(data)
    if kind is None and not is_zip and _ENCRYPTED_STREAM_NAME in data:
        raise UnreadableFileError(PASSWORD_MESSAGE)
    kind = kind or anydoc.format_from_extension(suffix)  # a damaged file is known only by its name
    if kind not in _FORMATS:
        raise build_unsupported_error("a ZIP archive" if is_zip else "an Outlook message or another OLE file")
    try:
        # Never pass `ocr`: it uploads the file to the library's maker.
        return ParsedFile(_FORMATS[kind], [anydoc.to_markdown_bytes(data, kind)])
    except anydoc.EncryptedError:
        raise UnreadableFileError(PASSWORD_MESSAGE) from None
    except anydoc.ResourceLimitError as error:
        raise UnreadableFileError(f"the file exceeds a limit of the parser: {str(error)[:200]}") from None
    except anydoc.ConvertError as error:
        if str(error).endswith("out of memory"):  # reported as a corrupt part
            raise MemoryError from None
        raise UnreadableFileError(f"the file is damaged: {str(error)[:200]}") from None
