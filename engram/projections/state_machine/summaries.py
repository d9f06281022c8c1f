"""Rules for summaries. A summary covers a range of ordinals, so appending a message does not affect it.

Deleting one of its messages deletes the summary. A refused summary is erased from the log at once: the summary that it conflicted with
may be erased later, and then the log would no longer show why it was refused.
"""

from collections.abc import Iterable, Mapping
from typing import Any

from engram.events import Event, MessagesSummarized
from engram.limits import check_id, check_text
from engram.projections.state_machine.erasures import Erasure, ErasureKind, message_subject
from engram.projections.state_machine.rules import CONFLICT, UNTOUCHED, EntrySoFar, Needs, Rules
from engram.projections.state_machine.state import (
    BatchState,
    MessageState,
    Outcome,
    SessionState,
    Verdict,
    log_index_of,
)
from engram.projections.state_machine.summary_coverage import Coverage, SummaryFailure, SummaryState

SUMMARY = "s"


class _Summarized(Rules[MessagesSummarized]):
    """A summary was made."""

    has_tokens = True

    def check_limits(self, event: MessagesSummarized) -> None:
        check_id("summary_id", event.summary_id)
        for message_id in event.message_ids:
            check_id("message_id", message_id)
        check_text("summary", event.text)

    def need(self, event: MessagesSummarized, needs: Needs) -> None:
        needs.message_ids.update(event.message_ids)
        needs.summarized_ids = needs.summarized_ids or set()
        needs.summarized_ids.update(event.message_ids)

    def check_next(self, staged: EntrySoFar, event: MessagesSummarized) -> Verdict:
        # One of two could be refused alone, and it would be unknown later which: an entry has one at most.
        return CONFLICT if staged.things.setdefault(SUMMARY, event) is not event else UNTOUCHED

    def counts(self, life: SessionState, event: MessagesSummarized, log_index: int) -> bool | None:  # noqa: ARG002
        there = life.summaries.covers if life.summaries else ()
        return True if any(log_index_of(covered.slot) == log_index for covered in there) else None

    def carries(self, event: MessagesSummarized, erasure: Erasure) -> bool:
        return erasure.kind is ErasureKind.SUMMARY or (
            erasure.kind is ErasureKind.MESSAGE and erasure.subject in event.message_ids
        )

    def subjects(self, life: SessionState, event: MessagesSummarized) -> Iterable[str]:  # noqa: ARG002
        return map(message_subject, event.message_ids)

    def is_about(self, life: SessionState, event: MessagesSummarized) -> bool:
        return not life.messages.keys().isdisjoint(event.message_ids)

    def fold(self, view: BatchState, event: MessagesSummarized) -> Verdict:
        """Add a summary. Its messages must all exist, without a gap, and be in no other summary, unless it replaces that."""
        life = view.find(event)
        covered = None if life is None else coverage(life, event, event.source_index or view.log_index)
        if life is None or covered is None:
            view.erase(event, ErasureKind.SUMMARY, "", life)
            return Verdict(Outcome.UNKNOWN, 0)
        if event.replaces:
            _replace(view, life, event, covered)
        first = summarized_at(life, covered)
        if first is not None:
            view.erase(event, ErasureKind.SUMMARY, "", life)
            return Verdict(Outcome.DUPLICATE, first)
        summaries = life.summaries = life.summaries or SummaryState()
        covered = covered._replace(slot=view.take_slot())
        summaries.covers.append(covered)
        summaries.new[covered] = event
        summaries.summary_count += 1
        summaries.summarized_count += covered.message_count
        view.touch(life, event)
        return Verdict(Outcome.ACCEPTED, view.log_index)


def coverage(life: SessionState, event: MessagesSummarized, source_index: int) -> Coverage | None:
    """Return the range that a summary covers, without a slot; None if its messages are not exactly the existing ones of that range.

    `source_index` is the log index that the last of them must have.
    """
    messages = [life.messages.get(message_id) for message_id in event.message_ids]
    ordinals = [message.ordinal for message in messages if message is not None]
    if not ordinals or len(ordinals) < len(messages) or life.messages[event.message_ids[-1]].log_index != source_index:
        return None
    first, last = ordinals[0], ordinals[-1]
    there = sorted(each.ordinal for each in life.messages.values() if first <= each.ordinal <= last)
    unnamed_ordinals = life.summaries.unnamed_ordinals if life.summaries else ()
    if there != ordinals or any(first < ordinal < last for ordinal in unnamed_ordinals):
        return None
    return Coverage(0, first, last, len(ordinals))


def summarized_at(life: SessionState, covered: Coverage) -> int | None:
    """Return the log index of the first summary that covers any of the same messages; None when none does."""
    slots = [
        other.slot
        for other in (life.summaries.covers if life.summaries else ())
        if other.first_ordinal <= covered.last_ordinal and covered.first_ordinal <= other.last_ordinal
    ]
    return log_index_of(min(slots)) if slots else None


def give_up(view: BatchState, life: SessionState, message: MessageState) -> None:
    """Note that messages up to this one could not be summarized."""
    life.summaries = life.summaries or SummaryState()
    life.summaries.new_setbacks.append(SummaryFailure(view.log_index, message.ordinal, life.next_ordinal))


def forget_of(view: BatchState, life: SessionState, message_id: str, message: MessageState) -> None:
    """Remove the summary that covers a deleted message, since it may quote it, and the summary failures at that message."""
    summaries = life.summaries
    if summaries is None:
        return
    summaries.gone_setbacks.append(message.ordinal)
    summaries.new_setbacks = [each for each in summaries.new_setbacks if each.ordinal != message.ordinal]
    for covered in summaries.covers:
        if covered.first_ordinal <= message.ordinal <= covered.last_ordinal:
            break
    else:
        return
    _drop(summaries, covered)
    view.traces.append((life.key, message_subject(message_id), log_index_of(covered.slot)))


def _replace(view: BatchState, life: SessionState, event: MessagesSummarized, covered: Coverage) -> None:
    """Remove the summary of exactly these messages. Its entry stays in the log until the first of them is deleted.

    A summary of other messages is not replaced: one of the two could be erased alone, and folding the log again would differ.
    """
    for old in life.summaries.covers if life.summaries else ():
        if life.summaries is not None and old[1:] == covered[1:]:
            _drop(life.summaries, old)
            for message_id in event.message_ids:
                view.traces.append((life.key, message_subject(message_id), log_index_of(old.slot)))
            return


def _drop(summaries: SummaryState, covered: Coverage) -> None:
    summaries.covers.remove(covered)
    if summaries.new.pop(covered, None) is None:
        summaries.gone.append(covered)
    summaries.summary_count -= 1
    summaries.summarized_count -= covered.message_count


RULES: Mapping[type[Event], Rules[Any]] = {MessagesSummarized: _Summarized()}
