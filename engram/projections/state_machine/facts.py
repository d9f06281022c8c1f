"""Rules for facts. A text is pinned at most once in a session, whatever its id."""

from collections.abc import Iterable, Mapping
from typing import Any, Final, NamedTuple

from engram.events import Event, FactPinned, FactUnpinned
from engram.limits import check_id, check_text
from engram.projections.state_machine.erasures import Erasure, ErasureKind, fact_trace_subject
from engram.projections.state_machine.named_items import ItemKind
from engram.projections.state_machine.rules import (
    CONFLICT,
    NO_OBJECTION,
    DeletionRules,
    EventRules,
    SessionNeeds,
    StagedEntry,
    replacement_fields,
)
from engram.projections.state_machine.state import BatchState, Outcome, SessionState, Verdict, slot_log_index


class FactState(NamedTuple):
    """A fact as the fold sees it."""

    slot: int
    fact_id: str
    text: str
    tokens: int
    at_ms: int


FACT: Final = ItemKind[FactState]()


class _FactPinnedRules(EventRules[FactPinned]):
    """A fact was pinned."""

    has_tokens = True
    display_name = "fact"

    def client_id(self, event: FactPinned) -> str:
        return event.fact_id

    def check_limits(self, event: FactPinned) -> None:
        check_id("fact_id", event.fact_id)
        check_text("fact", event.text)

    def declare_needs(self, event: FactPinned, needs: SessionNeeds) -> None:
        needs.require_item(FACT, "fact_id", event.fact_id)
        needs.require_item(FACT, "text", event.text)

    def check(self, session: SessionState, event: FactPinned) -> Verdict:
        existing = find_fact_by_text(session, event.text)
        if existing is not None:
            return Verdict(Outcome.DUPLICATE, slot_log_index(existing.slot))
        return CONFLICT if event.fact_id in session.items(FACT) else NO_OBJECTION

    def check_in_entry(self, staged: StagedEntry, event: FactPinned) -> Verdict:
        staged.ensure_session(event)
        facts = (
            {}
            if staged.session is None
            else {fact_trace_subject(fact.fact_id): fact.text for fact in staged.session.items(FACT).values()}
        )
        pinned = {
            name: text
            for name, text in (facts | staged.items_by_subject).items()
            if name[0] == "f" and text is not None
        }
        if event.text in pinned.values():
            return NO_OBJECTION
        if fact_trace_subject(event.fact_id) in pinned:
            return CONFLICT
        staged.items_by_subject[fact_trace_subject(event.fact_id)] = event.text
        return NO_OBJECTION

    def had_effect(self, session: SessionState, event: FactPinned, log_index: int) -> bool | None:
        existing = find_fact_by_text(session, event.text)
        if existing is None or slot_log_index(existing.slot) > log_index:
            return None
        return slot_log_index(existing.slot) == log_index and existing.fact_id == event.fact_id

    def created_subject(self, event: FactPinned) -> str:
        return fact_trace_subject(event.fact_id)

    def tombstone_name(self, event: FactPinned) -> str:
        return event.fact_id

    def contains_erased_data(self, event: FactPinned, erasure: Erasure) -> bool:
        return erasure.kind is ErasureKind.FACT and event.text == erasure.text

    def trace_subjects(self, session: SessionState, event: FactPinned) -> Iterable[str]:
        existing = find_fact_by_text(session, event.text)
        return [
            fact_trace_subject(event.fact_id),
            *([] if existing is None else [fact_trace_subject(existing.fact_id)]),
        ]

    def targets_existing(self, session: SessionState, event: FactPinned) -> bool:
        return event.fact_id in session.items(FACT) or find_fact_by_text(session, event.text) is not None

    def fold(self, batch: BatchState, event: FactPinned) -> Verdict:
        """Pin a fact to a session, which is created if it is unknown.

        The same text again is a duplicate. Another text under a pinned fact's id was already refused by `check`.
        """
        session = batch.get_or_create_session(event)
        existing = find_fact_by_text(session, event.text)
        if existing is not None:
            batch.add_trace(session, fact_trace_subject(existing.fact_id))
            return Verdict(Outcome.DUPLICATE, slot_log_index(existing.slot))
        fact = FactState(batch.allocate_slot(), event.fact_id, event.text, event.tokens, event.at_ms)
        session.items(FACT).add(event.fact_id, fact)
        batch.mark_updated(session, event)
        return Verdict(Outcome.ACCEPTED, batch.log_index)


class _FactUnpinnedRules(DeletionRules[FactUnpinned]):
    """A fact was unpinned."""

    erasure_kind = ErasureKind.FACT
    allows_id_reuse = True

    def client_id(self, event: FactUnpinned) -> str:
        return event.fact_id

    def check_limits(self, event: FactUnpinned) -> None:
        check_id("fact_id", event.fact_id)

    def declare_needs(self, event: FactUnpinned, needs: SessionNeeds) -> None:
        needs.require_item(FACT, "fact_id", event.fact_id)

    def check_in_entry(self, staged: StagedEntry, event: FactUnpinned) -> Verdict:
        staged.items_by_subject[fact_trace_subject(event.fact_id)] = None
        return NO_OBJECTION

    def deleted_subject(self, event: FactUnpinned) -> str:
        return fact_trace_subject(event.fact_id)

    def tombstone_name(self, event: FactUnpinned) -> str:
        return event.fact_id

    def build_deletion_stub(self, event: Event, subject: str) -> FactUnpinned:
        return FactUnpinned(**replacement_fields(event), fact_id=subject)

    def import_outcome(self, session: SessionState | None, event: FactUnpinned, deleted_at_ms: int) -> Outcome:
        if session is None:
            return Outcome.UNKNOWN
        fact = session.items(FACT).get(event.fact_id)
        applies = event.at_ms > session.updated_at_ms if fact is None else fact.at_ms < event.at_ms
        if applies and fact is not None and event.at_ms <= deleted_at_ms:
            return Outcome.DUPLICATE  # it was pinned again since
        return Outcome.ACCEPTED if applies else Outcome.UNKNOWN

    def fold(self, batch: BatchState, event: FactUnpinned) -> Verdict:
        """Remove a fact from its session. An unknown fact also gets a timeline row: after an erasure the log has only this event."""
        session = batch.find_session(event)
        if session is None:
            return Verdict(Outcome.UNKNOWN, 0)
        is_new_in_batch = event.fact_id in session.items(FACT).added
        fact = session.items(FACT).remove(event.fact_id)
        batch.mark_updated(session, event)
        batch.add_tombstone(event, event.fact_id)
        if fact is None:
            # After a rebuild from an erased log, the long-term store may still have the fact.
            batch.request_erasure(event, ErasureKind.FACT, event.fact_id, None)
            return Verdict(Outcome.UNKNOWN, 0)
        if is_new_in_batch:
            batch.transient_items.append((FACT, fact))
        batch.traces.append((session.key, fact_trace_subject(event.fact_id), slot_log_index(fact.slot)))
        batch.request_erasure(event, ErasureKind.FACT, event.fact_id, session, fact.slot)
        return Verdict(Outcome.ACCEPTED, batch.log_index)


def find_fact_by_text(session: SessionState, text: str) -> FactState | None:
    """Return the pinned fact with that text, among those loaded for the batch."""
    return next((fact for fact in session.items(FACT).values() if fact.text == text), None)


RULES: Mapping[type[Event], EventRules[Any]] = {FactPinned: _FactPinnedRules(), FactUnpinned: _FactUnpinnedRules()}
