"""Reads the lines of a scope, with one function for each kind."""

from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Collection, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from engram.errors import ScopeTooWideError
from engram.events import SessionRestriction
from engram.knowledge.statements import SourcedStatement, ValidityPeriod, compute_validity_periods, format_statement
from engram.learning.notes import NO_NOTES, NoteSet, StoredNote, parse_note_rows
from engram.projections.primary.note_queries import NoteOwner
from engram.projections.primary.rows import SessionRow
from engram.recall.context.inputs import ContextReads
from engram.recall.context.kinds.knowledge import NO_STATEMENTS, StatementSet, read_statements
from engram.recall.hits.search_types import Line, LineKind, MemoryKind, SessionLines
from engram.session_ids import is_client_session, is_home_session

LINES_MAX: Final = 50_000
"""Of one search: each is looked at before it is ranked, which takes some microseconds."""


class LineRequest(NamedTuple):
    """Which lines a search covers."""

    sessions: Sequence[SessionRow]
    """Clients' sessions and homes of users, all within `reach`."""
    reach: SessionRestriction
    """A note counts as replaced only by one in a session that the caller may see."""
    now_ms: int
    include_history: bool
    """Whether it also covers statements that are not true at `now_ms`, and notes that were replaced."""
    conversation: SessionRow | None
    """The session that the search is for: its statements can end those about its user, as in its context."""


async def read_lines(reads: ContextReads, kinds: Collection[MemoryKind], request: LineRequest) -> list[SessionLines]:
    """Return the lines of these kinds.

    Raises:
        ScopeTooWideError: There are more than LINES_MAX.
    """
    groups: list[SessionLines] = []
    line_count = 0
    for read_kind in (read_kind for kind, read_kind in READERS.items() if kind in kinds):
        async for session, lines, *_ in read_kind(reads, request):
            line_count += len(lines)
            if line_count > LINES_MAX:
                raise ScopeTooWideError(f"the scope has more than {LINES_MAX} facts, statements and notes")
            if lines:
                is_named = is_client_session(session.session_id)
                groups.append(SessionLines(session if is_named else session._replace(session_id=""), lines))
    return groups


async def _read_facts(reads: ContextReads, request: LineRequest) -> AsyncIterator[SessionLines]:
    sessions = {session.session_key: session for session in request.sessions if session.fact_count}
    facts_by_session = await reads.facts_by_session(sessions) if sessions else {}
    for session_key, session in sessions.items():
        yield SessionLines(
            session,
            [
                Line(kind="facts", line_id=fact.fact_id, text=fact.text, when_ms=fact.at_ms, log_index=fact.log_index)
                for fact in facts_by_session.get(session_key, ())
            ],
        )


async def _read_statements(reads: ContextReads, request: LineRequest) -> AsyncIterator[SessionLines]:
    homes = {
        session.user_id: session
        for session in request.sessions
        if is_home_session(session.session_id) and session.project is None
    }
    for session in request.sessions:
        own = await read_statements(reads, session)
        if not own.statements:
            continue
        other, conversation = homes.get(session.user_id), request.conversation
        if is_home_session(session.session_id):
            other = conversation if conversation is not None and conversation.user_id == session.user_id else None
        lines = [
            _build_statement_line(period, source, session, request.now_ms)
            for period, source in _find_periods(own, await read_statements(reads, other))
            if request.include_history or period.holds_at(request.now_ms)
        ]
        yield SessionLines(session, lines)


def _find_periods(own: StatementSet, others: StatementSet) -> Iterator[tuple[ValidityPeriod, SourcedStatement]]:
    """Yield the periods of `own` statements, which `others` may end, each with the first own statement that says it."""
    related = (
        [] if others is NO_STATEMENTS else [each for topic in own.by_topic for each in others.by_topic.get(topic, ())]
    )
    if not related:
        yield from ((period, period.sources[0]) for period in own.periods)
        return
    own_slots = {each.slot for each in own.statements}
    for period in compute_validity_periods([*own.statements, *related]):
        if source := next((each for each in period.sources if each.slot in own_slots), None):
            yield period, source


def _build_statement_line(period: ValidityPeriod, source: SourcedStatement, session: SessionRow, now_ms: int) -> Line:
    return Line(
        kind="statements",
        line_id=source.statement_id,
        text=format_statement(period),
        when_ms=period.from_ms,
        log_index=source.log_index,
        source_session_id="" if source.message_id is None else source.session_id or session.session_id,
        message_id=source.message_id,
        valid_to_ms=period.to_ms,
        is_current=period.holds_at(now_ms),
    )


async def _read_notes(reads: ContextReads, request: LineRequest) -> AsyncIterator[SessionLines]:
    sessions = {each.session_key: each for each in request.sessions if each.record_count and each.message_count}
    for owner in dict.fromkeys(map(NoteOwner.of_session, sessions.values())):
        notes = await reads.derive_from_notes(owner, parse_note_rows) or NO_NOTES
        notes = notes.filter(lambda stored: stored.note.trusted and stored.session.is_within(request.reach))
        lines_by_session: defaultdict[int, list[Line]] = defaultdict(list)
        for stored in notes.notes:
            if stored.session.session_key in sessions and (request.include_history or notes.is_current(stored)):
                lines_by_session[stored.session.session_key].append(_build_note_line(stored, notes))
        for session_key, lines in lines_by_session.items():
            yield SessionLines(sessions[session_key], lines)


def _build_note_line(stored: StoredNote, notes: NoteSet) -> Line:
    replaced_by = notes.replaced_by.get(stored.note_id)
    return Line(
        kind="notes",
        line_id=stored.note_id,
        text=stored.note.text,
        when_ms=stored.message.when_ms,
        log_index=stored.record.log_index,
        source_session_id=stored.session.session_id,
        message_id=stored.message.message_id,
        message_ordinal=stored.message.ordinal,
        valid_to_ms=None if replaced_by is None else replaced_by.message.when_ms,
        is_current=replaced_by is None,
    )


READERS: Final[Mapping[LineKind, Callable[[ContextReads, LineRequest], AsyncIterator[SessionLines]]]] = {
    "facts": _read_facts,
    "statements": _read_statements,
    "notes": _read_notes,
}
