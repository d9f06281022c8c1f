"""Deletes expired documents. Readers no longer see them anyway; the deletion also erases them from disk."""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from typing import Final

from engram.commands import delete_records
from engram.errors import TimedOutError, UnavailableError
from engram.projections.primary.store import PrimaryStore
from engram.util.clock import Clock
from engram.writes.recorder import Recorder

BATCH_SIZE: Final = 32
"""Documents deleted between two pauses: each deletion is an entry of its own."""

IDLE_S: Final = 5.0
"""Between two looks for expired documents."""

PAUSE_S: Final = 0.1
"""Between two batches: clients' writes come first."""

_log = logging.getLogger(__name__)


class RecordExpiryWorker:
    """Deletes expired documents, while this node leads. Run only one instance."""

    def __init__(
        self,
        store: PrimaryStore,
        recorder: Recorder,
        clock: Clock,
        *,
        sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
    ) -> None:
        self._store = store
        self._recorder = recorder
        self._clock = clock
        self._sleep = sleep

    async def run(self) -> None:
        """Delete until cancelled."""
        while True:
            pause_s = IDLE_S
            try:
                if await self.delete_expired() == BATCH_SIZE:
                    pause_s = PAUSE_S
            except (UnavailableError, TimedOutError) as error:
                _log.info("deleting expired documents pauses", extra={"error": str(error)})
            await self._sleep(pause_s)

    async def delete_expired(self) -> int:
        """Delete the documents that expired first, BATCH at most; return how many there were.

        Each deletion names the version that expired: what a client has written since stays.

        Raises:
            UnavailableError, TimedOutError: One could not be deleted now.
        """
        expired = await self._store.expired_records(self._clock.now_ms(), BATCH_SIZE)
        for record in expired:
            at_ms = self._recorder.next_timestamp_ms()
            names = {record.name: record.log_index}
            await self._recorder.record(
                delete_records(tenant=record.tenant, session_id=record.session_id, names=names, at_ms=at_ms)
            )
        return len(expired)
