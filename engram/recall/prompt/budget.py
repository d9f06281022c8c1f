"""Divides the budget of a prompt between its window, its memory, and the replies of the turn under way. Pure."""

from collections.abc import Iterable
from typing import Final, NamedTuple

from engram.recall.context.request import BROAD_TOKENS
from engram.recall.prompt.chat import Chat

MEMORY_SHARE_MAX: Final = 2 / 5
"""Of the room: what facts, files and matches can take from the chat, all together. A chat of half the budget must fit."""

MATCHES_SHARE: Final = 1 / 4
MATCHES_TOKENS_MAX: Final = 2 * BROAD_TOKENS
"""What matches can take from it."""

CUT_SHARE: Final = 3 / 8
CUT_TOKENS_MAX: Final = BROAD_TOKENS * 6 // 5
"""What a chat that must be cut anyway leaves for recalled messages, of which its own beginning is then a part."""

RUN_SHARE: Final = 1 / 6
"""The same for a compacted run."""

FIRST_REPLY_SHARE: Final = 1 / 8
"""Of the room: what guesses leave free for calls and results, ..."""

UNUSED_SHARE_MAX: Final = 1 / 6
"""... but in a chat that has had none, only so much of what the window leaves."""

GUESS_SHARES: Final = (7 / 8, 1 / 2)
"""What guesses keep of the room that replies leave, the first and the second time that they give way; then nothing.

Each time the turn is billed anew. Most turns end after one large result, so the first time they give up little.
"""


class MemorySize(NamedTuple):
    """The tokens of what was recalled, without guesses."""

    sections: int = 0
    """Facts, files and the other lists, with the frame of the block."""
    matches: int = 0
    answers: int = 0
    """The part of the matches that is a long answer which was asked for."""
    stored: int = 0
    """All messages that any question could recall."""


class Reservation(NamedTuple):
    """The tokens that a window leaves to the memory."""

    needed: int
    """Beside any window."""
    steady: int
    """Beside one that is cut. It is at least as much, and hardly depends on the question, which must not move the cut."""
    beside_run: int
    """The same beside one that is compacted."""


NO_RESERVATION: Final = Reservation(0, 0, 0)


class TurnMemory(NamedTuple):
    """The room of the memory at a step of a turn."""

    tokens: int
    since_tokens: int = 0
    """It has been the same since the replies had so many."""


def is_short(chat: Chat) -> bool:
    """Return whether a chat fits beside any memory."""
    return chat.tokens_from[0] <= chat.room * (1 - MEMORY_SHARE_MAX)


def divide_budget(chat: Chat, memory: MemorySize, task_tokens: int) -> Reservation:
    """Return what a chat leaves to its memory. `task_tokens` stay however the chat is shortened."""

    def reserve(recall_tokens: int) -> int:
        return min(memory.sections + max(recall_tokens, memory.answers), int(chat.room * MEMORY_SHARE_MAX))

    room = chat.room - task_tokens
    matches_max = min(int(room * MATCHES_SHARE), MATCHES_TOKENS_MAX)
    needed = min(memory.sections + memory.matches, reserve(matches_max))
    # Matches give way to the last two turns, or to the question: a pasted text resembles many messages.
    for start in chat.turn_starts[-2:]:
        free_tokens = (room if start else chat.room) - chat.tokens_from[start]
        if free_tokens >= memory.sections:
            needed = min(needed, free_tokens)
            break
    return Reservation(
        needed=needed,
        steady=reserve(max(matches_max, min(int(room * CUT_SHARE), CUT_TOKENS_MAX))),
        beside_run=reserve(min(int(room * RUN_SHARE), CUT_TOKENS_MAX, memory.stored)),
    )


def leave_for_replies(room: int, unused_tokens: int, *, has_results: bool) -> int:
    """Return what the guesses of a turn's first prompt leave free of the tokens that its window does not use."""
    tokens = room * FIRST_REPLY_SHARE
    return int(tokens if has_results else min(tokens, unused_tokens * UNUSED_SHARE_MAX))


def shrink_guesses(first_tokens: int, needed: int, unused_tokens: int, reply_totals: Iterable[int]) -> TurnMemory:
    """Return the room of a memory that began with `first_tokens`. `reply_totals` has the replies' tokens at each step."""
    memory = TurnMemory(first_tokens)
    shares = iter(GUESS_SHARES)
    for total in reply_totals:
        if memory.tokens + total > unused_tokens:
            memory = TurnMemory(needed + int((unused_tokens - total - needed) * next(shares, 0)), total)
    return memory
