"""Packing: which facts, memories and messages go into a context, so that its text never exceeds the budget.

Pure. Facts, summaries and memories are included unchanged, or left out with a reason. So is the conversation, except for what an agent
needs to continue: the user's last message and the newest message are always included; if they do not fit, they are shortened, with a note
of how much is missing. Pieces are added in order of value:

1. the session's opening system messages, with tokens reserved for the user's last message;
2. core facts, the session's own and then the newest first, knowledge and the profile, with the same reserve;
3. that message, the last exchange of the conversation, and the rest of the turn under way if it fits;
4. memories, in a share of what is left, so that a long conversation cannot push them all out;
5. the rest of the conversation, from the newest back;
6. further memories in what is left, including hits in the conversation that did not fit there;
7. long answers, whole, also in place of memories that fit less well; and then guesses.

If the client gives a query, memories come before the last exchange, in a larger share. Memories are taken by value and cost, so that one
long answer of an assistant does not keep out five short messages that say more. Hits in the conversation are shown there.

The cost of a line is known exactly before it is chosen, that of the joiners between sections is not. If the text exceeds
the budget, the allocation is repeated with a smaller one.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from datetime import tzinfo
from typing import Final, Literal, NamedTuple

import msgspec
from msgspec.structs import replace

from engram.inference.tokens import TokenCounter
from engram.projections.primary.rows import MessageKey, MessageRow, message_key
from engram.recall.context.layout.find_question import find_question_span
from engram.recall.context.layout.folding import FOLD_RULE
from engram.recall.context.layout.memory_block import (
    SURPLUS_NOTICE,
    MemoryBlock,
    build_memory_block,
    build_notice_block,
)
from engram.recall.context.layout.render import (
    GAP_MARKER,
    LINE_JOINER,
    NO_DATE_LABELS,
    TextSection,
    build_conversation_section,
    build_memories_section,
    format_date,
    format_turn_prefix,
    is_continuation,
    join_sections,
    label_day_changes,
)
from engram.recall.context.layout.response_items import ContextPiece
from engram.recall.context.layout.sections import ListSection, SectionName
from engram.recall.context.layout.token_costs import TokenCosts
from engram.recall.context.layout.truncation import shorten_text
from engram.recall.context.packing.allocation import BudgetAllocation
from engram.recall.context.packing.budget_fill import (
    add_guesses,
    add_long_answers,
    allocate_budget,
    complete_passages,
    extend_sections,
)
from engram.recall.context.packing.candidates import REPORTED_HITS_MAX, ContextCandidates, passes_similarity_threshold
from engram.recall.hits.search_types import SearchHit

OmissionReason = Literal["budget", "threshold", "duplicate", "unpaired", "other_prompt", "private"]

REASONS_BY_RULE: Final[Mapping[str, Literal["other_prompt", "private"]]] = {
    "other_prompt": "other_prompt",
    "private": "private",
    "not_recalled": "private",
    "off_the_record": "private",
    "other_speaker": "private",
    "secret": "private",
}
"""What the other rules of admission withhold is listed only by `explain`."""

ESTIMATE_ERROR_TOKENS = 3
"""An allocation is tried if its estimated cost exceeds the budget by at most this: the joiners of sections can save that much."""


PLACEHOLDER_TOKENS = 12
"""For the turns with which a prompt begins and ends if the user's do not."""


class OmittedPiece(NamedTuple):
    """A piece that is not shown, and why."""

    section: SectionName
    piece: ContextPiece
    reason: OmissionReason

    @property
    def message_key(self) -> MessageKey | None:
        """None if it is no message."""
        return message_key(self.piece) if isinstance(self.piece, MessageRow) else None


class PackedContext(msgspec.Struct, frozen=True, kw_only=True):
    """A context that fits its budget."""

    text: str
    tokens: int
    """Exact count of `text`, and of the structure of its messages."""
    background: str
    """The sections before the conversation."""
    block: MemoryBlock
    """The same in its tags, if the candidates ask for that."""
    sections: Sequence[ListSection]
    """The list sections, with only the included pieces."""
    memories: list[SearchHit]
    """Oldest first, each followed by its continuations."""
    conversation: list[MessageRow]
    """Oldest first; one that is shortened has the text and the tokens that are shown."""
    opening_count: int = 0
    """How many of these are the system messages that the session begins with."""
    left_out_tokens: Mapping[int, int]
    """Tokens cut from each shortened message of the conversation, by its ordinal."""
    gaps: Collection[int]
    """Ordinals of messages of the conversation before which others are left out."""
    days: Mapping[int, str]
    """Dates by ordinal, for the messages of the conversation that begin a day. Empty if all are of today, and no memory is later."""
    section_tokens: Sequence[int]
    """Of each list section, the memories and the conversation, each with the blank line after it; they add up to `tokens`."""
    omitted: list[OmittedPiece]
    """Every candidate that is not included, once; except for hits of the reserve, and guesses."""
    whole_memory: Collection[MessageKey] = ()
    """Those of `memories` that a prompt has because all of their memory fits."""

    @property
    def incomplete_ordinals(self) -> set[int]:
        """Ordinals of the messages of the conversation that are shortened, or left out for lack of room."""
        omitted = (each.piece for each in self.omitted if (each.section, each.reason) == ("conversation", "budget"))
        return {*self.left_out_tokens, *(piece.ordinal for piece in omitted if isinstance(piece, MessageRow))}

    @property
    def whole_wishes(self) -> set[MessageKey]:
        """The messages that the standing instructions show whole."""
        return {key for section in self.sections for key in section.find_whole_messages(section.rows)}

    @property
    def notes(self) -> Mapping[int, str]:
        """The markers before messages of the conversation, by their ordinals: a gap, a date, or both."""
        days = {ordinal: f"[{day}]" for ordinal, day in self.days.items()}
        return days | {ordinal: f"{GAP_MARKER} {days.get(ordinal, '')}".rstrip() for ordinal in self.gaps}


def pack_context(candidates: ContextCandidates, max_tokens: int, tokens: TokenCounter) -> PackedContext:
    """Return the context of at most `max_tokens` tokens as `tokens` counts them."""
    costs = TokenCosts(tokens)
    room = max(max_tokens - candidates.reserved_tokens, 0)
    budget = room + ESTIMATE_ERROR_TOKENS if room else 0
    budget_with_guesses = room - ESTIMATE_ERROR_TOKENS
    while True:
        allocation = add_long_answers(allocate_budget(candidates, max_tokens, budget, costs), budget_with_guesses)
        certain_tokens = allocation.spent
        add_guesses(allocation, budget_with_guesses)
        extend_sections(allocation, budget_with_guesses)
        complete_passages(allocation, budget_with_guesses)
        packed = _render_allocation(candidates, allocation, costs)
        if packed.tokens <= room:
            return packed
        assert allocation.spent > 0, "no choice, no text"
        excess = packed.tokens - room
        if allocation.guesses or allocation.spent > certain_tokens:  # they give way first
            budget_with_guesses = allocation.spent - excess
        else:  # by half at most: the excess may be a memory block, which goes with its last piece
            budget = min(budget, allocation.spent) - min(excess, allocation.spent // 2 + 1)


class _IncludedConversation(NamedTuple):
    """The conversation as it is shown."""

    messages: list[MessageRow]
    left_out_tokens: Mapping[int, int]
    gaps: Collection[int]


def _render_allocation(candidates: ContextCandidates, allocation: BudgetAllocation, costs: TokenCosts) -> PackedContext:
    list_sections = [
        replace(each, rows=[row for row in each.rows if id(row) in row_costs]) if each.rows else each
        for each in candidates.sections
        for row_costs in [allocation.section_costs.get(each.name, {})]
    ]
    instructions = [row for each in list_sections for row in each.rows if isinstance(row, MessageRow)]
    included = _build_conversation(candidates, allocation, costs)
    included_ordinals = {message.ordinal for message in included.messages}
    memories, omitted_hits = _partition_hits(candidates, allocation)
    days = _choose_date_labels([*instructions, *(hit.message for hit in memories)], included.messages, candidates)
    recalled = render_memories(memories, candidates)
    sections = (
        *(each.text_section for each in list_sections),
        recalled,
        build_conversation_section(included.messages, included.gaps, days),
    )
    section_tokens = costs.count_sections(sections)
    *background_texts, conversation = [section.text for section in sections]
    background = join_sections(background_texts)
    if candidates.structure_tokens:
        section_tokens[-1] += sum(candidates.structure_tokens.get(ordinal, 0) for ordinal in included_ordinals)
    block = MemoryBlock()
    notices = _list_notices(allocation) if candidates.has_block else []
    lone_block = _build_lone_notice(notices, allocation) if not background else block
    if candidates.has_block and (background or included.messages or lone_block.text):
        block = build_memory_block(list_sections, recalled, costs, notices) if background else lone_block
        section_tokens[-1] += block.tokens - sum(section_tokens[:-1]) + PLACEHOLDER_TOKENS
    return PackedContext(
        text=join_sections((background, conversation)),
        background=background,
        block=block,
        tokens=sum(section_tokens),
        sections=list_sections,
        memories=memories,
        conversation=included.messages,
        opening_count=sum(map(candidates.is_opening, included.messages)),
        left_out_tokens=included.left_out_tokens,
        gaps=included.gaps,
        days=days,
        section_tokens=section_tokens,
        omitted=_list_omitted_pieces(candidates, allocation, omitted_hits, included_ordinals),
    )


def _list_notices(allocation: BudgetAllocation) -> list[str]:
    candidates = allocation.candidates
    notices = [] if all(map(allocation.includes_key, candidates.expected)) else [SURPLUS_NOTICE]
    return (
        notices if candidates.period is None else [*candidates.period.list_notices(allocation.includes_key), *notices]
    )


def _build_lone_notice(notices: Sequence[str], allocation: BudgetAllocation) -> MemoryBlock:
    """Return a block without lines, if that fits. A misread period may have no messages, and must be named all the same."""
    period = allocation.candidates.period
    if period is None or period.is_shared:
        return MemoryBlock()
    block = build_notice_block(notices, allocation.costs)
    fits = block.tokens + PLACEHOLDER_TOKENS + ESTIMATE_ERROR_TOKENS <= allocation.remaining_tokens
    return block if fits else MemoryBlock()


def render_memories(hits: Sequence[SearchHit], candidates: ContextCandidates) -> TextSection:
    """Return the section of these memories, with a notice if it has guesses."""
    section = build_memories_section(
        [hit.message for hit in hits],
        candidates.time_zone,
        candidates.hours_from_ms,
        has_references=candidates.has_memory_tool,
    )
    if any(hit.reason == "guess" for hit in hits):
        return section._replace(heading=section.heading + LINE_JOINER + candidates.guesses_notice)
    return section


def _list_omitted_pieces(
    candidates: ContextCandidates,
    allocation: BudgetAllocation,
    hits: Sequence[OmittedPiece],
    included_ordinals: Collection[int],
) -> list[OmittedPiece]:
    """Return the omitted pieces, section by section; `included_ordinals` are those of the messages in the conversation."""
    messages = [message for message in candidates.conversation if message.ordinal not in included_ordinals]
    return [
        *(
            OmittedPiece(section.name, row, "budget")
            for section in candidates.sections
            if section.has_whole_texts
            and len(row_costs := allocation.section_costs.get(section.name, {})) < len(section.rows)
            for row in section.rows
            if id(row) not in row_costs
        ),
        *(OmittedPiece(each.name, row, "threshold") for each in candidates.sections for row in each.unrelated_rows),
        *hits,
        *_list_other_omitted_memories(candidates, allocation),
        *(OmittedPiece("conversation", message, "budget") for message in messages),
        *(OmittedPiece("conversation", message, "unpaired") for message in candidates.unpaired),
    ]


def _list_other_omitted_memories(candidates: ContextCandidates, allocation: BudgetAllocation) -> Iterator[OmittedPiece]:
    """Yield what is not shown besides hits: pleas, the first withheld messages of each reason, and unrelated ones."""
    pleas = {message_key(message): message for message in candidates.expected_pleas if not allocation.includes(message)}
    for hit in candidates.hits:
        pleas.pop(message_key(hit.message), None)
    yield from (OmittedPiece("memories", message, "budget") for message in pleas.values())
    for reason in dict.fromkeys(REASONS_BY_RULE.values()):
        withheld = [hit for hit in candidates.withheld if REASONS_BY_RULE.get(hit.rules[-1]) == reason]
        yield from (OmittedPiece("memories", hit.message, reason) for hit in withheld[:REPORTED_HITS_MAX])
    for hit in candidates.unrelated:
        key = message_key(hit.message)
        if key not in allocation.memories and key not in pleas:
            yield OmittedPiece("memories", hit.message, "threshold")


def _choose_date_labels(
    others: Sequence[MessageRow], conversation: Sequence[MessageRow], candidates: ContextCandidates
) -> Mapping[int, str]:
    """Return the dates that messages of the conversation need: a reader must not take them for today's, or for newer than the `others`."""
    conversation = [message for message in conversation if not candidates.is_opening(message)]
    if not conversation:
        return NO_DATE_LABELS
    time_zone = candidates.time_zone
    latest_ms = max(message.when_ms for message in (*others, *conversation))
    last_day = format_date(max(latest_ms, candidates.now_ms or latest_ms), time_zone)
    has_earlier_day = format_date(min(message.when_ms for message in conversation), time_zone) < last_day
    return label_day_changes(conversation, time_zone) if has_earlier_day else NO_DATE_LABELS


def _build_conversation(
    candidates: ContextCandidates, allocation: BudgetAllocation, costs: TokenCosts
) -> _IncludedConversation:
    """Return the messages that were chosen, shortened where they have to be."""
    messages: list[MessageRow] = []
    left_out: dict[int, int] = {}
    gaps: set[int] = set()
    first_after_gap = candidates.first_after_gap
    follows = True
    for message in candidates.conversation:
        key = message_key(message)
        if key not in allocation.turns:
            follows = False
            continue
        if messages and (message is first_after_gap or not follows) and not candidates.is_opening(messages[-1]):
            gaps.add(message.ordinal)
        follows = True
        allowance = allocation.shortened.get(key)
        if allowance is None:
            messages.append(message)
            continue
        shortened = _shorten_to_fit(
            message, allowance.granted - candidates.structure_tokens.get(message.ordinal, 0), costs
        )
        left_out[message.ordinal] = message.tokens - shortened.tokens
        messages.append(shortened)
    return _IncludedConversation(messages, left_out, gaps)


def _shorten_to_fit(message: MessageRow, tokens_max: int, costs: TokenCosts) -> MessageRow:
    """Return a message shortened so that its line costs at most `tokens_max`."""
    question_span = find_question_span(message.text) if message.role == "user" else None
    short = shorten_text(
        message.text,
        message.tokens,
        tokens_max - costs.count_prefix(format_turn_prefix(message)),
        costs.count_text,
        question_span,
    )
    return message._replace(text=short.text, tokens=message.tokens - short.left_out_tokens)


def _partition_hits(
    candidates: ContextCandidates, allocation: BudgetAllocation
) -> tuple[list[SearchHit], list[OmittedPiece]]:
    """Return the hits that are shown, in the order of the context, and the others with the reason, best first."""
    included = allocation.guesses | allocation.companions
    omitted: list[OmittedPiece] = []
    for hit in candidates.hits:
        key = message_key(hit.message)
        if key in allocation.guesses or key in allocation.companions:
            continue
        if key in allocation.memories and key not in included:
            included[key] = hit
        elif allocation.includes(hit.message):
            omitted.append(OmittedPiece("memories", hit.message, "duplicate"))
        elif not passes_similarity_threshold(hit, candidates.similarity_threshold):
            omitted.append(OmittedPiece("memories", hit.message, "threshold"))
        else:
            omitted.append(OmittedPiece("memories", hit.message, "budget"))
    for hit in candidates.reserve:
        key = message_key(hit.message)
        if key in allocation.memories:
            included.setdefault(key, hit)
    included |= {
        key: replace(included[key], message=allocation.memories[key], left_out_tokens=None)
        for key in allocation.completed
    }
    included |= {key: _add_fold_note(included[key], allocation) for key in candidates.repeats if key in included}
    return list(order_chronologically(included, candidates.time_zone)), omitted


def _add_fold_note(hit: SearchHit, allocation: BudgetAllocation) -> SearchHit:
    note = allocation.get_fold_note(message_key(hit.message))
    if not note:
        return hit
    text = hit.message.text + note
    message = hit.message._replace(text=text, tokens=allocation.costs.count(text))
    return replace(hit, message=message, rules=(*hit.rules, FOLD_RULE))


def order_chronologically(hits: Mapping[MessageKey, SearchHit], time_zone: tzinfo) -> Iterator[SearchHit]:
    """Yield hits, which are given by message key, oldest first, each followed by its continuations."""
    oldest_first = sorted(
        hits.values(), key=lambda hit: (hit.message.when_ms, hit.message.log_index, *message_key(hit.message))
    )
    for first in oldest_first:
        key, ordinal = message_key(first.message)
        earlier = hits.get((key, ordinal - 1))
        if earlier is not None and is_continuation(first.message, earlier.message, time_zone):
            continue
        hit: SearchHit | None = first
        while hit is not None:
            yield hit
            ordinal += 1
            later = hits.get((key, ordinal))
            hit = later if later is not None and is_continuation(later.message, hit.message, time_zone) else None
