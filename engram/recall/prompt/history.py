"""Reads as much of a chat as a prompt can show."""

from collections.abc import Sequence
from typing import Final

from engram.projections.primary.rows import MessageRow
from engram.recall.context.conversation_reader import (
    PAGE_MESSAGES_MAX,
    PREFIX_TOKENS_MIN,
    READ_CHARACTERS_MAX,
    MessageReads,
    estimate_least_structure,
)
from engram.recall.context.inputs import ContextSources
from engram.recall.prompt.chat import History
from engram.session_ids import is_default_session

COUNTED_SHARE: Final = 1 / 4
"""A message counts as this share of the budget at most: a longer one may be shortened, so that older ones fit."""

PRIVATE_MESSAGES_MAX: Final = 40
"""A default session never ends, so it shows a private message only while that is among its last so many."""


async def read_history(
    reads: MessageReads, sources: ContextSources, question: MessageRow | None, max_tokens: int, messages_max: int
) -> History:
    """Return the latest messages up to the question: all of them, or enough to exceed one of the limits."""
    history = await _read_messages(reads, sources, question, max_tokens, messages_max)
    latest = history.messages[-PRIVATE_MESSAGES_MAX:]
    if not latest or sources.session is None or not is_default_session(sources.session.session_id):
        return history
    unread_count = PRIVATE_MESSAGES_MAX - len(latest)
    marks = await reads.private_ordinals(sources.session.session_key, latest[0].ordinal - unread_count)
    return history._replace(private_marks=marks)


async def _read_messages(
    reads: MessageReads, sources: ContextSources, question: MessageRow | None, max_tokens: int, messages_max: int
) -> History:
    page: Sequence[MessageRow] = sources.latest
    if question is not None:
        page = [*(message for message in page if message.ordinal < question.ordinal), question]
    page = page[::-1]
    newest_first: list[MessageRow] = []
    counted_max = int(max_tokens * COUNTED_SHARE)
    tokens = characters = 0
    while page:
        newest_first += page
        oldest = page[-1]
        if oldest.ordinal == 0:
            break
        tokens += sum(min(message.tokens, counted_max) + PREFIX_TOKENS_MIN for message in page)
        tokens += sum(map(estimate_least_structure, page))
        characters += sum(message.characters for message in page)
        is_enough = tokens > max_tokens or characters > READ_CHARACTERS_MAX or len(newest_first) > messages_max
        limit = 1 if is_enough else min(len(newest_first), PAGE_MESSAGES_MAX)
        page = await reads.messages(oldest.session_key, after=oldest.ordinal, limit=limit, descending=True)
        if page and is_enough:
            earlier_tokens = await reads.tokens_before(oldest.session_key, oldest.ordinal)
            return History(newest_first[::-1], earlier_tokens, is_complete=False)
    return History(newest_first[::-1])
