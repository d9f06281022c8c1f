"""Queries about embeddings: which messages have vectors of which space, and which are pending.

No column stores a vector's dimension. All vectors of a log entry come from one embedder, so one of them gives the dimension of all;
reading it for each message would scan the whole table.
"""

# ruff: noqa: S608 - statements are put together from this module's own constants; values are always bound

from collections.abc import Mapping, Sequence
from typing import Any, Final, NamedTuple

from engram.disk.database import Connection
from engram.projections.primary.message_columns import MODEL_SQL
from engram.projections.primary.queries import EMBEDDING_STATUSES, snapshot
from engram.projections.primary.rows import EmbeddedRow, EmbeddingSpace, EmbeddingStatus, PendingEmbedding
from engram.projections.primary.schema import decode_metadata
from engram.projections.state_machine.state import PRESENT, first_slot, slot_log_index

_SLOTS_PER_ENTRY: Final = first_slot(1)
"""Slots of an entry."""

_PAGE_WITH_DIMENSIONS: Final = f"""
WITH page AS (
  SELECT slot, session_key, message_id, {MODEL_SQL} AS model, vectors_index FROM messages WHERE slot > ?1 ORDER BY slot LIMIT ?2
), sized AS (
  SELECT *, coalesce((
    SELECT length(vector) / 2 FROM vectors v
    WHERE v.slot >= vectors_index * {_SLOTS_PER_ENTRY} AND v.slot < (vectors_index + 1) * {_SLOTS_PER_ENTRY} AND v.session_key > 0 LIMIT 1
  ), 0) AS dimension FROM page
)
"""
_COUNT_BY_SPACE: Final = (
    _PAGE_WITH_DIMENSIONS + "SELECT max(slot), model, dimension, count(*) FROM sized GROUP BY model, dimension"
)
_IN_OTHER_SPACES: Final = (
    _PAGE_WITH_DIMENSIONS
    + """
SELECT sized.slot, s.tenant, s.session_id, sized.message_id, c.text
FROM sized CROSS JOIN contents c USING (slot) CROSS JOIN sessions s USING (session_key)
WHERE model <> ?3 OR (dimension <> ?4 AND dimension <> 0) ORDER BY sized.slot
"""
)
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
    """Return which of the next `limit` messages after the slot `after` have vectors, but not of `space`."""
    with snapshot(connection):
        end, scanned_count = connection.execute(_PAGE_END, (after, limit)).fetchone()
        rows = connection.execute(_IN_OTHER_SPACES, (after, limit, space.model, space.dimension)).fetchall()
    return OtherSpacePage(_to_pending_embeddings(rows), end if scanned_count == limit else None)


def pending_embeddings(connection: Connection, *, after: int = 0, limit: int) -> list[PendingEmbedding]:
    """Return messages that wait for vectors, after the log index `after`.

    An entry is never cut, so that the last row's log index is the next `after`: there may be more rows than
    `limit` by what is left of the last entry.
    """
    return _messages_by_status(connection, "pending", after, limit)


def next_embedding_batch(connection: Connection, *, limit: int) -> list[PendingEmbedding]:
    """Return pending messages: the oldest, or an equal share of each tenant if at least `limit` are pending."""
    oldest = pending_embeddings(connection, limit=limit)
    tenants = connection.execute(_WAITING_TENANTS).fetchall() if len(oldest) >= limit else []
    if len(tenants) <= 1:
        return oldest
    share = max(1, limit // len(tenants))
    return _to_pending_embeddings(
        [row for tenant_row in tenants[:limit] for row in connection.execute(_PENDING_OF_TENANT, (*tenant_row, share))]
    )


def abandoned_embeddings(connection: Connection, *, after: int = 0, limit: int) -> list[PendingEmbedding]:
    """Return messages whose embedding was given up; paged as `pending_embeddings` is."""
    return _messages_by_status(connection, "abandoned", after, limit)


def chunks_embedded_after(connection: Connection, cursor: int, limit: int) -> list[EmbeddedRow]:
    """Return chunks whose vectors were given after the log index `cursor`, in log order; paged as `pending_embeddings` is."""
    query = (
        "SELECT v.slot, s.tenant, s.session_id, p.agent_id, p.user_id, m.message_id, m.ordinal, v.chunk, v.start,"
        f' v."end", m.role, c.name, coalesce(m.occurred_at_ms, m.at_ms), c.text, {MODEL_SQL}, v.vector, m.slot, c.metadata'
        " FROM vectors v CROSS JOIN messages m ON m.session_key = v.session_key AND m.ordinal = v.ordinal"
        " CROSS JOIN contents c ON c.slot = m.slot CROSS JOIN sessions s ON s.session_key = v.session_key"
        " LEFT JOIN profiles p ON p.session_key = s.session_key"
        " WHERE v.slot >= ? AND v.slot < ? ORDER BY v.slot LIMIT ?"
    )
    rows = fetch_whole_entries(connection, query, cursor, limit)
    return [
        EmbeddedRow._make((*row, slot_log_index(slot), slot_log_index(message_slot), decode_metadata(metadata)))
        for slot, *row, message_slot, metadata in rows
    ]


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
) -> list[PendingEmbedding]:
    code = EMBEDDING_STATUSES.index(status)
    query = (
        "SELECT m.slot, s.tenant, s.session_id, m.message_id, c.text"
        " FROM messages m CROSS JOIN contents c USING (slot) CROSS JOIN sessions s USING (session_key)"
        f" WHERE m.embedding = {code} AND m.slot >= ? AND m.slot < ? ORDER BY m.slot LIMIT ?"
    )
    return _to_pending_embeddings(fetch_whole_entries(connection, query, after, limit))


def fetch_whole_entries(connection: Connection, query: str, after: int, limit: int) -> list[tuple[Any, ...]]:
    """Return rows of `query`, which begin with a slot. The last entry is complete, so that its log index can be the next cursor."""
    with snapshot(connection):
        rows = connection.execute(query, (first_slot(after + 1), first_slot(PRESENT), limit)).fetchall()
        if len(rows) == limit:
            slot = rows[-1][0]
            end = first_slot(slot_log_index(slot) + 1)
            rows += connection.execute(query, (slot + 1, end, -1)).fetchall()
    return rows


def _to_pending_embeddings(rows: Sequence[tuple[Any, ...]]) -> list[PendingEmbedding]:
    """Return messages to embed from rows of slot, tenant, session id, message id and text."""
    return [
        PendingEmbedding(tenant, session_id, message_id, slot_log_index(slot), text)
        for slot, tenant, session_id, message_id, text in rows
    ]
