"""Selects the latest messages that make up the conversation, and those that state the user's current task. Pure."""

from collections.abc import Sequence
from typing import NamedTuple

from engram.chat_formats.tool_use import read_tool_ids
from engram.projections.primary.rows import MessageRow
from engram.projections.primary.speaker_role import has_user_text, speaker_role
from engram.projections.primary.turns import is_answer
from engram.recall.context.packing.candidates import find_exchange_end
from engram.recall.index.session import EPISODE_GAP_MS

TASK_MESSAGES_MAX = 4
"""A user's request may span several messages; of a longer monologue only the last ones count."""

RUNNING_MESSAGES = 40
"""A default session never ends, so only its last so many messages are shown without admission."""


class LatestTurns(NamedTuple):
    """Where the turn under way and the exchange before it begin. A turn is a user's message with all replies to it."""

    start: int
    """Position of their first message."""
    uncounted: int
    """How many of their messages do not count towards the limit, because the replies of a turn count as one."""


def find_latest_turns(messages: Sequence[MessageRow], count: int) -> LatestTurns:
    """Return the last turn; while it is under way, with the exchange before it if a conversation of `count` messages has room for both."""
    requests = [position for position, message in enumerate(messages) if has_user_text(message)]
    if not requests and all(speaker_role(message) != "tool" for message in messages):
        return LatestTurns(len(messages), 0)
    start = requests[-1] if requests else 0
    turn = LatestTurns(start, max(len(messages) - start - 2, 0))
    first = start - len(find_last_user_messages(messages)) + 1
    if not requests or first == 0 or has_user_text(messages[first - 1]) or is_answer(messages[-1]):
        return turn
    earlier = max((position for position in requests if position < first), default=-1)
    both = LatestTurns(max(earlier, 0), turn.uncounted + first - earlier - 2)
    return both if len(messages) - both.start - both.uncounted <= count else turn


def move_resumed_turns(messages: Sequence[MessageRow]) -> tuple[Sequence[MessageRow], bool]:
    """Return the messages with each turn in one piece, and whether the call of a result in the last turn is missing.

    While a tool runs, the user may be answered in another tab. The result resumes the turn of its call, which then comes after that answer.
    """
    if all(message.original is None or speaker_role(message) != "tool" for message in messages):
        return messages, False
    turns: list[list[MessageRow]] = [[]]
    turns_by_call: dict[str, list[MessageRow]] = {}
    lacks_call = False
    for message in messages:
        calls, results = read_tool_ids(message)
        resumed = turns_by_call.pop(min(results), None) if results else None
        if resumed is not None:
            _move_to_end(turns, resumed)
        elif has_user_text(message):
            turns.append([])
            lacks_call = False
        else:
            lacks_call |= bool(results)
        turns[-1].append(message)
        if message.role == "assistant":
            turns_by_call.update(dict.fromkeys(calls, turns[-1]))
    return [message for turn in turns for message in turn], lacks_call


def _move_to_end(turns: list[list[MessageRow]], resumed: list[MessageRow]) -> None:
    """Make a turn the last one. What the user has said meanwhile without an answer stays after it, since the model has yet to read it."""
    position = next(at for at in reversed(range(len(turns))) if turns[at] is resumed)
    if any(message.role == "assistant" for turn in turns[position + 1 :] for message in turn):
        turns.append(turns.pop(position))
    else:
        for turn in turns[position + 1 :]:
            resumed += turn
        del turns[position + 1 :]


def take_last_exchanges(messages: Sequence[MessageRow], count: int) -> Sequence[MessageRow]:
    """Return the last `count` messages, but do not begin with an answer whose question is not among them.

    When nothing would be left, the whole last exchange is returned instead.
    """
    start = max(0, len(messages) - count)
    for earlier in range(start):
        end = find_exchange_end(messages, earlier)
        if start < end:
            return messages[earlier:] if end == len(messages) else messages[end:]
    return messages[start:]


def select_recent_messages(messages: Sequence[MessageRow], count: int, first_ordinal: int) -> Sequence[MessageRow]:
    """Return the conversation: the last `count` messages from `first_ordinal` on, and the latest turns in any case."""
    latest = find_latest_turns(messages, count)
    first = next((at for at, message in enumerate(messages) if message.ordinal >= first_ordinal), len(messages) - 1)
    return max(take_last_exchanges(messages[first:], count + latest.uncounted), messages[latest.start :], key=len)


def take_since_last_pause(messages: Sequence[MessageRow]) -> Sequence[MessageRow]:
    """Return the messages after the last long pause: one session can hold the conversations of years."""
    starts = (
        position
        for position in reversed(range(1, len(messages)))
        if messages[position].when_ms - messages[position - 1].when_ms > EPISODE_GAP_MS
    )
    return messages[next(starts, 0) :]


def take_running_conversation(messages: Sequence[MessageRow]) -> Sequence[MessageRow]:
    """Return those of a default session's latest messages that are no memory yet."""
    return take_since_last_pause(messages[-RUNNING_MESSAGES:])


def find_current_task(messages: Sequence[MessageRow], recent: Sequence[MessageRow]) -> Sequence[MessageRow]:
    """Return the user's last messages; if the conversation ends with them, only those that it has.

    Once tools work on them, they come after the answer that they reply to: results must not push out what the user has agreed to.
    """
    if recent and has_user_text(recent[-1]):
        return find_last_user_messages(recent)
    task = find_last_user_messages(messages)
    start = messages.index(task[0]) if task else 0
    if not start or all(speaker_role(message) != "tool" for message in messages[start:]):
        return task
    return [messages[start - 1], *task] if is_answer(messages[start - 1]) else task


def find_last_user_messages(messages: Sequence[MessageRow]) -> Sequence[MessageRow]:
    """Return the last message of a user, with the same user's messages right before it; nothing if there is none."""
    last = next((position for position in reversed(range(len(messages))) if has_user_text(messages[position])), None)
    if last is None:
        return ()
    speaker = messages[last].name
    first = last
    while (
        first
        and last - first < TASK_MESSAGES_MAX - 1
        and has_user_text(messages[first - 1])
        and messages[first - 1].name == speaker
    ):
        first -= 1
    return messages[first : last + 1]
