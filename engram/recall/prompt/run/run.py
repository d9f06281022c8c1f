"""A long run as its steps, and the batches that these form. Pure."""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from datetime import tzinfo
from itertools import pairwise
from typing import Final, NamedTuple

from engram.recall.context.layout.render import format_date
from engram.recall.prompt.steps.outlines import Outline

TASK_SHARE_MAX: Final = 3 / 4
"""A longer task is cut, and claims no room."""

TASK_SIZES: Final = 16
TASK_UNIT_MIN: Final = 256
LATEST_REQUESTS: Final = 8


@dataclass(slots=True, eq=False)
class Step:
    """A message, or the items of one response, with the results that follow."""

    messages: list[Outline]
    follows_gap: bool
    """Whether messages before it were not read, or are hidden."""
    has_actions: bool = False
    """Whether it has calls or results."""
    has_results: bool = False
    tools: tuple[str, ...] = ()
    has_long_arguments: bool = False
    has_complete_line: bool = True
    needs_reasoning: bool = False
    tokens: int = 0
    tokens_with_reasoning: int = 0
    shortened_tokens: int = 0
    line_tokens: int = 0
    outcome_tokens: int = 0

    @property
    def ordinal(self) -> int:
        """That of its first message."""
        return self.messages[0].ordinal

    @property
    def result_checksums(self) -> list[int]:
        """Those of its long results."""
        return [result.checksum for each in self.messages for result in each.line.results if result.checksum]

    @property
    def is_paired(self) -> bool:
        """Whether its results answer its own calls, and all of them."""
        call_ids = {call.call_id for each in self.messages for call in each.line.calls}
        result_ids = {result.call_id for each in self.messages for result in each.line.results}
        return call_ids == result_ids.union(*(each.look_up_ids for each in self.messages))

    def format_day(self, time_zone: tzinfo) -> str:
        """Return the day on which it ended."""
        return format_date(self.messages[-1].when_ms, time_zone)

    def list_spoken(self) -> list[Outline]:
        """Return the messages that never become a line: the user's and the app's, and answers."""
        if self.messages[-1].kind == "reply":  # any tools were the provider's own
            return [each for each in self.messages if each.line.words]
        return [each for each in self.messages if each.kind in {"request", "system"}]


class Run(NamedTuple):
    """The steps that were read of a conversation with calls."""

    steps: Sequence[Step]
    anchor: int
    """The ordinal from which batches are counted."""
    task: int | None
    """The ordinal of the first request; None in a session that never ends."""
    kept_tools: frozenset[str] = frozenset()
    """The steps that call these are whole while they fit."""

    def list_requests(self) -> list[Outline]:
        """Return the user's first message, if that is the task, and the latest ones."""
        requests = [each for step in self.steps for each in step.messages if each.kind == "request"]
        first = [each for each in requests[:-LATEST_REQUESTS] if each.ordinal == self.task]
        return [*first, *requests[-LATEST_REQUESTS:]]


def split_into_steps(outlines: Iterable[Outline], gaps: Collection[int], turn_start: int = 0) -> list[Step]:
    """Return the steps. `gaps` has the ordinals before which messages are missing.

    Before the ordinal `turn_start`, a result joins the step of its call, whoever has spoken in between. A later one
    stays in its place, since the model has yet to read it.
    """
    steps: list[Step] = []
    steps_by_call: dict[str, Step] = {}
    captions = {""}
    for stored in outlines:
        outline = stored
        follows_gap = outline.ordinal in gaps
        if outline.caption_tokens and steps and steps[-1].messages[-1].kind == "result":
            outline = _to_screenshot(outline, captions)
        step = _pop_caller(steps_by_call, outline) if outline.ordinal < turn_start and not follows_gap else None
        if step is None:
            if follows_gap or not steps or not _continues(steps[-1], outline):
                steps.append(Step([], follows_gap))
            step = steps[-1]
        steps_by_call.update((call.call_id, step) for call in outline.line.calls)
        step.messages.append(outline)
        step.has_actions |= bool(outline.line.calls or outline.line.results)
        step.tokens += outline.tokens
        step.tokens_with_reasoning += outline.tokens + outline.reasoning_tokens
        step.shortened_tokens += outline.shortened_tokens
        step.line_tokens += outline.line_tokens
        step.outcome_tokens += outline.outcome_tokens
        step.has_results |= bool(outline.line.results)
        step.tools += outline.tools
        step.has_long_arguments |= outline.has_long_arguments
        step.has_complete_line &= outline.has_complete_line
        step.needs_reasoning |= outline.needs_reasoning
    for step in steps:
        if step.needs_reasoning:
            step.shortened_tokens += step.tokens_with_reasoning - step.tokens
            step.tokens = step.tokens_with_reasoning
    return steps


def _pop_caller(steps_by_call: dict[str, Step], outline: Outline) -> Step | None:
    """Return the step with the call that a result answers. Without an id, only its place tells."""
    call_id = outline.line.results[0].call_id if outline.kind == "result" and outline.line.results else ""
    return steps_by_call.pop(call_id, None) if call_id else None


def _to_screenshot(request: Outline, captions: set[str]) -> Outline:
    """It is a result of its step, unless it has words that are not yet among the `captions`: a user may have said those."""
    is_result = request.short_text in captions
    captions.add(request.short_text or "")
    tokens = request.caption_tokens
    return request._replace(
        kind="result" if is_result else "request", is_screenshot=True, spoken_tokens=tokens, shortened_tokens=tokens
    )


def _continues(step: Step, outline: Outline) -> bool:
    if outline.kind == "reply":
        follows_look_up = step.messages[-1].look_up_ids and step.is_paired and not outline.line.calls
        return outline.is_item and step.messages[-1].is_item and not follows_look_up
    return (outline.kind == "result" or bool(outline.line.results)) and step.messages[0].kind == "reply"


def count_task_tokens(run: Run, room: int) -> int:
    """Return the size of the longest task. It is rounded, so that a short request moves no batch."""
    sizes = [each.spoken_tokens for each in run.list_requests() if each.spoken_tokens <= room * TASK_SHARE_MAX]
    unit = max(room // TASK_SIZES, TASK_UNIT_MIN)
    return min(unit * round(max(sizes, default=0) / unit), room)


def find_last_batch(steps: Sequence[Step], anchor: int, growth_tokens: int) -> tuple[int, int]:
    """Return the position and the room of the last batch, which can grow by `growth_tokens` after a first step of that size.

    Batches are counted from the ordinal `anchor`, so a new step moves none.
    """
    start = next((at for at, step in enumerate(steps) if step.messages[-1].ordinal >= anchor), len(steps))
    tokens = room = 0
    for position in range(start, len(steps)):
        tokens += steps[position].tokens_with_reasoning
        if tokens > room:
            start, tokens = position, steps[position].tokens_with_reasoning
            room = min(tokens, growth_tokens) + growth_tokens
    return start, room


def find_valid_thinking(run: Run, batch: Sequence[Step], question: int, reply_room: int, time_zone: tzinfo) -> set[int]:
    """Return the ordinals of the steps that were made after a prompt which the present one extends.

    The turn's prompts are compacted since its replies exceed `reply_room`. Their beginning also changes with a new
    batch, with a new day, which dates the messages, and with a call or a result that lacks its other half.
    """
    valid: set[int] = set()
    reply_tokens = 0
    later_steps = set(batch[1:])
    for previous, step in pairwise(run.steps):
        if step.ordinal <= question:
            continue
        if step in later_steps and reply_tokens > reply_room:
            valid.add(step.ordinal)
        reply_tokens += step.tokens_with_reasoning
        if not step.is_paired:  # a prompt may have less of it than was counted
            valid.clear()
            reply_tokens = 0
        if valid and step.format_day(time_zone) != previous.format_day(time_zone):
            valid.clear()
    return valid
