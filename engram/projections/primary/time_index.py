"""Conversion of times to log indexes, and back.

Times are those stamped on events when they were accepted. Each run of RUN_ENTRIES entries has a mark, so that finding a time
reads few entries. Imported events may be older; they do not turn the log's time back. A clock that was ahead and was
corrected does, and its events have `clock_back`. Then there are marks where the time goes back, and where it passes its earlier maximum
again, so that between two marks it only grows.
"""

from bisect import bisect_right
from collections.abc import Iterable, Sequence
from functools import partial
from typing import Final, NamedTuple

import msgspec

from engram.disk.database import Connection
from engram.projections.entries import LogEntry, ReadableLog, has_events
from engram.projections.primary.reads import SessionReads
from engram.projections.state_machine.fold import DecodedEntry

RUN_ENTRIES: Final = 64
"""Entries of a run: reading that many, to find a position between two marks, takes about a millisecond."""

CLOCK_SKEW_MS: Final = 1_000
"""Tolerated clock skew. When a clock goes back by no more than this, the log's time stands still until the clock catches up."""

_INSERT: Final = "INSERT OR IGNORE INTO stamps VALUES (?, ?, ?)"
_INSERT_JUMP: Final = "INSERT OR IGNORE INTO turns VALUES (?, ?)"
_ANY_JUMP: Final = "SELECT 1 FROM turns LIMIT 1"
_MARK_BEFORE: Final = "SELECT run, log_index FROM stamps WHERE at_ms <= ? ORDER BY at_ms DESC, run DESC LIMIT 1"
_NEXT_MARK: Final = "SELECT log_index FROM stamps WHERE run > ? AND at_ms <= ? ORDER BY run LIMIT 1"
_ALL_MARKS: Final = """
SELECT log_index, at_ms FROM stamps WHERE at_ms <= ?1 AND log_index NOT IN (SELECT log_index FROM turns)
UNION ALL SELECT log_index, at_ms FROM turns WHERE at_ms <= ?1 ORDER BY log_index
"""
_LAST_MARK: Final = """
SELECT log_index, at_ms FROM (
  SELECT * FROM (SELECT log_index, at_ms FROM stamps WHERE run <= ?1 AND log_index <= ?2 ORDER BY run DESC LIMIT 1)
  UNION ALL SELECT * FROM (SELECT log_index, at_ms FROM turns WHERE log_index <= ?2 ORDER BY log_index DESC LIMIT 1)
) ORDER BY log_index DESC LIMIT 1
"""

READ_ENTRIES_MAX: Final = 256
"""Entries that are looked at in one go."""

NOW_TOLERANCE_MS: Final = 2_000
"""A requested time that is at most this old means now: the request took a while to arrive."""

FOREVER_MS: Final = 2**62


class TimeMark(NamedTuple):
    """The time of the log at an entry."""

    log_index: int
    at_ms: int


class LogTimes(NamedTuple):
    """The current time of the log after some entries, and the latest time of any event in them.

    They are the same unless a clock was ahead.
    """

    now_ms: int = 0
    latest_ms: int = 0


class BatchTimeMarks(NamedTuple):
    """The time marks of a batch of entries."""

    runs: Sequence[TimeMark]
    """The first entry with events of each run."""
    jumps: Sequence[TimeMark]
    """Entries at which the time goes back, or is the latest again after it did."""
    times: LogTimes


class LogRange(NamedTuple):
    """A part of the log: after `after`, and before `before` unless that is None."""

    after: int
    before: int | None


def collect_marks(entries: Iterable[DecodedEntry], times: LogTimes) -> BatchTimeMarks:
    """Return the time marks of a batch; `times` are those before it."""
    runs: dict[int, TimeMark] = {}
    jumps: list[TimeMark] = []
    now_ms, latest_ms = times
    for entry in entries:
        if not entry.events:
            continue
        at_ms = max(event.at_ms for event in entry.events)
        if at_ms >= latest_ms:
            if now_ms < latest_ms:
                jumps.append(TimeMark(entry.log_index, at_ms))
            now_ms = latest_ms = at_ms
        elif entry.events[0].clock_back:
            if at_ms < now_ms - CLOCK_SKEW_MS:
                jumps.append(TimeMark(entry.log_index, at_ms))
                now_ms = at_ms
            now_ms = max(now_ms, at_ms)
        runs.setdefault(entry.log_index // RUN_ENTRIES, TimeMark(entry.log_index, now_ms))
    return BatchTimeMarks(list(runs.values()), jumps, LogTimes(now_ms, latest_ms))


def write_marks(connection: Connection, time_marks: BatchTimeMarks, marked_run: int) -> int:
    """Store marks, one for each run of entries, as part of the caller's transaction.

    `marked_run` is the last run that is known to have one; -1: none is. Returns the same for the next batch.
    """
    marks = [(mark.log_index // RUN_ENTRIES, *mark) for mark in time_marks.runs]
    if marks and (marks[0][0] != marked_run or len(marks) > 1):
        connection.executemany(_INSERT, marks)
    if time_marks.jumps:
        connection.executemany(_INSERT_JUMP, time_marks.jumps)
    return marks[-1][0] if marks else marked_run


def find_log_range(connection: Connection, at_ms: int, now_ms: int) -> LogRange:
    """Return the part of the log that has the first entry later than `at_ms`, if there is one.

    Marks later than `now_ms` are wrong, and ignored.
    """
    if connection.execute(_ANY_JUMP).fetchone() is not None:
        marks = [TimeMark(*row) for row in connection.execute(_ALL_MARKS, (now_ms,))]
        return _range_around_time(longest_monotonic_marks(marks), at_ms)
    run, after = connection.execute(_MARK_BEFORE, (at_ms,)).fetchone() or (-1, 0)
    following = connection.execute(_NEXT_MARK, (run, now_ms)).fetchone()
    return LogRange(after, None if following is None else following[0])


def last_mark(connection: Connection, log_index: int) -> TimeMark:
    """Return the last mark up to an entry; one at entry 0 when there is none."""
    row = connection.execute(_LAST_MARK, (log_index // RUN_ENTRIES, log_index)).fetchone()
    return TimeMark(0, 0) if row is None else TimeMark(*row)


def longest_monotonic_marks(marks: Sequence[TimeMark]) -> list[TimeMark]:
    """Return the longest subsequence, by entries, whose times never go back, and which includes the last mark.

    So a clock that was ahead or late for a while is ignored; the present one never is.
    """
    if not marks:
        return []
    ends = [mark.log_index for mark in marks[1:]] + [marks[-1].log_index + 1]
    predecessors: list[int | None] = []
    best_chains: list[tuple[int, int, int]] = []
    """(last time, entries, last place) of the best subsequences so far: the later the time, the more entries."""
    for position, (mark, end) in enumerate(zip(marks, ends, strict=True)):
        insert_at = bisect_right(best_chains, mark.at_ms, key=lambda choice: choice[0])
        _, entries, previous = best_chains[insert_at - 1] if insert_at else (0, 0, None)
        entries += end - mark.log_index
        predecessors.append(previous)
        dominated_end = insert_at
        while dominated_end < len(best_chains) and best_chains[dominated_end][1] <= entries:
            dominated_end += 1
        best_chains[insert_at:dominated_end] = [(mark.at_ms, entries, position)]
    chosen: list[TimeMark] = []
    last: int | None = len(marks) - 1
    while last is not None:
        chosen.append(marks[last])
        last = predecessors[last]
    return chosen[::-1]


def _range_around_time(marks: Sequence[TimeMark], at_ms: int) -> LogRange:
    position = bisect_right(marks, at_ms, key=lambda mark: mark.at_ms)
    after = marks[position - 1].log_index if position else 0
    return LogRange(after, marks[position].log_index if position < len(marks) else None)


class _EventTime(msgspec.Struct):
    """The one field of an event that tells its time."""

    at_ms: int


_event_times_decoder = msgspec.msgpack.Decoder(list[_EventTime])


async def log_index_at_time(reads: SessionReads, log: ReadableLog, at_ms: int, now_ms: int) -> int:
    """Return the last log index before the first entry that is later than `at_ms`; 0 when all are.

    An entry that is later than `now_ms` was stamped by a clock that was ahead. If `at_ms` is now, give or
    take NOW_TOLERANCE_MS, such an entry is included.
    """
    latest_ms = now_ms if at_ms > now_ms - NOW_TOLERANCE_MS else FOREVER_MS
    applied_index = reads.applied_index
    after, before = await reads.run_query(partial(find_log_range, at_ms=at_ms, now_ms=now_ms))
    last = applied_index if before is None else min(applied_index, before - 1)
    while after < last:
        entries = await log.read(after, min(last - after, READ_ENTRIES_MAX))
        for entry in entries:
            if entry.index > last:
                return last
            if at_ms < entry_time_ms(entry) <= latest_ms:
                return entry.index - 1
        after = entries[-1].index if entries else last
    return last


async def time_at_log_index(reads: SessionReads, log: ReadableLog, log_index: int) -> int:
    """Return the time of the log at an index; 0 when there is nothing up to it."""
    after, latest_ms = await reads.run_query(partial(last_mark, log_index=log_index))
    while after < log_index:
        entries: Sequence[LogEntry] = await log.read(after, min(log_index - after, READ_ENTRIES_MAX))
        latest_ms = max([latest_ms, *(entry_time_ms(entry) for entry in entries if entry.index <= log_index)])
        after = entries[-1].index if entries else log_index
    return latest_ms


def entry_time_ms(entry: LogEntry) -> int:
    """Return the latest time of any event in an entry; 0 without one."""
    if not has_events(entry):
        return 0
    return max(event.at_ms for event in _event_times_decoder.decode(entry.data))
