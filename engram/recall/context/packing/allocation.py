"""The state of budget allocation: what a context includes so far, and what the next piece would cost. Pure."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from engram.projections.primary.rows import MessageKey, MessageRow, message_key
from engram.recall.context.layout.render import (
    CONVERSATION_HEADING,
    MEMORIES_HEADING,
    format_continuation_prefix,
    format_memory_prefix,
    format_turn_prefix,
    is_continuation,
)
from engram.recall.context.layout.sections import SectionName
from engram.recall.context.layout.token_costs import TokenCosts
from engram.recall.context.packing.candidates import ContextCandidates, passes_similarity_threshold
from engram.recall.hits.search_types import SearchHit
from engram.recall.text.small_talk import is_bare_yes_or_no


class TokenAllowance(NamedTuple):
    """The tokens granted to a shortened message, and the cost of the whole message."""

    granted: int
    full_cost: int


@dataclass(slots=True, kw_only=True)
class BudgetAllocation:
    """The pieces included so far, and their cost without the joiners between sections."""

    budget: int
    costs: TokenCosts
    candidates: ContextCandidates
    spent: int = 0
    section_costs: dict[SectionName, dict[int, int]] = field(default_factory=dict)
    """For each list section, the cost of each included piece, by the `id()` of its row."""
    turns: set[MessageKey] = field(default_factory=set)
    shortened: dict[MessageKey, TokenAllowance] = field(default_factory=dict)
    """Those of `turns` that do not fit whole, the most important first."""
    shortened_neighbours: dict[MessageKey, TokenAllowance] = field(default_factory=dict)
    """The same for messages that are included next to a hit in the conversation."""
    memories: dict[MessageKey, MessageRow] = field(default_factory=dict)
    memory_tokens: int = 0
    plea_tokens: int = 0
    """A part of these, which does not count towards the limit of guesses."""
    guesses: dict[MessageKey, SearchHit] = field(default_factory=dict)
    """Those of `memories` that were added last: guesses, and long answers with their requests."""
    companions: dict[MessageKey, SearchHit] = field(default_factory=dict)
    """Those of `memories` that were added as pleas, or for the sake of another."""
    uncut: dict[MessageKey, MessageRow] = field(default_factory=dict)
    """The whole messages of those `memories` that are passages, in the order of adding."""
    completed: set[MessageKey] = field(default_factory=set)
    """Those of `memories` that were passages, and are whole now."""
    unfolded: set[MessageKey] = field(default_factory=set)
    """Those of `memories` whose repeats are all shown."""
    skipped: set[MessageKey] = field(default_factory=set)
    """What the memories do not repeat: the question, and the messages that the standing instructions show whole."""

    @property
    def remaining_tokens(self) -> int:
        return self.budget - self.spent

    @property
    def counted_memories(self) -> int:
        """How many memories count towards `memories_max`."""
        if self.candidates.has_hard_limit:
            return len(self.memories)
        return len(self.memories) - len(self.companions)

    def includes(self, message: MessageRow) -> bool:
        return self.includes_key(message_key(message))

    def includes_key(self, key: MessageKey) -> bool:
        return key in self.turns or key in self.memories or key in self.skipped

    def get_fold_note(self, key: MessageKey) -> str:
        """Return what follows the text of a memory that stands for its repeats; nothing for any other."""
        repeats = self.candidates.repeats.get(key)
        return "" if repeats is None or key in self.unfolded else repeats.note

    def unfold(self, key: MessageKey, hits: Sequence[SearchHit], tokens_max: int) -> None:
        """Show the repeats of a memory in place of its note, if all fit."""
        text = self.memories[key].text
        note_tokens = self.costs.count_text(text + self.get_fold_note(key)) - self.costs.count_text(text)
        added = self.add_group(hits, tokens_max + note_tokens)
        if all(self.includes(hit.message) for hit in hits):
            self.companions |= {message_key(hit.message): hit for hit in added}
            self.unfolded.add(key)
            self.spent -= note_tokens
            self.memory_tokens -= note_tokens

    def lacks_anchor(self, hit: SearchHit) -> bool:
        """Return whether a hit depends on an anchor message that the context does not include."""
        if hit.anchor is None or hit.anchor in self.memories:
            return False
        anchor = self.candidates.find_hit(hit.anchor)
        if anchor is None or self.includes(anchor.message):
            return anchor is None
        # A mere yes waits for its question, so the question cannot wait for it.
        is_awaited = hit.reason == "request" and is_bare_yes_or_no(anchor.message.text)
        return not (is_awaited and passes_similarity_threshold(anchor, self.candidates.similarity_threshold))

    def lacks_question(self, message: MessageRow) -> bool:
        """Return whether a message is a bare yes or no whose question is not among the memories."""
        return is_bare_yes_or_no(message.text) and (message.session_key, message.ordinal - 1) not in self.memories

    def memory_cost(self, message: MessageRow) -> int:
        """Return the additional cost of this memory: it is less if the memory continues another one, or is continued."""
        key, ordinal = message_key(message)
        earlier, later = self.memories.get((key, ordinal - 1)), self.memories.get((key, ordinal + 1))
        clock = self.candidates.time_zone, self.candidates.hours_from_ms
        is_continued = earlier is not None and is_continuation(message, earlier, *clock)
        has_reference = self.candidates.has_memory_tool
        prefix = (
            format_continuation_prefix(message)
            if is_continued
            else format_memory_prefix(message, *clock, has_reference=has_reference)
        )
        cost = self.costs.count_line(prefix, message.text + self.get_fold_note((key, ordinal)))
        if later is not None and is_continuation(later, message, *clock):
            cost += self.costs.count_prefix(format_continuation_prefix(later))
            cost -= self.costs.count_prefix(format_memory_prefix(later, *clock, has_reference=has_reference))
        return cost + (0 if self.memories else self.costs.count_heading(MEMORIES_HEADING))

    def turn_cost(self, message: MessageRow) -> int:
        """Return what a message costs in the conversation; an estimate if it is too long to fit."""
        structure = self.candidates.structure_tokens.get(message.ordinal, 0)
        if not message.text:
            return structure
        if message.tokens > self.budget - self.spent:
            return structure + message.tokens + self.costs.count_prefix(format_turn_prefix(message))
        return structure + self.costs.count_line(format_turn_prefix(message), message.text)

    @property
    def heading_cost(self) -> int:
        return 0 if self.turns else self.costs.count_heading(CONVERSATION_HEADING)

    def add_memory(self, message: MessageRow, cost: int) -> None:
        self.spent += cost
        self.memory_tokens += cost
        self.memories[message_key(message)] = message

    def add_group(self, hits: Sequence[SearchHit], tokens_max: int) -> list[SearchHit]:
        """Add the `hits` that are not included yet, and their companions: all or none. Return the added `hits`."""
        new = {message_key(hit.message): hit for hit in hits if not self.includes(hit.message)}
        needed = [each for key in new for each in self.candidates.companions.get(key, ())]
        companions = self._select_missing(needed, new.keys()) if needed else {}
        if not self._add_all_or_none([*new.values(), *companions.values()], tokens_max):
            return []
        self.companions |= companions
        return list(new.values())

    def add_plea(self, hits: Sequence[SearchHit], tokens_max: int) -> None:
        """Add those messages of a plea that are not shown yet: all or none."""
        spent = self.spent
        missing = self._select_missing(hits, ())
        if self._add_all_or_none(missing.values(), tokens_max):
            self.companions |= missing
            self.plea_tokens += self.spent - spent

    def _add_all_or_none(self, hits: Collection[SearchHit], tokens_max: int) -> bool:
        """Add the hits as memories if all fit, and return whether they do."""
        messages = [hit.message for hit in hits]
        if sum([message.tokens for message in messages]) > tokens_max:
            return False
        # An upper bound: memories that continue one another cost less.
        costs = [self.memory_cost(message) for message in messages]
        if sum(costs) > tokens_max:
            return False
        for message in messages:
            self.add_memory(message, costs[0] if len(messages) == 1 else self.memory_cost(message))
        self.uncut |= {message_key(hit.message): hit.uncut for hit in hits if hit.uncut is not None}
        return True

    def _select_missing(self, hits: Sequence[SearchHit], added: Collection[MessageKey]) -> dict[MessageKey, SearchHit]:
        """Return those that are not shown yet."""
        by_key = {message_key(hit.message): hit for hit in hits}
        keys = [key for key in by_key if not (key in added or self.includes(by_key[key].message))]
        if self.candidates.has_hard_limit:
            del keys[max(self.candidates.memories_max - len(self.memories) - len(added), 0) :]
        return {key: by_key[key] for key in keys}

    def add_turns(self, messages: Sequence[MessageRow], cost: int) -> None:
        """Add messages to the conversation; `cost` excludes its heading."""
        self.spent += self.heading_cost + cost
        self.mark_as_shown(messages)

    def mark_as_shown(self, messages: Sequence[MessageRow]) -> None:
        """Keep messages of the conversation out of the memories."""
        self.turns.update(map(message_key, messages))
