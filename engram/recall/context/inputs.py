"""The candidates that a context is packed from, and helpers for messages and exchanges."""

from collections.abc import Callable, Mapping, Sequence
from operator import attrgetter
from typing import Final

import msgspec

from engram.projections.primary.rows import MessageRow
from engram.projections.primary.speaker import user_speaks
from engram.recall.context.sections import ListSection
from engram.recall.search_types import Hit


class ContextCandidates(msgspec.Struct, frozen=True, kw_only=True):
    """Everything that a context may include."""

    recent: Sequence[MessageRow]
    """The conversation, oldest first."""
    hits: Sequence[Hit]
    """Best first."""
    asked: MessageRow | None
    """The message that was the search query, if it was one; its text is not shown again as a memory."""
    memories_max: int
    """How many hits are shown at most."""
    similarity_threshold: float | None
    """Hits below it, or without a vector, are left out; None: none are."""
    listed: Sequence[ListSection] = ()
    """The list sections (date, facts, knowledge, instructions, summaries), in display order."""
    reserve: Sequence[Hit] = ()
    """Hits after all of `hits`, best first: included where those do not fit. The response does not list them as left out."""
    unrelated: Sequence[Hit] = ()
    """Hits that have too little to do with the question to be shown, best first."""
    task: Sequence[MessageRow] = ()
    """The user's last message, or the last consecutive ones, oldest first. In `recent`, or before it."""
    groups: Sequence[frozenset[int]] = ()
    """Ordinals of messages of `recent` that are shown together or not at all."""
    structure_tokens: Mapping[int, int] = {}
    """What messages cost in addition to their texts, by their ordinals."""
    alone: Sequence[MessageRow] = ()
    """Messages that cannot be shown, as their calls or results are missing."""
    ahead_min: int = 0
    """Offset of the user's clock from UTC in minutes: days are counted by it."""
    times: Mapping[tuple[int, int], int] = {}
    """How often the text of a hit was repeated, by message key; 1 if it is missing here."""

    def offered(self, key: tuple[int, int]) -> Hit | None:
        """Return the hit of a message, among `hits` or in the `reserve`."""
        return next((hit for hit in (*self.hits, *self.reserve) if identity(hit.message) == key), None)

    @property
    def conversation(self) -> Sequence[MessageRow]:
        """All messages that the conversation is made of, oldest first."""
        if not self.recent or not self.task or self.task[0].ordinal >= self.recent[0].ordinal:
            return self.recent or self.task
        first = self.recent[0].ordinal
        return [*(message for message in self.task if message.ordinal < first), *self.recent]

    @property
    def parts(self) -> list[Sequence[MessageRow]]:
        """The recent conversation in parts that are included whole: an exchange, or several if a tool call group spans them."""
        parts = exchanges(self.recent)
        for group in self.groups:
            there = [place for place, part in enumerate(parts) if any(message.ordinal in group for message in part)]
            if len(there) > 1:
                joined = [message for part in parts[there[0] : there[-1] + 1] for message in part]
                parts[there[0] : there[-1] + 1] = [joined]
        return parts

    @property
    def behind_gap(self) -> MessageRow | None:
        """The first of `recent`, if messages between the user's last one and this are missing here; else None."""
        is_behind = self.recent and self.task and self.task[-1].ordinal < self.recent[0].ordinal - 1
        return self.recent[0] if is_behind else None


identity: Final[Callable[[MessageRow], tuple[int, int]]] = attrgetter("session_key", "ordinal")
"""Returns the unique key of a message. It is called some hundred times per context."""


def leading_hits(hits: Sequence[Hit], recent: Sequence[MessageRow], count: int) -> Sequence[Hit]:
    """Return the best `count` hits outside the conversation, and those inside it that rank above the next one.

    The conversation is often its own best hit, and must not displace older messages.
    """
    inside = set(map(identity, recent))
    outside = [position for position, hit in enumerate(hits) if identity(hit.message) not in inside]
    return hits[: outside[count]] if count < len(outside) else hits


def near_enough(hit: Hit, threshold: float | None) -> bool:
    """Return whether a hit passes the threshold; one without a vector never does, and one with an anchor always does."""
    return threshold is None or hit.anchor is not None or (hit.similarity is not None and hit.similarity >= threshold)


def exchanges(recent: Sequence[MessageRow]) -> list[Sequence[MessageRow]]:
    """Return the conversation in parts that are shown whole: a user message up to the assistant's answer to it."""
    parts: list[Sequence[MessageRow]] = []
    start = 0
    while start < len(recent):
        end = answer_end(recent, start)
        parts.append(recent[start:end])
        start = end
    return parts


def answer_end(messages: Sequence[MessageRow], start: int) -> int:
    """Return the end of the exchange that begins at `start`: after the answer to a user message, else after the message."""
    if not user_speaks(messages[start]):
        return start + 1
    for place in range(start + 1, len(messages)):
        if messages[place].role == "assistant":
            return place + 1
        if user_speaks(messages[place]):
            break
    return start + 1
