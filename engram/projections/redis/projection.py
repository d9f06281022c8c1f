"""Redis as a part of a node: its feed, its reader, and the wait for erasures."""

from collections.abc import Callable
from typing import TYPE_CHECKING, Final

from engram.projections.eraser import Eraser
from engram.projections.primary.store import PrimaryStore
from engram.projections.redis.client import RedisStore
from engram.projections.redis.feed import RedisFeed
from engram.projections.redis.layout import (
    KeySpace,
)
from engram.projections.redis.reader import RedisReader
from engram.projections.redis.status import RedisStatus
from engram.util.clock import Clock
from engram.util.wording import format_count

if TYPE_CHECKING:
    from engram.observability.metrics import Metrics

WINDOW_MAX: Final = 500
"""Messages of a session kept in Redis. Requests for more are answered by the primary store."""

REPLY_MESSAGES: Final = 16
"""Room in a list for the tool calls and results after a question."""

ERASURE_WAIT_S: Final = 1.0
"""How long a deletion waits for Redis to forget, beyond the milliseconds that it takes."""


def open_redis(url: str, node_id: int | None, window: int) -> RedisStore:
    """Return the key space of a node; nothing is asked of the server yet. A standalone node is node 1.

    Raises:
        ConfigError: The address has an option that the driver does not know.
    """
    return RedisStore(url, KeySpace(node_id or 1), window=min(window, WINDOW_MAX))


class RedisProjection:
    """Short-term memory in Redis, fed from the primary store."""

    def __init__(
        self,
        redis: RedisStore,
        primary: PrimaryStore,
        *,
        log_store: str,
        ttl_s: int,
        clock: Clock,
        observer: Metrics,
        new_id: Callable[[], str],
    ) -> None:
        self.redis = redis
        self.feed = RedisFeed(
            redis, primary, log_store=log_store, ttl_s=ttl_s, clock=clock, observer=observer, new_id=new_id
        )
        self.reader = RedisReader(redis, self.feed)
        self._primary = primary
        primary.add_watcher(self.feed.on_sessions_changed)

    def lag_entries(self) -> int:
        """Return by how many entries of the log Redis is behind the primary store."""
        return max(0, self._primary.applied_index - self.feed.status().applied)

    def describe_status(self) -> str:
        """Return one line about how it is doing."""
        return _format_status(self.feed.status())


class RedisErasureWaiter:
    """Waits until deleted data is gone from Redis, too. If Redis is unavailable, that is done when it is back."""

    def __init__(self, eraser: Eraser, feed: RedisFeed) -> None:
        self._eraser = eraser
        self._feed = feed

    async def wait_erased(self, index: int) -> None:
        """Return when the data deleted at `index` is gone from the files, and from Redis, which gets ERASURE_WAIT_S at most."""
        await self._eraser.wait_erased(index)
        await self._feed.wait_until_written(index, ERASURE_WAIT_S)


def _format_status(status: RedisStatus) -> str:
    waiting = f"{format_count(status.waiting_sessions, 'session')} to write" if status.waiting_sessions else "current"
    if status.last_error is not None:
        return f"{status.last_error}; {format_count(status.waiting_sessions, 'session')} to write"
    if status.compared_sessions is not None:
        return f"comparing: {format_count(status.compared_sessions, 'session')} so far"
    if not status.ready:
        return "not open yet"
    return f"{waiting}; its files must be rewritten without what was deleted" if status.unscrubbed else waiting
