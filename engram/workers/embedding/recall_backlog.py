"""Which sessions have texts that wait for the recall model. It is found again from the read models after each start or election."""

import asyncio
from collections.abc import Collection, Mapping
from functools import partial
from typing import Final, TypeVar

from engram.projections.primary import recall_vectors
from engram.projections.primary.recall_vectors import Owner
from engram.projections.primary.store import PrimaryStore
from engram.recall.context.request import BROAD_TOKENS
from engram.util.lru import LRU

PAGE_SESSIONS: Final = 256
"""Looked at in one step: some milliseconds."""

SMALL_QUERY_SESSIONS_MAX: Final = 16
"""A query about so few sessions takes less time than handing it to a thread."""

OWNERS_MAX: Final = 10_000

KeyT = TypeVar("KeyT")
ValueT = TypeVar("ValueT")


class RecallBacklog:
    """Only owners with more than a broad context can show are in it. Tenants take turns, within them owners, and then sessions."""

    def __init__(self, store: PrimaryStore) -> None:
        self._store = store
        self._lock = asyncio.Lock()
        self._queues: dict[str, dict[Owner, dict[int, int]]] = {}
        """Waiting texts by tenant, owner and session key, each in the order of their turns. None is empty."""
        self._text_count = 0
        self._changed: set[tuple[str, str]] = set()
        self._large_owners: LRU[Owner, bool] = LRU(OWNERS_MAX)
        """All sessions of these were counted, so only the changed ones need to be counted again."""
        self._scanned_key: int | None = 0
        """All sessions are looked at once, in order; None: that is done."""
        store.add_watcher(self._note_changes)

    @property
    def is_behind(self) -> bool:
        """Whether a whole step's worth of sessions is still to be looked at."""
        return bool(self._scanned_key) or len(self._changed) >= PAGE_SESSIONS

    def _note_changes(self, touched: Collection[tuple[str, str]], *_: object) -> None:
        if self._scanned_key != 0:
            self._changed.update(touched)

    async def reset(self) -> None:
        """Forget everything, and collect nothing until the next `refresh`."""
        async with self._lock:
            self._queues.clear()
            self._text_count = 0
            self._changed.clear()
            self._scanned_key = 0
            self._large_owners.clear()

    async def refresh(self) -> int:
        """Look at some sessions; return the number of waiting texts, plus one for each session that is still to be looked at."""
        async with self._lock:
            if self._scanned_key is not None and len(self._changed) < PAGE_SESSIONS:
                query = partial(recall_vectors.list_sessions, after=self._scanned_key, limit=PAGE_SESSIONS)
                self._scanned_key = self._scanned_key or -1
                rows = await self._store.run_query(query)
                self._changed.update(row[1:] for row in rows)
                self._scanned_key = rows[-1][0] if len(rows) == PAGE_SESSIONS else None
            if names := [self._changed.pop() for _ in range(min(len(self._changed), PAGE_SESSIONS))]:
                await self._recount(await self._find_sessions_of_large_owners(names))
            return self._text_count + len(self._changed) + (self._scanned_key is not None)

    def take_turn(self) -> tuple[int, Owner] | None:
        """Return the key and the owner of the session whose turn it is; None if no text waits. `recount` it afterwards."""
        if not self._queues:
            return None
        _, owners = _rotate(self._queues)
        owner, sessions = _rotate(owners)
        session_key, _ = _rotate(sessions)
        return session_key, owner

    async def recount(self, owners: Mapping[int, Owner]) -> None:
        """Count the waiting texts of the sessions with these keys and owners. One that is waiting keeps its place."""
        async with self._lock:  # or a count from the database's thread could overwrite a later one from the loop
            await self._recount(owners)

    async def _recount(self, owners: Mapping[int, Owner]) -> None:
        query = partial(recall_vectors.count_pending, session_keys=owners)
        counts = await self._store.run_query(query, is_small=len(owners) <= SMALL_QUERY_SESSIONS_MAX)
        for session_key, owner in owners.items():
            self._set_count(owner, session_key, counts[session_key])

    def _set_count(self, owner: Owner, session_key: int, count: int) -> None:
        owners = self._queues.setdefault(owner.tenant, {})
        sessions = owners.setdefault(owner, {})
        self._text_count += count - sessions.get(session_key, 0)
        sessions[session_key] = count
        if not count:
            del sessions[session_key]
        if not sessions:
            del owners[owner]
        if not owners:
            del self._queues[owner.tenant]

    async def _find_sessions_of_large_owners(self, names: list[tuple[str, str]]) -> dict[int, Owner]:
        is_small = len(names) <= SMALL_QUERY_SESSIONS_MAX
        owners = await self._store.run_query(partial(recall_vectors.find_owners, names=names), is_small=is_small)
        unknown = {owner for owner in owners.values() if not self._large_owners.get(owner)}
        if not unknown:
            return owners
        large = {key: owner for key, owner in owners.items() if owner not in unknown}
        query = partial(recall_vectors.find_large_owners, owners=unknown, tokens_min=BROAD_TOKENS)
        for owner, session_keys in (await self._store.run_query(query)).items():
            self._large_owners.put(owner, True)  # noqa: FBT003 - a set
            large |= dict.fromkeys(session_keys, owner)
        return large


def _rotate(queue: dict[KeyT, ValueT]) -> tuple[KeyT, ValueT]:
    """Move the first item to the end, and return it."""
    key = next(iter(queue))
    queue[key] = queue.pop(key)
    return key, queue[key]
