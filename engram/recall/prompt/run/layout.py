"""The layout of a long run: its compacted steps, and then its last batch. Pure.

The last batch of steps is whole, so all before it changes only when a new batch begins, and can be cached until then.
Only that batch keeps the model's reasoning. `compaction` chooses the forms of the earlier steps. Recalled messages can
bring back what was shortened before the question.

Consecutive lines become one item of `sections`, with the id of the first message that they stand for.
"""

from collections.abc import Iterable, Iterator, Sequence
from datetime import tzinfo
from typing import Final, NamedTuple

from engram.recall.context.packing.candidates import REPORTED_HITS_MAX
from engram.recall.prompt.chat.chat import LABEL_TOKENS
from engram.recall.prompt.run.compaction import Compaction
from engram.recall.prompt.run.run import Run, Step, count_task_tokens, find_last_batch
from engram.recall.prompt.run.working_set import Form
from engram.recall.prompt.steps.lines import LineParts
from engram.recall.prompt.steps.outlines import Outline

GROWTH_SHARE: Final = 1 / 4
"""Of what task and memory leave, for the steps after a batch's first. With less, old steps are billed anew more often."""

CUT_STEP_SHARE: Final = 1 / 2
"""What a newest step that cannot be whole gets at least of the room that the task leaves."""

DATES_SHARE_MAX: Final = 1 / 8
"""Each day that was read may need a label, but of many days only some are shown."""


class Piece(NamedTuple):
    """A message, or the line of a step."""

    step: Step
    form: Form
    message: Outline
    """For a line, the first that it stands for."""
    line: Sequence[LineParts] = ()
    spoken_tokens: int = 0
    follows_gap: bool = False


class RunLayout(NamedTuple):
    """What is shown of a run."""

    groups: Sequence[Sequence[Piece]]
    """Each becomes one message."""
    batch: Sequence[Step]
    batch_room: int
    omitted: Sequence[int]
    """The ordinals of the last messages that have not even a line."""

    @property
    def keeps_reasoning(self) -> bool:
        """Whether the batch has room for that."""
        return sum(step.tokens_with_reasoning for step in self.batch) <= self.batch_room

    @property
    def ordinals(self) -> list[int]:
        """Of the messages that `build_run_window` needs."""
        return [*self.omitted, *(group[0].message.ordinal for group in self.groups)]


def lay_out_run(run: Run, room: int, reserved_tokens: int, time_zone: tzinfo) -> RunLayout:
    """Return the layout that leaves `reserved_tokens` of the room."""
    growth_tokens = int(max(room - reserved_tokens - count_task_tokens(run, room), 0) * GROWTH_SHARE)
    start, batch_tokens = find_last_batch(run.steps, run.anchor, growth_tokens)
    earlier, batch = run.steps[:start], run.steps[start:]
    days = {step.format_day(time_zone) for step in run.steps}
    room -= reserved_tokens + min(LABEL_TOKENS * len(days), int(room * DATES_SHARE_MAX))
    room -= LABEL_TOKENS * sum(step.follows_gap for step in batch)

    if sum(step.tokens_with_reasoning for step in batch) <= batch_tokens:
        compaction = Compaction(run._replace(steps=earlier), room - growth_tokens, limit=room - batch_tokens)
    else:
        compaction = _make_room_for_newest(run, room, growth_tokens)
    pieces = list(_list_pieces(compaction, batch))
    shown = {piece.step for piece in pieces}
    omitted = [each.ordinal for step in earlier if step not in shown for each in step.messages]
    return RunLayout(_group_lines(pieces), batch, room - compaction.spent, omitted[-REPORTED_HITS_MAX:])


def _make_room_for_newest(run: Run, room: int, growth_tokens: int) -> Compaction:
    """For a step that is longer than a batch. Earlier tasks give way to a request, but not to a result."""
    earlier, newest = run._replace(steps=run.steps[:-1]), run.steps[-1]
    free_tokens = room - Compaction(earlier, room - growth_tokens if newest.has_actions else 0, limit=0).task_tokens
    tokens = newest.tokens
    if newest.tokens_with_reasoning <= min(tokens + growth_tokens, free_tokens):
        tokens = newest.tokens_with_reasoning
    elif tokens > free_tokens:
        call_tokens = sum(each.tokens for each in newest.messages if each.kind == "reply")
        tokens = int(free_tokens * CUT_STEP_SHARE)
        if newest.has_actions and call_tokens < free_tokens:  # else its calls become a line
            tokens = max(tokens, min(newest.shortened_tokens, free_tokens))
    if not newest.has_actions:
        return Compaction(earlier, room - tokens)
    return Compaction(earlier, room - growth_tokens, limit=room - tokens)


def _list_pieces(compaction: Compaction, batch: Sequence[Step]) -> Iterator[Piece]:
    forms = [*compaction.forms, *[Form.WHOLE] * len(batch)]
    follows_gap = False
    for position, (step, form) in enumerate(zip([*compaction.steps, *batch], forms, strict=True)):
        if form >= Form.SHORTENED:
            pieces = [Piece(step, form, message) for message in step.messages]
        else:
            pieces = _list_compacted_pieces(step, form, compaction.list_spoken(position))
        follows_gap |= step.follows_gap
        lacks_actions = form is Form.OMITTED and step.has_actions
        for piece in pieces:
            follows_gap |= lacks_actions and piece.message.kind == "request"
            yield piece._replace(follows_gap=True) if follows_gap else piece
            follows_gap = False
        follows_gap |= form is Form.OMITTED and not (pieces and pieces[-1].message is step.messages[-1])


def _list_compacted_pieces(step: Step, form: Form, spoken: Iterable[tuple[Outline, int]]) -> list[Piece]:
    pieces = {message.ordinal: Piece(step, form, message, spoken_tokens=tokens) for message, tokens in spoken}
    if form is not Form.OMITTED and step.has_actions:
        line = [each.line._replace(words="") if each.ordinal in pieces else each.line for each in step.messages]
        others = [
            each for each in step.messages if each.ordinal not in pieces and (each.line.calls or each.line.results)
        ]
        pieces |= {first.ordinal: Piece(step, form, first, line) for first in others[:1]}
    return [pieces[ordinal] for ordinal in sorted(pieces)]


def _group_lines(pieces: Sequence[Piece]) -> list[list[Piece]]:
    """Return each row of lines as a group, and each message alone."""
    groups: list[list[Piece]] = []
    for piece in pieces:
        if piece.line and groups and groups[-1][-1].line and not piece.follows_gap:
            groups[-1].append(piece)
        else:
            groups.append([piece])
    return groups
