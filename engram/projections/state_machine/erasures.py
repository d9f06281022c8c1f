"""Erasures: requests to remove deleted data from the log and the stores, and the trace subjects that locate that data in the log."""

from enum import StrEnum
from typing import NamedTuple

ERASED_PAYLOAD = b""
"""The payload of an entry that was erased completely."""


class ErasureKind(StrEnum):
    """The kind of data that an erasure removes."""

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


PARTIAL_KINDS = frozenset({ErasureKind.STALE, ErasureKind.SUMMARY})
"""Kinds whose events are removed from their entry without a replacement."""

SESSIONLESS_KINDS = frozenset({ErasureKind.ENTRY, ErasureKind.KEY, ErasureKind.DELETIONS}) | PARTIAL_KINDS
"""Kinds that are found in the log without a session."""

MESSAGE_ERASING_KINDS = frozenset({ErasureKind.SESSION, ErasureKind.MESSAGE})
"""Kinds that erase messages."""

LONG_TERM_KINDS = MESSAGE_ERASING_KINDS | {ErasureKind.RECORD, ErasureKind.FACT}
"""Kinds that must be erased from the long-term store, too."""


class Erasure(NamedTuple):
    """A pending erasure. Its row stays until the data is gone from the log, the projections and the long-term store."""

    log_index: int
    """The entry of the deletion. What it deletes is in entries up to this one."""
    kind: ErasureKind
    subject: str
    """Id of the message or fact; empty for a session or an entry."""
    session_key: int
    """Key of the session; 0 when the session does not exist."""
    tenant: str
    session_id: str
    """Empty for the kind SESSION: all deleted sessions of the tenant that the long-term store still has.
    Always empty for SESSIONLESS_KINDS: late work must not bring the id of a forgotten session back to the disk.
    """
    source_index: int = 0
    """For stale vectors: log index of their message. For a fact: its slot. For a key: the entry that names the user.
    For deletions: only those before this time are erased; 0 for all.
    """
    text: str | None = None
    """For a fact: its text, which identifies copies of it; not a column of the row. None once it is erased from the log."""


def message_trace_subject(message_id: str) -> str:
    """Return the trace subject of the entries that contain a message."""
    return "m" + message_id


def fact_trace_subject(fact_id: str) -> str:
    """Return the trace subject of the entries that contain a fact."""
    return "f" + fact_id


def record_trace_subject(name: str) -> str:
    """Return the trace subject of the entries that contain a record. It never equals a fact id, so it can name a tombstone, too."""
    return "r\x1f" + name


TRACE_SUBJECT_BY_KIND = {
    ErasureKind.MESSAGE: message_trace_subject,
    ErasureKind.FACT: fact_trace_subject,
    ErasureKind.RECORD: record_trace_subject,
}
"""The function that builds the trace subject, for each kind that erases one item of a session."""


def erasure_trace_subject(erasure: Erasure) -> str:
    """Return the trace subject of the message, fact or record that an erasure removes."""
    return TRACE_SUBJECT_BY_KIND[erasure.kind](erasure.subject)
