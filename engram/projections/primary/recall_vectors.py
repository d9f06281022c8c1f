"""The vectors of the recall models, one row for each log entry, and the texts that lack them.

A row is blanked when its entry is erased, so a replaced file keeps its vectors for `as_of` as long as it keeps its text. The messages of
a session get theirs in order: those after a model's last row are pending for it, and so are earlier ones that were edited.

A row with `shares_previous` has no vector: readers take that of the previous message. So erasing a request leaves no copy,
and its answer then ranks by its built-in vector, like a text that the model cannot read.
"""

# ruff: noqa: S608 - statements are put together from this module's own constants and the names of models; other values are bound

from collections.abc import Collection, Mapping, Sequence
from typing import Final, NamedTuple, get_args

from engram.disk.bulk import select_by_keys
from engram.disk.database import Connection
from engram.events import FILES_COLLECTION, NOTES_COLLECTION, RECALL_VECTOR_BYTES, RecallModelName, Role
from engram.projections.primary.message_columns import VERSION_SQL
from engram.projections.primary.record_vectors import RecordVectors, RecordVersion
from engram.projections.state_machine.state import ENTRY_BITS

LINE_TOKENS: Final = 8
"""About what the date and the speaker add to a message in a context."""

_IS_INDEXED: Final = "likelihood(v.session_key > 0, 1.0)"
"""The condition of the partial index. Without the hint, SQLite 3.40 searches by this range, and so through all users."""

_OF_SESSION: Final = f"v.model = '{{model}}' AND v.session_key = s.session_key AND {_IS_INDEXED}"
_OF_PREVIOUS_MESSAGE: Final = """
SELECT p.vectors FROM messages request CROSS JOIN recall_vectors p
ON p.model = v.model AND p.session_key = v.session_key AND likelihood(p.session_key > 0, 1.0) AND p.name = '' AND p.number = request.ordinal
WHERE request.session_key = v.session_key AND request.ordinal = v.number - 1
  AND p.slot < v.slot AND p.source_index >= coalesce(request.edited_index, 0)
"""
"""A deleted or edited message is gone from `messages` at once, while its vector waits for the eraser."""
_MESSAGE_VECTORS: Final = f"""
SELECT v.session_key, number, v.slot >> {ENTRY_BITS}, iif(shares_previous, coalesce(({_OF_PREVIOUS_MESSAGE}), x''), vectors)
"""
_OF_MESSAGE: Final = f"{_OF_SESSION} AND name = '' AND number = m.ordinal AND source_index = {VERSION_SQL}"
_EDITED_MESSAGES: Final = "messages m INDEXED BY messages_edited"
_IS_EDITED: Final = "m.session_key = s.session_key AND m.edited_index IS NOT NULL"
_OF_MESSAGES: Final = f"""
WITH s (session_key, first, known_index) AS (VALUES (?,?,?))
{_MESSAGE_VECTORS} FROM s CROSS JOIN recall_vectors v ON {_OF_SESSION} AND name = '' AND number >= first
CROSS JOIN messages m ON m.session_key = v.session_key AND m.ordinal = number AND source_index = {VERSION_SQL}
UNION ALL
{_MESSAGE_VECTORS} FROM s CROSS JOIN {_EDITED_MESSAGES} ON {_IS_EDITED} AND m.ordinal < first
CROSS JOIN recall_vectors v ON {_OF_MESSAGE} AND v.slot >> {ENTRY_BITS} > known_index
"""
_OF_VERSION: Final = (
    f"FROM recall_vectors v WHERE model = ? AND session_key = ? AND {_IS_INDEXED} AND name = ? AND source_index = ?"
)
_LAST_ORDINAL: Final = f"coalesce((SELECT max(number) FROM recall_vectors v WHERE {_OF_SESSION} AND v.name = ''), -1)"
_PENDING_MESSAGES: Final = f"m.session_key = s.session_key AND m.tokens > 0 AND m.ordinal > {_LAST_ORDINAL}"
_PENDING_EDITS: Final = f"""
{_IS_EDITED} AND m.tokens > 0 AND m.ordinal <= {_LAST_ORDINAL} AND NOT EXISTS (SELECT 1 FROM recall_vectors v WHERE {_OF_MESSAGE})
"""
_OF_RECORD: Final = (
    f"FROM recall_vectors v WHERE {_OF_SESSION} AND v.name = r.name AND source_index = r.slot >> {ENTRY_BITS}"
)
_PENDING_RECORDS: Final = f"""
r.session_key = s.session_key AND collection IN ('{FILES_COLLECTION}', '{NOTES_COLLECTION}') AND collection <> ''
AND NOT EXISTS (SELECT 1 {_OF_RECORD} AND is_last)
"""
_COUNT_PENDING: Final = f"""
WITH s (session_key) AS (VALUES (?))
SELECT session_key, (SELECT count(*) FROM messages m WHERE {_PENDING_MESSAGES})
  + (SELECT count(*) FROM {_EDITED_MESSAGES} WHERE {_PENDING_EDITS})
  + (SELECT count(*) FROM records r INDEXED BY records_by_collection WHERE {_PENDING_RECORDS}) FROM s
"""
_MESSAGE_TEXTS: Final = (
    f"SELECT tenant, session_id, m.slot, message_id, role, substr(text, 1, ?3), m.ordinal, m.at_ms, 0, {VERSION_SQL}"
)
_NEXT_MESSAGES: Final = f"""
{_MESSAGE_TEXTS} FROM sessions s CROSS JOIN messages m ON {_PENDING_MESSAGES} CROSS JOIN contents c ON c.slot = m.slot
WHERE s.session_key = ?1 ORDER BY m.ordinal LIMIT ?2
"""
_NEXT_EDITS: Final = f"""
{_MESSAGE_TEXTS} FROM sessions s CROSS JOIN {_EDITED_MESSAGES} ON {_PENDING_EDITS} CROSS JOIN contents c ON c.slot = m.slot
WHERE s.session_key = ?1 ORDER BY m.edited_index LIMIT ?2
"""
_NEXT_RECORDS: Final = f"""
SELECT tenant, session_id, r.slot, '', NULL, '', 0, 0, (SELECT coalesce(max(number + length(vectors) / {RECALL_VECTOR_BYTES}), 0) {_OF_RECORD}),
  r.slot >> {ENTRY_BITS}
FROM sessions s CROSS JOIN records r INDEXED BY records_by_collection ON {_PENDING_RECORDS} WHERE s.session_key = ? LIMIT ?
"""
_COUNT_BEFORE: Final = """
WITH wanted (session_key, bound) AS (VALUES (?,?))
SELECT message_count - (SELECT count(*) FROM messages m WHERE m.session_key = s.session_key AND m.ordinal >= bound)
FROM wanted CROSS JOIN sessions s USING (session_key)
"""
"""Counted from the end, where there are few."""
_IS_AT_REST: Final = f"""
SELECT total(token_count + {LINE_TOKENS} * message_count) <= ?3 AND NOT total(EXISTS (
  SELECT 1 FROM records r INDEXED BY records_by_collection
  WHERE r.session_key = s.session_key AND collection IN ('{FILES_COLLECTION}', '{NOTES_COLLECTION}') AND collection <> ''
)) FROM sessions s WHERE tenant = ?1 AND user_hash = ?2
"""
_OWNERS: Final = """
WITH wanted (tenant, session_id) AS (VALUES (?,?))
SELECT session_key, tenant, CASE WHEN user_hash NOTNULL THEN 'user_hash' WHEN agent_hash NOTNULL THEN 'agent_hash' ELSE 'session_key' END,
  coalesce(user_hash, agent_hash, session_key) FROM wanted CROSS JOIN sessions USING (tenant, session_id)
"""


class Owner(NamedTuple):
    """A user; for sessions without one, an agent; else a session."""

    tenant: str
    column: str
    value: int


class PendingText(NamedTuple):
    """A message without vectors, or, without a message id, a note or a file."""

    tenant: str
    session_id: str
    slot: int
    message_id: str
    role: Role | None
    text: str
    ordinal: int
    at_ms: int
    first_passage: int
    version: int


def has_any(connection: Connection, model: RecallModelName) -> bool:
    """Return whether this memory has any vectors of a model."""
    query = "SELECT 1 FROM recall_vectors WHERE model = ? AND session_key > 0 LIMIT 1"
    return connection.execute(query, (model,)).fetchone() is not None


def has_any_in(connection: Connection, model: RecallModelName, session_keys: Collection[int]) -> bool:
    """Return whether one of these sessions has vectors of a model."""
    query = f"SELECT 1 FROM json_each(?) CROSS JOIN recall_vectors v ON model = ? AND session_key = value AND {_IS_INDEXED} LIMIT 1"
    return connection.execute(query, (str(list(session_keys)), model)).fetchone() is not None


def read_message_vectors(
    connection: Connection, model: RecallModelName, firsts: Sequence[tuple[int, int, int]]
) -> list[tuple[int, int, int, bytes]]:
    """Return session key, ordinal, log index and vectors of messages, in order.

    Each of `firsts` has a session key, the first ordinal, and a log index after which the vectors of earlier, edited messages count.
    """
    return sorted(select_by_keys(connection, _OF_MESSAGES.format(model=model), firsts))


def count_messages_before(connection: Connection, bounds: Sequence[tuple[int, int]]) -> int:
    """Return how many messages exist before some ordinals, in all; `bounds` are session keys, each with its ordinal."""
    return sum(count for (count,) in select_by_keys(connection, _COUNT_BEFORE, bounds))


def read_record_vectors(
    connection: Connection, model: RecallModelName, versions: Sequence[RecordVersion]
) -> RecordVectors | None:
    """Return the vectors of these versions of notes or files; None unless all have all of theirs."""
    query = f"SELECT slot >> {ENTRY_BITS}, is_last, vectors {_OF_VERSION} ORDER BY number"
    vectors, log_index = [], 0
    for version in reversed(versions):  # if any lacks them, it is usually the newest
        rows = connection.execute(query, (model, *version)).fetchall()
        if not rows or not rows[-1][1]:
            return None
        vectors.append(b"".join(row[2] for row in rows))
        log_index = max(log_index, rows[-1][0])
    return RecordVectors(vectors[::-1], "i1", log_index)


def find_entries(connection: Connection, versions: Sequence[RecordVersion]) -> list[int]:
    """Return the log indexes of the vectors of these versions."""
    query = f"SELECT slot >> {ENTRY_BITS} {_OF_VERSION}"
    keys = [(model, *version) for version in versions for model in get_args(RecallModelName)]
    return [row[0] for key in keys for row in connection.execute(query, key)]


def blank(connection: Connection, log_indexes: Collection[int]) -> None:
    """Blank the rows of those erased entries that have one, in the caller's transaction."""
    connection.execute(
        "UPDATE recall_vectors SET session_key = 0, name = '', vectors = x''"
        f" WHERE slot IN (SELECT value << {ENTRY_BITS} FROM json_each(?))",
        (str(sorted(log_indexes)),),
    )


def list_sessions(connection: Connection, after: int, limit: int) -> list[tuple[int, str, str]]:
    """Return key, tenant and id of the sessions after a key."""
    query = "SELECT session_key, tenant, session_id FROM sessions WHERE session_key > ? ORDER BY session_key LIMIT ?"
    return connection.execute(query, (after, limit)).fetchall()


def find_owners(connection: Connection, names: Sequence[tuple[str, str]]) -> dict[int, Owner]:
    """Return the owners of sessions, given by tenant and id, by session key."""
    return {row[0]: Owner(*row[1:]) for row in select_by_keys(connection, _OWNERS, names)}


def find_large_owners(
    connection: Connection, owners: Collection[Owner], tokens_min: int
) -> dict[Owner, dict[int, int]]:
    """Return those owners whose lines have more tokens than that, with their numbers of messages by session key.

    Records count by their bytes.
    """
    large = {}
    for owner in owners:
        query = f"SELECT session_key, message_count, max(token_count, text_bytes / 4) FROM sessions WHERE tenant = ? AND {owner.column} = ?"
        query += "" if owner.column == "user_hash" else " AND +user_hash IS NULL"
        rows = connection.execute(query, (owner.tenant, owner.value)).fetchall()
        if sum(tokens + LINE_TOKENS * count for _, count, tokens in rows) > tokens_min:
            large[owner] = {key: count for key, count, _ in sorted(rows)}
    return large


def find_owners_at_rest(connection: Connection, rest_tokens: Mapping[Owner, int]) -> set[Owner]:
    """Return those users whose lines have no more tokens than their limit, and who have no file or note."""
    return {
        owner
        for owner, tokens in rest_tokens.items()
        if connection.execute(_IS_AT_REST, (owner.tenant, owner.value, tokens)).fetchone()[0]
    }


def count_pending(connection: Connection, model: RecallModelName, session_keys: Collection[int]) -> dict[int, int]:
    """Return how many messages, notes and files lack vectors, by session key."""
    return dict(select_by_keys(connection, _COUNT_PENDING.format(model=model), [(key,) for key in session_keys]))


def list_pending(
    connection: Connection, model: RecallModelName, session_key: int, limit: int, characters_max: int
) -> list[PendingText]:
    """Return the next messages of a session that lack vectors; if there are none, such notes and files."""
    rows = connection.execute(_NEXT_MESSAGES.format(model=model), (session_key, limit, characters_max)).fetchall()
    rows = rows or connection.execute(_NEXT_EDITS.format(model=model), (session_key, limit, characters_max)).fetchall()
    rows = rows or connection.execute(_NEXT_RECORDS.format(model=model), (session_key, limit)).fetchall()
    return list(map(PendingText._make, rows))
