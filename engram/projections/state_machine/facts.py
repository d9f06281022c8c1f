"""Rules for facts. A text is pinned at most once in a session, whatever its id."""

from collections.abc import Iterable, Mapping
from typing import Any, Final, NamedTuple

from engram.events import Event, FactPinned, FactUnpinned
from engram.limits import check_id, check_text
from engram.projections.state_machine.erasures import Erasure, ErasureKind, fact_subject
from engram.projections.state_machine.named_items import ItemKind
from engram.projections.state_machine.rules import CONFLICT, UNTOUCHED, Deletes, EntrySoFar, Needs, Rules, in_place_of
from engram.projections.state_machine.state import BatchState, Outcome, SessionState, Verdict, log_index_of


class FactState(NamedTuple):
    """A fact as the fold sees it."""

    slot: int
    fact_id: str
    text: str
    tokens: int
    at_ms: int


FACT: Final = ItemKind[FactState]()


class _Pinned(Rules[FactPinned]):
    """A fact was pinned."""

    has_tokens = True
    called = "fact"

    def id_of(self, event: FactPinned) -> str:
        return event.fact_id

    def check_limits(self, event: FactPinned) -> None:
        check_id("fact_id", event.fact_id)
        check_text("fact", event.text)

    def need(self, event: FactPinned, needs: Needs) -> None:
        needs.find(FACT, "fact_id", event.fact_id)
        needs.find(FACT, "text", event.text)

    def check(self, life: SessionState, event: FactPinned) -> Verdict:
        first = same_text(life, event.text)
        if first is not None:
            return Verdict(Outcome.DUPLICATE, log_index_of(first.slot))
        return CONFLICT if event.fact_id in life.of(FACT) else UNTOUCHED

    def check_next(self, staged: EntrySoFar, event: FactPinned) -> Verdict:
        staged.begin(event)
        facts = (
            {}
            if staged.life is None
            else {fact_subject(each.fact_id): each.text for each in staged.life.of(FACT).values()}
        )
        pinned = {name: text for name, text in (facts | staged.things).items() if name[0] == "f" and text is not None}
        if event.text in pinned.values():
            return UNTOUCHED
        if fact_subject(event.fact_id) in pinned:
            return CONFLICT
        staged.things[fact_subject(event.fact_id)] = event.text
        return UNTOUCHED

    def counts(self, life: SessionState, event: FactPinned, log_index: int) -> bool | None:
        first = same_text(life, event.text)
        if first is None or log_index_of(first.slot) > log_index:
            return None
        return log_index_of(first.slot) == log_index and first.fact_id == event.fact_id

    def makes(self, event: FactPinned) -> str:
        return fact_subject(event.fact_id)

    def grave(self, event: FactPinned) -> str:
        return event.fact_id

    def carries(self, event: FactPinned, erasure: Erasure) -> bool:
        return erasure.kind is ErasureKind.FACT and event.text == erasure.text

    def subjects(self, life: SessionState, event: FactPinned) -> Iterable[str]:
        first = same_text(life, event.text)
        return [fact_subject(event.fact_id), *([] if first is None else [fact_subject(first.fact_id)])]

    def is_about(self, life: SessionState, event: FactPinned) -> bool:
        return event.fact_id in life.of(FACT) or same_text(life, event.text) is not None

    def fold(self, view: BatchState, event: FactPinned) -> Verdict:
        """Pin a fact to a session, which is created if it is unknown.

        The same text again is a duplicate. Another text under a pinned fact's id was already refused by `check`.
        """
        life = view.open(event)
        first = same_text(life, event.text)
        if first is not None:
            view.trace(life, fact_subject(first.fact_id))
            return Verdict(Outcome.DUPLICATE, log_index_of(first.slot))
        fact = FactState(view.take_slot(), event.fact_id, event.text, event.tokens, event.at_ms)
        life.of(FACT).add(event.fact_id, fact)
        view.touch(life, event)
        return Verdict(Outcome.ACCEPTED, view.log_index)


class _Unpinned(Deletes[FactUnpinned]):
    """A fact was unpinned."""

    forgets = ErasureKind.FACT
    comes_again = True

    def id_of(self, event: FactUnpinned) -> str:
        return event.fact_id

    def check_limits(self, event: FactUnpinned) -> None:
        check_id("fact_id", event.fact_id)

    def need(self, event: FactUnpinned, needs: Needs) -> None:
        needs.find(FACT, "fact_id", event.fact_id)

    def check_next(self, staged: EntrySoFar, event: FactUnpinned) -> Verdict:
        staged.things[fact_subject(event.fact_id)] = None
        return UNTOUCHED

    def ends(self, event: FactUnpinned) -> str:
        return fact_subject(event.fact_id)

    def grave(self, event: FactUnpinned) -> str:
        return event.fact_id

    def stub(self, event: Event, subject: str) -> FactUnpinned:
        return FactUnpinned(**in_place_of(event), fact_id=subject)

    def arrives(self, life: SessionState | None, event: FactUnpinned, buried_ms: int) -> Outcome:
        if life is None:
            return Outcome.UNKNOWN
        fact = life.of(FACT).get(event.fact_id)
        forgets = event.at_ms > life.updated_at_ms if fact is None else fact.at_ms < event.at_ms
        if forgets and fact is not None and event.at_ms <= buried_ms:
            return Outcome.DUPLICATE  # it was pinned again since
        return Outcome.ACCEPTED if forgets else Outcome.UNKNOWN

    def fold(self, view: BatchState, event: FactUnpinned) -> Verdict:
        """Remove a fact from its session. An unknown fact also gets a timeline row: after an erasure the log has only this event."""
        life = view.find(event)
        if life is None:
            return Verdict(Outcome.UNKNOWN, 0)
        is_brief = event.fact_id in life.of(FACT).new
        fact = life.of(FACT).take(event.fact_id)
        view.touch(life, event)
        view.bury(event, event.fact_id)
        if fact is None:
            return Verdict(Outcome.UNKNOWN, 0)
        if is_brief:
            view.brief.append((FACT, fact))
        view.traces.append((life.key, fact_subject(event.fact_id), log_index_of(fact.slot)))
        view.erase(event, ErasureKind.FACT, event.fact_id, life, fact.slot)
        return Verdict(Outcome.ACCEPTED, view.log_index)


def same_text(life: SessionState, text: str) -> FactState | None:
    """Return the pinned fact with that text, among those loaded for the batch."""
    return next((fact for fact in life.of(FACT).values() if fact.text == text), None)


RULES: Mapping[type[Event], Rules[Any]] = {FactPinned: _Pinned(), FactUnpinned: _Unpinned()}
