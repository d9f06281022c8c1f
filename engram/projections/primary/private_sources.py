"""Reads what a new answer is compared with: its user's private messages, and the words that the user says in public."""

# ruff: noqa: S608 - queries are put together from constants; values are always bound

from collections.abc import Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from engram.disk.database import Connection
from engram.projections.primary.private_exchanges import mark_private_replies
from engram.projections.primary.queries import messages_between, snapshot
from engram.projections.primary.rows import MessageKey, MessageRow
from engram.projections.primary.session_selection import SessionSelection
from engram.projections.primary.speaker_role import HAS_USER_TEXT_SQL
from engram.projections.state_machine.state import PRIVATE

NEARBY_MESSAGES: Final = 16
"""So far back, a model has surely seen a message of its chat."""

ANSWER_TOKENS_MAX: Final = 24
"""A longer private answer is no source. Most of its words are the model's own, and would mark later answers."""

SOURCES_MAX: Final = 1_000
SOURCE_CHARACTERS_MAX: Final = 32 * 1024
SOURCES_CHARACTERS_MAX: Final = 256 * 1024
"""Of one private message, and of all. The latest are read first, and answers last."""

PUBLIC_SESSIONS_MAX: Final = 32
PUBLIC_MESSAGES_MAX: Final = 200
PUBLIC_CHARACTERS_MAX: Final = 1_000
"""Of one public message."""

_PRIVATE: Final = "messages m INDEXED BY messages_private"
_TEXT: Final = "SELECT substr(text, 1, ?) FROM contents WHERE slot = ?"
_PUBLIC_TEXTS: Final = f"""
SELECT (SELECT substr(text, 1, {PUBLIC_CHARACTERS_MAX}) FROM contents WHERE contents.slot = messages.slot) FROM messages
WHERE session_key = ?1 AND ordinal >= ?2 AND ordinal < ?3 AND marks IS NULL AND {HAS_USER_TEXT_SQL}
ORDER BY ordinal DESC LIMIT ?4
"""


class PrivateText(NamedTuple):
    """A private message, or its beginning."""

    role: str
    text: str


class PrivateSources(NamedTuple):
    """What is stored before a new answer."""

    texts: Mapping[MessageKey, PrivateText]
    latest: Sequence[MessageRow]
    """The last messages of the answer's session, with the mark also on the replies to private ones."""


def has_private_messages(connection: Connection, selection: SessionSelection) -> bool:
    """Return whether any of the sessions has a private message. If no session at all has one, none is visited."""
    query = f"""
    SELECT CASE WHEN EXISTS (SELECT 1 FROM {_PRIVATE} WHERE marks IS NOT NULL) THEN EXISTS (
      SELECT 1 FROM {selection.source} WHERE {selection.condition}
      AND EXISTS (SELECT 1 FROM {_PRIVATE} WHERE m.session_key = s.session_key AND marks IS NOT NULL)
    ) END"""
    return bool(connection.execute(query, selection.values).fetchone()[0])


def read_private_sources(
    connection: Connection, selection: SessionSelection, position: MessageKey | None
) -> PrivateSources:
    """Return the private messages of the sessions, and the messages before `position`, which is None in a new session.

    A message that is only not recalled counts in its own session alone, since no other one has seen it.
    """
    own_key = 0 if position is None else position[0]
    query = f"""
    SELECT m.session_key, ordinal, role, slot FROM {selection.source}
    CROSS JOIN {_PRIVATE} ON m.session_key = s.session_key AND marks IS NOT NULL
    WHERE {selection.condition} AND (role != 'assistant' OR tokens BETWEEN 1 AND {ANSWER_TOKENS_MAX})
    AND (marks & {PRIVATE} OR m.session_key = :own_key)
    ORDER BY role = 'assistant', slot DESC LIMIT {SOURCES_MAX}"""
    with snapshot(connection):
        texts = _read_texts(connection, connection.execute(query, {**selection.values, "own_key": own_key}).fetchall())
        if position is None:
            return PrivateSources(texts, ())
        session_key, end = position
        latest = messages_between(connection, session_key, 0, end, NEARBY_MESSAGES, descending=True)[::-1]
        return PrivateSources(texts, mark_private_replies(connection, session_key, latest))


def read_public_texts(connection: Connection, selection: SessionSelection, first_known: MessageKey | None) -> list[str]:
    """Return the beginnings of people's latest messages that are not private. Their session's from `first_known` on are left out."""
    query = f"""
    SELECT s.session_key, next_ordinal FROM {selection.source} WHERE {selection.condition} AND message_count > 0
    ORDER BY updated_index DESC LIMIT {PUBLIC_SESSIONS_MAX}"""
    texts: list[str] = []
    with snapshot(connection):
        for session_key, next_ordinal in connection.execute(query, selection.values).fetchall():
            end = first_known[1] if first_known and first_known[0] == session_key else next_ordinal
            # An agent's run may have thousands of steps and few requests.
            values = (session_key, end - 4 * PUBLIC_MESSAGES_MAX, end, PUBLIC_MESSAGES_MAX - len(texts))
            texts += [text for (text,) in connection.execute(_PUBLIC_TEXTS, values)]
    return texts


def _read_texts(connection: Connection, rows: Iterable[tuple[int, int, str, int]]) -> dict[MessageKey, PrivateText]:
    texts: dict[MessageKey, PrivateText] = {}
    remaining = SOURCES_CHARACTERS_MAX
    for session_key, ordinal, role, slot in rows:
        # Once the budget is used up, each still gets its share: a few long messages must not hide all earlier ones.
        limit = max(min(remaining, SOURCE_CHARACTERS_MAX), SOURCES_CHARACTERS_MAX // SOURCES_MAX)
        (text,) = connection.execute(_TEXT, (limit, slot)).fetchone()
        texts[session_key, ordinal] = PrivateText(role, text)
        remaining -= len(text)
    return texts
