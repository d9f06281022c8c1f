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

from engram.events import Event, SessionCreated, begins, decode, encode
from engram.projections.state_machine.erasures import ERASED, PARTS, Erasure, ErasureKind, subject_of
from engram.projections.state_machine.fold import RULES
from engram.projections.state_machine.rules import Deletes, in_place_of
from engram.projections.state_machine.users import without_user

_DELETIONS = {rules.forgets: rules for rules in RULES.values() if isinstance(rules, Deletes)}


def rewrite(payloads: Mapping[int, bytes], erasure: Erasure, effective: AbstractSet[int]) -> dict[int, bytes]:
    """Return the payloads that must replace `payloads` in the log, by log index; unchanged ones are left out.

    `payloads` are those of all entries that contain what was deleted, and `effective` the indexes of those that had any
    effect on the session: the others may be erased as a whole.

    Raises:
        CorruptionError: A payload cannot be decoded.
    """
    whole = erasure.kind in {ErasureKind.SESSION, ErasureKind.ENTRY, ErasureKind.DELETIONS}
    left: dict[int, bytes] = {}
    kept: dict[int, list[Event]] = {}
    for log_index, payload in payloads.items():
        if payload == ERASED:
            continue
        if whole or (erasure.kind not in PARTS and log_index not in effective):
            left[log_index] = ERASED
        else:
            kept[log_index] = decode(payload)
    for log_index, events in kept.items():
        changed = _left(events, erasure, log_index)
        if changed != events:
            left[log_index] = encode(changed) if changed else ERASED
    return left


def _left(events: Sequence[Event], erasure: Erasure, log_index: int) -> list[Event]:
    if erasure.kind is ErasureKind.KEY:
        return [without_user(event, erasure.subject) for event in events]
    if erasure.kind in PARTS:
        return [event for event in events if not _carries(event, erasure)]
    reach = _reach(events, erasure) if log_index == erasure.log_index else len(events)
    left: list[Event] = []
    begun = log_index != erasure.session_key
    stubbed = False
    for place, event in enumerate(events):
        if place >= reach or not _carries(event, erasure):
            left.append(event)
            begun = begun or begins(event)
            continue
        if not begun and begins(event):
            left.append(SessionCreated(**in_place_of(event)))
            begun = True
        if not stubbed:
            left.append(_DELETIONS[erasure.kind].stub(event, erasure.subject))
            stubbed = True
    return left


def _reach(events: Sequence[Event], erasure: Erasure) -> int:
    """Return how many leading events of the deletion's own entry can contain the deleted data.

    An item that is created again under the same id after the deletion is new, and stays.
    """
    if not _DELETIONS[erasure.kind].comes_again:
        return len(events)
    reach, subject = 0, subject_of(erasure)
    is_there = True  # by an earlier entry, or by this one
    for place, event in enumerate(events):
        rules = RULES[type(event)]
        if rules.makes(event) == subject and rules.carries(event, erasure):
            is_there = True
        elif rules.ends(event) == subject:
            reach = place if is_there else reach
            is_there = False
    return reach


def _carries(event: Event, erasure: Erasure) -> bool:
    return RULES[type(event)].carries(event, erasure)
