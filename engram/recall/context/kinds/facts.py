"""Pinned facts in a context: merging those of other sessions, ranking them by the question if there are too many, and their section."""

from collections.abc import Mapping, Sequence
from operator import attrgetter
from typing import Final, NamedTuple

from engram.projections.primary.rows import FactRow
from engram.recall.context.inputs import ContextInputs, ContextReads, ContextSources
from engram.recall.context.kinds.line_ranking import LineRanker
from engram.recall.context.layout.render import CORE_HEADING, format_timestamp
from engram.recall.context.layout.response_items import Item
from engram.recall.context.layout.sections import ListSection
from engram.recall.context.packing.budget_fill import FACTS_SHARE
from engram.session_ids import is_client_session

FACTS_MAX: Final = 1_000
"""Facts that are considered, the newest first: more do not fit into any context that a model reads."""


class CrossSessionFacts(NamedTuple):
    """Facts of several sessions."""

    facts: Sequence[FactRow] = ()
    """In order of pinning, the shared ones first; of an owner's facts with the same text only the newest."""
    session_ids: Mapping[int, str] = {}
    """Session ids by the facts' log index: a log entry belongs to one session. Empty for facts of the user, which are in none."""
    shared_owners: Mapping[int, str] = {}
    """Likewise, for the facts of shared memories."""


NO_OTHER_FACTS: Final = CrossSessionFacts()


async def read_facts_section(_reads: ContextReads, inputs: ContextInputs) -> ListSection:
    """Return the facts of the conversation's session, and those of the user's sessions that apply to it."""
    request, sources = inputs.request, inputs.sources
    others = _merge_cross_session_facts(sources)
    others = others._replace(facts=[fact for fact in others.facts if fact.fact_id not in request.without.facts])
    return build_facts_section(sources.facts, others, inputs.question_text, request.max_tokens)


def _merge_cross_session_facts(sources: ContextSources) -> CrossSessionFacts:
    """Return the facts of the user's sessions whose text is not among those of the conversation."""
    if not sources.user_facts:
        return NO_OTHER_FACTS
    pinned = [
        (fact, row, sources.get_shared_owner(row))
        for row in sources.user_sessions
        for fact in sources.user_facts.get(row.session_key, ())
    ]
    pinned.sort(key=lambda each: (each[2] is None, each[0].log_index, each[0].fact_id), reverse=True)
    seen: set[tuple[str | None, str]] = {(None, fact.text) for fact in sources.facts}
    newest: list[FactRow] = []
    session_ids: dict[int, str] = {}
    for fact, session, owner in pinned:
        if (owner, fact.text) not in seen and len(newest) < FACTS_MAX:
            seen.add((owner, fact.text))
            newest.append(fact)
            session_ids[fact.log_index] = session.session_id if is_client_session(session.session_id) else ""
    owners = {fact.log_index: owner for fact, _, owner in pinned if owner is not None}
    return CrossSessionFacts(newest[::-1], session_ids, owners)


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
        shared_owners=others.shared_owners,
    )


def _build_fact_item(fact: FactRow, session_id: str) -> Item:
    return Item(
        id=fact.fact_id,
        tokens=fact.tokens,
        session_id=session_id,
        index=fact.log_index,
        timestamp=format_timestamp(fact.at_ms),
    )
