"""What engram promises of one message and of one session's core memory, as objects asked one thing at a time."""

from dataclasses import dataclass
from enum import StrEnum
from typing import assert_never


class WriteOutcome(StrEnum):
    """A write's outcome, as the API tells it."""

    CREATED = "created"
    DUPLICATE = "duplicate"
    CONFLICT = "conflict"
    """The id is taken by other content."""
    DELETED = "deleted"
    """The id was deleted, and is not taken again."""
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
    """Read the text of the message; None where it is not there."""


@dataclass(frozen=True, slots=True)
class DeletedState:
    """The state of a message that was deleted."""


DELETED_STATE = DeletedState()

MessageState = str | DeletedState | None
"""Its text; None before it was written."""


class MessageSpecification:
    """One message id of a session that exists: written once, deleted for ever.

    In a session that does not exist yet a deletion changes nothing, and the id can be used afterwards.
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
    """Pin a fact. The answer is the id under which the text is pinned then."""

    fact_id: str
    text: str


@dataclass(frozen=True, slots=True)
class Unpin:
    """Take a fact out."""

    fact_id: str


@dataclass(frozen=True, slots=True)
class ReadAll:
    """Read all facts, in the order of pinning."""


@dataclass(frozen=True, slots=True)
class PinResult:
    """Where a text is pinned."""

    fact_id: str


Facts = tuple[tuple[str, str], ...]
"""Ids and texts, in the order of pinning."""


class FactsSpecification:
    """The core memory of one session: a text stands there once, and an id holds one text at a time."""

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
