"""Shortens a text that does not fit to its beginning, a note of how much is left out, and its end. Pure.

Pasted text has its question before or after it, and the output of a tool has its result at the end.
"""

from collections.abc import Callable
from typing import Final, NamedTuple

from engram.recall.context.find_question import AskedPlace

MARK: Final = "[… {tokens} tokens left out …]"
SMALL_MARK: Final = "[…]"
"""Used when there are too few tokens for the mark with a number."""

MARK_TOKENS: Final = 12
SMALL_MARK_TOKENS: Final = 4
"""What the marks take up at most, with the white space around them."""

ENDS_TOKENS_MIN: Final = 4
"""With fewer tokens than this, no text is kept."""

NUMBER_TOKENS_MIN: Final = 32
"""A text that is shortened to fewer tokens gets the short mark."""

TRIES_MAX: Final = 6
"""Attempts: a part of a text can have more tokens per character than the whole; then a shorter one is tried."""

SNAP_CHARACTERS: Final = 24
"""How far from the cut a space is searched for, so that no word is split."""


class Shortened(NamedTuple):
    """The ends of a text."""

    text: str
    left_out_tokens: int


def shorten(text: str, tokens: int, room: int, cost: Callable[[str], int], core: AskedPlace | None = None) -> Shortened:
    """Shorten `text`, which has about `tokens` tokens, to its beginning and end, in at most `tokens_max` tokens.

    `keep_span` is a part that is kept as well, if it fits. `count_tokens` is called for little more text than fits, however long `text` is.
    If `tokens_max` is too small for any text, only the mark is returned.
    """
    middle = len(text) // 2
    short = _around(text, tokens, room, cost, AskedPlace(middle, middle))
    if core is None or text[core.start : core.end] in short.text:
        return short
    core_tokens = cost(text[core.start : core.end]) + SMALL_MARK_TOKENS
    if core_tokens + SMALL_MARK_TOKENS > room:
        return short
    return _around(text, tokens, room, cost, core, core_tokens)


def _around(
    text: str, tokens: int, room: int, cost: Callable[[str], int], core: AskedPlace, core_tokens: int = 0
) -> Shortened:
    """Return the beginning and the end of a text, with `keep_span` between them."""
    has_number = room - core_tokens >= NUMBER_TOKENS_MIN
    keep = room - core_tokens - (MARK_TOKENS if has_number else SMALL_MARK_TOKENS)
    before, after = text[: core.start], text[core.end :]
    characters = len(text) * keep // max(tokens, keep, 1)
    head, tail, kept = "", "", 0
    for _ in range(TRIES_MAX if keep >= ENDS_TOKENS_MIN else 0):
        ends = _ends(before, after, characters)
        spent = sum(cost(end) for end in ends if end)
        if kept < spent <= keep:
            (head, tail), kept = ends, spent
        if keep * 3 // 4 <= spent <= keep or not spent:
            break
        characters = min(len(text), characters * keep * 15 // (spent * 16))
    left_out = max(tokens - kept - max(core_tokens - SMALL_MARK_TOKENS, 0), 1)
    mark = MARK.format(tokens=f"{left_out:,}".replace(",", " ")) if has_number else SMALL_MARK
    joiner = "\n" if has_number and "\n" in head + tail else " "
    pieces = [head, mark, tail]
    if core_tokens:
        is_last = len(tail) >= len(after.strip())
        pieces = [head, mark, text[core.start : core.end], tail]
        if not is_last:
            is_first = len(head) >= len(before.strip())
            pieces = [head, "" if is_first else SMALL_MARK, text[core.start : core.end], mark, tail]
    return Shortened(joiner.join(filter(None, pieces)), left_out)


def _ends(before: str, after: str, characters: int) -> tuple[str, str]:
    """Return the beginning of one text and the end of the other, about so many characters together, between words."""
    half = characters // 2
    of_before = min(len(before), max(half, characters - len(after)))
    of_after = min(len(after), characters - of_before)
    head, tail = before[:of_before], after[len(after) - of_after :]
    near = min(SNAP_CHARACTERS, half // 3)
    if of_before < len(before):
        words = head[max(of_before - near, 0) :].rsplit(maxsplit=1)
        if len(words) > 1 and not head[-1].isspace():
            head = head[: of_before - len(words[1])]
    if of_after < len(after):
        words = tail[:near].split(maxsplit=1)
        if len(words) > 1 and not tail[0].isspace():
            tail = tail[len(words[0]) :]
    return head.rstrip(), tail.lstrip()
