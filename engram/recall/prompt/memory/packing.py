"""Packs what a prompt recalls: its one or two blocks, and the time of day where that matters. Pure."""

from collections.abc import Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from engram.inference.tokens import TokenCounter
from engram.projections.primary.rows import MessageRow
from engram.recall.context.layout.memory_block import MemoryBlock
from engram.recall.context.layout.render import SECTION_JOINER, has_hour
from engram.recall.context.packing.candidates import ContextCandidates
from engram.recall.context.packing.packing import PLACEHOLDER_TOKENS, PackedContext
from engram.recall.context.request import ContextRequest
from engram.recall.index.session import EPISODE_GAP_MS
from engram.recall.prompt.chat.turns import PROMPT_DELAY_MS_MAX
from engram.recall.prompt.memory.first_block import FirstBlock
from engram.recall.prompt.memory.ranked_block import pack_ranked
from engram.recall.prompt.memory.second_block import join_blocks, list_shown, subtract_lists
from engram.recall.prompt.memory.shared_block import SharedBlockPacker
from engram.recall.prompt.memory.time_note import find_messages_before_pauses, format_time_note

TIME_SHARE_MAX: Final = 1 / 4
"""Of the memory's budget, for the time of day."""


class PackedMemory(NamedTuple):
    """What a prompt recalls."""

    context: PackedContext
    """All of it. Its `block` has what depends on the question."""
    first_block: MemoryBlock = MemoryBlock()
    time_note: str = ""
    """The tokens of `context` include it."""

    @property
    def depends_on_question(self) -> bool:
        """Whether the next question will likely get another block."""
        has_passages = any(section.name == "files" for section in self.context.sections)
        return bool(self.context.block.text) and (has_passages or bool(self.context.memories))


class MemoryPacker(NamedTuple):
    """Packs the memory of one prompt."""

    candidates: ContextCandidates
    request: ContextRequest
    tokens: TokenCounter
    first: FirstBlock | None = None
    shared: ContextCandidates | None = None
    extra_tokens: int = 0
    """What shared memories may add to the budget. If it is negative, they leave that much of it free."""

    def pack(self, window: PackedContext, budget: int) -> PackedMemory:
        """Return the memory beside a window, in at most `budget` tokens."""
        candidates = self.candidates
        hours_from_ms = candidates.hours_from_ms
        if hours_from_ms is None or candidates.now_ms is None:
            return self._pack_blocks(window, budget)
        now_ms = _choose_note_time(window, candidates.now_ms)
        earlier = find_messages_before_pauses(window.conversation, hours_from_ms)
        note = format_time_note(now_ms, earlier, candidates.time_zone)
        tokens = self.tokens.count(note + SECTION_JOINER)
        first_tokens = 0 if self.first is None else self.first.tokens + PLACEHOLDER_TOKENS
        if self._is_start_enough(now_ms) or tokens > min(budget * TIME_SHARE_MAX, budget - first_tokens):
            return self._pack_blocks(window, budget)
        packed = self._pack_blocks(window, budget - tokens)
        context = packed.context
        if not (earlier or any(has_hour(hit.message, hours_from_ms) for hit in context.memories)):
            return packed
        *section_tokens, frame_tokens = context.section_tokens
        context = replace(
            context, tokens=context.tokens + tokens, section_tokens=[*section_tokens, frame_tokens + tokens]
        )
        return packed._replace(context=context, time_note=note)

    def _is_start_enough(self, now_ms: int) -> bool:
        """Return whether the first block says when the chat began, and that was just now."""
        start_ms = None if self.first is None else self.first.start_ms
        return start_ms is not None and now_ms - start_ms <= EPISODE_GAP_MS

    def _pack_blocks(self, window: PackedContext, budget: int) -> PackedMemory:
        first = self.first
        parts = [self.candidates] if self.shared is None else [self.candidates, self.shared]
        if first is None:
            return PackedMemory(self._pack_ranked(parts, window.conversation, budget))
        rest = [subtract_lists(each, first) for each in parts]
        second = self._pack_ranked(rest, [*window.conversation, *list_shown(parts, first)], budget - first.tokens)
        return PackedMemory(join_blocks(first, second, parts, self.tokens), first.block)

    def _pack_ranked(
        self, parts: Sequence[ContextCandidates], shown: Sequence[MessageRow], budget: int
    ) -> PackedContext:
        if self.shared is None:
            return pack_ranked(parts[0], shown, self.request, budget, self.tokens)
        return SharedBlockPacker(parts[0], parts[1], shown, self.request, self.tokens).pack(budget, self.extra_tokens)


def _choose_note_time(window: PackedContext, now_ms: int) -> int:
    """Take the question's time if that is about now, so that all steps of its turn have the same."""
    asked_ms = next((message.when_ms for message in window.conversation[-1:] if message.role == "user"), now_ms)
    return asked_ms if abs(now_ms - asked_ms) < PROMPT_DELAY_MS_MAX else now_ms
