"""The fold: decides the effect of each event, in log order and identically on every node.

It is pure. `collect_needs` lists the state that a batch needs, which is loaded into a `BatchState` and changed there entry by entry. The
changes to write are collected in its sessions. An entry is folded or refused as a whole: if one of its events conflicts with the
existing state, or names a deleted message, none of them has an effect.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final, NamedTuple

from engram.events import Event, MessageEmbedded, TenantDeleted, UserForgotten
from engram.projections.state_machine import facts, keys, messages, records, sessions, summaries, users
from engram.projections.state_machine.erasures import ErasureKind
from engram.projections.state_machine.rules import CONFLICT, DELETED, UNTOUCHED, EntrySoFar, Needs, Rules
from engram.projections.state_machine.state import BatchState, SessionState, Verdict

RULES: Final[Mapping[type[Event], Rules[Any]]] = {
    **sessions.RULES,
    **messages.RULES,
    **facts.RULES,
    **summaries.RULES,
    **records.RULES,
    **users.RULES,
    **keys.RULES,
}


class Decoded(NamedTuple):
    """A log entry with its decoded events. It has none if it is empty, erased, or internal to the log."""

    log_index: int
    events: Sequence[Event]


def needs(entries: Iterable[Decoded]) -> dict[tuple[str, str], Needs]:
    """Return what must be loaded of each session, by tenant and session id, to fold `entries`."""
    wanted: dict[tuple[str, str], Needs] = {}
    for entry in entries:
        if not entry.events:
            continue
        session = (entry.events[0].tenant, entry.events[0].session_id)
        need = wanted.get(session)
        if need is None:
            need = wanted[session] = Needs()
        for event in entry.events:
            RULES[type(event)].need(event, need)
        need.key_ids.update(keys.named(entry.events))
        need.all_keys |= isinstance(entry.events[0], TenantDeleted | UserForgotten)
    return wanted


def fold(view: BatchState, entries: Iterable[Decoded]) -> list[list[Verdict]]:
    """Fold entries into `batch`, in order; return the verdicts on each entry's events."""
    return [_fold_entry(view, entry) for entry in entries]


def _fold_entry(view: BatchState, entry: Decoded) -> list[Verdict]:
    if not entry.events:
        return []
    view.begin_entry(entry.log_index)
    view.last_at_ms = max(view.last_at_ms, *(event.at_ms for event in entry.events))
    life = view.find(entry.events[0])
    if keys.is_forbidden(view, life, entry.events):
        # As a whole, and at once: if a part stayed in the log, it would later be unknown that it was refused.
        view.erase(entry.events[0], ErasureKind.ENTRY, "", life)
        return [keys.FORBIDDEN] * len(entry.events)
    refused = _refusal(life, entry.events)
    if refused is not None:
        _keep_erasable(view, life, entry.events, refused)
        return refused
    verdicts = [RULES[type(event)].fold(view, event) for event in entry.events]
    view.end_entry()
    if life is not None and life.touched_index != entry.log_index and view.find(entry.events[0]) is life:
        view.trace(life, "")
    return verdicts


def _refusal(life: SessionState | None, events: Sequence[Event]) -> list[Verdict] | None:
    """Return the verdicts on the events of an entry that is refused as a whole; None if it is not refused.

    The events that cause the refusal get CONFLICT or DELETED. The others get the verdict that they would have had otherwise, with 0 as
    their first index if they would have been new.
    """
    if len(events) == 1 or (len(events) == 2 and isinstance(events[1], MessageEmbedded)):  # noqa: PLR2004
        rules = RULES[type(events[0])]
        verdict = rules.check_first(events[0]) if life is None else rules.check(life, events[0])
        refused = verdict is CONFLICT or verdict is DELETED
        return [verdict, *(UNTOUCHED for _ in events[1:])] if refused else None
    staged = EntrySoFar(life)
    verdicts = [RULES[type(event)].check_next(staged, event) for event in events]
    return verdicts if CONFLICT in verdicts or DELETED in verdicts else None


def _keep_erasable(
    view: BatchState, life: SessionState | None, events: Sequence[Event], refused: Sequence[Verdict]
) -> None:
    """Make sure that a refused entry gets erased: together with the data that it refers to, or now if that is already deleted."""
    is_kept = DELETED not in refused and all(RULES[type(event)].keeps_refused for event in events)
    if life is None or not is_kept or not any(RULES[type(event)].is_about(life, event) for event in events):
        view.erase(events[0], ErasureKind.ENTRY, "", life)
        return
    view.trace(life, "")
    for event in events:
        for subject in RULES[type(event)].subjects(life, event):
            view.trace(life, subject)
