"""The candidates that a context is packed from, and helpers for messages and exchanges."""

from collections.abc import Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet
from datetime import UTC, tzinfo
from itertools import accumulate, chain, pairwise
from typing import Final, NamedTuple

import msgspec

from engram.projections.primary.rows import MessageKey, MessageRow, message_key
from engram.projections.primary.speaker_role import has_user_text
from engram.recall.context.layout.period_notice import NamedPeriod
from engram.recall.context.layout.render import BLOCK_GUESSES_NOTICE, GUESSES_NOTICE
from engram.recall.context.layout.sections import ListSection
from engram.recall.hits.search_types import SearchHit

REPORTED_HITS_MAX: Final = 10
"""Hits that the response lists if they are left out; with `explain` also as many unrelated ones."""


class Repeats(NamedTuple):
    """The messages that one memory stands for."""

    lead: SearchHit
    hits: Sequence[SearchHit] | None
    """With the messages that they need; None if they are too many to be shown."""
    note: str
    """Follows the lead's text unless all of them are shown."""


class ContextCandidates(msgspec.Struct, frozen=True, kw_only=True):
    """Everything that a context may include."""

    recent: Sequence[MessageRow]
    """The conversation, oldest first."""
    hits: Sequence[SearchHit]
    """Best first."""
    question_message: MessageRow | None
    """The message that was the search query, if it was one; it is not shown as a memory."""
    memories_max: int
    """How many hits are shown at most."""
    similarity_threshold: float | None
    """Hits below it, or without a vector, are left out; None: none are."""
    sections: Sequence[ListSection] = ()
    """The list sections (date, facts, knowledge, profile, instructions, summaries), in display order."""
    reserve: Sequence[SearchHit] = ()
    """Hits after all of `hits`, best first: included where those do not fit. The response does not list them as left out."""
    guesses: Sequence[Sequence[SearchHit]] = ()
    """Messages that may be unrelated, best first, in groups that are shown whole or not at all. They get only what all else leaves, ..."""
    guess_tokens: int = 0
    """... and only until all memories together have so many tokens."""
    long_answers: Sequence[Sequence[SearchHit]] = ()
    """Such groups around an answer without a limit of length. They may displace memories that fit less well, ..."""
    long_answer_tokens: int = 0
    """... and have so many tokens of their own."""
    completion_tokens: int = 0
    """For undoing the cuts that save little."""
    pleas: Sequence[Sequence[SearchHit]] = ()
    """Groups of messages that get their room before all other memories."""
    expected_pleas: Sequence[MessageRow] = ()
    """Those that are reported if they have no room."""
    companions: Mapping[MessageKey, Sequence[SearchHit]] = {}
    """By the key of a hit or a guess: the messages without which it is not shown."""
    has_hard_limit: bool = False
    """Whether pleas and companions count towards `memories_max`."""
    unrelated: Sequence[SearchHit] = ()
    """Hits that have too little to do with the question to be shown, best first."""
    withheld: Sequence[SearchHit] = ()
    """Hits that a rule of admission keeps out."""
    task: Sequence[MessageRow] = ()
    """The user's last message, or the last consecutive ones, perhaps after the answer that they reply to. In `recent`, or before it."""
    opening: Sequence[MessageRow] = ()
    """The system messages that the session begins with. They are not in `recent`."""
    tool_groups: Sequence[frozenset[int]] = ()
    """Ordinals of messages of `recent` that are shown together or not at all."""
    structure_tokens: Mapping[int, int] = {}
    """What messages cost in addition to their texts, by their ordinals."""
    unpaired: Sequence[MessageRow] = ()
    """Messages that cannot be shown, as their calls or results are missing."""
    time_zone: tzinfo = UTC
    """The user's: days are counted by it."""
    now_ms: int | None = None
    """Messages of the conversation that are of an earlier day get their date."""
    hours_from_ms: int | None = None
    """Memories from then on get their time of day."""
    repeats: Mapping[MessageKey, Repeats] = {}
    """By the keys of their leads, the best first."""
    has_match_limit: bool = False
    """Whether the caller has set `memories_max`, which then holds for the repeats of matches, too."""
    expected: Sequence[MessageKey] = ()
    """Without one of these, a list or a total may be incomplete."""
    period: NamedPeriod | None = None
    """The days of those hits that are there for their time."""
    is_only_about_period: bool = False
    """Whether they count as matches. Otherwise they get only what the matches leave."""

    has_block: bool = False
    """Whether all but the conversation goes into the memory block."""
    has_memory_tool: bool = False
    """Whether memories have references, and look-ups get their results after packing."""

    # A prompt packs its window and its memory one after the other.
    reserved_tokens: int = 0
    """What its other parts have of the budget. Shares are still those of the whole budget."""
    shown: Sequence[MessageRow] = ()
    """The messages of its window, which the memory does not repeat."""
    carried: Sequence[Sequence[SearchHit]] = ()
    """Groups for the requests that the question may follow up on, best first."""
    has_further_matches: bool = False
    """Whether clear hits beyond `memories_max` take all that is free, ..."""
    further_match_tokens: int = 0
    """... and others are added until all memories together have so many tokens."""

    @property
    def guesses_notice(self) -> str:
        """What stands above the memories if some are guesses."""
        return BLOCK_GUESSES_NOTICE if self.has_block else GUESSES_NOTICE

    @property
    def tokens(self) -> int:
        """The length of all texts, which says how long packing takes."""
        repeats = (each.hits or () for each in self.repeats.values())
        hits = chain(self.hits, *self.long_answers, *self.carried, *self.guesses, *repeats)
        return (
            sum([row.tokens for section in self.sections for row in section.rows])
            + sum([message.tokens for message in self.conversation])
            + sum([hit.message.tokens for hit in hits])
        )

    def split_hits(self) -> tuple[list[SearchHit], list[SearchHit]]:
        """Return the matches with what they bring along, and the messages of the period with their answers."""
        hits = [
            hit for hit in (*self.hits, *self.reserve) if passes_similarity_threshold(hit, self.similarity_threshold)
        ]
        start = next((position for position, hit in enumerate(hits) if hit.reason == "time"), len(hits))
        return hits[:start], hits[start:]

    def find_hit(self, key: MessageKey) -> SearchHit | None:
        """Return the hit of a message, among `hits` or in the `reserve`."""
        return next((hit for hit in (*self.hits, *self.reserve) if message_key(hit.message) == key), None)

    def is_opening(self, message: MessageRow) -> bool:
        """Return whether a message is of the `opening`. That is the app's prompt, so it gets no date and no mark of a gap."""
        return bool(self.opening and message.text) and message.ordinal <= self.opening[-1].ordinal

    @property
    def conversation(self) -> Sequence[MessageRow]:
        """All messages that the conversation is made of, in their order."""
        return [*self.opening, *self._earlier_task, *self.recent]

    @property
    def _earlier_task(self) -> Sequence[MessageRow]:
        ordinals = {message.ordinal for message in self.recent}
        return [message for message in self.task if message.ordinal not in ordinals]

    @property
    def turn(self) -> Sequence[MessageRow]:
        """The turn under way, as far as it is in `recent`: the user's last message, and all after it."""
        last = self.task[-1].ordinal if self.task else None
        return self.recent[next((at for at, message in enumerate(self.recent) if message.ordinal == last), 0) :]

    @property
    def conversation_parts(self) -> list[Sequence[MessageRow]]:
        """The recent conversation in parts that are included whole: an exchange, or several if a tool call group spans them."""
        exchanges = split_into_exchanges(self.recent)
        if not self.tool_groups:
            return exchanges
        ends = set(accumulate(map(len, exchanges))).intersection(self.list_cuts(self.recent))
        return [self.recent[start:end] for start, end in pairwise(sorted({0, *ends, len(self.recent)}))]

    def list_cuts(self, messages: Sequence[MessageRow], included: AbstractSet[int] = frozenset()) -> Iterator[int]:
        """Yield each number of the first `messages` that separates no tool call from a result, given the `included` ordinals."""
        groups = {ordinal: group for group in self.tool_groups for ordinal in group}
        awaited: set[int] = set()
        for count, message in enumerate(messages, 1):
            if message.ordinal not in awaited:
                awaited |= groups.get(message.ordinal, frozenset()) - included
            awaited.discard(message.ordinal)
            if not awaited:
                yield count

    @property
    def first_after_gap(self) -> MessageRow | None:
        """The first of `recent`, if messages between the user's last one and this are missing here; else None."""
        earlier = self._earlier_task
        has_gap = self.recent and earlier and earlier[-1] is self.task[-1]
        return self.recent[0] if has_gap and earlier[-1].ordinal < self.recent[0].ordinal - 1 else None


def take_top_hits(hits: Sequence[SearchHit], recent: Sequence[MessageRow], count: int) -> Sequence[SearchHit]:
    """Return the best `count` hits outside the conversation, and those inside it that rank above the next one.

    The conversation is often its own best hit, and must not displace older messages.
    """
    inside = set(map(message_key, recent))
    outside = [position for position, hit in enumerate(hits) if message_key(hit.message) not in inside]
    return hits[: outside[count]] if count < len(outside) else hits


def passes_similarity_threshold(hit: SearchHit, threshold: float | None) -> bool:
    """Return whether a hit passes the threshold; one without a vector never does, and one with an anchor always does."""
    return threshold is None or hit.anchor is not None or (hit.similarity is not None and hit.similarity >= threshold)


def split_into_exchanges(recent: Sequence[MessageRow]) -> list[Sequence[MessageRow]]:
    """Return the conversation in parts that are shown whole: a user message up to the assistant's answer to it."""
    parts: list[Sequence[MessageRow]] = []
    start = 0
    while start < len(recent):
        end = find_exchange_end(recent, start)
        parts.append(recent[start:end])
        start = end
    return parts


def find_exchange_end(messages: Sequence[MessageRow], start: int) -> int:
    """Return the end of the exchange that begins at `start`: after the answer to a user message, else after the message."""
    if not has_user_text(messages[start]):
        return start + 1
    for position in range(start + 1, len(messages)):
        if messages[position].role == "assistant":
            return position + 1
        if has_user_text(messages[position]):
            break
    return start + 1
