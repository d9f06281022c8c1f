"""Which sessions belong in Redis, for how long, and what is written for them.

A session is in use for `ttl_s` after its last message or fact, and after a reader missed it in Redis. Its keys expire
then. A read that finds it prolongs nothing, so it costs no write: a chat that is only read is missed once in `ttl_s`.

A change of any other session removes its keys, if it still has some. So no key is ever out of date.
"""

from collections.abc import Mapping, Sequence
from functools import partial
from typing import Final, NamedTuple

from engram.projections.primary.rows import SessionName
from engram.projections.primary.store import PrimaryStore
from engram.projections.redis.client import SessionWrite
from engram.projections.redis.layout import SessionWindow, encode_facts, encode_header, encode_message
from engram.projections.redis.queries import (
    ROWS_MAX,
    RedisContents,
    SessionUpdate,
    SessionVersion,
    UpdateRequest,
    read_session_updates,
)
from engram.util.clock import Clock
from engram.util.lru import LRU

SMALL_BATCH_SESSIONS: Final = 16
"""The new messages of so many are read on the event loop."""

MISSED_SESSIONS_MAX: Final = 10_000
"""Sessions whose last miss is remembered. One that is dropped may leave Redis early, until it is read again."""


class WriteBatch(NamedTuple):
    """The writes and removals of one Redis transaction."""

    puts: Sequence[SessionWrite]
    removals: Sequence[SessionName]
    """Sessions that are gone, or not in use."""
    contents: dict[SessionName, RedisContents]
    """What Redis has afterwards of the sessions to which new messages can be appended."""

    @property
    def names(self) -> list[SessionName]:
        """The sessions that it is about."""
        return [*(put.name for put in self.puts), *self.removals]


class BatchBuilder:
    """Turns sessions of the primary store into writes for Redis. `log_store` is the store id of the log."""

    def __init__(
        self, source: PrimaryStore, *, log_store: str, window: int, ttl_s: int, clock: Clock, rows_max: int = ROWS_MAX
    ) -> None:
        self.log_store = log_store
        self._source = source
        self._window = window
        self._ttl_ms = 1000 * ttl_s
        self._clock = clock
        self._rows_max = rows_max
        self._missed_at_ms: LRU[SessionName, int] = LRU(MISSED_SESSIONS_MAX)

    def note_miss(self, name: SessionName) -> None:
        """Note that a reader did not find a session in Redis: it is in use, however old it is."""
        self._missed_at_ms.put(name, self._clock.now_ms())

    def has_changed_recently(self, version: SessionVersion) -> bool:
        """Return whether a session may have a message or fact that keeps it in use, without reading those."""
        return version.updated_at_ms > self._cutoff_ms()

    async def build(self, names: Sequence[SessionName], contents: Mapping[SessionName, RedisContents]) -> WriteBatch:
        """Return what is to be written for the first of `names`, as many as fit into a step; one at least."""
        cutoff_ms = self._cutoff_ms()
        requests = [UpdateRequest(name, contents.get(name), self._missed_at_ms.get(name)) for name in names]
        query = partial(
            read_session_updates, requests=requests, window=self._window, cutoff_ms=cutoff_ms, rows_max=self._rows_max
        )
        updates = await self._source.run_query(query, is_small=len(names) <= SMALL_BATCH_SESSIONS)
        puts: list[SessionWrite] = []
        removals: list[SessionName] = []
        new_contents: dict[SessionName, RedisContents] = {}
        for request, update in zip(requests, updates, strict=False):
            if update is None:
                removals.append(request.name)
                continue
            before = None if update.replaces_list else request.contents
            after = _contents_after_write(update.window, before, self._window)
            puts.append(self._encode(update, after, cutoff_ms))
            session = update.window.session
            if not (session.pending_embeddings or session.abandoned_embeddings):
                new_contents[request.name] = after  # else its messages will change when their vectors come
        return WriteBatch(puts, removals, new_contents)

    def _cutoff_ms(self) -> int:
        return self._clock.now_ms() - self._ttl_ms

    def _encode(self, update: SessionUpdate, after: RedisContents, cutoff_ms: int) -> SessionWrite:
        session, recent, facts = update.window
        header = encode_header(session, self.log_store, window=self._window, messages=after.messages, facts=len(facts))
        return SessionWrite(
            name=update.window.name,
            header=header,
            messages=list(map(encode_message, recent)),
            replaces_list=update.replaces_list,
            facts=encode_facts(facts),
            ttl_ms=min(update.used_at_ms - cutoff_ms, self._ttl_ms),  # the leader's clock may be ahead of this one
        )


def _contents_after_write(short_term: SessionWindow, before: RedisContents | None, window: int) -> RedisContents:
    """Return what Redis has of a session after `short_term` was written: added to `before`, or alone."""
    session, recent = short_term.session, short_term.recent
    messages = len(recent) + (0 if before is None else before.messages)
    characters = sum(message.characters for message in recent) + (0 if before is None else before.characters)
    return RedisContents(
        session.session_key, session.next_ordinal, session.deletions, min(window, messages), characters
    )
