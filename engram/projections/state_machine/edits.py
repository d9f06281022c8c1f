"""Rules for edits of messages.

The eraser blanks the events that an edit has replaced, and keeps them: in place of a deletion's stub, a replay could not tell that the
message still exists. Only versions are compared, never texts, so a blanked log folds like the full one.
"""

from collections.abc import Mapping
from typing import Any

from msgspec.structs import replace

from engram.events import Event, MessageEdited
from engram.limits import check_message
from engram.projections.state_machine import messages
from engram.projections.state_machine.erasures import ErasureKind, message_trace_subject
from engram.projections.state_machine.messages import NO_CONTENT, MessageEventRules
from engram.projections.state_machine.rules import (
    CONFLICT,
    DELETED,
    NO_OBJECTION,
    EventRules,
    SessionNeeds,
    StagedEntry,
)
from engram.projections.state_machine.state import (
    EMBEDDING_PENDING,
    BatchState,
    MessageState,
    Outcome,
    SessionState,
    Verdict,
    encode_marks,
)


class _MessageEditedRules(MessageEventRules[MessageEdited]):
    """A message got new marks, and perhaps a new content."""

    has_tokens = True
    keeps_refused_entry = False

    def check_limits(self, event: MessageEdited) -> None:
        if event.blank or event.keeps_content:
            super().check_limits(event)
        else:
            check_message(event)

    def blank(self, event: MessageEdited) -> MessageEdited:
        return replace(event, **NO_CONTENT, expected_index=None, blank=True)

    def declare_needs(self, event: MessageEdited, needs: SessionNeeds) -> None:
        messages.declare_removal_needs(event.message_id, needs)

    def had_effect(self, session: SessionState, event: MessageEdited, log_index: int) -> bool | None:  # noqa: ARG002
        return True if event.message_id in session.messages else None

    def check_without_session(self, event: MessageEdited) -> Verdict:  # noqa: ARG002
        return DELETED

    def check(self, session: SessionState, event: MessageEdited) -> Verdict:
        message = session.messages.get(event.message_id)
        if message is None:
            return NO_OBJECTION if event.blank else DELETED
        return NO_OBJECTION if event.expected_index in {None, message.version} else CONFLICT

    def check_in_entry(self, staged: StagedEntry, event: MessageEdited) -> Verdict:
        if staged.session is None:
            return DELETED
        subject = message_trace_subject(event.message_id)
        if subject in staged.items_by_subject and not event.blank:  # a blank one may follow its message's stub
            return CONFLICT
        staged.items_by_subject[subject] = None
        return self.check(staged.session, event)

    def import_outcome(self, session: SessionState | None, event: MessageEdited, deleted_at_ms: int) -> Outcome:  # noqa: ARG002
        """The later edit wins."""
        message = None if session is None else session.messages.get(event.message_id)
        if message is None:
            return (
                Outcome.DELETED if session is not None and event.message_id in session.tombstones else Outcome.UNKNOWN
            )
        if message.at_ms > event.at_ms:
            return Outcome.UNKNOWN
        return Outcome.ACCEPTED if event.at_ms > (message.edited_at_ms or 0) else Outcome.DUPLICATE

    def fold(self, batch: BatchState, event: MessageEdited) -> Verdict:
        """Edit a message. That counts as a deletion, so that all caches drop what they have, even if the message is gone by now."""
        session = batch.find_session(event)
        assert session is not None, "it was checked"
        session.deletions += 1
        session.has_edits = True
        session.vectors_index = batch.log_index
        batch.mark_updated(session, event)
        message = session.messages.get(event.message_id)
        if message is None:
            return Verdict(Outcome.UNKNOWN, 0)
        message = (_keep_content if event.keeps_content else _replace_content)(batch, session, message, event)
        message.marks = encode_marks(private=event.private, recall=event.recall)
        message.edited_index = batch.log_index
        message.edited_at_ms = event.at_ms
        if message.outline is not None:
            message.outline = message.outline._replace(
                erased=message.outline.erased._replace(private=message.marks != 0)
            )
        batch.add_trace(session, message_trace_subject(event.message_id))
        return Verdict(Outcome.ACCEPTED, batch.log_index)


def _keep_content(
    batch: BatchState, session: SessionState, message: MessageState, event: MessageEdited
) -> MessageState:
    messages.remove_derived(batch, session, event.message_id, message)
    batch.request_erasure(event, ErasureKind.DERIVED, event.message_id, session, message.version)
    if message.event is None:
        session.changed_messages[event.message_id] = message
    return message


def _replace_content(batch: BatchState, session: SessionState, old: MessageState, event: MessageEdited) -> MessageState:
    messages.remove_message(batch, session, event.message_id, old)
    batch.request_erasure(event, ErasureKind.CONTENT, event.message_id, session, old.log_index)
    message = MessageState(
        batch.allocate_slot(),
        old.ordinal,
        old.role,
        event.tokens,
        old.at_ms,
        EMBEDDING_PENDING,
        occurred_at_ms=old.occurred_at_ms,
        utc_offset_min=old.utc_offset_min,
        said_index=old.said_index or old.log_index,
        event=event,
    )
    messages.add_content(session, message, event)
    return message


RULES: Mapping[type[Event], EventRules[Any]] = {MessageEdited: _MessageEditedRules()}
