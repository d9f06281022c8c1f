"""The window of a long run: its compacted steps, and then its last batch. Pure.

## Long runs

A conversation that does not fit is compacted if calls and results make up over a quarter of its latest messages or of their tokens, or if
the turn under way has outgrown its room. A step is a reply with its results.

* The last batch of steps is whole, and has a third of what the task leaves. So all before it changes only when a batch begins. Only that
  batch keeps Claude's thinking. Recalled messages get up to a sixth, and can bring back what was shortened before the question.
* The user's latest message, the latest long one and the first one are whole, up to three quarters of the room together. In a default
  session, the first has no such right. The user's other messages and the answers before them get half of the rest, newest first. Long
  ones among them keep their beginning and end. Before the oldest line, at most 256 are read, and one that repeats the next is left out.
* A shortened result has 50 characters, its first 20 ids or paths, and no pictures. Arguments over 4 000 characters keep 200.
* A line has 100 characters of the assistant's words, 160 of each call's arguments, and results of up to 100. Of a longer result it has
  the number, and the ids if there is room. When even the lines do not fit, the oldest give way to `[… messages left out …]`.
* A newest step that does not fit beside the task is cut to its beginning and end.
* In `sections`, a shortened message has `left_out_tokens`. A list of lines is one item, with the id of the first message that it stands
  for. `omitted` has the last ten messages without a line.
* With `SHORT_TERM_COUNT`, messages beyond that limit are left out, also a task.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from engram.projections.primary.rows import MessageRow
from engram.recall.context.layout.token_costs import TokenCosts
from engram.recall.context.packing.budget_fill import split_fairly
from engram.recall.context.packing.candidates import REPORTED_HITS_MAX
from engram.recall.context.packing.tool_calls import drop_thinking
from engram.recall.context.recent_messages import move_resumed_turns
from engram.recall.prompt.chat import LABEL_TOKENS
from engram.recall.prompt.compaction import Compaction, Form
from engram.recall.prompt.outlines import Outline, Outliner
from engram.recall.prompt.run import BATCH_SHARE, Run, Step, find_last_batch, subtract_task
from engram.recall.prompt.shortening import cut_results, cut_text, keep_words, shorten_action, shorten_arguments
from engram.recall.prompt.step_lines import HEADING, LineParts, format_line
from engram.recall.prompt.window import Window

CUT_STEP_SHARE: Final = 1 / 2
"""What a newest step that cannot be whole gets at least of the room that the task leaves."""

DATES_SHARE_MAX: Final = 1 / 6


class _Piece(NamedTuple):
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

    pieces: Sequence[_Piece]
    batch: Sequence[Step]
    batch_room: int
    omitted: Sequence[int]
    """The ordinals of the last messages that have not even a line."""

    @property
    def ordinals(self) -> list[int]:
        """Of the messages that `build_run_window` needs."""
        return [*self.omitted, *(group[0].message.ordinal for group in _group_lines(self.pieces))]


def lay_out_run(run: Run, room: int, reserved_tokens: int, utc_offset_min: int) -> RunLayout:
    """Return the layout that leaves `reserved_tokens` of the room."""
    batch_tokens = int(subtract_task(run, room) * BATCH_SHARE)
    start = find_last_batch(run.steps, run.anchor, batch_tokens)
    earlier, batch = run.steps[:start], run.steps[start:]
    days = {step.format_day(utc_offset_min) for step in run.steps}
    room -= reserved_tokens + min(LABEL_TOKENS * len(days), int(room * DATES_SHARE_MAX))
    room -= LABEL_TOKENS * sum(step.follows_gap for step in batch)

    compaction = Compaction(earlier, room - batch_tokens, run.task)
    needed_tokens = sum(step.tokens_with_thinking for step in batch)
    if needed_tokens > batch_tokens:  # it is a single step
        free_tokens = room - compaction.task_tokens
        cut_tokens = max(int(free_tokens * CUT_STEP_SHARE), batch[0].shortened_tokens)
        newest_tokens = needed_tokens if needed_tokens <= free_tokens else cut_tokens
        compaction = Compaction(earlier, room - batch_tokens, run.task, limit=room - newest_tokens)

    pieces = list(_list_pieces(compaction, batch))
    shown = {piece.step for piece in pieces}
    omitted = [each.ordinal for step in earlier if step not in shown for each in step.messages]
    return RunLayout(pieces, batch, room - compaction.spent, omitted[-REPORTED_HITS_MAX:])


def _list_pieces(compaction: Compaction, batch: Sequence[Step]) -> Iterator[_Piece]:
    forms = [*compaction.forms, *[Form.WHOLE] * len(batch)]
    follows_gap = False
    for position, (step, form) in enumerate(zip([*compaction.steps, *batch], forms, strict=True)):
        if form >= Form.SHORTENED:
            pieces = [_Piece(step, form, message) for message in step.messages]
        else:
            pieces = _list_compacted_pieces(step, form, compaction.list_spoken(position))
        follows_gap |= step.follows_gap
        lacks_actions = form is Form.OMITTED and step.has_actions
        for piece in pieces:
            follows_gap |= lacks_actions and piece.message.kind == "request"
            yield piece._replace(follows_gap=True) if follows_gap else piece
            follows_gap = False
        follows_gap |= form is Form.OMITTED and not (pieces and pieces[-1].message is step.messages[-1])


def _list_compacted_pieces(step: Step, form: Form, spoken: Iterable[tuple[Outline, int]]) -> list[_Piece]:
    pieces = {message.ordinal: _Piece(step, form, message, spoken_tokens=tokens) for message, tokens in spoken}
    if form is not Form.OMITTED and step.has_actions:
        line = [each.line._replace(words="") if each.ordinal in pieces else each.line for each in step.messages]
        others = [
            each for each in step.messages if each.ordinal not in pieces and (each.line.calls or each.line.results)
        ]
        pieces |= {first.ordinal: _Piece(step, form, first, line) for first in others[:1]}
    return [pieces[ordinal] for ordinal in sorted(pieces)]


def _group_lines(pieces: Sequence[_Piece]) -> list[list[_Piece]]:
    """Return each row of lines as a group, and each message alone."""
    groups: list[list[_Piece]] = []
    for piece in pieces:
        if piece.line and groups and groups[-1][-1].line and not piece.follows_gap:
            groups[-1].append(piece)
        else:
            groups.append([piece])
    return groups


def build_run_window(
    layout: RunLayout, rows: Mapping[int, MessageRow], thinking_ordinals: Collection[int], outliner: Outliner
) -> Window:
    """Return the window, given the messages at the layout's ordinals. One that was erased meanwhile is skipped."""
    messages: dict[int, MessageRow] = {}
    left_out_tokens: dict[int, int] = {}
    gaps: set[int] = set()
    rows = {ordinal: row if ordinal in thinking_ordinals else drop_thinking(row) for ordinal, row in rows.items()}
    newest = _fit_newest_step(layout, rows, outliner)
    call_ids = {""}
    for group in _group_lines(layout.pieces):
        piece = group[0]
        ordinal = piece.message.ordinal
        if (row := rows.get(ordinal)) is None:
            continue
        if piece.line:
            shown = _write_lines(row, group, outliner)
            left_out_tokens[ordinal] = max(sum(each.step.tokens for each in group) - shown.tokens, 1)
        else:
            shown = newest.get(ordinal) or _apply_form(row, piece, outliner)
            if shown.text != row.text or shown.original not in {None, row.original}:
                left_out_tokens[ordinal] = max(piece.message.tokens - outliner.count(shown), 1)
            if piece.form >= Form.SHORTENED:
                call_ids.update(call.call_id for call in piece.message.line.calls)
            if piece.message.kind == "result" and piece.message.line.results[0].call_id not in call_ids:
                shown = shown._replace(role="tool", original=None)  # its call is a line by now
        messages[ordinal] = shown
        if piece.follows_gap:
            gaps.add(ordinal)
    ordered, _ = move_resumed_turns(list(messages.values()))
    return Window(ordered, gaps, [rows[each] for each in layout.omitted if each in rows], left_out_tokens)


def _write_lines(first: MessageRow, pieces: Sequence[_Piece], outliner: Outliner) -> MessageRow:
    """They come as a tool's output in the user's turn. In its own turn, a model might learn to write its calls as text."""
    lines = [format_line(each.step.ordinal, each.line, with_ids=each.form is Form.LINE_WITH_IDS) for each in pieces]
    text = "\n".join([HEADING, *lines])
    return first._replace(
        role="tool", name=None, text=text, original=None, tokens=TokenCosts(outliner.tokens).count_text(text)
    )


def _apply_form(row: MessageRow, piece: _Piece, outliner: Outliner) -> MessageRow:
    if piece.form is Form.WHOLE:
        return row
    if piece.form is Form.SHORTENED:
        is_shorter = piece.message.shortened_tokens < piece.message.tokens
        return shorten_action(row, outliner.tokens) if is_shorter else row
    row = keep_words(row, outliner.tokens)
    is_whole = piece.spoken_tokens >= piece.message.spoken_tokens
    return row if is_whole else cut_text(row, piece.spoken_tokens, outliner.tokens)


def _fit_newest_step(layout: RunLayout, rows: Mapping[int, MessageRow], outliner: Outliner) -> dict[int, MessageRow]:
    """Return the messages of a last batch that is too long by itself, cut to its room."""
    if len(layout.batch) != 1 or layout.batch[0].tokens <= layout.batch_room:
        return {}
    [step] = layout.batch
    messages = [shorten_arguments(rows[each.ordinal]) for each in step.messages if each.ordinal in rows]
    costs = list(map(outliner.count, messages))
    cut = cut_results if step.has_actions else cut_text
    least_costs = [
        min(outliner.count(cut(each, 0, outliner.tokens)), cost) for each, cost in zip(messages, costs, strict=True)
    ]
    needs = [cost - least for cost, least in zip(costs, least_costs, strict=True)]
    shares = split_fairly(max(layout.batch_room - sum(least_costs), 0), needs)
    return {
        message.ordinal: message if share == need else cut(message, share, outliner.tokens)
        for message, need, share in zip(messages, needs, shares, strict=True)
    }
