"""Retention: prunes the parts of old entries that no later state depends on.

From an entry at or below the horizon it removes

* everything, if the entry never had an effect: it was refused, a duplicate, or came too late;
* otherwise the events that had no effect;
* the values of replaced record versions. The versions themselves stay, because a later put may name one as expected;
* replaced vectors, and the errors of abandoned work that has succeeded since. These events stay, so the timeline does not change.

Everything else stays: all current data, and every deletion, because a store that is restored from an older state needs it. Deleted data
is left to the eraser.

A log with any of its entries pruned folds to the same state as the full one, at the horizon and at every later index. At earlier
indexes the vectors that a message had at the time may differ.
"""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

import msgspec

from engram.events import (
    Event,
    MessageEmbedded,
    RecordPut,
    SessionDeleted,
    WorkAbandoned,
    encode,
)
from engram.projections.state_machine.erasures import ERASED
from engram.projections.state_machine.fold import RULES, Decoded
from engram.projections.state_machine.messages import is_of
from engram.projections.state_machine.state import DONE, SessionState


class PresentEffects(NamedTuple):
    """The current effects of some entries, according to a store that has folded them all."""

    lives: Mapping[tuple[str, str], SessionState]
    """The existing sessions that the entries name, each with the existing messages and facts that they name."""
    effective: frozenset[tuple[int, int]]
    """(session key, log index) of the entries that had an effect on one of these sessions."""
    next_versions: Mapping[tuple[int, int, str], int] = {}
    """(session key, log index, record) -> the entry that gave the record its next value."""


def reductions(entries: Sequence[Decoded], standing: PresentEffects, horizon_index: int) -> dict[int, bytes]:
    """Return the payloads that may replace `entries` in the log, by log index; unchanged ones are left out.

    The state at `horizon_index` and later stays the same. No entry may be after that index.
    """
    changed: dict[int, bytes] = {}
    for entry in entries:
        assert entry.log_index <= horizon_index, "entries after the horizon must not be pruned"
        left = _left(entry, standing, horizon_index)
        if left != list(entry.events):
            changed[entry.log_index] = encode(left) if left else ERASED
    return changed


def old_versions(entries: Sequence[Decoded], standing: PresentEffects, horizon_index: int) -> dict[int, bytes]:
    """Return new payloads for the entries that contain replaced record values, with only those values removed."""
    changed: dict[int, bytes] = {}
    for entry in entries:
        life = standing.lives.get((entry.events[0].tenant, entry.events[0].session_id)) if entry.events else None
        if life is not None and life.key <= entry.log_index:
            left = [_emptied(event, life, entry.log_index, standing, horizon_index) for event in entry.events]
            if left != list(entry.events):
                changed[entry.log_index] = encode(left)
    return changed


def _left(entry: Decoded, standing: PresentEffects, horizon_index: int) -> list[Event]:
    events = list(entry.events)
    life = standing.lives.get((events[0].tenant, events[0].session_id)) if events else None
    # Entries of a session that was deleted, or created again since, are left to the eraser.
    if life is None or life.key > entry.log_index or any(isinstance(event, SessionDeleted) for event in events):
        return events
    if (life.key, entry.log_index) not in standing.effective:
        return []
    # None (unknown) is kept: what the event is about was deleted, and is left to the eraser.
    counting = [event for event in events if RULES[type(event)].counts(life, event, entry.log_index) is not False]
    reduced = [_reduced(event, life, entry.log_index, horizon_index) for event in counting]
    return [_emptied(event, life, entry.log_index, standing, horizon_index) for event in reduced]


def _emptied(event: Event, life: SessionState, log_index: int, standing: PresentEffects, horizon_index: int) -> Event:
    """Return a record's put without its value if it was replaced at or before the horizon; other events unchanged."""
    if not isinstance(event, RecordPut):
        return event
    next_index = standing.next_versions.get((life.key, log_index, event.name), horizon_index + 1)
    return msgspec.structs.replace(event, value="", paths=None) if next_index <= horizon_index else event


def _reduced(event: Event, life: SessionState, log_index: int, horizon_index: int) -> Event:
    """Return the event without its vectors or its error if newer vectors replaced them at or before the horizon."""
    if not isinstance(event, MessageEmbedded | WorkAbandoned):
        return event
    message = life.messages.get(event.message_id)
    if message is None or not log_index < message.vectors_index <= horizon_index:
        return event
    match event:
        case MessageEmbedded() if is_of(event, message, log_index):
            return msgspec.structs.replace(event, chunks=[])
        case WorkAbandoned(work="embedding") if message.embedding == DONE:
            return msgspec.structs.replace(event, error="")
        case _:
            return event
