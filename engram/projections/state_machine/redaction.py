"""Rewriting the payload of an entry after something in it was deleted.

A redacted log folds to the same state as the original one, because of two rules:

* An entry without any effect (a conflict, a duplicate, work that came too late) may become empty.
* In an entry that had effects, an event of an erased message (including a summary of it) becomes a `MessageDeleted` of that message, and
  an erased fact becomes a `FactUnpinned`. So the session keeps its key, its ordinals and its timeline. If the event created the session,
  a `SessionCreated` is inserted for it.

A key that was restricted to a forgotten user stays in the log, with a digest instead of the user's id. A deletion stays, but loses the
user that its writer was restricted to. The deletion of a session is erased when the session's user is forgotten.
"""

from collections.abc import Mapping, Sequence
from collections.abc import Set as AbstractSet

from engram.events import Event, SessionCreated, creates_session, decode, encode
from engram.projections.state_machine.erasures import (
    ERASED_PAYLOAD,
    PARTIAL_KINDS,
    Erasure,
    ErasureKind,
    erasure_trace_subject,
)
from engram.projections.state_machine.fold import RULES
from engram.projections.state_machine.rules import DeletionRules, replacement_fields
from engram.projections.state_machine.users import strip_user_id

_DELETION_RULES = {rules.erasure_kind: rules for rules in RULES.values() if isinstance(rules, DeletionRules)}


def redact_payloads(payloads: Mapping[int, bytes], erasure: Erasure, effective: AbstractSet[int]) -> dict[int, bytes]:
    """Return the payloads that must replace `payloads` in the log, by log index; unchanged ones are left out.

    `payloads` are those of all entries that contain what was deleted, and `effective` the indexes of those that had any
    effect on the session: the others may be erased as a whole.

    Raises:
        CorruptionError: A payload cannot be decoded.
    """
    erases_whole_entry = erasure.kind in {ErasureKind.SESSION, ErasureKind.ENTRY, ErasureKind.DELETIONS}
    redacted: dict[int, bytes] = {}
    events_by_index: dict[int, list[Event]] = {}
    for log_index, payload in payloads.items():
        if payload == ERASED_PAYLOAD:
            continue
        if erases_whole_entry or (erasure.kind not in PARTIAL_KINDS and log_index not in effective):
            redacted[log_index] = ERASED_PAYLOAD
        else:
            events_by_index[log_index] = decode(payload)
    for log_index, events in events_by_index.items():
        remaining = _redact_events(events, erasure, log_index)
        if remaining != events:
            redacted[log_index] = encode(remaining) if remaining else ERASED_PAYLOAD
    return redacted


def _redact_events(events: Sequence[Event], erasure: Erasure, log_index: int) -> list[Event]:
    if erasure.kind is ErasureKind.KEY:
        return [strip_user_id(event, erasure.subject) for event in events]
    if erasure.kind in PARTIAL_KINDS:
        return [event for event in events if not _contains_erased_data(event, erasure)]
    affected_count = _count_affected_events(events, erasure) if log_index == erasure.log_index else len(events)
    remaining: list[Event] = []
    has_session = log_index != erasure.session_key
    has_stub = False
    for position, event in enumerate(events):
        if position >= affected_count or not _contains_erased_data(event, erasure):
            remaining.append(event)
            has_session = has_session or creates_session(event)
            continue
        if not has_session and creates_session(event):
            remaining.append(SessionCreated(**replacement_fields(event)))
            has_session = True
        if not has_stub:
            remaining.append(_DELETION_RULES[erasure.kind].build_deletion_stub(event, erasure.subject))
            has_stub = True
    return remaining


def _count_affected_events(events: Sequence[Event], erasure: Erasure) -> int:
    """Return how many leading events of the deletion's own entry can contain the deleted data.

    An item that is created again under the same id after the deletion is new, and stays.
    """
    if not _DELETION_RULES[erasure.kind].allows_id_reuse:
        return len(events)
    affected_count, subject = 0, erasure_trace_subject(erasure)
    exists = True  # by an earlier entry, or by this one
    for position, event in enumerate(events):
        rules = RULES[type(event)]
        if rules.created_subject(event) == subject and rules.contains_erased_data(event, erasure):
            exists = True
        elif rules.deleted_subject(event) == subject:
            affected_count = position if exists else affected_count
            exists = False
    return affected_count


def _contains_erased_data(event: Event, erasure: Erasure) -> bool:
    return RULES[type(event)].contains_erased_data(event, erasure)
