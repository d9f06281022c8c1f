"""Backoff for workers: after a pass that met an outage of a server or the log, a worker pauses, for longer each time."""

import logging
import random

from engram.errors import TimedOutError, UnavailableError
from engram.util.backoff import backoff_s

BACKOFF_S = 1.0
BACKOFF_MAX_S = 60.0
"""After a pass that met an outage; doubled from one such pass to the next."""

_logger = logging.getLogger(__name__)

Outage = UnavailableError | TimedOutError


class OutageBackoff:
    """The outages that one worker met."""

    def __init__(self, worker_name: str, rng: random.Random) -> None:
        """`worker_name` names the worker in log lines."""
        self._worker_name = worker_name
        self._rng = rng
        self._failed_passes = 0
        self.current: Outage | None = None
        """Why the current pass, or else the last one, had to stop."""
        self.latest: Outage | None = None
        """Why the last finished pass had to stop."""

    def begin_pass(self) -> None:
        """Note that a new pass begins."""
        self.current = None

    def record_outage(self, outage: Outage) -> None:
        """Note an outage."""
        if self.current is None:
            retry_after_s: float | None = getattr(outage, "retry_after_s", None)
            hint = "" if retry_after_s is None else f"; it asks for a pause of {retry_after_s:.0f} s"
            _logger.warning(
                "%s pauses: %s%s", self._worker_name, outage, hint, extra={"outages": self._failed_passes + 1}
            )
        self.current = outage

    def end_pass(self) -> None:
        """Note that the pass is over."""
        self._failed_passes = 0 if self.current is None else self._failed_passes + 1
        self.latest = self.current

    def reset(self) -> None:
        """Reset: this node no longer does the work."""
        self._failed_passes, self.current, self.latest = 0, None, None

    def wait_s(self) -> float:
        """Return how long to wait before the next pass; at least as long as the server asks for."""
        wait_s = backoff_s(self._failed_passes, self._rng, first_s=BACKOFF_S, max_s=BACKOFF_MAX_S)
        retry_after_s: float | None = getattr(self.current, "retry_after_s", None)
        return wait_s if retry_after_s is None else max(wait_s, retry_after_s)
