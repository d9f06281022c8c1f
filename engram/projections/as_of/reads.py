"""Reads as of an earlier log index, without what was deleted since.

Nothing is folded for them. The rows of the read models are in log order, so the past is a range of the present rows
(`primary/queries.py`); only vectors that were replaced since are looked up in the log. A deletion removes data from the past
and from the present at the same moment.
"""

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Final, NamedTuple, TypeVar

from engram.disk.database import Connection
from engram.events import Event, MessageEmbedded, WorkAbandoned
from engram.projections.as_of import records
from engram.projections.entries import Log, decoded, entries_at
from engram.projections.primary.queries import EVERY, snapshot
from engram.projections.primary.reads import SessionReads
from engram.projections.primary.rows import EmbeddingStatus, MessageRow, RecordRow, SessionRow, VectorRow
from engram.projections.state_machine.erasures import message_subject
from engram.projections.state_machine.state import first_slot, log_index_of

_DOUBTS: Final = """
SELECT ordinal, message_id, slot FROM messages
WHERE session_key = ?1 AND ordinal >= ?2 AND ordinal < ?3 AND (vectors_index > ?4 OR embedding = 2)
"""
_ALL_DOUBTS: Final = """
SELECT ordinal, message_id, slot FROM messages INDEXED BY messages_revised
WHERE session_key = ?1 AND ordinal < ?2 AND vectors_index > ?3 AND vectors_index > slot >> 20
UNION ALL SELECT ordinal, message_id, slot FROM messages INDEXED BY messages_abandoned
WHERE session_key = ?1 AND ordinal < ?2 AND vectors_index <= ?3 AND embedding = 2
ORDER BY ordinal
"""
"""The same for a whole session, by partial indexes: most messages get their vectors in their own entry, and are not in them."""
_TRACES: Final = """
SELECT r.log_index FROM traces r JOIN timeline t ON t.session_key = r.session_key AND t.log_index = r.log_index
WHERE r.session_key = ? AND r.subject = ? AND r.log_index <= ?
"""
_MOMENT: Final = """
SELECT t.log_index, t.updated_at_ms, t.is_shared, t.message_count, t.token_count, t.deletions = s.deletions, s.pending_embeddings
FROM timeline t JOIN sessions s ON s.session_key = t.session_key
WHERE t.session_key = ? AND t.log_index <= ? ORDER BY t.log_index DESC LIMIT 1
"""
_COUNTS: Final = "SELECT count(*), coalesce(sum(tokens), 0) FROM messages WHERE session_key = ? AND ordinal < ?"
_PENDING: Final = "SELECT count(*) FROM messages WHERE session_key = ? AND ordinal < ? AND embedding = 1"
_FACTS: Final = "SELECT count(*) FROM facts WHERE session_key = ? AND session_key > 0 AND slot < ?"

Answer = TypeVar("Answer")


class UnresolvedEmbedding(NamedTuple):
    """A message whose vectors at the horizon cannot be determined from the rows."""

    ordinal: int
    message_id: str
    source_index: int
    """The entry that it was appended by."""
    told_index: Sequence[int]
    """Log indexes of entries that had an effect, and may have added its vectors or abandoned its embedding."""


class EmbeddingThen(NamedTuple):
    """The embedding status of a message at the horizon, and the vectors that it had then."""

    status: EmbeddingStatus
    model: str | None
    vectors: Sequence[VectorRow]


class Cut(NamedTuple):
    """What to hide from, and restore in, a session's recall index to search the past."""

    next_ordinal: int
    """Messages from this ordinal on did not exist yet."""
    hidden: Sequence[int]
    """Ordinals of messages whose vectors came later."""
    vectors: Sequence[VectorRow]
    """Vectors that these messages had before, in order of ordinals."""
    models: frozenset[str]
    """The models that made `vectors`."""


class PastReads(SessionReads):
    """The primary store's reads as of one log index. Creating one is free."""

    def __init__(self, reads: SessionReads, log: Log, log_index: int) -> None:
        assert log_index <= reads.applied_index, "the horizon must be an applied entry"
        self.present = reads
        self.log = log
        self.horizon = log_index

    async def ask(self, question: Callable[[Connection], Answer], *, is_small: bool = False) -> Answer:
        """Run a read-only `query` on the store's connection, and return its result."""
        return await self.present.ask(question, is_small=is_small)

    @property
    def applied_index(self) -> int:
        """The log index as of which reads answer."""
        return self.horizon

    async def whole_session(self, row: SessionRow) -> SessionRow:
        """Return a session that was read here with every column as of the horizon."""
        counted = await self.ask(partial(_counted, horizon=self.horizon, row=row))
        found = await self._embeddings(row)
        states = [embedding.status for embedding in found.values()]
        return counted._replace(
            pending_embeddings=counted.pending_embeddings + states.count("pending"),
            abandoned_embeddings=states.count("abandoned"),
        )

    async def messages(
        self, session_key: int, *, after: int | None = None, limit: int, descending: bool = False
    ) -> list[MessageRow]:
        """Return messages by ordinal, after the ordinal `after`."""
        rows = await super().messages(session_key, after=after, limit=limit, descending=descending)
        return await self._as_embedded_then(session_key, rows)

    async def message(self, session_key: int, message_id: str) -> MessageRow | None:
        """Return a message; None when it was not there, or was deleted since."""
        row = await super().message(session_key, message_id)
        return None if row is None else (await self._as_embedded_then(session_key, [row]))[0]

    async def record_row(self, session_key: int, name: str) -> RecordRow | None:
        """Return a record; None when it was not there, or was deleted since."""
        found = await self._records(session_key, name)
        return found[0] if found else None

    async def record_rows(
        self, session_key: int, *, after: int = 0, limit: int, descending: bool = False
    ) -> list[RecordRow]:
        """Return the records of a session in order of their last change, after the slot `after`, or down from it."""
        found = await self._records(session_key)
        found.sort(key=lambda row: row.slot, reverse=descending)
        page = [row for row in found if not after or (row.slot < after if descending else row.slot > after)]
        return page if limit == EVERY else page[:limit]

    async def _records(self, session_key: int, name: str | None = None) -> list[RecordRow]:
        asked = partial(records.versions, horizon=self.horizon, session_key=session_key, name=name)
        there = await self.ask(asked, is_small=name is not None)
        return [*there.standing, *await records.replaced_rows(self.log, session_key, there.replaced)]

    async def cut(self, row: SessionRow) -> Cut:
        """Return what to hide from, and restore in, the recall index of a session that was read here."""
        found = await self._embeddings(row)
        return Cut(
            next_ordinal=row.next_ordinal,
            hidden=sorted(found),
            vectors=[vector for ordinal in sorted(found) for vector in found[ordinal].vectors],
            models=frozenset(each.model for each in found.values() if each.model is not None),
        )

    async def _as_embedded_then(self, session_key: int, rows: list[MessageRow]) -> list[MessageRow]:
        if not rows:
            return rows
        ordinals = [row.ordinal for row in rows]
        of_page = partial(
            _doubts, horizon=self.horizon, session_key=session_key, first=min(ordinals), end=max(ordinals) + 1
        )
        found = await self._resolved(await self.ask(of_page, is_small=True))
        return [row._replace(embedding=found[row.ordinal].status) if row.ordinal in found else row for row in rows]

    async def _embeddings(self, row: SessionRow) -> dict[int, EmbeddingThen]:
        """Return the embeddings that may have differed from the present ones, by ordinal."""
        if row.vectors_index <= self.horizon and not row.abandoned_embeddings:
            return {}
        return await self._resolved(await self.ask(partial(_all_doubts, horizon=self.horizon, row=row)))

    async def _resolved(self, doubts: Sequence[UnresolvedEmbedding]) -> dict[int, EmbeddingThen]:
        if not doubts:
            return {}
        wanted = sorted({index for doubt in doubts for index in doubt.told_index})
        told: dict[int, Sequence[Event]] = {}
        async for entry in entries_at(self.log, wanted):
            told[entry.index] = decoded(entry).events
        return {doubt.ordinal: _embedding(doubt, told) for doubt in doubts}


def _embedding(doubt: UnresolvedEmbedding, told: Mapping[int, Sequence[Event]]) -> EmbeddingThen:
    """Return the embedding that a message had after the entries in its `entry_indexes`."""
    standing = EmbeddingThen("pending", None, ())
    for index in doubt.told_index:
        for event in told.get(index, ()):
            match event:
                case MessageEmbedded() if (
                    event.message_id == doubt.message_id and (event.source_index or index) == doubt.source_index
                ):
                    rows = [
                        VectorRow(doubt.ordinal, chunk.start, chunk.end, chunk.vector, event.model)
                        for chunk in event.chunks
                    ]
                    standing = EmbeddingThen("done", event.model, rows)
                case WorkAbandoned(work="embedding") if event.message_id == doubt.message_id:
                    if standing.status == "pending":
                        standing = EmbeddingThen("abandoned", None, ())
                case _:
                    pass
    return standing


def _doubts(connection: Connection, horizon: int, session_key: int, first: int, end: int) -> list[UnresolvedEmbedding]:
    """Return the messages with ordinals from `first` up to, not including, `end` whose embedding may have differed at the horizon."""
    with snapshot(connection):
        rows = connection.execute(_DOUBTS, (session_key, first, end, horizon)).fetchall()
        return [_doubt(connection, horizon, session_key, *row) for row in rows]


def _all_doubts(connection: Connection, horizon: int, row: SessionRow) -> list[UnresolvedEmbedding]:
    """Return all such messages of a session; `row` is as of the horizon."""
    with snapshot(connection):
        rows = connection.execute(_ALL_DOUBTS, (row.session_key, row.next_ordinal, horizon)).fetchall()
        return [_doubt(connection, horizon, row.session_key, *each) for each in rows]


def _doubt(
    connection: Connection, horizon: int, session_key: int, ordinal: int, message_id: str, slot: int
) -> UnresolvedEmbedding:
    told_index = _traces(connection, session_key, message_id, slot, horizon)
    return UnresolvedEmbedding(ordinal, message_id, log_index_of(slot), told_index)


def _counted(connection: Connection, horizon: int, row: SessionRow) -> SessionRow:
    """Return a session with its counts as of the horizon. Pending embeddings are counted as of now."""
    place = (row.session_key, row.next_ordinal)
    with snapshot(connection):
        found = connection.execute(_MOMENT, (row.session_key, horizon)).fetchone()
        if found is None:  # it was deleted a moment ago
            return row
        changed, updated_at_ms, is_shared, messages_there, tokens, has_lost_none, is_pending = found
        if not has_lost_none:
            messages_there, tokens = connection.execute(_COUNTS, place).fetchone()
        (pending,) = connection.execute(_PENDING, place).fetchone() if is_pending else (0,)
        (facts_there,) = connection.execute(_FACTS, (row.session_key, first_slot(horizon + 1))).fetchone()
    return row._replace(
        message_count=messages_there,
        token_count=tokens,
        fact_count=facts_there,
        pending_embeddings=pending,
        updated_index=changed,
        updated_at_ms=updated_at_ms,
        visibility="shared" if is_shared else "private",
    )


def _traces(connection: Connection, session_key: int, message_id: str, slot: int, horizon: int) -> list[int]:
    subject = message_subject(message_id)
    rows = connection.execute(_TRACES, (session_key, subject, horizon)).fetchall()
    return sorted({log_index_of(slot), *(row[0] for row in rows)})
