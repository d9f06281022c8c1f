"""Rules for messages, their vectors, and abandoned work on them.

A message id cannot be reused within its session: deleting the message leaves a tombstone.
"""

from collections.abc import Iterable, Mapping
from typing import Any, TypeVar

from engram.chat_formats.compare import has_same_calls_and_media, is_same_json
from engram.events import Event, MessageAppended, MessageDeleted, MessageEmbedded, WorkAbandoned
from engram.limits import check_chunks, check_id, check_message
from engram.projections.state_machine import records, summaries
from engram.projections.state_machine.erasures import Erasure, ErasureKind, message_subject
from engram.projections.state_machine.rules import (
    CONFLICT,
    DELETED,
    UNTOUCHED,
    Deletes,
    EntrySoFar,
    Needs,
    Rules,
    in_place_of,
)
from engram.projections.state_machine.state import (
    ABANDONED,
    DONE,
    PENDING,
    BatchState,
    MessageState,
    Outcome,
    SessionState,
    VectorWrite,
    Verdict,
)


def bytes_of(text: str) -> int:
    """Return the size of a text in UTF-8, in bytes."""
    return len(text) if text.isascii() else len(text.encode())


def is_same_message(known: MessageState | MessageAppended, event: MessageAppended) -> bool:
    """Return whether `event` repeats the message that has its id.

    An event without `data` or `original` matches any value of that field. Nodes of the first version write neither, and all nodes must
    agree on what is a duplicate.
    """
    return (
        known.text == event.text
        and known.role == event.role
        and (event.data is None or event.data == known.data or is_same_json(event.data, known.data))
        and (
            event.original is None
            or event.original == known.original
            or has_same_calls_and_media(event.original, known.original)
        )
    )


def is_of(event: MessageEmbedded, message: MessageState, log_index: int) -> bool:
    """Return whether the vectors in the entry at `log_index` were made from the message."""
    return message.log_index == (event.source_index or log_index)


OnMessage = TypeVar("OnMessage", MessageAppended, MessageEmbedded, WorkAbandoned)


class OfMessage(Rules[OnMessage]):
    """Rules common to all events about one message."""

    def id_of(self, event: OnMessage) -> str:
        return event.message_id

    def check_limits(self, event: OnMessage) -> None:
        check_id("message_id", event.message_id)

    def need(self, event: OnMessage, needs: Needs) -> None:
        needs.message_ids.add(event.message_id)

    def subjects(self, life: SessionState, event: OnMessage) -> Iterable[str]:  # noqa: ARG002
        return (message_subject(event.message_id),)

    def is_about(self, life: SessionState, event: OnMessage) -> bool:
        return event.message_id in life.messages

    def carries(self, event: OnMessage, erasure: Erasure) -> bool:
        return erasure.kind is ErasureKind.MESSAGE and event.message_id == erasure.subject


class _Appended(OfMessage[MessageAppended]):
    """A message was added."""

    has_tokens = True
    called = "message"

    def check_limits(self, event: MessageAppended) -> None:
        check_message(event)

    def counts(self, life: SessionState, event: MessageAppended, log_index: int) -> bool | None:
        message = life.messages.get(event.message_id)
        return None if message is None or message.log_index > log_index else message.log_index == log_index

    def makes(self, event: MessageAppended) -> str:
        return message_subject(event.message_id)

    def check(self, life: SessionState, event: MessageAppended) -> Verdict:
        message = life.messages.get(event.message_id)
        if message is None:
            return DELETED if event.message_id in life.tombstones else UNTOUCHED
        return Verdict(Outcome.DUPLICATE, message.log_index) if is_same_message(message, event) else CONFLICT

    def check_next(self, staged: EntrySoFar, event: MessageAppended) -> Verdict:
        staged.begin(event)
        subject = message_subject(event.message_id)
        if subject in staged.things:
            said = staged.things[subject]
            if said is None:
                return DELETED
            return UNTOUCHED if is_same_message(said, event) else CONFLICT
        verdict = UNTOUCHED if staged.life is None else self.check(staged.life, event)
        if verdict is UNTOUCHED:
            staged.things[subject] = event
        return verdict

    def fold(self, view: BatchState, event: MessageAppended) -> Verdict:
        """Add a message to its session, which is created if it is unknown.

        `check` has verified that an existing message with the same id is identical. A message is pending until it gets its vectors, which may
        be in the same entry. One without a text gets none.
        """
        life = view.open(event)
        message_id = event.message_id
        known = life.messages.get(message_id)
        if known is not None:
            life.repeated[message_id] = view.log_index
            view.trace(life, message_subject(message_id))
            return Verdict(Outcome.DUPLICATE, known.log_index)
        message = MessageState(
            view.take_slot(),
            life.next_ordinal,
            event.role,
            event.text,
            event.tokens,
            event.at_ms,
            PENDING if event.text else DONE,
            data=event.data,
            original=event.original,
            event=event,
        )
        life.messages[message_id] = life.new_messages[message_id] = message
        life.next_ordinal += 1
        life.message_count += 1
        life.token_count += event.tokens
        life.text_bytes += bytes_of(event.text)
        life.pending += message.embedding == PENDING
        view.touch(life, event)
        return Verdict(Outcome.ACCEPTED, view.log_index)


class _Embedded(OfMessage[MessageEmbedded]):
    """A message got its vectors."""

    def check_limits(self, event: MessageEmbedded) -> None:
        super().check_limits(event)
        check_chunks(event)

    def counts(self, life: SessionState, event: MessageEmbedded, log_index: int) -> bool | None:
        message = life.messages.get(event.message_id)
        return None if message is None or message.log_index > log_index else is_of(event, message, log_index)

    def carries(self, event: MessageEmbedded, erasure: Erasure) -> bool:
        if erasure.kind is ErasureKind.STALE:
            return event.message_id == erasure.subject and event.source_index == erasure.source_index
        return super().carries(event, erasure)

    def fold(self, view: BatchState, event: MessageEmbedded) -> Verdict:
        """Set or replace the vectors of a message.

        They must have been computed from the message that has the id now. Otherwise they belong to a deleted text, and are erased at once.
        """
        life = view.find(event)
        message = None if life is None else life.messages.get(event.message_id)
        if life is None or message is None or message.log_index != (event.source_index or view.log_index):
            return _refuse_vectors(view, life, message, event)
        if message.log_index != view.log_index:
            view.trace(life, message_subject(event.message_id))
            if message.event is None:
                life.changed_messages[event.message_id] = message
        if message.vectors_index and message.ordinal not in life.new_vectors:
            life.gone_vectors.append((message.ordinal, message.vectors_index))
        life.new_vectors[message.ordinal] = [
            VectorWrite(view.take_slot(), message.ordinal, number, chunk.start, chunk.end, chunk.vector)
            for number, chunk in enumerate(event.chunks)
        ]
        life.pending -= message.embedding == PENDING
        life.abandoned -= message.embedding == ABANDONED
        message.embedding = DONE
        message.vectors_index = view.log_index
        message.model = event.model
        life.vectors_index = view.log_index
        view.touch(life, event)
        return Verdict(Outcome.ACCEPTED, view.log_index)


class _Abandoned(OfMessage[WorkAbandoned]):
    """Work on a message was given up."""

    def arrives(self, life: SessionState | None, event: WorkAbandoned, buried_ms: int) -> Outcome:  # noqa: ARG002
        return Outcome.UNKNOWN

    def fold(self, view: BatchState, event: WorkAbandoned) -> Verdict:
        """Mark the message's work as given up, unless it is done already or the message is gone."""
        life = view.find(event)
        message = None if life is None else life.messages.get(event.message_id)
        if life is None or message is None or (event.work == "embedding" and message.embedding == DONE):
            return Verdict(Outcome.UNKNOWN, 0)
        if event.work == "embedding" and message.embedding == PENDING:
            message.embedding = ABANDONED
            life.pending -= 1
            life.abandoned += 1
            if message.event is None:
                life.changed_messages[event.message_id] = message
        if event.work == "summary":
            summaries.give_up(view, life, message)
        view.trace(life, message_subject(event.message_id))
        view.touch(life, event)
        return Verdict(Outcome.ACCEPTED, view.log_index)


class _Deleted(Deletes[MessageDeleted]):
    """A message was deleted."""

    forgets = ErasureKind.MESSAGE

    def id_of(self, event: MessageDeleted) -> str:
        return event.message_id

    def check_limits(self, event: MessageDeleted) -> None:
        check_id("message_id", event.message_id)

    def need(self, event: MessageDeleted, needs: Needs) -> None:
        needs.message_ids.add(event.message_id)
        needs.deleted_ids = needs.deleted_ids or set()
        needs.deleted_ids.add(event.message_id)
        records.need_of(needs, event.message_id)

    def check_next(self, staged: EntrySoFar, event: MessageDeleted) -> Verdict:
        if staged.life is not None or staged.created is not None:
            staged.things[message_subject(event.message_id)] = None
        return UNTOUCHED

    def ends(self, event: MessageDeleted) -> str:
        return message_subject(event.message_id)

    def stub(self, event: Event, subject: str) -> MessageDeleted:
        return MessageDeleted(**in_place_of(event), message_id=subject)

    def arrives(self, life: SessionState | None, event: MessageDeleted, buried_ms: int) -> Outcome:  # noqa: ARG002
        """A message newer than the deletion stays. A repeated deletion is accepted if it is the session's latest change."""
        if life is None:
            return Outcome.UNKNOWN
        if event.message_id in life.tombstones:
            return Outcome.ACCEPTED if event.at_ms > life.updated_at_ms else Outcome.DUPLICATE
        known = life.messages.get(event.message_id)
        is_younger = life.created_at_ms > event.at_ms if known is None else known.at_ms >= event.at_ms
        return Outcome.UNKNOWN if is_younger else Outcome.ACCEPTED

    def is_about(self, life: SessionState, event: MessageDeleted) -> bool:
        return event.message_id in life.messages

    def fold(self, view: BatchState, event: MessageDeleted) -> Verdict:
        """Delete a message and leave a tombstone, so that its id is not reused.

        An unknown message of a known session also leaves one, and uses up an ordinal: when a message is erased from the log, its deletion
        replaces it, and later messages must keep their ordinals.
        """
        life = view.find(event)
        if life is None:
            return Verdict(Outcome.UNKNOWN, 0)
        message_id = event.message_id
        message = life.messages.pop(message_id, None)
        if message is not None:
            _remove_message(view, life, message_id, message)
        elif message_id not in life.tombstones:
            life.next_ordinal += 1
        if message_id not in life.tombstones:
            life.tombstones.add(message_id)
            life.new_tombstones.append(message_id)
            life.deletions += 1
        life.vectors_index = view.log_index
        view.touch(life, event)
        view.erase(event, ErasureKind.MESSAGE, message_id, life)
        return Verdict(Outcome.UNKNOWN, 0) if message is None else Verdict(Outcome.ACCEPTED, view.log_index)


def _remove_message(view: BatchState, life: SessionState, message_id: str, message: MessageState) -> None:
    life.message_count -= 1
    life.token_count -= message.tokens
    life.text_bytes -= bytes_of(message.text)
    life.pending -= message.embedding == PENDING
    life.abandoned -= message.embedding == ABANDONED
    if life.new_vectors.pop(message.ordinal, None) is None and message.vectors_index:
        life.gone_vectors.append((message.ordinal, message.vectors_index))
    life.changed_messages.pop(message_id, None)
    if life.new_messages.pop(message_id, None) is None:
        life.gone_messages.append(message.slot)
    view.traces.append((life.key, message_subject(message_id), message.log_index))
    summaries.forget_of(view, life, message_id, message)
    records.forget_of(view, life, message_id)


def _refuse_vectors(
    view: BatchState, life: SessionState | None, message: MessageState | None, event: MessageEmbedded
) -> Verdict:
    again = life is not None and life.repeated.get(event.message_id) == view.log_index
    if again and message is not None and event.source_index == 0:
        # A client sent the message again: the vectors belong to the stored text.
        return Verdict(Outcome.DUPLICATE, message.log_index)
    view.erase(event, ErasureKind.STALE, event.message_id, life, event.source_index)
    return Verdict(Outcome.UNKNOWN, 0)


RULES: Mapping[type[Event], Rules[Any]] = {
    MessageAppended: _Appended(),
    MessageEmbedded: _Embedded(),
    MessageDeleted: _Deleted(),
    WorkAbandoned: _Abandoned(),
}
