"""Finds the call of a tool's result, and the results of a call. From the indexes alone. Pure."""

from typing import Final

from engram.recall.index.call_ids import ANY_CALL
from engram.recall.index.session import HAS_CALL, HAS_SEVERAL_CALLS
from engram.recall.ranking.timeline import Timeline

DISTANCE_MAX: Final = 256
"""Rows between a call and its result."""


def find_call(row: int, timeline: Timeline) -> int | None:
    """Return the row with the call that a row answers; None if it is no result, or its call is forgotten."""
    frame = timeline.frame
    call_ids = frame.call_ids.item(row)
    if not call_ids or frame.flags.item(row) & HAS_CALL:
        return None
    is_answered = False
    for earlier in reversed(range(max(timeline.find_session_rows(row).start, row - DISTANCE_MAX), row)):
        earlier_ids = frame.call_ids.item(earlier)
        flags = frame.flags.item(earlier)
        if flags & HAS_CALL and earlier_ids & call_ids == call_ids:
            # Some servers use one id for every step. The call before a forgotten one has its own result.
            return earlier if flags & HAS_SEVERAL_CALLS or not is_answered else None
        if call_ids == ANY_CALL and not earlier_ids:
            return None
        is_answered |= earlier_ids == call_ids
    return None


def find_results(call: int, timeline: Timeline) -> list[int]:
    """Return the rows that answer the calls of a row."""
    frame = timeline.frame
    later = slice(call + 1, min(timeline.find_session_rows(call).stop, call + 1 + DISTANCE_MAX))
    call_ids = frame.call_ids[later]
    may_answer = (call_ids != 0) & (call_ids & frame.call_ids[call] == call_ids)
    return [row for row in (later.start + may_answer.nonzero()[0]).tolist() if find_call(row, timeline) == call]
