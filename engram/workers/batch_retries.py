"""How many messages a chat model is sent at once, and when a session is tried again after a failure."""

import random
from collections.abc import Sequence
from typing import Final, NamedTuple

from engram.projections.primary.rows import MessageRow
from engram.util.backoff import backoff_s
from engram.util.clock import Clock

CHARACTERS_MIN: Final = 4_000
"""One long message, cut as a model gets it: a thousand tokens."""

MARGIN: Final = 0.75
"""Safety factor on what a model has read: texts differ in their characters per token."""


FAST_RESPONSE_S: Final = 24.0
"""A fifth of a call's deadline: after a response within this time, it can take GROWTH_FACTOR times as much."""

GROWTH_FACTOR: Final = 4


class BatchSizer:
    """How many characters are sent at once: fewer after a model has read only a part of them, or was too slow."""

    def __init__(self, characters_max: int) -> None:
        self._read_max = characters_max
        """The model reads no more."""
        self._in_time_max = characters_max
        """The most that the model is known to answer in time."""

    @property
    def characters_max(self) -> int:
        """The limit."""
        return min(self._read_max, self._in_time_max)

    def take_batch(self, messages: Sequence[MessageRow]) -> Sequence[MessageRow]:
        """Return as many of the first messages as are sent at once: one at least, whatever its length."""
        characters = 0
        for index, message in enumerate(messages):
            characters += len(message.text)
            if index and characters > self.characters_max:
                return messages[:index]
        return messages

    def record_truncation(self, messages: Sequence[MessageRow], read_share: float) -> None:
        """Lower the limit: the model has read only `read_share` of `messages`."""
        self._read_max = _reduce_limit(self._read_max, messages, read_share * MARGIN)

    def record_timeout(self, messages: Sequence[MessageRow]) -> None:
        """Lower the limit: there was no answer to `messages` in time."""
        self._in_time_max = _reduce_limit(self._in_time_max, messages, 1 / 2)

    def record_success(self, messages: Sequence[MessageRow], seconds: float) -> None:
        """Raise what was lowered after a timeout: the answer to `messages` took so long."""
        if seconds <= FAST_RESPONSE_S:
            self._in_time_max = max(self._in_time_max, GROWTH_FACTOR * _count_characters(messages))


def _reduce_limit(limit: int, messages: Sequence[MessageRow], share: float) -> int:
    return max(CHARACTERS_MIN, min(limit, int(_count_characters(messages) * share)))


def _count_characters(messages: Sequence[MessageRow]) -> int:
    return sum(len(message.text) for message in messages)


BACKOFF_S: Final = 5.0
"""Before the second attempt; twice as much before each further one."""

FAILURES_MAX: Final = 1000
"""Failures kept in memory; dropping one costs an attempt."""


class _Failure(NamedTuple):
    attempts: int
    retry_at_s: float
    messages_max: int


class RetryTracker:
    """The failures of each session since its last success, by session key."""

    def __init__(self, clock: Clock, rng: random.Random) -> None:
        self._clock = clock
        self._rng = rng
        self._failures: dict[int, _Failure] = {}

    def __contains__(self, session_key: int) -> bool:
        return session_key in self._failures

    def is_backing_off(self, session_key: int) -> bool:
        """Return whether the next attempt at a session is not due yet."""
        failure = self._failures.get(session_key)
        return failure is not None and failure.retry_at_s > self._clock.monotonic_s()

    def messages_max(self, session_key: int, limit: int) -> int:
        """Return how many messages the next attempt takes: `limit`, or fewer after failures."""
        failure = self._failures.get(session_key)
        return limit if failure is None else min(limit, failure.messages_max)

    def reset(self, session_key: int) -> None:
        """Forget a session's failures: it succeeded, or a client asked for it."""
        self._failures.pop(session_key, None)

    def record_failure(self, session_key: int, messages_max: int, *, attempts_max: int) -> int | None:
        """Note a failure; return after how many attempts the session is to be given up, None if it is tried again."""
        failure = self._failures.pop(session_key, None)
        attempts = 1 if failure is None else failure.attempts + 1
        if attempts >= attempts_max:
            return attempts
        retry_at_s = self._clock.monotonic_s() + backoff_s(attempts, self._rng, first_s=BACKOFF_S)
        self._failures[session_key] = _Failure(attempts, retry_at_s, messages_max)
        if len(self._failures) > FAILURES_MAX:
            del self._failures[next(iter(self._failures))]
        return None
