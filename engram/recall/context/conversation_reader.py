"""Reads the conversation of a context: the latest messages, and further ones where a turn with tool calls is longer than those."""

import re
from collections.abc import Callable, Collection, Sequence
from itertools import takewhile
from typing import Final, NamedTuple, Protocol

from engram.projections.primary.conversation import OPENING_MESSAGES_MAX, QUESTION_LOOKBACK_MESSAGES, Conversation
from engram.projections.primary.post_reader import HasMark
from engram.projections.primary.rows import MessageKey, MessageRow, SessionRow
from engram.projections.primary.speaker_role import has_user_text, speaker_role
from engram.projections.primary.threads import Thread
from engram.projections.primary.turns import OrdinalQuery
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

CALL_TOKENS_MIN: Final = 18
RESULT_TOKENS_MIN: Final = 7
_CALL_FIELD: Final = re.compile(r'"(?:tool_calls":\[\{|tool_use"|tool_call_id"|tool_use_id"|call_id")')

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

    async def stored_message_ids(self, session_key: int, message_ids: Collection[str], /) -> Collection[str]:
        """Return those of the ids that messages of a session have."""

    async def thread(self, message: MessageRow, has_mark: HasMark, /) -> Thread | None:
        """Return the thread that a message continues, if it links to one."""

    async def messages_at(self, keys: Sequence[MessageKey]) -> list[MessageRow]:
        """Return messages by key, in the order of `keys`; missing ones are left out."""

    async def find_ordinals(self, session: SessionRow, end: int, find: OrdinalQuery) -> Sequence[int]:
        """Return the ordinals before `end` that a query lists."""

    async def derive_from_messages[T](
        self, session: SessionRow, ordinals: range, derive: Callable[[Sequence[MessageRow]], Sequence[T]]
    ) -> Sequence[T]:
        """Return the result of `derive`, one small value for each of the messages at ordinals that were given out."""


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
    while not is_whole and _is_within_tool_turn(stored) and not _fills_budget(stored, request):
        stored, is_whole = await _prepend_earlier_messages(reads, stored, request)
    messages: Sequence[MessageRow] = stored
    is_one_turn = _is_within_tool_turn(stored)  # then they are in order, and need not be decoded
    while not is_one_turn:
        messages, lacks_call = move_resumed_turns(stored)
        needed = count + LOOK_BACK_MESSAGES + find_latest_turns(messages, count).uncounted
        if request.prompt is not None and any(map(has_user_text, stored)):
            needed = 0  # a prompt reads the earlier turns by itself
        if is_whole or (len(stored) >= needed and not lacks_call) or _fills_budget(stored, request):
            break
        stored, is_whole = await _prepend_earlier_messages(reads, stored, request)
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
    reads: MessageReads, messages: list[MessageRow], request: ContextRequest
) -> tuple[list[MessageRow], bool]:
    """Return twice as many of the latest messages, or fewer if they fill the budget, and whether the session begins with them."""
    count = 2 * len(messages)
    while len(messages) < count and not _fills_budget(messages, request):
        first, limit = messages[0], min(count - len(messages), PAGE_MESSAGES_MAX)
        page = await reads.messages(first.session_key, after=first.ordinal, limit=limit, descending=True)
        messages = [*page[::-1], *messages]
        if len(page) < limit:
            return messages, True
    return messages, False


def estimate_least_structure(message: MessageRow) -> int:
    """Return what the JSON of a call or a result costs at least in a prompt, without parsing the message."""
    if message.original is None or not _CALL_FIELD.search(message.original):
        return 0
    return CALL_TOKENS_MIN if message.role == "assistant" else RESULT_TOKENS_MIN


def _is_within_tool_turn(messages: Sequence[MessageRow]) -> bool:
    """Return whether their question is still to be read, which saves pairing their calls to find that out."""
    roles = set(map(speaker_role, messages))
    return "tool" in roles and "user" not in roles


def _is_system(message: MessageRow) -> bool:
    return message.role == "system"


def _fills_budget(messages: Sequence[MessageRow], request: ContextRequest) -> bool:
    """Return whether earlier messages would not fit even if the long ones were shortened. Results need their call in any case."""
    if len(messages) >= QUESTION_LOOKBACK_MESSAGES or sum(each.characters for each in messages) > READ_CHARACTERS_MAX:
        return True
    tokens = sum(min(message.tokens, LONG_MESSAGE_TOKENS) + PREFIX_TOKENS_MIN for message in messages)
    if request.prompt is not None:
        tokens += sum(map(estimate_least_structure, messages))
    return tokens > request.max_tokens and speaker_role(messages[0]) != "tool"
