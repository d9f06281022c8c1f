"""Sequential specifications of engram's guarantees for a single message and for a session's core memory."""

from dataclasses import dataclass
from enum import StrEnum
from typing import assert_never


class WriteOutcome(StrEnum):
    """The outcome of a write, as the API reports it."""

    CREATED = "created"
    DUPLICATE = "duplicate"
    CONFLICT = "conflict"
    """The id is taken by other content."""
    DELETED = "deleted"
    """The id was deleted and cannot be reused."""
    DONE = "done"


@dataclass(frozen=True, slots=True)
class Add:
    """Append the message with this text."""

    text: str


@dataclass(frozen=True, slots=True)
class Delete:
    """Delete the message."""


@dataclass(frozen=True, slots=True)
class Read:
    """Read the text of the message; the result is None if the message does not exist."""


@dataclass(frozen=True, slots=True)
class DeletedState:
    """The state of a message that was deleted."""


DELETED_STATE = DeletedState()

MessageState = str | DeletedState | None
"""The message's text, DELETED_STATE after a deletion, or None before it is written."""


class MessageSpecification:
    """One message id in an existing session: it is written once, and its deletion is permanent.

    In a session that does not exist yet, a deletion has no effect and the id can still be used afterwards.
    """

    initial: MessageState = None

    def apply(self, state: MessageState, call: Add | Delete | Read) -> tuple[MessageState, WriteOutcome | str | None]:
        match call:
            case Add(text):
                if state is None:
                    return text, WriteOutcome.CREATED
                if isinstance(state, DeletedState):
                    return state, WriteOutcome.DELETED
                return state, WriteOutcome.DUPLICATE if state == text else WriteOutcome.CONFLICT
            case Delete():
                return DELETED_STATE, WriteOutcome.DONE
            case Read():
                return state, None if isinstance(state, DeletedState) else state
            case _:
                assert_never(call)


@dataclass(frozen=True, slots=True)
class Pin:
    """Pin a fact. The result is the id under which the text is pinned afterwards."""

    fact_id: str
    text: str


@dataclass(frozen=True, slots=True)
class Unpin:
    """Unpin a fact."""

    fact_id: str


@dataclass(frozen=True, slots=True)
class ReadAll:
    """Read all facts, in the order of pinning."""


@dataclass(frozen=True, slots=True)
class PinResult:
    """The id under which a text is pinned."""

    fact_id: str


Facts = tuple[tuple[str, str], ...]
"""Ids and texts, in the order of pinning."""


class FactsSpecification:
    """The core memory of one session: each text appears at most once, and each id holds one text at a time."""

    initial: Facts = ()

    def apply(self, state: Facts, call: Pin | Unpin | ReadAll) -> tuple[Facts, PinResult | WriteOutcome | Facts]:
        match call:
            case Pin(fact_id, text):
                for pinned_id, pinned_text in state:
                    if pinned_text == text:
                        return state, PinResult(pinned_id)
                if any(pinned_id == fact_id for pinned_id, _ in state):
                    return state, WriteOutcome.CONFLICT
                return (*state, (fact_id, text)), PinResult(fact_id)
            case Unpin(fact_id):
                return tuple(fact for fact in state if fact[0] != fact_id), WriteOutcome.DONE
            case ReadAll():
                return state, state
            case _:
                assert_never(call)
