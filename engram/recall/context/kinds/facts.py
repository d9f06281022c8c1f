"""Pinned facts in a context: merging those of other sessions, ranking them by the question if there are too many, and their section."""

from collections.abc import Mapping, Sequence
from itertools import chain, zip_longest
from operator import attrgetter
from typing import Final, NamedTuple

from msgspec.structs import replace

from engram.projections.primary.rows import FactRow, SessionRow
from engram.recall.context.inputs import ContextInputs, ContextReads
from engram.recall.context.kinds.line_ranking import LineRanker
from engram.recall.context.layout.render import CORE_HEADING, format_timestamp
from engram.recall.context.layout.response_items import Item
from engram.recall.context.layout.sections import ListSection
from engram.recall.context.packing.budget_fill import FACTS_SHARE
from engram.session_ids import is_client_session

FACTS_MAX: Final = 1_000
"""Facts that are considered, the newest first: more do not fit into any context that a model reads."""

SHARED_FACTS_SHARE: Final = 1 / 4
"""Of the budget: the ceiling for the facts of all shared memories."""

SHARED_PREFIX_TOKENS: Final = 6


class CrossSessionFacts(NamedTuple):
    """Facts of several sessions of one owner."""

    facts: Sequence[FactRow] = ()
    """In order of pinning; of facts with the same text only the newest."""
    session_ids: Mapping[int, str] = {}
    """Session ids by the facts' log index: a log entry belongs to one session. Empty for facts of the user, which are in none."""


NO_OTHER_FACTS: Final = CrossSessionFacts()


async def read_facts_section(_reads: ContextReads, inputs: ContextInputs) -> ListSection:
    """Return the facts of the conversation's session and those of the user's sessions that apply to it, or the shared ones."""
    request, sources = inputs.request, inputs.sources
    if sources.shared:
        return _build_shared_section(inputs)
    others = _merge_cross_session_facts(sources.user_sessions, sources.user_facts, inputs)
    return build_facts_section(sources.facts, others, inputs.question_text, request.max_tokens)


def _build_shared_section(inputs: ContextInputs) -> ListSection:
    """The owners take turns, so that one with many facts does not push out another."""
    by_owner = {
        user_id: _merge_cross_session_facts(memory.sessions, memory.facts, inputs)
        for user_id, memory in inputs.sources.shared.items()
    }
    rankings = [
        dict.fromkeys([*rank_facts_by_question(each.facts, inputs.question_text), *reversed(each.facts)])
        for each in by_owner.values()
    ]
    remaining_tokens = inputs.request.max_tokens * SHARED_FACTS_SHARE
    by_priority: list[FactRow] = []
    for fact in filter(None, chain(*zip_longest(*rankings))):
        if fact.tokens + SHARED_PREFIX_TOKENS <= remaining_tokens:
            remaining_tokens -= fact.tokens + SHARED_PREFIX_TOKENS
            by_priority.append(fact)
    return replace(
        build_facts_section([fact for each in by_owner.values() for fact in each.facts]),
        by_priority=by_priority,
        session_ids={index: name for each in by_owner.values() for index, name in each.session_ids.items()},
        shared_owners={fact.log_index: user_id for user_id, each in by_owner.items() for fact in each.facts},
    )


def _merge_cross_session_facts(
    sessions: Sequence[SessionRow], facts: Mapping[int, Sequence[FactRow]], inputs: ContextInputs
) -> CrossSessionFacts:
    """Return the facts of an owner's sessions whose text is not among those of the conversation, and which the caller lacks."""
    if not facts:
        return NO_OTHER_FACTS
    pinned = [(fact, row) for row in sessions for fact in facts.get(row.session_key, ())]
    pinned.sort(key=lambda each: (each[0].log_index, each[0].fact_id), reverse=True)
    seen = {fact.text for fact in inputs.sources.facts}
    newest: list[FactRow] = []
    session_ids: dict[int, str] = {}
    for fact, session in pinned:
        if fact.text not in seen and len(newest) < FACTS_MAX:
            seen.add(fact.text)
            newest.append(fact)
            session_ids[fact.log_index] = session.session_id if is_client_session(session.session_id) else ""
    known = inputs.request.without.facts
    return CrossSessionFacts([fact for fact in reversed(newest) if fact.fact_id not in known], session_ids)


def rank_facts_by_question(facts: Sequence[FactRow], question: str) -> Sequence[FactRow]:
    """Return the facts that share words with the question, best first. They are given oldest first, and ties go to the newest."""
    if not question:
        return ()
    newest_first = facts[::-1]
    return [
        newest_first[position] for position in LineRanker(fact.text for fact in newest_first).rank_matches(question)
    ]


def build_facts_section(
    facts: Sequence[FactRow], others: CrossSessionFacts = NO_OTHER_FACTS, question: str = "", max_tokens: int = 0
) -> ListSection:
    """Return the section of facts, which are given in order of pinning: the session's own have priority over `others`.

    If there may be too many for a budget of `max_tokens`, those that match the question come first, best first.
    """
    all_facts = [*others.facts, *facts]
    has_many = sum(fact.tokens for fact in all_facts) > max_tokens * FACTS_SHARE / 2
    return ListSection(
        name="core",
        heading=CORE_HEADING,
        rows=sorted(all_facts, key=attrgetter("log_index")) if others.facts else facts,
        by_priority=[*(rank_facts_by_question(all_facts, question) if has_many else ()), *reversed(all_facts)],
        get_id=attrgetter("fact_id"),
        build_item=_build_fact_item,
        session_ids=others.session_ids,
    )


def _build_fact_item(fact: FactRow, session_id: str) -> Item:
    return Item(
        id=fact.fact_id,
        tokens=fact.tokens,
        session_id=session_id,
        index=fact.log_index,
        timestamp=format_timestamp(fact.at_ms),
    )
