"""Chooses where the conversation of a prompt begins. Pure.

A chat that fits is whole. A longer one is cut where its length, counted from its start, passes a multiple of a step. So
the cut stays in its place for several turns, and a provider can cache what follows it.

Where a cut after a long message would leave little, that message is shortened instead, and only the system message
stays cached. `omitted` lists the last messages before a cut.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from itertools import pairwise
from typing import Final, NamedTuple

from engram.chat_formats.decoding import decode
from engram.chat_formats.look_ups import list_app_calls
from engram.chat_formats.tool_use import list_calls
from engram.projections.primary.rows import MessageRow
from engram.projections.primary.speaker_role import speaker_role
from engram.recall.context.packing.candidates import REPORTED_HITS_MAX
from engram.recall.context.recent_messages import select_recent_messages
from engram.recall.prompt.budget import Reservation
from engram.recall.prompt.chat.chat import Chat

STEP_SHARE: Final = 1 / 3
"""Of the room. A smaller step shows more of the chat, but each move is billed as if the whole window were new."""

STEP_MESSAGES_MAX: Final = 64
"""A step with more messages is halved: the window still moves seldom."""

WINDOW_SHARE_MIN: Final = 1 / 3
"""Of its limit, for the turns before the last one. Where a cut would leave less, a smaller step is tried."""

EARLIER_SHARE: Final = 1 / 4
"""Of the limit, for the turns before one that must be shortened."""

RUN_SHARE_MIN: Final = 1 / 4
"""Of the messages or of the tokens: with so many calls and results, a chat is an agent's run."""

LATEST_SHARE: Final = 1 / 4
"""Of the room: so much of a run's end is taken to be shown, and is not searched for guesses."""


class Window(NamedTuple):
    """The conversation that a prompt shows."""

    messages: Sequence[MessageRow]
    gaps: Collection[int]
    """Ordinals of the messages before which others are left out."""
    omitted: Sequence[MessageRow]
    """The last of those."""
    left_out_tokens: Mapping[int, int] = {}
    """What compaction took from a message, or from the steps that it stands for, by its ordinal."""
    shortened: Collection[int] = ()
    """The ordinals of those that lost more than reasoning."""
    pinned: Sequence[MessageRow] = ()
    """Messages from before a cut, which precede the others."""


def fits_whole(chat: Chat, reservation: Reservation) -> bool:
    """Return whether a chat is neither cut nor compacted."""
    if not chat.is_complete or _apply_message_limit(chat, chat.turn_starts):
        return False
    return chat.tokens_from[0] <= chat.room - chat.call_tokens - reservation.least


def find_window_start(chat: Chat, reservation: Reservation) -> int:
    """Return the position of the window's first message. Packing shortens a window that is still too long."""
    starts = chat.turn_starts
    first = _apply_message_limit(chat, starts)
    whole_room = chat.room - chat.call_tokens
    room = whole_room - chat.pins.tokens
    if not chat.messages or chat.tokens_from[first] <= (whole_room if chat.is_complete else room) - reservation.least:
        return first
    limit = room - reservation.beside_cut
    starts = [first, *(start for start in starts if start > first)]
    step = _choose_step(chat)
    while step:
        fitting = (cut for cut in _list_cuts(starts, chat.offsets, step) if chat.tokens_from[cut] <= limit)
        start = next(fitting, starts[-1])
        if chat.tokens_from[start] - chat.tokens_from[starts[-1]] > max(limit, 0) * WINDOW_SHARE_MIN:
            return start
        step //= 2
    return _include_long_turn(chat, starts, limit, room - reservation.least)


def cut_window(chat: Chat, start: int, later: Sequence[MessageRow]) -> Window:
    """Return the pins, the chat from `start` on, and the `later` messages."""
    messages = [*chat.messages[start:], *later]
    if not messages or (chat.is_complete and not start):
        return Window(messages, chat.gaps, ())
    pinned = chat.pins.list_before(min(message.ordinal for message in messages))
    messages = [*chat.add_remarks(chat.messages[start:]), *later]  # nothing that is cut may be quoted
    ordinals = [chat.opening_end - 1, *(each.ordinal for each in pinned), messages[0].ordinal]
    gaps = {*chat.gaps, *(later for earlier, later in pairwise(ordinals) if later > earlier + 1 or not pinned)}
    omitted = [message for message in chat.messages[:start] if message.ordinal not in ordinals]
    return Window(messages, gaps, omitted[-REPORTED_HITS_MAX:], pinned=pinned)


def needs_compaction(chat: Chat, reservation: Reservation) -> bool:
    """Return whether a chat is a run that does not fit. A cut would take its task, and what the agent has done."""
    first = _apply_message_limit(chat, chat.turn_starts)
    if chat.tokens_from[first] <= chat.room - chat.call_tokens - reservation.least and (first or chat.is_complete):
        return False
    if chat.kept_calls and chat.kept_calls[0] < chat.messages[-1].ordinal:
        return True
    action_costs = [
        chat.tokens_from[position] - chat.tokens_from[position + 1]
        for position, message in enumerate(chat.messages)
        if _is_action(message, chat)
    ]
    has_many = len(action_costs) > len(chat.messages) * RUN_SHARE_MIN
    return has_many or sum(action_costs) > chat.tokens_from[0] * RUN_SHARE_MIN


def _is_action(message: MessageRow, chat: Chat) -> bool:
    """Look-ups, and a framework's empty results for them, do not make a chat a run."""
    if speaker_role(message) == "tool":
        return not chat.has_memory_tool or bool(message.text) or decode(message).has_media
    return bool(list_app_calls(message) if chat.has_memory_tool else list_calls(message))


def find_first_ordinal(chat: Chat) -> int:
    """Return where a compacted window can begin: after the app's words, and within the operator's limit of messages."""
    if first := _apply_message_limit(chat, chat.turn_starts):
        return chat.messages[first].ordinal
    return chat.opening_end


def take_latest_messages(chat: Chat) -> Sequence[MessageRow]:
    """Return those that are likely whole after compaction: at least the question, and the message before it."""
    start = next(position for position, tokens in enumerate(chat.tokens_from) if tokens <= chat.room * LATEST_SHARE)
    return chat.messages[max(min(start, len(chat.messages) - 2), 0) :]


def _choose_step(chat: Chat) -> int:
    step = int((chat.room - chat.pins.tokens) * STEP_SHARE)
    mean_tokens = chat.offsets[-1] / max(chat.messages[-1].ordinal, 1)
    return step // 2 if step > STEP_MESSAGES_MAX * mean_tokens else step


def _list_cuts(starts: Sequence[int], offsets: Sequence[int], step: int) -> Iterator[int]:
    """Yield the first of the `starts` after each multiple of `step`."""
    return (start for previous, start in pairwise(starts) if offsets[previous] // step < offsets[start] // step)


def _apply_message_limit(chat: Chat, starts: Sequence[int]) -> int:
    """Return the position from which on there are `window_count` to twice as many messages before the question."""
    count = chat.window_count
    end = len(chat.messages) - 1
    if end <= 2 * count:
        return 0
    ordinals = [message.ordinal for message in chat.messages]
    for start in (*_list_cuts(starts, ordinals, count), *starts):
        if count <= end - start <= 2 * count:
            return start
    return len(chat.messages) - len(select_recent_messages(chat.messages, count, 0))


def _include_long_turn(chat: Chat, starts: Sequence[int], cut_limit: int, limit: int) -> int:
    """Return the start where a long turn allows no steady cut: after it, the window would be nearly empty."""
    tokens_from = chat.tokens_from
    long_turn = max((start for start in starts if tokens_from[start] > cut_limit), default=starts[0])
    next_turn = next((start for start in starts if start > long_turn), None)
    if next_turn is not None and tokens_from[long_turn] - tokens_from[next_turn] < chat.room:
        return long_turn  # the turns before it may have been cut already, and must not come back
    tokens_max = limit
    if tokens_from[long_turn] > limit:  # it is shortened
        tokens_max = tokens_from[long_turn] + int(max(limit, 0) * EARLIER_SHARE)
    return next(start for start in starts if tokens_from[start] <= tokens_max)
