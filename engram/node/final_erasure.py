"""The last step of a stop: it finishes all pending erasures, so that a node which ends without an error leaves no deleted text behind.

It runs when the log has stopped and is applied, so no deletion can follow. With nothing to erase it costs a few queries.

It includes the erasures that a killed run has left. Local tables of LanceDB that take too long are deleted, and written
again after the next start.
"""

import asyncio
import logging
from contextlib import suppress
from typing import Final

from engram.errors import StorageError
from engram.node.offline_log import OfflineLog
from engram.node.storage import NodeStorage
from engram.projections.eraser import Eraser
from engram.projections.lance.feed import LongTermStore
from engram.projections.lance.table_files import TableFiles
from engram.projections.redis.client import RedisFailedError
from engram.projections.redis.feed import RedisFeed
from engram.workers.expired_versions import VersionExpiryWorker

LANCE_TIMEOUT_S: Final = 6.0
"""Enough to start its process and to erase. Docker kills a node that has not stopped after 10 s."""

REDIS_TIMEOUT_S: Final = 2.0

_RETRY_HINT: Final = "The next start erases it."

_log = logging.getLogger(__name__)


class FinalErasure:
    """Erases from one store after the other. Every method raises StorageError if deleted data stays in its store."""

    def __init__(self, storage: NodeStorage) -> None:
        self._store = storage.store
        self._space_guard = storage.space_guard
        # What was applied is committed, even if a member has not heard from a leader since its start.
        self._log = OfflineLog(storage.log, storage.store.applied_index)

    async def erase_from_log(self, version_expiry: VersionExpiryWorker | None) -> None:
        """Erase from the log and the read models, however long that takes."""
        eraser = Eraser.offline(self._log, self._store)
        while await self._store.pending_erasures(limit=1, log_is_clean=False):
            await self._space_guard.free_space_for_erase()
            _log.info("erasing before the stop", extra={"erasures": await eraser.erase_log_batch()})
        while version_expiry is not None and await version_expiry.expire_batch(self._log):
            pass

    async def erase_from_lance(self, lance: LongTermStore, feed_task: asyncio.Task[None], files: TableFiles) -> None:
        """Erase from the long-term store, and end the task that feeds it. If it takes too long, delete the tables instead."""
        has_rows = await self._has_long_term_erasures() and await asyncio.to_thread(files.may_have_rows)
        if has_rows:
            with suppress(TimeoutError):
                async with asyncio.timeout(LANCE_TIMEOUT_S):
                    await self._complete_long_term_erasures(lance)
        reason = lance.status().last_error or f"it took more than {LANCE_TIMEOUT_S:g} s"
        feed_task.cancel()
        await asyncio.wait([feed_task])
        if not await self._has_long_term_erasures():
            return
        if not files.is_local:
            raise StorageError(f"LanceDB may still have deleted data: {reason}. {_RETRY_HINT}")
        if has_rows:
            _log.warning(
                "LanceDB has not erased in time: its tables are deleted, and written again after the next start",
                extra={"reason": reason},
            )
        await asyncio.to_thread(files.delete)
        await self._complete_long_term_erasures(None)

    async def erase_from_redis(self, feed: RedisFeed) -> None:
        """Erase from Redis, whose feed has ended."""
        if log_index := await self._store.unconfirmed_erasure_index():
            try:
                await feed.finish_erasures(log_index, REDIS_TIMEOUT_S)
            except RedisFailedError as error:
                raise StorageError(f"Redis may still have deleted data: {error}. {_RETRY_HINT}") from error
            await self._store.confirm_erasures()

    async def _has_long_term_erasures(self) -> bool:
        return bool(await self._store.pending_erasures(limit=1, log_is_clean=True))

    async def _complete_long_term_erasures(self, lance: LongTermStore | None) -> None:
        eraser = Eraser.offline(self._log, self._store, lance)
        while await eraser.erase_long_term_batch():
            pass
