"""The order in which the old steps of a run get room. Pure.

An agent needs several things of its past, and none may starve the others. So each is a queue of steps with a share of
the room, and the queue that has used least of its share goes next. What one does not need goes to the others.
"""

import heapq
from collections import Counter
from collections.abc import Callable, Sequence
from enum import IntEnum
from operator import attrgetter
from typing import Final, NamedTuple

from engram.recall.prompt.run.run import Step

LATEST_STEPS: Final = 2
REREAD_STEPS: Final = 16
"""So long a step is taken to be in use; and one whose results the agent had fetched before."""

LARGE_SHARE: Final = 1 / 4
"""Of the room. A larger step that does not fit is skipped, while a smaller one ends its queue."""


class Form(IntEnum):
    """How a step is shown."""

    OMITTED = 0
    LINE = 1
    LINE_WITH_OUTCOME = 2
    SHORTENED = 3
    WHOLE = 4


class Queue(NamedTuple):
    """Steps that ask for one form."""

    share: int
    form: Form
    list_positions: Callable[[Sequence[Step]], Sequence[int]]
    count_tokens: Callable[[Step], int]


def _list_newest_first(steps: Sequence[Step]) -> Sequence[int]:
    return range(len(steps))[::-1]


def _list_in_use(steps: Sequence[Step]) -> Sequence[int]:
    """An agent that needs several results at once fetches the one that it lacks. That must not push out another."""
    counts = Counter(checksum for step in steps for checksum in step.result_checksums)
    positions: list[int] = []
    for age, position in enumerate(_list_newest_first(steps)[:REREAD_STEPS]):
        fetches = [counts.pop(checksum, 0) for checksum in steps[position].result_checksums]
        if age < LATEST_STEPS or max(fetches, default=0) > 1:
            positions.append(position)
    return positions


def _list_own_writing(steps: Sequence[Step]) -> Sequence[int]:
    """An agent returns to its scripts, edits and queries more often than to what it has read."""
    return [
        position
        for position in _list_newest_first(steps)
        if steps[position].has_long_arguments and steps[position].has_results
    ]


def _list_by_tool(steps: Sequence[Step]) -> Sequence[int]:
    """Return the newest step of each tool, the smallest first, then the one before, and so on.

    A skill, a list of tasks or a customer's record holds until its tool is called again.
    """
    later_calls = Counter[str]()
    ranked: list[tuple[int, int, int]] = []
    for position in _list_newest_first(steps):
        if steps[position].has_results:
            tools = set(steps[position].tools) or {""}
            ranked.append((min([later_calls[tool] for tool in tools]), steps[position].tokens, position))
            for tool in tools:
                later_calls[tool] += 1
    return [position for *_, position in sorted(ranked)]


def _list_long_by_tool(steps: Sequence[Step]) -> Sequence[int]:
    """Where a line has all of a step's calls and results, the real ones would add nothing."""
    return [position for position in _list_by_tool(steps) if not steps[position].has_complete_line]


QUEUES: Final = (
    Queue(20, Form.WHOLE, _list_in_use, attrgetter("tokens")),
    Queue(2, Form.LINE, _list_newest_first, attrgetter("line_tokens")),
    Queue(2, Form.SHORTENED, _list_own_writing, attrgetter("shortened_tokens")),
    Queue(1, Form.LINE_WITH_OUTCOME, _list_by_tool, attrgetter("outcome_tokens")),
    Queue(1, Form.WHOLE, _list_long_by_tool, attrgetter("tokens")),
    Queue(1, Form.WHOLE, _list_newest_first, attrgetter("tokens")),
)
"""The first is short, and can take about three quarters. The shares were chosen with `benchmarks.recall.agent_runs`."""


def share_room(steps: Sequence[Step], room: int, grant: Callable[[int, Form], bool]) -> None:
    """Call `grant` with positions and forms, the most urgent first. It returns whether there was room."""
    waiting = [iter(queue.list_positions(steps)) for queue in QUEUES]
    used_tokens = [0] * len(QUEUES)
    heads: list[tuple[float, int, int, int]] = []

    def advance(number: int) -> None:
        queue = QUEUES[number]
        position = next((each for each in waiting[number] if queue.count_tokens(steps[each]) <= room), None)
        if position is not None:
            tokens = queue.count_tokens(steps[position])
            # Counted in full, a large step would be due only when small ones have taken its room.
            heapq.heappush(heads, ((used_tokens[number] + tokens / 2) / queue.share, number, position, tokens))

    for number in range(len(QUEUES)):
        advance(number)
    while heads:
        _, number, position, tokens = heapq.heappop(heads)
        if grant(position, QUEUES[number].form):
            used_tokens[number] += tokens
            advance(number)
        elif tokens > room * LARGE_SHARE:
            advance(number)
