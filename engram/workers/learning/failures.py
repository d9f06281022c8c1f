"""Decides what follows when the model fails on a batch: a pause for all, a smaller batch, or a skipped message."""

import logging
import random
from collections.abc import Sequence
from functools import partial
from typing import Final, NamedTuple

from engram.inference.chat import ChatError
from engram.learning.state import SkipReason
from engram.observability.metrics import Metrics
from engram.projections.primary.rows import MessageRow
from engram.util.backoff import backoff_s
from engram.util.clock import Clock
from engram.workers.batch_retries import BACKOFF_S, FAILURES_MAX, BatchSizer
from engram.workers.learning.budget import Payer
from engram.workers.learning.checker import probe_model
from engram.workers.learning.metered_model import MeteredModel
from engram.workers.outage_backoff import BACKOFF_MAX_S

ATTEMPTS_MAX: Final = 3
"""Failures in a row, while the model works for others, after which a single message is skipped. A longer batch is halved first."""

REFUSALS_MAX: Final = 2
"""The same for a server that says that a request will never succeed. Some are wrong about that."""

SESSION_BACKOFF_MAX_S: Final = 2 * BACKOFF_MAX_S
"""Longer than a pause for all, so that a batch that the server keeps postponing lets others go first."""

_log = logging.getLogger(__name__)


class _Retry(NamedTuple):
    """The next attempt at a session."""

    suspects: int
    """The failure was among so many of its first unread messages."""
    messages_max: int
    attempts: int = 0
    postponements: int = 0
    due_s: float = 0.0


class FailureHandler:
    """Handles the failures of one model, during one leadership. It finds a message that the model fails on by bisection."""

    def __init__(
        self, model: MeteredModel, sizer: BatchSizer, *, clock: Clock, rng: random.Random, metrics: Metrics
    ) -> None:
        self._model = model
        self._sizer = sizer
        self._clock = clock
        self._rng = rng
        self._metrics = metrics
        self._retries: dict[int, _Retry] = {}
        """By session key."""

    def is_backing_off(self, session_key: int) -> bool:
        """Return whether the next attempt at a session is not due yet."""
        retry = self._retries.get(session_key)
        return retry is not None and retry.due_s > self._clock.monotonic_s()

    def messages_max(self, session_key: int, limit: int) -> int:
        """Return how many messages the next attempt takes: `limit`, or fewer after failures."""
        retry = self._retries.get(session_key)
        return limit if retry is None else min(limit, retry.messages_max)

    def record_done(self, session_key: int, count: int) -> None:
        """Note that so many messages of a session were read or skipped."""
        retry = self._retries.pop(session_key, None)
        if retry is not None and retry.suspects > count:
            self._retries[session_key] = _Retry(retry.suspects - count, retry.suspects - count)

    async def record_failure(self, payer: Payer, messages: Sequence[MessageRow], error: ChatError) -> SkipReason | None:
        """Count a failure against a batch; return why its only message is to be skipped, or None if it is tried again.

        Raises:
            EngramError: The server asks for a pause, or fails on other requests, too.
        """
        key, count, half = messages[0].session_key, len(messages), max(1, len(messages) // 2)
        previous = self._retries.get(key, _Retry(0, count))
        if error.is_postponed:
            # A batch that is postponed again may be larger than a limit on tokens ever lets through.
            postponements = previous.postponements + 1
            retry = previous._replace(messages_max=half if postponements > 1 else count, postponements=postponements)
            self._schedule(key, retry, backoffs=postponements)
            raise error
        if error.kind == "late":
            self._sizer.record_timeout(messages)
        is_transient = error.kind in {"failed", "late"} and not error.permanent
        if is_transient or count == 1 or not previous.suspects:
            await probe_model(partial(self._model.complete, payer))
        if error.read_share is not None:
            self._sizer.record_truncation(messages, error.read_share)
        attempts = previous.attempts + 1
        if count > 1 or attempts < (REFUSALS_MAX if error.permanent else ATTEMPTS_MAX):
            self._schedule(key, _Retry(count, half, attempts), backoffs=attempts if is_transient or count == 1 else 0)
            return None
        self._retries.pop(key, None)
        self._metrics.count_abandoned_work("learning")
        _log.warning("the model fails on a message, which is skipped: %s", error)
        return _name_reason(error)

    def _schedule(self, session_key: int, retry: _Retry, *, backoffs: int) -> None:
        wait_s = backoffs and backoff_s(backoffs, self._rng, first_s=BACKOFF_S, max_s=SESSION_BACKOFF_MAX_S)
        self._retries.pop(session_key, None)
        self._retries[session_key] = retry._replace(due_s=self._clock.monotonic_s() + wait_s)
        if len(self._retries) > FAILURES_MAX:
            del self._retries[next(iter(self._retries))]


def _name_reason(error: ChatError) -> SkipReason:
    if error.kind == "cut" or error.read_share is not None:
        return "too_long"
    if error.kind == "late":
        return "timeout"
    if error.kind == "useless":
        return "unusable"
    return "refused" if error.permanent else "failed"
