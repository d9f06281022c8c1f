"""Importing the events of an export into a running node: everything goes through the recorder, as any write does.

A few lines at a time are compared with the read models, and new events recorded in their order before the next lines are
read. So memory is bounded, the connection slows down a client that sends faster than the log writes, and an import that
broke off can be repeated.
"""

import asyncio
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import partial
from operator import attrgetter
from typing import Final, NamedTuple

import msgspec

from engram.commands import Vectors
from engram.disk.database import Connection
from engram.errors import (
    ConflictError,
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
    DELETIONS,
    Event,
    MessageAppended,
    MessageEmbedded,
    UserForgotten,
)
from engram.import_export.import_plan import (
    Deletions,
    EntryPlan,
    ImportStatus,
    TargetState,
    TimestampCorrector,
    check_event,
    forgotten_in,
    needs_earlier,
    owners_in,
    plan_entry,
    sort_known,
    sort_user,
    with_graves,
)
from engram.ingest import Ingest, Prepared
from engram.observability.metrics import Metrics
from engram.projections.primary import tombstones
from engram.projections.primary.load_state import load
from engram.projections.primary.queries import snapshot
from engram.projections.primary.rows import Space
from engram.projections.primary.store import PrimaryStore
from engram.projections.state_machine.fold import RULES, Decoded, fold, needs
from engram.projections.state_machine.state import BatchState, Outcome, Subject, Verdict
from engram.recorder import Receipt, Recorder, signed
from engram.util.clock import Clock

LINES: Final = 128
"""Lines compared in one query, and recorded with one or two flushes."""

CHARACTERS: Final = 1024 * 1024
"""Characters of texts and vectors in the lines held at a time; one line may have more."""

BUSY_S: Final = 30.0
"""How long an import waits while the log is overloaded."""

BUSY_FIRST_S: Final = 0.05

IMPORTS_MAX: Final = 2
"""Concurrent imports: each holds some MiB, and slows down other writes."""

_text_of: Final = attrgetter("text")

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


class RefusedLine(NamedTuple):
    """A line that was left out because something else is here under the same id."""

    line: int
    session_id: str
    code: str
    detail: str


class ImportCounts:
    """The results of the lines so far."""

    def __init__(self) -> None:
        self.entries = 0
        self.statuses: Counter[ImportStatus] = Counter()
        """Number of events by status, without those of refused lines."""
        self.refused = 0
        self.refusals: list[RefusedLine] = []
        self.log_index = 0
        """Log index of the last entry that was recorded; 0: none was."""
        self.deleted_index = 0
        """Log index of the last entry with a deletion."""
        self.dating = TimestampCorrector()
        self.graves: dict[Subject, int] = {}
        """Sessions in the lines so far whose users were forgotten here, and when."""

    def refuse(self, refusal: RefusedLine) -> None:
        """Count a line that was left out."""
        self.refused += 1
        if len(self.refusals) < REFUSALS_MAX:
            self.refusals.append(refusal)


class _Planned(NamedTuple):
    line: ImportLine
    sorted: EntryPlan
    refusal: RefusedLine | None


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
        self, recorder: Recorder, reads: PrimaryStore, ingest: Ingest, clock: Clock, metrics: Metrics, space: Space
    ) -> None:
        self._recorder = recorder
        self._reads = reads
        self._ingest = ingest
        self._clock = clock
        self._metrics = metrics
        self._space = space
        self._imports = 0

    def use(self, space: Space) -> None:
        """Keep vectors of `space` from now on."""
        self._space = space

    @contextmanager
    def admit(self) -> Iterator[None]:
        """Count one more import inside this context.

        Raises:
            OverloadedError: IMPORTS_MAX imports are under way.
        """
        if self._imports >= IMPORTS_MAX:
            raise OverloadedError(f"{IMPORTS_MAX} imports are under way, which is the limit: try again later")
        self._imports += 1
        try:
            yield
        finally:
            self._imports -= 1

    async def take(
        self,
        lines: Sequence[ImportLine],
        tally: ImportCounts,
        *,
        tenant: str,
        by: str | None,
        deletions: Deletions,
        skips_conflicts: bool,
    ) -> None:
        """Record the new events in `lines` in a tenant's memory, whatever tenant they came from; count all lines in `tally`.

        `by` is the id of the key that is used; None: there is none.

        Raises:
            InvalidError, ConflictError: A line cannot be taken; those before it are recorded.
            ImportStoppedError: The log is overloaded, or the outcome is unknown; it names the line.
            NotLeaderError: Another node leads by now.
        """
        now_ms = self._clock.now_ms()
        waiting = [line._replace(events=_of(tenant, tally.dating.corrected(line.events, now_ms))) for line in lines]
        waited_s, wait_s = 0.0, BUSY_FIRST_S
        while waiting:
            planned, stopped = await self._plan(
                waiting, tally.graves, deletions=deletions, skips_conflicts=skips_conflicts
            )
            done, error = await self._record(planned, tally, by, skips_conflicts=skips_conflicts)
            waiting = waiting[done:]
            if isinstance(error, OverloadedError) and waited_s < BUSY_S:
                await asyncio.sleep(wait_s)
                waited_s, wait_s = waited_s + wait_s, min(1.0, 2 * wait_s)
            elif error is not None:
                raise _at_line(error, waiting[0].number)
            elif stopped is not None:
                raise stopped

    async def _plan(
        self, lines: Sequence[ImportLine], graves: dict[Subject, int], *, deletions: Deletions, skips_conflicts: bool
    ) -> tuple[list[_Planned], EngramError | None]:
        """Return the plans for the first of `lines`, and the error in the line after them, if there is one.

        The sessions whose users were forgotten here are added to `session_tombstones`.
        """
        entries = [Decoded(0, events) for line in lines for events in (line.events, _formerly(line))]
        now_ms = self._clock.now_ms()
        users = [] if deletions == "undo" else [user for line in lines for _, user in owners_in(line.events)]
        view, known = await self._reads.ask(partial(_view, entries=entries, users=users, now_ms=now_ms))
        buried = dict(known)
        index = self._reads.applied_index
        planned: list[_Planned] = []
        for line in lines:
            life = view.find(line.events[0])
            if needs_earlier(life, line.events):
                break
            try:
                self._check(line)
            except RequestError as error:
                return planned, _at_line(error, line.number)
            forgotten = {} if line.is_foreign else forgotten_in(line.events, buried)
            graves |= forgotten
            buried |= {session: max(at_ms, buried.get(session, 0)) for session, at_ms in graves.items()}
            arrived = self._sorted(view, buried, line, deletions)
            if life is None and (news := forgotten.keys() - known.keys()):
                arrived = with_graves(arrived, {session: forgotten[session] for session in news})
            index += 1
            verdicts = fold(view, [Decoded(index, arrived.events)])[0]
            refusal = _refusal(line, arrived.events, verdicts)
            if refusal is not None and not skips_conflicts:
                return planned, ConflictError(refusal.detail, code=refusal.code)
            planned.append(_Planned(line, arrived, refusal))
        return planned, None

    def _sorted(
        self, view: BatchState, buried: Mapping[Subject, int], line: ImportLine, deletions: Deletions
    ) -> EntryPlan:
        earlier = _formerly(line)
        if isinstance(line.events[0], UserForgotten):
            return sort_user(view.lives.values(), line.events[0], deletions)
        if earlier:
            known = sort_known(TargetState(view.find(earlier[0]), buried, self._space, by_id=True), earlier, deletions)
            if known is not None:
                return known
        return plan_entry(
            TargetState(view.find(line.events[0]), buried, self._space, line.is_foreign), line.events, deletions
        )

    def _check(self, line: ImportLine) -> None:
        for event in line.events:
            check_event(event, now_ms=self._clock.now_ms())

    async def _record(
        self, planned: Sequence[_Planned], tally: ImportCounts, by: str | None, *, skips_conflicts: bool
    ) -> tuple[int, EngramError | None]:
        """Return how many of `planned` are done, and the error that stopped the others."""
        news = [plan for plan in planned if plan.sorted.events and plan.refusal is None]
        entries = await self._complete(news)
        recorded = await self._recorder.record_in_order([signed(events, by) for events in entries])
        receipts = dict(zip((plan.line.number for plan in news), recorded.receipts, strict=False))
        written = dict(zip((plan.line.number for plan in news), entries, strict=True))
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
                self._count(written[number], receipts[number], tally)
                refusal = _refusal(plan.line, written[number], receipts[number].verdicts)
            if refusal is not None and not skips_conflicts:  # a conflict with a concurrent write
                return done, ConflictError(refusal.detail, code=refusal.code)
            tally.entries += 1
            if refusal is None:
                tally.statuses.update(plan.sorted.statuses)
            else:
                tally.refuse(refusal)
        return len(planned), None

    def _count(self, events: Sequence[Event], receipt: Receipt, tally: ImportCounts) -> None:
        tally.log_index = receipt.log_index
        for event, verdict in zip(events, receipt.verdicts, strict=True):
            if isinstance(event, MessageAppended) and verdict.outcome is Outcome.ACCEPTED:
                self._metrics.messages_added(event.role, 1)
            if isinstance(event, DELETIONS):
                tally.deleted_index = receipt.log_index

    async def _complete(self, news: Sequence[_Planned]) -> list[list[Event]]:
        """Return the events of each entry, with tokens counted by this node, and missing vectors added."""
        lacking = [event for plan in news for event in _without_vectors(plan.sorted.events)]
        prepared = await self._ingest.prepare([event.text for event in lacking]) if lacking else Prepared((), ())
        vectors = {id(event): made for event, made in zip(lacking, prepared.vectors, strict=True)}
        completed: list[list[Event]] = []
        for plan in news:
            events: list[Event] = []
            for event in plan.sorted.events:
                if not RULES[type(event)].has_tokens:
                    events.append(event)
                    continue
                tokens = await self._ingest.count_tokens(_text_of(event))
                events.append(msgspec.structs.replace(event, tokens=tokens))
                made = vectors.get(id(event))
                if made is not None and isinstance(event, MessageAppended):
                    events.append(_embedded(event, made))
            completed.append(events)
        return completed


def _of(tenant: str, events: Sequence[Event]) -> Sequence[Event]:
    return [
        event
        if event.tenant == tenant and event.by is None and event.reach is None
        else msgspec.structs.replace(event, tenant=tenant, by=None, reach=None)
        for event in events
    ]


def _formerly(line: ImportLine) -> Sequence[Event]:
    """Return the events of a line with the session that earlier versions imported it into; none if there was no other."""
    if not line.formerly:
        return ()
    return [msgspec.structs.replace(event, session_id=line.formerly) for event in line.events]


def _without_vectors(events: Sequence[Event]) -> list[MessageAppended]:
    embedded = {event.message_id for event in events if isinstance(event, MessageEmbedded)}
    messages = (event for event in events if isinstance(event, MessageAppended) and event.text)
    return [event for event in messages if event.message_id not in embedded]


def _view(
    connection: Connection, entries: Sequence[Decoded], users: Iterable[Subject], now_ms: int
) -> tuple[BatchState, Mapping[Subject, int]]:
    subjects = {
        Subject(event.tenant, event.session_id, thing)
        for entry in entries
        for event in entry.events
        for thing in ("", RULES[type(event)].grave(event))
    }
    with snapshot(connection):
        return load(connection, needs(entries)), tombstones.read(connection, [*subjects, *users], now_ms)


def _embedded(message: MessageAppended, vectors: Vectors) -> MessageEmbedded:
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


def _refusal(line: ImportLine, events: Sequence[Event], verdicts: Sequence[Verdict]) -> RefusedLine | None:
    for event, verdict in zip(events, verdicts, strict=True):
        rules = RULES[type(event)]
        kind = rules.called
        if not kind or verdict.outcome not in {Outcome.CONFLICT, Outcome.DELETED}:
            continue
        identifier = rules.id_of(event) or event.session_id
        what = f"line {line.number}: {kind} {identifier!r} of session {event.session_id!r}"
        if verdict.outcome is Outcome.DELETED:
            return RefusedLine(line.number, event.session_id, "message_deleted", f"{what} was deleted here")
        detail = f"{what} is here with other content"
        if kind == "session":
            detail = f"line {line.number}: session {identifier!r} is here with another agent, user or metadata"
        return RefusedLine(line.number, event.session_id, f"{kind}_conflict", detail)
    return None


def _at_line(error: EngramError, line: int) -> EngramError:
    if isinstance(error, NotLeaderError | FatalError | ConflictError):
        return error
    if isinstance(error, RequestError):
        return InvalidError(f"line {line}: {error}", code=error.code)
    return ImportStoppedError(error, line)
