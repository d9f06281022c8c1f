"""Pairs the calls whose results may come several messages later, and stay there. Pure.

These are the tools that Claude's API runs itself, and the programs and asynchronous tools of the Responses API.
"""

from collections.abc import Collection, Sequence
from typing import Final

from engram.chat_formats.anthropic_blocks import Block, list_parts
from engram.chat_formats.decoding import decode
from engram.chat_formats.provider_tools import find_paused_dialect, is_provider_call, is_provider_result
from engram.chat_formats.render import Dialect
from engram.projections.primary.rows import MessageRow
from engram.projections.primary.speaker_role import speaker_role
from engram.recall.context.packing.call_pairing import PairedMessages, runs_in_background
from engram.recall.context.packing.originals import read_item, replace_original

_HINTS: Final = ('_tool_use"', '_tool_result"', '"program', '"async', '"caller"')


def pair_provider_calls(paired: PairedMessages, dialect: Dialect) -> PairedMessages:
    """Return the messages without the halves of such pairs. All from a call to its result becomes one group."""
    messages = paired.messages
    if dialect == "openai" or not any(hint in (each.original or "") for each in messages for hint in _HINTS):
        return paired
    spans = _find_spans(messages, dialect)
    shown = [kept for message in messages if (kept := _drop_halves(message, spans, dialect))]
    ordinals = {message.ordinal for message in shown}
    groups = [*paired.groups, *(frozenset(each.ordinal for each in span) for span in spans.values())]
    dropped = [message for message in messages if message.ordinal not in ordinals]
    return PairedMessages(shown, _merge_groups([group & ordinals for group in groups]), [*paired.unpaired, *dropped])


def _list_pieces(message: MessageRow, dialect: Dialect) -> list[Block]:
    """Return what can be a call or a result in a message: its blocks, or the item that it is."""
    if dialect == "responses":
        return [read_item(message, dialect)]
    return list_parts(decode(message).sent) if message.role == "assistant" else []


def _get_call_id(piece: Block) -> str:
    return str(piece.get("call_id") or piece.get("tool_use_id") or piece.get("id"))


def _find_spans(messages: Sequence[MessageRow], dialect: Dialect) -> dict[str, Sequence[MessageRow]]:
    """Return the messages from each call to its result, by the call's id; to the end for a call that still runs."""
    spans: dict[str, Sequence[MessageRow]] = {}
    starts: dict[str, int] = {}
    for position, message in enumerate(messages):
        if dialect == "anthropic" and _is_interruption(message):
            starts.clear()
        for piece in _list_pieces(message, dialect):
            call_id = _get_call_id(piece)
            if is_provider_call(piece) or runs_in_background(piece):
                starts[call_id] = position
            elif call_id in starts:
                spans[call_id] = messages[starts.pop(call_id) : position + 1]
    if dialect == "responses":  # an asynchronous tool may never answer, and must not tie all later turns together
        return spans | {call_id: [messages[start]] for call_id, start in starts.items()}
    if messages[-1].role != "assistant" or find_paused_dialect(messages[-1]) == dialect:
        return spans | {call_id: messages[start:] for call_id, start in starts.items()}
    return spans


def _is_interruption(message: MessageRow) -> bool:
    """Return whether a message gives the user's turn more than results. Claude's API refuses that after an open call."""
    if speaker_role(message) == "tool":
        return message.original is None
    return message.role != "assistant"


def _drop_halves(message: MessageRow, call_ids: Collection[str], dialect: Dialect) -> MessageRow | None:
    """Return a message without what belongs to other calls than those of `call_ids`; None if nothing is left."""
    pieces = _list_pieces(message, dialect)
    kept = [
        _drop_unknown_caller(piece, call_ids)
        for piece in pieces
        if _get_call_id(piece) in call_ids or not _needs_other_half(piece)
    ]
    if kept == pieces:
        return message
    if not kept:
        return None
    if dialect == "responses":
        return replace_original(message, kept[0])
    return replace_original(message, {**decode(message).sent, "content": kept})


def _needs_other_half(piece: Block) -> bool:
    return is_provider_call(piece) or is_provider_result(piece) or piece.get("type") == "program_output"


def _drop_unknown_caller(piece: Block, call_ids: Collection[str]) -> Block:
    """Return a call as the model's own if the program that made it is not shown."""
    match piece.get("caller"):
        case {"tool_id": str(caller_id)} | {"caller_id": str(caller_id)} if caller_id not in call_ids:
            return {key: value for key, value in piece.items() if key != "caller"}
        case _:
            return piece


def _merge_groups(groups: Sequence[frozenset[int]]) -> list[frozenset[int]]:
    """Return groups of several messages, no two of which share one."""
    by_ordinal: dict[int, frozenset[int]] = {}
    for group in groups:
        merged = group.union(*{by_ordinal[ordinal] for ordinal in group if ordinal in by_ordinal})
        by_ordinal.update(dict.fromkeys(merged, merged))
    return [group for group in dict.fromkeys(by_ordinal.values()) if len(group) > 1]
