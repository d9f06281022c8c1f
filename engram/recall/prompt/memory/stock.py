"""Estimates how much a memory holds, from the rows of its sessions. It needs neither the question nor a search. Pure."""

from itertools import chain
from typing import Final

from engram.recall.context.inputs import ContextSources
from engram.recall.context.kinds.files import FILES_TOKENS_MAX
from engram.recall.context.kinds.knowledge import KNOWLEDGE_TOKENS_MAX
from engram.recall.context.packing.budget_fill import LINE_OVERHEAD_TOKENS, PROFILE_TOKENS_MAX, estimate_lines
from engram.recall.prompt.budget import Stock, divide_budget
from engram.recall.prompt.chat.chat import Chat
from engram.recall.prompt.window.cut import fits_whole

BLOCK_FRAME_TOKENS: Final = 145
"""Of a block, with its headings and the date."""

FACT_OVERHEAD_TOKENS: Final = 3

RECORD_TOKENS: Final = 50
"""Of a statement or a note."""


def take_stock(sources: ContextSources, chat: Chat, *, has_date: bool) -> Stock:
    """Return what lies outside a chat; if that does not fit beside it, with its own earlier turns."""
    own_key = None if sources.session is None else sources.session.session_key
    others = [row for row in sources.scope if row.session_key != own_key]
    message_tokens = sum([row.token_count + LINE_OVERHEAD_TOKENS * row.message_count for row in others])
    stock = Stock(
        lists=_estimate_lists(sources),
        files=FILES_TOKENS_MAX if sources.file_sessions else 0,
        messages=message_tokens + estimate_lines(chat.private),
    )
    if not fits_whole(chat, divide_budget(chat, add_frame(stock, has_date=has_date), chat.pins.tokens)):
        earlier_tokens = estimate_lines(chat.messages[:-1]) if chat.is_complete else chat.room
        stock = stock._replace(messages=stock.messages + earlier_tokens)
    return add_frame(stock, has_date=has_date)


def add_frame(stock: Stock, *, has_date: bool = False) -> Stock:
    """Return it with the frame of a block, unless that would be empty."""
    return stock._replace(lists=stock.lists + BLOCK_FRAME_TOKENS) if has_date or any(stock) else stock


def _estimate_lists(sources: ContextSources) -> int:
    """A fact that several sessions have pinned is shown once."""
    facts = {fact.text: fact for fact in chain(sources.facts, *sources.user_facts.values())}
    fact_tokens = sum([fact.tokens + FACT_OVERHEAD_TOKENS for fact in facts.values()])
    record_count = sum([row.record_count for row in sources.scope if row.may_have_notes])
    record_count += 0 if sources.home is None else sources.home.record_count
    return fact_tokens + min(record_count * RECORD_TOKENS, KNOWLEDGE_TOKENS_MAX + PROFILE_TOKENS_MAX)
