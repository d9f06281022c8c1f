"""Pending work of the feed: sessions to write to Redis, and files of the server to rewrite.

While a session has changes that are not in Redis yet, its readers wait briefly, or are sent to the primary store.

What was removed from Redis must leave its files as well, so the server is asked to rewrite them. A server with neither an
append-only file nor snapshots has none. Rewriting costs the server a pass over all its data, whoever owns it, so deletions
that follow each other share a rewrite: each regenerated answer is one. A lone deletion gets its own at once.
"""

from collections.abc import Container, Iterable, Sequence
from typing import Final

from engram.projections.primary.rows import SessionName
from engram.projections.redis.client import PersistenceInfo, RedisStore
from engram.util.clock import Clock

CHANGES_MAX: Final = 100_000
"""Changed sessions that are tracked, about 20 MB. When there are more, all sessions are compared instead."""

POLL_S: Final = 0.25
"""How often a server that writes its files is asked whether it is done."""

PAUSE_MAX_S: Final = 30.0
"""The pause after a rewrite doubles from POLL_S up to this. It begins anew after twice this time without a rewrite."""

RETRY_S: Final = 5.0

RETRY_MAX_S: Final = 600.0
"""Maximal delay before a server that refuses is asked again; doubled each time. It may rewrite one of two files, at full cost."""


class ChangedSessions:
    """Sessions that wait to be written, each with the first entry of the log that changed it."""

    def __init__(self, *, changes_max: int = CHANGES_MAX) -> None:
        self._waiting: dict[SessionName, int] = {}
        """In the order of their entries."""
        self._in_flight: dict[SessionName, int] = {}
        self.changes_max = changes_max
        self.has_overflowed = False
        """There were too many; they were dropped."""

    def __len__(self) -> int:
        return len(self._waiting) + len(self._in_flight)

    def __contains__(self, name: object) -> bool:
        return name in self._waiting or name in self._in_flight

    def has_change_up_to(self, name: SessionName, log_index: int) -> bool:
        """Return whether an entry up to `log_index` made a change to a session that is not written yet."""
        return self._in_flight.get(name, self._waiting.get(name, log_index + 1)) <= log_index

    def add(self, names: Iterable[SessionName], log_index: int) -> None:
        """Note that the entry at `log_index` changed sessions; it never decreases."""
        for name in names:
            self._waiting.setdefault(name, log_index)
        if len(self._waiting) > self.changes_max:
            self._waiting.clear()
            self.has_overflowed = True

    def take_batch(self, count: int) -> Sequence[SessionName]:
        """Return up to `count` sessions to be written now, the longest waiting ones; those taken before come again.

        A session that changed again since it was taken is written in its latest state, so that change is taken with it.
        """
        for name in self._in_flight:
            self._waiting.pop(name, None)
        for name in list(self._waiting)[: max(0, count - len(self._in_flight))]:
            self._in_flight[name] = self._waiting.pop(name)
        return list(self._in_flight)

    def mark_written(self, names: Iterable[SessionName]) -> None:
        """Note that sessions were written, as of when they were taken or later."""
        for name in names:
            self._in_flight.pop(name, None)

    def clear(self) -> None:
        """Drop all changes: every session is going to be compared."""
        self._waiting.clear()
        self._in_flight.clear()
        self.has_overflowed = False

    def first_pending_index(self, without: Container[SessionName] = ()) -> int | None:
        """Return the first log entry with changes to write, apart from those taken for `without`; None: there are none."""
        in_flight = (log_index for name, log_index in self._in_flight.items() if name not in without)
        firsts = [next(changes, None) for changes in (in_flight, iter(self._waiting.values()))]
        return min((first for first in firsts if first is not None), default=None)


class RedisFileScrubber:
    """Asks the server to rewrite its files, and waits for the end."""

    def __init__(self, redis: RedisStore, clock: Clock) -> None:
        self._redis = redis
        self._clock = clock
        self._is_requested = False
        self._has_started = False
        self._ended_s = 0.0
        self._pause_s = POLL_S
        self._is_stale = False
        """Data was removed after the server had begun to write the files."""
        self._not_before_s = 0.0
        self._refusals = 0

    def request_rewrite(self) -> None:
        """Request a rewrite: data was removed from Redis."""
        self._is_requested = True
        self._is_stale = True

    def idle_s(self, longest_s: float) -> float:
        """Return how long nothing needs to be done, `longest_s` at most."""
        return min(longest_s, POLL_S) if self._is_requested else longest_s

    async def step(self) -> bool:
        """Do what is due; return True once the files have none of the removed data."""
        now_s = self._clock.monotonic_s()
        if not self._is_requested or now_s < self._not_before_s:
            return False
        self._not_before_s = now_s + POLL_S
        persistence = await self._redis.read_persistence_info()
        if not (persistence.has_aof or persistence.has_snapshots):
            return self._finish()
        if persistence.is_writing:
            return False
        if not self._has_started:
            await self._start_rewrite(persistence, now_s)
            return False
        self._has_started = False
        self._ended_s = now_s
        self._not_before_s = now_s + self._pause_s
        self._pause_s = min(2 * self._pause_s, PAUSE_MAX_S)
        if self._is_stale or persistence.has_failed:
            return False
        return self._finish()

    async def _start_rewrite(self, persistence: PersistenceInfo, now_s: float) -> None:
        if now_s - self._ended_s > 2 * PAUSE_MAX_S:
            self._pause_s = POLL_S
        self._is_stale = False
        await self._redis.rewrite_files(persistence)
        self._has_started = True
        self._refusals = 0

    @property
    def is_under_way(self) -> bool:
        """Whether the server has begun to write files without the removed data. It finishes that by itself."""
        return self._has_started and not self._is_stale

    @property
    def is_refused(self) -> bool:
        """Whether the server did not do it when it was asked last."""
        return self._refusals > 0

    def postpone(self) -> None:
        """Note a refusal, and wait before the next request, longer each time."""
        self._not_before_s = self._clock.monotonic_s() + min(RETRY_MAX_S, RETRY_S * 2.0 ** min(self._refusals, 10))
        self._refusals += 1

    def _finish(self) -> bool:
        self._is_requested = False
        self._has_started = False
        return True
