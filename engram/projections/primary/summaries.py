"""Summaries in projections.db: loading and writing them for a fold, reading them, and finding messages to summarize."""

from collections.abc import Sequence
from itertools import pairwise
from typing import Final

from engram.disk.bulk import change_rows, insert_rows
from engram.disk.database import Connection
from engram.projections.primary import queries
from engram.projections.primary.queries import messages_between, snapshot
from engram.projections.primary.rows import MessageRow, SessionRow, SummaryRow
from engram.projections.primary.schema import TO_SUMMARIZE, UNSUMMARIZED_MIN
from engram.projections.primary.tables import SUMMARIES
from engram.projections.state_machine.rules import Needs
from engram.projections.state_machine.state import PRESENT, SessionState, first_slot, log_index_of
from engram.projections.state_machine.summary_coverage import Coverage, SummaryState

_COVERS: Final = """
SELECT slot, first_ordinal, last_ordinal, message_count FROM summaries
WHERE session_key = ?1 AND session_key > 0 AND first_ordinal <= ?3 AND first_ordinal >= coalesce((
  SELECT max(first_ordinal) FROM summaries WHERE session_key = ?1 AND session_key > 0 AND first_ordinal <= ?2
), 0)
"""
_BETWEEN: Final = "SELECT ordinal FROM messages WHERE session_key = ? AND ordinal > ? AND ordinal < ? LIMIT 1"
_BEHIND_ALL: Final = 2**62
"""An ordinal that no message has."""

_FORGET: Final = f"{SUMMARIES.forget} WHERE slot = ?"
_SETBACK: Final = "INSERT OR IGNORE INTO setbacks VALUES (?,?,?,?)"
_COUNT: Final = """
UPDATE sessions SET summary_count = ?2, summarized_count = ?3, conversation_ordinal = coalesce((
  SELECT last_ordinal + 1 FROM summaries WHERE session_key = ?1 AND session_key > 0 ORDER BY first_ordinal DESC LIMIT 1
), 0), given_up_ordinal = coalesce((
  SELECT max(next_ordinal) FROM setbacks b WHERE session_key = ?1 AND NOT EXISTS (
    SELECT 1 FROM summaries
    WHERE session_key = ?1 AND session_key > 0 AND first_ordinal <= b.ordinal AND last_ordinal >= b.ordinal
  )
), 0) WHERE session_key = ?1
"""
_STRANDED: Final = """
UPDATE sessions SET stranded_count = message_count - summarized_count - (
  SELECT count(*) FROM messages m WHERE m.session_key = ?1 AND m.ordinal >= conversation_ordinal
) WHERE session_key = ?1
"""
"""Messages before the conversation that no summary covers, because theirs was forgotten."""

_SUMMARY: Final = """
SELECT summary_id, text, s.tokens, s.slot, s.at_ms, first_ordinal, last_ordinal, message_count,
  coalesce(f.occurred_at_ms, f.at_ms), coalesce(l.occurred_at_ms, l.at_ms), s.model, prompt_version
FROM summaries s CROSS JOIN messages f ON f.session_key = s.session_key AND f.ordinal = first_ordinal
CROSS JOIN messages l ON l.session_key = s.session_key AND l.ordinal = last_ordinal
WHERE s.session_key = ? AND s.session_key > 0
"""
_IDS: Final = "SELECT message_id FROM messages WHERE session_key = ? AND ordinal >= ? AND ordinal <= ? ORDER BY ordinal"
_CONVERSATION: Final = "SELECT conversation_ordinal, stranded_count FROM sessions WHERE session_key = ?"
_COVERED: Final = (
    "SELECT first_ordinal, last_ordinal FROM summaries WHERE session_key = ? AND session_key > 0 ORDER BY first_ordinal"
)
_LAST: Final = "SELECT ordinal FROM messages WHERE session_key = ? ORDER BY ordinal DESC LIMIT 1 OFFSET ?"
_TO_SUMMARIZE: Final = """
SELECT tenant, session_id, session_key, row_number() OVER (PARTITION BY tenant ORDER BY session_key) AS turn FROM sessions
WHERE (stranded_count > 0 OR message_count - summarized_count > :threshold)
AND (given_up_ordinal = 0 OR next_ordinal - given_up_ordinal > :threshold)
"""


def load(connection: Connection, life: SessionState, needs: Needs) -> None:
    """Load what summarizing and forgetting need to know of the summaries around the messages that they name."""
    named = life.messages.keys() & {*(needs.summarized_ids or ()), *(needs.deleted_ids or ())}
    if not named:
        return
    ordinals = [life.messages[message_id].ordinal for message_id in named]
    if life.summaries is not None:
        rows = connection.execute(_COVERS, (life.key, min(ordinals), max(ordinals))).fetchall()
        life.summaries.covers = [Coverage(*row) for row in rows]
    if needs.summarized_ids:
        life.summaries = life.summaries or SummaryState()
        life.summaries.unnamed_ordinals = _unnamed_ordinals(connection, life, min(ordinals))


def _unnamed_ordinals(connection: Connection, life: SessionState, first: int) -> list[int]:
    """Return an ordinal for each gap after `first` in which there are messages that the batch does not name."""
    known = sorted(message.ordinal for message in life.messages.values() if message.ordinal >= first)
    gaps = ((one, other) for one, other in pairwise([*known, _BEHIND_ALL]) if other - one > 1)
    found = (connection.execute(_BETWEEN, (life.key, *gap)).fetchone() for gap in gaps)
    return [row[0] for row in found if row is not None]


def write(connection: Connection, summarized: Sequence[tuple[SessionState, SummaryState]]) -> None:
    """Write summaries and summary failures, and update the summary columns of their sessions."""
    change_rows(connection, _FORGET, [(each.slot,) for _, state in summarized for each in state.gone])
    rows = [
        (each.slot, life.key, *each[1:], new.summary_id, new.text, new.tokens, new.at_ms, new.model, new.prompt_version)
        for life, state in summarized
        for each, new in state.new.items()
    ]
    insert_rows(connection, SUMMARIES.insert, sorted(rows))  # by slot: the table takes them at its end only
    for life, state in summarized:
        gone = [(life.key, ordinal) for ordinal in state.gone_setbacks]
        change_rows(connection, "DELETE FROM setbacks WHERE session_key = ? AND ordinal = ?", gone)
        change_rows(connection, _SETBACK, [(life.key, *each) for each in state.new_setbacks])
        if gone or state.new or state.new_setbacks:
            connection.execute(_COUNT, (life.key, state.summary_count, state.summarized_count))
            connection.execute(_STRANDED, (life.key,))


def summaries(
    connection: Connection,
    horizon: int,
    session_key: int,
    *,
    after: int | None = None,
    limit: int,
    descending: bool = False,
) -> list[SummaryRow]:
    """Return summaries in the order of what they summarize, after the one whose first ordinal is `after`."""
    query, values = f"{_SUMMARY} AND s.slot < ?", [session_key, first_slot(horizon + 1)]
    if after is not None:
        query += f" AND first_ordinal {'<' if descending else '>'} ?"
        values.append(after)
    query += f" ORDER BY first_ordinal {'DESC' if descending else 'ASC'} LIMIT ?"
    rows = connection.execute(query, (*values, limit)).fetchall()
    return [SummaryRow._make((*row[:3], log_index_of(row[3]), *row[4:])) for row in rows]


def summarized_ids(connection: Connection, session_key: int, summaries: Sequence[SummaryRow]) -> list[list[str]]:
    """Return the ids of the messages that each summary covers; none where one was forgotten meanwhile."""
    ranges = [(session_key, row.first_ordinal, row.last_ordinal) for row in summaries]
    with snapshot(connection):
        ids = [[row[0] for row in connection.execute(_IDS, each).fetchall()] for each in ranges]
    return [found if len(found) == row.message_count else [] for found, row in zip(ids, summaries, strict=True)]


def to_summarize(connection: Connection, *, threshold: int, passed: int = 0, limit: int) -> list[SessionRow]:
    """Return sessions with more than `threshold` messages in no summary, after the first `passed` of them.

    Tenants take turns: the first session of each comes before anybody's second.
    Those with older messages whose summary was forgotten come as well. One that was given up on is left out until it
    has grown by more than `threshold` messages.
    """
    is_indexed = f"AND ({TO_SUMMARIZE})" if threshold >= UNSUMMARIZED_MIN - 1 else ""
    query = (
        f"SELECT tenant, session_id FROM ({_TO_SUMMARIZE} {is_indexed}) ORDER BY turn, session_key"  # noqa: S608 - constants
        " LIMIT :limit OFFSET :passed"
    )
    with snapshot(connection):
        rows = connection.execute(query, {"threshold": threshold, "passed": passed, "limit": limit}).fetchall()
        found = (queries.session(connection, PRESENT, session_id, tenant) for tenant, session_id in rows)
        return [session for session in found if session is not None]


def unsummarized(connection: Connection, session_key: int, *, keep: int, limit: int) -> list[MessageRow]:
    """Return the oldest consecutive messages in no summary, `limit` at most.

    The last `keep` messages of the session stay in its conversation. Messages whose summary was forgotten, and that
    have summarized ones after them, come first, whatever `keep` is.
    """
    with snapshot(connection):
        row = connection.execute(_CONVERSATION, (session_key,)).fetchone()
        if row is None:
            return []
        begin, stranded = row
        if stranded:
            return _stranded(connection, session_key, limit)
        kept = connection.execute(_LAST, (session_key, keep)).fetchone()
        return [] if kept is None else _between(connection, session_key, begin - 1, kept[0] + 1, limit)


def _stranded(connection: Connection, session_key: int, limit: int) -> list[MessageRow]:
    """Return the oldest messages in no summary that have summarized ones after them."""
    covered = connection.execute(_COVERED, (session_key,)).fetchall()
    gaps = ((last, first) for (_, last), (first, _) in pairwise([(0, -1), *covered]) if first - last > 1)
    runs = (_between(connection, session_key, *gap, limit) for gap in gaps)  # a deleted message leaves a gap as well
    return next((run for run in runs if run), [])


def _between(connection: Connection, session_key: int, after: int, before: int, limit: int) -> list[MessageRow]:
    return messages_between(connection, session_key, after + 1, before, limit)
