"""The block that opens a chat with all of a memory that fits. No question changes it, so a provider caches it. Pure."""

from collections.abc import Mapping, Sequence
from itertools import chain
from typing import Final, NamedTuple

from engram.inference.tokens import TokenCounter
from engram.projections.primary.rows import MessageKey, MessageRow, message_key
from engram.recall.context.inputs import WholeMemories
from engram.recall.context.layout.memory_block import MemoryBlock, build_memory_block
from engram.recall.context.layout.render import has_hour
from engram.recall.context.layout.sections import ListSection
from engram.recall.context.layout.token_costs import TokenCosts
from engram.recall.context.packing.budget_fill import estimate_lines
from engram.recall.context.packing.candidates import ContextCandidates
from engram.recall.context.packing.packing import (
    PLACEHOLDER_TOKENS,
    PackedContext,
    order_chronologically,
    render_memories,
)
from engram.recall.context.steps import Recalled
from engram.recall.prompt.budget import Stock, divide_budget
from engram.recall.prompt.chat.chat import Chat
from engram.recall.prompt.memory.ranked_block import pack_lists
from engram.recall.prompt.memory.stock import add_frame
from engram.recall.prompt.memory.time_note import format_start_notice
from engram.recall.ranking.scope_rows import IS_ACTION
from engram.recall.search_types import SearchHit

BLOCK_TOKENS_MIN: Final = 256
"""So few messages stay beside the question, in one block with what it adds to them. A date or a fact needs no minimum."""


class FirstBlock(NamedTuple):
    """The lists that are complete, and all messages that may be shown unasked."""

    block: MemoryBlock
    sections: Sequence[ListSection]
    hits: Mapping[MessageKey, SearchHit]
    start_ms: int | None
    """When the chat began, if it says so."""
    recalled: Recalled
    """What it was made from."""
    whole: WholeMemories
    covered: Sequence[MessageRow]
    """The messages to which no question could add anything. It has them all, but for those that say nothing."""
    needs_search: bool
    """Whether a match can bring more: a secret, a tool's result, a pasted document, or a note that corrects the chat."""
    needed_tokens: int
    """With the least room for a second block."""


def build_first_block(
    recalled: Recalled,
    whole: WholeMemories,
    chat: Chat,
    stock: Stock,
    window: PackedContext,
    budget: int,
    tokens: TokenCounter,
) -> FirstBlock | None:
    """Return the block; None if it is too small, or leaves the question too little of `budget`."""
    candidates, request, costs = recalled.candidates, recalled.inputs.request, TokenCosts(tokens)
    listed = pack_lists(candidates, window.conversation, request.max_tokens, budget, tokens)
    incomplete = {each.section for each in listed.omitted}
    sections = [each for each in listed.sections if each.name not in incomplete]
    hits = _collect_hits(candidates, listed.whole_wishes)
    memories = render_memories(list(order_chronologically(hits, candidates.time_zone)), candidates)
    if sum(costs.count_sections([memories])) > request.whole_memory_tokens:
        return None

    start_ms = None
    notices = []
    if any(has_hour(hit.message, candidates.hours_from_ms) for hit in hits.values()):
        start_ms = chat.messages[0].when_ms
        notices.append(format_start_notice(start_ms, candidates.time_zone))
    block = build_memory_block(sections, memories, costs, notices)

    covered = _list_unchanged(recalled, hits)
    rest = Stock(
        lists=sum(costs.count_sections([each.text_section for each in listed.sections if each.name in incomplete])),
        files=stock.files,
        messages=max(stock.messages - estimate_lines(covered), 0),
    )
    needed_tokens = block.tokens + PLACEHOLDER_TOKENS + divide_budget(chat, add_frame(rest), 0).least
    if block.tokens < (BLOCK_TOKENS_MIN if hits else 1) or needed_tokens > budget:
        return None
    lacks_messages = recalled.outside_count > len(covered) or bool(recalled.result.sessions_left_out)
    lacks_shared = len(whole.shared) < len(recalled.inputs.sources.shared)
    needs_search = lacks_messages or lacks_shared or bool(recalled.notes.messages.outdated)
    return FirstBlock(block, sections, hits, start_ms, recalled, whole, covered, needs_search, needed_tokens)


def _collect_hits(candidates: ContextCandidates, listed: set[MessageKey]) -> dict[MessageKey, SearchHit]:
    """Return each admitted message once. A rule may have cut from a guess what it must show as a plea."""
    hits = {message_key(hit.message): hit for hit in chain(*candidates.guesses)}
    for hit in chain(*candidates.companions.values(), *candidates.pleas):
        key = message_key(hit.message)
        if key not in hits or hits[key].left_out_tokens:
            hits[key] = hit
    shown = listed.union(map(message_key, candidates.recent))
    return {key: hit for key, hit in hits.items() if key not in shown}


def _list_unchanged(recalled: Recalled, hits: Mapping[MessageKey, SearchHit]) -> list[MessageRow]:
    changed = {message_key(hit.message) for hit in (*hits.values(), *recalled.candidates.withheld) if hit.rules}
    leads = (hit for hit in recalled.result.selection.guesses if hit.anchor is None and not hit.flags & IS_ACTION)
    return [hit.message for hit in leads if message_key(hit.message) not in changed]
