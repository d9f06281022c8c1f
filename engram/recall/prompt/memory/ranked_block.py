"""Packs the block that stands before the question, with the best of what was found for it. Pure."""

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from engram.inference.tokens import TokenCounter
from engram.projections.primary.rows import MessageRow
from engram.recall.context.message_recall import can_be_looked_up
from engram.recall.context.packing.candidates import ContextCandidates
from engram.recall.context.packing.packing import PackedContext, pack_context
from engram.recall.context.request import ContextRequest
from engram.recall.prompt.memory.stock import BLOCK_FRAME_TOKENS

SHORT_BLOCK_TOKENS: Final = 2_000
"""For all of the user's messages in a short block."""

SHARED_MESSAGE_TOKENS: Final = 2_000
"""The ceiling for the messages of shared memories, unless `recall` is `full`. A short block has half of it."""


def pack_ranked(
    candidates: ContextCandidates,
    shown: Sequence[MessageRow],
    request: ContextRequest,
    budget: int,
    tokens: TokenCounter,
) -> PackedContext:
    """Return a block of at most `budget` tokens, which repeats nothing that is `shown`."""
    if request.has_short_block and all(map(can_be_looked_up, candidates.hits)):
        list_tokens = pack_lists(candidates, shown, request.max_tokens, budget, tokens).tokens
        budget = min(list_tokens + SHORT_BLOCK_TOKENS, budget)
    return _pack(candidates, shown, request.max_tokens, budget, tokens)


def pack_shared(
    candidates: ContextCandidates,
    shown: Sequence[MessageRow],
    request: ContextRequest,
    budget: int,
    tokens: TokenCounter,
) -> PackedContext:
    """Return the same of shared memories, whose matches have a ceiling, too."""
    if request.recall != "full":
        has_lists = any(section.rows for section in candidates.sections)
        list_tokens = pack_lists(candidates, shown, request.max_tokens, budget, tokens).tokens if has_lists else 0
        message_tokens = SHARED_MESSAGE_TOKENS // 2 if request.has_short_block else SHARED_MESSAGE_TOKENS
        budget = min(max(list_tokens, BLOCK_FRAME_TOKENS) + message_tokens, budget)
    return _pack(candidates, shown, request.max_tokens, budget, tokens)


def pack_lists(
    candidates: ContextCandidates, shown: Sequence[MessageRow], max_tokens: int, budget: int, tokens: TokenCounter
) -> PackedContext:
    """Return the same without matches and guesses."""
    lists = replace(candidates, hits=(), reserve=(), long_answers=(), guesses=(), carried=())
    return _pack(lists, shown, max_tokens, budget, tokens)


def _pack(
    candidates: ContextCandidates, shown: Sequence[MessageRow], max_tokens: int, budget: int, tokens: TokenCounter
) -> PackedContext:
    memory = replace(candidates, opening=(), recent=(), task=(), shown=shown, reserved_tokens=max_tokens - budget)
    return pack_context(memory, max_tokens, tokens)
