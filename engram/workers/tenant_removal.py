"""Deletes the sessions of deleted tenants, one by one as a client would, so that each is erased in the usual way.

The remaining work is found in the read models, so it goes on after a crash, and on another leader.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Collection
from functools import partial
from typing import Final

from engram.commands import delete_session
from engram.errors import TimedOutError, UnavailableError
from engram.projections.primary.keyring import sample_session_ids
from engram.projections.primary.store import PrimaryStore
from engram.writes.recorder import Recorder

BATCH_SIZE: Final = 32
"""Sessions deleted between two checks whether the eraser keeps up."""

IDLE_S: Final = 1.0
"""Between two checks whether a tenant was deleted; a check reads no file."""

PAUSE_S: Final = 0.1
"""Pause while the eraser is behind: other deletions wait for it, too."""

_log = logging.getLogger(__name__)


class TenantRemovalWorker:
    """Deletes the sessions of deleted tenants, while this node leads. Run only one instance."""

    def __init__(
        self, store: PrimaryStore, recorder: Recorder, *, sleep: Callable[[float], Awaitable[None]] = asyncio.sleep
    ) -> None:
        self._store = store
        self._recorder = recorder
        self._sleep = sleep

    async def run(self) -> None:
        """Delete until cancelled."""
        while True:
            try:
                for tenant in self.pending_tenants():
                    await self.delete_sessions(tenant)
            except (UnavailableError, TimedOutError) as error:
                _log.info("deleting a tenant pauses", extra={"error": str(error)})
            await self._sleep(IDLE_S)

    def pending_tenants(self) -> Collection[str]:
        """Return the tenants that were deleted and still have sessions."""
        keyring = self._store.keyring
        return [name for name in keyring.usage if keyring.is_deleted(name)]

    async def delete_sessions(self, tenant: str) -> None:
        """Delete all sessions of a tenant.

        Raises:
            UnavailableError, TimedOutError: One could not be deleted now.
        """
        while session_ids := await self._store.run_query(partial(sample_session_ids, tenant=tenant, limit=BATCH_SIZE)):
            for session_id in session_ids:
                at_ms = self._recorder.next_timestamp_ms()
                await self._recorder.record(delete_session(tenant=tenant, session_id=session_id, at_ms=at_ms))
            while len(await self._store.pending_erasures(limit=BATCH_SIZE, log_is_clean=False)) == BATCH_SIZE:
                await self._sleep(PAUSE_S)
        _log.info("all sessions of a deleted tenant are deleted", extra={"tenant": tenant})
