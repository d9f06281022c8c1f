"""Whatever is written, deleted and erased while rows are read: what was read is the log at one index."""

import asyncio
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from engram.errors import OverloadedError
from engram.import_export.dump import ROUNDS_MAX, read_consistent_rows
from engram.projections.entries import LogEntry
from engram.projections.eraser import Eraser
from engram.projections.primary.store import PrimaryStore
from tests.projections.histories import (
    Entry,
    MemoryLog,
    appended,
    deleted,
    open_store,
    scratch_folder,
    to_entries,
)
from tests.property.test_projections import HISTORIES, fold_to_state


class Step(NamedTuple):
    """What happens while one part is read."""

    grows: int
    erases: bool
    reads_first: bool
    """The rows were read before that happened; else after."""


STEPS = st.lists(st.builds(Step, st.integers(0, 4), st.booleans(), st.booleans()), max_size=12)


class BusyLog(MemoryLog):
    """A log that is written to and erased from while it is read, `part` rows at a time."""

    def __init__(self, entries: Sequence[Entry], steps: Sequence[Step], part: int, store: PrimaryStore) -> None:
        super().__init__()
        self.rewrite_count = 0
        self._pending = list(entries)
        self._steps = list(steps)
        self._part = part
        self._store = store
        self._eraser = Eraser.offline(self, store)

    @property
    def applied_index(self) -> int:
        return len(self.committed)

    async def grow(self, count: int) -> None:
        """Commit and fold the next entries."""
        new, self._pending = self._pending[:count], self._pending[count:]
        self.committed += new
        if new:
            await self._store.apply(new)

    async def read(self, after: int, limit: int) -> Sequence[Entry]:
        if limit == 1:  # the eraser's
            return await super().read(after, limit)
        step = self._steps.pop(0) if self._steps else Step(0, erases=False, reads_first=True)
        before = self.committed[after : after + self._part]
        await self.grow(step.grows)
        while step.erases and await self._eraser.erase_log_batch():
            pass
        return before if step.reads_first else self.committed[after : after + self._part]

    async def rewrite(self, payloads: Mapping[int, bytes]) -> None:
        self.rewrite_count += 1
        await super().rewrite(payloads)


async def read_while(entries: Sequence[Entry], steps: Sequence[Step], begin: int, part: int) -> list[LogEntry]:
    """Return the rows that are read of a log that begins with so many entries and goes on to all of them."""
    with scratch_folder() as folder:
        store = await open_store(Path(folder))
        try:
            log = BusyLog(entries, steps, part, store)
            await log.grow(begin)
            return [row async for rows in read_consistent_rows(log) for row in rows]
        finally:
            await store.close()


ERASED_AHEAD = (
    to_entries([appended("m1"), appended("m2"), appended("m3"), deleted("m2"), appended("m4")]),
    [Step(2, erases=True, reads_first=True)],
)
"""The second message is erased after the first was read, because of a deletion that is beyond where reading was to end."""


@pytest.mark.slow
@given(HISTORIES, STEPS, st.integers(1, 12), st.integers(1, 4))
@example(*ERASED_AHEAD, 3, 1)
def test_rows_equal_the_log_as_of_the_last_row(entries: list[Entry], steps: list[Step], begin: int, part: int) -> None:
    async def both() -> tuple[dict[str, str], dict[str, str]]:
        rows = await read_while(entries, steps, begin, part)
        last = rows[-1].index
        assert [row.index for row in rows] == list(range(1, last + 1))
        assert last >= min(begin, len(entries)), "what was there when reading began"
        copy = [Entry(row.index, row.data) for row in rows]
        return await fold_to_state(copy), await fold_to_state(entries[:last])

    copied, expected = asyncio.run(both())

    assert copied == expected


async def test_without_an_erasure_reading_ends_where_the_log_ended() -> None:
    entries = to_entries([appended(f"m{number}") for number in range(9)])

    rows = await read_while(entries, [Step(3, erases=False, reads_first=True)] * 3, begin=4, part=2)

    assert [row.index for row in rows] == [1, 2, 3, 4]


async def test_reading_gives_up_under_endless_erasures() -> None:
    class Restless:
        applied_index = 0
        count = 0

        @property
        def rewrite_count(self) -> int:
            self.count += 1
            return self.count

        async def read(self, after: int, limit: int) -> Sequence[Entry]:
            return []

    log = Restless()
    with pytest.raises(OverloadedError, match="keep being erased"):
        _ = [rows async for rows in read_consistent_rows(log)]

    assert log.count >= ROUNDS_MAX
