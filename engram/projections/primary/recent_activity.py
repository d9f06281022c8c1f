"""Recent activity: sessions ordered by their latest message, their first and last messages, and the most recently pinned facts."""

from collections.abc import Iterable, Sequence
from heapq import nlargest
from typing import Final, NamedTuple

from engram.disk.database import Connection
from engram.events import SessionRestriction
from engram.projections.primary.queries import messages, session, snapshot
from engram.projections.primary.rows import FactRow, MessageRow, SessionRow
from engram.projections.primary.schema import optional_owner_hash
from engram.projections.state_machine.state import PRESENT, slot_log_index

_RECENTLY_CHANGED: Final = """
SELECT c.session_id, c.updated_index, coalesce(
  (SELECT slot >> 20 FROM messages m WHERE m.session_key = c.session_key ORDER BY ordinal DESC LIMIT 1), c.session_key
) FROM (
  SELECT s.session_key, session_id, updated_index FROM sessions s LEFT JOIN profiles p ON p.session_key = s.session_key
  WHERE tenant = ? AND session_id >= ' ' AND updated_index < ? {narrowed} ORDER BY updated_index DESC LIMIT ?
) c ORDER BY c.updated_index DESC
"""
"""The inner query sorts numbers alone; the latest message is looked up for a few of them."""

_FACTS: Final = """
SELECT session_id, user_id, agent_id, fact_id, text, tokens, slot, at_ms
FROM facts f CROSS JOIN sessions s USING (session_key) LEFT JOIN profiles p USING (session_key)
WHERE f.session_key > 0 AND tenant = ? {narrowed} ORDER BY slot DESC LIMIT ?
"""

SCAN_PAGE_SESSIONS: Final = 256
"""Sessions that are looked at together."""

EXCERPT_CHARACTERS: Final = 4_000
"""Of the messages in `FirstAndLastMessages`: more than a title or a preview reads."""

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


def active_sessions(
    connection: Connection, *, tenant: str, reach: SessionRestriction, before: int | None, limit: int
) -> list[ActiveSession]:
    """Return the sessions of clients with the latest messages, the latest first; only those whose latest one is before a log index.

    Other changes, such as vectors of another model, move no session. They come later than its last message, so the sessions are
    looked at by their last change until no further one can be among the wanted ones.
    """
    conditions, values = _build_session_filter(tenant, reach)
    latest: list[tuple[int, str]] = []
    changed_before = PRESENT
    with snapshot(connection):
        while True:
            parameters = (tenant, changed_before, *values, SCAN_PAGE_SESSIONS)
            rows = connection.execute(_RECENTLY_CHANGED.format(narrowed=conditions), parameters).fetchall()
            latest = nlargest(
                limit,
                [
                    *latest,
                    *(
                        (last_message_index, session_id)
                        for session_id, _, last_message_index in rows
                        if before is None or last_message_index < before
                    ),
                ],
            )
            changed_before = rows[-1][1] if rows else 0
            if len(rows) < SCAN_PAGE_SESSIONS or (len(latest) == limit and latest[-1][0] >= changed_before):
                break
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
                [row.excerpt(EXCERPT_CHARACTERS) for row in messages(connection, PRESENT, key, limit=EDGE_MESSAGES)],
                [
                    row.excerpt(EXCERPT_CHARACTERS)
                    for row in messages(connection, PRESENT, key, limit=EDGE_MESSAGES, descending=True)
                ],
            )
            for key in session_keys
        }


def latest_facts(connection: Connection, *, tenant: str, reach: SessionRestriction, limit: int) -> list[OwnedFact]:
    """Return the facts that were pinned last, the latest first."""
    conditions, values = _build_session_filter(tenant, reach)
    rows = connection.execute(_FACTS.format(narrowed=conditions), (tenant, *values, limit)).fetchall()
    return [
        OwnedFact(session_id, user_id, agent_id, FactRow(fact_id, text, tokens, slot_log_index(slot), at_ms))
        for session_id, user_id, agent_id, fact_id, text, tokens, slot, at_ms in rows
    ]


def _build_session_filter(tenant: str, reach: SessionRestriction) -> tuple[str, list[str | int | None]]:
    """Return conditions on the sessions, and their values."""
    conditions, values = "", list[str | int | None]()
    for column, value in (("agent", reach.agent_id), ("user", reach.user_id)):
        if value is not None:
            conditions += f" AND {column}_hash = ? AND {column}_id = ?"
            values += [optional_owner_hash(tenant, value), value]
    if reach.session_prefix is not None:
        conditions += " AND substr(session_id, 1, ?) = ?"
        values += [len(reach.session_prefix), reach.session_prefix]
    return conditions, values
