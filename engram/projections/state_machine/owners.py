"""Rules for changes of owners: a user takes over one session, or all sessions of another user.

Such an entry is in no session's timeline, since the erasure of a session would take it along.
"""

from collections.abc import Iterable, Mapping
from typing import Any

from engram.errors import InvalidError
from engram.events import Event, OwnerChanged
from engram.limits import check_id
from engram.projections.state_machine import users
from engram.projections.state_machine.erasures import ErasureKind, owner_trace_subject
from engram.projections.state_machine.rules import CONFLICT, EventRules, SessionNeeds, StagedEntry
from engram.projections.state_machine.sessions import former_owner_item
from engram.projections.state_machine.state import (
    BatchState,
    Outcome,
    SessionState,
    Tombstone,
    TombstoneSubject,
    UserMerge,
    Verdict,
)
from engram.session_ids import is_forgotten_user_id, is_named_after_owner


class _OwnerChangedRules(EventRules[OwnerChanged]):
    """Sessions got another user."""

    def check_limits(self, event: OwnerChanged) -> None:
        if event.session_id or not (event.session_key or event.user_digest):
            raise InvalidError("OwnerChanged takes an empty session_id, and a session_key or a user_digest")
        if event.user_digest == event.new_user_digest:
            raise InvalidError("OwnerChanged has the same user as the former and as the new owner")
        if not is_forgotten_user_id(event.new_user_id):
            check_id("new_user_id", event.new_user_id)

    def declare_needs(self, event: OwnerChanged, needs: SessionNeeds) -> None:
        if event.session_key:
            needs.session_keys.add(event.session_key)
        elif event.user_hash is not None and event.user_digest is not None:
            needs.users.add((event.user_hash, event.user_digest))

    def check_in_entry(self, staged: StagedEntry, event: OwnerChanged) -> Verdict:  # noqa: ARG002
        return CONFLICT  # it has an entry of its own

    def import_outcome(self, session: SessionState | None, event: OwnerChanged, deleted_at_ms: int) -> Outcome:  # noqa: ARG002
        return Outcome.UNKNOWN  # the import itself decides which sessions this moves

    def fold(self, batch: BatchState, event: OwnerChanged) -> Verdict:
        """Move sessions. A refused entry is erased at once, since what it was refused for may be erased later."""
        sessions = list_affected_sessions(batch.sessions.values(), event)
        if _is_outdated(sessions, event):
            batch.request_erasure(event, ErasureKind.ENTRY, "", None)
            return CONFLICT
        batch.traces.append((0, owner_trace_subject(event.new_user_digest.hex()), batch.log_index))
        for session in sessions:
            if not is_named_after_owner(session.session_id):
                _move_session(batch, session, event)
        if not event.session_key and event.user_digest is not None:
            users.delete_user_sessions(
                batch, event, [each for each in sessions if is_named_after_owner(each.session_id)]
            )
            users.end_user(batch, event, event.user_digest)
            batch.merges.append(UserMerge(event.user_digest, event.new_user_digest, batch.log_index))
        return Verdict(Outcome.ACCEPTED, batch.log_index) if sessions else Verdict(Outcome.UNKNOWN, 0)


def list_affected_sessions(sessions: Iterable[SessionState], event: OwnerChanged) -> list[SessionState]:
    """Return those of the sessions that `event` moves or ends, in order of creation."""
    if event.session_key:
        sessions = [
            each for each in sessions if each.key == event.session_key and _hash_name(each) == event.session_hash
        ]
    return users.list_user_sessions(sessions, event)


def _hash_name(session: SessionState) -> int:
    return users.hash_tombstone_subject(TombstoneSubject(session.tenant, session.session_id))


def _is_outdated(sessions: Iterable[SessionState], event: OwnerChanged) -> bool:
    if (expected_index := event.expected_index) is None:
        return False
    if event.session_key:
        return any(session.version != expected_index for session in sessions)
    return any(is_named_after_owner(each.session_id) and each.updated_index > expected_index for each in sessions)


def _move_session(batch: BatchState, session: SessionState, event: OwnerChanged) -> None:
    former_owner = TombstoneSubject(session.tenant, session.session_id, former_owner_item(event.user_digest))
    batch.tombstones.append(Tombstone(former_owner, event.at_ms, event.clock_back))
    session.user_id = event.new_user_id
    session.user_hash = event.new_user_hash
    session.owned_at_ms = event.at_ms
    batch.mark_changed(session)
    users.request_session_erasure(batch, ErasureKind.FORMER_OWNER, session)


RULES: Mapping[type[Event], EventRules[Any]] = {OwnerChanged: _OwnerChangedRules()}
