"""Folding the log into another store: a scratch one to compare with, or one that replaces the read models."""

from collections.abc import Awaitable, Callable
from typing import Final

from engram.errors import CorruptionError
from engram.projections.entries import READ_BATCH_ENTRIES, LogEntry, ReadEntries
from engram.projections.maintenance.job import MaintenanceJob
from engram.projections.primary.reads import PrimaryReads
from engram.projections.primary.store import PrimaryStore
from engram.util.clock import Clock

FOLD_ENTRIES: Final = 128
"""Entries folded in one go on a running node: some 20 ms, after which requests have the processor for as long."""


async def replay_up_to(
    read: ReadEntries[LogEntry],
    store: PrimaryStore,
    up_to: int,
    advance: Callable[[int], None] = lambda _: None,
    *,
    batch: int = READ_BATCH_ENTRIES,
) -> None:
    """Fold the entries that `store` lacks, up to the index `up_to`; `advance` gets the number of entries after each batch.

    Raises:
        CorruptionError: An entry is missing, or cannot be decoded.
    """
    while (before := store.applied_index) < up_to:
        entries = await read(before, min(batch, up_to - before))
        if not entries:
            raise CorruptionError(f"the log ends at entry {before}, not at {up_to}")
        await store.apply(entries)
        advance(store.applied_index - before)


async def replay_until_caught_up(
    read: ReadEntries[LogEntry],
    store: PrimaryStore,
    live_store: PrimaryReads,
    job: MaintenanceJob,
    *,
    clock: Clock,
    sleep: Callable[[float], Awaitable[None]],
    lag_max: int = 0,
) -> None:
    """Fold the log into `store` as far as `live_store` has, which may go on; rest as long as each batch took.

    Up to `lag_max` entries may be left to fold.

    Raises:
        CorruptionError: An entry is missing, or cannot be decoded.
    """
    with job.begin_step("replaying the log", live_store.applied_index) as advance:
        advance(store.applied_index)
        while (lag := live_store.applied_index - store.applied_index) > lag_max:
            job.total = live_store.applied_index
            started_s = clock.monotonic_s()
            await replay_up_to(read, store, store.applied_index + min(lag, FOLD_ENTRIES), advance, batch=FOLD_ENTRIES)
            job.log_index = store.applied_index
            await sleep(clock.monotonic_s() - started_s)
