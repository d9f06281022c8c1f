"""Filling a key space from the primary store, whatever is in it: in steps, each of bounded size.

First the stamp of each session in the primary store is compared with the one in Redis, and the session written if they
differ. Then every key of the key space is read, and removed where no session has its name. A session that changes
meanwhile is among the changes, which the feed writes in between. `rebuild` does the same for a stopped node.
"""

from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Final, NamedTuple, TypeVar

import msgspec

from engram.projections.primary.rows import SessionName
from engram.projections.primary.store import PrimaryStore
from engram.projections.redis.client import Probe, Put, RedisStore
from engram.projections.redis.layout import (
    FORMAT,
    RedisState,
    ShortTerm,
    decode_header,
    encode_facts,
    encode_header,
    encode_message,
)
from engram.projections.redis.queries import ROWS_MAX, Known, SessionAsked, Stamp, missing, short_terms, stamps

STAMPS: Final = 200
"""Sessions compared in one step."""

Answer = TypeVar("Answer")

REBUILD_ROWS_MAX: Final = 2_000
"""Messages of one write: no request waits for a stopped node."""


class Written(NamedTuple):
    """The writes and removals of one Redis transaction."""

    puts: Sequence[Put]
    removals: Sequence[SessionName]
    known: dict[SessionName, Known]
    """What Redis has afterwards of the sessions to which new messages can be appended."""

    @property
    def names(self) -> list[SessionName]:
        """The sessions that it is about."""
        return [*(put.name for put in self.puts), *self.removals]


Write = Callable[[Written, bool], Awaitable[None]]
"""Writes it in one transaction; the flag says whether it may remove data that the server's files still have."""


async def read(
    source: PrimaryStore,
    names: Sequence[SessionName],
    known: dict[SessionName, Known],
    *,
    window: int,
    store: str,
    rows_max: int = ROWS_MAX,
) -> Written:
    """Return what is to be written for the first of `names`, as many as fit into a step; one at least."""
    wanted = [SessionAsked(name, known.get(name)) for name in names]
    found = await source.ask(partial(short_terms, wanted=wanted, window=window, rows_max=rows_max))
    puts: list[Put] = []
    learnt: dict[SessionName, Known] = {}
    for name, short_term, is_whole in found:
        if short_term is None:
            continue
        after = _known(short_term, None if is_whole else known[name], window)
        puts.append(
            Put(
                name=name,
                header=encode_header(
                    short_term.session, store, window=window, messages=after.messages, facts=len(short_term.facts)
                ),
                messages=list(map(encode_message, short_term.recent)),
                is_whole=is_whole,
                core=encode_facts(short_term.facts),
            )
        )
        if not (short_term.session.pending_embeddings or short_term.session.abandoned_embeddings):
            learnt[name] = after  # else the messages that are there will change when their vectors come
    return Written(puts, [each.name for each in found if each.short_term is None], learnt)


def _known(short_term: ShortTerm, before: Known | None, window: int) -> Known:
    """Return what Redis has of a session after `short_term` was written: added to `before`, or alone."""
    session, recent = short_term.session, short_term.recent
    messages = len(recent) + (0 if before is None else before.messages)
    characters = sum(message.characters for message in recent) + (0 if before is None else before.characters)
    return Known(session.session_key, session.next_ordinal, session.deletions, min(window, messages), characters)


class Backfill:
    """One pass that compares and repairs the whole key space. Call `step` until `is_done`."""

    def __init__(
        self, source: PrimaryStore, redis: RedisStore, *, store: str, write: Write, rows_max: int = ROWS_MAX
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
            await self._compare()
        else:
            await self._sweep(self._cursor)

    async def _compare(self) -> None:
        page = await self._source.ask(partial(stamps, after=self._after, limit=STAMPS))
        if not page:
            self._cursor = 0
            return
        probes = await self._redis.probe([stamp.name for stamp in page])
        await self._bring(
            [
                (stamp.name, probe.header is not None or bool(probe.messages or probe.facts))
                for stamp, probe in zip(page, probes, strict=True)
                if not is_current(stamp, probe, self._store, self._redis.window)
            ]
        )
        self._after = page[-1].session_key
        self.compared += len(page)

    async def _bring(self, differing: Sequence[tuple[SessionName, bool]]) -> None:
        replaced = {name for name, is_there in differing if is_there}
        names = [name for name, _ in differing]
        while names:
            written = await read(
                self._source, names, {}, window=self._redis.window, store=self._store, rows_max=self._rows_max
            )
            await self._write(written, not replaced.isdisjoint(written.names))
            done = set(written.names)
            names = [name for name in names if name not in done]
            self.messages += sum(len(put.messages) for put in written.puts)

    async def _sweep(self, cursor: int) -> None:
        scanned = await self._redis.scan(cursor)
        gone = await self._source.ask(partial(missing, names=list(scanned.names))) if scanned.names else []
        if gone:
            await self._write(Written((), gone, {}), True)  # noqa: FBT003  called through a Callable
        if scanned.strays:
            await self._redis.remove_strays(scanned.strays)
        self._cursor = scanned.cursor
        self.is_done = scanned.cursor == 0


async def clear(redis: RedisStore) -> None:
    """Remove every key of the key space, the state first, so that readers stop trusting it.

    Raises:
        RedisFailedError: Redis failed.
    """
    await redis.remove_strays([redis.keys.state.encode()])
    cursor = 0
    while True:
        scanned = await redis.scan(cursor)
        keys = [key.encode() for name in scanned.names for key in redis.keys.of(name)]
        if keys or scanned.strays:
            await redis.remove_strays([*keys, *scanned.strays])
        cursor = scanned.cursor
        if cursor == 0:
            return


def is_current(stamp: Stamp, probe: Probe, store: str, window: int) -> bool:
    """Return whether Redis has the same state of a session as the primary store."""
    known = decode_header(probe.header)
    if known is None:
        return False
    header, session = known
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
    await clear(redis)
    state = RedisState(store=log_store, epoch="rebuild", number=0, applied=0, complete=False, unscrubbed=True)
    await redis.begin(state)

    async def write(written: Written, _: bool) -> None:  # noqa: FBT001  called through a Callable
        nonlocal state
        before, state = state, msgspec.structs.replace(state, number=state.number + 1)
        await redis.write(before, state, written.puts, written.removals)

    filling = Backfill(source, redis, store=log_store, write=write, rows_max=REBUILD_ROWS_MAX)
    while not filling.is_done:
        compared = filling.compared
        await filling.step()
        progress(filling.compared - compared)
    await redis.write(
        state, msgspec.structs.replace(state, number=state.number + 1, applied=source.applied_index, complete=True)
    )
    return filling.messages
