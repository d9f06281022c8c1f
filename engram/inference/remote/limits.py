"""The limits of an embedding server for one request. Pure; not thread-safe.

The limits are not known in advance: 2048 texts or 10, 8191 tokens per text or 256. So they start at what most servers accept, and are
lowered when the server refuses a request.

Its speed is not known either: a millisecond per text or a second. A simple server keeps working on a request that has timed out, while
the next one waits. So the first requests are small, and only fast responses make them larger.
"""

import re
from collections.abc import Iterator, Sequence
from typing import Final

from engram.inference.chunking import group_by_size, split_text

TOKENS_MIN: Final = 64
"""Estimated tokens of a text that fits every model: the smallest read 128."""

BYTES_MIN: Final = 16 * 1024
"""Size of a request that fits every server."""

INITIAL_BATCH_SIZE: Final = 8
"""Texts of the first request."""

GROWTH_FACTOR: Final = 4
"""After a fast response the batch size may grow by this factor."""

FAST_RESPONSE_RATIO: Final = 1 / 5
"""A response within this fraction of the deadline is fast: a batch that is GROWTH_FACTOR times as large is still in time."""

DEADLINE_FACTOR_MAX: Final = 4
"""The deadline for a single text may grow by this factor: some servers load the model first, or are still busy with a request that timed
out.
"""

_token = re.compile(r"[A-Za-z]{1,5}|[^\sA-Za-z]")


class ServerLimits:
    """The limits, and the largest request that was answered under each of them."""

    def __init__(self, *, sends_dimension: bool, texts_max: int, bytes_max: int, deadline_s: float) -> None:
        self.sends_dimension = sends_dimension
        self.is_dimension_unconfirmed = sends_dimension
        """The dimension is sent, but the server has answered no such request yet."""
        self.texts_max = texts_max
        self.texts_accepted = 1
        self.bytes_max = bytes_max
        self.bytes_accepted = BYTES_MIN
        self.tokens_max: int | None = None
        """Of one text, estimated; None: none was ever too long."""
        self._tokens_accepted = TOKENS_MIN
        self._characters_accepted = TOKENS_MIN
        self.texts_in_time = INITIAL_BATCH_SIZE
        """The server answers a request with so many texts in time."""
        self.deadline_s = deadline_s
        """Of one request."""
        self._initial_deadline_s = deadline_s
        self.changes = 0
        """Counts the changes, so that of two requests refused at the same time only one looks for the cause."""

    @property
    def batch_size(self) -> int:
        """How many texts are sent in one request."""
        return min(self.texts_max, self.texts_in_time)

    def record_timeout(self, texts: Sequence[str], deadline_s: float) -> None:
        """Note that the server did not answer a request in time: the next one has fewer texts, or more time."""
        if len(texts) > 1:
            self.texts_in_time = min(self.texts_in_time, len(texts) // 2)
        else:
            self.texts_in_time = 1
            self.deadline_s = max(self.deadline_s, min(2 * deadline_s, DEADLINE_FACTOR_MAX * self._initial_deadline_s))

    def record_success(self, texts: Sequence[str], seconds: float) -> None:
        """Note that the server answered a request after so many seconds."""
        if seconds <= FAST_RESPONSE_RATIO * self._initial_deadline_s:
            self.texts_in_time = max(self.texts_in_time, GROWTH_FACTOR * len(texts))
            self.deadline_s = self._initial_deadline_s
        if self.sends_dimension:
            self.is_dimension_unconfirmed = False
        sizes = [len(text.encode()) for text in texts]
        self.texts_accepted = max(self.texts_accepted, len(texts))
        self.bytes_accepted = max(self.bytes_accepted, sum(sizes))
        longest = max(texts, key=len)
        if len(longest) > self._characters_accepted:
            self._characters_accepted = len(longest)
            self._tokens_accepted = max(self._tokens_accepted, estimate_tokens(longest))

    def may_exceed(self, texts: Sequence[str]) -> bool:
        """Return whether a request may have been refused because it exceeds a limit."""
        return (
            self.is_dimension_unconfirmed
            or len(texts) > self.texts_accepted
            or any(estimate_tokens(text) > TOKENS_MIN for text in texts)
        )

    def find_oversized_text(self, texts: Sequence[str]) -> str | None:
        """Return a text that has more characters or tokens than any accepted so far, if there is one."""
        longest, densest = max(texts, key=len), max(texts, key=estimate_tokens)
        if len(longest) > self._characters_accepted:
            return longest
        return densest if estimate_tokens(densest) > self._tokens_accepted else None

    def split_to_token_limit(self, text: str) -> list[str]:
        """Return a text in pieces that are short enough for the model: mostly it is one."""
        return [text] if self.tokens_max is None else split_by_tokens(text, self.tokens_max)

    def group_into_requests(self, texts: Sequence[str], bytes_max: int | None = None) -> Iterator[list[str]]:
        """Yield the texts in groups that fit into one request each."""
        sizes = [len(text.encode()) for text in texts]
        return group_by_size(texts, sizes, items_max=self.batch_size, size_max=bytes_max or self.bytes_max)


def estimate_tokens(text: str) -> int:
    """Return about how many tokens small models make of a text: a Han character, a digit or a mark is one each."""
    return sum(1 for _ in _token.finditer(text))


def split_by_tokens(text: str, tokens_max: int) -> list[str]:
    """Return `text` in pieces of `tokens_max` estimated tokens at most, cut where sentences or words end; no blank ones."""
    tokens = estimate_tokens(text)
    if tokens <= tokens_max:
        return [text]
    size = max(4, -(-len(text.encode()) * tokens_max // tokens))
    parts = [text[start:end] for start, end in split_text(text, size)]
    return [piece for part in parts if part.strip() for piece in split_by_tokens(part, tokens_max)]
