"""Reads the conversation of a context: the latest messages, and further ones where a turn with tool calls is longer than those."""

from collections.abc import Sequence
from itertools import takewhile
from typing import Final, NamedTuple, Protocol

from engram.projections.primary.conversation import OPENING_MESSAGES_MAX, QUESTION_LOOKBACK_MESSAGES, Conversation
from engram.projections.primary.rows import MessageRow
from engram.projections.primary.speaker_role import speaker_role
from engram.recall.context.packing.budget_fill import LONG_MESSAGE_TOKENS
from engram.recall.context.recent_messages import (
    find_current_task,
    find_latest_turns,
    move_resumed_turns,
    select_recent_messages,
)
from engram.recall.context.request import ContextRequest

LOOK_BACK_MESSAGES: Final = 4
"""Messages read before the conversation, tool calls included: if it begins with an answer, the question is among them."""

PAGE_MESSAGES_MAX: Final = 128

PREFIX_TOKENS_MIN: Final = 2
"""What a message costs besides its text, at least."""

READ_CHARACTERS_MAX: Final = 16 * 1024 * 1024
"""Of a turn, no more is read after so many characters, or after `QUESTION_LOOKBACK_MESSAGES` messages."""


class MessageReads(Protocol):
    """The reads of messages that are older than a `Conversation`."""

    async def messages(
        self, session_key: int, *, after: int | None = None, limit: int, descending: bool = False
    ) -> Sequence[MessageRow]:
        """Return messages by ordinal, after the ordinal `after`."""

    async def opening_messages(self, session_key: int, end: int, /) -> Sequence[MessageRow]:
        """Return the system messages that a session begins with, among those before the ordinal `end`."""

    async def tokens_before(self, session_key: int, ordinal: int, /) -> int:
        """Return the tokens of a session's texts before an ordinal."""


class ConversationMessages(NamedTuple):
    """The messages that a context may show as the conversation; `ContextCandidates` describes them."""

    opening: Sequence[MessageRow]
    recent: Sequence[MessageRow]
    task: Sequence[MessageRow]


async def read_conversation_messages(
    reads: MessageReads, conversation: Conversation, count: int, request: ContextRequest
) -> ConversationMessages:
    """Return the messages for a request. `conversation` was read with a limit of `count` and `LOOK_BACK_MESSAGES`."""
    session = conversation.session
    stored, is_whole = conversation.recent, len(conversation.recent) < count + LOOK_BACK_MESSAGES
    while True:
        messages, lacks_call = move_resumed_turns(stored)
        needed = count + LOOK_BACK_MESSAGES + find_latest_turns(messages, count).uncounted
        if is_whole or (len(stored) >= needed and not lacks_call) or _fills_budget(stored, request.max_tokens):
            break
        stored, is_whole = await _prepend_earlier_messages(reads, stored, request.max_tokens)
    if is_whole:
        opening: Sequence[MessageRow] = list(takewhile(_is_system, stored[:-1][:OPENING_MESSAGES_MAX]))
    else:
        opening = await reads.opening_messages(session.session_key, stored[-1].ordinal)
    if opening:
        messages = [message for message in messages if message.ordinal > opening[-1].ordinal]
    recent = select_recent_messages(messages, count, session.conversation_ordinal if request.include_summaries else 0)
    unread = [message for message in conversation.earlier_question if message.ordinal < stored[0].ordinal]
    task = find_current_task([*unread, *messages], recent)
    return ConversationMessages([message for message in opening if message.text], recent, task)


async def _prepend_earlier_messages(
    reads: MessageReads, messages: list[MessageRow], max_tokens: int
) -> tuple[list[MessageRow], bool]:
    """Return twice as many of the latest messages, or fewer if they fill the budget, and whether the session begins with them."""
    count = 2 * len(messages)
    while len(messages) < count and not _fills_budget(messages, max_tokens):
        first, limit = messages[0], min(count - len(messages), PAGE_MESSAGES_MAX)
        page = await reads.messages(first.session_key, after=first.ordinal, limit=limit, descending=True)
        messages = [*page[::-1], *messages]
        if len(page) < limit:
            return messages, True
    return messages, False


def _is_system(message: MessageRow) -> bool:
    return message.role == "system"


def _fills_budget(messages: Sequence[MessageRow], max_tokens: int) -> bool:
    """Return whether earlier messages would not fit even if the long ones were shortened. Results need their call in any case."""
    if len(messages) >= QUESTION_LOOKBACK_MESSAGES or sum(each.characters for each in messages) > READ_CHARACTERS_MAX:
        return True
    tokens = sum(min(message.tokens, LONG_MESSAGE_TOKENS) + PREFIX_TOKENS_MIN for message in messages)
    return tokens > max_tokens and speaker_role(messages[0]) != "tool"
