"""Writes the messages of a long run in the forms that its layout gives them. Pure."""

from collections.abc import Collection, Mapping, Sequence
from typing import Final

from engram.chat_formats.tool_use import read_tool_ids
from engram.projections.primary.rows import MessageRow
from engram.recall.context.layout.token_costs import TokenCosts
from engram.recall.context.packing.budget_fill import split_fairly
from engram.recall.context.packing.tool_calls import drop_thinking
from engram.recall.context.recent_messages import move_resumed_turns
from engram.recall.prompt.compaction import Form
from engram.recall.prompt.outlines import Outliner
from engram.recall.prompt.run_layout import Piece, RunLayout
from engram.recall.prompt.shortening import cut_results, cut_text, keep_words, shorten_action, shorten_arguments
from engram.recall.prompt.step_lines import HEADING, Detail, format_line
from engram.recall.prompt.window import Window

LINE_DETAILS: Final = {Form.LINE: Detail.NONE, Form.LINE_WITH_OUTCOME: Detail.OUTCOME, Form.LINE_WITH_IDS: Detail.IDS}


def build_run_window(
    layout: RunLayout, rows: Mapping[int, MessageRow], thinking_ordinals: Collection[int], outliner: Outliner
) -> Window:
    """Return the window, given the messages at the layout's ordinals. One that was erased meanwhile is skipped."""
    messages: dict[int, MessageRow] = {}
    left_out_tokens: dict[int, int] = {}
    gaps: set[int] = set()
    rows = {ordinal: row if ordinal in thinking_ordinals else drop_thinking(row) for ordinal, row in rows.items()}
    newest = _fit_newest_step(layout, rows, outliner)
    call_ids: set[str] = set()
    for group in layout.groups:
        piece = group[0]
        ordinal = piece.message.ordinal
        if (row := rows.get(ordinal)) is None:
            continue
        if piece.line:
            shown = _write_lines(row, group, outliner)
            left_out_tokens[ordinal] = max(sum(each.step.tokens for each in group) - shown.tokens, 1)
        else:
            shown = newest.get(ordinal) or _apply_form(row, piece, outliner)
            if shown.text != row.text or (piece.step.has_actions and shown.original != row.original):
                left_out_tokens[ordinal] = max(piece.message.tokens - outliner.count(shown), 1)
            if piece.form >= Form.SHORTENED:
                call_ids.update(call.call_id for call in piece.message.line.calls)
            if piece.message.kind == "result" and not read_tool_ids(row).results <= call_ids:
                shown = shown._replace(role="tool", original=None)  # its call is a line by now
        messages[ordinal] = shown
        if piece.follows_gap:
            gaps.add(ordinal)
    ordered, _ = move_resumed_turns(list(messages.values()))
    return Window(ordered, gaps, [rows[each] for each in layout.omitted if each in rows], left_out_tokens)


def _write_lines(first: MessageRow, pieces: Sequence[Piece], outliner: Outliner) -> MessageRow:
    """They come as a tool's output in the user's turn. In its own turn, a model might learn to write its calls as text."""
    lines = [format_line(each.step.ordinal, each.line, LINE_DETAILS[each.form]) for each in pieces]
    text = "\n".join([HEADING, *lines])
    return first._replace(
        role="tool", name=None, text=text, original=None, tokens=TokenCosts(outliner.tokens).count_text(text)
    )


def _apply_form(row: MessageRow, piece: Piece, outliner: Outliner) -> MessageRow:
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
