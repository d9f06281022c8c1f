"""Rules for the vectors of the recall model.

An entry has those of one text, and changes no session: it is in no timeline. So any erasure that traces it removes it as a whole.
"""

from collections.abc import Mapping
from typing import Any

from engram.events import Event, RecallVectorsAdded
from engram.projections.state_machine.erasures import ErasureKind, message_trace_subject, record_trace_subject
from engram.projections.state_machine.records import RECORD
from engram.projections.state_machine.rules import EventRules, SessionNeeds
from engram.projections.state_machine.state import BatchState, Outcome, SessionState, Verdict, slot_log_index


class _RecallVectorsRules(EventRules[RecallVectorsAdded]):
    """A message, a note or a part of a file got its vectors."""

    def declare_needs(self, event: RecallVectorsAdded, needs: SessionNeeds) -> None:
        if event.record:
            needs.require_item(RECORD, "name", event.record)
        else:
            needs.message_ids.add(event.message_id)

    def import_outcome(self, session: SessionState | None, event: RecallVectorsAdded, deleted_at_ms: int) -> Outcome:  # noqa: ARG002
        return Outcome.UNKNOWN

    def fold(self, batch: BatchState, event: RecallVectorsAdded) -> Verdict:
        """Keep the vectors, or erase them at once if their text was deleted or replaced meanwhile."""
        session = batch.find_session(event)
        message = session.messages.get(event.message_id) if session and not event.record else None
        record = session.items(RECORD).get(event.record) if session and event.record else None
        version = message.version if message else record and slot_log_index(record.slot)
        if session is None or version != event.source_index:
            batch.request_erasure(event, ErasureKind.ENTRY, "", session)
            return Verdict(Outcome.UNKNOWN, 0)
        for message_id in filter(
            None, (record.message_id, *record.other_message_ids) if record else [event.message_id]
        ):
            batch.add_trace(session, message_trace_subject(message_id))
        if record:
            batch.add_trace(session, record_trace_subject(record.name))
        number = message.ordinal if message else event.first_passage
        slot = batch.allocate_slot()
        text_key = (session.key, event.record, number, event.source_index)
        batch.recall_vectors.append((slot, event.model, *text_key, event.is_last, event.vectors, event.shares_previous))
        return Verdict(Outcome.ACCEPTED, batch.log_index)


RULES: Mapping[type[Event], EventRules[Any]] = {RecallVectorsAdded: _RecallVectorsRules()}
