"""Has the model read one batch of a session's messages, and records the notes in one entry with the marks that say they were read."""

import asyncio
import logging
import random
import sys
from collections.abc import Callable, Sequence
from functools import partial
from typing import Final, NamedTuple

import msgspec

from engram.commands import RecordDraft, delete_records, put_records
from engram.events import NOTES_COLLECTION
from engram.inference.chat import ChatError
from engram.learning.notes import NO_NOTES, Note, NoteSet, StoredNote, parse_note_rows
from engram.learning.prompt import (
    BATCH_CHARACTERS_MAX,
    BATCH_MESSAGES_MAX,
    NOTES_MAX,
    PROMPT_VERSION,
    Batch,
    Turn,
    build_request,
    build_turn,
    select_known_notes,
)
from engram.learning.state import ReadMarker, TenantSettings, build_marker_draft, compute_version
from engram.learning.validation import validate_answer
from engram.observability.metrics import Metrics
from engram.projections.primary.note_queries import NoteOwner, UnreadFilter, UnreadMessage
from engram.projections.primary.rows import MessageRow, SessionRow
from engram.projections.primary.speaker_role import typed_text
from engram.projections.primary.store import PrimaryStore
from engram.projections.state_machine.state import Outcome
from engram.recorder import Recorder
from engram.util.clock import Clock
from engram.workers.batch_retries import BatchSizer, RetryTracker
from engram.workers.learning.checker import probe_model
from engram.workers.learning.metered_model import MeteredModel

ATTEMPTS_MAX: Final = 3
"""Failures in a row, while the model works for others, after which a single message is given up. A longer batch is halved first."""

_log = logging.getLogger(__name__)


class _LoadedBatch(NamedTuple):
    """Messages to read, and the notes around them."""

    session: SessionRow
    unread: Sequence[UnreadMessage]
    turns: Sequence[Turn]
    others: NoteSet
    """The notes of other messages, which these may repeat or replace."""
    outdated: Sequence[StoredNote]
    """The notes that these messages got when they were read before."""

    @property
    def messages(self) -> list[MessageRow]:
        """The messages, each with the text that the model reads."""
        return [each.message._replace(text=turn.user_text) for each, turn in zip(self.unread, self.turns, strict=True)]


class BatchReader:
    """Reads batches with one model, during one leadership."""

    def __init__(
        self,
        model: MeteredModel,
        store: PrimaryStore,
        recorder: Recorder,
        *,
        is_trusted: bool,
        new_id: Callable[[], str],
        clock: Clock,
        rng: random.Random,
        metrics: Metrics,
    ) -> None:
        self._model = model
        self._store = store
        self._recorder = recorder
        self._is_trusted = is_trusted
        self._new_id = new_id
        self._clock = clock
        self._metrics = metrics
        self._sizer = BatchSizer(BATCH_CHARACTERS_MAX)
        self.retries = RetryTracker(clock, rng)

    def version(self, settings: TenantSettings) -> str:
        """Return the version under which messages of a tenant with these settings are read."""
        return compute_version(self._model.name, PROMPT_VERSION, settings, is_trusted=self._is_trusted)

    async def read_next(self, session: SessionRow, selection: UnreadFilter, settings: TenantSettings) -> int | None:
        """Read the first unread messages of a session; return the ordinal before which none is unread now, None if none was.

        Raises:
            EngramError: The model's server or the log does not work, or the tenant is at a limit.
        """
        batch = await self._load(session, selection)
        if batch is None:
            return None
        try:
            drafts = await self._request_notes(batch, settings)
            marker = ReadMarker(version=self.version(settings))
        except ChatError as error:
            if not await self._should_give_up(batch, error):
                return 0
            self._metrics.count_abandoned_work("learning")
            _log.warning("the model fails on a message, which stays without notes: %s", error)
            # Without a version it is read again on request; but only once, or such a request would never end.
            marker = ReadMarker(version=self.version(settings) if batch.unread[0].marker_index else "")
            batch, drafts = batch._replace(outdated=()), []
        self.retries.reset(session.session_key)
        return batch.unread[-1].message.ordinal + 1 if await self._record(batch, drafts, marker) else 0

    async def _load(self, session: SessionRow, selection: UnreadFilter) -> _LoadedBatch | None:
        limit = self.retries.messages_max(session.session_key, BATCH_MESSAGES_MAX)
        unread = await self._store.unread_messages(session.session_key, selection, limit)
        if not unread:
            return None
        turns = await asyncio.to_thread(lambda: list(map(_build_turn, unread)))  # a message can have a megabyte
        count = len(self._sizer.take_batch(_LoadedBatch(session, unread, turns, NO_NOTES, ()).messages))
        keys = {each.message[:2] for each in unread[:count]}
        notes = await self._load_notes(session)
        # Only the same agent's: a key that is limited to an agent must neither learn of other notes, nor miss a fact because of them.
        others = notes.filter(
            lambda stored: (
                stored.message[:2] not in keys
                and stored.session.agent_id == session.agent_id
                and (stored.note.trusted or not self._is_trusted)
            )
        )
        outdated = [stored for stored in notes.notes if stored.message[:2] in keys]
        return _LoadedBatch(session, unread[:count], turns[:count], others, outdated)

    async def _load_notes(self, session: SessionRow) -> NoteSet:
        return await self._store.derive_from_notes(NoteOwner.of_session(session), parse_note_rows) or NO_NOTES

    async def _request_notes(self, batch: _LoadedBatch, settings: TenantSettings) -> list[tuple[MessageRow, Note]]:
        """Return the notes that pass the checks, each with its message. In a session of several people it is unclear whom one is about."""
        session = batch.session
        if not any(turn.user_text for turn in batch.turns) or await self._store.has_several_speakers(
            session.session_key
        ):
            return []
        known = select_known_notes(batch.others)
        prompt = Batch(batch.turns, [stored.note.text for stored in known])
        started_s = self._clock.monotonic_s()
        answer = await self._model.complete(session.tenant, build_request(prompt, settings.instructions))
        self._sizer.record_success(batch.messages, self._clock.monotonic_s() - started_s)
        existing_texts = [stored.note.text for stored in batch.others.notes if batch.others.is_current(stored)]
        validated = await asyncio.to_thread(
            validate_answer, answer, prompt, existing_texts=existing_texts, excluded_kinds=settings.excluded_kinds
        )
        if validated.is_full and len(batch.unread) > 1:
            raise ChatError(f"the model has more than {NOTES_MAX} notes for one answer", permanent=False, kind="cut")
        for reason in validated.dropped:
            self._metrics.learning_dropped_total.labels(reason).inc()
        stamp = partial(
            msgspec.structs.replace, model=self._model.name, prompt_version=PROMPT_VERSION, trusted=self._is_trusted
        )
        return [
            (
                batch.unread[turn_index].message,
                stamp(note, replaces=None if known_index is None else known[known_index].note_id),
            )
            for note, turn_index, known_index in validated.notes
        ]

    async def _should_give_up(self, batch: _LoadedBatch, error: ChatError) -> bool:
        """Count a failure against the batch, and return whether its only message is to be given up.

        Raises:
            EngramError: The server fails on other requests, too.
        """
        if error.retry_after_s is not None:
            raise error
        if error.kind == "late":
            self._sizer.record_timeout(batch.messages)
        await probe_model(partial(self._model.complete, batch.session.tenant))
        if error.read_share is not None:
            self._sizer.record_truncation(batch.messages, error.read_share)
        count = len(batch.unread)
        attempts_max = ATTEMPTS_MAX if count == 1 else sys.maxsize
        return (
            self.retries.record_failure(batch.session.session_key, max(1, count // 2), attempts_max=attempts_max)
            is not None
        )

    async def _record(self, batch: _LoadedBatch, notes: Sequence[tuple[MessageRow, Note]], marker: ReadMarker) -> bool:
        """Record the notes, unless something that the model has read was deleted meanwhile; return whether they were recorded."""
        if not await self._is_intact(batch):
            return False
        drafts = [
            *(build_marker_draft(each.message, marker, each.marker_index) for each in batch.unread),
            *(
                RecordDraft(
                    self._new_id(), msgspec.json.encode(note).decode(), NOTES_COLLECTION, paths=(),
                    message_id=message.message_id, source_index=message.log_index,
                )
                for message, note in notes
            ),
        ]  # fmt: skip
        tenant, session_id, at_ms = batch.session.tenant, batch.session.session_id, self._recorder.next_timestamp_ms()
        outdated_names = dict.fromkeys(stored.record.name for stored in batch.outdated)
        receipt = await self._recorder.record(
            [
                *put_records(tenant=tenant, session_id=session_id, drafts=drafts, at_ms=at_ms),
                *delete_records(tenant=tenant, session_id=session_id, names=outdated_names, at_ms=at_ms),
            ]
        )
        if any(verdict.outcome in {Outcome.CONFLICT, Outcome.FORBIDDEN} for verdict in receipt.verdicts):
            return False
        for _, note in notes:
            self._metrics.learning_notes_total.labels(note.kind).inc()
        self._metrics.learning_messages_total.inc(len(batch.unread))
        return True

    async def _is_intact(self, batch: _LoadedBatch) -> bool:
        """Return whether all that the model has read still exists: a note on one message can have words of another."""
        remaining_notes = (await self._load_notes(batch.session)).by_id
        locations = [row[:2] for each in batch.unread for row in (each.message, each.assistant) if row is not None]
        messages = await self._store.messages_at(locations)
        session = await self._store.session(batch.session.session_id, batch.session.tenant)
        return (
            session is not None
            and session.session_key == batch.session.session_key
            and len(messages) == len(locations)
            and remaining_notes.keys() >= batch.others.by_id.keys()
        )


def _build_turn(unread: UnreadMessage) -> Turn:
    return build_turn(typed_text(unread.message), "" if unread.assistant is None else unread.assistant.text)
