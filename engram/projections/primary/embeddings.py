"""Queries about embeddings: which messages have vectors of which space, and which are pending.

No column stores a vector's dimension. All vectors of a log entry come from one embedder, so one of them gives the dimension of all;
reading it for each message would scan the whole table.
"""

# ruff: noqa: S608 - statements are put together from this module's own constants; values are always bound

from collections.abc import Mapping, Sequence
from typing import Any, Final, NamedTuple

from engram.disk.batches import Batch, fetch_batch
from engram.disk.database import Connection
from engram.projections.primary.message_columns import MODEL_SQL
from engram.projections.primary.queries import EMBEDDING_STATUSES, snapshot
from engram.projections.primary.rows import EmbeddedRow, EmbeddingSpace, EmbeddingStatus, PendingEmbedding
from engram.projections.primary.schema import decode_metadata
from engram.projections.state_machine.state import PRESENT, first_slot, slot_log_index

_SLOTS_PER_ENTRY: Final = first_slot(1)
"""Slots of an entry."""

_DIMENSION: Final = f"""coalesce((
  SELECT length(vector) / 2 FROM vectors v
  WHERE v.slot >= m.vectors_index * {_SLOTS_PER_ENTRY} AND v.slot < (m.vectors_index + 1) * {_SLOTS_PER_ENTRY} AND v.session_key > 0 LIMIT 1
), 0)"""
_COUNT_BY_SPACE: Final = f"""
SELECT max(slot), model, {_DIMENSION} AS dimension, count(*)
FROM (SELECT slot, {MODEL_SQL} AS model, vectors_index FROM messages WHERE slot > ?1 ORDER BY slot LIMIT ?2) m
GROUP BY model, dimension
"""
_IN_OTHER_SPACES: Final = f"""
SELECT m.slot, s.tenant, s.session_id, m.message_id, c.text
FROM messages m CROSS JOIN contents c USING (slot) CROSS JOIN sessions s USING (session_key)
WHERE m.slot > ?1 AND m.slot <= ?2 AND ({MODEL_SQL} <> ?3 OR {_DIMENSION} NOT IN (?4, 0)) ORDER BY m.slot
"""
_CHUNKS: Final = f"""
SELECT v.slot, s.tenant, s.session_id, p.agent_id, p.user_id, m.message_id, m.ordinal, v.chunk, v.start, v."end", m.role, c.name,
  coalesce(m.occurred_at_ms, m.at_ms), iif(v.chunk = 0, c.text, NULL), {MODEL_SQL}, v.vector, m.slot, c.metadata
FROM vectors v CROSS JOIN messages m ON m.session_key = v.session_key AND m.ordinal = v.ordinal
CROSS JOIN contents c ON c.slot = m.slot CROSS JOIN sessions s ON s.session_key = v.session_key
LEFT JOIN profiles p ON p.profile_slot = s.profile_slot
WHERE v.slot >= ? AND v.slot < ? ORDER BY v.slot
"""
"""Only the first chunk of a message has its text: a long one has hundreds of chunks, and all are in one entry."""
_WAITING_TENANTS: Final = (
    "SELECT DISTINCT tenant FROM sessions INDEXED BY sessions_pending WHERE pending_embeddings > 0"
)
_PENDING_OF_TENANT: Final = """
SELECT m.slot, s.tenant, s.session_id, m.message_id, c.text
FROM sessions s INDEXED BY sessions_pending CROSS JOIN messages m USING (session_key) CROSS JOIN contents c USING (slot)
WHERE s.pending_embeddings > 0 AND s.tenant = ? AND m.embedding = 1 LIMIT ?
"""
_PAGE_END: Final = "SELECT max(slot), count(*) FROM (SELECT slot FROM messages WHERE slot > ?1 ORDER BY slot LIMIT ?2)"


class SpaceCounts(NamedTuple):
    """The number of messages with vectors of each space, in a range of slots; `end` is its last slot, None when there are no more."""

    messages: Mapping[EmbeddingSpace, int]
    end: int | None


class OtherSpacePage(NamedTuple):
    """The messages with vectors of another space, in a range of slots; `end` is its last slot, None when there are no more."""

    messages: Sequence[PendingEmbedding]
    end: int | None


def count_by_space(connection: Connection, *, after: int, limit: int) -> SpaceCounts:
    """Count the next `limit` messages after the slot `after`; those without vectors are left out."""
    rows = connection.execute(_COUNT_BY_SPACE, (after, limit)).fetchall()
    scanned_count = sum(row[3] for row in rows)
    counts = {EmbeddingSpace(model, dimension): number for _, model, dimension, number in rows if model is not None}
    return SpaceCounts(counts, max(row[0] for row in rows) if scanned_count == limit else None)


def find_in_other_spaces(connection: Connection, space: EmbeddingSpace, *, after: int, limit: int) -> OtherSpacePage:
    """Return which of the next `limit` messages after the slot `after` have vectors, but not of `space`; one batch at most."""
    with snapshot(connection):
        end, scanned_count = connection.execute(_PAGE_END, (after, limit)).fetchone()
        rows = fetch_batch(connection, _IN_OTHER_SPACES, (after, end, space.model, space.dimension), None)
    if rows.is_full:
        return OtherSpacePage(_to_pending_embeddings(rows), rows[-1][0])
    return OtherSpacePage(_to_pending_embeddings(rows), end if scanned_count == limit else None)


def pending_embeddings(connection: Connection, *, after: int = 0, limit: int) -> Batch[PendingEmbedding]:
    """Return messages that wait for vectors, after the log index `after`.

    An entry is never cut, so that the last row's log index is the next `after`: there may be more rows than
    `limit` by what is left of the last entry. Long texts fill the batch with fewer.
    """
    return _messages_by_status(connection, "pending", after, limit)


def next_embedding_batch(connection: Connection, *, limit: int) -> list[PendingEmbedding]:
    """Return pending messages: the oldest, or an equal share of each tenant if those fill a batch."""
    oldest = pending_embeddings(connection, limit=limit)
    tenants = connection.execute(_WAITING_TENANTS).fetchall() if oldest.is_full else []
    if len(tenants) <= 1:
        return oldest
    share = max(1, limit // len(tenants))
    shares = (
        fetch_batch(connection, _PENDING_OF_TENANT, (*tenant_row, share), share) for tenant_row in tenants[:limit]
    )
    return _to_pending_embeddings([row for rows in shares for row in rows])


def abandoned_embeddings(connection: Connection, *, after: int = 0, limit: int) -> list[PendingEmbedding]:
    """Return messages whose embedding was given up; paged as `pending_embeddings` is."""
    return _messages_by_status(connection, "abandoned", after, limit)


def chunks_embedded_after(connection: Connection, cursor: int, limit: int) -> Batch[EmbeddedRow]:
    """Return chunks whose vectors were given after the log index `cursor`, in log order; paged as `pending_embeddings` is.

    The chunks of a message share one copy of its text.
    """
    texts: dict[int, str] = {}
    with snapshot(connection):
        rows = fetch_whole_entries(connection, _CHUNKS, cursor, limit)
        chunks = Batch[EmbeddedRow](is_full=rows.is_full)
        for slot, *row, text, model, vector, message_slot, metadata in rows:
            if message_slot not in texts:
                texts[message_slot] = _read_text(connection, message_slot) if text is None else text
            indexes = slot_log_index(slot), slot_log_index(message_slot)
            chunks.append(
                EmbeddedRow._make((*row, texts[message_slot], model, vector, *indexes, decode_metadata(metadata)))
            )
    return chunks


def _read_text(connection: Connection, slot: int) -> str:
    """Return the text of a message whose first chunk is missing, as in a damaged file."""
    text: str = connection.execute("SELECT text FROM contents WHERE slot = ?", (slot,)).fetchone()[0]
    return text


def embedding_space(connection: Connection) -> EmbeddingSpace | None:
    """Return the space of the newest vectors; None when there are none."""
    query = (
        f"SELECT {MODEL_SQL}, length(v.vector) / 2 FROM vectors v"
        " CROSS JOIN messages m ON m.session_key = v.session_key AND m.ordinal = v.ordinal ORDER BY v.slot DESC LIMIT 1"
    )
    row = connection.execute(query).fetchone()
    return None if row is None else EmbeddingSpace(*row)


def _messages_by_status(
    connection: Connection, status: EmbeddingStatus, after: int, limit: int
) -> Batch[PendingEmbedding]:
    code = EMBEDDING_STATUSES.index(status)
    query = (
        "SELECT m.slot, s.tenant, s.session_id, m.message_id, c.text"
        " FROM messages m CROSS JOIN contents c USING (slot) CROSS JOIN sessions s USING (session_key)"
        f" WHERE m.embedding = {code} AND m.slot >= ? AND m.slot < ? ORDER BY m.slot"
    )
    rows = fetch_whole_entries(connection, query, after, limit)
    return Batch(_to_pending_embeddings(rows), is_full=rows.is_full)


def fetch_whole_entries(connection: Connection, query: str, after: int, limit: int) -> Batch[tuple[Any, ...]]:
    """Return one batch of the rows of `query`, which takes a range of slots and whose rows begin with a slot.

    The last entry is complete, so that its log index can be the next cursor.
    """
    with snapshot(connection):
        rows = fetch_batch(connection, query, (first_slot(after + 1), first_slot(PRESENT)), limit)
        if rows.is_full:
            slot = rows[-1][0]
            rows.extend(connection.execute(query, (slot + 1, first_slot(slot_log_index(slot) + 1))))
    return rows


def _to_pending_embeddings(rows: Sequence[tuple[Any, ...]]) -> list[PendingEmbedding]:
    """Return messages to embed from rows of slot, tenant, session id, message id and text."""
    return [
        PendingEmbedding(tenant, session_id, message_id, slot_log_index(slot), text)
        for slot, tenant, session_id, message_id, text in rows
    ]
