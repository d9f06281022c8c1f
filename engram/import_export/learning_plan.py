"""What an import does with the records of learning. Pure.

The operator of this node decides what a model reads. So an imported message gets a marker that leaves it to a request, a tenant keeps
its settings, and another installation's spending and check of a model are left out. A message that was read both here and in the source
keeps the notes of one reading.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Final, Literal, NamedTuple, TypeGuard

import msgspec

from engram.events import (
    IMPORTED_VERSION,
    LEARNED_COLLECTION,
    NOTES_COLLECTION,
    Event,
    MessageAppended,
    MessageEdited,
    RecordDeleted,
    RecordPut,
)
from engram.learning.state import STATE_COLLECTION, CheckResult, DailyUsage, ReadMarker, TenantSettings
from engram.projections.primary.rows import RecordRow
from engram.projections.state_machine.records import RECORD, RecordState
from engram.projections.state_machine.state import Outcome, SessionState, slot_log_index
from engram.session_ids import LEARNING_SESSION_ID

LearningState = Literal["learning_settings", "learning_usage", "learning_check"]
"""The parts of a tenant's state that an import reports if it leaves them out."""

_STATE_BY_KEY: Final[Mapping[str, LearningState]] = {
    TenantSettings.KEY: "learning_settings",
    DailyUsage.KEY: "learning_usage",
    CheckResult.KEY: "learning_check",
}

_ORIGIN_FIELD: Final = "imported_from"
"""Names the export in settings that came from one. `TenantSettings` lacks the field, so it is gone once a client changes them."""

_RESET_KEY: Final = "import"
_DEFAULTS: Final = "{}"

_IMPORTED_MARKER: Final = msgspec.json.encode(ReadMarker(version=IMPORTED_VERSION)).decode()


class LearningTarget(NamedTuple):
    """What the records of learning in an entry are compared with."""

    rows_by_slot: Mapping[int, RecordRow] = {}
    """The stored settings, and the stored records of the messages whose markers the entry has."""
    export_id: str = ""

    def read(self, record: RecordState) -> RecordPut | RecordRow:
        """Return the content of a record."""
        return record.event or self.rows_by_slot[record.slot]


def is_marker(event: Event) -> TypeGuard[RecordPut]:
    """Return whether an event says how a message was read."""
    return isinstance(event, RecordPut) and event.collection == LEARNED_COLLECTION and bool(event.message_id)


def name_state(event: Event) -> LearningState | None:
    """Return the part of a tenant's state that an event sets, if any."""
    if isinstance(event, RecordPut) and event.session_id == LEARNING_SESSION_ID and event.value:
        return _STATE_BY_KEY.get(event.key)
    return None


def plan_state(target: LearningTarget, session: SessionState | None, event: Event) -> tuple[Outcome, Event]:
    """Return the outcome of an event of a tenant's state, and the event to record if that is ACCEPTED.

    Settings are taken only by a tenant that has none, and so has everything turned on. Their later versions in the same export follow.
    """
    if not isinstance(event, RecordPut) or (event.collection, event.key) != (STATE_COLLECTION, TenantSettings.KEY):
        return Outcome.UNKNOWN, event
    settings = _decode_object(event.value)
    if settings is None:
        return Outcome.UNKNOWN, event
    settings.pop(_ORIGIN_FIELD, None)
    existing = None if session is None else session.items(RECORD).get(event.name)
    if existing is not None:
        present = _decode_object(target.read(existing).value) or {}
        is_from_this_export = present.pop(_ORIGIN_FIELD, None) == target.export_id
        if present == settings or (is_from_this_export and event.at_ms < existing.at_ms):
            return Outcome.DUPLICATE, event
        if not is_from_this_export:
            return Outcome.UNKNOWN, event
    return Outcome.ACCEPTED, RecordPut(
        session_id=event.session_id,
        at_ms=event.at_ms,
        tenant=event.tenant,
        collection=event.collection,
        key=event.key,
        value=msgspec.json.encode({**settings, _ORIGIN_FIELD: target.export_id}).decode(),
        paths=(),
        expected_index=0 if existing is None else slot_log_index(existing.slot),  # a client may set its own meanwhile
    )


def compare_readings(
    target: LearningTarget, session: SessionState | None, event: Event, entry: Sequence[Event]
) -> Outcome | None:
    """Return the outcome of a marker or a note of an entry, where what is here of its message decides it; else None."""
    if session is None or not isinstance(event, RecordPut) or event.message_id is None or not event.value:
        return None
    of_message = [each for each in entry if isinstance(each, RecordPut) and each.message_id == event.message_id]
    incoming = next(filter(is_marker, of_message), None)
    existing = None if incoming is None else session.items(RECORD).get(incoming.name)
    if incoming is None or existing is None or existing.message_id != event.message_id:
        return None
    if event is incoming:
        return _compare_markers(incoming.value, target.read(existing).value)
    if event.collection != NOTES_COLLECTION or event.name in session.items(RECORD) or is_edit(incoming.value):
        return None
    if is_edit(target.read(existing).value):
        return Outcome.DELETED
    named = {each.name for each in entry if isinstance(each, RecordPut | RecordDeleted)}
    has_other_notes = any(
        record.message_id == event.message_id
        and record.name not in named
        and target.read(record).collection == NOTES_COLLECTION
        for record in session.items(RECORD).values()
    )
    return Outcome.DUPLICATE if has_other_notes else None


def build_import_markers(events: Sequence[Event]) -> Iterator[RecordPut]:
    """Yield the markers that leave the users' messages of an entry to a request. In the same entry, so that no leader sees them without."""
    marked = {event.message_id for event in events if is_marker(event)}
    for event in events:
        if not isinstance(event, MessageAppended | MessageEdited) or event.message_id in marked:
            continue
        if isinstance(event, MessageEdited) or event.role == "user":  # an edit removes the marker, and names no role
            marked.add(event.message_id)
            yield RecordPut(
                session_id=event.session_id,
                at_ms=event.at_ms,
                tenant=event.tenant,
                collection=LEARNED_COLLECTION,
                key=event.message_id,
                value=_IMPORTED_MARKER,
                paths=(),
                message_id=event.message_id,
            )


def build_state_reset(state: Sequence[RecordPut], at_ms: int) -> list[Event]:
    """Return the entry that ends an offline import, which has taken every event; empty if none is needed.

    `state` has the last version of each record of the tenant's state. All but the settings get their defaults, so learning begins anew.
    """
    stale = [put for put in state if put.key not in {TenantSettings.KEY, _RESET_KEY} and put.value != _DEFAULTS]
    return [
        RecordPut(
            session_id=LEARNING_SESSION_ID, at_ms=at_ms, tenant=stale[0].tenant, collection=STATE_COLLECTION, key=key,
            value=_DEFAULTS, paths=(),
        )
        for key in ([_RESET_KEY, *(put.key for put in stale)] if stale else [])
    ]  # fmt: skip


def is_state_reset(first: Event) -> bool:
    """Return whether an entry, given by its first event, is from `build_state_reset`. No export has it: each import makes its own."""
    return isinstance(first, RecordPut) and (first.session_id, first.key) == (LEARNING_SESSION_ID, _RESET_KEY)


def is_edit(marker_value: str) -> bool:
    """Return whether a marker says that a client has corrected or forgotten a note of its message."""
    return bool((_decode_object(marker_value) or {}).get("edited"))


def _compare_markers(incoming: str, existing: str) -> Outcome | None:
    """A client's edit beats a reading, and a reading beats the marker of an import. None: they are equal, and their times decide."""
    incoming_rank, existing_rank = ((is_edit(value), value != _IMPORTED_MARKER) for value in (incoming, existing))
    if incoming_rank == existing_rank:
        return None
    return Outcome.ACCEPTED if incoming_rank > existing_rank else Outcome.DUPLICATE


def _decode_object(value: str) -> dict[str, object] | None:
    try:
        return msgspec.json.decode(value, type=dict[str, object])
    except msgspec.MsgspecError:
        return None
