"""Queries for the feed of Redis, each one call in the thread of the reading connection.

A call is bounded in rows and in text, because every other reader waits for it.
"""

from collections.abc import Sequence
from typing import Final, NamedTuple

from engram.disk import batches
from engram.disk.database import Connection
from engram.projections.primary import queries
from engram.projections.primary.rows import FactRow, MessageRow, SessionName, SessionRow
from engram.projections.redis.layout import SessionWindow
from engram.projections.state_machine.state import PRESENT

ROWS_MAX: Final = 200
"""Messages read in one call: about a millisecond."""

TEXT_CHARACTERS_MAX: Final = 1_000_000
"""Of one session's window, the newest message aside: messages may have 1 MiB, and a context shows few of that size."""


class SessionVersion(NamedTuple):
    """Identifies the state of a session, to check whether its copy in Redis is current."""

    session_key: int
    name: SessionName
    updated_index: int
    updated_at_ms: int
    """Distinguishes the entry from one at the same index in a diverged copy of the log."""
    fact_count: int


class RedisContents(NamedTuple):
    """What Redis is known to hold of a session: only later messages need to be written."""

    session_key: int
    next_ordinal: int
    deletions: int
    messages: int
    """Elements of the list."""
    characters: int
    """Total length of these messages."""


class UpdateRequest(NamedTuple):
    """A session to be written, and what Redis has of it already."""

    name: SessionName
    contents: RedisContents | None
    missed_at_ms: int | None
    """When a reader last missed it in Redis."""


class SessionUpdate(NamedTuple):
    """A session in use, as it is now."""

    window: SessionWindow
    used_at_ms: int
    replaces_list: bool
    """Whether the messages replace the list in Redis, instead of being appended to it."""


def read_session_versions(connection: Connection, after: int, limit: int) -> list[SessionVersion]:
    """Return the stamps of sessions in order of creation, after the session key `after`."""
    query = (
        "SELECT session_key, tenant, session_id, updated_index, updated_at_ms, fact_count FROM sessions"
        " WHERE session_key > ? ORDER BY session_key LIMIT ?"
    )
    rows = connection.execute(query, (after, limit)).fetchall()
    return [SessionVersion(key, SessionName(tenant, session_id), *rest) for key, tenant, session_id, *rest in rows]


def find_missing_sessions(connection: Connection, names: Sequence[SessionName]) -> list[SessionName]:
    """Return the names without a session."""
    query = "SELECT 1 FROM sessions WHERE tenant = ? AND session_id = ?"
    return [name for name in names if connection.execute(query, name).fetchone() is None]


def read_session_window(connection: Connection, name: SessionName, window: int) -> SessionWindow | None:
    """Return what a whole copy of a session has; None when the session is gone."""
    with queries.snapshot(connection):
        session = queries.session(connection, PRESENT, name.session_id, name.tenant)
        if session is None:
            return None
        facts = queries.facts(connection, PRESENT, session.session_key)
        return SessionWindow(session, _read_latest_messages(connection, session, window), facts)


def read_session_windows(
    connection: Connection, names: Sequence[SessionName], window: int
) -> list[SessionWindow | None]:
    """Return `read_session_window` of the leading `names`: at least one, and more until they fill a batch."""
    return batches.take_batch(read_session_window(connection, name, window) for name in names)


def read_session_updates(
    connection: Connection, requests: Sequence[UpdateRequest], *, window: int, cutoff_ms: int, rows_max: int
) -> list[SessionUpdate | None]:
    """Return the updates for the leading `requests`: at least one, and more until they have `rows_max` rows or fill a batch.

    None stands for a session that is gone, or was not used after `cutoff_ms`.
    """
    updates: list[SessionUpdate | None] = []
    rows = size_bytes = 0
    with queries.snapshot(connection):
        for request in requests:
            update = _read_session_update(connection, request, window, cutoff_ms)
            updates.append(update)
            rows += 1 if update is None else 1 + len(update.window.recent) + len(update.window.facts)
            size_bytes += batches.measure_row(update)
            if rows >= rows_max or batches.is_full(size_bytes):
                break
    return updates


def _read_session_update(
    connection: Connection, request: UpdateRequest, window: int, cutoff_ms: int
) -> SessionUpdate | None:
    session = queries.session(connection, PRESENT, request.name.session_id, request.name.tenant)
    if session is None:
        return None
    facts = queries.facts(connection, PRESENT, session.session_key) if session.fact_count else []
    used_at_ms = _read_last_addition_ms(connection, session, facts)
    if request.missed_at_ms is not None:
        used_at_ms = max(used_at_ms, request.missed_at_ms)
    if used_at_ms <= cutoff_ms:
        return None
    if (
        request.contents is not None
        and (added := _read_new_messages(connection, session, request.contents, window)) is not None
    ):
        return SessionUpdate(SessionWindow(session, added, facts), used_at_ms, replaces_list=False)
    latest = _read_latest_messages(connection, session, window)
    return SessionUpdate(SessionWindow(session, latest, facts), used_at_ms, replaces_list=True)


def _read_last_addition_ms(connection: Connection, session: SessionRow, facts: Sequence[FactRow]) -> int:
    """Return the time of a session's last message or fact, or of its creation if it has neither.

    `updated_at_ms` would not do: an import, a summary or another embedder changes a chat that ended long ago.
    """
    times_ms = [fact.at_ms for fact in facts]
    last = queries.messages_between(connection, session.session_key, 0, session.next_ordinal, 1, descending=True)
    times_ms += [min(message.when_ms, message.at_ms) for message in last]  # a client's date may lie in the future
    return max(times_ms, default=session.created_at_ms)


def _read_new_messages(
    connection: Connection, session: SessionRow, contents: RedisContents, window: int
) -> list[MessageRow] | None:
    """Return the messages after what is known; None when all must be written again."""
    count = session.next_ordinal - contents.next_ordinal
    if session.session_key != contents.session_key or session.deletions != contents.deletions or count >= window:
        return None
    if contents.messages == 0:  # Redis has no empty list to append to
        return None
    if session.pending_embeddings or session.abandoned_embeddings:  # the state of an embedding may change in old ones
        return None
    if count == 0:
        return []
    added = queries.message_batch_between(
        connection, session.session_key, contents.next_ordinal, session.next_ordinal, window
    )
    characters = contents.characters + sum(message.characters for message in added)
    return added if characters <= TEXT_CHARACTERS_MAX and not added.is_full else None


def _read_latest_messages(connection: Connection, session: SessionRow, window: int) -> list[MessageRow]:
    """Return the latest messages, oldest first: `window` at most, and fewer when their texts are long."""
    latest: list[MessageRow] = []
    characters = 0
    before = session.next_ordinal
    while len(latest) < window:
        limit = window - len(latest)
        part = queries.message_batch_between(connection, session.session_key, 0, before, limit, descending=True)
        for message in part:
            characters += message.characters
            if latest and characters > TEXT_CHARACTERS_MAX:
                return latest[::-1]
            latest.append(message)
        if not part.is_full:
            break
        before = part[-1].ordinal
    return latest[::-1]
