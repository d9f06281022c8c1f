"""Cuts a text to the places that a look-up is about, between words and never within a value. Pure."""

import re
from collections.abc import Callable, Sequence
from typing import Final

from msgspec.structs import replace

from engram.recall.context.layout.truncation import SHORT_OMISSION_MARK
from engram.recall.hits.search_types import SearchHit
from engram.recall.text.values import find_split_value

BRIEF_CHARACTERS: Final = 180
LEAST_CHARACTERS: Final = 50

WORD_CHARACTERS_MAX: Final = 24
CHARACTERS_PER_TOKEN_MAX: Final = 16

_SENTENCE_ENDS: Final = (". ", "? ", "! ", "\n", "。")


def cut_around(text: str, positions: Sequence[int], length: int) -> str:
    """Return about `length` characters around each of the ascending positions, with marks for the rest."""
    pieces: list[str] = []
    end = 0
    for position in positions:
        start = _find_sentence_start(text, position, length)
        stop = _find_cut(text, max(start + length, position + length // 2))
        if start > end + WORD_CHARACTERS_MAX:
            pieces.append(f" {SHORT_OMISSION_MARK} ")
            end = max(_find_word_start(text, start), end)
        pieces.append(text[end:stop].rstrip())
        end += len(pieces[-1])
    return "".join(pieces).strip() + (f" {SHORT_OMISSION_MARK}" if text[end:].strip() else "")


def cut_to_occurrences(text: str, pattern: re.Pattern[str], length: int, room: int, reference: str) -> str:
    """Return the places that have a pattern, in `length` characters, or up to `room` if they are many.

    If some do not fit, it ends with their number, and with the reference that reads them.
    """
    found = [match.span() for match in pattern.finditer(text)]
    spans = found[: max(room // LEAST_CHARACTERS, 1)]
    share = max(length // len(spans), min(room // len(spans), BRIEF_CHARACTERS))
    share = max(share, 2 * (spans[0][1] - spans[0][0] + WORD_CHARACTERS_MAX))
    excerpt = cut_around(text, [start for start, _ in spans], share)
    if excerpt == text.strip():
        return text
    missing_count = len(found) - len(pattern.findall(excerpt.replace(SHORT_OMISSION_MARK, "\0")))
    return f"{excerpt} ({missing_count} more in this text: read {reference})" if missing_count > 0 else excerpt


def shorten_hit(hit: SearchHit, excerpt: str, count_tokens: Callable[[str], int]) -> SearchHit:
    """Return a hit with an excerpt for its text, and with what that leaves out."""
    if excerpt == hit.message.text:
        return hit
    message = hit.message._replace(text=excerpt, tokens=count_tokens(excerpt))
    return replace(hit, message=message, left_out_tokens=max(hit.message.tokens - message.tokens, 1))


def find_end(text: str, start: int, tokens_max: int, count_tokens: Callable[[str], int]) -> int:
    """Return up to where a text fits from `start` on."""
    end = _find_cut(text, start + CHARACTERS_PER_TOKEN_MAX * max(tokens_max, 0))
    while end > start and (tokens := count_tokens(text[start:end])) > tokens_max:
        length = (end - start) * tokens_max // tokens - WORD_CHARACTERS_MAX
        end = _find_cut(text, start + length) if length > 0 else start
    return max(end, start)


def _find_sentence_start(text: str, position: int, length: int) -> int:
    """Go back to it if it is near, since a "never" or an "if" stands there."""
    earliest = position - length * 2 // 3
    if earliest <= 0:
        return 0
    starts = [found + len(end) for end in _SENTENCE_ENDS if (found := text.rfind(end, earliest, position)) >= 0]
    return max(starts, default=position - length // 3)


def _find_cut(text: str, position: int) -> int:
    """Return the start of the word or value at a position; near the end of the text, that end."""
    if position + WORD_CHARACTERS_MAX > len(text):
        return len(text)
    return _find_word_start(text, position)


def _find_word_start(text: str, position: int) -> int:
    space = max(text.rfind(each, max(position - WORD_CHARACTERS_MAX, 0), position) for each in " \n")
    return find_split_value(text, position if space < 0 else space + 1).start
