"""Writes to the memory of one tenant: each is one atomic entry of one session, which the same entry can create."""

from collections.abc import Callable, Iterable, Sequence
from typing import Final

from msgspec.json import encode
from msgspec.structs import replace

from engram import commands
from engram.api.default_sessions import check_default_owner, is_owned_id
from engram.api.memory.reads import MemoryReader
from engram.api.owner_check import format_owner
from engram.api.schemas.resources import SessionIfNew
from engram.errors import (
    ConflictError,
    ForbiddenError,
    NotFoundError,
    OverloadedError,
    QuotaError,
    UnauthenticatedError,
)
from engram.events import Event, MessageAppended
from engram.projections.primary.rows import SessionRow
from engram.projections.state_machine.state import Outcome, Verdict
from engram.writes.recorder import Receipt, attribute_to_key

WRITE_ATTEMPTS_MAX: Final = 5
"""Attempts of a write whose session other requests create and delete at the same time."""

type EventBuilder = Callable[[int], Sequence[Event]]
"""Returns the events of a write for the time that they get."""


class MemoryWriter(MemoryReader):
    """Records events for one tenant. Every write raises what `Recorder.record` does."""

    async def _write(self, build_events: EventBuilder) -> Receipt:
        return await self._record(build_events(self._services.recorder.next_timestamp_ms()))

    async def _record(self, events: Sequence[Event]) -> Receipt:
        events = attribute_to_key(events, self._access.key_id, self._access.narrowed_reach)
        try:
            receipt = await self._attempt.record(events)
        except QuotaError:
            if self._access.has_right("read"):
                raise
            # The figures would tell how much others have stored.
            raise QuotaError(f"with this write, tenant {self.tenant!r} would exceed its quota") from None
        if receipt.verdicts[0].outcome is Outcome.FORBIDDEN:
            if self._services.authenticator.keyring.is_deleted(self.tenant):
                raise NotFoundError("tenant", self.tenant)
            raise UnauthenticatedError("the key expired or was revoked before the write; nothing was written")
        return receipt

    async def _write_creating_session(
        self, session_id: str, if_new: SessionIfNew | None, build_events: EventBuilder
    ) -> tuple[Receipt, Sequence[Event]]:
        """Record the events of a write to a session; if there is none, the same entry creates it as `if_new`.

        So the session never has the events without its owner. For an existing session, the entry repeats how that was created: this
        has no effect, unless the session is deleted before the entry is applied.
        """
        if_new = self._with_key_owner(if_new)
        recorder = self._services.recorder
        if if_new is None:
            self._access.check_session_prefix(session_id)
            if is_owned_id(session_id) and await self.session(session_id) is None:
                check_default_owner(session_id, None, None)
            events = build_events(recorder.next_timestamp_ms())
            return await self._record(events), events
        self._build_creation_events(session_id, if_new, 0)  # invalid values are refused even if the session exists
        for _ in range(WRITE_ATTEMPTS_MAX):
            session = await self.session(session_id)
            at_ms = recorder.next_timestamp_ms()
            events = build_events(at_ms)
            attributes = if_new
            if session is not None:
                self._check_owner(session, if_new)
                if session.metadata and session.metadata != if_new.metadata:
                    return await self._record(events), events  # labels that were deleted must not come back by this
                attributes = copy_attributes(session)
            else:
                await self._check_session_id_usable(session_id, if_new)
            receipt = await self._record([*self._build_creation_events(session_id, attributes, at_ms), *events])
            creation_verdict, *verdicts = receipt.verdicts
            if creation_verdict.outcome is not Outcome.CONFLICT:
                return receipt._replace(verdicts=verdicts), events
        raise OverloadedError(
            f"session {session_id!r} was created and deleted by others {WRITE_ATTEMPTS_MAX} times meanwhile"
        )

    def _check_repeated_write(self, session: SessionRow, if_new: SessionIfNew | None) -> None:
        """Validate `if_new` as `_write_creating_session` does, for a write that has nothing new to record."""
        if_new = self._with_key_owner(if_new)
        if if_new is not None:
            self._build_creation_events(session.session_id, if_new, 0)
            self._check_owner(session, if_new)

    def _check_owner(self, session: SessionRow, expected: SessionIfNew) -> None:
        """Refuse another owner, project or `recall` than the session has; fields that `expected` leaves out are not compared."""
        for name in ("user_id", "agent_id"):
            value, actual = getattr(expected, name), getattr(session, name)
            if value not in {None, actual}:
                owner = format_owner(actual, may_read=self._access.has_right("read"))
                raise ConflictError(
                    f"session.{name} is {value!r}, and session {session.session_id!r} has {owner}",
                    code="session_conflict",
                )
        for name in ("project", "recall"):
            if (value := getattr(expected, name)) not in {None, getattr(session, name)}:
                raise ConflictError(
                    f"session.{name} is {encode(value).decode()}, which session {session.session_id!r} does not have; "
                    "update the session to change it",
                    code="session_conflict",
                )

    def _with_key_owner(self, if_new: SessionIfNew | None) -> SessionIfNew | None:
        """Return `if_new` with the owner that the key is limited to: such a key cannot create sessions of others.

        Raises:
            ForbiddenError: `if_new` names another owner.
        """
        reach = self._access.reach
        if reach.user_id is reach.agent_id is None:
            return if_new
        if_new = if_new or SessionIfNew()
        for name, requested, allowed in (
            ("user", if_new.user_id, reach.user_id),
            ("agent", if_new.agent_id, reach.agent_id),
        ):
            if requested is not None and allowed is not None and requested != allowed:
                raise ForbiddenError(
                    f"the key can create sessions of the {name} {allowed!r} only, not of {requested!r}"
                )
        return replace(if_new, user_id=reach.user_id or if_new.user_id, agent_id=reach.agent_id or if_new.agent_id)

    async def _check_session_visible(self, session_id: str) -> None:
        """Raise NotFoundError where the key sees only some sessions, and not this one."""
        if self._access.is_limited and await self.session(session_id) is None:
            raise NotFoundError("session", session_id)

    async def _check_session_id_usable(self, session_id: str, owner: SessionIfNew) -> None:
        """Check that a session can be created for `owner` under this id.

        Raises:
            NotFoundError: The key does not see the session that has this id already.
            ConflictError: The id is reserved for the default session of another owner.
        """
        self._access.check_session_prefix(session_id)
        if self._access.is_limited:
            existing = await self._services.reads.session(session_id, self.tenant)
            if existing is not None and not self._is_visible(existing):
                raise NotFoundError("session", session_id)
        check_default_owner(session_id, owner.user_id, owner.agent_id)

    def _build_creation_events(self, session_id: str, if_new: SessionIfNew, at_ms: int) -> Sequence[Event]:
        return commands.create_session(
            tenant=self.tenant,
            session_id=session_id,
            agent_id=if_new.agent_id,
            user_id=if_new.user_id,
            metadata=if_new.metadata or {},
            project=if_new.project,
            recall=if_new.recall is not False,
            at_ms=at_ms,
        )


def copy_attributes(session: SessionRow) -> SessionIfNew:
    """Return the attributes that would create a session as it is."""
    return SessionIfNew(
        user_id=session.user_id,
        agent_id=session.agent_id,
        metadata=dict(session.metadata),
        project=session.project,
        recall=session.recall,
    )


def index_or_raise(kind: str, identifier: str, verdict: Verdict) -> int:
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


def list_message_verdicts(events: Sequence[Event], receipt: Receipt) -> list[tuple[str, Verdict]]:
    """Return the id of each message that the events of an entry add, with the verdict on it."""
    return [
        (event.message_id, verdict)
        for event, verdict in zip(events, receipt.verdicts, strict=True)
        if isinstance(event, MessageAppended)
    ]


def raise_first_rejection(kind: str, verdicts: Iterable[tuple[str, Verdict]]) -> None:
    """Raise the error of the first write that was rejected by itself, if any."""
    for identifier, verdict in verdicts:
        if verdict.outcome not in {Outcome.ACCEPTED, Outcome.DUPLICATE}:
            index_or_raise(kind, identifier, verdict)
