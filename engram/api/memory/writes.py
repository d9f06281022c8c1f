"""Writes to the memory of one tenant: each is one atomic entry of one session, which the same entry can create."""

from collections.abc import Callable, Iterable, Sequence
from typing import Final

from engram import commands
from engram.api.memory.reads import Reads
from engram.api.owner_check import format_owner
from engram.api.schemas.resources import SessionIfNew
from engram.errors import (
    ConflictError,
    ForbiddenError,
    NotFoundError,
    OverloadedError,
    UnauthenticatedError,
)
from engram.events import Event
from engram.projections.primary.rows import SessionRow
from engram.projections.state_machine.state import Outcome, Verdict
from engram.recorder import Receipt, signed

TRIES_MAX: Final = 5
"""Attempts of a write whose session other requests create and delete at the same time."""

Make = Callable[[int], Sequence[Event]]
"""Returns the events of a write for the time that they get."""


class Writes(Reads):
    """Records events for one tenant. Every write raises what `Recorder.record` does."""

    async def _write(self, make: Make) -> Receipt:
        return await self._record(make(self._services.recorder.stamp_ms()))

    async def _record(self, events: Sequence[Event]) -> Receipt:
        receipt = await self._services.recorder.record(signed(events, self._access.by, self._access.narrowed))
        if receipt.verdicts[0].outcome is Outcome.FORBIDDEN:
            if self._services.entrance.keyring.is_deleted(self.tenant):
                raise NotFoundError("tenant", self.tenant)
            raise UnauthenticatedError("the key expired or was revoked before the write; nothing was written")
        return receipt

    async def _write_in(
        self, session_id: str, wanted: SessionIfNew | None, make: Make
    ) -> tuple[Receipt, Sequence[Event]]:
        """Record the events of a write to a session; if there is none, the same entry creates it as `wanted`.

        So the session never has the events without its owner. For an existing session, the entry repeats how that was created: this
        has no effect, unless the session is deleted before the entry is applied.
        """
        wanted = self._owned(wanted)
        recorder = self._services.recorder
        if wanted is None:
            self._access.check_name(session_id)
            events = make(recorder.stamp_ms())
            return await self._record(events), events
        self._made(session_id, wanted, 0)  # invalid values are refused even if the session exists
        for _ in range(TRIES_MAX):
            session = await self.session(session_id)
            at_ms = recorder.stamp_ms()
            events = make(at_ms)
            made_as = wanted
            if session is not None:
                self._check_owner(session, wanted)
                if session.metadata and session.metadata != wanted.metadata:
                    return await self._record(events), events  # labels that were deleted must not come back by this
                made_as = SessionIfNew(
                    user_id=session.user_id, agent_id=session.agent_id, metadata=dict(session.metadata)
                )
            else:
                await self._check_free(session_id)
            receipt = await self._record([*self._made(session_id, made_as, at_ms), *events])
            made, *verdicts = receipt.verdicts
            if made.outcome is not Outcome.CONFLICT:
                return receipt._replace(verdicts=verdicts), events
        raise OverloadedError(f"session {session_id!r} was created and deleted by others {TRIES_MAX} times meanwhile")

    def _check_repeated(self, session: SessionRow, wanted: SessionIfNew | None) -> None:
        """Validate `if_new` as `_write_creating_session` does, for a write that has nothing new to record."""
        wanted = self._owned(wanted)
        if wanted is not None:
            self._made(session.session_id, wanted, 0)
            self._check_owner(session, wanted)

    def _check_owner(self, session: SessionRow, expected: SessionIfNew) -> None:
        """Refuse another owner than the session has; fields that `expected` leaves out are not compared."""
        for name in ("user_id", "agent_id"):
            value, actual = getattr(expected, name), getattr(session, name)
            if value not in {None, actual}:
                owner = format_owner(actual, may_read=self._access.may("read"))
                raise ConflictError(
                    f"session.{name} is {value!r}, and session {session.session_id!r} has {owner}",
                    code="session_conflict",
                )

    def _owned(self, wanted: SessionIfNew | None) -> SessionIfNew | None:
        """Return `if_new` with the owner that the key is limited to: such a key cannot create sessions of others.

        Raises:
            ForbiddenError: `if_new` names another owner.
        """
        own = self._access.reach
        if own.user_id is own.agent_id is None:
            return wanted
        wanted = wanted or SessionIfNew()
        for name, asked, only in (("user", wanted.user_id, own.user_id), ("agent", wanted.agent_id, own.agent_id)):
            if asked is not None and only is not None and asked != only:
                raise ForbiddenError(f"the key can create sessions of the {name} {only!r} only, not of {asked!r}")
        return SessionIfNew(
            user_id=own.user_id or wanted.user_id, agent_id=own.agent_id or wanted.agent_id, metadata=wanted.metadata
        )

    async def _check_seen(self, session_id: str) -> None:
        """Raise NotFoundError where the key sees only some sessions, and not this one."""
        if self._access.is_limited and await self.session(session_id) is None:
            raise NotFoundError("session", session_id)

    async def _check_free(self, session_id: str) -> None:
        """Raise NotFoundError where the key does not see the session that has this name already."""
        self._access.check_name(session_id)
        if self._access.is_limited:
            there = await self._services.reads.session(session_id, self.tenant)
            if there is not None and not self._sees(there):
                raise NotFoundError("session", session_id)

    def _made(self, session_id: str, wanted: SessionIfNew, at_ms: int) -> Sequence[Event]:
        return commands.create_session(
            tenant=self.tenant,
            session_id=session_id,
            agent_id=wanted.agent_id,
            user_id=wanted.user_id,
            metadata=wanted.metadata or {},
            at_ms=at_ms,
        )


def first_index(kind: str, identifier: str, verdict: Verdict) -> int:
    """Return the log index at which a write of `kind` (session, message, fact) first took effect.

    Raises:
        ConflictError: The id is taken by other content, or was deleted.
        NotFoundError: Its target does not exist.
    """
    match verdict.outcome:
        case Outcome.ACCEPTED | Outcome.DUPLICATE:
            return verdict.first_index
        case Outcome.CONFLICT:
            raise ConflictError(f"{kind} {identifier!r} exists with other content", code=f"{kind}_conflict")
        case Outcome.DELETED:
            raise ConflictError(
                f"{kind} {identifier!r} was deleted; its id cannot be used again", code=f"{kind}_deleted"
            )
        case Outcome.UNKNOWN:
            raise NotFoundError(kind, identifier)
        case Outcome.FORBIDDEN:
            raise UnauthenticatedError("the key expired or was revoked before the write; nothing was written")


def refuse_rejected(kind: str, written: Iterable[tuple[str, Verdict]]) -> None:
    """Raise the error of the first write that was rejected by itself, if any."""
    for identifier, verdict in written:
        if verdict.outcome not in {Outcome.ACCEPTED, Outcome.DUPLICATE}:
            first_index(kind, identifier, verdict)
