"""Queries of learning: the notes of a user, and the messages that a model has not read yet."""

# ruff: noqa: S608 - queries are put together from constants; values are always bound

import re
from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

from engram.disk.database import Connection
from engram.events import IMPORTED_VERSION, LEARNED_COLLECTION, NOTES_COLLECTION
from engram.projections.primary import queries, record_queries
from engram.projections.primary.message_columns import SAID_INDEX_SQL, encode_message_id
from engram.projections.primary.private_exchanges import is_in_private_exchange
from engram.projections.primary.queries import NO_LIMIT, snapshot
from engram.projections.primary.rows import MessageRow, NoteRow, RecordRow, SessionRow, message_key
from engram.projections.primary.schema import optional_owner_hash
from engram.projections.primary.speaker_role import HAS_USER_TEXT_SQL, typed_text
from engram.projections.primary.tables import IS_SKIPPED_SQL
from engram.projections.state_machine.state import ENTRY_BITS, PRESENT

_IS_NOTE: Final = f"r.collection = '{NOTES_COLLECTION}' AND r.collection <> ''"
"""Blanked rows have no collection. With `session_key > 0`, SQLite would search by that range, and so through the notes of all users."""
_HAS_NOTES: Final = f"SELECT 1 FROM records r WHERE {_IS_NOTE} LIMIT 1"
_VERSION_OF_SESSION: Final = f"SELECT count(*), max(slot) FROM records r WHERE {_IS_NOTE} AND r.session_key = ?"
_VERSION_OF_USER: Final = f"""
SELECT count(*), max(slot) FROM sessions s CROSS JOIN records r
WHERE tenant = ? AND user_hash = ? AND r.session_key = s.session_key AND {_IS_NOTE}
"""
_SOURCE: Final = f"""
SELECT ordinal, tokens, occurred_at_ms, at_ms, {SAID_INDEX_SQL}, edited_index FROM messages WHERE session_key = ? AND stored_id = ?
"""
_MARKER: Final = f"""
FROM records r INDEXED BY records_by_message
WHERE r.session_key = messages.session_key AND r.message_id = messages.message_id AND r.session_key > 0 AND r.message_id <> ''
  AND r.collection = '{LEARNED_COLLECTION}'
"""
_WAS_READ: Final = f"json_extract(r.value, '$.version') IS NOT '{IMPORTED_VERSION}'"
_IS_SOURCE: Final = f"marks IS NULL AND {HAS_USER_TEXT_SQL}"
_UNREAD: Final = f"""
FROM messages WHERE session_key = ?1 AND ordinal >= ?2 AND at_ms >= ?3 AND {_IS_SOURCE}
AND (SELECT recall FROM sessions WHERE session_key = ?1) AND NOT EXISTS (
  SELECT 1 {_MARKER} AND ?5 IS NULL AND (?4 IS NULL OR json_extract(r.value, '$.version') IS ?4 OR json_extract(r.value, '$.edited'))
    AND (?3 > 0 OR {_WAS_READ})
) AND (?5 IS NULL OR EXISTS (SELECT 1 {_MARKER} AND {IS_SKIPPED_SQL} AND r.slot >> {ENTRY_BITS} <= ?5))
"""
_UNREAD_ORDINALS: Final = f"""
SELECT ordinal, coalesce((SELECT r.slot >> {ENTRY_BITS} {_MARKER}), 0), EXISTS (SELECT 1 {_MARKER} AND {_WAS_READ})
{_UNREAD} ORDER BY ordinal LIMIT ?6
"""
_UNREAD_TOTALS: Final = f"SELECT count(*), coalesce(sum(min(tokens, ?6)), 0) {_UNREAD}"
_IS_PART_OF_TURN: Final = f"((role = 'assistant' AND tokens > 0) OR ({HAS_USER_TEXT_SQL}))"
_PREVIOUS_ORDINAL: Final = f"""
SELECT ordinal FROM messages WHERE session_key = ? AND ordinal < ? AND {_IS_PART_OF_TURN} ORDER BY ordinal DESC LIMIT 1
"""
_ASSISTANT_ORDINAL: Final = (
    "SELECT ordinal FROM messages WHERE session_key = ? AND stored_id = ? AND role = 'assistant' AND tokens > 0"
)
_NEXT_ORDINAL: Final = f"""
SELECT ordinal, message_id FROM messages WHERE session_key = ? AND ordinal > ? AND {_IS_PART_OF_TURN} ORDER BY ordinal LIMIT 1
"""
_NOTES_OF_MESSAGE: Final = f"""
SELECT name, value FROM records INDEXED BY records_by_message
WHERE session_key = ? AND message_id = ? AND session_key > 0 AND message_id <> '' AND collection = '{NOTES_COLLECTION}'
  AND json_extract(value, '$.prompt_version') = ?
"""
_SPEAKERS: Final = f"""
SELECT DISTINCT (SELECT name FROM contents WHERE contents.slot = latest.slot) FROM (
  SELECT slot FROM messages WHERE session_key = ? AND {HAS_USER_TEXT_SQL} ORDER BY ordinal DESC LIMIT ?
) latest
"""
_PAGE_END: Final = (
    "SELECT coalesce(max(slot), ?1), count(*) FROM (SELECT slot FROM messages WHERE slot > ?1 ORDER BY slot LIMIT ?2)"
)
_NEW_UNREAD: Final = f"""
SELECT tenant, session_id, session_key, user_hash, ordinal, at_ms FROM messages CROSS JOIN sessions USING (session_key)
WHERE slot > ? AND slot <= ? AND at_ms >= ? AND recall AND {_IS_SOURCE} AND NOT EXISTS (SELECT 1 {_MARKER}) ORDER BY slot
"""

_WISH_KIND: Final = re.compile(r'"kind": ?"wish"')

SPEAKER_WINDOW: Final = 200
"""The latest user messages whose names tell whether several people speak in a session."""


class NoteOwner(NamedTuple):
    """Whose notes: those of all sessions of a user, or those of one session."""

    tenant: str
    user_id: str | None = None
    session_id: str = ""
    """Used without a user."""
    session_key: int = 0

    @classmethod
    def of_session(cls, session: SessionRow) -> NoteOwner:
        """Return the owner of a session's notes: its user, else the session itself."""
        if session.user_id is None:
            return cls(session.tenant, None, session.session_id, session.session_key)
        return cls(session.tenant, session.user_id)


class UnreadFilter(NamedTuple):
    """Which messages of a session count as unread."""

    first_ordinal: int = 0
    since_ms: int = 0
    """Only those that clients wrote here at this time or later; 0: also imported ones."""
    version: str | None = None
    """Also those that were read under another version than this, unless a client has edited their notes."""
    skipped_until: int | None = None
    """Instead only those that were skipped up to this log index."""


class UnreadMessage(NamedTuple):
    """A user's message for a model to read."""

    message: MessageRow
    assistant: MessageRow | None
    """The message that it replies to, unless that is part of a private exchange."""
    marker_index: int
    """Log index of the record that says that it was read before, or imported; 0: there is none."""
    was_read: bool = False


class ReplyNote(NamedTuple):
    """The record of a note, with the texts of its message and of the assistant's before that."""

    name: str
    value: str
    user_text: str
    assistant_text: str


class NewMessage(NamedTuple):
    """Where an unread message is."""

    tenant: str
    session_id: str
    session_key: int
    user_hash: int | None
    ordinal: int
    accepted_at_ms: int


class NewMessagePage(NamedTuple):
    """One page of a scan for unread messages."""

    messages: Sequence[NewMessage]
    last_slot: int
    """The next page begins after it."""
    is_full: bool


def notes_version(connection: Connection, owner: NoteOwner) -> tuple[int, int] | None:
    """Return a value that changes whenever an owner's notes do; None if there are none. It is read from indexes alone."""
    if connection.execute(_HAS_NOTES).fetchone() is None:
        return None
    if owner.user_id is None:
        count, slot = connection.execute(_VERSION_OF_SESSION, (owner.session_key,)).fetchone()
    else:
        user_hash = optional_owner_hash(owner.tenant, owner.user_id)
        count, slot = connection.execute(_VERSION_OF_USER, (owner.tenant, user_hash)).fetchone()
    return (count, slot) if count else None


def owner_sessions(connection: Connection, horizon: int, owner: NoteOwner) -> list[SessionRow]:
    """Return the sessions of an owner that may have notes."""
    if owner.user_id is None:
        session = queries.session(connection, horizon, owner.session_id, owner.tenant)
        sessions = [] if session is None or session.session_key != owner.session_key else [session]
    else:
        sessions = queries.sessions(connection, horizon, tenant=owner.tenant, user_id=owner.user_id, limit=NO_LIMIT)
    return [session for session in sessions if session.may_have_notes]


def owner_notes(connection: Connection, owner: NoteOwner) -> list[NoteRow]:
    """Return the present notes of an owner, in no order."""
    with snapshot(connection):
        return [
            row
            for session in owner_sessions(connection, PRESENT, owner)
            for row in attach_sources(
                connection,
                session,
                record_queries.records(
                    connection, PRESENT, session.session_key, collection=NOTES_COLLECTION, limit=NO_LIMIT
                ),
            )
        ]


def attach_sources(connection: Connection, session: SessionRow, records: Iterable[RecordRow]) -> list[NoteRow]:
    """Return the records of a session's notes with their messages; a record whose message is gone is left out.

    Only the message of a wish has its text, which says where the wish holds.
    """
    rows = []
    for record in records:
        source = connection.execute(
            _SOURCE, (session.session_key, encode_message_id(record.message_id or ""))
        ).fetchone()
        if source is not None:
            ordinal, tokens, occurred_at_ms, at_ms, log_index, edited_index = source
            message = MessageRow(
                session_key=session.session_key,
                ordinal=ordinal,
                message_id=record.message_id or "",
                role="user",
                name=None,
                text="",
                tokens=tokens,
                occurred_at_ms=occurred_at_ms,
                at_ms=at_ms,
                log_index=log_index,
                metadata={},
                embedding="done",
                edited_index=edited_index,
            )
            if _WISH_KIND.search(record.value):
                said = queries.messages_at(connection, [message_key(message)])
                message = message._replace(text="".join(map(typed_text, said)))
            rows.append(NoteRow(record, session, message))
    return rows


def notes_of_replies(
    connection: Connection, tenant: str, session_id: str, message_ids: Iterable[str], prompt_version: str
) -> list[ReplyNote]:
    """Return the notes that one prompt gave the replies to those of some messages that are the assistant's."""
    notes: list[ReplyNote] = []
    with snapshot(connection):
        session = queries.session(connection, PRESENT, session_id, tenant)
        if session is None or not session.record_count:
            return notes
        key = session.session_key
        for message_id in message_ids:
            asked = connection.execute(_ASSISTANT_ORDINAL, (key, encode_message_id(message_id))).fetchone()
            reply = asked and connection.execute(_NEXT_ORDINAL, (key, asked[0])).fetchone()
            records = reply and connection.execute(_NOTES_OF_MESSAGE, (key, reply[1], prompt_version)).fetchall()
            if records:
                texts = {
                    each.ordinal: each.text
                    for each in queries.messages_at(connection, [(key, asked[0]), (key, reply[0])])
                }
                notes += [ReplyNote(name, value, texts[reply[0]], texts[asked[0]]) for name, value in records]
    return notes


def unread_messages(
    connection: Connection, session_key: int, selection: UnreadFilter, limit: int
) -> list[UnreadMessage]:
    """Return the first unread messages of a session."""
    with snapshot(connection):
        rows = connection.execute(_UNREAD_ORDINALS, (session_key, *selection, limit))
        markers = {ordinal: (marker_index, bool(was_read)) for ordinal, marker_index, was_read in rows.fetchall()}
        return [
            UnreadMessage(message, _previous_assistant_message(connection, message), *markers[message.ordinal])
            for message in queries.messages_at(connection, [(session_key, ordinal) for ordinal in markers])
        ]


def count_unread(
    connection: Connection, session_keys: Iterable[int], selection: UnreadFilter, message_tokens_max: int
) -> list[tuple[int, int]]:
    """Return for each session the number of its unread messages, and their tokens, each message's up to `message_tokens_max`."""
    return [
        connection.execute(_UNREAD_TOTALS, (key, *selection, message_tokens_max)).fetchone() for key in session_keys
    ]


def speaker_names(connection: Connection, session_key: int) -> set[str | None]:
    """Return the names on the latest messages that users wrote in a session; None stands for those without one."""
    return {name or None for (name,) in connection.execute(_SPEAKERS, (session_key, SPEAKER_WINDOW))}


def scan_new_messages(connection: Connection, *, after_slot: int, since_ms: int, limit: int) -> NewMessagePage:
    """Scan `limit` messages of all sessions, after a slot, for unread ones that were accepted at `since_ms` or later."""
    with snapshot(connection):
        last_slot, scanned = connection.execute(_PAGE_END, (after_slot, limit)).fetchone()
        rows = connection.execute(_NEW_UNREAD, (after_slot, last_slot, since_ms)).fetchall()
    return NewMessagePage([NewMessage(*row) for row in rows], last_slot, scanned == limit)


def _previous_assistant_message(connection: Connection, message: MessageRow) -> MessageRow | None:
    row = connection.execute(_PREVIOUS_ORDINAL, message_key(message)).fetchone()
    previous = [] if row is None else queries.messages_at(connection, [(message.session_key, row[0])])
    replies = (each for each in previous if each.role == "assistant")
    return next((each for each in replies if not is_in_private_exchange(connection, each)), None)
