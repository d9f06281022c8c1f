"""Packing: which facts, memories and messages go into a context, so that its text never exceeds the budget.

Pure. Facts, summaries and memories are included unchanged, or left out with a reason. So is the conversation, except for what an agent
needs to continue: the user's last message and the newest message are always included; if they do not fit, they are shortened, with a note
of how much is missing. Pieces are added in order of value:

1. core facts, the session's own and then the newest first, with tokens reserved for the user's last message;
2. that message, and the last exchange of the conversation;
3. memories, in a share of what is left, so that a long conversation cannot push them all out;
4. the rest of the conversation, from the newest back;
5. further memories in what is left, including hits in the conversation that did not fit there.

If the client gives a query, memories come before the last exchange, in a larger share. Memories are taken by value and cost, so that one
long answer of an assistant does not keep out five short messages that say more. Hits in the conversation are shown there.

The cost of a line is known exactly before it is chosen, that of the joiners between sections is not. If the text exceeds
the budget, the allocation is repeated with a smaller one.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Literal, NamedTuple

import msgspec
from msgspec.structs import replace

from engram.inference.tokens import TokenCounter
from engram.projections.primary.rows import MessageRow
from engram.recall.context.budget import Choice
from engram.recall.context.budget_fill import choose
from engram.recall.context.find_question import asking
from engram.recall.context.inputs import ContextCandidates, identity, near_enough
from engram.recall.context.items import Piece
from engram.recall.context.render import (
    GAP,
    UNDATED,
    continues,
    conversation_section,
    day_of,
    days_told,
    joined,
    memories_section,
    turn_prefix,
)
from engram.recall.context.sections import ListSection, SectionName
from engram.recall.context.token_costs import Costs
from engram.recall.context.truncation import shorten
from engram.recall.search_types import Hit

Reason = Literal["budget", "threshold", "duplicate", "unpaired"]

ESTIMATE_ERROR_TOKENS = 3
"""An allocation is tried if its estimated cost exceeds the budget by at most this: the joiners of sections can save that much."""


class Omitted(NamedTuple):
    """A piece that is not shown, and why."""

    section: SectionName
    piece: Piece
    reason: Reason


class Packed(msgspec.Struct, frozen=True, kw_only=True):
    """A context that fits its budget."""

    text: str
    tokens: int
    """Exact count of `text`, and of the structure of its messages."""
    background: str
    """The sections before the conversation."""
    listed: Sequence[ListSection]
    """The list sections, with only the included pieces."""
    memories: list[Hit]
    """Oldest first, each followed by its continuations."""
    conversation: list[MessageRow]
    """Oldest first; one that is shortened has the text and the tokens that are shown."""
    left_out_tokens: Mapping[int, int]
    """Tokens cut from each shortened message of the conversation, by its ordinal."""
    gaps: Collection[int]
    """Ordinals of messages of the conversation before which others are left out."""
    days: Mapping[int, str]
    """Dates by ordinal, for the messages of the conversation that begin a day. Empty unless another included message is of a later day
    than the start of the conversation.
    """
    section_tokens: Sequence[int]
    """Of each list section, the memories and the conversation, each with the blank line after it; they add up to `tokens`."""
    omitted: list[Omitted]
    """Every candidate that is not included, once; except for hits of the reserve."""

    @property
    def notes(self) -> Mapping[int, str]:
        """The markers before messages of the conversation, by their ordinals: a gap, a date, or both."""
        days = {ordinal: f"[{day}]" for ordinal, day in self.days.items()}
        return days | {ordinal: f"{GAP} {days.get(ordinal, '')}".rstrip() for ordinal in self.gaps}


def pack(material: ContextCandidates, max_tokens: int, tokens: TokenCounter) -> Packed:
    """Return the context of at most `max_tokens` tokens as `tokens` counts them."""
    costs = Costs(tokens)
    budget = max_tokens + ESTIMATE_ERROR_TOKENS if max_tokens > 0 else 0
    while True:
        choice = choose(material, max_tokens, budget, costs)
        packed = _written(material, choice, costs)
        if packed.tokens <= max_tokens:
            return packed
        assert choice.spent > 0, "no choice, no text"
        budget = min(budget, choice.spent) - (packed.tokens - max_tokens)


class _Spoken(NamedTuple):
    """The conversation as it is shown."""

    messages: list[MessageRow]
    left_out_tokens: Mapping[int, int]
    gaps: Collection[int]


def _written(material: ContextCandidates, choice: Choice, costs: Costs) -> Packed:
    listed = [
        replace(each, rows=[row for row in each.rows if id(row) in shown]) if each.rows else each
        for each in material.listed
        for shown in [choice.listed.get(each.name, {})]
    ]
    wishes = [row for each in listed for row in each.rows if isinstance(row, MessageRow)]
    spoken = _spoken(material, choice, costs)
    heard = {message.ordinal for message in spoken.messages}
    memories, omitted_hits = _memories(material, choice)
    days = _days([*wishes, *(hit.message for hit in memories)], spoken.messages, material.ahead_min)
    sections = (
        *(each.section for each in listed),
        memories_section([hit.message for hit in memories], material.ahead_min, material.times),
        conversation_section(spoken.messages, spoken.gaps, days),
    )
    section_tokens = costs.sections(sections)
    *behind, conversation = [section.written for section in sections]
    background = joined(behind)
    if material.structure_tokens:
        section_tokens[-1] += sum(material.structure_tokens.get(ordinal, 0) for ordinal in heard)
    return Packed(
        text=joined((background, conversation)),
        background=background,
        tokens=sum(section_tokens),
        listed=listed,
        memories=memories,
        conversation=spoken.messages,
        left_out_tokens=spoken.left_out_tokens,
        gaps=spoken.gaps,
        days=days,
        section_tokens=section_tokens,
        omitted=_omitted(material, choice, omitted_hits, heard),
    )


def _omitted(
    material: ContextCandidates, choice: Choice, hits: Sequence[Omitted], heard: Collection[int]
) -> list[Omitted]:
    """Return the omitted pieces, section by section; `included_ordinals` are those of the messages in the conversation."""
    messages = [message for message in material.conversation if message.ordinal not in heard]
    return [
        *(
            Omitted(listed.name, row, "budget")
            for listed in material.listed
            if listed.is_whole and len(shown := choice.listed.get(listed.name, {})) < len(listed.rows)
            for row in listed.rows
            if id(row) not in shown
        ),
        *hits,
        *(Omitted("memories", hit.message, "threshold") for hit in material.unrelated),
        *(Omitted("conversation", message, "budget") for message in messages),
        *(Omitted("conversation", message, "unpaired") for message in material.alone),
    ]


def _days(others: Sequence[MessageRow], spoken: Sequence[MessageRow], ahead_min: int) -> Mapping[int, str]:
    """Return the dates that messages of the conversation need, so that a reader can tell whether they or the `others` are newer."""
    if not spoken:
        return UNDATED
    began = day_of(spoken[0], ahead_min)
    return days_told(spoken, ahead_min) if any(day_of(message, ahead_min) > began for message in others) else UNDATED


def _spoken(material: ContextCandidates, choice: Choice, costs: Costs) -> _Spoken:
    """Return the messages that were chosen, shortened where they have to be."""
    messages: list[MessageRow] = []
    left_out: dict[int, int] = {}
    gaps: set[int] = set()
    behind_gap = material.behind_gap
    follows = True
    for message in material.conversation:
        known = identity(message)
        if known not in choice.turns:
            follows = False
            continue
        if messages and (message is behind_gap or not follows):
            gaps.add(message.ordinal)
        follows = True
        allotted = choice.shortened.get(known)
        if allotted is None:
            messages.append(message)
            continue
        shown = _fitting(message, allotted.given - material.structure_tokens.get(message.ordinal, 0), costs)
        left_out[message.ordinal] = message.tokens - shown.tokens
        messages.append(shown)
    return _Spoken(messages, left_out, gaps)


def _fitting(message: MessageRow, room: int, costs: Costs) -> MessageRow:
    """Return a message shortened so that its line costs at most `tokens_max`."""
    core = asking(message.text) if message.role == "user" else None
    short = shorten(message.text, message.tokens, room - costs.prefix(turn_prefix(message)), costs.text, core)
    return message._replace(text=short.text, tokens=message.tokens - short.left_out_tokens)


def _memories(material: ContextCandidates, choice: Choice) -> tuple[list[Hit], list[Omitted]]:
    """Return the hits that are shown, in the order of the context, and the others with the reason, best first."""
    shown: dict[tuple[int, int], Hit] = {}
    omitted: list[Omitted] = []
    for hit in material.hits:
        known = identity(hit.message)
        if known in choice.memories and known not in shown:
            shown[known] = hit
        elif choice.shows(hit.message):
            omitted.append(Omitted("memories", hit.message, "duplicate"))
        elif not near_enough(hit, material.similarity_threshold):
            omitted.append(Omitted("memories", hit.message, "threshold"))
        else:
            omitted.append(Omitted("memories", hit.message, "budget"))
    for hit in material.reserve:
        known = identity(hit.message)
        if known in choice.memories:
            shown.setdefault(known, hit)
    return list(_in_order(shown, material.ahead_min)), omitted


def _in_order(hits: Mapping[tuple[int, int], Hit], ahead_min: int) -> Iterator[Hit]:
    """Yield hits, which are given by message key, oldest first, each followed by its continuations."""
    waiting = sorted(
        hits.values(), key=lambda hit: (hit.message.when_ms, hit.message.log_index, *identity(hit.message))
    )
    for first in waiting:
        key, ordinal = identity(first.message)
        earlier = hits.get((key, ordinal - 1))
        if earlier is not None and continues(first.message, earlier.message, ahead_min):
            continue
        hit: Hit | None = first
        while hit is not None:
            yield hit
            ordinal += 1
            later = hits.get((key, ordinal))
            hit = later if later is not None and continues(later.message, hit.message, ahead_min) else None
