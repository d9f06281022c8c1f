"""Adds what shared memories have for a question to the block of the user's own. Pure.

A team only adds: the user's lines are packed as if there were none, and the shared ones get what that leaves. If this is
less than their share, the user's last recalled messages give way; but no fact, and nothing of other chats that are all there.
"""

from collections.abc import Sequence
from itertools import chain
from typing import NamedTuple

from msgspec.structs import replace

from engram.inference.tokens import TokenCounter
from engram.projections.primary.rows import MessageRow, message_key
from engram.recall.context.layout.sections import ListSection
from engram.recall.context.packing.candidates import ContextCandidates
from engram.recall.context.packing.packing import PackedContext
from engram.recall.context.request import ContextRequest
from engram.recall.context.selection.guess_ranking import SPEAKER_TOKENS
from engram.recall.hits.search_types import SearchHit
from engram.recall.prompt.budget import measure_shared_room
from engram.recall.prompt.memory.ranked_block import pack_ranked, pack_shared
from engram.recall.prompt.memory.second_block import list_whole_wishes, merge_blocks
from engram.recall.prompt.memory.stock import BLOCK_FRAME_TOKENS


class SharedBlockPacker(NamedTuple):
    """Packs a block that repeats nothing that is `shown`."""

    own: ContextCandidates
    shared: ContextCandidates
    shown: Sequence[MessageRow]
    request: ContextRequest
    tokens: TokenCounter

    def pack(self, own_budget: int, extra_tokens: int) -> PackedContext:
        """Return the block with the lines of both, which may have `extra_tokens` more than the user's own, or fewer."""
        alone = pack_ranked(self.own, self.shown, self.request, own_budget, self.tokens)
        budget = own_budget + extra_tokens
        if budget < alone.tokens:
            return merge_blocks(
                alone, pack_shared(self.shared, self.shown, self.request, 0, self.tokens), self.own, self.tokens
            )
        kept = self._list_kept_messages(alone)
        spare_tokens = (_count_lines(alone.memories) - _count_lines(kept)) // 2
        merged = self._add_shared(alone, max(min(alone.tokens + self._share, budget + spare_tokens), budget))
        if merged.tokens <= budget:
            return merged
        own_tokens = alone.tokens - (merged.tokens - budget)
        own = pack_ranked(_put_first(self.own, alone.sections, kept), self.shown, self.request, own_tokens, self.tokens)
        return self._add_shared(own, budget)

    @property
    def _share(self) -> int:
        max_tokens = self.request.max_tokens
        return max_tokens // 3 if self.request.recall == "full" else measure_shared_room(max_tokens)

    def _list_kept_messages(self, alone: PackedContext) -> list[SearchHit]:
        """Return its messages of other chats, if it has all that were found there."""
        chat = {message.session_key for message in self.own.recent}
        shown = {
            *map(message_key, self.shown),
            *alone.whole_wishes,
            *(message_key(hit.message) for hit in alone.memories),
        }
        leads = (hit for hit in chain(self.own.hits, self.own.reserve, *self.own.guesses) if hit.anchor is None)
        if all(hit.message.session_key in chat or message_key(hit.message) in shown for hit in leads):
            return [hit for hit in alone.memories if hit.message.session_key not in chat]
        return []

    def _add_shared(self, own: PackedContext, budget: int) -> PackedContext:
        shown = [*self.shown, *(hit.message for hit in own.memories), *list_whole_wishes(own.sections)]
        candidates = self.shared
        if candidates.has_hard_limit:
            candidates = replace(candidates, memories_max=max(candidates.memories_max - len(own.memories), 0))
        room = budget - own.tokens + (BLOCK_FRAME_TOKENS if own.tokens else 0)  # the two have one frame
        while True:
            shared = pack_shared(candidates, shown, self.request, min(room, self.request.max_tokens), self.tokens)
            merged = merge_blocks(own, shared, self.own, self.tokens)
            if merged.tokens <= budget or not shared.tokens:
                return merged
            room = shared.tokens - (merged.tokens - budget)


def _count_lines(hits: Sequence[SearchHit]) -> int:
    return sum([hit.message.tokens + SPEAKER_TOKENS for hit in hits])


def _put_first(
    candidates: ContextCandidates, sections: Sequence[ListSection], hits: Sequence[SearchHit]
) -> ContextCandidates:
    """Return the candidates so that these pieces and messages get their room before all others, as pleas do."""
    rows = {each.name: each.rows for each in sections}
    keys = {message_key(hit.message) for hit in hits}
    match_count = 0 if candidates.has_hard_limit else sum(hit.reason != "guess" for hit in hits)
    return replace(
        candidates,
        sections=[
            replace(each, by_priority=rows[each.name], token_budget=lambda tokens: tokens)
            for each in candidates.sections
        ],
        pleas=[*candidates.pleas, *([hit] for hit in hits)],
        repeats={key: each for key, each in candidates.repeats.items() if key not in keys},
        memories_max=max(candidates.memories_max - match_count, 0),
    )
