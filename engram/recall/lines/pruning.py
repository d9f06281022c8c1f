"""Chooses the sessions whose facts, statements and notes are searched, when a scope has too many to rank them all."""

import asyncio
from collections.abc import Callable, Sequence
from functools import partial
from itertools import accumulate
from typing import NamedTuple

from engram.projections.lance.rows import SearchScope
from engram.projections.primary.line_queries import find_sessions_with_new_lines
from engram.projections.primary.reads import PrimaryReads
from engram.projections.primary.rows import SessionRow
from engram.projections.primary.wide_scope import CHOSEN_SESSIONS, WideScope
from engram.recall.lines.reader import LINES_MAX
from engram.recall.scope.pruning import PrunedScope, PruningQuery, ScopePruner, alternate_hits
from engram.session_ids import home_session_id, is_client_session


class WideLines(NamedTuple):
    """The lines of a scope."""

    within: SearchScope
    covers: Callable[[SessionRow], bool]
    """Whether a session or a home belongs to the scope: `within` may allow more."""
    latest: Sequence[SessionRow]
    """Some of those, the latest first."""


async def choose_line_sessions(
    reads: PrimaryReads, pruner: ScopePruner, scope: WideLines, query: PruningQuery
) -> PrunedScope:
    """Return the sessions in which the long-term store finds the query, those that it lacks, and the latest, as far as they fit."""
    session_ids, is_covered = list[str](), False
    if (nearest := await pruner.ask_store(scope.within, query, query.nearest_rows)) is not None:
        find_new = partial(find_sessions_with_new_lines, tenant=scope.within.tenant, cursor=nearest.cursor)
        new_ids = await reads.run_query(partial(find_new, limit=CHOSEN_SESSIONS))
        session_ids = [*(hit.session_id for hit in alternate_hits(nearest)), *new_ids]
        is_covered = len(new_ids) < CHOSEN_SESSIONS and not nearest.is_partial
    found = [await _read_session(reads, session_id, scope.within.tenant) for session_id in dict.fromkeys(session_ids)]
    needed, latest = await _add_homes(reads, scope, found), await _add_homes(reads, scope, scope.latest)
    sessions = list((needed | latest).values())
    totals = accumulate(row.fact_count + row.record_count for row in sessions)
    sessions = sessions[: max(1, sum(total <= LINES_MAX for total in totals))]
    return PrunedScope(
        sorted(sessions),
        chosen_by="latest" if nearest is None else "nearest",
        degraded=not is_covered or len(sessions) < len(needed),
        has_more=nearest is not None and nearest.has_more,
    )


def report_left_out(chosen: PrunedScope, scope: Sequence[SessionRow]) -> PrunedScope:
    """Return `chosen` with the number of the scope's other sessions. Homes are not counted: if only they are missing, it is degraded."""
    total = scope.session_count if isinstance(scope, WideScope) else _count_client_sessions(scope)
    left_out = max(0, total - _count_client_sessions(chosen.sessions))
    return chosen._replace(sessions_left_out=left_out, degraded=chosen.degraded or not left_out)


def _count_client_sessions(sessions: Sequence[SessionRow]) -> int:
    return sum(is_client_session(row.session_id) for row in sessions)


async def _add_homes(reads: PrimaryReads, scope: WideLines, rows: Sequence[SessionRow | None]) -> dict[int, SessionRow]:
    """Return the sessions of the scope by key, each after its user's home, whose statements can end its own."""
    sessions: dict[int, SessionRow] = {}
    for session in rows:
        if session is not None and scope.covers(session):
            home = session.user_id and await _read_session(reads, home_session_id(session.user_id), session.tenant)
            sessions |= {row.session_key: row for row in (home, session) if row and scope.covers(row)}
    return sessions


async def _read_session(reads: PrimaryReads, session_id: str, tenant: str) -> SessionRow | None:
    await asyncio.sleep(0)  # small queries do not leave the event loop
    return await reads.session(session_id, tenant)
