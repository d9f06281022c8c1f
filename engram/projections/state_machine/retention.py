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
    RecallVectorsAdded,
    RecordPut,
    SessionDeleted,
    WorkAbandoned,
    encode,
)
from engram.projections.state_machine.erasures import ERASED_PAYLOAD
from engram.projections.state_machine.fold import RULES, DecodedEntry
from engram.projections.state_machine.messages import embeds_message
from engram.projections.state_machine.state import EMBEDDING_DONE, SessionState


class CurrentEffects(NamedTuple):
    """The current effects of some entries, according to a store that has folded them all."""

    sessions: Mapping[tuple[str, str], SessionState]
    """The existing sessions that the entries name, each with the existing messages and facts that they name."""
    effective: frozenset[tuple[int, int]]
    """(session key, log index) of the entries that had an effect on one of these sessions."""
    next_versions: Mapping[tuple[int, int, str], int] = {}
    """(session key, log index, record) -> the entry that gave the record its next value."""


def prune_entries(entries: Sequence[DecodedEntry], effects: CurrentEffects, horizon_index: int) -> dict[int, bytes]:
    """Return the payloads that may replace `entries` in the log, by log index; unchanged ones are left out.

    The state at `horizon_index` and later stays the same. No entry may be after that index.
    """
    changed: dict[int, bytes] = {}
    for entry in entries:
        assert entry.log_index <= horizon_index, "entries after the horizon must not be pruned"
        remaining = _prune_events(entry, effects, horizon_index)
        if remaining != list(entry.events):
            changed[entry.log_index] = encode(remaining) if remaining else ERASED_PAYLOAD
    return changed


def _prune_events(entry: DecodedEntry, effects: CurrentEffects, horizon_index: int) -> list[Event]:
    events = list(entry.events)
    session = effects.sessions.get((events[0].tenant, events[0].session_id)) if events else None
    # Entries of a session that was deleted, or created again since, are left to the eraser.
    if session is None or session.key > entry.log_index or any(isinstance(event, SessionDeleted) for event in events):
        return events
    if (session.key, entry.log_index) not in effects.effective:
        return [event for event in events if isinstance(event, RecallVectorsAdded)]  # they are in no timeline
    # None (unknown) is kept: what the event is about was deleted, and is left to the eraser.
    effective_events = [
        event for event in events if RULES[type(event)].had_effect(session, event, entry.log_index) is not False
    ]
    reduced = [_drop_replaced_embedding(event, session, entry.log_index, horizon_index) for event in effective_events]
    return [_drop_replaced_record_value(event, session, entry.log_index, effects, horizon_index) for event in reduced]


def _drop_replaced_record_value(
    event: Event, session: SessionState, log_index: int, effects: CurrentEffects, horizon_index: int
) -> Event:
    """Return a record's put without its value if it was replaced at or before the horizon; other events unchanged."""
    if not isinstance(event, RecordPut):
        return event
    next_index = effects.next_versions.get((session.key, log_index, event.name), horizon_index + 1)
    return msgspec.structs.replace(event, value="", paths=None) if next_index <= horizon_index else event


def _drop_replaced_embedding(event: Event, session: SessionState, log_index: int, horizon_index: int) -> Event:
    """Return the event without its vectors or its error if newer vectors replaced them at or before the horizon."""
    if not isinstance(event, MessageEmbedded | WorkAbandoned):
        return event
    message = session.messages.get(event.message_id)
    if message is None or not log_index < message.vectors_index <= horizon_index:
        return event
    match event:
        case MessageEmbedded() if embeds_message(event, message, log_index):
            return msgspec.structs.replace(event, chunks=[])
        case WorkAbandoned(work="embedding") if message.embedding == EMBEDDING_DONE:
            return msgspec.structs.replace(event, error="")
        case _:
            return event
