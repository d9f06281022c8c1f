"""The fold: decides the effect of each event, in log order and identically on every node.

It is pure. `collect_needs` lists the state that a batch needs, which is loaded into a `BatchState` and changed there entry by entry. The
changes to write are collected in its sessions. An entry is folded or refused as a whole: if one of its events conflicts with the
existing state, or names a deleted message, none of them has an effect.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final, NamedTuple

from engram.events import DELETION_EVENTS, Event, MessageEmbedded, TenantDeleted
from engram.projections.state_machine import (
    edits,
    facts,
    keys,
    messages,
    owners,
    recall_vectors,
    records,
    sessions,
    summaries,
    users,
)
from engram.projections.state_machine.erasures import ErasureKind
from engram.projections.state_machine.rules import (
    CONFLICT,
    DELETED,
    NO_OBJECTION,
    DeletionRules,
    EventRules,
    SessionNeeds,
    StagedEntry,
)
from engram.projections.state_machine.state import BatchState, Outcome, RequestReceipt, SessionState, Verdict

RULES: Final[Mapping[type[Event], EventRules[Any]]] = {
    **sessions.RULES,
    **messages.RULES,
    **edits.RULES,
    **facts.RULES,
    **summaries.RULES,
    **records.RULES,
    **recall_vectors.RULES,
    **users.RULES,
    **owners.RULES,
    **keys.RULES,
}


class DecodedEntry(NamedTuple):
    """A log entry with its decoded events. It has none if it is empty, erased, or internal to the log."""

    log_index: int
    events: Sequence[Event]


def collect_needs(entries: Iterable[DecodedEntry]) -> dict[tuple[str, str], SessionNeeds]:
    """Return what must be loaded of each session, by tenant and session id, to fold `entries`."""
    needs_by_session: dict[tuple[str, str], SessionNeeds] = {}
    for entry in entries:
        if not entry.events:
            continue
        session_name = (entry.events[0].tenant, entry.events[0].session_id)
        session_needs = needs_by_session.get(session_name)
        if session_needs is None:
            session_needs = needs_by_session[session_name] = SessionNeeds()
        for event in entry.events:
            RULES[type(event)].declare_needs(event, session_needs)
        session_needs.key_ids.update(keys.referenced_key_ids(entry.events))
        session_needs.all_keys |= isinstance(entry.events[0], TenantDeleted)
    return needs_by_session


def fold(batch: BatchState, entries: Iterable[DecodedEntry]) -> list[list[Verdict]]:
    """Fold entries into `batch`, in order; return the verdicts on each entry's events."""
    return [_fold_entry(batch, entry) for entry in entries]


def _fold_entry(batch: BatchState, entry: DecodedEntry) -> list[Verdict]:
    if not entry.events:
        return []
    batch.begin_entry(entry.log_index)
    batch.last_at_ms = max(batch.last_at_ms, *(event.at_ms for event in entry.events))
    session = batch.find_session(entry.events[0])
    if keys.is_forbidden(batch, session, entry.events):
        # As a whole, and at once: if a part stayed in the log, it would later be unknown that it was refused.
        batch.request_erasure(entry.events[0], ErasureKind.ENTRY, "", session)
        return [keys.FORBIDDEN] * len(entry.events)
    refusal_verdicts = _check_entry(session, entry.events)
    if refusal_verdicts is not None:
        _trace_or_erase_refused_entry(batch, session, entry.events, refusal_verdicts)
        return refusal_verdicts
    verdicts = [RULES[type(event)].fold(batch, event) for event in entry.events]
    batch.end_entry()
    if session is None and any(isinstance(RULES[type(event)], DeletionRules) for event in entry.events):
        batch.add_session_deletion(entry.events[0])
    if (tag := entry.events[0].request) is not None and not any(map(_has_failed, entry.events, verdicts, strict=True)):
        had_effect = verdicts[0].outcome is Outcome.ACCEPTED
        batch.receipts.append(RequestReceipt(tag.hash, entry.log_index, tag.detail, had_effect))
    if (
        session is not None
        and session.touched_index != entry.log_index
        and batch.find_session(entry.events[0]) is session
    ):
        batch.add_trace(session, "")
    return verdicts


def _has_failed(event: Event, verdict: Verdict) -> bool:
    return verdict == CONFLICT or (verdict.outcome is Outcome.UNKNOWN and not isinstance(event, DELETION_EVENTS))


def _check_entry(session: SessionState | None, events: Sequence[Event]) -> list[Verdict] | None:
    """Return the verdicts on the events of an entry that is refused as a whole; None if it is not refused.

    The events that cause the refusal get CONFLICT or DELETED. The others get the verdict that they would have had otherwise, with 0 as
    their first index if they would have been new.
    """
    if len(events) == 1 or (len(events) == 2 and isinstance(events[1], MessageEmbedded)):  # noqa: PLR2004
        rules = RULES[type(events[0])]
        verdict = rules.check_without_session(events[0]) if session is None else rules.check(session, events[0])
        is_refused = verdict is CONFLICT or verdict is DELETED
        return [verdict, *(NO_OBJECTION for _ in events[1:])] if is_refused else None
    staged = StagedEntry(session)
    verdicts = [RULES[type(event)].check_in_entry(staged, event) for event in events]
    return verdicts if CONFLICT in verdicts or DELETED in verdicts else None


def _trace_or_erase_refused_entry(
    batch: BatchState, session: SessionState | None, events: Sequence[Event], refusal_verdicts: Sequence[Verdict]
) -> None:
    """Make sure that a refused entry gets erased: together with the data that it refers to, or now if that is already deleted."""
    stays_in_log = DELETED not in refusal_verdicts and all(RULES[type(event)].keeps_refused_entry for event in events)
    if (
        session is None
        or not stays_in_log
        or not any(RULES[type(event)].targets_existing(session, event) for event in events)
    ):
        batch.request_erasure(events[0], ErasureKind.ENTRY, "", session)
        return
    batch.add_trace(session, "")
    for event in events:
        for subject in RULES[type(event)].trace_subjects(session, event):
            batch.add_trace(session, subject)
