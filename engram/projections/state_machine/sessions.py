"""Sessions: created, shared or made private, and deleted. One that is created again under the same id gets a new key."""

from collections.abc import Mapping
from typing import Any

from engram.events import Event, SessionCreated, SessionDeleted, SessionExpired, VisibilityChanged, optional_digest
from engram.limits import check_session
from engram.projections.state_machine.erasures import ErasureKind
from engram.projections.state_machine.rules import CONFLICT, UNTOUCHED, EntrySoFar, Rules
from engram.projections.state_machine.state import BatchState, Outcome, SessionDeletion, SessionState, Subject, Verdict


def is_same_session(life: SessionState, event: SessionCreated) -> bool:
    """Return whether `event` has the agent, user and metadata that the session was created with."""
    return (life.agent_id, life.user_id, life.metadata) == (event.agent_id, event.user_id, event.labels)


class _Created(Rules[SessionCreated]):
    """A session was created."""

    called = "session"

    def check_limits(self, event: SessionCreated) -> None:
        check_session(event)

    def check(self, life: SessionState, event: SessionCreated) -> Verdict:
        return Verdict(Outcome.DUPLICATE, life.key) if is_same_session(life, event) else CONFLICT

    def check_next(self, staged: EntrySoFar, event: SessionCreated) -> Verdict:
        made = staged.created
        if made is None:
            staged.begin(event, event)
            return UNTOUCHED if staged.life is None else self.check(staged.life, event)
        is_same = (made.agent_id, made.user_id, made.labels) == (event.agent_id, event.user_id, event.labels)
        return UNTOUCHED if is_same else CONFLICT

    def counts(self, life: SessionState, event: SessionCreated, log_index: int) -> bool | None:  # noqa: ARG002
        return life.key == log_index

    def is_about(self, life: SessionState, event: SessionCreated) -> bool:  # noqa: ARG002
        return True

    def fold(self, view: BatchState, event: SessionCreated) -> Verdict:
        """Create a session; an existing one was checked before to be the same."""
        life = view.find(event)
        if life is not None:
            return Verdict(Outcome.DUPLICATE, life.key)
        life = SessionState(
            view.log_index, event.tenant, event.session_id, event.at_ms, event.agent_id, event.user_id, event.labels
        )
        view.lives[event.tenant, event.session_id] = life
        view.touch(life, event)
        return Verdict(Outcome.ACCEPTED, view.log_index)


class _Changed(Rules[VisibilityChanged]):
    """A session was shared, or made private."""

    def check_next(self, staged: EntrySoFar, event: VisibilityChanged) -> Verdict:
        staged.begin(event)
        return UNTOUCHED

    def arrives(self, life: SessionState | None, event: VisibilityChanged, buried_ms: int) -> Outcome:  # noqa: ARG002
        if life is None or event.at_ms > life.updated_at_ms:
            return Outcome.ACCEPTED
        stands = life.visibility == event.visibility or life.updated_at_ms > event.at_ms
        return Outcome.DUPLICATE if stands else Outcome.ACCEPTED

    def fold(self, view: BatchState, event: VisibilityChanged) -> Verdict:
        """Share a session, or make it private; it is created if it is unknown."""
        life = view.open(event)
        life.visibility = event.visibility
        view.touch(life, event)
        return Verdict(Outcome.ACCEPTED, view.log_index)


class _Ended(Rules[SessionDeleted]):
    """A session was deleted."""

    def check_next(self, staged: EntrySoFar, event: SessionDeleted) -> Verdict:  # noqa: ARG002
        staged.life, staged.created = None, None
        staged.things.clear()
        return UNTOUCHED

    def arrives(self, life: SessionState | None, event: SessionDeleted, buried_ms: int) -> Outcome:
        if life is None or life.created_at_ms >= event.at_ms:
            return Outcome.UNKNOWN
        return Outcome.DUPLICATE if event.at_ms <= buried_ms else Outcome.ACCEPTED

    def fold(self, view: BatchState, event: SessionDeleted) -> Verdict:
        """Delete a session.

        An unknown one is erased too: the long-term store may still have it if this store was rebuilt from a log that no longer does.
        """
        return _end(view, event)


class _Expired(Rules[SessionExpired]):
    """An idle session was deleted."""

    def check_next(self, staged: EntrySoFar, event: SessionExpired) -> Verdict:  # noqa: ARG002
        return CONFLICT  # it has an entry of its own

    def arrives(self, life: SessionState | None, event: SessionExpired, buried_ms: int) -> Outcome:  # noqa: ARG002
        return Outcome.UNKNOWN  # the days that sessions are kept are a setting of each installation

    def fold(self, view: BatchState, event: SessionExpired) -> Verdict:
        """Delete a session, unless it has changed since it was found to be idle."""
        life = view.find(event)
        if life is not None and life.updated_index > event.last_index:
            return Verdict(Outcome.UNKNOWN, 0)
        return _end(view, event)


def _end(view: BatchState, event: SessionDeleted | SessionExpired) -> Verdict:
    life = view.lives.pop((event.tenant, event.session_id), None)
    view.erase(event, ErasureKind.SESSION, "", life)
    view.erase_reach(event)
    view.bury(event)
    digest = event.user_digest
    if digest is not None and (life is None or digest == optional_digest(life.tenant, life.user_id)):
        session = Subject(event.tenant, event.session_id)
        view.session_deletions.append(SessionDeletion(digest, view.log_index, event.at_ms, session))
    if life is None:
        return Verdict(Outcome.UNKNOWN, 0)
    if life.loaded is not None:
        view.ended.append(life)
    return Verdict(Outcome.ACCEPTED, view.log_index)


RULES: Mapping[type[Event], Rules[Any]] = {
    SessionCreated: _Created(),
    VisibilityChanged: _Changed(),
    SessionDeleted: _Ended(),
    SessionExpired: _Expired(),
}
