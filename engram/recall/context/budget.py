"""The state of budget allocation: what a context includes so far, and what the next piece would cost. Pure."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from engram.projections.primary.rows import MessageRow
from engram.recall.context.inputs import ContextCandidates, identity, near_enough
from engram.recall.context.render import (
    CONVERSATION_HEADING,
    MEMORIES_HEADING,
    continuation_prefix,
    continues,
    memory_prefix,
    turn_prefix,
)
from engram.recall.context.sections import SectionName
from engram.recall.context.token_costs import Costs
from engram.recall.search_types import Hit
from engram.recall.text.small_talk import only_agrees


class TokenAllowance(NamedTuple):
    """The tokens granted to a shortened message, and the cost of the whole message."""

    given: int
    wanted: int


@dataclass(slots=True, kw_only=True)
class Choice:
    """The pieces included so far, and their cost without the joiners between sections."""

    budget: int
    costs: Costs
    material: ContextCandidates
    spent: int = 0
    listed: dict[SectionName, dict[int, int]] = field(default_factory=dict)
    """For each list section, the cost of each included piece, by the `id()` of its row."""
    turns: set[tuple[int, int]] = field(default_factory=set)
    shortened: dict[tuple[int, int], TokenAllowance] = field(default_factory=dict)
    """Those of `turns` that do not fit whole, the most important first."""
    beside: dict[tuple[int, int], TokenAllowance] = field(default_factory=dict)
    """The same for messages that are included next to a hit in the conversation."""
    memories: dict[tuple[int, int], MessageRow] = field(default_factory=dict)
    texts: set[str] = field(default_factory=set)
    """Texts of the messages already included, and of the question."""

    @property
    def room(self) -> int:
        return self.budget - self.spent

    def shows(self, message: MessageRow) -> bool:
        known = identity(message)
        return known in self.turns or known in self.memories or message.text.strip() in self.texts

    def lacks_anchor(self, hit: Hit) -> bool:
        """Return whether a hit depends on an anchor message that the context does not include."""
        if hit.anchor is None or hit.anchor in self.memories:
            return False
        anchor = self.material.offered(hit.anchor)
        if anchor is None or self.shows(anchor.message):
            return anchor is None
        # A mere yes waits for its question, so the question cannot wait for it.
        is_awaited = hit.reason == "request" and only_agrees(anchor.message.text)
        return not (is_awaited and near_enough(anchor, self.material.similarity_threshold))

    def lacks_question(self, message: MessageRow) -> bool:
        """Return whether a message is a bare yes or no whose question is not among the memories."""
        return only_agrees(message.text) and (message.session_key, message.ordinal - 1) not in self.memories

    def cost_of_memory(self, message: MessageRow) -> int:
        """Return the additional cost of this memory: it is less if the memory continues another one, or is continued."""
        key, ordinal = identity(message)
        earlier, later = self.memories.get((key, ordinal - 1)), self.memories.get((key, ordinal + 1))
        ahead_min = self.material.ahead_min
        is_continued = earlier is not None and continues(message, earlier, ahead_min)
        times = self.material.times.get((key, ordinal), 1)
        prefix = continuation_prefix(message) if is_continued else memory_prefix(message, ahead_min, times)
        cost = self.costs.line(prefix, message.text)
        if later is not None and continues(later, message, ahead_min):
            cost += self.costs.prefix(continuation_prefix(later)) - self.costs.prefix(memory_prefix(later, ahead_min))
        return cost + (0 if self.memories else self.costs.heading(MEMORIES_HEADING))

    def cost_of_turn(self, message: MessageRow) -> int:
        """Return what a message costs in the conversation; an estimate if it is too long to fit."""
        structure = self.material.structure_tokens.get(message.ordinal, 0)
        if not message.text:
            return structure
        if message.tokens > self.budget - self.spent:
            return structure + message.tokens + self.costs.prefix(turn_prefix(message))
        return structure + self.costs.line(turn_prefix(message), message.text)

    @property
    def cost_of_heading(self) -> int:
        return 0 if self.turns else self.costs.heading(CONVERSATION_HEADING)

    def add_memory(self, message: MessageRow, cost: int) -> None:
        self.spent += cost
        self.memories[identity(message)] = message
        self.texts.add(message.text.strip())

    def add_turns(self, messages: Sequence[MessageRow], cost: int) -> None:
        """Add messages to the conversation; `cost` excludes its heading."""
        self.spent += self.cost_of_heading + cost
        self.turns.update(map(identity, messages))
        self.texts.update([message.text.strip() for message in messages])
