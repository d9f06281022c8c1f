"""Removes the values of replaced documents, notes and files from the log when they are old enough, on every node by itself.

The versions themselves stay, because a later put may name one as expected. So the log folds to the same state.
"""

import asyncio
import logging
from collections.abc import Collection, Mapping, Sequence
from functools import partial
from typing import Final, Never

import msgspec

from engram.disk import batches
from engram.events import RecordPut, decode, encode
from engram.observability.metrics import Metrics
from engram.projections.entries import read_entries_at
from engram.projections.eraser import RewritableLog, wait_until_rewritable
from engram.projections.primary import old_versions, recall_vectors
from engram.projections.primary.record_vectors import RecordVersion
from engram.projections.primary.store import PrimaryStore
from engram.projections.state_machine.erasures import ERASED_PAYLOAD
from engram.util.clock import DAY_MS, Clock

CHECK_INTERVAL_S: Final = 60.0
"""A check that finds nothing is one lookup in an index."""

BATCH_VERSIONS: Final = 128

PAUSE_FACTOR: Final = 4
"""After a batch, the worker pauses this many times as long as the batch took."""

_log = logging.getLogger(__name__)


class VersionExpiryWorker:
    """Expires the versions that were replaced more than `days` ago."""

    def __init__(self, store: PrimaryStore, clock: Clock, metrics: Metrics, *, days: int) -> None:
        self._store = store
        self._clock = clock
        self._metrics = metrics
        self._age_ms = days * DAY_MS

    async def run(self, log: RewritableLog, rewrite_lock: asyncio.Lock) -> Never:
        """Expire until cancelled.

        Raises:
            CorruptionError: An entry cannot be read.
            StorageError: The disk failed.
        """
        await wait_until_rewritable(log, self._store)
        while True:
            started_s = self._clock.monotonic_s()
            async with rewrite_lock:
                count = await self.expire_batch(log)
            await asyncio.sleep(PAUSE_FACTOR * (self._clock.monotonic_s() - started_s) if count else CHECK_INTERVAL_S)

    async def expire_batch(self, log: RewritableLog) -> int:
        """Expire some versions, and return their number. Nothing else may rewrite the log meanwhile."""
        now_ms = self._clock.now_ms()
        before_ms = now_ms - self._age_ms
        await self._store.limit_replacement_times(now_ms, before_ms)
        versions = await self._store.run_query(
            partial(old_versions.find_expired, before_ms=before_ms, limit=BATCH_VERSIONS)
        )
        if versions:
            names_by_index: dict[int, set[str]] = {}
            for version in versions:
                names_by_index.setdefault(version.log_index, set()).add(version.name)
            await self._remove_values(log, names_by_index)
            await self._remove_vectors(log, [(each.session_key, each.name, each.log_index) for each in versions])
            await self._store.complete_expiry(versions)
            _log.info("replaced versions have expired", extra={"versions": len(versions)})
        return len(versions)

    async def _remove_vectors(self, log: RewritableLog, versions: Sequence[RecordVersion]) -> None:
        if indexes := await self._store.run_query(partial(recall_vectors.find_entries, versions=versions)):
            await log.rewrite(dict.fromkeys(indexes, ERASED_PAYLOAD))
            await self._store.blank_recall_vectors(indexes)

    async def _remove_values(self, log: RewritableLog, names_by_index: Mapping[int, Collection[str]]) -> None:
        payloads: dict[int, bytes] = {}
        async for entry in read_entries_at(log, sorted(names_by_index)):
            if entry.data:
                payload = payloads[entry.index] = _strip_values(entry.data, names_by_index[entry.index])
                self._metrics.count_history_reduction(1, max(0, len(entry.data) - len(payload)))
            if batches.is_full(sum(map(len, payloads.values()))):
                await log.rewrite(payloads)
                payloads = {}
        if payloads:
            await log.rewrite(payloads)


def _strip_values(payload: bytes, names: Collection[str]) -> bytes:
    return encode(
        [
            msgspec.structs.replace(event, value="", paths=None)
            if isinstance(event, RecordPut) and event.name in names
            else event
            for event in decode(payload)
        ]
    )
