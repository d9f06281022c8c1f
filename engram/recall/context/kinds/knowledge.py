"""The knowledge section of a context: the clients' statements that are currently valid, one line each.

The lines are not stored: they are derived from the statements, and cached until a statement changes or a validity period begins or ends.
"""

import math
from collections import ChainMap
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from datetime import UTC, tzinfo
from functools import cached_property
from itertools import chain, zip_longest
from operator import attrgetter
from typing import Final, NamedTuple

from engram.knowledge.statements import (
    COLLECTION,
    SourcedStatement,
    Topic,
    ValidityPeriod,
    compute_validity_periods,
    format_statement,
    group_by_topic,
    statement_from_row,
    topic_key,
)
from engram.projections.primary.rows import RecordRow, SessionRow
from engram.recall.context.inputs import ContextInputs, ContextReads
from engram.recall.context.kinds.line_ranking import LineRanker
from engram.recall.context.layout.render import KNOWLEDGE_HEADING, format_date, format_timestamp
from engram.recall.context.layout.response_items import Item
from engram.recall.context.layout.sections import ListSection
from engram.util.clock import DAY_MS

KNOWLEDGE_SHARE: Final = 1 / 10
"""Share of the budget for the knowledge section, ..."""

KNOWLEDGE_TOKENS_MIN: Final = 60
"""... the minimum, where half of the budget allows it: two or three lines, ..."""

KNOWLEDGE_TOKENS_MAX: Final = 400
"""... and the maximum, about twenty lines: each costs time in every context, and the first ones match the question best."""

OVERFLOW_ROWS_MAX: Final = 5
"""Rows returned beyond those that fit: the response lists them as left out."""

CHANGED_VALUE_WEIGHT: Final = 2.0
"""Weight of a value that has changed: memories may still have the old one, and only this line corrects them."""

MERGED_CACHE_MAX: Final = 4
"""Sessions for which the merge of their statements with the user's is cached."""

UNCOUNTED: Final = -1


class KnowledgeLine(NamedTuple):
    """A currently valid statement, formatted as a line."""

    statement_id: str
    text: str
    tokens: int
    """UNCOUNTED until a context needs the line."""
    log_index: int
    from_ms: int


class KnowledgeSnapshot(NamedTuple):
    """The lines that are valid from `from_ms` until `until_ms`."""

    from_ms: float
    until_ms: float
    time_zone: tzinfo
    rows: list[KnowledgeLine]
    """The newest first."""
    ranker: LineRanker
    ended_sources: Collection[tuple[str, str]]
    """Session id and message id of the sources of statements that have ended. An empty session id is that of the statement."""

    def select_for_question(
        self, question: str, remaining_tokens: int, count_tokens: Callable[[str], int], without: Collection[str] = ()
    ) -> Sequence[KnowledgeLine]:
        """Return the rows that fit into `remaining_tokens`, and a few more: further ones would cost time and not be shown.

        Rows that share words with the question come first: rare words, short rows and above all changed values score higher. The others
        follow, newest first. `without` has the ids of statements that are skipped.
        """
        if not self.rows:
            return ()
        chosen: list[KnowledgeLine] = []
        overflow_left = OVERFLOW_ROWS_MAX
        for position in self.ranker.rank_all(question)[: remaining_tokens + overflow_left + len(without)].tolist():
            if self.rows[position].statement_id in without:
                continue
            row = self._row_with_token_count(position, count_tokens)
            if row.tokens <= remaining_tokens:
                remaining_tokens -= row.tokens
            elif (overflow_left := overflow_left - 1) < 0:
                break
            chosen.append(row)
        return chosen

    def _row_with_token_count(self, position: int, count_tokens: Callable[[str], int]) -> KnowledgeLine:
        row = self.rows[position]
        if row.tokens == UNCOUNTED:
            row = self.rows[position] = row._replace(tokens=count_tokens(row.text))
        return row


class StatementSet:
    """The statements of a session or a user's home, or of both."""

    def __init__(self, statements: Sequence[SourcedStatement]) -> None:
        self.statements = statements
        self.session_ids = dict.fromkeys([each.log_index for each in statements], "")
        """An empty session id for each statement's log index; used for statements about a user, which belong to no conversation."""
        self.periods = compute_validity_periods(statements)
        self._snapshot: KnowledgeSnapshot | None = None
        self._merged_by_session: dict[int, tuple[Sequence[SourcedStatement], StatementSet]] = {}

    @cached_property
    def by_topic(self) -> Mapping[Topic, Sequence[SourcedStatement]]:
        """The statements that can end one another."""
        return group_by_topic(self.statements)

    def merge_with_session(self, other: StatementSet, session_key: int) -> StatementSet:
        """Return these statements merged with those of a session: a statement of either can end one of the other."""
        if not (self.statements and other.statements):
            return other if other.statements else self
        cached = self._merged_by_session.pop(session_key, None)
        # Equal is enough: a session's statements are read anew after each of its messages.
        if cached is None or (cached[0] is not other.statements and cached[0] != other.statements):
            cached = (other.statements, StatementSet([*self.statements, *other.statements]))
        if len(self._merged_by_session) >= MERGED_CACHE_MAX:
            del self._merged_by_session[next(iter(self._merged_by_session))]
        self._merged_by_session[session_key] = (other.statements, cached[1])
        return cached[1]

    def snapshot_at(self, now_ms: int, time_zone: tzinfo) -> KnowledgeSnapshot:
        """Return the lines that are valid at `now_ms`, with dates in `time_zone`."""
        snapshot = self._snapshot
        if snapshot is None or not snapshot.from_ms <= now_ms < snapshot.until_ms or snapshot.time_zone != time_zone:
            snapshot = self._snapshot = _build_snapshot(self.periods, now_ms, time_zone)
        return snapshot


NO_STATEMENTS: Final = StatementSet(())


async def read_knowledge_section(reads: ContextReads, inputs: ContextInputs) -> ListSection:
    """Return the current statements about the user and those of the conversation's session, or the shared ones; newest first."""
    request, sources = inputs.request, inputs.sources
    statements = about_user = await read_statements(reads, sources.home)
    if sources.session is not None and not sources.shared:
        statements = about_user.merge_with_session(
            await read_statements(reads, sources.session), sources.session.session_key
        )
    rankings = [] if sources.shared else [_select_lines(statements, inputs, request.without.statements)]
    owners: dict[int, str] = {}
    for user_id, memory in sources.shared.items():  # the statements of two owners never end each other
        if lines := _select_lines(await read_statements(reads, memory.home), inputs):
            rankings.append(lines)
            owners |= {line.log_index: user_id for line in lines}
    by_priority = [line for line in chain(*zip_longest(*rankings)) if line is not None]
    return ListSection(
        name="knowledge",
        heading=KNOWLEDGE_HEADING,
        rows=sorted(by_priority, key=attrgetter("from_ms", "log_index"), reverse=True),
        by_priority=by_priority,
        get_id=attrgetter("statement_id"),
        build_item=_build_knowledge_item,
        session_ids=ChainMap(about_user.session_ids, dict.fromkeys(owners, "")),
        shared_owners=owners,
        token_budget=lambda max_tokens: _share_budget(max_tokens, len(rankings)),
    )


def _select_lines(
    statements: StatementSet, inputs: ContextInputs, without: Collection[str] = ()
) -> Sequence[KnowledgeLine]:
    snapshot = statements.snapshot_at(inputs.now_ms, inputs.sources.time_zone)
    tokens = _token_budget(inputs.request.max_tokens)
    return snapshot.select_for_question(inputs.question_text, tokens, inputs.count_tokens, without)


async def read_ended_sources(
    reads: ContextReads, inputs: ContextInputs, sessions: Iterable[SessionRow]
) -> set[tuple[str, str]]:
    """Return session id and message id of the sources of ended statements: those about the users, and those of `sessions`."""
    moment = inputs.now_ms, inputs.sources.time_zone
    homes = {None: inputs.sources.home} | {user_id: each.home for user_id, each in inputs.sources.shared.items()}
    by_owner = {owner: await read_statements(reads, home) for owner, home in homes.items()}
    ended = {source for each in by_owner.values() for source in each.snapshot_at(*moment).ended_sources}
    for session in sessions:
        if (own := await read_statements(reads, session)).statements:
            about_user = by_owner[inputs.sources.get_shared_owner(session)]
            sources = about_user.merge_with_session(own, session.session_key).snapshot_at(*moment).ended_sources
            ended |= {(session_id or session.session_id, message_id) for session_id, message_id in sources}
    return ended


async def read_statements(reads: ContextReads, session: SessionRow | None) -> StatementSet:
    """Return the clients' statements in a session, or in the home of a user."""
    if session is None or not session.record_count:
        return NO_STATEMENTS
    return await reads.derive_from_records(session, COLLECTION, parse_statement_records)


def _share_budget(max_tokens: int, owner_count: int) -> int:
    """Each owner has a budget, up to a quarter of the whole for all."""
    return min(owner_count * _token_budget(max_tokens), max(_token_budget(max_tokens), max_tokens // 4))


def _token_budget(max_tokens: int) -> int:
    """Return how many tokens of a budget go to the knowledge section."""
    return min(max(int(max_tokens * KNOWLEDGE_SHARE), min(KNOWLEDGE_TOKENS_MIN, max_tokens // 2)), KNOWLEDGE_TOKENS_MAX)


def parse_statement_records(rows: Sequence[RecordRow]) -> StatementSet:
    """Return the statements among the records of a session."""
    return StatementSet([statement_from_row(row) for row in rows if row.collection == COLLECTION and row.value])


def _build_snapshot(periods: Sequence[ValidityPeriod], now_ms: int, time_zone: tzinfo) -> KnowledgeSnapshot:
    changes = [at_ms for period in periods for at_ms in (period.from_ms, period.to_ms) if at_ms is not None]
    current = sorted(
        (period for period in periods if period.holds_at(now_ms)), key=attrgetter("from_ms", "slot"), reverse=True
    )
    rows = [_build_line(period, time_zone) for period in current]
    ended = [period for period in periods if period.to_ms is not None and period.to_ms <= now_ms]
    changed = set(map(_period_topic, ended))
    factors = [CHANGED_VALUE_WEIGHT if changed and _period_topic(period) in changed else 1.0 for period in current]
    return KnowledgeSnapshot(
        max((at_ms for at_ms in changes if at_ms <= now_ms), default=-math.inf),
        min((at_ms for at_ms in changes if at_ms > now_ms), default=math.inf),
        time_zone,
        rows,
        LineRanker((row.text for row in rows), factors),
        {(each.session_id, each.message_id) for period in ended for each in period.sources if each.message_id},
    )


def _period_topic(period: ValidityPeriod) -> tuple[str, str]:
    return topic_key(period.sources[0].statement)


def _build_line(period: ValidityPeriod, time_zone: tzinfo) -> KnowledgeLine:
    first = period.sources[0]
    return KnowledgeLine(
        first.statement_id, _format_period(period, time_zone), UNCOUNTED, first.log_index, period.from_ms
    )


def _format_period(period: ValidityPeriod, time_zone: tzinfo) -> str:
    """Return `lives in: Porto (since 2026-05-01)`."""
    days = f"since {_format_day(period.from_ms, time_zone)}"
    if period.to_ms is not None:
        days += f", until {_format_day(period.to_ms, time_zone)}"
    return f"{format_statement(period)} ({days})"


def _format_day(at_ms: int, time_zone: tzinfo) -> str:
    # Midnight in UTC is how programs write a day: by the user's clock it could be the day before.
    return format_date(at_ms, UTC if at_ms % DAY_MS == 0 else time_zone)


def _build_knowledge_item(line: KnowledgeLine, session_id: str) -> Item:
    return Item(
        id=line.statement_id,
        tokens=line.tokens,
        session_id=session_id,
        index=line.log_index,
        timestamp=format_timestamp(line.from_ms),
    )
