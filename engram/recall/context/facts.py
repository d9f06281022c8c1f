"""Pinned facts in a context: reading those of other sessions, ranking them by the question if there are too many, and their section."""

import math
from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from operator import attrgetter
from typing import Final, NamedTuple, Protocol

from engram.projections.primary.rows import FactRow, SessionRow
from engram.recall.context.budget_fill import FACTS_SHARE
from engram.recall.context.render import CORE_HEADING, format_timestamp
from engram.recall.context.response_items import Item
from engram.recall.context.sections import ListSection
from engram.recall.text.terms import extract_query_terms
from engram.session_ids import home_session_id, is_client_session

FACTS_MAX: Final = 1_000
"""Facts that are considered, the newest first: more do not fit into any context that a model reads."""

WORDS_MAX = 256
"""Distinct words of a fact, and of a question, that are compared."""


class FactReads(Protocol):
    """The part of the primary store that the facts are read from."""

    async def session(self, session_id: str, tenant: str) -> SessionRow | None:
        """Return a session; None when it is unknown."""

    async def facts_by_session(self, session_keys: Collection[int]) -> Mapping[int, Sequence[FactRow]]:
        """Return the pinned facts of each session by its key, in order of pinning."""


class CrossSessionFacts(NamedTuple):
    """Facts of several sessions."""

    facts: Sequence[FactRow] = ()
    """In order of pinning; of facts with the same text only the newest."""
    session_ids: Mapping[int, str] = {}
    """Session ids by the facts' log index: a log entry belongs to one session. Empty for facts of the user, which are in none."""


async def read_user_home(
    reads: FactReads, tenant: str, user_id: str | None, is_visible: Callable[[SessionRow], bool]
) -> Sequence[SessionRow]:
    """Return the session that stores a user's facts; empty if there is none, or if `is_visible` hides it."""
    home = None if user_id is None else await reads.session(home_session_id(user_id), tenant)
    return () if home is None or not is_visible(home) else (home,)


async def read_cross_session_facts(
    reads: FactReads, sessions: Sequence[SessionRow], existing: Sequence[FactRow]
) -> CrossSessionFacts:
    """Return the facts of `sessions` whose text is not among the `existing` facts."""
    session_ids = {
        row.session_key: row.session_id if is_client_session(row.session_id) else ""
        for row in sessions
        if row.fact_count
    }
    if not session_ids:
        return CrossSessionFacts()
    by_session = await reads.facts_by_session(session_ids)
    facts_with_session = [(fact, session_ids[key]) for key, facts in by_session.items() for fact in facts]
    facts_with_session.sort(key=lambda each: (each[0].log_index, each[0].fact_id), reverse=True)
    seen_texts = {fact.text for fact in existing}
    newest: list[FactRow] = []
    session_ids_by_index: dict[int, str] = {}
    for fact, session_id in facts_with_session:
        if fact.text not in seen_texts and len(newest) < FACTS_MAX:
            seen_texts.add(fact.text)
            newest.append(fact)
            session_ids_by_index[fact.log_index] = session_id
    return CrossSessionFacts(newest[::-1], session_ids_by_index)


def rank_facts_by_question(facts: Sequence[FactRow], question: str) -> Sequence[FactRow]:
    """Return the facts that share words with the question, best first: words that few facts have count more, and ties go to the newest."""
    question_terms = frozenset(extract_query_terms(question, words_max=WORDS_MAX).values())
    if not question_terms:
        return ()
    shared_terms = [
        question_terms.intersection(extract_query_terms(fact.text, words_max=WORDS_MAX).values()) for fact in facts
    ]
    fact_counts = Counter(term for terms in shared_terms for term in terms)
    scores = [
        math.fsum(math.log(1 + len(facts) / fact_counts[term]) for term in sorted(terms)) for terms in shared_terms
    ]
    positions = sorted(
        (position for position, terms in enumerate(shared_terms) if terms),
        key=lambda position: (-scores[position], -position),
    )
    return [facts[position] for position in positions]


def build_facts_section(
    facts: Sequence[FactRow], cross_session_facts: Sequence[FactRow] = (), question: str = "", max_tokens: int = 0
) -> ListSection:
    """Return the section of facts, which are given in order of pinning: the session's own have priority over `cross_session_facts`.

    If there may be too many for a budget of `max_tokens`, those that match the question come first, best first.
    """
    all_facts = [*cross_session_facts, *facts]
    has_many = sum(fact.tokens for fact in all_facts) > max_tokens * FACTS_SHARE / 2
    return ListSection(
        name="core",
        heading=CORE_HEADING,
        rows=sorted(all_facts, key=attrgetter("log_index")) if cross_session_facts else facts,
        by_priority=[*(rank_facts_by_question(all_facts, question) if has_many else ()), *reversed(all_facts)],
        get_id=attrgetter("fact_id"),
        build_item=_build_fact_item,
    )


def _build_fact_item(fact: FactRow, session_id: str) -> Item:
    return Item(
        id=fact.fact_id,
        tokens=fact.tokens,
        session_id=session_id,
        index=fact.log_index,
        timestamp=format_timestamp(fact.at_ms),
    )
