"""Writes the messages of a long run in the forms that its layout gives them. Pure."""

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Final

from engram.chat_formats.tool_use import list_calls, read_tool_ids
from engram.inference.tokens import TokenCounter
from engram.projections.primary.rows import MessageRow
from engram.recall.context.packing.budget_fill import split_fairly
from engram.recall.context.packing.tool_calls import drop_thinking
from engram.recall.context.recent_messages import move_resumed_turns
from engram.recall.prompt.run.layout import Piece, RunLayout
from engram.recall.prompt.run.working_set import Form
from engram.recall.prompt.steps.lines import Detail, flatten_calls, format_line, write_lines
from engram.recall.prompt.steps.outlines import Outliner
from engram.recall.prompt.steps.shortening import (
    cut_results,
    cut_text,
    drop_pictures,
    drop_reasoning,
    keep_words,
    shorten_action,
)
from engram.recall.prompt.window.cut import Window

LINE_DETAILS: Final = {Form.LINE: Detail.NONE, Form.LINE_WITH_OUTCOME: Detail.OUTCOME}

type _Cut = Callable[[MessageRow, int, TokenCounter], MessageRow]


def build_run_window(
    layout: RunLayout, rows: Mapping[int, MessageRow], thinking_ordinals: Collection[int], outliner: Outliner
) -> Window:
    """Return the window, given the messages at the layout's ordinals. One that was erased meanwhile is skipped."""
    rows = {ordinal: row if ordinal in thinking_ordinals else drop_thinking(row) for ordinal, row in rows.items()}
    messages = _write_messages(layout, rows, outliner)
    left_out_tokens: dict[int, int] = {}
    shortened: set[int] = set()
    omitted = [rows[each] for each in layout.omitted if each in rows]
    for group in layout.groups:
        piece = group[0]
        ordinal = piece.message.ordinal
        row, shown = rows.get(ordinal), messages.get(ordinal)
        if row is None or shown is row:
            continue
        if shown is None:
            omitted.append(row)
        elif shown.text != row.text or (piece.step.has_actions and shown.original != row.original):
            tokens = sum(each.step.tokens for each in group) if piece.line else outliner.count(row)
            left_out_tokens[ordinal] = max(tokens - outliner.count(shown), 1)
            if shown.text != row.text or (piece.form < Form.SHORTENED and piece.step.has_actions):
                shortened.add(ordinal)
    ordered, _ = move_resumed_turns(list(messages.values()))
    return Window(ordered, _find_gaps(layout, messages), omitted, left_out_tokens, shortened)


def _find_gaps(layout: RunLayout, shown: Collection[int]) -> set[int]:
    """Return the ordinal of the first shown message after each gap."""
    gaps: set[int] = set()
    is_open = False
    for piece, *_ in layout.groups:
        is_open |= piece.follows_gap
        if is_open and piece.message.ordinal in shown:
            gaps.add(piece.message.ordinal)
            is_open = False
    return gaps


def _write_messages(layout: RunLayout, rows: Mapping[int, MessageRow], outliner: Outliner) -> dict[int, MessageRow]:
    messages: dict[int, MessageRow] = {}
    with_reasoning = set(layout.batch if layout.keeps_reasoning else ())
    oversized = layout.batch[0] if len(layout.batch) == 1 and layout.batch[0].tokens > layout.batch_room else None
    call_ids: set[str] = set()
    for group in layout.groups:
        piece = group[0]
        keeps_reasoning = piece.step in with_reasoning or (piece.step.needs_reasoning and piece.step is not oversized)
        row = rows.get(piece.message.ordinal)
        if row is None or (piece.message.is_reasoning and not keeps_reasoning):
            continue
        if piece.line:
            lines = [format_line(each.step.ordinal, each.line, LINE_DETAILS[each.form]) for each in group]
            messages[row.ordinal] = write_lines(row, lines, outliner.tokens)
            continue
        shown = _apply_form(row if keeps_reasoning else drop_reasoning(row), piece, outliner)
        if piece.form >= Form.SHORTENED:
            call_ids.update(call.call_id for call in piece.message.line.calls)
        if piece.message.kind == "result" and not read_tool_ids(row).results <= call_ids:
            [shown] = flatten_calls([shown], outliner.tokens)  # its call is a line by now
        messages[row.ordinal] = shown
    if oversized is not None:
        newest = [messages.pop(each.ordinal) for each in oversized.messages if each.ordinal in messages]
        cut = cut_results if oversized.has_actions else cut_text
        messages |= {each.ordinal: each for each in _fit_step(newest, layout.batch_room, cut, outliner)}
    return messages


def _apply_form(row: MessageRow, piece: Piece, outliner: Outliner) -> MessageRow:
    if piece.form is Form.WHOLE:
        return row
    if piece.message.is_screenshot:
        row = drop_pictures(row, outliner.tokens)
    if piece.form is Form.SHORTENED:
        is_shorter = piece.message.shortened_tokens < piece.message.tokens
        return shorten_action(row, outliner.tokens) if is_shorter else row
    row = keep_words(row, outliner.tokens)
    is_whole = piece.spoken_tokens >= piece.message.spoken_tokens
    return row if is_whole else cut_text(row, piece.spoken_tokens, outliner.tokens)


def _fit_step(messages: Sequence[MessageRow], room: int, cut: _Cut, outliner: Outliner) -> list[MessageRow]:
    """Return the messages of a step that is too long by itself, cut to its room. Calls that have none become a line."""

    def count_least(message: MessageRow) -> int:
        return min(outliner.count(cut(message, 0, outliner.tokens)), outliner.count(message))

    least_costs = list(map(count_least, messages))
    if sum(least_costs) > room and any(map(list_calls, messages)):
        messages = flatten_calls(messages, outliner.tokens)
        least_costs = list(map(count_least, messages))
    needs = [outliner.count(message) - least for message, least in zip(messages, least_costs, strict=True)]
    shares = split_fairly(max(room - sum(least_costs), 0), needs)
    return [
        message if share == need else cut(message, share, outliner.tokens)
        for message, need, share in zip(messages, needs, shares, strict=True)
    ]
