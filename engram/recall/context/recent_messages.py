"""Selects the latest messages that make up the conversation, and those that state the user's current task. Pure."""

from collections.abc import Sequence

from engram.projections.primary.conversation import Conversation
from engram.projections.primary.rows import MessageRow
from engram.projections.primary.speaker import user_speaks
from engram.recall.context.inputs import answer_end

TASK_MESSAGES_MAX = 4
"""A user's request may span several messages; of a longer monologue only the last ones count."""


def conversation_of(messages: Sequence[MessageRow], count: int) -> Sequence[MessageRow]:
    """Return the last `count` messages, but do not begin with an answer whose question is not among them.

    When nothing would be left, the whole last exchange is returned instead.
    """
    start = max(0, len(messages) - count)
    for earlier in range(start):
        end = answer_end(messages, earlier)
        if start < end:
            return messages[earlier:] if end == len(messages) else messages[end:]
    return messages[start:]


def recent_of(known: Conversation, count: int) -> Sequence[MessageRow]:
    """Return the conversation: the last messages that are not summarized, and the last exchange in any case."""
    begins = known.session.conversation_ordinal
    recent = [message for message in known.recent if message.ordinal >= begins]
    return conversation_of(recent, count) if recent else conversation_of(known.recent, 1)


def task_in(known: Conversation, recent: Sequence[MessageRow]) -> Sequence[MessageRow]:
    """Return the user's last messages, however old; if the conversation ends with them, only those that it has."""
    is_speaking = bool(recent) and user_speaks(recent[-1])
    return task_of(recent if is_speaking else known.recent) or task_of(known.asked)


def task_of(messages: Sequence[MessageRow]) -> Sequence[MessageRow]:
    """Return the last message of a user, with the same user's messages right before it; nothing if there is none."""
    last = next((place for place in reversed(range(len(messages))) if user_speaks(messages[place])), None)
    if last is None:
        return ()
    speaker = messages[last].name
    first = last
    while (
        first
        and last - first < TASK_MESSAGES_MAX - 1
        and user_speaks(messages[first - 1])
        and messages[first - 1].name == speaker
    ):
        first -= 1
    return messages[first : last + 1]
