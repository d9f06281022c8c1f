"""The response to a context request: its text, the source of each piece, and what was left out. Pure."""

from collections.abc import Iterator, Mapping, Sequence
from operator import attrgetter
from typing import Annotated, Final, Literal, assert_never

import msgspec
from msgspec import Meta, Struct

from engram.events import Role
from engram.inference.tokens import TokenCounter
from engram.recall.context.candidates import ContextCandidates, passes_similarity_threshold
from engram.recall.context.chat_messages import Turn, build_anthropic_messages, build_openai_messages
from engram.recall.context.packing import OmissionReason, PackedContext
from engram.recall.context.render import build_memories_section, format_memory_prefix, format_timestamp
from engram.recall.context.response_items import ContextPiece, Item, build_message_item
from engram.recall.context.sections import SectionName
from engram.recall.context.token_costs import TokenCosts
from engram.recall.ranking.candidates import RecallReason
from engram.recall.ranking.explanation import HitExplained, ScopeExplained
from engram.recall.search_types import SearchHit

ContextFormat = Literal["text", "openai", "anthropic"]

CandidateOutcome = Literal["memory", "conversation", "asked", "repeats", "threshold", "unrelated", "top_k", "budget"]


EXCERPT_CHARACTERS: Final = 300
"""Length of the excerpt that `explain` shows of a piece: enough to recognize it."""


class MessageReference(Struct, frozen=True, kw_only=True):
    """A message of some session."""

    id: str
    session_id: str


class CandidateExplained(Struct, frozen=True, kw_only=True):
    """A message that the search offered as a memory."""

    id: str
    session_id: str
    role: Role | None = None
    timestamp: str | None = None
    index: int | None = None
    excerpt: Annotated[str, Meta(description="its first 300 characters")] = ""
    outcome: Annotated[
        CandidateOutcome,
        Meta(
            description="`memory`: shown as one; `conversation`: the conversation shows it; `asked`: it is the question; "
            "`repeats`: a shown message says the same; `threshold`: too dissimilar; `unrelated`: it has nothing to do with the question (`fit`); `top_k`: there are as many memories "
            "as asked for; `budget`: it did not fit"
        ),
    ]
    reason: Annotated[
        RecallReason,
        Meta(
            description="why it was offered. `match`: it matches the question; `request`, `answer`, `follow_up`: it is what led to "
            "`anchor`, a result of it, or the user's next message; `ending`: its conversation ended with it; `later`: the user said it after `anchor`, and it resembles that; "
            "`time`: it is of the time that the question names; `previous_conversation`: it is the end of the user's previous one"
        ),
    ] = "match"
    anchor: Annotated[MessageReference, Meta(description="the message that brings it along")] | None = None
    tokens: Annotated[int, Meta(ge=0, description="what it costs as a memory, its line included")]
    tokens_left: Annotated[int, Meta(ge=0, description="of the budget, when all was packed")]
    score: float
    fit: (
        Annotated[
            float,
            Meta(
                description="how much it has to do with the question, by meaning and by the rare words that both have: below 1 hardly "
                "anything, above 3 surely something; null if it was not among the best hits"
            ),
        ]
        | None
    ) = None
    search: HitExplained | None


class ContextExplained(Struct, frozen=True, kw_only=True):
    """How a context came about."""

    query: Annotated[str, Meta(description="the query that memories are searched by; null: there is none")] | None
    candidates: Annotated[list[CandidateExplained], Meta(description="best first")]
    search: (
        Annotated[ScopeExplained, Meta(description="null when there was nothing to search for, or no room for it")]
        | None
    )
    took_ms: Annotated[dict[str, float], Meta(description="`read` of the session, `search`, `pack`")]


def explain_candidates(
    candidates: ContextCandidates, packed: PackedContext, tokens_left: int, tokens: TokenCounter
) -> list[CandidateExplained]:
    """Return the outcome of each hit of `candidates`; packing left `tokens_left` of the budget unused."""
    costs = TokenCosts(tokens)
    messages = [hit.message for hit in packed.memories]
    prefixes = {
        (message.session_key, message.ordinal): prefix
        for message, (prefix, _) in zip(
            messages, build_memories_section(messages, candidates.utc_offset_min).lines, strict=True
        )
    }
    return [
        CandidateExplained(
            id=hit.message.message_id,
            session_id=hit.session.session_id,
            role=hit.message.role,
            timestamp=format_timestamp(hit.message.when_ms),
            index=hit.message.log_index,
            excerpt=hit.message.text[:EXCERPT_CHARACTERS],
            outcome=outcome,
            reason=hit.reason,
            anchor=_build_anchor_reference(candidates, hit.anchor),
            tokens=hit.message.tokens
            + costs.count_prefix(
                prefixes.get(
                    (hit.message.session_key, hit.message.ordinal),
                    format_memory_prefix(hit.message, candidates.utc_offset_min),
                )
            ),
            tokens_left=tokens_left,
            score=hit.score,
            fit=None if hit.fit is None else round(hit.fit, 3),
            search=hit.explained,
        )
        for hit, outcome in _classify_hit_outcomes(candidates, packed)
    ]


def _build_anchor_reference(candidates: ContextCandidates, key: tuple[int, int] | None) -> MessageReference | None:
    hit = None if key is None else candidates.find_hit(key)
    return None if hit is None else MessageReference(id=hit.message.message_id, session_id=hit.session.session_id)


def _classify_hit_outcomes(
    candidates: ContextCandidates, packed: PackedContext
) -> Iterator[tuple[SearchHit, CandidateOutcome]]:
    memories = {(hit.message.session_key, hit.message.ordinal) for hit in packed.memories}
    conversation_keys = {(message.session_key, message.ordinal) for message in packed.conversation}
    included_texts = {hit.message.text.strip() for hit in packed.memories}
    included_texts.update(message.text.strip() for message in packed.conversation)
    question_text = None if candidates.question_message is None else candidates.question_message.text.strip()
    in_reserve = [hit for hit in candidates.reserve if (hit.message.session_key, hit.message.ordinal) in memories]
    # A hit of the reserve is shown only where another one did not fit: then the budget was the limit, not `top_k`.
    is_full = len(packed.memories) >= candidates.memories_max and not in_reserve
    for hit in (*candidates.hits, *in_reserve):
        key, text = (hit.message.session_key, hit.message.ordinal), hit.message.text.strip()
        reasons: tuple[tuple[bool, CandidateOutcome], ...] = (
            (key in memories, "memory"),
            (key in conversation_keys, "conversation"),
            (text == question_text, "asked"),
            (text in included_texts, "repeats"),
            (not passes_similarity_threshold(hit, candidates.similarity_threshold), "threshold"),
            (is_full, "top_k"),
        )
        yield hit, next((outcome for applies, outcome in reasons if applies), "budget")
    for hit in candidates.unrelated:
        yield hit, "unrelated"


class Part(msgspec.Struct, frozen=True, kw_only=True):
    """A section of the text. `tokens` counts it within the text; all of them add up to the context's."""

    name: SectionName
    tokens: int
    items: list[Item]


class LeftOut(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A piece that is not shown."""

    id: str
    section: SectionName
    tokens: int
    reason: OmissionReason
    index: Annotated[int, Meta(description="with `explain`: log index that it is known from")] | None = None
    excerpt: Annotated[str, Meta(description="with `explain`: its first 300 characters")] | None = None


class Context(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A context. The budget applies to `context`; `system` and `messages` have the same content in the format of a model's API."""

    context: str
    tokens: int
    max_tokens: int
    sections: list[Part]
    omitted: list[LeftOut]
    index: int
    system: str | None = None
    """With `format=anthropic`: the system prompt."""
    messages: list[Turn] | None = None
    degraded: bool = False
    """No vectors could be used: words and time alone decided."""
    explain: ContextExplained | None = None


def build_context_response(
    packed: PackedContext,
    session_id: str,
    max_tokens: int,
    index: int,
    *,
    degraded: bool,
    context_format: ContextFormat,
    session_ids_by_index: Mapping[int, str] = {},
) -> Context:
    """Build the response. `session_ids_by_index` has the session ids of facts and instructions of other sessions, by their log index."""
    system, messages = _build_chat_messages(packed, context_format)
    return Context(
        context=packed.text,
        tokens=packed.tokens,
        max_tokens=max_tokens,
        sections=_build_response_sections(packed, session_id, session_ids_by_index),
        omitted=_list_left_out(packed),
        index=index,
        system=system,
        messages=messages,
        degraded=degraded,
    )


def _build_response_sections(
    packed: PackedContext, session_id: str, session_ids_by_index: Mapping[int, str]
) -> list[Part]:
    """Return the sections with their pieces. A listed section with nothing shown or left out is omitted, except core memory."""
    left_out = packed.left_out_tokens
    conversation_items = [
        build_message_item(message, session_id, left_out.get(message.ordinal)) for message in packed.conversation
    ]
    *section_tokens, memories, conversation = packed.section_tokens
    required_sections = {"core", *(omitted.section for omitted in packed.omitted)}
    return [
        *(
            Part(
                name=section.name,
                tokens=tokens,
                items=[
                    section.build_item(row, session_ids_by_index.get(row.log_index, session_id)) for row in section.rows
                ],
            )
            for section, tokens in zip(packed.sections, section_tokens, strict=True)
            if section.rows or section.name in required_sections
        ),
        Part(name="memories", tokens=memories, items=list(map(_build_memory_item, packed.memories))),
        Part(name="conversation", tokens=conversation, items=conversation_items),
    ]


def add_excerpts(context: Context, packed: PackedContext, characters_max: int | None = EXCERPT_CHARACTERS) -> Context:
    """Return the response with an excerpt of each piece, for `explain`; with None, the whole text of those that are shown."""
    pieces: Mapping[SectionName, Sequence[ContextPiece]] = {
        **{section.name: section.rows for section in packed.sections},
        "memories": [hit.message for hit in packed.memories],
        "conversation": packed.conversation,
    }
    sections = [
        msgspec.structs.replace(
            part,
            items=[
                msgspec.structs.replace(item, excerpt=piece.text[:characters_max])
                for item, piece in zip(part.items, pieces[part.name], strict=True)
            ],
        )
        for part in context.sections
    ]
    omitted = [
        msgspec.structs.replace(left_out, index=each.piece.log_index, excerpt=each.piece.text[:EXCERPT_CHARACTERS])
        for left_out, each in zip(context.omitted, packed.omitted, strict=True)
    ]
    return msgspec.structs.replace(context, sections=sections, omitted=omitted)


def _build_chat_messages(packed: PackedContext, context_format: ContextFormat) -> tuple[str | None, list[Turn] | None]:
    if context_format == "text":
        return None, None
    system = packed.background
    match context_format:
        case "openai":
            return None, build_openai_messages(system, packed.conversation, packed.notes, packed.left_out_tokens)
        case "anthropic":
            return system, build_anthropic_messages(packed.conversation, packed.notes, packed.left_out_tokens)
        case _:
            assert_never(context_format)


def _build_memory_item(hit: SearchHit) -> Item:
    return build_message_item(hit.message, hit.session.session_id, hit.left_out_tokens, hit.score, hit.similarity)


def _list_left_out(packed: PackedContext) -> list[LeftOut]:
    id_getters = {list_section.name: list_section.get_id for list_section in packed.sections}
    return [
        LeftOut(id=id_getters.get(section, _message_id)(piece), section=section, tokens=piece.tokens, reason=reason)
        for section, piece, reason in packed.omitted
    ]


_message_id: Final = attrgetter("message_id")
