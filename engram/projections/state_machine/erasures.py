"""What must be erased."""

from enum import StrEnum
from typing import NamedTuple

ERASED = b""
"""The payload of an entry of which nothing is left."""


class ErasureKind(StrEnum):
    """What is forgotten."""

    SESSION = "session"
    MESSAGE = "message"
    FACT = "fact"
    RECORD = "record"
    ENTRY = "entry"
    """An entry that was refused, and that no later deletion would erase."""
    STALE = "stale"
    """Vectors in an entry that was accepted otherwise: their message is forgotten already."""
    SUMMARY = "summary"
    """A summary that was refused, in an entry that was accepted otherwise."""
    KEY = "key"
    """The user that a key was restricted to, and its name. Without a subject: the user that the writer of a deletion was restricted to."""
    DELETIONS = "deletions"
    """The entries that delete sessions of a forgotten user, whose digest is the subject."""


PARTS = frozenset({ErasureKind.STALE, ErasureKind.SUMMARY})
"""Kinds whose events are removed from their entry without a replacement."""

WITHOUT_SESSION = frozenset({ErasureKind.ENTRY, ErasureKind.KEY, ErasureKind.DELETIONS}) | PARTS
"""Kinds that are found in the log without a session."""

WITH_MESSAGES = frozenset({ErasureKind.SESSION, ErasureKind.MESSAGE})
"""Kinds that forget messages."""

LONG_TERM = WITH_MESSAGES | {ErasureKind.RECORD}
"""Kinds that must be erased from the long-term store, too."""


class Erasure(NamedTuple):
    """One thing to erase; its row stays until it is gone from the log, the projections and the long-term store."""

    log_index: int
    """The entry of the deletion. What it deletes is in entries up to this one."""
    kind: ErasureKind
    subject: str
    """Id of the message or fact; empty for a session or an entry."""
    session_key: int
    """Key of the session's life; 0 when the session does not exist."""
    tenant: str
    session_id: str
    source_index: int = 0
    """For stale vectors: log index of the message they were made from. For a fact: its slot. For a key: the entry that names the user.
    For deletions: the time before which they were, 0 for all."""
    text: str | None = None
    """For a fact: its text, which identifies copies of it; not a column of the row. None once the log is clean of it."""


def message_subject(message_id: str) -> str:
    """Return the name under which entries that carry a message are traced."""
    return "m" + message_id


def fact_subject(fact_id: str) -> str:
    """Return the name under which entries that carry a fact are traced."""
    return "f" + fact_id


def record_subject(name: str) -> str:
    """Return the name under which entries that carry a record are traced. As a grave it differs from all ids of facts."""
    return "r\x1f" + name


SUBJECTS = {
    ErasureKind.MESSAGE: message_subject,
    ErasureKind.FACT: fact_subject,
    ErasureKind.RECORD: record_subject,
}
"""How entries are traced, for the kinds that forget one thing of a session."""


def subject_of(erasure: Erasure) -> str:
    """Return the name under which the entries are traced that carry the message, fact or record of an erasure."""
    return SUBJECTS[erasure.kind](erasure.subject)
