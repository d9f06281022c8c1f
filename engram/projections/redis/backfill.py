"""Filling a key space with the sessions in use, whatever is in it: in steps, each of bounded size.

First the stamp of each session in the primary store is compared with the one in Redis. If they differ, the session is
written, or removed if it is not in use. Then every key of the key space is read, and removed where no session has its
name. A session that changes meanwhile is among the changes, which the feed writes in between. `rebuild` does the same
for a stopped node.
"""

from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Final

import msgspec

from engram.projections.primary.rows import SessionName
from engram.projections.primary.store import PrimaryStore
from engram.projections.redis.batches import BatchBuilder, WriteBatch
from engram.projections.redis.client import RedisStore, SessionProbe
from engram.projections.redis.layout import FORMAT, RedisState, decode_header
from engram.projections.redis.queries import SessionVersion, find_missing_sessions, read_session_versions
from engram.util.clock import Clock

PAGE_SESSIONS: Final = 200
"""Sessions compared in one step."""

REBUILD_ROWS_MAX: Final = 2_000
"""Messages of one write: no request waits for a stopped node."""

type BatchWriter = Callable[[WriteBatch], Awaitable[object]]
"""Writes a batch in one transaction."""


class Backfill:
    """One pass that compares and repairs the whole key space. Call `step` until `is_done`."""

    def __init__(self, source: PrimaryStore, redis: RedisStore, batches: BatchBuilder, write: BatchWriter) -> None:
        self._source = source
        self._redis = redis
        self._batches = batches
        self._write = write
        self._after = 0
        self._cursor: int | None = None
        """Where SCAN is; None while sessions are compared."""
        self.compared = 0
        """Sessions of the primary store so far."""
        self.messages = 0
        """Messages written so far."""
        self.is_done = False

    async def step(self) -> None:
        """Do the next part of it."""
        if self._cursor is None:
            await self._compare_next_page()
        else:
            await self._remove_surplus_keys(self._cursor)

    async def _compare_next_page(self) -> None:
        page = await self._source.run_query(partial(read_session_versions, after=self._after, limit=PAGE_SESSIONS))
        if not page:
            self._cursor = 0
            return
        probes = await self._redis.probe_sessions([stamp.name for stamp in page])
        differing = [stamp.name for stamp, probe in zip(page, probes, strict=True) if self._needs_write(stamp, probe)]
        await self._write_sessions(differing)
        self._after = page[-1].session_key
        self.compared += len(page)

    def _needs_write(self, stamp: SessionVersion, probe: SessionProbe) -> bool:
        if not probe.has_keys:
            return self._batches.has_changed_recently(stamp)
        return not is_current(stamp, probe, self._batches.log_store, self._redis.window)

    async def _write_sessions(self, names: Sequence[SessionName]) -> None:
        while names:
            batch = await self._batches.build(names, {})
            await self._write(batch)
            done = set(batch.names)
            names = [name for name in names if name not in done]
            self.messages += sum(len(put.messages) for put in batch.puts)

    async def _remove_surplus_keys(self, cursor: int) -> None:
        scanned = await self._redis.scan(cursor)
        deleted_names = (
            await self._source.run_query(partial(find_missing_sessions, names=list(scanned.names)))
            if scanned.names
            else []
        )
        if deleted_names:
            await self._write(WriteBatch((), deleted_names, {}))
        if scanned.stray_keys:
            await self._redis.delete_keys(scanned.stray_keys)
        self._cursor = scanned.cursor
        self.is_done = scanned.cursor == 0


async def clear_key_space(redis: RedisStore) -> None:
    """Remove every key of the key space, the state first, so that readers stop trusting it.

    Raises:
        RedisFailedError: Redis failed.
    """
    await redis.delete_keys([redis.keys.state.encode()])
    cursor = 0
    while True:
        scanned = await redis.scan(cursor)
        keys = [key.encode() for name in scanned.names for key in redis.keys.session_keys(name)]
        if keys or scanned.stray_keys:
            await redis.delete_keys([*keys, *scanned.stray_keys])
        cursor = scanned.cursor
        if cursor == 0:
            return


def is_current(stamp: SessionVersion, probe: SessionProbe, store: str, window: int) -> bool:
    """Return whether Redis has the same state of a session as the primary store."""
    decoded_header = decode_header(probe.header)
    if decoded_header is None:
        return False
    header, session = decoded_header
    return (
        header.format == FORMAT
        and header.store == store
        and (session.session_key, session.updated_index, session.updated_at_ms)
        == (stamp.session_key, stamp.updated_index, stamp.updated_at_ms)
        and header.window == window
        and header.messages == probe.messages
        and header.facts == stamp.fact_count == probe.facts
    )


async def rebuild(
    redis: RedisStore,
    source: PrimaryStore,
    progress: Callable[[int], None],
    *,
    log_store: str,
    ttl_s: int,
    clock: Clock,
) -> int:
    """Empty the key space and write the sessions in use; return the number of their messages. The node must be stopped.

    `log_store` is the store id of the log (`SqliteLog.state.store_id`). `progress` is called with the number of sessions
    done since. If it is interrupted, the next start of the node writes the rest.

    Raises:
        RedisFailedError: Redis failed.
        RedisChangedError: Another program writes to the same key space.
    """
    await clear_key_space(redis)
    state = RedisState(
        store=log_store, epoch="rebuild", number=0, applied=0, complete=False, unscrubbed=True, ttl_s=ttl_s
    )
    await redis.overwrite_state(state)

    async def write(batch: WriteBatch) -> None:
        nonlocal state
        before, state = state, msgspec.structs.replace(state, number=state.number + 1)
        await redis.write(before, state, batch.puts, batch.removals)

    batches = BatchBuilder(
        source, log_store=log_store, window=redis.window, ttl_s=ttl_s, clock=clock, rows_max=REBUILD_ROWS_MAX
    )
    backfill = Backfill(source, redis, batches, write)
    while not backfill.is_done:
        compared = backfill.compared
        await backfill.step()
        progress(backfill.compared - compared)
    await redis.write(
        state, msgspec.structs.replace(state, number=state.number + 1, applied=source.applied_index, complete=True)
    )
    return backfill.messages
