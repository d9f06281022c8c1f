"""Rules for records: JSON values that are updated in place.

A record's lifetime runs from the first put of its key to the deletion of the record, its message or its session. An erasure removes all
versions of one lifetime, so no remaining version depends on an erased one: `expected_index` and the source message are compared only
within a lifetime, and values are never compared. A refused entry is erased at once: it may have been refused because something does
*not* exist, and then no later deletion would erase it.
"""

from collections.abc import Mapping
from typing import Any, Final, NamedTuple

from engram.events import Event, RecordDeleted, RecordPut
from engram.limits import check_record
from engram.projections.state_machine.erasures import Erasure, ErasureKind, message_subject, record_subject
from engram.projections.state_machine.named_items import ItemKind
from engram.projections.state_machine.rules import CONFLICT, UNTOUCHED, Deletes, EntrySoFar, Needs, Rules, in_place_of
from engram.projections.state_machine.state import BatchState, Outcome, SessionState, Verdict, log_index_of


class RecordState(NamedTuple):
    """A record as the fold sees it, without its value."""

    slot: int
    name: str
    message_id: str | None
    size_bytes: int
    at_ms: int
    begun_index: int
    """The entry that put its first version."""
    created_at_ms: int
    changed_slot: int
    """Slot of the last put that did more than move the expiry."""
    changed_at_ms: int
    event: RecordPut | None = None
    """Only for a version that this batch put."""


RECORD: Final = ItemKind[RecordState]()


def size_of(event: RecordPut) -> int:
    """Return the bytes that a record counts for in the quota of its tenant."""
    return len(event.value) if event.value.isascii() else len(event.value.encode("utf-8", "surrogatepass"))


def _is_as_expected(there: RecordState | None, event: RecordPut | RecordDeleted) -> bool:
    return event.expected_index in {None, 0 if there is None else log_index_of(there.slot)}


class _Put(Rules[RecordPut]):
    """A record got a value."""

    keeps_refused = False

    def id_of(self, event: RecordPut) -> str:
        return event.message_id or ""

    def check_limits(self, event: RecordPut) -> None:
        check_record(event)

    def need(self, event: RecordPut, needs: Needs) -> None:
        needs.find(RECORD, "name", event.name)
        if event.message_id is not None:
            needs.message_ids.add(event.message_id)

    def check_first(self, event: RecordPut) -> Verdict:
        return UNTOUCHED if _is_as_expected(None, event) else CONFLICT

    def check(self, life: SessionState, event: RecordPut) -> Verdict:
        there = life.of(RECORD).get(event.name)
        is_of_other_message = there is not None and there.message_id != event.message_id
        return CONFLICT if is_of_other_message or not _is_as_expected(there, event) else UNTOUCHED

    def check_next(self, staged: EntrySoFar, event: RecordPut) -> Verdict:
        life = staged.life
        if event.message_id is None:
            staged.begin(event)
        return _check_next(self, staged, life, event)

    def counts(self, life: SessionState, event: RecordPut, log_index: int) -> bool | None:
        record = life.of(RECORD).get(event.name)
        return True if record is not None and record.begun_index <= log_index else None

    def carries(self, event: RecordPut, erasure: Erasure) -> bool:
        match erasure.kind:
            case ErasureKind.RECORD:
                return event.name == erasure.subject
            case ErasureKind.MESSAGE:
                return event.message_id == erasure.subject
            case ErasureKind.STALE:
                return (event.message_id, event.source_index) == (erasure.subject, erasure.source_index)
            case _:
                return False

    def arrives(self, life: SessionState | None, event: RecordPut, buried_ms: int) -> Outcome:  # noqa: ARG002
        there = None if life is None else life.of(RECORD).get(event.name)
        if not event.value:
            return Outcome.UNKNOWN  # an old version that retention has emptied
        if there is None or event.at_ms > there.at_ms:
            return Outcome.ACCEPTED
        # Two versions can be of one millisecond. The second comes right after the first, which this import has put then.
        is_next = event.at_ms == there.at_ms and there.event is not None
        return Outcome.ACCEPTED if is_next else Outcome.DUPLICATE

    def grave(self, event: RecordPut) -> str:
        return record_subject(event.name)

    def fold(self, view: BatchState, event: RecordPut) -> Verdict:
        """Set a record's value. A record derived from a deleted message is erased at once."""
        life = view.open(event) if event.message_id is None else _source(view, event)
        if life is None:
            view.erase(event, ErasureKind.STALE, event.message_id or "", view.find(event), event.source_index)
            return Verdict(Outcome.UNKNOWN, 0)
        before = _take_out(view, life, event.name)
        begun = (view.log_index, event.at_ms) if before is None else (before.begun_index, before.created_at_ms)
        size_bytes = size_of(event)
        slot = view.take_slot()
        changed = (slot, event.at_ms if event.changed_at_ms is None else event.changed_at_ms)
        if before is not None and before.changed_at_ms == event.changed_at_ms:
            changed = (before.changed_slot, before.changed_at_ms)
        life.of(RECORD).add(
            event.name,
            RecordState(slot, event.name, event.message_id, size_bytes, event.at_ms, *begun, *changed, event),
        )
        life.text_bytes += size_bytes
        view.touch(life, event)
        return Verdict(Outcome.ACCEPTED, view.log_index)


class _Deleted(Deletes[RecordDeleted]):
    """A record was deleted."""

    forgets = ErasureKind.RECORD
    keeps_refused = False

    def need(self, event: RecordDeleted, needs: Needs) -> None:
        needs.find(RECORD, "name", event.name)

    def check_first(self, event: RecordDeleted) -> Verdict:
        return UNTOUCHED if _is_as_expected(None, event) else CONFLICT

    def check(self, life: SessionState, event: RecordDeleted) -> Verdict:
        return UNTOUCHED if _is_as_expected(life.of(RECORD).get(event.name), event) else CONFLICT

    def check_next(self, staged: EntrySoFar, event: RecordDeleted) -> Verdict:
        return _check_next(self, staged, staged.life, event)

    def carries(self, event: RecordDeleted, erasure: Erasure) -> bool:
        # Its condition could not hold any more.
        is_of_record = erasure.kind is ErasureKind.RECORD and event.name == erasure.subject
        return is_of_record and event.expected_index is not None

    def stub(self, event: Event, subject: str) -> RecordDeleted:
        return RecordDeleted(**in_place_of(event), name=subject)

    def grave(self, event: RecordDeleted) -> str:
        return record_subject(event.name)

    def arrives(self, life: SessionState | None, event: RecordDeleted, buried_ms: int) -> Outcome:
        there = None if life is None else life.of(RECORD).get(event.name)
        if there is None or there.at_ms >= event.at_ms:
            return Outcome.UNKNOWN
        return Outcome.DUPLICATE if event.at_ms <= buried_ms else Outcome.ACCEPTED

    def fold(self, view: BatchState, event: RecordDeleted) -> Verdict:
        """Delete a record. An unknown record also gets a timeline row: after an erasure the log has only this event."""
        life = view.find(event)
        if life is None:
            return Verdict(Outcome.UNKNOWN, 0)
        view.touch(life, event)
        view.bury(event, record_subject(event.name))
        if _take_out(view, life, event.name) is None:
            return Verdict(Outcome.UNKNOWN, 0)
        if event.expected_index is not None:
            view.trace(life, record_subject(event.name))  # so that the eraser removes the condition
        view.erase(event, ErasureKind.RECORD, event.name, life)
        return Verdict(Outcome.ACCEPTED, view.log_index)


def need_of(needs: Needs, message_id: str) -> None:
    """Declare the records that `remove_derived_records` needs."""
    needs.find(RECORD, "message_id", message_id)


def forget_of(view: BatchState, life: SessionState, message_id: str) -> None:
    """Remove the records that were derived from a deleted message."""
    for name in [record.name for record in life.of(RECORD).values() if record.message_id == message_id]:
        _take_out(view, life, name)


def _source(view: BatchState, event: RecordPut) -> SessionState | None:
    """Return the session of the message that a record is derived from; None if that message no longer exists."""
    life = view.find(event)
    message = None if life is None else life.messages.get(event.message_id or "")
    if life is None or message is None or message.log_index != (event.source_index or view.log_index):
        return None
    view.trace(life, message_subject(event.message_id or ""))
    return life


def _check_next(
    rules: Rules[Any], staged: EntrySoFar, life: SessionState | None, event: RecordPut | RecordDeleted
) -> Verdict:
    # One event of a record in an entry: so an erasure need not ask which of several it is about.
    if staged.things.setdefault(record_subject(event.name), event) is not event:
        return CONFLICT
    return rules.check_first(event) if life is None else rules.check(life, event)


def _take_out(view: BatchState, life: SessionState, name: str) -> RecordState | None:
    """Remove the current version of a record and trace its entry for the eraser. Return that version, or None."""
    record = life.of(RECORD).take(name)
    if record is not None:
        life.text_bytes -= record.size_bytes
        view.traces.append((life.key, record_subject(name), log_index_of(record.slot)))
    return record


RULES: Mapping[type[Event], Rules[Any]] = {RecordPut: _Put(), RecordDeleted: _Deleted()}
