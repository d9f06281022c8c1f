"""Options and status of the feed of Redis, and its log lines about outages."""

import logging
from typing import NamedTuple

_log = logging.getLogger(__name__)


class RedisOptions(NamedTuple):
    """Intervals and limits of the feed."""

    period_s: float = 0.05
    """Changes are written this long apart, unless a reader waits: each write costs half a millisecond of the event loop."""
    catch_up_s: float = 0.008
    """How long a reader waits for the write of its session; to a server nearby that takes one or two milliseconds."""
    sessions_max: int = 100
    """Sessions of one write."""
    fill_share: float = 0.5
    """At most this part of the time goes into a fill, so that requests come through."""
    check_s: float = 1.0
    """An idle feed looks at the state this often: a server that was flushed is noticed and filled."""
    retry_s: float = 0.1
    retry_max_s: float = 5.0


class RedisStatus(NamedTuple):
    """The state of Redis."""

    ready: bool
    """It answers readers."""
    applied: int
    """It has all changes of log entries up to this one."""
    waiting_sessions: int
    """Sessions that have changed and are not written yet."""
    compared_sessions: int | None
    """While everything is compared: how many sessions have been; else None."""
    unscrubbed: bool
    """The server's files may still hold what was forgotten."""
    last_error: str | None
    """The last error; None after the next success."""
    erasure_wait_s: float = 0.0
    """How long the server has taken no write while it may have deleted data."""


class OutageLogger:
    """Logs once that Redis cannot be used, and once that it can again, however many retries there are."""

    def __init__(self) -> None:
        self.is_logged = False

    def begin(self, what: str, reason: str) -> None:
        """Note that it cannot be used."""
        if not self.is_logged:
            _log.warning("%s; the primary store answers for it", what, extra={"error": reason})
        self.is_logged = True

    def end(self) -> None:
        """Note that it answers readers again."""
        if self.is_logged:
            _log.info("Redis is used again")
        self.is_logged = False
