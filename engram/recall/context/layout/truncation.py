"""Shortens a text that does not fit to its beginning, a note of how much is left out, and its end. Pure.

Pasted text has its question before or after it, and the output of a tool has its result at the end.
"""

from collections.abc import Callable
from typing import Final, NamedTuple

from engram.recall.context.layout.find_question import TextSpan
from engram.recall.text.values import find_split_value

OMISSION_MARK: Final = "[… {tokens} tokens left out …]"
SHORT_OMISSION_MARK: Final = "[…]"
"""Used when there are too few tokens for the mark with a number."""

MARK_TOKENS: Final = 12
SHORT_MARK_TOKENS: Final = 4
"""What the marks take up at most, with the white space around them."""

ENDS_TOKENS_MIN: Final = 4
"""With fewer tokens than this, no text is kept."""

NUMBER_TOKENS_MIN: Final = 32
"""A text that is shortened to fewer tokens gets the short mark."""

ATTEMPTS_MAX: Final = 6
"""Attempts: a part of a text can have more tokens per character than the whole; then a shorter one is tried."""

SNAP_CHARACTERS: Final = 24
"""How far from the cut a space is searched for, so that no word is split."""


class ShortenedText(NamedTuple):
    """The ends of a text."""

    text: str
    left_out_tokens: int


def shorten_text(
    text: str, tokens: int, tokens_max: int, count_tokens: Callable[[str], int], keep_span: TextSpan | None = None
) -> ShortenedText:
    """Shorten `text`, which has about `tokens` tokens, to its beginning and end, in at most `tokens_max` tokens.

    `keep_span` is a part that is kept as well, if it fits. `count_tokens` is called for little more text than fits, however long `text` is.
    If `tokens_max` is too small for any text, only the mark is returned.
    """
    middle = len(text) // 2
    short = _shorten_around_span(text, tokens, tokens_max, count_tokens, TextSpan(middle, middle))
    if keep_span is None or text[keep_span.start : keep_span.end] in short.text:
        return short
    span_tokens = count_tokens(text[keep_span.start : keep_span.end]) + SHORT_MARK_TOKENS
    if span_tokens + SHORT_MARK_TOKENS > tokens_max:
        return short
    return _shorten_around_span(text, tokens, tokens_max, count_tokens, keep_span, span_tokens)


def _shorten_around_span(
    text: str,
    tokens: int,
    tokens_max: int,
    count_tokens: Callable[[str], int],
    keep_span: TextSpan,
    span_tokens: int = 0,
) -> ShortenedText:
    """Return the beginning and the end of a text, with `keep_span` between them."""
    has_number = tokens_max - span_tokens >= NUMBER_TOKENS_MIN
    text_budget = tokens_max - span_tokens - (MARK_TOKENS if has_number else SHORT_MARK_TOKENS)
    before, after = text[: keep_span.start], text[keep_span.end :]
    characters = len(text) * text_budget // max(tokens, text_budget, 1)
    head, tail, kept_tokens = "", "", 0
    for _ in range(ATTEMPTS_MAX if text_budget >= ENDS_TOKENS_MIN else 0):
        ends = _drop_split_values(text, *_cut_head_and_tail(before, after, characters))
        spent = sum(count_tokens(end) for end in ends if end)
        if kept_tokens < spent <= text_budget:
            (head, tail), kept_tokens = ends, spent
        if text_budget * 3 // 4 <= spent <= text_budget or not spent:
            break
        characters = min(len(text), characters * text_budget * 15 // (spent * 16))
    left_out = max(tokens - kept_tokens - max(span_tokens - SHORT_MARK_TOKENS, 0), 1)
    mark = OMISSION_MARK.format(tokens=f"{left_out:,}".replace(",", " ")) if has_number else SHORT_OMISSION_MARK
    joiner = "\n" if has_number and "\n" in head + tail else " "
    pieces = [head, mark, tail]
    if span_tokens:
        is_last = len(tail) >= len(after.strip())
        pieces = [head, mark, text[keep_span.start : keep_span.end], tail]
        if not is_last:
            is_first = len(head) >= len(before.strip())
            pieces = [head, "" if is_first else SHORT_OMISSION_MARK, text[keep_span.start : keep_span.end], mark, tail]
    return ShortenedText(joiner.join(filter(None, pieces)), left_out)


def _cut_head_and_tail(before: str, after: str, characters: int) -> tuple[str, str]:
    """Return the beginning of one text and the end of the other, about so many characters together, between words."""
    half = characters // 2
    head_length = min(len(before), max(half, characters - len(after)))
    tail_length = min(len(after), characters - head_length)
    head, tail = before[:head_length], after[len(after) - tail_length :]
    snap_distance = min(SNAP_CHARACTERS, half // 3)
    if head_length < len(before):
        words = head[max(head_length - snap_distance, 0) :].rsplit(maxsplit=1)
        if len(words) > 1 and not head[-1].isspace():
            head = head[: head_length - len(words[1])]
    if tail_length < len(after):
        words = tail[:snap_distance].split(maxsplit=1)
        if len(words) > 1 and not tail[0].isspace():
            tail = tail[len(words[0]) :]
    return head.rstrip(), tail.lstrip()


def _drop_split_values(text: str, head: str, tail: str) -> tuple[str, str]:
    """Return the ends of a text without a part of a number or an id: JSON may have no space to cut at."""
    head_end = find_split_value(text, len(head)).start
    tail_start = find_split_value(text, len(text) - len(tail)).stop
    return text[:head_end].rstrip(), text[tail_start:].lstrip()
