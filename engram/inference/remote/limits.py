"""The limits of an embedding server for one request. Pure; not thread-safe.

The limits are not known in advance: 2048 texts or 10, 8191 tokens per text or 256. So they start at what most servers accept, and are
lowered when the server refuses a request.

Its speed is not known either: a millisecond per text or a second. A simple server keeps working on a request that has timed out, while
the next one waits. So the first requests are small, and only fast responses make them larger.
"""

import re
from collections.abc import Iterator, Sequence
from typing import Final

from engram.inference.chunking import group, split

TOKENS_MIN: Final = 64
"""Estimated tokens of a text that fits every model: the smallest read 128."""

BYTES_MIN: Final = 16 * 1024
"""Size of a request that fits every server."""

TEXTS_FIRST: Final = 8
"""Texts of the first request."""

GROWTH: Final = 4
"""After a fast response the batch size may grow by this factor."""

QUICK: Final = 1 / 5
"""A response within this fraction of the deadline is fast: a batch that is GROWTH_FACTOR times as large is still in time."""

PATIENCE: Final = 4
"""The deadline for a single text may grow by this factor: some servers load the model first, or are still busy with a request that timed
out.
"""

_token = re.compile(r"[A-Za-z]{1,5}|[^\sA-Za-z]")


class ServerLimits:
    """The limits, and the largest request that was answered under each of them."""

    def __init__(self, *, sends_dimension: bool, texts_max: int, bytes_max: int, deadline_s: float) -> None:
        self.sends_dimension = sends_dimension
        self.is_dimension_doubtful = sends_dimension
        """The dimension is sent, but the server has answered no such request yet."""
        self.texts_max = texts_max
        self.texts_taken = 1
        self.bytes_max = bytes_max
        self.bytes_taken = BYTES_MIN
        self.tokens_max: int | None = None
        """Of one text, estimated; None: none was ever too long."""
        self._tokens_taken = TOKENS_MIN
        self._characters_taken = TOKENS_MIN
        self.texts_in_time = TEXTS_FIRST
        """The server answers a request with so many texts in time."""
        self.deadline_s = deadline_s
        """Of one request."""
        self._deadline_first_s = deadline_s
        self.changes = 0
        """Counts the changes, so that of two requests refused at the same time only one looks for the cause."""

    @property
    def texts_at_once(self) -> int:
        """How many texts are sent in one request."""
        return min(self.texts_max, self.texts_in_time)

    def timed_out(self, texts: Sequence[str], deadline_s: float) -> None:
        """Note that the server did not answer a request in time: the next one has fewer texts, or more time."""
        if len(texts) > 1:
            self.texts_in_time = min(self.texts_in_time, len(texts) // 2)
        else:
            self.texts_in_time = 1
            self.deadline_s = max(self.deadline_s, min(2 * deadline_s, PATIENCE * self._deadline_first_s))

    def took(self, texts: Sequence[str], seconds: float) -> None:
        """Note that the server answered a request after so many seconds."""
        if seconds <= QUICK * self._deadline_first_s:
            self.texts_in_time = max(self.texts_in_time, GROWTH * len(texts))
            self.deadline_s = self._deadline_first_s
        if self.sends_dimension:
            self.is_dimension_doubtful = False
        sizes = [len(text.encode()) for text in texts]
        self.texts_taken = max(self.texts_taken, len(texts))
        self.bytes_taken = max(self.bytes_taken, sum(sizes))
        longest = max(texts, key=len)
        if len(longest) > self._characters_taken:
            self._characters_taken = len(longest)
            self._tokens_taken = max(self._tokens_taken, estimated_tokens(longest))

    def may_exceed(self, texts: Sequence[str]) -> bool:
        """Return whether a request may have been refused because it exceeds a limit."""
        return (
            self.is_dimension_doubtful
            or len(texts) > self.texts_taken
            or any(estimated_tokens(text) > TOKENS_MIN for text in texts)
        )

    def suspect(self, texts: Sequence[str]) -> str | None:
        """Return a text that has more characters or tokens than any accepted so far, if there is one."""
        longest, densest = max(texts, key=len), max(texts, key=estimated_tokens)
        if len(longest) > self._characters_taken:
            return longest
        return densest if estimated_tokens(densest) > self._tokens_taken else None

    def cut(self, text: str) -> list[str]:
        """Return a text in pieces that are short enough for the model: mostly it is one."""
        return [text] if self.tokens_max is None else pieces(text, self.tokens_max)

    def requests(self, texts: Sequence[str], bytes_max: int | None = None) -> Iterator[list[str]]:
        """Yield the texts in groups that fit into one request each."""
        sizes = [len(text.encode()) for text in texts]
        return group(texts, sizes, items_max=self.texts_at_once, size_max=bytes_max or self.bytes_max)


def estimated_tokens(text: str) -> int:
    """Return about how many tokens small models make of a text: a Han character, a digit or a mark is one each."""
    return sum(1 for _ in _token.finditer(text))


def pieces(text: str, tokens_max: int) -> list[str]:
    """Return `text` in pieces of `tokens_max` estimated tokens at most, cut where sentences or words end; no blank ones."""
    tokens = estimated_tokens(text)
    if tokens <= tokens_max:
        return [text]
    size = max(4, -(-len(text.encode()) * tokens_max // tokens))
    parts = [text[start:end] for start, end in split(text, size)]
    return [piece for part in parts if part.strip() for piece in pieces(part, tokens_max)]
