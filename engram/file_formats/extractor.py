"""Extracts the text of an uploaded file, without blocking the event loop."""

import asyncio
import re
from typing import Final

from engram.errors import BlankFileError, OverloadedError, TooLargeError, UnreadableFileError, UnsupportedFormatError
from engram.file_formats.detection import FileFormat, Parser, detect_format, parse_suffix
from engram.file_formats.parser_process import ExtractedText, ParserLimits, run_parser
from engram.file_formats.plain_text import clean_text, decode_text
from engram.limits import FILE_BYTES_MAX, FILE_TEXT_BYTES_MAX

PARSERS_MAX: Final = 2
WAITING_FILES_MAX: Final = 8
"""Files that wait for a parser. Each is held in memory meanwhile."""

PARSER_LIMITS: Final = ParserLimits(time_s=60, memory_bytes=1024**3, text_bytes=FILE_TEXT_BYTES_MAX)

_PARSER_INPUTS: Final = {
    "html": "HTML",
    "mail": "a mail with encoded parts",
    "pdf": "a PDF",
    "office": "an Office document, an e-book or a ZIP archive",
}

_ENCODED_PART: Final = re.compile(rb"\n[Cc]ontent-[Tt]ransfer-[Ee]ncoding: *(?i:base64|quoted-printable)")
_EMBEDDED_DATA: Final = re.compile(rb"data:[\w.+/-]{1,100};base64,[A-Za-z0-9+/=]{100,}+")
_MARKDOWN_PICTURE: Final = re.compile(r"!\[[^\[\]\n]{0,500}\][(\[]|<img\s")


class TextExtractor:
    """Reads plain text in a thread, and every other format in a new child process. `text_only` refuses those formats."""

    def __init__(self, *, text_only: bool = False, limits: ParserLimits = PARSER_LIMITS) -> None:
        self._text_only = text_only
        self._limits = limits
        self._decoding = asyncio.Lock()  # more threads would only take the interpreter's lock from the event loop
        self._parser_slots = asyncio.Semaphore(PARSERS_MAX)
        self._admitted_count = 0

    async def extract(self, name: str, data: bytes) -> ExtractedText:
        """Return the text of the file `data`. Cancelling the call kills its parser.

        Raises:
            UnsupportedFormatError: The format is unknown, or its parser is turned off.
            UnreadableFileError: The file is damaged, has a password or no text, or exceeds the parser's limits.
            TooLargeError: The file or its text is over the limit.
            OverloadedError: Too many files wait for a parser.
            NotReadyError: The parser's process cannot start.
        """
        if len(data) > FILE_BYTES_MAX:
            raise TooLargeError("the file", size_bytes=len(data), limit_bytes=FILE_BYTES_MAX)
        detected = detect_format(name, data)
        if detected == "mail" and self._text_only and not await asyncio.to_thread(_ENCODED_PART.search, data):
            detected = "text"
        match detected:
            case "text" | "markdown" as file_format:
                async with self._decoding:
                    extracted = await asyncio.to_thread(_read_plain_text, data, file_format, self._limits.text_bytes)
            case parser:
                extracted = await self._parse(parser, name, data)
        if not extracted.text or extracted.text.isspace():
            if extracted.format == "pdf":
                raise UnreadableFileError("the file has no text: its pages are scanned or empty; run OCR on it first")
            raise BlankFileError("the file has no text: it is empty, or only pictures")
        return extracted

    async def _parse(self, parser: Parser, name: str, data: bytes) -> ExtractedText:
        if self._text_only:
            raise UnsupportedFormatError(
                f"the file looks like {_PARSER_INPUTS[parser]}, but ENGRAM_FILE_FORMATS=text has turned the parsers "
                "off: this node reads only plain text and Markdown"
            )
        if self._admitted_count >= PARSERS_MAX + WAITING_FILES_MAX:
            raise OverloadedError(f"{WAITING_FILES_MAX} files are waiting for a parser, which is the limit")
        self._admitted_count += 1
        try:
            async with self._parser_slots:
                return await run_parser(parser, parse_suffix(name), data, self._limits)
        finally:
            self._admitted_count -= 1


def _read_plain_text(data: bytes, file_format: FileFormat, bytes_max: int) -> ExtractedText:
    if file_format == "markdown":  # a picture in base64 has no words
        data = _EMBEDDED_DATA.sub(b"data:", data)
    # Decoding and cleaning may halve a text, as for UTF-16; of UTF-32, which has zero bytes throughout, a quarter is left.
    if len(data) > (4 if b"\0" in data[:4] else 2) * (bytes_max + 1):
        raise TooLargeError("the text of the file", size_bytes=len(data), limit_bytes=bytes_max)
    text = clean_text([decode_text(data)], bytes_max)
    picture_count = len(_MARKDOWN_PICTURE.findall(text)) if file_format == "markdown" else 0
    return ExtractedText(text, file_format, {"pictures": picture_count} if picture_count else {})
