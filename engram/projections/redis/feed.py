"""The feed of Redis: one task that keeps this node's key space up to date, and knows whether readers can trust it.

The projector's store calls `on_sessions_changed` for every batch, before its verdicts are given; `run` writes those sessions.

Only what was seen since an epoch began is trusted. The feed begins one when it starts, and whenever the state in Redis is not
the one it wrote last. Then everything is compared, in steps, while readers are sent to the primary store. A server that was
only unreachable still has that state, and the feed continues from there.
"""

import asyncio
import logging
from collections.abc import Callable, Collection, Container, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING

import msgspec

from engram.errors import StorageError
from engram.projections.primary.rows import SessionName
from engram.projections.primary.store import PrimaryStore
from engram.projections.redis.backfill import Backfill, clear_key_space
from engram.projections.redis.batches import BatchBuilder, WriteBatch
from engram.projections.redis.client import (
    RedisChangedError,
    RedisFailedError,
    RedisFullError,
    RedisStore,
    RedisUnreachableError,
)
from engram.projections.redis.deadline import idle_timeout
from engram.projections.redis.layout import RedisState
from engram.projections.redis.pending_work import ChangedSessions, RedisFileScrubber
from engram.projections.redis.queries import RedisContents
from engram.projections.redis.status import OutageLogger, RedisOptions, RedisStatus
from engram.util.clock import Clock

if TYPE_CHECKING:
    from engram.observability.metrics import Metrics

TRACKED_SESSIONS_MAX = 20_000
"""Sessions whose content in Redis is remembered, some 5 MB: only new messages are sent for them."""

STOP_TIMEOUT_S = 1.0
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
        ttl_s: int,
        clock: Clock,
        observer: Metrics,
        new_id: Callable[[], str],
        options: RedisOptions | None = None,
    ) -> None:
        self._store = store
        self._source = source
        self._ttl_s = ttl_s
        self._batches = BatchBuilder(source, log_store=log_store, window=store.window, ttl_s=ttl_s, clock=clock)
        self._clock = clock
        self._observer = observer
        self._new_id = new_id
        self._options = options or RedisOptions()
        self._changes = ChangedSessions()
        self._removed: set[SessionName] = set()
        """Changed sessions that lost something."""
        self._erasure_since_s: float | None = None
        """Since when a deletion waits for the server to take a write; None: none does."""
        self._contents: dict[SessionName, RedisContents] = {}
        self._written_state: RedisState | None = None
        """The state that was written last, as far as is known."""
        self._attempted_state: RedisState | None = None
        """The state of a write whose outcome is unknown."""
        self._backfill: Backfill | None = None
        self._must_clear = False
        """Whether the key space is emptied before everything is compared."""
        self._scrubber = RedisFileScrubber(store, clock)
        self._erased_index = 0
        """What was deleted up to this log index has left the server, and its files if it rewrites them."""
        self._is_serving = False
        self._outage = OutageLogger()
        self._is_full = False
        """The server has no memory left, as far as is known: it takes no transaction, but single commands that delete."""
        self._is_emptied = False
        """Nothing was written since everything was dropped."""
        self._operation = "open"
        self._last_error: str | None = None
        self._retry_s = self._options.retry_s
        self._wake = asyncio.Event()
        self._write_requested = asyncio.Event()
        """Set by a read or a deletion: it cuts the pause between two writes short."""
        self._progress = asyncio.Event()
        """Set, and replaced, whenever changes were written or Redis was given up."""

    def on_sessions_changed(
        self, names: Collection[SessionName], removed: Collection[SessionName], log_index: int
    ) -> None:
        """Note that the entries up to `log_index` changed the sessions `names`, and took something out of `removed`."""
        if not names:
            return
        self._changes.add(names, log_index)
        self._removed.update(name for name in removed if name.session_id)
        if self._removed and self._erasure_since_s is None:
            self._erasure_since_s = self._clock.monotonic_s()
        if self._changes.has_overflowed:
            self._removed.clear()
        self._wake.set()

    def repair_session(self, name: SessionName) -> None:
        """Write a session again, which a reader found absent or incomplete."""
        self._observer.count_redis_sessions("missed", 1)
        self._batches.note_miss(name)
        self._contents.pop(name, None)
        self._changes.add([name], self._source.applied_index)
        self._wake.set()

    def refill(self) -> None:
        """Drop everything, and write the sessions in use again; `status` tells how far that is."""
        self._must_clear = True
        self._invalidate_state()

    def status(self) -> RedisStatus:
        """Return its state."""
        state, since_s = self._written_state, self._erasure_since_s
        is_known = state is not None and state.complete and not self._changes.has_overflowed
        return RedisStatus(
            ready=self._is_serving and self._last_error is None,
            applied=self._written_up_to_index() if is_known else 0,
            waiting_sessions=len(self._changes),
            compared_sessions=None if self._backfill is None else self._backfill.compared,
            unscrubbed=state is None or state.unscrubbed,
            last_error=self._last_error,
            erasure_wait_s=0.0 if since_s is None else self._clock.monotonic_s() - since_s,
        )

    def pending_sessions(self) -> ChangedSessions:
        """Return the sessions that have changed and are not written yet."""
        return self._changes

    async def wait_until_current(self, names: Sequence[SessionName]) -> RedisState | None:
        """Return the oldest state with which Redis has these sessions as they are now; None: read from the primary store.

        If they have changed, they are written at once, unless that would take long: the server is full, or many others wait.
        """
        log_index = self._source.applied_index

        def is_behind() -> bool:
            return any(self._changes.has_change_up_to(name, log_index) for name in names)

        if is_behind() and not self._is_full and len(self._changes) <= self._options.sessions_max:
            self._write_requested.set()
            with suppress(TimeoutError):
                async with idle_timeout(self._options.catch_up_s):
                    while self._is_serving and is_behind():
                        await self._progress.wait()
        return self._written_state if self._is_serving and not (is_behind() or self._changes.has_overflowed) else None

    def report_read_failure(self, error: str) -> None:
        """Stop reads from Redis, after a reader's failure, until the feed has checked it."""
        self._observer.count_redis_failure("read")
        self._last_error = f"read: {error}"
        self._is_serving = False
        self._wake.set()

    async def wait_until_written(self, log_index: int, timeout_s: float) -> None:
        """Return when Redis has all changes up to `log_index`, or is unavailable, or after `timeout_s`."""
        self._write_requested.set()
        try:
            async with asyncio.timeout(timeout_s):
                while self._is_still_pending(log_index):
                    await self._progress.wait()
        except TimeoutError:
            _log.warning("Redis still holds what was forgotten", extra={"log_index": log_index})

    def _is_still_pending(self, log_index: int) -> bool:
        if self._is_full:
            return bool(self._removed)
        return self._last_error is None and self._written_state is not None and self._written_up_to_index() < log_index

    async def run(self) -> None:
        """Feed until cancelled; pending changes are written then, if that is possible at once."""
        try:
            if await self._source.unconfirmed_erasure_index():  # an earlier run may have left it undone
                self._erasure_since_s = self._clock.monotonic_s()
            while True:
                try:
                    await self._resume()
                    while True:
                        await self._run_round()
                except RedisChangedError as error:
                    await self._handle_unexpected_state(error)
                except RedisFailedError as error:
                    await self._handle_failure(error)
        finally:
            await self._flush_and_close()

    async def finish_erasures(self, log_index: int, timeout_s: float) -> None:
        """After `run` has ended: remove what was deleted up to `log_index` from the server, and have it rewrite its files.

        If it is not known which sessions that concerns, all are removed. The next start writes them again.

        Raises:
            RedisFailedError: The server failed, or did not get that far within `timeout_s`.
        """
        if log_index <= self._erased_index:
            return
        self._scrubber = RedisFileScrubber(self._store, self._clock)  # one that does not pause after an earlier rewrite
        self._scrubber.request_rewrite()
        try:
            async with asyncio.timeout(timeout_s):
                if not self._is_serving or self._written_up_to_index() < log_index:
                    await clear_key_space(self._store)
                while not (await self._rewrite_files() or self._scrubber.is_refused):  # noqa: ASYNC110 - it polls the server
                    await asyncio.sleep(self._scrubber.idle_s(timeout_s))
        except TimeoutError:
            if not self._scrubber.is_under_way:
                raise RedisUnreachableError(f"it took more than {timeout_s:g} s") from None
        finally:
            await self._store.close()

    async def _resume(self) -> None:
        """Read the state of the server, and continue from it if it is the one that was written last."""
        self._operation = "open"
        server_state = await self._store.read_state()
        self._contents.clear()
        if (
            server_state is not None
            and server_state in (self._written_state, self._attempted_state)
            and not self._changes.has_overflowed
        ):
            self._written_state = server_state
            if server_state.unscrubbed and not self._is_full:
                self._scrubber.request_rewrite()  # a restart of the server may have cut one off
        else:
            await self._begin_epoch(server_state)
        self._attempted_state = None
        if not self._is_full:
            self._last_error = None
        self._update_serving()

    async def _begin_epoch(self, server_state: RedisState | None) -> None:
        """Begin an epoch: everything is compared, and the server's files are rewritten.

        They may have deleted text whose keys have expired, which no comparison can see.
        """
        state = RedisState(
            store=self._batches.log_store,
            epoch=self._new_id(),
            number=0,
            applied=0,
            complete=False,
            unscrubbed=True,
            ttl_s=self._ttl_s,
        )
        if self._must_clear or self._may_have_another_ttl(server_state):
            await clear_key_space(self._store)
            self._must_clear, self._is_emptied = False, True
            self._scrubber.request_rewrite()  # a full server gets no further
        try:
            await self._store.overwrite_state(state)
        except RedisFullError:
            self._must_clear = not self._is_emptied  # its data cannot be trusted, and the memory is needed
            raise
        self._is_emptied = False
        self._changes.clear()
        self._removed.clear()
        self._written_state = state
        self._backfill = Backfill(self._source, self._store, self._batches, self._write_batch)

    def _may_have_another_ttl(self, server_state: RedisState | None) -> bool:
        """Return whether there may be keys that an earlier version or setting gave another life, or an endless one."""
        if server_state is None:
            return not self._is_emptied
        return server_state.ttl_s != self._ttl_s

    def _invalidate_state(self) -> None:
        """Forget the known state: everything must be compared."""
        self._is_serving = False
        self._written_state = self._attempted_state = None
        self._wake.set()

    def _update_serving(self) -> None:
        self._is_serving = self._written_state is not None and self._written_state.complete
        self._notify_progress()

    def _notify_progress(self) -> None:
        self._progress.set()
        self._progress = asyncio.Event()

    async def _run_round(self) -> None:
        self._wake.clear()
        self._write_requested.clear()
        if self._changes.has_overflowed:
            raise RedisChangedError("more sessions changed than can be tracked")
        if self._written_state is None or not self._is_serving:
            await self._check_server_state()
        started_s = self._clock.monotonic_s()
        await self._write_changes()
        self._restart_erasure_wait()
        if self._backfill is not None:
            await self._advance_backfill(self._backfill)
        await self._scrub_server_files()
        self._last_error = None
        self._is_full = False
        if self._is_serving:
            self._retry_s = self._options.retry_s
            self._outage.end()
            if self._scrubber.is_refused or not self._expected_state().unscrubbed:
                self._erased_index = self._written_up_to_index()
        await self._pause(self._clock.monotonic_s() - started_s)

    def _restart_erasure_wait(self) -> None:
        self._erasure_since_s = self._clock.monotonic_s() if self._removed else None

    async def _check_server_state(self) -> None:
        """Make sure that the server has the state that was written last."""
        self._operation = "open"
        if await self._store.read_state() != self._expected_state():
            raise RedisChangedError("the state of Redis is not the one that was written last")
        self._update_serving()

    async def _write_changes(self) -> None:
        self._operation = "write"
        names = self._changes.take_batch(self._options.sessions_max)
        while names:
            batch = await self._batches.build(names, self._contents)
            done = await self._write_batch(batch)
            self._removed.difference_update(name for name in done if name not in self._changes)
            names = [name for name in names if name not in done]

    async def _write_batch(self, batch: WriteBatch) -> set[SessionName]:
        """Write sessions, with the state that follows. Return those that are done: the others had lost their lists."""
        # Even a session without keys may be in the server's files.
        erases = not self._removed.isdisjoint(batch.names)
        before = self._expected_state()
        after = msgspec.structs.replace(
            before,
            number=before.number + 1,
            applied=self._written_up_to_index(without=frozenset(batch.names)),
            unscrubbed=before.unscrubbed or erases,
        )
        incomplete = await self._commit_state(before, after, batch)
        done = set(batch.names) - incomplete
        if len(self._contents) > TRACKED_SESSIONS_MAX:
            self._contents.clear()
        for name in batch.names:
            self._contents.pop(name, None)
        self._contents.update({name: contents for name, contents in batch.contents.items() if name in done})
        self._changes.mark_written(done)
        self._observer.count_redis_sessions("written", len(batch.puts) - len(incomplete))
        self._observer.count_redis_sessions("left_out", len(batch.removals))
        if erases:
            self._scrubber.request_rewrite()
        self._notify_progress()
        return done

    async def _commit_state(
        self, before: RedisState, after: RedisState, batch: WriteBatch | None = None
    ) -> set[SessionName]:
        self._attempted_state = after
        incomplete = await self._store.write(before, after, *(() if batch is None else (batch.puts, batch.removals)))
        self._written_state, self._attempted_state = after, None
        return incomplete

    def _expected_state(self) -> RedisState:
        if self._written_state is None:
            raise RedisChangedError("it must be filled again")
        return self._written_state

    def _written_up_to_index(self, without: Container[SessionName] = ()) -> int:
        """Return the last log entry up to which all changes are in Redis, apart from sessions not compared yet."""
        first = self._changes.first_pending_index(without)
        return self._source.applied_index if first is None else first - 1

    async def _advance_backfill(self, backfill: Backfill) -> None:
        self._operation = "fill"
        if not backfill.is_done:
            await backfill.step()
        if not backfill.is_done:
            return
        before = self._expected_state()
        await self._commit_state(before, msgspec.structs.replace(before, number=before.number + 1, complete=True))
        self._backfill = None  # only now: if the write above fails, it must be repeated
        self._scrubber.request_rewrite()
        self._update_serving()
        _log.info("Redis is filled", extra={"sessions": backfill.compared, "messages": backfill.messages})

    async def _scrub_server_files(self) -> None:
        """Clean the server's files of removed data."""
        self._operation = "scrub"
        if self._backfill is None and await self._rewrite_files():
            before = self._expected_state()
            await self._commit_state(
                before, msgspec.structs.replace(before, number=before.number + 1, unscrubbed=False)
            )

    async def _rewrite_files(self) -> bool:
        """Do the next step of rewriting them; return whether they are clean now."""
        try:
            return await self._scrubber.step()
        except RedisUnreachableError:
            raise
        except RedisFailedError as error:  # a server that others run may not allow it; all else goes on
            self._observer.count_redis_failure("scrub")
            if not self._scrubber.is_refused:
                _log.warning("Redis does not rewrite its files", extra={"error": str(error)})
            self._scrubber.postpone()
            return False

    async def _handle_failure(self, error: RedisFailedError) -> None:
        self._is_full = isinstance(error, RedisFullError)
        # The data of a full server is right, apart from changes that it has not taken.
        self._record_failure(f"{self._operation}: {error}", is_serving=self._is_serving and self._is_full)
        self._outage.begin("Redis failed", self._last_error or "")
        await self._wait_to_retry()

    async def _handle_unexpected_state(self, error: RedisChangedError) -> None:
        if not self._outage.is_logged:
            _log.warning("comparing everything in Redis", extra={"reason": str(error)})
        self._invalidate_state()
        self._notify_progress()
        if self._backfill is not None:  # again, and before everything was compared: another program writes there
            self._record_failure(f"{error}; does another engram use this NODE_ID on this server?")
            self._outage.begin("Redis cannot be used", self._last_error or "")
            await self._wait_to_retry()

    def _record_failure(self, reason: str, *, is_serving: bool = False) -> None:
        self._is_serving = is_serving
        self._last_error = reason
        self._observer.count_redis_failure(self._operation)
        self._notify_progress()

    async def _wait_to_retry(self) -> None:
        ends_s = self._clock.monotonic_s() + self._retry_s
        self._retry_s = min(2 * self._retry_s, self._options.retry_max_s)
        while (left_s := ends_s - self._clock.monotonic_s()) > 0:
            if not self._is_full:
                await asyncio.sleep(left_s)
                continue
            self._wake.clear()
            with suppress(RedisFailedError):
                await self._erase_on_full_server()
            with suppress(TimeoutError):
                async with asyncio.timeout(self._scrubber.idle_s(left_s)):
                    await self._wake.wait()

    async def _erase_on_full_server(self) -> None:
        """Delete from a full server what is to be forgotten, and before that the state, so that everything is compared."""
        if removed_names := set(self._removed):
            await self._store.remove_sessions(removed_names)
            self._removed -= removed_names  # nothing can have been written there meanwhile
            self._restart_erasure_wait()
            self._invalidate_state()
            self._scrubber.request_rewrite()
            self._notify_progress()
        await self._rewrite_files()

    async def _flush_and_close(self) -> None:
        """Write pending changes, if that is possible at once, and close."""
        with suppress(RedisFailedError, RedisChangedError, StorageError, TimeoutError):
            async with asyncio.timeout(STOP_TIMEOUT_S):
                if self._is_serving and self._changes:
                    await self._resume()  # a write may have been cut off: then it is known now what came of it
                    await self._write_changes()
        await self._store.close()

    async def _pause(self, worked_s: float) -> None:
        """Pause after a write, and, if nothing is pending, until something changes."""
        options = self._options
        if self._backfill is not None:
            await asyncio.sleep(worked_s * (1 - options.fill_share) / options.fill_share)
            return
        with suppress(TimeoutError):
            async with asyncio.timeout(options.period_s):
                await self._write_requested.wait()
        if self._changes or self._wake.is_set():
            return
        try:
            async with asyncio.timeout(self._scrubber.idle_s(options.check_s)):
                await self._wake.wait()
        except TimeoutError:
            await self._check_server_state()
