"""Splits texts that are too long to embed at once, and groups short ones into batches.

Pure. Lengths are UTF-8 bytes: no tokenizer makes more tokens than that, so one limit fits every model.
"""

import re
from collections.abc import Iterator, Sequence
from typing import NamedTuple


class TextSpan(NamedTuple):
    """The characters [start, end) of a text."""

    start: int
    end: int


_sentence_end = re.compile(r"(?:[.!?…]['\")\]]*\s+|[。！？]+\s*|\n+)")  # noqa: RUF001 - full-width marks end sentences too
_white_space = re.compile(r"\s+")


def split_text(text: str, bytes_max: int) -> list[TextSpan]:
    """Return the spans of `text`, none above `bytes_max` bytes in UTF-8, that cover it without gaps or overlaps.

    A span ends after a sentence where one ends in its second half, else after white space there, else anywhere but
    inside a character. `bytes_max` is 4 or more: the longest character.
    """
    assert bytes_max >= 4, f"{bytes_max} bytes may not hold one character"  # noqa: PLR2004 - as the docstring says
    spans: list[TextSpan] = []
    start = 0
    while start < len(text):
        end = _max_span_end(text, start, bytes_max)
        if end < len(text):
            end = _find_break_point(text, start, end)
        spans.append(TextSpan(start, end))
        start = end
    return spans


def group_by_size[T](items: Sequence[T], sizes: Sequence[int], *, items_max: int, size_max: int) -> Iterator[list[T]]:
    """Yield `items` in order, in groups within both limits; one that is over the size alone is a group of its own."""
    batch: list[T] = []
    batch_size = 0
    for item, size in zip(items, sizes, strict=True):
        if batch and (len(batch) == items_max or batch_size + size > size_max):
            yield batch
            batch, batch_size = [], 0
        batch.append(item)
        batch_size += size
    if batch:
        yield batch


def _max_span_end(text: str, start: int, bytes_max: int) -> int:
    """Return the end of the longest span from `start` that has `bytes_max` bytes at most."""
    window = text[start : start + bytes_max]
    if len(window.encode()) <= bytes_max:
        return start + len(window)
    return start + len(window.encode()[:bytes_max].decode(errors="ignore"))


def _find_break_point(text: str, start: int, end: int) -> int:
    """Return the best place to end a span in the second half of [start, end)."""
    middle = start + (end - start + 1) // 2
    for pattern in (_sentence_end, _white_space):
        break_point = max((match.end() for match in pattern.finditer(text, middle, end)), default=None)
        if break_point is not None:
            return break_point
    return end
