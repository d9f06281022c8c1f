"""What runs in the child process: its `main`, and a parser for `html`, `mail`, `office` and `pdf`, of which it imports only one.

Each of those has `parse(data, suffix) -> ParsedFile`. The node never imports them, and they import little of it, to start fast.
They share `grids`, `list_numbers` and `symbol_fonts`.
"""

from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

from engram.file_formats.detection import FileFormat
from engram.file_formats.plain_text import TextTooLargeError
from engram.file_formats.unread import UnreadKind

TEXT_BYTES_MAX: Final = 3 * 1024**2
"""As in `engram.limits`, which is slow to import."""

PASSWORD_MESSAGE: Final = "the file has a password: save a copy without one"  # noqa: S105 - not a password


class ParsedFile(NamedTuple):
    """The text of a file, before it is cleaned. The parts may be read lazily."""

    format: FileFormat
    parts: Iterable[str]
    """In the Markdown of `markup`."""
    has_pages: bool = False
    """Whether each part is a page."""
    unread: Mapping[UnreadKind, int] = {}
    """How many parts of each kind were left out. It is complete only when `parts` has been read."""


def check_text_size(size_bytes: int) -> None:
    """Refuse a file whose text has at least this size, before more time is spent on it."""
    if size_bytes > TEXT_BYTES_MAX:
        raise TextTooLargeError(size_bytes, TEXT_BYTES_MAX)
