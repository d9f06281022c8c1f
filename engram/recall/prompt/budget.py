"""Divides the budget of a prompt between its window, its memory, and the replies of the turn under way. Pure.

That happens before the search, so that no question moves the window.
"""

from collections.abc import Iterable
from typing import Final, NamedTuple

from engram.recall.prompt.chat.chat import Chat

MEMORY_SHARE_MAX: Final = 2 / 5
"""Of the room: what facts, files and messages can take from the chat, all together. A chat of half the budget must fit."""

LEAST_SHARE: Final = 1 / 6
"""What a whole chat, or a compacted run, leaves for recalled messages."""

CUT_SHARE: Final = 3 / 8
"""What a chat that must be cut anyway leaves for them. Its own beginning is then a part of the memory."""

MESSAGE_TOKENS_MAX: Final = 2_400
"""Neither leaves more."""

SHARED_TOKENS_MAX: Final = 1_000
"""Shared memories are sure of LEAST_SHARE, up to so many tokens, unless the user's facts and small memory need that room."""

FIRST_REPLY_SHARE: Final = 1 / 8
"""Of the room: what guesses leave free for calls and results, ..."""

UNUSED_SHARE_MAX: Final = 1 / 6
"""... but in a chat that has had none, only so much of what the window leaves."""

GUESS_SHARES: Final = (7 / 8, 1 / 2)
"""What the memory keeps of the room that replies leave, the first and the second time; then only its reservation.

Each time the turn is billed anew. Most turns end after one large result, so the first time it gives up little.
"""


class Stock(NamedTuple):
    """About how many tokens any question could recall."""

    lists: int = 0
    """Facts, statements and notes, with the frame of the block."""
    files: int = 0
    messages: int = 0
    shared: int = 0
    """What is set aside for shared memories. It must not tell how much they hold, since some of that is private."""


class Reservation(NamedTuple):
    """The tokens that a window leaves to the memory."""

    least: int
    beside_cut: int


class TurnMemory(NamedTuple):
    """The room of the memory at a step of a turn."""

    tokens: int
    since_tokens: int = 0
    """It has been the same since the replies had so many."""


def is_short(chat: Chat) -> bool:
    """Return whether a chat fits beside any memory."""
    return chat.tokens_from[0] <= chat.room * (1 - MEMORY_SHARE_MAX)


def measure_shared_room(room: int) -> int:
    """Return what shared memories are sure to get of a prompt's room."""
    return min(int(room * LEAST_SHARE), SHARED_TOKENS_MAX)


def divide_budget(chat: Chat, stock: Stock, task_tokens: int) -> Reservation:
    """Return what a chat leaves to its memory. `task_tokens` stay however the chat is shortened."""

    def reserve(message_tokens: float) -> int:
        tokens = stock.lists + stock.files + stock.shared + min(message_tokens, MESSAGE_TOKENS_MAX)
        return int(min(tokens, chat.room * MEMORY_SHARE_MAX))

    room = chat.room - task_tokens
    least = reserve(min(room * LEAST_SHARE, stock.messages))
    # Messages give way to the last two turns, and files to the question, which may be a pasted text.
    for start in chat.turn_starts[-2:]:
        free_tokens = (room if start else chat.room) - chat.tokens_from[start]
        file_tokens = 0 if start == chat.turn_starts[-1] else stock.files
        if free_tokens >= stock.lists + file_tokens:
            least = min(least, free_tokens)
            break
    return Reservation(least, reserve(room * CUT_SHARE))


def leave_for_replies(room: int, unused_tokens: int, *, has_results: bool) -> int:
    """Return what the guesses of a turn's first prompt leave free of the tokens that its window does not use."""
    tokens = room * FIRST_REPLY_SHARE
    return int(tokens if has_results else min(tokens, unused_tokens * UNUSED_SHARE_MAX))


def shrink_guesses(first_tokens: int, least: int, unused_tokens: int, reply_totals: Iterable[int]) -> TurnMemory:
    """Return the room of a memory that began with `first_tokens`. `reply_totals` has the replies' tokens at each step."""
    memory = TurnMemory(first_tokens)
    shares = iter(GUESS_SHARES)
    for total in reply_totals:
        if memory.tokens + total > unused_tokens:
            memory = TurnMemory(max(int((unused_tokens - total) * next(shares, 0)), least), total)
    return memory
