"""Recent activity: sessions ordered by their latest message, their first and last messages, and the most recently pinned facts."""

from collections.abc import Iterable, Sequence
from heapq import nlargest
from typing import Final, NamedTuple

from engram.disk.database import Connection
from engram.events import Reach
from engram.projections.primary.queries import messages, session, snapshot
from engram.projections.primary.rows import FactRow, MessageRow, SessionRow
from engram.projections.primary.schema import hash_of
from engram.projections.state_machine.state import PRESENT, log_index_of

_CHANGED: Final = """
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

CHANGED_ROWS: Final = 256
"""Sessions that are looked at together."""

EXCERPT_CHARACTERS: Final = 4_000
"""Of the messages in `Ends`: more than a title or a preview reads."""

ENDS: Final = 3
"""Messages read at each end of a conversation, so that one of them has text: tool calls have none."""


class ActiveSession(NamedTuple):
    """A session, and the log index of its latest message; of its creation, if it has none."""

    session: SessionRow
    said_index: int


class Ends(NamedTuple):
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
    connection: Connection, *, tenant: str, of: Reach, before: int | None, limit: int
) -> list[ActiveSession]:
    """Return the sessions of clients with the latest messages, the latest first; only those whose latest one is before a log index.

    Other changes, such as vectors of another model, move no session. They come later than its last message, so the sessions are
    looked at by their last change until no further one can be among the wanted ones.
    """
    narrowed, values = _narrowed(tenant, of)
    found: list[tuple[int, str]] = []
    changed_before = PRESENT
    with snapshot(connection):
        while True:
            asked = (tenant, changed_before, *values, CHANGED_ROWS)
            rows = connection.execute(_CHANGED.format(narrowed=narrowed), asked).fetchall()
            found = nlargest(
                limit, [*found, *((said, name) for name, _, said in rows if before is None or said < before)]
            )
            changed_before = rows[-1][1] if rows else 0
            if len(rows) < CHANGED_ROWS or (len(found) == limit and found[-1][0] >= changed_before):
                break
        there = [(session(connection, PRESENT, name, tenant), said) for said, name in found]
    return [ActiveSession(row, said) for row, said in there if row is not None]


def ends(connection: Connection, session_keys: Iterable[int]) -> dict[int, Ends]:
    """Return by its key how each session begins and ends."""
    with snapshot(connection):
        return {
            key: Ends(
                [row.excerpt(EXCERPT_CHARACTERS) for row in messages(connection, PRESENT, key, limit=ENDS)],
                [
                    row.excerpt(EXCERPT_CHARACTERS)
                    for row in messages(connection, PRESENT, key, limit=ENDS, descending=True)
                ],
            )
            for key in session_keys
        }


def latest_facts(connection: Connection, *, tenant: str, of: Reach, limit: int) -> list[OwnedFact]:
    """Return the facts that were pinned last, the latest first."""
    narrowed, values = _narrowed(tenant, of)
    rows = connection.execute(_FACTS.format(narrowed=narrowed), (tenant, *values, limit)).fetchall()
    return [
        OwnedFact(session_id, user_id, agent_id, FactRow(fact_id, text, tokens, log_index_of(slot), at_ms))
        for session_id, user_id, agent_id, fact_id, text, tokens, slot, at_ms in rows
    ]


def _narrowed(tenant: str, of: Reach) -> tuple[str, list[str | int | None]]:
    """Return conditions on the sessions, and their values."""
    conditions, values = "", list[str | int | None]()
    for column, value in (("agent", of.agent_id), ("user", of.user_id)):
        if value is not None:
            conditions += f" AND {column}_hash = ? AND {column}_id = ?"
            values += [hash_of(tenant, value), value]
    if of.session_prefix is not None:
        conditions += " AND substr(session_id, 1, ?) = ?"
        values += [len(of.session_prefix), of.session_prefix]
    return conditions, values
