"""The feed of Redis: one task that keeps this node's key space up to date, and knows whether readers can trust it.

The projector's store calls `changed` for every batch, before its verdicts are given; `run` writes those sessions.

Only what was seen since an epoch began is trusted. The feed begins one when it starts, and whenever the state in Redis is not
the one it wrote last. Then everything is compared, in steps, while readers are sent to the primary store. A server that was
only unreachable still has that state, and the feed continues from there.
"""

import asyncio
import logging
from collections.abc import Callable, Collection, Container
from contextlib import suppress
from typing import TYPE_CHECKING

import msgspec

from engram.errors import StorageError
from engram.projections.primary.rows import SessionName
from engram.projections.primary.store import PrimaryStore
from engram.projections.redis.backfill import Backfill, Written, clear, read
from engram.projections.redis.client import (
    RedisAwayError,
    RedisChangedError,
    RedisFailedError,
    RedisFullError,
    RedisStore,
)
from engram.projections.redis.layout import RedisState
from engram.projections.redis.pending import Changes, Scrubbing
from engram.projections.redis.queries import Known
from engram.projections.redis.status import Outage, RedisOptions, RedisStatus
from engram.util.clock import Clock

if TYPE_CHECKING:
    from engram.observability.metrics import Metrics

KNOWN_MAX = 20_000
"""Sessions whose content in Redis is remembered, some 5 MB: only new messages are sent for them."""

STOP_S = 1.0
"""How long shutdown waits for the last write. The next start finds what is not written then."""

_log = logging.getLogger(__name__)


class RedisFeed:
    """Carries sessions from `source` into `store`. One task runs it; readers ask it."""

    def __init__(
        self,
        store: RedisStore,
        source: PrimaryStore,
        *,
        log_store: str,
        clock: Clock,
        observer: "Metrics",
        new_id: Callable[[], str],
        options: RedisOptions | None = None,
    ) -> None:
        self._store = store
        self._source = source
        self._log_store = log_store
        self._clock = clock
        self._observer = observer
        self._new_id = new_id
        self._options = options or RedisOptions()
        self._changes = Changes()
        self._removed: set[SessionName] = set()
        """Changed sessions that lost something."""
        self._known: dict[SessionName, Known] = {}
        self._written: RedisState | None = None
        """The state that was written last, as far as is known."""
        self._attempted: RedisState | None = None
        """The state of a write whose outcome is unknown."""
        self._filling: Backfill | None = None
        self._drops = False
        """Whether the key space is emptied before everything is compared."""
        self._scrubbing = Scrubbing(store, clock)
        self._serves = False
        self._outage = Outage()
        self._is_full = False
        """The server has no memory left, as far as is known: it takes no transaction, but single commands that delete."""
        self._is_emptied = False
        """Nothing was written since everything was dropped."""
        self._operation = "open"
        self._last_error: str | None = None
        self._retry_s = self._options.retry_s
        self._wake = asyncio.Event()
        self._moved = asyncio.Event()
        """Set, and replaced, whenever changes were written or Redis was given up."""

    def changed(self, names: Collection[SessionName], removed: Collection[SessionName], log_index: int) -> None:
        """Note that the entries up to `log_index` changed the sessions `names`, and took something out of `removed`."""
        if not names:
            return
        self._changes.add(names, log_index)
        self._removed.update(name for name in removed if name.session_id)
        if self._changes.has_overflowed:
            self._removed.clear()
        self._wake.set()

    def repair(self, name: SessionName) -> None:
        """Write a session again, which a reader found incomplete."""
        self._known.pop(name, None)
        self._changes.add([name], self._source.applied_index)
        self._wake.set()

    def refill(self) -> None:
        """Drop everything, and write it again; `status` tells how far that is."""
        self._drops = True
        self._doubt()

    def status(self) -> RedisStatus:
        """Return its state."""
        state = self._written
        return RedisStatus(
            ready=self._serves and self._last_error is None,
            applied=0 if state is None or not state.complete else self._reaches(),
            waiting_sessions=len(self._changes),
            compared_sessions=None if self._filling is None else self._filling.compared,
            unscrubbed=state is None or state.unscrubbed,
            last_error=self._last_error,
        )

    def waiting(self) -> Changes:
        """Return the sessions that have changed and are not written yet."""
        return self._changes

    def trusted(self, name: SessionName) -> RedisState | None:
        """Return the oldest state with which Redis has the current `name`; None: read from the primary store."""
        return self._written if self._serves and name not in self._changes else None

    def is_trusted(self, seen: RedisState | None, since: RedisState) -> bool:
        """Return whether a response with the state `seen` can be used; `since` was the last known state at the request."""
        return seen is not None and seen.epoch == since.epoch and seen.number >= since.number and seen.complete

    def suspect(self, operation: str, error: str) -> None:
        """Stop reads from Redis, after a reader's failure, until the feed has checked it."""
        self._observer.short_term_store_failed(operation)
        self._last_error = f"{operation}: {error}"
        self._serves = False
        self._wake.set()

    async def wait_past(self, log_index: int, timeout_s: float) -> None:
        """Return when Redis has all changes up to `log_index`, or is unavailable, or after `timeout_s`."""
        try:
            async with asyncio.timeout(timeout_s):
                while self._is_awaited(log_index):
                    await self._moved.wait()
        except TimeoutError:
            _log.warning("Redis still holds what was forgotten", extra={"log_index": log_index})

    def _is_awaited(self, log_index: int) -> bool:
        if self._is_full:
            return bool(self._removed)
        return self._last_error is None and self._written is not None and self._reaches() < log_index

    async def run(self) -> None:
        """Feed until cancelled; pending changes are written then, if that is possible at once."""
        try:
            while True:
                try:
                    await self._resume()
                    while True:
                        await self._round()
                except RedisChangedError as error:
                    await self._distrust(error)
                except RedisFailedError as error:
                    await self._fail(error)
        finally:
            await self._end()

    async def _resume(self) -> None:
        """Read the state of the server, and continue from it if it is the one that was written last."""
        self._operation = "open"
        found = await self._store.state()
        self._known.clear()
        if found is not None and found in (self._written, self._attempted) and not self._changes.has_overflowed:
            self._written = found
        else:
            await self._begin(found)
        self._attempted = None
        if not self._is_full:
            self._last_error = None
        self._serve()

    async def _begin(self, found: RedisState | None) -> None:
        """Begin an epoch: everything is compared."""
        is_clean = found is not None and found.store == self._log_store and not found.unscrubbed
        state = RedisState(
            store=self._log_store, epoch=self._new_id(), number=0, applied=0, complete=False, unscrubbed=not is_clean
        )
        if self._drops:
            await clear(self._store)
            self._drops, self._is_emptied = False, True
        try:
            await self._store.begin(state)
        except RedisFullError:
            self._drops = not self._is_emptied  # its data cannot be trusted, and the memory is needed
            raise
        self._is_emptied = False
        self._changes.forget()
        self._removed.clear()
        self._written = state
        self._filling = Backfill(self._source, self._store, store=self._log_store, write=self._write_filling)

    def _doubt(self) -> None:
        """Forget the known state: everything must be compared."""
        self._serves = False
        self._written = self._attempted = None
        self._wake.set()

    def _serve(self) -> None:
        self._serves = self._written is not None and self._written.complete
        self._tell()

    def _tell(self) -> None:
        self._moved.set()
        self._moved = asyncio.Event()

    async def _round(self) -> None:
        self._wake.clear()
        if self._changes.has_overflowed:
            raise RedisChangedError("more sessions changed than can be tracked")
        if self._written is None or not self._serves:
            await self._check()
        started_s = self._clock.monotonic_s()
        await self._write_changes()
        if self._filling is not None:
            await self._fill(self._filling)
        await self._scrub()
        self._last_error = None
        self._is_full = False
        if self._serves:
            self._retry_s = self._options.retry_s
            self._outage.end()
        await self._pause(self._clock.monotonic_s() - started_s)

    async def _check(self) -> None:
        """Make sure that the server has the state that was written last."""
        self._operation = "open"
        if await self._store.state() != self._expected():
            raise RedisChangedError("the state of Redis is not the one that was written last")
        self._serve()

    async def _write_changes(self) -> None:
        self._operation = "write"
        names = self._changes.take(self._options.sessions_max)
        while names:
            written = await read(self._source, names, self._known, window=self._store.window, store=self._log_store)
            done = written.names
            await self._write(written, removes=not self._removed.isdisjoint(done))
            self._removed.difference_update(name for name in done if name not in self._changes)
            names = [name for name in names if name not in set(done)]

    async def _write_filling(self, written: Written, removes: bool) -> None:  # noqa: FBT001  called through a Callable
        await self._write(written, removes=removes)

    async def _write(self, written: Written, *, removes: bool) -> None:
        """Write sessions, with the state that follows."""
        before = self._expected()
        after = msgspec.structs.replace(
            before,
            number=before.number + 1,
            applied=self._reaches(without=frozenset(written.names)),
            unscrubbed=before.unscrubbed or removes or bool(written.removals),
        )
        await self._replace(before, after, written)
        if len(self._known) > KNOWN_MAX:
            self._known.clear()
        for name in written.names:
            self._known.pop(name, None)
        self._known.update(written.known)
        self._changes.done(written.names)
        if removes or written.removals:
            self._scrubbing.want()
        self._tell()

    async def _replace(self, before: RedisState, after: RedisState, written: Written | None = None) -> None:
        self._attempted = after
        await self._store.write(before, after, *(() if written is None else (written.puts, written.removals)))
        self._written, self._attempted = after, None

    def _expected(self) -> RedisState:
        if self._written is None:
            raise RedisChangedError("it must be filled again")
        return self._written

    def _reaches(self, without: Container[SessionName] = ()) -> int:
        """Return the last log entry up to which all changes are in Redis, apart from sessions not compared yet."""
        first = self._changes.first_index(without)
        return self._source.applied_index if first is None else first - 1

    async def _fill(self, filling: Backfill) -> None:
        self._operation = "fill"
        if not filling.is_done:
            await filling.step()
        if not filling.is_done:
            return
        before = self._expected()
        await self._replace(before, msgspec.structs.replace(before, number=before.number + 1, complete=True))
        self._filling = None  # only now: if the write above fails, it must be repeated
        if before.unscrubbed:
            self._scrubbing.want()
        self._serve()
        _log.info("Redis is filled", extra={"sessions": filling.compared, "messages": filling.messages})

    async def _scrub(self) -> None:
        """Clean the server's files of removed data."""
        self._operation = "scrub"
        if self._filling is None and await self._rewrite_files():
            before = self._expected()
            await self._replace(before, msgspec.structs.replace(before, number=before.number + 1, unscrubbed=False))

    async def _rewrite_files(self) -> bool:
        """Do the next step of rewriting them; return whether they are clean now."""
        try:
            return await self._scrubbing.step()
        except RedisAwayError:
            raise
        except RedisFailedError as error:  # a server that others run may not allow it; all else goes on
            self._observer.short_term_store_failed("scrub")
            if not self._scrubbing.is_refused:
                _log.warning("Redis does not rewrite its files", extra={"error": str(error)})
            self._scrubbing.postpone()
            return False

    async def _fail(self, error: RedisFailedError) -> None:
        self._is_full = isinstance(error, RedisFullError)
        # The data of a full server is right, apart from changes that it has not taken.
        self._give_up(f"{self._operation}: {error}", serves=self._serves and self._is_full)
        self._outage.begin("Redis failed", self._last_error or "")
        await self._wait_to_retry()

    async def _distrust(self, error: RedisChangedError) -> None:
        if not self._outage.is_told:
            _log.warning("comparing everything in Redis", extra={"reason": str(error)})
        self._doubt()
        self._tell()
        if self._filling is not None:  # again, and before everything was compared: another program writes there
            self._give_up(f"{error}; does another engram use this NODE_ID on this server?")
            self._outage.begin("Redis cannot be used", self._last_error or "")
            await self._wait_to_retry()

    def _give_up(self, reason: str, *, serves: bool = False) -> None:
        self._serves = serves
        self._last_error = reason
        self._observer.short_term_store_failed(self._operation)
        self._tell()

    async def _wait_to_retry(self) -> None:
        ends_s = self._clock.monotonic_s() + self._retry_s
        self._retry_s = min(2 * self._retry_s, self._options.retry_max_s)
        while (left_s := ends_s - self._clock.monotonic_s()) > 0:
            if not self._is_full:
                await asyncio.sleep(left_s)
                continue
            self._wake.clear()
            with suppress(RedisFailedError):
                await self._forget_without_room()
            with suppress(TimeoutError):
                async with asyncio.timeout(self._scrubbing.idle_s(left_s)):
                    await self._wake.wait()

    async def _forget_without_room(self) -> None:
        """Delete from a full server what is to be forgotten, and before that the state, so that everything is compared."""
        if gone := set(self._removed):
            await self._store.remove(gone)
            self._removed -= gone  # nothing can have been written there meanwhile
            self._doubt()
            self._scrubbing.want()
            self._tell()
        await self._rewrite_files()

    async def _end(self) -> None:
        """Write pending changes, if that is possible at once, and close."""
        with suppress(RedisFailedError, RedisChangedError, StorageError, TimeoutError):
            async with asyncio.timeout(STOP_S):
                if self._serves and self._changes:
                    await self._resume()  # a write may have been cut off: then it is known now what came of it
                    await self._write_changes()
        await self._store.close()

    async def _pause(self, worked_s: float) -> None:
        """Pause after a write, and, if nothing is pending, until something changes."""
        options = self._options
        if self._filling is not None:
            await asyncio.sleep(worked_s * (1 - options.fill_share) / options.fill_share)
            return
        await asyncio.sleep(options.period_s)
        if self._changes or self._wake.is_set():
            return
        try:
            async with asyncio.timeout(self._scrubbing.idle_s(options.check_s)):
                await self._wake.wait()
        except TimeoutError:
            await self._check()
