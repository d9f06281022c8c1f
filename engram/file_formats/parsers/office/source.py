"""What a rewriter hands to anydoc and to the renderer, and the limits that it checks first."""

from collections.abc import Sequence
from typing import Final, NamedTuple

from engram.file_formats.plain_text import TextTooLargeError

TEXT_BYTES_MAX: Final = 3 * 1024**2
"""As in `engram.limits`, which is slow to import."""


class Source(NamedTuple):
    """A file in which anydoc finds what a person sees, and the texts that anydoc would leave out."""

    data: bytes
    margins: Sequence[str] = ()
    """The headers and footers of pages, with marks."""
    sheet_name: str = ""
    """That of a lone sheet."""
    is_long: bool = False
    """Whether it is a workbook for `long_sheets`."""


def check_text_size(size_bytes: int) -> None:
    """Refuse a file whose text has at least this size, before more time is spent on it."""
    if size_bytes > TEXT_BYTES_MAX:
        raise TextTooLargeError(size_bytes, TEXT_BYTES_MAX)
