"""Folding the log into another store: a scratch one to compare with, or one that replaces the read models."""

from collections.abc import Awaitable, Callable
from typing import Final

from engram.errors import CorruptionError
from engram.projections.entries import BATCH, LogEntry, Read
from engram.projections.maintenance.job import Job
from engram.projections.primary.reads import PrimaryReads
from engram.projections.primary.store import PrimaryStore
from engram.util.clock import Clock

FOLD_ENTRIES: Final = 128
"""Entries folded in one go on a running node: some 20 ms, after which requests have the processor for as long."""


async def fold(
    read: Read[LogEntry],
    store: PrimaryStore,
    up_to: int,
    advance: Callable[[int], None] = lambda _: None,
    *,
    batch: int = BATCH,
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


async def follow(
    read: Read[LogEntry],
    store: PrimaryStore,
    leading: PrimaryReads,
    job: Job,
    *,
    clock: Clock,
    sleep: Callable[[float], Awaitable[None]],
    left_max: int = 0,
) -> None:
    """Fold the log into `store` as far as `leading` has, which may go on; rest as long as each batch took.

    Up to `left_max` entries may be left to fold.

    Raises:
        CorruptionError: An entry is missing, or cannot be decoded.
    """
    with job.begin("folding the log again", leading.applied_index) as advance:
        advance(store.applied_index)
        while (left := leading.applied_index - store.applied_index) > left_max:
            job.total = leading.applied_index
            started_s = clock.monotonic_s()
            await fold(read, store, store.applied_index + min(left, FOLD_ENTRIES), advance, batch=FOLD_ENTRIES)
            job.log_index = store.applied_index
            await sleep(clock.monotonic_s() - started_s)
