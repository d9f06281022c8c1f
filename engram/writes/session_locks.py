"""Lets one request read a session and write to it, without another write in between. Only the leader's recorder knows these locks."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from weakref import WeakValueDictionary

from engram.events import Event


class _OwnedLock(asyncio.Lock):
    owner: object = None


class SessionLocks:
    """Locks by tenant and session id."""

    def __init__(self) -> None:
        self._locks: WeakValueDictionary[tuple[str, str], _OwnedLock] = WeakValueDictionary()

    @asynccontextmanager
    async def hold(self, tenant: str, session_id: str) -> AsyncIterator[None]:
        """Have the writes of other tasks to a session wait until the context ends."""
        async with (lock := self._locks.setdefault((tenant, session_id), _OwnedLock())):
            lock.owner = asyncio.current_task()
            yield

    def find_blocking(self, event: Event) -> asyncio.Lock | None:
        """Return the lock that this task must wait for before it proposes an event, if any."""
        lock = self._locks.get((event.tenant, event.session_id)) if self._locks else None
        return lock if lock is not None and lock.locked() and lock.owner is not asyncio.current_task() else None
