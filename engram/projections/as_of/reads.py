"""Reads as of an earlier log index, without what was deleted since.

Nothing is folded for them. The rows of the read models are in log order, so the past is a range of the present rows
(`primary/queries.py`); only vectors that were replaced since are looked up in the log. A deletion removes data from the past
and from the present at the same moment.
"""

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Final, NamedTuple

from engram.disk.database import Connection
from engram.events import Event, MessageEmbedded, WorkAbandoned
from engram.projections.as_of import records
from engram.projections.entries import ReadableLog, decode_entry, read_entries_at
from engram.projections.primary.cache import ResultCache
from engram.projections.primary.conversation import Conversation
from engram.projections.primary.note_queries import NoteOwner, notes_version
from engram.projections.primary.queries import NO_LIMIT, session_as_of, snapshot
from engram.projections.primary.reads import SessionReads
from engram.projections.primary.rows import (
    EmbeddingStatus,
    MessageKey,
    MessageRow,
    NoteRow,
    RecordRow,
    SessionRow,
    VectorRow,
)
from engram.projections.primary.session_selection import SessionSelection
from engram.projections.primary.turns import OrdinalQuery
from engram.projections.state_machine.erasures import message_trace_subject
from engram.projections.state_machine.state import first_slot, slot_log_index

_UNRESOLVED_IN_RANGE: Final = """
SELECT ordinal, message_id, slot FROM messages
WHERE session_key = ?1 AND ordinal >= ?2 AND ordinal < ?3 AND (vectors_index > ?4 OR embedding = 2)
"""
_UNRESOLVED_IN_SESSION: Final = """
SELECT ordinal, message_id, slot FROM messages INDEXED BY messages_revised
WHERE session_key = ?1 AND ordinal < ?2 AND vectors_index > ?3 AND vectors_index > slot >> 20
UNION ALL SELECT ordinal, message_id, slot FROM messages INDEXED BY messages_abandoned_by_session
WHERE session_key = ?1 AND ordinal < ?2 AND vectors_index <= ?3 AND embedding = 2
ORDER BY ordinal
"""
"""The same for a whole session, by partial indexes: most messages get their vectors in their own entry, and are not in them."""
_TRACES: Final = """
SELECT r.log_index FROM traces r JOIN timeline t ON t.session_key = r.session_key AND t.log_index = r.log_index
WHERE r.session_key = ? AND r.subject = ? AND r.log_index <= ?
"""
_TIMELINE_ROW: Final = """
SELECT t.log_index, t.updated_at_ms, t.is_shared, t.message_count, t.token_count, t.deletions = s.deletions, s.pending_embeddings
FROM timeline t JOIN sessions s ON s.session_key = t.session_key
WHERE t.session_key = ? AND t.log_index <= ? ORDER BY t.log_index DESC LIMIT 1
"""
_COUNTS: Final = "SELECT count(*), coalesce(sum(tokens), 0) FROM messages WHERE session_key = ? AND ordinal < ?"
_PENDING: Final = "SELECT count(*) FROM messages WHERE session_key = ? AND ordinal < ? AND embedding = 1"
_FACTS: Final = "SELECT count(*) FROM facts WHERE session_key = ? AND session_key > 0 AND slot < ?"


class UnresolvedEmbedding(NamedTuple):
    """A message whose vectors at the horizon cannot be determined from the rows."""

    ordinal: int
    message_id: str
    source_index: int
    """The entry that it was appended by."""
    entry_indexes: Sequence[int]
    """Log indexes of entries that had an effect, and may have added its vectors or abandoned its embedding."""


class PastEmbedding(NamedTuple):
    """The embedding status of a message at the horizon, and the vectors that it had then."""

    status: EmbeddingStatus
    model: str | None
    vectors: Sequence[VectorRow]


class RecallIndexRewind(NamedTuple):
    """What to hide from, and restore in, a session's recall index to search the past."""

    next_ordinal: int
    """Messages from this ordinal on did not exist yet."""
    hidden: Sequence[int] = ()
    """Ordinals of messages whose vectors came later."""
    vectors: Sequence[VectorRow] = ()
    """Vectors that these messages had before, in order of ordinals."""
    models: frozenset[str] = frozenset()
    """The models that made `vectors`."""


class PastReads(SessionReads):
    """The primary store's reads as of one log index. Creating one is free."""

    def __init__(self, reads: SessionReads, log: ReadableLog, log_index: int) -> None:
        assert log_index <= reads.applied_index, "the horizon must be an applied entry"
        self.present = reads
        self.log = log
        self.horizon = log_index

    async def run_query[ResultT](self, query: Callable[[Connection], ResultT], *, is_small: bool = False) -> ResultT:
        """Run a read-only `query` on the store's connection, and return its result."""
        return await self.present.run_query(query, is_small=is_small)

    @property
    def applied_index(self) -> int:
        """The log index as of which reads answer."""
        return self.horizon

    async def session_with_past_counts(self, row: SessionRow) -> SessionRow:
        """Return a session that was read here with every column as of the horizon."""
        counted = await self.run_query(partial(_with_past_counts, horizon=self.horizon, row=row))
        embeddings = await self._past_embeddings(row)
        states = [embedding.status for embedding in embeddings.values()]
        return counted._replace(
            pending_embeddings=counted.pending_embeddings + states.count("pending"),
            abandoned_embeddings=states.count("abandoned"),
        )

    async def messages(
        self, session_key: int, *, after: int | None = None, limit: int, descending: bool = False
    ) -> list[MessageRow]:
        """Return messages by ordinal, after the ordinal `after`."""
        rows = await super().messages(session_key, after=after, limit=limit, descending=descending)
        return await self._with_past_embedding_status(session_key, rows)

    async def message(self, session_key: int, message_id: str) -> MessageRow | None:
        """Return a message; None when it was not there, or was deleted since."""
        row = await super().message(session_key, message_id)
        return None if row is None else (await self._with_past_embedding_status(session_key, [row]))[0]

    async def messages_at(self, keys: Sequence[MessageKey]) -> list[MessageRow]:
        """Return messages by key, with their present embedding status."""
        return [row for row in await self.present.messages_at(keys) if row.log_index <= self.horizon]

    async def conversation(self, session_id: str, tenant: str, limit: int) -> Conversation | None:
        """Take the present's cached result if the session has not changed since, as in a turn's first prompt."""
        present = await self.present.conversation(session_id, tenant, limit)
        if present is None or present.session.updated_index <= self.horizon:
            return present
        return await super().conversation(session_id, tenant, limit)

    async def all_sessions(self, selection: SessionSelection) -> list[SessionRow]:
        """Take the present's cached rows of the sessions that have not changed since."""
        return await self.rewind_sessions(await self.present.all_sessions(selection))

    async def rewind_sessions(self, later: Sequence[SessionRow]) -> list[SessionRow]:
        """Return those sessions that existed at the horizon, given their rows of a later log index."""
        horizon = self.horizon
        rows = [row for row in later if row.session_key <= horizon]
        changed = [row for row in rows if row.updated_index > horizon]
        if not changed:
            return rows
        past = await self.run_query(partial(_rewind_sessions, horizon=horizon, rows=changed), is_small=True)
        return [past.get(row.session_key, row) for row in rows]

    async def find_ordinals(self, session: SessionRow, end: int, find: OrdinalQuery) -> Sequence[int]:
        """Take the present's cached result: messages are only appended."""
        return await self.present.find_ordinals(session, end, find)

    async def derive_from_messages[ResultT](
        self, session: SessionRow, ordinals: range, derive: Callable[[Sequence[MessageRow]], Sequence[ResultT]]
    ) -> Sequence[ResultT]:
        """Take the present's cached result: an edit changes the past, too."""
        return await self.present.derive_from_messages(session, ordinals, derive)

    def open_result_cache(self) -> ResultCache:
        """Take the present's: an erasure changes the past, too."""
        return self.present.open_result_cache()

    async def record_row(self, session_key: int, name: str) -> RecordRow | None:
        """Return a record; None when it was not there, or was deleted since."""
        rows = await self._records_as_of(session_key, name)
        return rows[0] if rows else None

    async def record_rows(
        self, session_key: int, *, after: int = 0, limit: int, descending: bool = False, collection: str | None = None
    ) -> list[RecordRow]:
        """Return the records of a session in order of their last change, after the slot `after`, or down from it."""
        rows = await self._records_as_of(session_key, collection=collection)
        rows.sort(key=lambda row: row.slot, reverse=descending)
        page = [row for row in rows if not after or (row.slot < after if descending else row.slot > after)]
        return page if limit == NO_LIMIT else page[:limit]

    async def derive_from_records[ResultT](
        self, session: SessionRow, collection: str, derive: Callable[[Sequence[RecordRow]], ResultT]
    ) -> ResultT:
        """Take the present's cached result if the session has not changed since: every prompt reads a recent past."""
        derived = await self.present.derive_from_records(session, collection, derive)
        has_changed = await self.present.timeline(session.session_key, after=self.horizon, limit=1)
        return await super().derive_from_records(session, collection, derive) if has_changed else derived

    async def derive_from_notes[ResultT](
        self, owner: NoteOwner, derive: Callable[[Sequence[NoteRow]], ResultT]
    ) -> ResultT | None:
        """Take the present's cached result if no note was written since."""
        derived = await self.present.derive_from_notes(owner, derive)
        version = await self.run_query(partial(notes_version, owner=owner), is_small=True)
        has_changed = version is not None and slot_log_index(version[1]) > self.horizon
        return await super().derive_from_notes(owner, derive) if has_changed else derived

    async def _records_as_of(
        self, session_key: int, name: str | None = None, collection: str | None = None
    ) -> list[RecordRow]:
        query = partial(
            records.find_past_records, horizon=self.horizon, session_key=session_key, name=name, collection=collection
        )
        versions = await self.run_query(query, is_small=name is not None)
        return [*versions.unchanged, *await records.read_old_versions(self.log, session_key, versions.replaced)]

    async def recall_index_rewinds(self, rows: Sequence[SessionRow]) -> dict[int, RecallIndexRewind]:
        """Return the rewinds of those sessions, which were read here, whose messages had other vectors; by their keys."""
        changed = filter(self._may_have_other_vectors, rows)
        rewinds = {row.session_key: await self._read_rewind(row) for row in changed}
        return {key: rewind for key, rewind in rewinds.items() if rewind.hidden}

    def _may_have_other_vectors(self, row: SessionRow) -> bool:
        return row.vectors_index > self.horizon or row.abandoned_embeddings > 0

    async def _read_rewind(self, row: SessionRow) -> RecallIndexRewind:
        embeddings = await self._past_embeddings(row)
        return RecallIndexRewind(
            next_ordinal=row.next_ordinal,
            hidden=sorted(embeddings),
            vectors=[vector for ordinal in sorted(embeddings) for vector in embeddings[ordinal].vectors],
            models=frozenset(each.model for each in embeddings.values() if each.model is not None),
        )

    async def _with_past_embedding_status(self, session_key: int, rows: list[MessageRow]) -> list[MessageRow]:
        if not rows:
            return rows
        ordinals = [row.ordinal for row in rows]
        query = partial(
            _find_unresolved_in_range,
            horizon=self.horizon,
            session_key=session_key,
            first=min(ordinals),
            end=max(ordinals) + 1,
        )
        embeddings = await self._resolve_from_log(await self.run_query(query, is_small=True))
        return [
            row._replace(embedding=embeddings[row.ordinal].status) if row.ordinal in embeddings else row for row in rows
        ]

    async def _past_embeddings(self, row: SessionRow) -> dict[int, PastEmbedding]:
        """Return the embeddings that may have differed from the present ones, by ordinal."""
        if not self._may_have_other_vectors(row):
            return {}
        return await self._resolve_from_log(
            await self.run_query(partial(_find_unresolved_in_session, horizon=self.horizon, row=row))
        )

    async def _resolve_from_log(self, unresolved: Sequence[UnresolvedEmbedding]) -> dict[int, PastEmbedding]:
        if not unresolved:
            return {}
        indexes = sorted({index for message in unresolved for index in message.entry_indexes})
        events_by_index: dict[int, Sequence[Event]] = {}
        async for entry in read_entries_at(self.log, indexes):
            events = decode_entry(entry).events  # the texts of all these entries might not fit in memory
            events_by_index[entry.index] = [
                event for event in events if isinstance(event, MessageEmbedded | WorkAbandoned)
            ]
        return {message.ordinal: _replay_embedding_events(message, events_by_index) for message in unresolved}


def _rewind_sessions(connection: Connection, horizon: int, rows: Sequence[SessionRow]) -> dict[int, SessionRow]:
    with snapshot(connection):
        return {row.session_key: session_as_of(connection, horizon, row) for row in rows}


def _replay_embedding_events(
    message: UnresolvedEmbedding, events_by_index: Mapping[int, Sequence[Event]]
) -> PastEmbedding:
    """Return the embedding that a message had after the entries in its `entry_indexes`."""
    embedding = PastEmbedding("pending", None, ())
    for index in message.entry_indexes:
        for event in events_by_index.get(index, ()):
            match event:
                case MessageEmbedded() if (
                    event.message_id == message.message_id and (event.source_index or index) == message.source_index
                ):
                    rows = [
                        VectorRow(message.ordinal, chunk.start, chunk.end, chunk.vector, event.model)
                        for chunk in event.chunks
                    ]
                    embedding = PastEmbedding("done", event.model, rows)
                case WorkAbandoned(work="embedding") if event.message_id == message.message_id:
                    if embedding.status == "pending":
                        embedding = PastEmbedding("abandoned", None, ())
                case _:
                    pass
    return embedding


def _find_unresolved_in_range(
    connection: Connection, horizon: int, session_key: int, first: int, end: int
) -> list[UnresolvedEmbedding]:
    """Return the messages with ordinals from `first` up to, not including, `end` whose embedding may have differed at the horizon."""
    with snapshot(connection):
        rows = connection.execute(_UNRESOLVED_IN_RANGE, (session_key, first, end, horizon)).fetchall()
        return [_build_unresolved_embedding(connection, horizon, session_key, *row) for row in rows]


def _find_unresolved_in_session(connection: Connection, horizon: int, row: SessionRow) -> list[UnresolvedEmbedding]:
    """Return all such messages of a session; `row` is as of the horizon."""
    with snapshot(connection):
        rows = connection.execute(_UNRESOLVED_IN_SESSION, (row.session_key, row.next_ordinal, horizon)).fetchall()
        return [_build_unresolved_embedding(connection, horizon, row.session_key, *each) for each in rows]


def _build_unresolved_embedding(
    connection: Connection, horizon: int, session_key: int, ordinal: int, message_id: str, slot: int
) -> UnresolvedEmbedding:
    entry_indexes = _message_entry_indexes(connection, session_key, message_id, slot, horizon)
    return UnresolvedEmbedding(ordinal, message_id, slot_log_index(slot), entry_indexes)


def _with_past_counts(connection: Connection, horizon: int, row: SessionRow) -> SessionRow:
    """Return a session with its counts as of the horizon. Pending embeddings are counted as of now."""
    parameters = (row.session_key, row.next_ordinal)
    with snapshot(connection):
        timeline_row = connection.execute(_TIMELINE_ROW, (row.session_key, horizon)).fetchone()
        if timeline_row is None:  # it was deleted a moment ago
            return row
        updated_index, updated_at_ms, is_shared, message_count, tokens, has_no_new_deletions, is_pending = timeline_row
        if not has_no_new_deletions:
            message_count, tokens = connection.execute(_COUNTS, parameters).fetchone()
        (pending,) = connection.execute(_PENDING, parameters).fetchone() if is_pending else (0,)
        (fact_count,) = connection.execute(_FACTS, (row.session_key, first_slot(horizon + 1))).fetchone()
    return row._replace(
        message_count=message_count,
        token_count=tokens,
        fact_count=fact_count,
        pending_embeddings=pending,
        updated_index=updated_index,
        updated_at_ms=updated_at_ms,
        visibility="shared" if is_shared else "private",
    )


def _message_entry_indexes(
    connection: Connection, session_key: int, message_id: str, slot: int, horizon: int
) -> list[int]:
    subject = message_trace_subject(message_id)
    rows = connection.execute(_TRACES, (session_key, subject, horizon)).fetchall()
    return sorted({slot_log_index(slot), *(row[0] for row in rows)})
