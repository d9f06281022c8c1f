"""Whatever was erased by now: a log without what is forgotten folds, up to any place, as it does when all is erased."""

import asyncio
from collections.abc import Sequence
from pathlib import Path

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from engram.projections.eraser import Eraser
from engram.projections.redacted_log import RedactedLog, erase_deleted, has_deletions
from tests.projections.histories import (
    Entry,
    MemoryLog,
    appended,
    apply,
    deleted,
    open_store,
    pinned,
    scratch_folder,
    session_deleted,
    to_entries,
    unpinned,
)
from tests.property.comparing import assert_same_state
from tests.property.test_projections import HISTORIES, fold_to_state


async def fully_erased_log(entries: Sequence[Entry], up_to: int) -> list[Entry]:
    """Return the log after the erasures that were asked for up to an index."""
    log = MemoryLog(entries)
    with scratch_folder() as folder:
        store = await open_store(Path(folder))
        await apply(store, entries[:up_to])
        eraser = Eraser.offline(log, store)
        while await eraser.erase_log_batch():
            pass
        await store.close()
    return log.committed


async def redacted_entries(log: MemoryLog, index: int) -> list[Entry]:
    """Return the entries up to `index` without what was forgotten behind it."""
    left = RedactedLog(log)
    if await has_deletions(log, index, lambda _: None):
        with scratch_folder() as folder:
            store = await open_store(Path(folder))
            await erase_deleted(left, store, lambda _: None)
            await store.close()
    return [Entry(entry.index, entry.data, entry.term) for entry in await left.read(0, index)]


@pytest.mark.slow
@example(to_entries([appended("m1"), pinned("f1"), appended("m2"), unpinned("f1"), deleted("m1")]), 0, 2)
@example(to_entries([appended("m1"), appended("m2"), deleted("m1"), session_deleted("s")]), 3, 1)
@given(HISTORIES, st.integers(0, 10), st.integers(1, 6))
def test_fold_up_to_any_index_matches_the_fully_erased_log(
    entries: list[Entry], erased_up_to: int, behind: int
) -> None:
    async def check() -> None:
        index = max(1, len(entries) - behind)
        log = MemoryLog(await fully_erased_log(entries, min(erased_up_to, len(entries))))
        before = list(log.committed)
        expected = (await fully_erased_log(entries, len(entries)))[:index]

        left = await redacted_entries(log, index)

        redacted = await fold_to_state(left)
        assert_same_state(
            await fold_to_state(expected), redacted, "the redacted log folds as the fully erased one does"
        )
        assert log.committed == before, "the log is only read"

    asyncio.run(check())
