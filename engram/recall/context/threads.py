"""Keeps work that grows with the budget off the event loop, which Raft's heartbeats share. Small work is faster on it."""

import asyncio
from collections.abc import Callable, Iterable
from typing import Final

from engram.projections.primary.rows import MessageRow
from engram.recall.context.packing.budget_fill import estimate_lines

INLINE_TOKENS_MAX: Final = 16_000
"""Counting this many takes about 5 ms; more is counted in a thread, away from the event loop."""

INLINE_MESSAGES_MAX: Final = 64
"""Pairing and counting so many tool calls and results takes about as long."""


async def run_packing[T](pack: Callable[[], T], tokens: int, message_count: int) -> T:
    """Call a function that counts so many tokens and messages; in a thread, if that takes long."""
    if tokens <= INLINE_TOKENS_MAX and message_count <= INLINE_MESSAGES_MAX:
        return pack()
    return await asyncio.to_thread(pack)


async def run_on_messages[T](read: Callable[[], T], messages: Iterable[MessageRow]) -> T:
    """Call a function that reads the texts of these messages; in a thread, if that takes long."""
    return await run_packing(read, estimate_lines(messages), 0)
