"""Packs what a prompt recalls: says how much room it needs, fills a budget, and sets apart what can be cached. Pure."""

from collections.abc import Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from engram.inference.tokens import TokenCounter
from engram.projections.primary.rows import MessageRow, message_key
from engram.recall.context.layout.memory_block import MemoryBlock, build_memory_block
from engram.recall.context.layout.render import SECTION_JOINER, has_hour, join_sections
from engram.recall.context.layout.token_costs import TokenCosts
from engram.recall.context.packing.budget_fill import LINE_OVERHEAD_TOKENS
from engram.recall.context.packing.candidates import CarriedMemories, ContextCandidates
from engram.recall.context.packing.packing import (
    PLACEHOLDER_TOKENS,
    PackedContext,
    order_chronologically,
    pack_context,
    render_memories,
)
from engram.recall.context.request import BROAD_TOKENS
from engram.recall.context.steps import Recalled
from engram.recall.index.session import EPISODE_GAP_MS
from engram.recall.prompt.budget import (
    MEMORY_SHARE_MAX,
    MemorySize,
)
from engram.recall.prompt.chat_turns import PROMPT_DELAY_MS_MAX
from engram.recall.prompt.time_note import find_messages_before_pauses, format_start_notice, format_time_note
from engram.recall.search_types import SearchHit

SLACK_TOKENS: Final = 2 * LINE_OVERHEAD_TOKENS
"""Packing estimates its costs, and may not find the same pieces again in a budget of exactly their size."""

BLOCK_FRAME_TOKENS: Final = 100

TIME_SHARE_MAX: Final = 1 / 4
"""Of the memory's budget, for the time of day."""

STABLE_TOKENS_MIN: Final = 256
"""So few messages stay beside the question, in one block with what it adds to them. A date or a fact needs no minimum."""

STABLE_TOKENS_MAX: Final = BROAD_TOKENS + 64
"""With its frame. A longer one makes short chats dearer than ranked memories do."""


class PackedMemory(NamedTuple):
    """What a prompt recalls."""

    context: PackedContext
    """All of it. Its `block` has what depends on the question."""
    stable_block: MemoryBlock = MemoryBlock()
    start_ms: int | None = None
    """When the chat began, if that block says so."""
    time_note: str = ""
    """The tokens of `context` include it."""

    @property
    def depends_on_question(self) -> bool:
        """Whether the next question will likely get another block."""
        has_passages = any(section.name == "files" for section in self.context.sections)
        return bool(self.context.block.text) and (has_passages or bool(self.context.memories))


def count_stored_tokens(recalled: Recalled) -> int:
    """Return what a block with all messages outside the conversation would cost at most."""
    if not recalled.outside_count:
        return 0
    sources = recalled.inputs.sources
    shown_tokens = sum(message.tokens for message in (*sources.opening, *sources.recent) if message.ordinal >= 0)
    text_tokens = max(sum(session.token_count for session in sources.scope) - shown_tokens, 0)
    return BLOCK_FRAME_TOKENS + text_tokens + SLACK_TOKENS * recalled.outside_count


class MemoryPacker(NamedTuple):
    """Packs the memory of one prompt."""

    candidates: ContextCandidates
    max_tokens: int
    tokens: TokenCounter
    small_memory: Sequence[SearchHit] | None = None
    """All other messages of the user, if they are few."""
    stored_tokens: int = 0
    """`MemorySize.stored`."""
    is_short: bool = False
    """`ContextRequest.has_short_block`."""

    def measure(self, room: int) -> MemorySize:
        """Return the sizes of its parts, up to the memory's share of a room."""
        tokens_max = int(room * MEMORY_SHARE_MAX)
        certain = self._select_certain(tokens_max)
        section_tokens = self._measure(_drop_messages(certain), tokens_max)
        match_tokens = self._measure(certain, tokens_max) - section_tokens
        return MemorySize(section_tokens, match_tokens, _count_answers(certain), self.stored_tokens)

    def pack(self, window: PackedContext, budget: int) -> PackedMemory:
        """Return the memory beside a window, in at most `budget` tokens. It has the time where that matters."""
        candidates = self.candidates
        hours_from_ms = candidates.hours_from_ms
        if hours_from_ms is None or candidates.now_ms is None:
            return self._pack_blocks(window, budget)
        earlier = find_messages_before_pauses(window.conversation, hours_from_ms)
        now_ms = _choose_note_time(window, candidates.now_ms)
        note = format_time_note(now_ms, earlier, candidates.time_zone)
        tokens = self.tokens.count(note + SECTION_JOINER)
        if tokens > budget * TIME_SHARE_MAX:
            return self._pack_blocks(window, budget)
        packed = self._pack_blocks(window, budget - tokens)
        context = packed.context
        is_start_enough = packed.start_ms is not None and now_ms - packed.start_ms <= EPISODE_GAP_MS
        if is_start_enough or not (earlier or self._has_hours(context.memories)):
            return packed
        *section_tokens, frame_tokens = context.section_tokens
        context = replace(
            context, tokens=context.tokens + tokens, section_tokens=[*section_tokens, frame_tokens + tokens]
        )
        return packed._replace(context=context, time_note=note)

    def _has_hours(self, memories: Sequence[SearchHit]) -> bool:
        return any(has_hour(hit.message, self.candidates.hours_from_ms) for hit in memories)

    def _pack_blocks(self, window: PackedContext, budget: int) -> PackedMemory:
        packed = self._pack(self.candidates, window.conversation, self._limit(budget))
        if self.small_memory is None or len(window.conversation) == window.opening_count:
            return PackedMemory(packed)
        start_ms = window.conversation[window.opening_count].when_ms if self._has_hours(self.small_memory) else None
        split = self._set_stable_part_apart(packed, self.small_memory, start_ms)
        tokens_min = STABLE_TOKENS_MIN if self.small_memory else 1
        is_small = tokens_min <= split.stable_block.tokens <= STABLE_TOKENS_MAX
        return split if is_small and split.context.tokens <= budget else PackedMemory(packed)

    def _limit(self, budget: int) -> int:
        if not self.is_short or self.stored_tokens <= BROAD_TOKENS:
            return budget
        message_tokens = BROAD_TOKENS + self.candidates.carried.extra_tokens
        return min(self._measure(_drop_messages(self.candidates), budget) + message_tokens, budget)

    def _select_certain(self, tokens_max: int) -> ContextCandidates:
        candidates = self.candidates
        carried_matches = [group for group in candidates.carried.groups if group[0].reason != "guess"]
        return replace(
            candidates,
            sections=[replace(section, tokens_max=0) for section in candidates.sections],
            long_answers=[group for group in candidates.long_answers[:1] if any(hit.fit for hit in group)],
            carried=CarriedMemories(carried_matches, extra_tokens=tokens_max),
            has_further_matches=False,
            guesses=(),
        )

    def _measure(self, candidates: ContextCandidates, budget: int) -> int:
        tokens = self._pack(candidates, candidates.conversation, budget).tokens
        return min(tokens + SLACK_TOKENS, budget) if tokens else 0

    def _pack(self, candidates: ContextCandidates, shown: Sequence[MessageRow], budget: int) -> PackedContext:
        reserved_tokens = self.max_tokens - budget
        memory = replace(candidates, opening=(), recent=(), task=(), shown=shown, reserved_tokens=reserved_tokens)
        return pack_context(memory, self.max_tokens, self.tokens)

    def _set_stable_part_apart(
        self, packed: PackedContext, small_memory: Sequence[SearchHit], start_ms: int | None
    ) -> PackedMemory:
        """Return a block with the small memory and the complete sections, and one with what the question adds to it."""
        candidates = self.candidates
        costs = TokenCosts(self.tokens)
        changing_names = {"files", *(each.section for each in packed.omitted)}
        wishes = packed.whole_wishes
        small_memory = [hit for hit in small_memory if message_key(hit.message) not in wishes]
        stable_block = build_memory_block(
            [section for section in packed.sections if section.name not in changing_names],
            render_memories(small_memory, candidates),
            costs,
            [] if start_ms is None else [format_start_notice(start_ms, candidates.time_zone)],
        )
        hits = {message_key(hit.message): hit for hit in small_memory}
        added: list[SearchHit] = []
        for hit in packed.memories:
            key = message_key(hit.message)
            stable = hits.get(key)
            if stable is not None and _says_as_much(stable, hit):
                hits[key] = replace(
                    hit, message=stable.message, left_out_tokens=stable.left_out_tokens, rules=stable.rules
                )
            else:
                hits[key] = hit
                added.append(hit)
        changing_sections = [section for section in packed.sections if section.name in changing_names]
        block = build_memory_block(changing_sections, render_memories(added, candidates), costs)

        memories = list(order_chronologically(hits, candidates.time_zone))
        sections = [*(section.text_section for section in packed.sections), render_memories(memories, candidates)]
        section_tokens = costs.count_sections(sections)
        tokens = max(stable_block.tokens + block.tokens + PLACEHOLDER_TOKENS, sum(section_tokens))
        context = replace(
            packed,
            background=join_sections(section.text for section in sections),
            block=block,
            memories=memories,
            tokens=tokens,
            section_tokens=[*section_tokens, tokens - sum(section_tokens)],
            omitted=[each for each in packed.omitted if each.section != "memories" or each.message_key not in hits],
        )
        return PackedMemory(context, stable_block, start_ms)


def _drop_messages(candidates: ContextCandidates) -> ContextCandidates:
    return replace(candidates, hits=(), reserve=(), long_answers=(), guesses=(), carried=CarriedMemories())


def _choose_note_time(window: PackedContext, now_ms: int) -> int:
    """Take the question's time if that is about now, so that all steps of its turn have the same."""
    asked_ms = next((message.when_ms for message in window.conversation[-1:] if message.role == "user"), now_ms)
    return asked_ms if abs(now_ms - asked_ms) < PROMPT_DELAY_MS_MAX else now_ms


def _count_answers(candidates: ContextCandidates) -> int:
    return sum(hit.message.tokens + SLACK_TOKENS for group in candidates.long_answers for hit in group)


def _says_as_much(stable: SearchHit, hit: SearchHit) -> bool:
    """Return whether the stable form of a message has all of the form for the question, which may show a secret."""
    if stable.message.text == hit.message.text:
        return True
    return not stable.left_out_tokens and set(stable.rules) <= set(hit.rules)
