"""Importing the events of an export into a running node: everything goes through the recorder, as any write does.

A few lines at a time are compared with the read models, and new events recorded in their order before the next lines are
read. So memory is bounded, the connection slows down a client that sends faster than the log writes, and an import that
broke off can be repeated.

Imported events keep their times, but get new log indexes. So a read with a time as `as_of` can see them as early as the
node's last write before the import.
"""

import asyncio
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import partial
from operator import attrgetter
from typing import Final, NamedTuple

import msgspec

from engram.chat_formats.stored_words import lacks_words
from engram.commands import MessageVectors
from engram.disk.database import Connection
from engram.errors import (
    ConflictError,
    DeletedMeanwhileError,
    EngramError,
    FatalError,
    ImportStoppedError,
    InvalidError,
    NotLeaderError,
    OverloadedError,
    RequestError,
    UnauthenticatedError,
)
from engram.events import (
    ERASING_EVENTS,
    Event,
    KeyRevoked,
    MessageAppended,
    MessageEdited,
    MessageEmbedded,
    OwnerChanged,
    UserForgotten,
)
from engram.import_export.export_format import REVOCATION_EVENTS
from engram.import_export.file_plan import build_absent_parts
from engram.import_export.import_plan import (
    DeletionPolicy,
    EntryPlan,
    ImportStatus,
    TargetState,
    TimestampCorrector,
    check_event,
    depends_on_unrecorded_entry,
    find_forgotten_sessions,
    find_session_owners,
    plan_entry,
    plan_forgotten_user,
    plan_if_already_imported,
    plan_owner_change,
    prepend_tombstones,
)
from engram.import_export.learning_plan import (
    LearningState,
    LearningTarget,
    build_import_markers,
    is_marker,
    name_state,
)
from engram.observability.metrics import Metrics
from engram.projections.primary import tombstones
from engram.projections.primary.load_state import load_batch_state
from engram.projections.primary.queries import snapshot
from engram.projections.primary.record_queries import records_by_slot
from engram.projections.primary.rows import EmbeddingSpace, RecordRow
from engram.projections.primary.store import PrimaryStore
from engram.projections.state_machine.fold import RULES, DecodedEntry, collect_needs, fold
from engram.projections.state_machine.records import RECORD
from engram.projections.state_machine.state import BatchState, Outcome, TombstoneSubject, Verdict
from engram.session_ids import LEARNING_SESSION_ID
from engram.util.clock import Clock
from engram.writes.ingest import PreparedTexts, TextPreparer
from engram.writes.note_deletions import add_note_deletions
from engram.writes.recorder import Receipt, Recorder, attribute_to_key

BATCH_LINES: Final = 128
"""Lines compared in one query, and recorded with one or two flushes."""

BATCH_CHARACTERS: Final = 1024 * 1024
"""Characters of texts and vectors in the lines held at a time; one line may have more."""

OVERLOAD_WAIT_MAX_S: Final = 30.0
"""How long an import waits while the log is overloaded."""

OVERLOAD_FIRST_DELAY_S: Final = 0.05

IMPORTS_MAX: Final = 2
"""Concurrent imports: each holds some MiB, and slows down other writes."""

_get_text: Final = attrgetter("text")

REFUSALS_MAX: Final = 100
"""Refusals that are listed; all of them are counted."""


class ImportLine(NamedTuple):
    """An entry of an export, and the number of its line."""

    number: int
    events: Sequence[Event]
    is_foreign: bool = False
    """Whether it was converted from another program's file."""
    formerly: str = ""
    """The session that earlier versions imported it into."""
    export_id: str = ""
    """The same in all parts of one export, and in no other."""


class RefusedLine(NamedTuple):
    """A line that was left out because something else is here under the same id."""

    line: int
    session_id: str
    code: str
    detail: str


class ImportCounts:
    """The results of the lines so far."""

    def __init__(self, began_ms: int) -> None:
        self.began_ms = began_ms
        """When the import began. What is deleted here since stays deleted, whatever the lines and the options are."""
        self.entries = 0
        self.statuses: Counter[ImportStatus] = Counter()
        """Number of events by status, without those of refused lines."""
        self.refused = 0
        self.refusals: list[RefusedLine] = []
        self.not_taken_over: set[LearningState] = set()
        self.log_index = 0
        """Log index of the last entry that was recorded; 0: none was."""
        self.deleted_index = 0
        """Log index of the last entry with a deletion."""
        self.timestamp_corrector = TimestampCorrector()
        self.tombstones: dict[TombstoneSubject, int] = {}
        """Sessions in the lines so far whose users were forgotten here, and when."""

    def add_statuses(self, events: Sequence[Event], statuses: Sequence[ImportStatus]) -> None:
        """Count the events of a line that was not refused."""
        self.statuses.update(statuses)
        for event, status in zip(events, statuses, strict=False):
            if (state := name_state(event)) is not None:
                is_left_out = status is ImportStatus.INAPPLICABLE
                (self.not_taken_over.add if is_left_out else self.not_taken_over.discard)(state)

    def add_refusal(self, refusal: RefusedLine) -> None:
        """Count a line that was left out."""
        self.refused += 1
        if len(self.refusals) < REFUSALS_MAX:
            self.refusals.append(refusal)


class _PlannedLine(NamedTuple):
    line: ImportLine
    entry_plan: EntryPlan
    refusal: RefusedLine | None


class _StoredState(NamedTuple):
    batch: BatchState
    tombstones: Mapping[TombstoneSubject, int]
    learning_rows: Mapping[int, RecordRow]


class OnlineImporter:
    """Imports lines.

    Args:
        recorder: Records them.
        reads: The current state of this node.
        ingest: Counts tokens, and makes vectors where the model runs in this process.
        clock: Shows which times are in the future.
        metrics: Counts messages.
        space: Vectors of this space are kept; others are replaced.
    """

    def __init__(
        self,
        recorder: Recorder,
        reads: PrimaryStore,
        ingest: TextPreparer,
        clock: Clock,
        metrics: Metrics,
        space: EmbeddingSpace,
    ) -> None:
        self._recorder = recorder
        self._reads = reads
        self._ingest = ingest
        self._clock = clock
        self._metrics = metrics
        self._space = space
        self._active_imports = 0

    def set_embedding_space(self, space: EmbeddingSpace) -> None:
        """Keep vectors of `space` from now on."""
        self._space = space

    @contextmanager
    def acquire_slot(self) -> Iterator[None]:
        """Count one more import inside this context.

        Raises:
            OverloadedError: IMPORTS_MAX imports are under way.
        """
        if self._active_imports >= IMPORTS_MAX:
            raise OverloadedError(f"{IMPORTS_MAX} imports are under way, which is the limit: try again later")
        self._active_imports += 1
        try:
            yield
        finally:
            self._active_imports -= 1

    async def import_lines(
        self,
        lines: Sequence[ImportLine],
        counts: ImportCounts,
        *,
        tenant: str,
        by: str | None,
        deletions: DeletionPolicy,
        skips_conflicts: bool,
        marks_messages: bool = False,
    ) -> None:
        """Record the new events in `lines` in a tenant's memory, whatever tenant they came from; count all lines in `counts`.

        `by` is the id of the key that is used; None: there is none. `marks_messages`: a model reads new messages, so these must be
        marked as imported.

        Raises:
            InvalidError, ConflictError: A line cannot be taken; those before it are recorded.
            ImportStoppedError: The log is overloaded, or the outcome is unknown; it names the line.
            NotLeaderError: Another node leads by now.
        """
        now_ms = self._clock.now_ms()
        pending = [
            line._replace(events=_assign_to_tenant(tenant, counts.timestamp_corrector.correct(line.events, now_ms)))
            for line in lines
        ]
        waited_s, wait_s = 0.0, OVERLOAD_FIRST_DELAY_S
        while pending:
            planned, plan_error = await self._plan_lines(
                pending, counts, deletions=deletions, skips_conflicts=skips_conflicts
            )
            done, error = await self._record_planned(
                planned, counts, by, skips_conflicts=skips_conflicts, marks_messages=marks_messages
            )
            pending = pending[done:]
            # After a deletion that the plan has missed, the next plan leaves out what it has deleted.
            if isinstance(error, OverloadedError | DeletedMeanwhileError) and waited_s < OVERLOAD_WAIT_MAX_S:
                await asyncio.sleep(wait_s)
                waited_s, wait_s = waited_s + wait_s, min(1.0, 2 * wait_s)
            elif error is not None:
                raise _add_line_to_error(error, pending[0].number)
            elif plan_error is not None:
                raise plan_error

    async def _plan_lines(
        self,
        lines: Sequence[ImportLine],
        counts: ImportCounts,
        *,
        deletions: DeletionPolicy,
        skips_conflicts: bool,
    ) -> tuple[list[_PlannedLine], EngramError | None]:
        """Return the plans for the first of `lines`, and the error in the line after them, if there is one.

        The sessions whose users were forgotten here are added to `counts.tombstones`.
        """
        entries = [DecodedEntry(0, events) for line in lines for events in _list_compared_events(line)]
        now_ms = self._clock.now_ms()
        users = [user for line in lines for _, user in find_session_owners(line.events)]
        batch, stored_tombstones, learning_rows = await self._reads.run_query(
            partial(_load_stored_state, entries=entries, users=users, now_ms=now_ms)
        )
        deleted_at_ms = dict(stored_tombstones)
        since_begin = {subject: at_ms for subject, at_ms in deleted_at_ms.items() if at_ms > counts.began_ms}
        index = self._reads.applied_index
        planned: list[_PlannedLine] = []
        for line in lines:
            session = batch.find_session(line.events[0])
            if depends_on_unrecorded_entry(session, line.events):
                break
            try:
                self._check_line(line, deletions)
            except RequestError as error:
                return planned, _add_line_to_error(error, line.number)
            restores_users = line.is_foreign or deletions == "undo"
            forgotten = find_forgotten_sessions(line.events, since_begin if restores_users else deleted_at_ms)
            counts.tombstones |= forgotten
            deleted_at_ms |= {
                subject: max(at_ms, deleted_at_ms.get(subject, 0)) for subject, at_ms in counts.tombstones.items()
            }
            plan = self._plan_line(batch, deleted_at_ms, learning_rows, line, deletions, counts.began_ms)
            if session is None and (new_sessions := forgotten.keys() - stored_tombstones.keys()):
                plan = prepend_tombstones(plan, {subject: forgotten[subject] for subject in new_sessions})
            index += 1
            verdicts = fold(batch, [DecodedEntry(index, plan.events)])[0]
            refusal = _find_refusal(line, plan.events, verdicts)
            if refusal is not None and not skips_conflicts:
                return planned, ConflictError(refusal.detail, code=refusal.code)
            planned.append(_PlannedLine(line, plan, refusal))
        return planned, None

    def _plan_line(
        self,
        batch: BatchState,
        deleted_at_ms: Mapping[TombstoneSubject, int],
        learning_rows: Mapping[int, RecordRow],
        line: ImportLine,
        deletions: DeletionPolicy,
        began_ms: int,
    ) -> EntryPlan:
        if _is_revocation(line):
            return EntryPlan((), [ImportStatus.INAPPLICABLE] * len(line.events))
        former_events = _events_in_former_session(line)
        if isinstance(line.events[0], UserForgotten):
            return plan_forgotten_user(batch.sessions.values(), line.events[0], deletions)
        if isinstance(line.events[0], OwnerChanged):
            return plan_owner_change(batch.sessions.values(), line.events[0], deletions)
        if former_events:
            plan = plan_if_already_imported(
                TargetState(batch.find_session(former_events[0]), deleted_at_ms, self._space, match_by_id=True),
                former_events,
                deletions,
            )
            if plan is not None:
                return plan
        learning = LearningTarget(learning_rows, line.export_id)
        return plan_entry(
            TargetState(
                batch.find_session(line.events[0]), deleted_at_ms, self._space, line.is_foreign, learning, began_ms
            ),
            line.events,
            deletions,
        )

    def _check_line(self, line: ImportLine, deletions: DeletionPolicy) -> None:
        for event in line.events:
            if not _is_revocation(line):
                check_event(event, now_ms=self._clock.now_ms())
            elif isinstance(event, KeyRevoked) and deletions != "skip":
                self._check_key_has_ended(event)

    def _check_key_has_ended(self, event: KeyRevoked) -> None:
        """Refuse to go past a revocation that is still due. An import does not make it: the key may have more rights than the caller."""
        key = self._reads.keyring.keys.get(event.key_id)
        end_ms = max(self._clock.now_ms(), event.ends_at_ms or 0)
        if key is not None and key.tenant == event.tenant and key.is_valid_at(end_ms):
            raise InvalidError(
                f"the key {key.key_id} was revoked in the source, but is valid here, and an import changes no keys: "
                f"run `engram key revoke {key.key_id}` first"
            )

    async def _record_planned(
        self,
        planned: Sequence[_PlannedLine],
        counts: ImportCounts,
        by: str | None,
        *,
        skips_conflicts: bool,
        marks_messages: bool,
    ) -> tuple[int, EngramError | None]:
        """Return how many of `planned` are done, and the error that stopped the others."""
        to_record = [plan for plan in planned if plan.entry_plan.events and plan.refusal is None]
        entries = [
            await add_note_deletions(self._reads, each) for each in await self._add_tokens_and_vectors(to_record)
        ]
        if marks_messages:
            entries = [[*events, *build_import_markers(events)] for events in entries]
        recorded = await self._recorder.record_in_order(
            [attribute_to_key(events, by) for events in entries], counts.began_ms
        )
        receipts = dict(zip((plan.line.number for plan in to_record), recorded.receipts, strict=False))
        written = dict(zip((plan.line.number for plan in to_record), entries, strict=True))
        for done, plan in enumerate(planned):
            number = plan.line.number
            refusal = plan.refusal
            if number in written:
                if number not in receipts:
                    return done, recorded.error
                if receipts[number].verdicts[0].outcome is Outcome.FORBIDDEN:
                    return done, UnauthenticatedError(
                        "the key ended, or the tenant was deleted, while this was imported"
                    )
                self._count_recorded(written[number], receipts[number], counts)
                refusal = _find_refusal(plan.line, written[number], receipts[number].verdicts)
            if refusal is not None and not skips_conflicts:  # a conflict with a concurrent write
                return done, ConflictError(refusal.detail, code=refusal.code)
            counts.entries += 1
            if refusal is None:
                counts.add_statuses(plan.line.events, plan.entry_plan.statuses)
            else:
                counts.add_refusal(refusal)
        return len(planned), None

    def _count_recorded(self, events: Sequence[Event], receipt: Receipt, counts: ImportCounts) -> None:
        counts.log_index = receipt.log_index
        for event, verdict in zip(events, receipt.verdicts, strict=True):
            if isinstance(event, MessageAppended) and verdict.outcome is Outcome.ACCEPTED:
                self._metrics.count_messages_added(event.role, 1, lacks_words=not event.blank and lacks_words(event))
            if isinstance(event, ERASING_EVENTS):
                counts.deleted_index = receipt.log_index

    async def _add_tokens_and_vectors(self, to_record: Sequence[_PlannedLine]) -> list[list[Event]]:
        """Return the events of each entry, with tokens counted by this node, and missing vectors added."""
        unembedded = [event for plan in to_record for event in _messages_without_vectors(plan.entry_plan.events)]
        prepared = (
            await self._ingest.prepare([event.text for event in unembedded]) if unembedded else PreparedTexts((), ())
        )
        vectors = {
            id(event): message_vectors for event, message_vectors in zip(unembedded, prepared.vectors, strict=True)
        }
        completed: list[list[Event]] = []
        for plan in to_record:
            events: list[Event] = []
            for event in plan.entry_plan.events:
                if not RULES[type(event)].has_tokens:
                    events.append(event)
                    continue
                tokens = await self._ingest.count_tokens(_get_text(event))
                events.append(msgspec.structs.replace(event, tokens=tokens))
                message_vectors = vectors.get(id(event))
                if message_vectors is not None and isinstance(event, MessageAppended | MessageEdited):
                    events.append(_build_embedded_event(event, message_vectors))
            completed.append(events)
        return completed


def _assign_to_tenant(tenant: str, events: Sequence[Event]) -> Sequence[Event]:
    return [
        event
        if event.tenant == tenant and event.by is None and event.reach is None and event.request is None
        else msgspec.structs.replace(event, tenant=tenant, by=None, reach=None, request=None)
        for event in events
    ]


def _is_revocation(line: ImportLine) -> bool:
    return all(isinstance(event, REVOCATION_EVENTS) for event in line.events)


def _events_in_former_session(line: ImportLine) -> Sequence[Event]:
    """Return the events of a line with the session that earlier versions imported it into; none if there was no other."""
    if not line.formerly:
        return ()
    return [msgspec.structs.replace(event, session_id=line.formerly) for event in line.events]


def _list_compared_events(line: ImportLine) -> Sequence[Sequence[Event]]:
    return [line.events, _events_in_former_session(line), build_absent_parts(line.events)]


def _messages_without_vectors(events: Sequence[Event]) -> list[MessageAppended | MessageEdited]:
    embedded = {event.message_id for event in events if isinstance(event, MessageEmbedded)}
    messages = (event for event in events if isinstance(event, MessageAppended | MessageEdited) and event.text)
    return [event for event in messages if event.message_id not in embedded]


def _load_stored_state(
    connection: Connection, entries: Sequence[DecodedEntry], users: Iterable[TombstoneSubject], now_ms: int
) -> _StoredState:
    subjects = {
        TombstoneSubject(event.tenant, event.session_id, item)
        for entry in entries
        for event in entry.events
        for item in ("", RULES[type(event)].tombstone_name(event))
    }
    needs = collect_needs(entries)
    for marker in (event for entry in entries for event in entry.events if is_marker(event)):
        needs[marker.tenant, marker.session_id].require_item(RECORD, "message_id", marker.message_id or "")
    for vectors in (event for entry in entries for event in entry.events if isinstance(event, MessageEmbedded)):
        needs[vectors.tenant, vectors.session_id].outlined_ids.add(vectors.message_id)
    with snapshot(connection):
        batch = load_batch_state(connection, needs)
        slots = [
            record.slot
            for session in batch.sessions.values()
            for record in session.items(RECORD).values()
            if record.message_id is not None or session.session_id == LEARNING_SESSION_ID
        ]
        return _StoredState(
            batch,
            tombstones.deletion_times(connection, [*subjects, *users], now_ms),
            {row.slot: row for row in records_by_slot(connection, slots)},
        )


def _build_embedded_event(message: MessageAppended | MessageEdited, vectors: MessageVectors) -> MessageEmbedded:
    return MessageEmbedded(
        session_id=message.session_id,
        at_ms=message.at_ms,
        tenant=message.tenant,
        message_id=message.message_id,
        source_index=0,
        model=vectors.model,
        dimension=vectors.dimension,
        chunks=vectors.chunks,
    )


def _find_refusal(line: ImportLine, events: Sequence[Event], verdicts: Sequence[Verdict]) -> RefusedLine | None:
    for event, verdict in zip(events, verdicts, strict=True):
        rules = RULES[type(event)]
        kind = rules.display_name
        if not kind or verdict.outcome not in {Outcome.CONFLICT, Outcome.DELETED}:
            continue
        identifier = rules.client_id(event) or event.session_id
        subject = f"line {line.number}: {kind} {identifier!r} of session {event.session_id!r}"
        if verdict.outcome is Outcome.DELETED:
            return RefusedLine(line.number, event.session_id, "message_deleted", f"{subject} was deleted here")
        detail = f"{subject} is here with other content"
        if kind == "session":
            detail = f"line {line.number}: session {identifier!r} is here with another agent, user or metadata"
        return RefusedLine(line.number, event.session_id, f"{kind}_conflict", detail)
    return None


def _add_line_to_error(error: EngramError, line: int) -> EngramError:
    if isinstance(error, NotLeaderError | FatalError | ConflictError):
        return error
    if isinstance(error, RequestError):
        return InvalidError(f"line {line}: {error}", code=error.code)
    return ImportStoppedError(error, line)
