"""Recent activity: sessions ordered by their latest message, their first and last messages, and the most recently pinned facts.

No index has these orders: it would change with every message. Few sessions, such as a user's, are all read and sorted. For many, the
tables of all tenants are walked backwards, which is the order of the log, until a page is full. Where that passes too many rows of
others, the sessions are read after all. So a page costs a small multiple of the cheaper way.
"""

# ruff: noqa: S608 - queries are put together from constants; values are always bound

from collections.abc import Generator, Iterable, Sequence
from contextlib import ExitStack, closing
from heapq import merge
from itertools import islice
from operator import itemgetter
from typing import Any, Final, NamedTuple

from engram.disk.bulk import select_by_keys
from engram.disk.database import Connection
from engram.events import SessionRestriction
from engram.projections.primary.private_exchanges import mark_private_replies
from engram.projections.primary.queries import messages, session, snapshot
from engram.projections.primary.rows import FactRow, MessageRow, SessionRow
from engram.projections.primary.session_selection import PROFILE_JOIN, SessionSelection, select_sessions
from engram.projections.state_machine.state import ENTRY_BITS, PRESENT, slot_log_index

_SELECTED_ID: Final = f"SELECT session_id FROM sessions s NOT INDEXED {PROFILE_JOIN} WHERE s.session_key = t.session_key AND {{condition}}"
"""The id of the session of a row `t`, if it is selected."""

_MESSAGES_BACKWARDS: Final = f"""
SELECT slot >> {ENTRY_BITS}, (
  {_SELECTED_ID} AND NOT EXISTS (SELECT 1 FROM messages m WHERE m.session_key = t.session_key AND m.ordinal > t.ordinal)
) FROM messages t WHERE slot < :before << {ENTRY_BITS} ORDER BY slot DESC
"""
"""New words of a session's last message count like a new message."""
_SESSIONS_BACKWARDS: Final = f"""
SELECT session_key, iif(message_count = 0, ({_SELECTED_ID}), NULL) FROM sessions t WHERE session_key < :before ORDER BY session_key DESC
"""
_FACTS_BACKWARDS: Final = f"SELECT slot, ({_SELECTED_ID}) FROM facts t ORDER BY slot DESC"

_SESSIONS_SORTED: Final = f"""
SELECT coalesce(
  (SELECT slot >> {ENTRY_BITS} FROM messages m WHERE m.session_key = s.session_key ORDER BY ordinal DESC LIMIT 1), s.session_key
) AS latest, session_id FROM {{source}} WHERE {{condition}} AND latest < :before ORDER BY latest DESC LIMIT :limit
"""
_FACTS_SORTED: Final = """
SELECT slot, session_id FROM {source} CROSS JOIN facts f ON f.session_key = s.session_key AND f.session_key > 0
WHERE {condition} AND fact_count > 0 ORDER BY +slot DESC LIMIT :limit
"""
"""Without the plus, SQLite 3.40 reads a session's facts upwards but stops as if it read them downwards, and loses the latest."""
_FACTS_AT: Final = """
WITH wanted (slot) AS (VALUES (?))
SELECT slot, user_id, agent_id, fact_id, text, tokens, at_ms, project FROM wanted CROSS JOIN facts USING (slot)
CROSS JOIN sessions USING (session_key) LEFT JOIN profiles USING (profile_slot)
"""

FIRST_WALK_ROWS: Final = 256
"""Rows that a walk passes before the two ways are compared again; then twice as many each time."""

EXCERPT_CHARACTERS: Final = 4_000
"""Of the messages in `FirstAndLastMessages`: more than a title or a preview reads."""

FIRST_MESSAGES: Final = 6
"""A system prompt and greetings may precede the message that gives a title."""

EDGE_MESSAGES: Final = 3
"""Messages read at each end of a conversation, so that one of them has text: tool calls have none."""


class ActiveSession(NamedTuple):
    """A session, and the log index of its latest message; of its creation, if it has none."""

    session: SessionRow
    last_message_index: int


class FirstAndLastMessages(NamedTuple):
    """The first messages of a session, and the last ones, the latest first."""

    first: Sequence[MessageRow]
    last: Sequence[MessageRow]


class OwnedFact(NamedTuple):
    """A pinned fact with its session, user and agent."""

    session_id: str
    user_id: str | None
    agent_id: str | None
    fact: FactRow
    project: str | None = None


def active_sessions(
    connection: Connection,
    *,
    tenant: str,
    reach: SessionRestriction,
    before: int | None,
    limit: int,
    project: str | None = None,
) -> list[ActiveSession]:
    """Return the sessions of clients with the latest messages, the latest first; only those whose latest one is before a log index."""
    selection = select_sessions(tenant, reach, clients_only=True).in_project(project)
    selection = selection._replace(
        values={**selection.values, "before": min(PRESENT, PRESENT if before is None else before)}
    )
    with snapshot(connection):
        latest = _find_latest(
            connection, selection, (_MESSAGES_BACKWARDS, _SESSIONS_BACKWARDS), _SESSIONS_SORTED, limit
        )
        session_rows = [
            (session(connection, PRESENT, session_id, tenant), last_message_index)
            for last_message_index, session_id in latest
        ]
    return [ActiveSession(row, last_message_index) for row, last_message_index in session_rows if row is not None]


def first_and_last_messages(connection: Connection, session_keys: Iterable[int]) -> dict[int, FirstAndLastMessages]:
    """Return by its key how each session begins and ends."""
    with snapshot(connection):
        return {
            key: FirstAndLastMessages(
                [
                    row.excerpt(EXCERPT_CHARACTERS)
                    for row in mark_private_replies(
                        connection, key, messages(connection, PRESENT, key, limit=FIRST_MESSAGES)
                    )
                ],
                [
                    row.excerpt(EXCERPT_CHARACTERS)
                    for row in messages(connection, PRESENT, key, limit=EDGE_MESSAGES, descending=True)
                ],
            )
            for key in session_keys
        }


def latest_facts(
    connection: Connection, *, tenant: str, reach: SessionRestriction, limit: int, project: str | None = None
) -> list[OwnedFact]:
    """Return the facts that were pinned last, the latest first."""
    with snapshot(connection):
        latest = dict(
            _find_latest(
                connection,
                select_sessions(tenant, reach).in_project(project),
                (_FACTS_BACKWARDS,),
                _FACTS_SORTED,
                limit,
            )
        )
        rows = select_by_keys(connection, _FACTS_AT, [(slot,) for slot in latest])
    return [
        OwnedFact(latest[slot], user_id, agent_id, FactRow(fact_id, text, tokens, slot_log_index(slot), at_ms), project)
        for slot, user_id, agent_id, fact_id, text, tokens, at_ms, project in sorted(
            rows, key=itemgetter(0), reverse=True
        )
    ]


def _find_latest(
    connection: Connection, selection: SessionSelection, walks: Sequence[str], sorting_query: str, limit: int
) -> list[tuple[int, str]]:
    """Return the `limit` highest positions in the selected sessions, each with the id of its session.

    `sorting_query` returns just these. `walks` return all positions, the highest first, with NULL as the id of those that do not count.
    """
    rows = _walk(connection, selection, walks)
    latest: list[tuple[int, str]] = []
    rows_max = FIRST_WALK_ROWS
    with closing(rows):
        while selection.has_more_rows_than(connection, rows_max):
            step = list(islice(rows, rows_max))
            latest += (row for row in step if row[1] is not None)
            if len(latest) >= limit or len(step) < rows_max:
                return latest[:limit]
            rows_max *= 2
    query = sorting_query.format(source=selection.source, condition=selection.condition)
    return connection.execute(query, {**selection.values, "limit": limit}).fetchall()


def _walk(connection: Connection, selection: SessionSelection, walks: Sequence[str]) -> Generator[Any]:
    with ExitStack() as stack:
        cursors = [
            stack.enter_context(
                closing(connection.execute(walk.format(condition=selection.condition), selection.values))
            )
            for walk in walks
        ]
        yield from merge(*cursors, key=itemgetter(0), reverse=True)
