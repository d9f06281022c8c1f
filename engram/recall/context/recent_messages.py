"""Selects the latest messages that make up the conversation, and those that state the user's current task. Pure."""

from collections.abc import Sequence

from engram.projections.primary.conversation import Conversation
from engram.projections.primary.rows import MessageRow
from engram.projections.primary.speaker_role import has_user_text
from engram.recall.context.packing.candidates import find_exchange_end
from engram.recall.index.session import EPISODE_GAP_MS

TASK_MESSAGES_MAX = 4
"""A user's request may span several messages; of a longer monologue only the last ones count."""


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


def select_recent_messages(
    conversation: Conversation, count: int, *, has_summaries: bool = True
) -> Sequence[MessageRow]:
    """Return the conversation: the last messages that no summary in the context stands for, and the last exchange in any case."""
    first_ordinal = conversation.session.conversation_ordinal if has_summaries else 0
    recent = [message for message in conversation.recent if message.ordinal >= first_ordinal]
    return take_last_exchanges(recent, count) if recent else take_last_exchanges(conversation.recent, 1)


def take_since_last_pause(messages: Sequence[MessageRow]) -> Sequence[MessageRow]:
    """Return the messages after the last long pause: one session can hold the conversations of years."""
    starts = (
        position
        for position in reversed(range(1, len(messages)))
        if messages[position].when_ms - messages[position - 1].when_ms > EPISODE_GAP_MS
    )
    return messages[next(starts, 0) :]


def find_current_task(conversation: Conversation, recent: Sequence[MessageRow]) -> Sequence[MessageRow]:
    """Return the user's last messages, however old; if the conversation ends with them, only those that it has."""
    is_speaking = bool(recent) and has_user_text(recent[-1])
    return find_last_user_messages(recent if is_speaking else conversation.recent) or find_last_user_messages(
        conversation.earlier_question
    )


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
