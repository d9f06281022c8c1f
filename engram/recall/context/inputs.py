"""What a context can be made of."""

from collections.abc import Callable, Mapping, Sequence
from operator import attrgetter
from typing import Final

import msgspec

from engram.projections.primary.rows import MessageRow
from engram.projections.primary.speaker import user_speaks
from engram.recall.context.sections import ListSection
from engram.recall.search_types import Hit


class ContextCandidates(msgspec.Struct, frozen=True, kw_only=True):
    """What a context can be made of."""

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
    """What is known besides, in the order in which it is shown."""
    reserve: Sequence[Hit] = ()
    """Hits after all of `hits`, best first: shown where those have no room; the answer does not list them as left out."""
    unrelated: Sequence[Hit] = ()
    """Hits that have too little to do with the question to be shown, best first."""
    task: Sequence[MessageRow] = ()
    """What the user said last, oldest first: several messages when they follow one another. In `recent`, or before it."""
    groups: Sequence[frozenset[int]] = ()
    """Ordinals of messages of `recent` that are shown together or not at all."""
    structure_tokens: Mapping[int, int] = {}
    """What messages cost beside their texts, by their ordinals."""
    alone: Sequence[MessageRow] = ()
    """Messages that cannot be shown, as their calls or results are missing."""
    ahead_min: int = 0
    """Offset of the user's clock from UTC in minutes: days are counted by it."""
    times: Mapping[tuple[int, int], int] = {}
    """How often the text of a hit was said, by the identity of its message; 1 if it is missing here."""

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
        """The recent conversation in parts that are shown whole: an exchange, or more where a group reaches further."""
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
    """Return the best `count` hits outside the conversation, and those inside that are better than the next one.

    The conversation is often its own best hit: it must not take the places of older messages.
    """
    inside = set(map(identity, recent))
    outside = [position for position, hit in enumerate(hits) if identity(hit.message) not in inside]
    return hits[: outside[count]] if count < len(outside) else hits


def near_enough(hit: Hit, threshold: float | None) -> bool:
    """Return whether a hit passes the threshold; one without a vector passes none, and one that comes along with another needs none."""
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
