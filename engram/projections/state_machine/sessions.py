"""Sessions: created, changed, shared or made private, and deleted. One that is created again under the same id gets a new key."""

from collections.abc import Mapping
from typing import Any, Final

from engram.events import (
    Event,
    MetadataValue,
    SessionChanged,
    SessionCreated,
    SessionDeleted,
    SessionExpired,
    VisibilityChanged,
    is_same_user,
    optional_user_digest,
    resolve_user_digest,
)
from engram.limits import check_id, check_session, check_session_attributes
from engram.projections.state_machine.erasures import ErasureKind
from engram.projections.state_machine.rules import CONFLICT, DELETED, NO_OBJECTION, EventRules, StagedEntry
from engram.projections.state_machine.state import (
    BatchState,
    Outcome,
    SessionState,
    Verdict,
)

_VISIBILITY_ITEM: Final = "\x1fvisibility"
"""Names the tombstone that a change leaves of the visibility before it. No client's id has that first character."""


def is_same_session(session: SessionState, event: SessionCreated) -> bool:
    """Return whether `event` has the session's owner, and its attributes unless those have changed: an old export repeats the first."""
    if session.agent_id != event.agent_id or not is_same_user(event.tenant, session.user_id, event.user_id):
        return False
    attributes = session.metadata, session.project, session.recall
    return session.changed_index is not None or attributes == _get_attributes(event)


def former_owner_item(digest: bytes | None) -> str:
    """Return the name of the tombstone that a change of a session's owner leaves of the former one."""
    return f"\x1fowner{(digest or b'').hex()}"


def get_user_digest(session: SessionState) -> bytes | None:
    """Return the digest of a session's user, if it has one."""
    return None if session.user_id is None else resolve_user_digest(session.tenant, session.user_id)


def _get_attributes(event: SessionCreated) -> tuple[Mapping[str, MetadataValue], str | None, bool]:
    return event.labels, event.project, event.recall


class _SessionCreatedRules(EventRules[SessionCreated]):
    """A session was created."""

    display_name = "session"

    def check_limits(self, event: SessionCreated) -> None:
        check_session(event)

    def check(self, session: SessionState, event: SessionCreated) -> Verdict:
        return Verdict(Outcome.DUPLICATE, session.key) if is_same_session(session, event) else CONFLICT

    def check_in_entry(self, staged: StagedEntry, event: SessionCreated) -> Verdict:
        created = staged.created
        if created is None:
            staged.ensure_session(event, event)
            return NO_OBJECTION if staged.session is None else self.check(staged.session, event)
        is_same_owner = (created.agent_id, created.user_id) == (event.agent_id, event.user_id)
        return NO_OBJECTION if is_same_owner and _get_attributes(created) == _get_attributes(event) else CONFLICT

    def tombstone_name(self, event: SessionCreated) -> str:
        return former_owner_item(optional_user_digest(event.tenant, event.user_id))

    def import_outcome(self, session: SessionState | None, event: SessionCreated, deleted_at_ms: int) -> Outcome:
        """An export from before a change of the owner names the former one."""
        if session is not None and session.created_at_ms <= event.at_ms <= deleted_at_ms:
            return Outcome.DUPLICATE
        return super().import_outcome(session, event, deleted_at_ms)

    def had_effect(self, session: SessionState, event: SessionCreated, log_index: int) -> bool | None:  # noqa: ARG002
        return session.key == log_index

    def targets_existing(self, session: SessionState, event: SessionCreated) -> bool:  # noqa: ARG002
        return True

    def fold(self, batch: BatchState, event: SessionCreated) -> Verdict:
        """Create a session; an existing one was checked before to be the same."""
        session = batch.find_session(event)
        if session is not None:
            return Verdict(Outcome.DUPLICATE, session.key)
        session = SessionState(
            key=batch.log_index,
            tenant=event.tenant,
            session_id=event.session_id,
            created_at_ms=event.at_ms,
            agent_id=event.agent_id,
            user_id=event.user_id,
            metadata=event.labels,
        )
        session.project = event.project
        session.recall = event.recall
        batch.sessions[event.tenant, event.session_id] = session
        batch.mark_updated(session, event)
        return Verdict(Outcome.ACCEPTED, batch.log_index)


class _SessionChangedRules(EventRules[SessionChanged]):
    """A session got other attributes."""

    keeps_refused_entry = False

    def check_limits(self, event: SessionChanged) -> None:
        check_id("session_id", event.session_id)
        check_session_attributes(event)

    def check_without_session(self, event: SessionChanged) -> Verdict:  # noqa: ARG002
        return DELETED

    def check(self, session: SessionState, event: SessionChanged) -> Verdict:
        return NO_OBJECTION if event.expected_index in {None, session.version} else CONFLICT

    def check_in_entry(self, staged: StagedEntry, event: SessionChanged) -> Verdict:  # noqa: ARG002
        return CONFLICT  # it has an entry of its own

    def import_outcome(self, session: SessionState | None, event: SessionChanged, deleted_at_ms: int) -> Outcome:  # noqa: ARG002
        """The later change wins."""
        if session is None or session.created_at_ms > event.at_ms:
            return Outcome.UNKNOWN
        return Outcome.ACCEPTED if event.at_ms > (session.changed_at_ms or 0) else Outcome.DUPLICATE

    def fold(self, batch: BatchState, event: SessionChanged) -> Verdict:
        """Replace the attributes."""
        session = batch.find_session(event)
        assert session is not None, "it was checked"
        session.metadata = event.labels
        session.project = event.project
        session.recall = event.recall
        session.changed_at_ms = event.at_ms
        batch.mark_updated(session, event)
        batch.mark_changed(session)
        return Verdict(Outcome.ACCEPTED, batch.log_index)


class _VisibilityChangedRules(EventRules[VisibilityChanged]):
    """A session was shared, or made private."""

    def check_in_entry(self, staged: StagedEntry, event: VisibilityChanged) -> Verdict:
        staged.ensure_session(event)
        return NO_OBJECTION

    def tombstone_name(self, event: VisibilityChanged) -> str:  # noqa: ARG002
        return _VISIBILITY_ITEM

    def import_outcome(self, session: SessionState | None, event: VisibilityChanged, deleted_at_ms: int) -> Outcome:
        """Only a later change outdates this one. Other writes to the session do not, and may precede it in the log with a later time."""
        if session is None or event.at_ms > deleted_at_ms:
            return Outcome.ACCEPTED
        # The time of the last change outlives a deletion, so it does not show that the session here has had this one.
        is_applied = session.visibility == event.visibility and session.updated_at_ms >= event.at_ms
        return Outcome.DUPLICATE if is_applied or deleted_at_ms > event.at_ms else Outcome.ACCEPTED

    def fold(self, batch: BatchState, event: VisibilityChanged) -> Verdict:
        """Share a session, or make it private; it is created if it is unknown."""
        session = batch.get_or_create_session(event)
        session.visibility = event.visibility
        batch.add_tombstone(event, _VISIBILITY_ITEM)
        batch.mark_updated(session, event)
        return Verdict(Outcome.ACCEPTED, batch.log_index)


class _SessionDeletedRules(EventRules[SessionDeleted]):
    """A session was deleted."""

    def check_in_entry(self, staged: StagedEntry, event: SessionDeleted) -> Verdict:  # noqa: ARG002
        staged.session, staged.created = None, None
        staged.items_by_subject.clear()
        return NO_OBJECTION

    def import_outcome(self, session: SessionState | None, event: SessionDeleted, deleted_at_ms: int) -> Outcome:
        if session is None or session.created_at_ms >= event.at_ms:
            return Outcome.UNKNOWN
        return Outcome.DUPLICATE if event.at_ms <= deleted_at_ms else Outcome.ACCEPTED

    def fold(self, batch: BatchState, event: SessionDeleted) -> Verdict:
        """Delete a session.

        An unknown one is erased too: the long-term store may still have it if this store was rebuilt from a log that no longer does.
        """
        return _delete_session(batch, event)


class _SessionExpiredRules(EventRules[SessionExpired]):
    """An idle session was deleted."""

    def check_in_entry(self, staged: StagedEntry, event: SessionExpired) -> Verdict:  # noqa: ARG002
        return CONFLICT  # it has an entry of its own

    def import_outcome(self, session: SessionState | None, event: SessionExpired, deleted_at_ms: int) -> Outcome:  # noqa: ARG002
        return Outcome.UNKNOWN  # the days that sessions are kept are a setting of each installation

    def fold(self, batch: BatchState, event: SessionExpired) -> Verdict:
        """Delete a session, unless it has changed since it was found to be idle."""
        session = batch.find_session(event)
        if session is not None and session.updated_index > event.last_index:
            return Verdict(Outcome.UNKNOWN, 0)
        return _delete_session(batch, event)


def _delete_session(batch: BatchState, event: SessionDeleted | SessionExpired) -> Verdict:
    session = batch.sessions.pop((event.tenant, event.session_id), None)
    batch.request_erasure(event, ErasureKind.SESSION, "", session)
    batch.request_writer_user_erasure(event)
    batch.add_tombstone(event)
    digest = event.user_digest
    if session is not None and session.owned_at_ms is not None:  # the writer may have seen its former owner
        digest = get_user_digest(session)
    is_owner = session is None or digest == get_user_digest(session)
    batch.add_session_deletion(event, digest if is_owner else None)
    if session is None:
        return Verdict(Outcome.UNKNOWN, 0)
    if session.loaded_counters is not None:
        batch.deleted_sessions.append(session)
    return Verdict(Outcome.ACCEPTED, batch.log_index)


RULES: Mapping[type[Event], EventRules[Any]] = {
    SessionCreated: _SessionCreatedRules(),
    SessionChanged: _SessionChangedRules(),
    VisibilityChanged: _VisibilityChangedRules(),
    SessionDeleted: _SessionDeletedRules(),
    SessionExpired: _SessionExpiredRules(),
}
