"""Filling a key space from the primary store, whatever is in it: in steps, each of bounded size.

First the stamp of each session in the primary store is compared with the one in Redis, and the session written if they
differ. Then every key of the key space is read, and removed where no session has its name. A session that changes
meanwhile is among the changes, which the feed writes in between. `rebuild` does the same for a stopped node.
"""

from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Final, NamedTuple

import msgspec

from engram.projections.primary.rows import SessionName
from engram.projections.primary.store import PrimaryStore
from engram.projections.redis.client import RedisStore, SessionProbe, SessionWrite
from engram.projections.redis.layout import (
    FORMAT,
    RedisState,
    SessionWindow,
    decode_header,
    encode_facts,
    encode_header,
    encode_message,
)
from engram.projections.redis.queries import (
    ROWS_MAX,
    RedisContents,
    SessionVersion,
    UpdateRequest,
    find_missing_sessions,
    read_session_updates,
    read_session_versions,
)

PAGE_SESSIONS: Final = 200
"""Sessions compared in one step."""

SMALL_BATCH_SESSIONS: Final = 16
"""The new messages of so many are read on the event loop."""

REBUILD_ROWS_MAX: Final = 2_000
"""Messages of one write: no request waits for a stopped node."""


class WriteBatch(NamedTuple):
    """The writes and removals of one Redis transaction."""

    puts: Sequence[SessionWrite]
    removals: Sequence[SessionName]
    contents: dict[SessionName, RedisContents]
    """What Redis has afterwards of the sessions to which new messages can be appended."""

    @property
    def names(self) -> list[SessionName]:
        """The sessions that it is about."""
        return [*(put.name for put in self.puts), *self.removals]


BatchWriter = Callable[[WriteBatch, bool], Awaitable[None]]
"""Writes it in one transaction; the flag says whether it may remove data that the server's files still have."""


async def build_write_batch(
    source: PrimaryStore,
    names: Sequence[SessionName],
    contents: dict[SessionName, RedisContents],
    *,
    window: int,
    store: str,
    rows_max: int = ROWS_MAX,
) -> WriteBatch:
    """Return what is to be written for the first of `names`, as many as fit into a step; one at least."""
    requests = [UpdateRequest(name, contents.get(name)) for name in names]
    query = partial(read_session_updates, requests=requests, window=window, rows_max=rows_max)
    updates = await source.run_query(query, is_small=len(names) <= SMALL_BATCH_SESSIONS)
    puts: list[SessionWrite] = []
    new_contents: dict[SessionName, RedisContents] = {}
    for name, short_term, is_whole in updates:
        if short_term is None:
            continue
        after = _contents_after_write(short_term, None if is_whole else contents[name], window)
        puts.append(
            SessionWrite(
                name=name,
                header=encode_header(
                    short_term.session, store, window=window, messages=after.messages, facts=len(short_term.facts)
                ),
                messages=list(map(encode_message, short_term.recent)),
                replaces_list=is_whole,
                facts=encode_facts(short_term.facts),
            )
        )
        if not (short_term.session.pending_embeddings or short_term.session.abandoned_embeddings):
            new_contents[name] = after  # else the messages that are there will change when their vectors come
    return WriteBatch(puts, [update.name for update in updates if update.window is None], new_contents)


def _contents_after_write(short_term: SessionWindow, before: RedisContents | None, window: int) -> RedisContents:
    """Return what Redis has of a session after `short_term` was written: added to `before`, or alone."""
    session, recent = short_term.session, short_term.recent
    messages = len(recent) + (0 if before is None else before.messages)
    characters = sum(message.characters for message in recent) + (0 if before is None else before.characters)
    return RedisContents(
        session.session_key, session.next_ordinal, session.deletions, min(window, messages), characters
    )


class Backfill:
    """One pass that compares and repairs the whole key space. Call `step` until `is_done`."""

    def __init__(
        self, source: PrimaryStore, redis: RedisStore, *, store: str, write: BatchWriter, rows_max: int = ROWS_MAX
    ) -> None:
        self._source = source
        self._redis = redis
        self._store = store
        self._write = write
        self._rows_max = rows_max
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
        await self._write_differing_sessions(
            [
                (stamp.name, probe.header is not None or bool(probe.messages or probe.facts))
                for stamp, probe in zip(page, probes, strict=True)
                if not is_current(stamp, probe, self._store, self._redis.window)
            ]
        )
        self._after = page[-1].session_key
        self.compared += len(page)

    async def _write_differing_sessions(self, differing: Sequence[tuple[SessionName, bool]]) -> None:
        replaced = {name for name, exists in differing if exists}
        names = [name for name, _ in differing]
        while names:
            batch = await build_write_batch(
                self._source, names, {}, window=self._redis.window, store=self._store, rows_max=self._rows_max
            )
            await self._write(batch, not replaced.isdisjoint(batch.names))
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
            await self._write(WriteBatch((), deleted_names, {}), True)  # noqa: FBT003  called through a Callable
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


async def rebuild(redis: RedisStore, source: PrimaryStore, progress: Callable[[int], None], *, log_store: str) -> int:
    """Empty the key space and write it again; return the number of messages that are in it. The node must be stopped.

    `log_store` is the store id of the log (`SqliteLog.state.store_id`). `progress` is called with the number of sessions
    done since. If it is interrupted, the next start of the node writes the rest.

    Raises:
        RedisFailedError: Redis failed.
        RedisChangedError: Another program writes to the same key space.
    """
    await clear_key_space(redis)
    state = RedisState(store=log_store, epoch="rebuild", number=0, applied=0, complete=False, unscrubbed=True)
    await redis.overwrite_state(state)

    async def write(batch: WriteBatch, _: bool) -> None:  # noqa: FBT001  called through a Callable
        nonlocal state
        before, state = state, msgspec.structs.replace(state, number=state.number + 1)
        await redis.write(before, state, batch.puts, batch.removals)

    backfill = Backfill(source, redis, store=log_store, write=write, rows_max=REBUILD_ROWS_MAX)
    while not backfill.is_done:
        compared = backfill.compared
        await backfill.step()
        progress(backfill.compared - compared)
    await redis.write(
        state, msgspec.structs.replace(state, number=state.number + 1, applied=source.applied_index, complete=True)
    )
    return backfill.messages
