"""Refuses a write that began before a deletion of what it writes to: an upload that is still in the parser must not undo forgetting.

The leader checks a write in the same step as it proposes it, so nothing comes in between, and the fold need not know of this. It learns of
its own deletions as it proposes them, and of earlier leaders' as it applies them. Times are compared, not log indexes: a follower that
forwards a write may not have applied a deletion that was acknowledged before.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from engram.errors import DeletedMeanwhileError
from engram.events import (
    DELETION_EVENTS,
    Event,
    FactUnpinned,
    OwnerChanged,
    RecordDeleted,
    SessionCreated,
    SessionDeleted,
    UserForgotten,
    user_digest,
)
from engram.projections.state_machine.fold import RULES
from engram.projections.state_machine.state import TombstoneSubject
from engram.projections.state_machine.users import hash_tombstone_subject, user_tombstone_subject
from engram.session_ids import is_files_session
from engram.util.lru import LRU

SUBJECTS_MAX: Final = 50_000
"""The latest deletions that are kept, as hashes: about 10 MB."""

SIMULTANEOUS_MS: Final = 1_000
"""Programs clear and write sessions, facts and documents from several workers at once, and expect no error. So a write that began less
than this before such a deletion counts as after it. Users and files have no such tolerance."""


class _Deletion(NamedTuple):
    at_ms: int
    tolerance_ms: int


class DeletionFence:
    """The latest deletions, in memory. Only the event loop may use it."""

    def __init__(self) -> None:
        self._deletions: LRU[int, _Deletion] = LRU(SUBJECTS_MAX)
        self._latest_ms = 0

    def add(self, events: Iterable[Event]) -> None:
        """Note the deletions among `events`."""
        for event in events:
            if isinstance(event, DELETION_EVENTS):
                is_strict = isinstance(event, UserForgotten) or is_files_session(event.session_id)
                deletion = _Deletion(event.at_ms, 0 if is_strict else SIMULTANEOUS_MS)
                for subject in _hash_deleted_subjects(event):
                    known = None if event.clock_back else self._deletions.get(subject)
                    self._deletions.put(subject, max(deletion, known or deletion))  # an import brings older ones
                    self._latest_ms = max(self._latest_ms, event.at_ms)

    def check(self, events: Sequence[Event], began_ms: int, now_ms: int, *, is_strict: bool = False) -> None:
        """Check a write that began at `began_ms`; with `is_strict`, without tolerance.

        Raises:
            DeletedMeanwhileError: Its user, its session or one of its items was deleted since.
        """
        if began_ms >= self._latest_ms:
            return
        for subject in {subject for event in events for subject in _list_written_subjects(event)}:
            at_ms, tolerance_ms = self._deletions.get(hash_tombstone_subject(subject)) or (began_ms, 0)
            if began_ms + (0 if is_strict else tolerance_ms) < at_ms <= now_ms:  # a later time is that of a wrong clock
                raise DeletedMeanwhileError(
                    "what this writes to, or its user, was deleted while the write was under way, so it was not stored; "
                    "a write that begins now is accepted"
                )


def _hash_deleted_subjects(event: Event) -> Sequence[int]:
    """An expiry and a move have none: they spare what is written meanwhile. Nor has a message, whose id cannot be used again."""
    match event:
        case UserForgotten(made_before_ms=None):
            return [*event.graves, hash_tombstone_subject(user_tombstone_subject(event.tenant, event.user_digest))]
        case RecordDeleted(expected_index=int()) if not is_files_session(event.session_id):
            return ()
        case SessionDeleted() | FactUnpinned() | RecordDeleted():
            item = RULES[type(event)].tombstone_name(event)
            return [hash_tombstone_subject(TombstoneSubject(event.tenant, event.session_id, item))]
        case _:
            return ()


def _list_written_subjects(event: Event) -> Iterator[TombstoneSubject]:
    if isinstance(event, OwnerChanged):
        yield user_tombstone_subject(event.tenant, event.new_user_digest)
    if isinstance(event, DELETION_EVENTS):
        return
    for item in ("", RULES[type(event)].tombstone_name(event)):
        yield TombstoneSubject(event.tenant, event.session_id, item)
    if isinstance(event, SessionCreated) and event.user_id is not None:
        yield user_tombstone_subject(event.tenant, user_digest(event.tenant, event.user_id))
