"""What a rewriter hands to anydoc and to the renderer, and the limits that it checks first."""

from collections.abc import Sequence
from typing import NamedTuple

from engram.file_formats.plain_text import TextTooLargeError
from engram.limits import FILE_TEXT_BYTES_MAX


class Source(NamedTuple):
    """A file in which anydoc finds what a person sees, and the texts that anydoc would leave out."""

    data: bytes
    margins: Sequence[str] = ()
    """The headers and footers of pages, with marks."""
    sheet_name: str = ""
    """That of a lone sheet."""


def check_text_size(size_bytes: int) -> None:
    """Refuse a file whose text has at least this size, before more time is spent on it."""
    if size_bytes > FILE_TEXT_BYTES_MAX:
        raise TextTooLargeError(size_bytes, FILE_TEXT_BYTES_MAX)
