"""Tells the format of a file from its first bytes, and from its name where those leave a choice."""

import codecs
import re
from collections.abc import Mapping
from pathlib import PurePosixPath
from typing import Final, Literal

from engram.errors import UnreadableFileError, UnsupportedFormatError
from engram.file_formats.plain_text import decode_start

FileFormat = Literal[
    "text", "markdown", "html", "pdf", "word", "powerpoint", "excel", "opendocument", "rtf", "epub", "mail"
]

type Parser = Literal["html", "mail", "office", "pdf"]
"""A module of `parsers`. The one for Office files also reads RTF and EPUB, and tells all these apart."""

ZIP_SIGNATURE: Final = b"PK\x03\x04"

_OFFICE_SIGNATURES: Final = (ZIP_SIGNATURE, b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1", b"{\\rtf")

_OTHER_SIGNATURES: Final[Mapping[str, tuple[int, bytes | tuple[bytes, ...]]]] = {
    "a PNG image": (0, b"\x89PNG"),
    "a JPEG image": (0, b"\xff\xd8\xff"),
    "a GIF image": (0, (b"GIF87a", b"GIF89a")),
    "a TIFF image": (0, (b"II*\0", b"MM\0*")),
    "a WebP image": (8, b"WEBPVP8"),
    "a HEIC image": (4, b"ftypheic"),
    "audio or video": (0, (b"ID3\x03", b"ID3\x04", b"OggS\0", b"fLaC\0", b"\x1aE\xdf\xa3")),
    "WAV audio": (8, b"WAVEfmt "),
    "an MP4 or QuickTime video": (4, (b"ftypisom", b"ftypmp4", b"ftypqt")),
    "a ZIP archive": (0, b"PK\x05\x06"),
    "a compressed archive": (0, (b"\x1f\x8b", b"\xfd7zXZ", b"7z\xbc\xaf", b"Rar!\x1a", b"\x28\xb5\x2f\xfd")),
    "a tar archive": (257, (b"ustar\0", b"ustar  \0")),
    "an SQLite database": (0, b"SQLite format 3\0"),
    "a program": (0, (b"\x7fELF", b"MZ\x90\0", b"\xcf\xfa\xed\xfe")),
}
"""What people upload by mistake, with the offset and the bytes by which it is known."""

DOCUMENT_SUFFIXES: Final = {"pdf", "doc", "docx", "ppt", "pptx", "xls", "xlsx", "odt", "odp", "ods", "rtf", "epub"}

_BINARY_SUFFIXES: Final = DOCUMENT_SUFFIXES - {"doc", "xls", "rtf"}
"""No text is such a file. Banks and wikis do export HTML, mail and plain text under the other three, and Office opens them."""

_MARKDOWN_SUFFIXES: Final = {"md", "markdown", "mdx"}
_HTML_SUFFIXES: Final = {"html", "htm", "xhtml"}

# An XML declaration and comments may come first.
_HTML_START: Final = re.compile(r"\A(?>\s|<\?xml[^<>]*>|<!--[^<>]*>)*+<(!doctype\s+html|html)[\s>]", re.IGNORECASE)

# A mailbox has a line before the headers of each message.
_MAIL_HEADERS: Final = re.compile(r"\A(?:From .*\n)?(?>[!-9;-~]{1,78}:.*\n(?>[ \t].*\n)*+){2,}+(?:\r?\n|.*\Z)")
_MAIL_FIELD: Final = re.compile(r"^(?:MIME-Version|Received|DKIM-Signature): ", re.IGNORECASE | re.MULTILINE)
_MAIL_SUFFIXES: Final = {"eml", "mbox", "mht", "mhtml"}

_FORMATS_BY_SUFFIX: Final[Mapping[str, FileFormat]] = {
    "pdf": "pdf",
    **dict.fromkeys(("doc", "docx", "docm", "dotx", "dotm"), "word"),
    **dict.fromkeys(("ppt", "pptx", "pptm", "pps", "ppsx", "ppsm", "potx", "potm"), "powerpoint"),
    **dict.fromkeys(("xls", "xlsx", "xlsm", "xlsb", "xltx", "xltm"), "excel"),
    **dict.fromkeys(("odt", "odp", "ods", "ott", "otp", "ots"), "opendocument"),
    "rtf": "rtf",
    "epub": "epub",
    **dict.fromkeys(_MARKDOWN_SUFFIXES, "markdown"),
    **dict.fromkeys(_HTML_SUFFIXES, "html"),
    **dict.fromkeys(_MAIL_SUFFIXES, "mail"),
}

_TEXT_DESCRIPTIONS: Final = {"text": "plain text", "html": "an HTML page", "mail": "a mail"}


def parse_suffix(name: str) -> str:
    """Return the suffix of a file's name in lower case, without the dot; empty if it has none."""
    return PurePosixPath(name).suffix.lower().removeprefix(".")


def detect_format(name: str, data: bytes) -> Literal["text", "markdown"] | Parser:
    """Return the format of a file that needs no parser, or else its parser. Reads only the first few kilobytes.

    Raises:
        UnsupportedFormatError: The file is neither text nor a document.
        UnreadableFileError: It has the name of a document, but is text, or binary data of no known kind.
    """
    suffix, start = parse_suffix(name), data[:1024]
    # Readers accept a PDF with other bytes before its header, but a text may also mention that header.
    if start.removeprefix(codecs.BOM_UTF8).lstrip().startswith(b"%PDF-") or (suffix == "pdf" and b"%PDF-" in start):
        return "pdf"
    if start.startswith(_OFFICE_SIGNATURES):
        return "office"
    for description, (offset, signatures) in _OTHER_SIGNATURES.items():
        if start.startswith(signatures, offset):
            raise build_unsupported_error(description)
    text = decode_start(data)
    if text is not None:
        text_format = _detect_text_format(suffix, text)
        if suffix in _BINARY_SUFFIXES and text.removeprefix("\ufeff").strip():  # a blank file has an error of its own
            raise UnreadableFileError(
                f"the file is named .{suffix}, but is {_TEXT_DESCRIPTIONS[text_format]}, as after a failed download; "
                "if this is the right content, give it a name that fits"
            )
        return text_format
    if suffix in DOCUMENT_SUFFIXES:
        raise UnreadableFileError(f"the file is damaged: it does not begin as a .{suffix} file does")
    raise build_unsupported_error("binary data")


def contradicts_suffix(name: str, file_format: str) -> bool:
    """Return whether the suffix of a name stands for another format. An unknown one, such as .csv or .py, stands for text."""
    suffix = parse_suffix(name)
    return bool(suffix) and file_format != _FORMATS_BY_SUFFIX.get(suffix, "text")


def build_unsupported_error(description: str) -> UnsupportedFormatError:
    """Return the error for a file that looks like `description`, such as "a PNG image"."""
    return UnsupportedFormatError(
        f"the file looks like {description}; the supported formats are text, Markdown, HTML, PDF, Word, PowerPoint, "
        "Excel, OpenDocument, RTF, EPUB and mail"
    )


def _detect_text_format(suffix: str, start: str) -> Literal["text", "markdown", "html", "mail"]:
    start = start.removeprefix("\ufeff")
    match = _HTML_START.match(start)
    if suffix in _MARKDOWN_SUFFIXES:  # Markdown may begin with any tag, but not with a document type
        return "html" if match and match[1].startswith("!") else "markdown"
    if (headers := _MAIL_HEADERS.match(start)) and (suffix in _MAIL_SUFFIXES or _MAIL_FIELD.search(headers[0])):
        return "mail"
    return "html" if match or suffix in _HTML_SUFFIXES else "text"
