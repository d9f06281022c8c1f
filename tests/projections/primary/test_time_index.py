"""Times and places in the log, whatever the clocks said: right, ahead, behind, or those of an import."""

import asyncio
import itertools
from collections.abc import Sequence
from pathlib import Path
from typing import Literal, NamedTuple

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from engram.projections.deletion_fence import DeletionFence
from engram.projections.primary.time_index import (
    TimeMark,
    log_index_at_time,
    longest_monotonic_marks,
    time_at_log_index,
)
from engram.writes.recorder import Recorder
from tests.deadlines import DEADLINE_S
from tests.projections.histories import Entry, MemoryLog, appended, open_store, scratch_folder
from tests.writes.test_recorder import ACCEPTED, FixedVerdicts, OneNodeLog, StoppedClock

START_MS = 1_800_000_000_000
STEP_MS = 10_000
DAY_MS = 86_400_000

Writer = Literal["right", "ahead", "behind", "import"]
OFFSETS_MS = {"right": 0, "ahead": 3 * DAY_MS, "behind": -DAY_MS}


class Lookups(NamedTuple):
    """What was found: the place at the moment after each entry was written, the place now, the time at each entry."""

    log_indexes: list[int]
    now: int
    times_ms: list[int]


def run_lookups(writers: Sequence[Writer], *, batch: int = 1024) -> Lookups:
    """Write an entry each STEP_MS, stamped by the recorder of a node with such a clock, and look back when all is written."""

    async def run() -> Lookups:
        clock, proposed = StoppedClock(START_MS), OneNodeLog()
        latest_ms = 0

        def last_at_ms() -> int:
            return latest_ms

        for number, writer in enumerate(writers):
            recorder = Recorder(
                proposed,
                FixedVerdicts([ACCEPTED]),
                clock,
                fence=DeletionFence(),
                last_at_ms=last_at_ms,
                timeout_s=DEADLINE_S,
            )
            written_ms = START_MS + number * STEP_MS
            if writer == "import":
                await recorder.record_in_order([[appended(f"m{number}", at_ms=START_MS - DAY_MS + number)]])
            else:
                clock.time_ms = written_ms + OFFSETS_MS[writer]
                at_ms = recorder.next_timestamp_ms()
                await recorder.record([appended(f"m{number}", at_ms=at_ms)])
                latest_ms = max(latest_ms, at_ms)
        log = MemoryLog(Entry(index, data) for index, data in enumerate(proposed.entries, 1))
        with scratch_folder() as folder:
            store = await open_store(Path(folder))
            try:
                for start in range(0, len(log.committed), batch):
                    await store.apply(log.committed[start : start + batch])
                now_ms = START_MS + len(writers) * STEP_MS
                moments = [START_MS + number * STEP_MS + 1 for number in range(len(writers))]
                return Lookups(
                    [await log_index_at_time(store, log, at_ms, now_ms) for at_ms in moments],
                    await log_index_at_time(store, log, now_ms, now_ms),
                    [await time_at_log_index(store, log, index) for index in range(1, len(writers) + 1)],
                )
            finally:
                await store.close()

    return asyncio.run(run())


@pytest.mark.slow
@example(["ahead", "ahead", "right", "ahead"], 1)
@given(st.lists(st.sampled_from(["right", "right", "ahead", "import"]), min_size=1, max_size=150), st.integers(1, 150))
def test_fast_clock_neither_hides_nor_reveals_entries(writers: list[Writer], batch: int) -> None:
    lookups = run_lookups(writers, batch=batch)

    assert lookups.now == len(writers)
    for number, writer in enumerate(writers):
        if writer == "right":
            brought = itertools.takewhile(lambda other: other == "import", writers[number + 1 :])
            assert lookups.log_indexes[number] == number + 1 + len(list(brought))
            assert lookups.times_ms[number] == START_MS + number * STEP_MS


@pytest.mark.parametrize("behind", [1, 3])
def test_slow_clock_does_not_change_lookups_of_earlier_times(behind: int) -> None:
    right: list[Writer] = ["right"] * 5
    wrong: list[Writer] = ["behind"] * behind
    writers = right + wrong + right

    lookups = run_lookups(writers)

    assert lookups.log_indexes[:4] == [1, 2, 3, 4]
    assert lookups.log_indexes[5 + behind :] == list(range(6 + behind, 11 + behind))
    assert lookups.now == len(writers)


def test_a_log_that_begins_with_a_clock_that_was_ahead_is_empty_before_the_first_right_time() -> None:
    lookups = run_lookups(["ahead", "ahead", "right", "right"])

    assert lookups.log_indexes == [0, 0, 3, 4]


def test_entry_of_a_fast_clock_is_visible_now_but_not_earlier() -> None:
    lookups = run_lookups(["right", "right", "ahead"])

    assert (lookups.log_indexes[:1], lookups.now) == ([1], 3)


MARKS = st.lists(st.tuples(st.integers(1, 5), st.integers(0, 6)), min_size=1, max_size=8).map(
    lambda steps: [
        TimeMark(index, at_ms)
        for index, (_, at_ms) in zip(itertools.accumulate(step for step, _ in steps), steps, strict=True)
    ]
)


@given(MARKS)
def test_longest_monotonic_marks_cover_the_most_entries(marks: list[TimeMark]) -> None:
    def entries(chosen: Sequence[TimeMark]) -> int:
        ends = {mark: after.log_index for mark, after in itertools.pairwise(marks)}
        return sum(ends.get(mark, mark.log_index + 1) - mark.log_index for mark in chosen)

    possible = [
        [*some, marks[-1]]
        for size in range(len(marks))
        for some in itertools.combinations(marks[:-1], size)
        if all(one.at_ms <= other.at_ms for one, other in itertools.pairwise([*some, marks[-1]]))
    ]

    longest = longest_monotonic_marks(marks)

    assert longest in possible
    assert entries(longest) == max(map(entries, possible))
