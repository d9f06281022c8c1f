"""Summaries in projections.db: loading and writing them for a fold, reading them, and finding messages to summarize."""

from collections.abc import Sequence
from itertools import pairwise
from typing import Final

from engram.disk import batches
from engram.disk.bulk import insert_rows, update_or_delete_rows
from engram.disk.database import Connection
from engram.projections.primary import queries
from engram.projections.primary.queries import message_batch_between, snapshot
from engram.projections.primary.rows import MessageRow, SessionRow, SummaryRow
from engram.projections.primary.schema import NEEDS_SUMMARY_CONDITION, SUMMARY_INDEX_SQL
from engram.projections.primary.tables import SUMMARIES
from engram.projections.state_machine.rules import SessionNeeds
from engram.projections.state_machine.state import PRESENT, SessionState, first_slot, slot_log_index
from engram.projections.state_machine.summary_coverage import SummaryCoverage, SummaryState

_COVERAGES: Final = """
SELECT slot, first_ordinal, last_ordinal, message_count FROM summaries
WHERE session_key = ?1 AND session_key > 0 AND first_ordinal <= ?3 AND first_ordinal >= coalesce((
  SELECT max(first_ordinal) FROM summaries WHERE session_key = ?1 AND session_key > 0 AND first_ordinal <= ?2
), 0)
"""
_BETWEEN: Final = "SELECT ordinal FROM messages WHERE session_key = ? AND ordinal > ? AND ordinal < ? LIMIT 1"
_ORDINAL_MAX: Final = 2**62
"""An ordinal that no message has."""

_FORGET: Final = f"{SUMMARIES.blank_sql} WHERE slot = ?"
_INSERT_FAILURE: Final = "INSERT OR IGNORE INTO setbacks VALUES (?,?,?,?)"
_UPDATE_COUNTS: Final = """
UPDATE sessions SET summary_count = ?2, summarized_count = ?3, conversation_ordinal = coalesce((
  SELECT last_ordinal + 1 FROM summaries WHERE session_key = ?1 AND session_key > 0 ORDER BY first_ordinal DESC LIMIT 1
), 0), given_up_ordinal = coalesce((
  SELECT max(next_ordinal) FROM setbacks b WHERE session_key = ?1 AND NOT EXISTS (
    SELECT 1 FROM summaries
    WHERE session_key = ?1 AND session_key > 0 AND first_ordinal <= b.ordinal AND last_ordinal >= b.ordinal
  )
), 0) WHERE session_key = ?1
"""
_UPDATE_STRANDED_COUNT: Final = """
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
_NTH_LAST_ORDINAL: Final = "SELECT ordinal FROM messages WHERE session_key = ? ORDER BY ordinal DESC LIMIT 1 OFFSET ?"
_TO_SUMMARIZE: Final = f"""
SELECT tenant, session_id FROM (
  SELECT tenant, session_id, session_key, row_number() OVER (PARTITION BY +tenant ORDER BY session_key) AS turn FROM sessions
  WHERE ({NEEDS_SUMMARY_CONDITION}) AND (given_up_ordinal = 0 OR next_ordinal - given_up_ordinal > {{threshold:d}})
) ORDER BY turn, session_key LIMIT ? OFFSET ?
"""  # noqa: S608 - a constant
"""The threshold is part of the text: only then does SQLite see that the index has all of these sessions."""


def load_summary_state(connection: Connection, session: SessionState, needs: SessionNeeds) -> None:
    """Load what summarizing and forgetting need to know of the summaries around the messages that they name."""
    message_ids = session.messages.keys() & {*(needs.summarized_ids or ()), *(needs.deleted_ids or ())}
    if not message_ids:
        return
    ordinals = [session.messages[message_id].ordinal for message_id in message_ids]
    if session.summaries is not None:
        rows = connection.execute(_COVERAGES, (session.key, min(ordinals), max(ordinals))).fetchall()
        session.summaries.coverages = [SummaryCoverage(*row) for row in rows]
    if needs.summarized_ids:
        session.summaries = session.summaries or SummaryState()
        session.summaries.unloaded_ordinals = _find_unloaded_ordinals(connection, session, min(ordinals))


def _find_unloaded_ordinals(connection: Connection, session: SessionState, first: int) -> list[int]:
    """Return an ordinal for each gap after `first` in which there are messages that the batch does not name."""
    loaded = sorted(message.ordinal for message in session.messages.values() if message.ordinal >= first)
    gaps = ((lower, upper) for lower, upper in pairwise([*loaded, _ORDINAL_MAX]) if upper - lower > 1)
    rows = (connection.execute(_BETWEEN, (session.key, *gap)).fetchone() for gap in gaps)
    return [row[0] for row in rows if row is not None]


def write_summary_changes(connection: Connection, summarized: Sequence[tuple[SessionState, SummaryState]]) -> None:
    """Write summaries and summary failures, and update the summary columns of their sessions."""
    update_or_delete_rows(connection, _FORGET, [(each.slot,) for _, state in summarized for each in state.removed])
    rows = [
        (
            each.slot,
            session.key,
            *each[1:],
            event.summary_id,
            event.text,
            event.tokens,
            event.at_ms,
            event.model,
            event.prompt_version,
        )
        for session, state in summarized
        for each, event in state.added.items()
    ]
    insert_rows(connection, SUMMARIES.insert_sql, sorted(rows))  # by slot: the table takes them at its end only
    for session, state in summarized:
        cleared_failures = [(session.key, ordinal) for ordinal in state.cleared_failure_ordinals]
        update_or_delete_rows(
            connection, "DELETE FROM setbacks WHERE session_key = ? AND ordinal = ?", cleared_failures
        )
        update_or_delete_rows(connection, _INSERT_FAILURE, [(session.key, *each) for each in state.new_failures])
        if cleared_failures or state.added or state.new_failures:
            connection.execute(_UPDATE_COUNTS, (session.key, state.summary_count, state.summarized_count))
            connection.execute(_UPDATE_STRANDED_COUNT, (session.key,))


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
    return [SummaryRow._make((*row[:3], slot_log_index(row[3]), *row[4:])) for row in rows]


def summarized_ids(connection: Connection, session_key: int, summaries: Sequence[SummaryRow]) -> list[list[str]]:
    """Return the ids of the messages that each summary covers; none where one was forgotten meanwhile."""
    ranges = [(session_key, row.first_ordinal, row.last_ordinal) for row in summaries]
    with snapshot(connection):
        ids = [[row[0] for row in connection.execute(_IDS, ordinal_range).fetchall()] for ordinal_range in ranges]
    return [
        message_ids if len(message_ids) == row.message_count else []
        for message_ids, row in zip(ids, summaries, strict=True)
    ]


def is_indexed_for(connection: Connection, threshold: int) -> bool:
    """Return whether `sessions_to_summarize` has an index for this threshold; without one it reads all sessions."""
    query = "SELECT 1 FROM sqlite_schema WHERE sql = ?"
    return connection.execute(query, (SUMMARY_INDEX_SQL.format(threshold=threshold),)).fetchone() is not None


def create_index_for(connection: Connection, threshold: int) -> None:
    """Replace the index of sessions to summarize by one for this threshold, in the caller's transaction."""
    connection.execute("DROP INDEX sessions_to_summarize")
    connection.execute(SUMMARY_INDEX_SQL.format(threshold=threshold))


def sessions_to_summarize(connection: Connection, *, threshold: int, offset: int = 0, limit: int) -> list[SessionRow]:
    """Return sessions with more than `threshold` messages in no summary, after the first `offset` of them.

    Tenants take turns: the first session of each comes before anybody's second.
    Those with older messages whose summary was forgotten come as well. One that was given up on is left out until it
    has grown by more than `threshold` messages.
    """
    with snapshot(connection):
        rows = connection.execute(_TO_SUMMARIZE.format(threshold=threshold), (limit, offset)).fetchall()
        sessions = (queries.session(connection, PRESENT, session_id, tenant) for tenant, session_id in rows)
        return [session for session in sessions if session is not None]


def unsummarized_messages(connection: Connection, session_key: int, *, keep: int, limit: int) -> list[MessageRow]:
    """Return the oldest consecutive messages in no summary, `limit` at most, and fewer if their texts are long.

    The last `keep` messages of the session stay in its conversation. Messages whose summary was forgotten, and that
    have summarized ones after them, come first, whatever `keep` is.
    """
    with snapshot(connection):
        row = connection.execute(_CONVERSATION, (session_key,)).fetchone()
        if row is None:
            return []
        begin, stranded = row
        if stranded:
            return _oldest_gap_messages(connection, session_key, limit)
        last_row = connection.execute(_NTH_LAST_ORDINAL, (session_key, keep)).fetchone()
        return [] if last_row is None else _messages_in_gap(connection, session_key, begin - 1, last_row[0] + 1, limit)


def _oldest_gap_messages(connection: Connection, session_key: int, limit: int) -> list[MessageRow]:
    """Return the oldest messages in no summary that have summarized ones after them."""
    covered = connection.execute(_COVERED, (session_key,)).fetchall()
    gaps = ((last, first) for (_, last), (first, _) in pairwise([(0, -1), *covered]) if first - last > 1)
    runs = (
        _messages_in_gap(connection, session_key, *gap, limit) for gap in gaps
    )  # a deleted message leaves a gap as well
    return next((run for run in runs if run), [])


def _messages_in_gap(connection: Connection, session_key: int, after: int, before: int, limit: int) -> list[MessageRow]:
    """Only texts count towards the batch, as in a summarizer's request: pictures must not make summaries shorter."""
    messages: list[MessageRow] = []
    while True:
        part = message_batch_between(connection, session_key, after + 1, before, limit - len(messages))
        messages += part
        if not part.is_full or batches.is_full(sum(len(message.text) for message in messages)):
            return messages
        after = part[-1].ordinal
