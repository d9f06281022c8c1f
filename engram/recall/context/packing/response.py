"""The response to a context request: its text, the source of each piece, and what was left out. Pure."""

from collections.abc import Iterator, Mapping, Sequence
from itertools import chain
from operator import attrgetter
from typing import Annotated, Any, Final, Literal

import msgspec
from msgspec import Meta, Struct

from engram.events import Role
from engram.inference.tokens import TokenCounter
from engram.projections.primary.rows import MessageKey, MessageRow, message_key
from engram.recall.context.layout.render import (
    format_memory_prefix,
    format_timestamp,
)
from engram.recall.context.layout.response_items import ContextPiece, Item, build_message_item
from engram.recall.context.layout.sections import ListSection, SectionName
from engram.recall.context.layout.token_costs import TokenCosts
from engram.recall.context.packing.candidates import ContextCandidates, passes_similarity_threshold
from engram.recall.context.packing.packing import (
    REASONS_BY_RULE,
    OmissionReason,
    OmittedPiece,
    PackedContext,
    render_memories,
)
from engram.recall.context.short_term import ShortTermStore
from engram.recall.hits.search_types import SearchHit
from engram.recall.ranking.candidates import RecallReason
from engram.recall.ranking.explanation import HitExplained, ScopeExplained

ContextFormat = Literal["text", "block"]

CandidateOutcome = Literal[
    "memory",
    "conversation",
    "asked",
    "repeats",
    "threshold",
    "unrelated",
    "top_k",
    "budget",
    "other_prompt",
    "private",
    "withheld",
]


MASKING_RULES: Final = frozenset({"secret", "code"})

EXCERPT_CHARACTERS: Final = 300
"""Length of the excerpt that `explain` shows of a piece: enough to recognize it."""


class MessageReference(Struct, frozen=True, kw_only=True):
    """A message of some session."""

    id: Annotated[str, Meta(description="the message's id")]
    session_id: Annotated[str, Meta(description="its session")]


class CandidateExplained(Struct, frozen=True, kw_only=True):
    """A message that the search offered as a memory."""

    id: Annotated[str, Meta(description="the message's id")]
    session_id: Annotated[str, Meta(description="its session")]
    role: Annotated[Role | None, Meta(description="who wrote it")] = None
    timestamp: Annotated[str, Meta(description="when it was said")] | None = None
    index: Annotated[int, Meta(description="the log index at which it was written")] | None = None
    excerpt: Annotated[str, Meta(description="its first 300 characters")] = ""
    outcome: Annotated[
        CandidateOutcome,
        Meta(
            description="`memory`: shown as one; `conversation`: the conversation shows it; `asked`: it is the question; "
            "`repeats`: the standing instructions show it; `threshold`: too dissimilar; `unrelated`: it has nothing to do with the question (`fit`); `top_k`: there are as many memories "
            "as asked for; `budget`: it did not fit; `other_prompt`: it is another session's system prompt, and this one has its own; "
            "`private`: it is marked so, is off the record, or has a secret that cannot be masked; `withheld`: see `rules`"
        ),
    ]
    reason: Annotated[
        RecallReason,
        Meta(
            description="why it was offered. `match`: it matches the question; `request`, `answer`, `follow_up`: it is what led to "
            "`anchor`, a result of it, or the user's next message; `ending`: its conversation ended with it; `later`: the user said it after `anchor`, and it resembles that; "
            "`time`: it is of the time that the question names; `previous_conversation`: it is the end of the user's previous one; "
            "`carried`: it matched the request that the question may follow up on; "
            "`guess`: it may be unrelated, but the budget had room; `plea`: it may ask not to bring up a subject, or is what such a request refers to; `private`: see `outcome`"
        ),
    ] = "match"
    anchor: Annotated[MessageReference | None, Meta(description="the message that brings it along")] = None
    tokens: Annotated[int, Meta(ge=0, description="what it costs as a memory, its line included")]
    tokens_left: Annotated[int, Meta(ge=0, description="of the budget, when all was packed")]
    score: Annotated[float, Meta(description="its score in the search")]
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
    search: Annotated[HitExplained | None, Meta(description="the reasons for its rank in the search")]
    rules: Annotated[list[str], Meta(description="the rules that withheld it, or changed its text")] = []
    name: Annotated[str, Meta(description="its speaker, if it has a name")] | None = None
    shared_by: Annotated[str, Meta(description="the user of `shared` whose memory it is from")] | None = None


class MessagesWithoutText(Struct, frozen=True, kw_only=True):
    """Messages that were stored without words, such as a picture, or a sound without its transcript. No search finds them."""

    count: Annotated[int, Meta(ge=1, description="how many there are; tool calls and their results do not count")]
    latest: Annotated[list[MessageReference], Meta(description="up to ten of them, of the sessions that changed last")]


class ContextExplained(Struct, frozen=True, kw_only=True):
    """How a context came about."""

    query: Annotated[str, Meta(description="the query that memories are searched by; null: there is none")] | None
    candidates: Annotated[list[CandidateExplained], Meta(description="best first; those of shared memories come last")]
    search: Annotated[
        ScopeExplained | None,
        Meta(description="what was searched; null if there was no query, or no room for memories"),
    ]
    took_ms: Annotated[
        dict[str, float], Meta(description="milliseconds to `read` the session, to `search` and to `pack`")
    ]
    vectors: Annotated[
        dict[str, Sequence[str]], Meta(description="the models whose vectors ranked the `messages` and the `files`")
    ] = {}
    stores: Annotated[
        dict[str, ShortTermStore],
        Meta(
            description="where the `conversation` and the `facts` were read: in Redis, or in the node's primary store"
        ),
    ] = {}
    shared_without_memory: Annotated[
        Sequence[str],
        Meta(description="the names in `shared` that have nothing for this prompt to read: perhaps misspelt"),
    ] = ()
    without_text: Annotated[
        MessagesWithoutText | None,
        Meta(description="those of the conversation, and of the user's other sessions that were searched"),
    ] = None


def explain_candidates(
    candidates: ContextCandidates, packed: PackedContext, tokens_left: int, tokens: TokenCounter
) -> list[CandidateExplained]:
    """Return the outcome of each hit of `candidates`; packing left `tokens_left` of the budget unused."""
    costs = TokenCosts(tokens)
    messages = [hit.message for hit in packed.memories]
    prefixes = {
        message_key(message): prefix
        for message, (prefix, _) in zip(
            messages,
            render_memories(packed.memories, candidates).lines,
            strict=True,
        )
    }
    return [
        CandidateExplained(
            id=hit.message.message_id,
            session_id=hit.session.session_id,
            role=hit.message.role,
            name=hit.message.name,
            shared_by=hit.message.shared_by,
            timestamp=format_timestamp(hit.message.when_ms),
            index=hit.message.log_index,
            excerpt=hit.message.text[:EXCERPT_CHARACTERS],
            outcome=outcome,
            rules=list(hit.rules),
            reason=hit.reason,
            anchor=None if hit.reason == "guess" else _build_anchor_reference(candidates, hit.anchor),
            tokens=hit.message.tokens
            + costs.count_prefix(
                prefixes.get(
                    message_key(hit.message),
                    format_memory_prefix(hit.message, candidates.time_zone),
                )
            ),
            tokens_left=tokens_left,
            score=hit.score,
            fit=None if hit.fit is None else round(hit.fit, 3),
            search=hit.explained,
        )
        for hit, outcome in _classify_hit_outcomes(candidates, packed)
    ]


def _build_anchor_reference(candidates: ContextCandidates, key: MessageKey | None) -> MessageReference | None:
    hit = None if key is None else candidates.find_hit(key)
    return None if hit is None else MessageReference(id=hit.message.message_id, session_id=hit.session.session_id)


def _classify_hit_outcomes(
    candidates: ContextCandidates, packed: PackedContext
) -> Iterator[tuple[SearchHit, CandidateOutcome]]:
    shown = {message_key(hit.message): hit for hit in packed.memories}
    guessed = {key for key, hit in shown.items() if hit.reason == "guess"}
    memories = shown.keys() - guessed
    conversation_keys = {message_key(message) for message in packed.conversation}
    wish_keys = packed.whole_wishes
    question_key = None if candidates.question_message is None else message_key(candidates.question_message)
    in_reserve = [hit for hit in candidates.reserve if message_key(hit.message) in memories]
    # A hit of the reserve is shown only where another one did not fit: then the budget was the limit, not `top_k`.
    is_full = len(memories) >= candidates.memories_max and not in_reserve
    for hit in (*candidates.hits, *in_reserve):
        key = message_key(hit.message)
        reasons: tuple[tuple[bool, CandidateOutcome], ...] = (
            (key in memories, "memory"),
            (key in conversation_keys, "conversation"),
            (key == question_key, "asked"),
            (key in wish_keys, "repeats"),
            (not passes_similarity_threshold(hit, candidates.similarity_threshold), "threshold"),
            (is_full, "top_k"),
        )
        if key not in guessed:
            yield shown.get(key, hit), next((outcome for applies, outcome in reasons if applies), "budget")
    guesses = dict.fromkeys(message_key(hit.message) for hit in chain(*candidates.long_answers, *candidates.guesses))
    yield from ((shown[key], "memory") for key in guesses if key in guessed)
    matches = {message_key(hit.message) for hit in (*candidates.hits, *in_reserve)}
    listed = (matches - guessed) | guessed.intersection(guesses)
    yield from ((hit, "memory") for key, hit in shown.items() if key not in listed)
    for hit in candidates.withheld:
        if message_key(hit.message) not in shown:
            yield hit, REASONS_BY_RULE.get(hit.rules[-1]) or "withheld"
    yield from ((hit, "unrelated") for hit in candidates.unrelated if message_key(hit.message) not in shown)


class Part(msgspec.Struct, frozen=True, kw_only=True):
    """A section of the text. `tokens` counts it within the text; all of them add up to the context's."""

    name: Annotated[SectionName, Meta(description="which section it is")]
    tokens: Annotated[int, Meta(description="its share of the context's tokens")]
    items: Annotated[list[Item], Meta(description="what it shows")]


class LeftOut(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A piece that is not shown."""

    id: Annotated[str, Meta(description="the id of the message, fact, statement, note, summary or passage")]
    section: Annotated[SectionName, Meta(description="the section that it would be in")]
    tokens: Annotated[int, Meta(description="the length of its text in cl100k_base tokens")]
    reason: Annotated[
        OmissionReason,
        Meta(
            description="`budget`: it did not fit; `threshold`: too dissimilar or unrelated; `duplicate`: it is "
            "shown already; `unpaired`: a tool call without its results, or the reverse; "
            "`other_prompt`: it is another session's system prompt, and this one has its own; "
            "`private`: it is marked so, is off the record, or has a secret that cannot be masked"
        ),
    ]
    index: Annotated[int, Meta(description="with `explain`: log index that it is known from")] | None = None
    excerpt: Annotated[str, Meta(description="with `explain`: its first 300 characters")] | None = None
    name: Annotated[str, Meta(description="with `explain`, of a message: the speaker")] | None = None
    shared_by: Annotated[str, Meta(description="the user of `shared` whose memory it is from")] | None = None


class LookUpView(msgspec.Struct, frozen=True, kw_only=True):
    """A call of `search_memory` in a prompt, and its result, which is not stored."""

    message_id: Annotated[str, Meta(description="the reply that has the call")]
    call_id: Annotated[str, Meta(description="the call's id")]
    arguments: Annotated[dict[str, Any], Meta(description="as the model sent them; broken JSON is under `input`")]
    result: Annotated[str, Meta(description="the text that the model gets")]
    tokens: Annotated[int, Meta(description="its share of the conversation's tokens; 0 for a short notice")]
    items: Annotated[list[Item], Meta(description="the passages and messages in it")]


class Context(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A context. The budget applies to `context`; a prompt's `arguments` have the same content in the format of a model's API.

    The last user message and the newest message are always included. If one of them does not fit, its beginning and end are
    shown, and a question in the middle of a pasted log, with `[… 12 345 tokens left out …]` for the rest. A long memory is cut
    to the passage that matches, with `[…]`. Everything else is included whole, or listed in `omitted`.
    `[… messages left out …]` marks a gap in the conversation, and `[called book_table({"seats":4})]` a tool call, with the
    first 200 characters of its arguments.

    Memories are in chronological order, with their dates. Consecutive ones of a session and day share a date. If its repeats
    do not fit, one ends with `(one of 40 similar messages from ...)`. If the conversation began on an earlier day than `now` or
    than a memory, its first message of each day has a date, too. Further lines of a stored text are indented by four
    spaces, and engram's own lines by less, so that no text can forge a heading, a fact or another speaker's message. Indented
    lines right below a heading say that the section has guesses, or what is not shown of a file.
    """

    context: Annotated[str, Meta(description="the text for the prompt")]
    tokens: Annotated[int, Meta(description="its length in cl100k_base tokens; never more than `max_tokens`")]
    max_tokens: Annotated[int, Meta(description="the budget of the request")]
    sections: Annotated[
        list[Part],
        Meta(
            description="the sections of the text, in its order, with the source of each item. Find one by its `name`, "
            "not by its position, which varies"
        ),
    ]
    omitted: Annotated[
        list[LeftOut],
        Meta(
            description="what was considered but left out, up to ten each of `private` and `other_prompt`; "
            "with `explain` also the ten best unrelated messages, as `threshold`"
        ),
    ]
    index: Annotated[int, Meta(description="the log index that the context was read at")]
    arguments: Annotated[dict[str, Any], Meta(description="of a prompt: those of the provider's call")] | None = None
    look_ups: Annotated[list[LookUpView], Meta(description="with `memory_tool`: those in the prompt")] | None = None
    degraded: Annotated[
        bool,
        Meta(
            description="true: matches may be missing, because the embedder was unavailable and only words and times were compared, "
            "because a part of a wide scope could not be searched, because files were not indexed yet, or because a "
            "text could not be analysed"
        ),
    ] = False
    explain: Annotated[ContextExplained | None, Meta(description="with `explain`: how the memories were chosen")] = None


def build_context_response(
    packed: PackedContext,
    session_id: str,
    max_tokens: int,
    index: int,
    *,
    degraded: bool,
    context_format: ContextFormat,
) -> Context:
    """Build the response; `session_id` is that of the conversation, or empty."""
    background = packed.block.text if context_format == "block" else packed.background
    return Context(
        context=background + packed.text.removeprefix(packed.background),
        tokens=packed.tokens,
        max_tokens=max_tokens,
        sections=_build_response_sections(packed, session_id),
        omitted=_list_left_out(packed),
        index=index,
        degraded=degraded,
    )


def _build_response_sections(packed: PackedContext, session_id: str) -> list[Part]:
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
                items=[_build_piece_item(section, row, session_id) for row in section.rows],
            )
            for section, tokens in zip(packed.sections, section_tokens, strict=True)
            if section.rows or section.name in required_sections
        ),
        Part(name="memories", tokens=memories, items=_build_memory_items(packed)),
        Part(name="conversation", tokens=conversation, items=conversation_items),
    ]


def _build_memory_items(packed: PackedContext) -> list[Item]:
    return [
        msgspec.structs.replace(item, in_whole_memory=True) if message_key(hit.message) in packed.whole_memory else item
        for hit, item in zip(packed.memories, map(build_memory_item, packed.memories), strict=True)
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
        _explain_left_out(left_out, each.piece) for left_out, each in zip(context.omitted, packed.omitted, strict=True)
    ]
    return msgspec.structs.replace(context, sections=sections, omitted=omitted)


def _explain_left_out(left_out: LeftOut, piece: ContextPiece) -> LeftOut:
    name = piece.name if isinstance(piece, MessageRow) else None
    return msgspec.structs.replace(left_out, index=piece.log_index, excerpt=piece.text[:EXCERPT_CHARACTERS], name=name)


def _build_piece_item(section: ListSection, row: ContextPiece, session_id: str) -> Item:
    item = section.build_item(row, section.session_ids.get(row.log_index, session_id))
    if owner := section.shared_owners.get(row.log_index):
        item = msgspec.structs.replace(item, shared_by=owner)
    if any(row is each for each in section.masked_rows):
        return msgspec.structs.replace(item, tokens=row.tokens, masked=True)
    return item


def build_memory_item(hit: SearchHit) -> Item:
    """Return the item of a recalled message."""
    item = build_message_item(
        hit.message,
        hit.session.session_id,
        hit.left_out_tokens,
        hit.score,
        hit.similarity,
        is_guess=hit.reason in {"guess", "plea", "carried"},  # a program that erases what it finds must spare these
    )
    return item if MASKING_RULES.isdisjoint(hit.rules) else msgspec.structs.replace(item, masked=True)


def _list_left_out(packed: PackedContext) -> list[LeftOut]:
    sections = {section.name: section for section in packed.sections}
    return [_build_left_out(each, sections.get(each.section)) for each in packed.omitted]


def _build_left_out(omitted: OmittedPiece, section: ListSection | None) -> LeftOut:
    name, piece, reason = omitted
    if section is None:
        piece_id, owner = _get_id_and_owner(piece)
    else:
        piece_id, owner = section.get_id(piece), section.shared_owners.get(piece.log_index)
    return LeftOut(id=piece_id, section=name, tokens=piece.tokens, reason=reason, shared_by=owner)


_get_id_and_owner: Final = attrgetter("message_id", "shared_by")
