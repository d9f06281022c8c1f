"""Extracts the text of an uploaded file, without blocking the event loop."""

import asyncio
import re
from collections.abc import Callable
from typing import Final, NamedTuple

from engram.disk.free_space import MEBIBYTE
from engram.errors import BlankFileError, OverloadedError, TooLargeError, UnreadableFileError, UnsupportedFormatError
from engram.file_formats.detection import FileFormat, Parser, detect_format, parse_suffix
from engram.file_formats.parser_process import ExtractedText, ParserLimits, ParserMemoryError, run_parser
from engram.file_formats.plain_text import clean_text, decode_text
from engram.limits import FILE_BYTES_MAX, FILE_TEXT_BYTES_MAX

PARSERS_MAX: Final = 2
WAITING_FILES_MAX: Final = 8
"""Files that wait for a parser. Each is held in memory meanwhile."""

PARSER_LIMITS: Final = ParserLimits(time_s=60, memory_bytes=1024**3, text_bytes=FILE_TEXT_BYTES_MAX)

START_BYTES: Final = 64 * MEBIBYTE
"""A parser is not started with less. Most files need no more."""

SLACK_BYTES: Final = 32 * MEBIBYTE
"""Free memory varies by so much without a reason, so it is not worth waiting for."""

MEMORY_WAIT_S: Final = 75.0
"""How long a file waits for memory: until the node's other processes have ended, if nothing keeps them busy."""

MEMORY_POLL_S: Final = 0.25

_PARSER_INPUTS: Final = {
    "html": "HTML",
    "mail": "a mail with encoded parts",
    "pdf": "a PDF",
    "office": "an Office document, an e-book or a ZIP archive",
}

_ENCODED_PART: Final = re.compile(rb"\n[Cc]ontent-[Tt]ransfer-[Ee]ncoding: *(?i:base64|quoted-printable)")
_EMBEDDED_DATA: Final = re.compile(rb"data:[\w.+/-]{1,100};base64,[A-Za-z0-9+/=]{100,}+")
_MARKDOWN_PICTURE: Final = re.compile(r"!\[[^\[\]\n]{0,500}\][(\[]|<img\s")


class FreeMemory(NamedTuple):
    """What a parser can take of a node's memory."""

    now_bytes: int
    idle_bytes: int
    """Once the processes for background work have ended."""


class ParserMemory(NamedTuple):
    """A node's memory, where that can be too little for a parser."""

    measure: Callable[[], FreeMemory]
    advice: str
    """How to get more."""
    wait_s: float = MEMORY_WAIT_S


class TextExtractor:
    """Reads plain text in a thread, and every other format in a new child process. `text_only` refuses those formats.

    With `memory`, one parser runs at a time, and gets only what is free.
    """

    def __init__(
        self, *, text_only: bool = False, limits: ParserLimits = PARSER_LIMITS, memory: ParserMemory | None = None
    ) -> None:
        self._memory = memory
        self._parser_count = PARSERS_MAX if memory is None else 1
        self._text_only = text_only
        self._limits = limits
        self._decoding = asyncio.Lock()  # more threads would only take the interpreter's lock from the event loop
        self._parser_slots = asyncio.Semaphore(self._parser_count)
        self._admitted_count = 0

    async def extract(self, name: str, data: bytes) -> ExtractedText:
        """Return the text of the file `data`. Cancelling the call kills its parser.

        Raises:
            UnsupportedFormatError: The format is unknown, or its parser is turned off.
            UnreadableFileError: The file is damaged, has a password or no text, or exceeds the parser's limits.
            TooLargeError: The file or its text is over the limit.
            OverloadedError: Too many files wait for a parser, or its memory did not become free in time.
            NotReadyError: The parser's process cannot start, or was killed.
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
        if self._admitted_count >= self._parser_count + WAITING_FILES_MAX:
            raise OverloadedError(f"{WAITING_FILES_MAX} files are waiting for a parser, which is the limit")
        self._admitted_count += 1
        try:
            async with self._parser_slots:
                if self._memory is None:
                    return await run_parser(parser, parse_suffix(name), data, self._limits)
                return await self._parse_in_free_memory(parser, parse_suffix(name), data, self._memory)
        finally:
            self._admitted_count -= 1

    async def _parse_in_free_memory(
        self, parser: Parser, suffix: str, data: bytes, memory: ParserMemory
    ) -> ExtractedText:
        """What a file needs shows only when it is parsed. So one that runs out gets a second try, with all that can be had."""
        size_max, requested_bytes = self._limits.memory_bytes, START_BYTES
        while True:
            size_bytes = min(await _wait_for_memory(memory, requested_bytes), size_max)
            try:
                return await run_parser(parser, suffix, data, self._limits._replace(memory_bytes=size_bytes))
            except ParserMemoryError as error:
                if size_bytes == size_max:
                    raise
                if requested_bytes == size_max or size_bytes >= memory.measure().idle_bytes - SLACK_BYTES:
                    raise UnreadableFileError(f"{error}; {memory.advice}") from error
            requested_bytes = size_max


async def _wait_for_memory(memory: ParserMemory, size_bytes: int) -> int:
    """Return the free bytes, once they are so many, or as many as they will get."""
    free = memory.measure()
    try:
        async with asyncio.timeout(memory.wait_s):
            while free.now_bytes < max(min(size_bytes, free.idle_bytes - SLACK_BYTES), START_BYTES):
                await asyncio.sleep(MEMORY_POLL_S)
                free = memory.measure()
    except TimeoutError:
        raise OverloadedError(
            f"the parser for this file needs more than the {max(free.now_bytes, 0) // MEBIBYTE} MiB of memory that are "
            f"free: try again when the node is less busy, or {memory.advice}"
        ) from None
    return free.now_bytes


def _read_plain_text(data: bytes, file_format: FileFormat, bytes_max: int) -> ExtractedText:
    if file_format == "markdown":  # a picture in base64 has no words
        data = _EMBEDDED_DATA.sub(b"data:", data)
    # Decoding and cleaning may halve a text, as for UTF-16; of UTF-32, which has zero bytes throughout, a quarter is left.
    if len(data) > (4 if b"\0" in data[:4] else 2) * (bytes_max + 1):
        raise TooLargeError("the text of the file", size_bytes=len(data), limit_bytes=bytes_max)
    text = clean_text([decode_text(data)], bytes_max)
    picture_count = len(_MARKDOWN_PICTURE.findall(text)) if file_format == "markdown" else 0
    return ExtractedText(text, file_format, {"pictures": picture_count} if picture_count else {})
