"""Finds the results of a tool's call. From the indexes alone. Pure."""

from engram.projections.primary.replies import DISTANCE_MAX
from engram.recall.ranking.timeline import Timeline


def find_results(call: int, timeline: Timeline) -> list[int]:
    """Return the rows that answer the calls of a row."""
    frame = timeline.frame
    later = slice(call + 1, min(timeline.find_session_rows(call).stop, call + 1 + DISTANCE_MAX))
    call_ids = frame.call_ids[later]
    may_answer = (call_ids != 0) & (call_ids & frame.call_ids[call] == call_ids)
    return [row for row in (later.start + may_answer.nonzero()[0]).tolist() if frame.find_call(row) == call]
