"""What a rewriter hands to anydoc and to the renderer."""

from collections.abc import Sequence
from typing import NamedTuple


class Source(NamedTuple):
    """A file in which anydoc finds what a person sees, and the texts that anydoc would leave out."""

    data: bytes
    margins: Sequence[str] = ()
    """The headers and footers of pages, with marks."""
    sheet_name: str = ""
    """That of a lone sheet."""
    is_long: bool = False
    """Whether it is a workbook for `long_sheets`."""
