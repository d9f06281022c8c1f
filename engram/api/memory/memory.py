"""The memory of one tenant, to read and to write, and its recent activity."""

from collections.abc import AsyncGenerator, Awaitable, Callable, Iterable, Mapping, Sequence
from contextlib import AbstractContextManager
from functools import partial

from engram import commands
from engram.api.auth.rights import Access
from engram.api.memory.diff import MomentsCompared
from engram.api.memory.documents import Documents
from engram.api.memory.events import Events
from engram.api.memory.knowledge import Knowledge
from engram.api.memory.records import Records
from engram.api.memory.users import Users
from engram.api.memory.writes import Writes
from engram.api.schemas.resources import SessionIfNew
from engram.api.services import Services
from engram.commands import MessageDraft, Vectors
from engram.errors import NotReadyError
from engram.events import Event, Label, Reach, optional_digest
from engram.import_export.import_online import ImportCounts, ImportLine
from engram.import_export.import_plan import Deletions
from engram.limits import check_id
from engram.projections.primary import deleted_sessions, recent_activity
from engram.projections.primary.recent_activity import ActiveSession, Ends, OwnedFact
from engram.projections.state_machine.state import Subject
from engram.recorder import Receipt


class Latest:
    """Reads the recent activity in the sessions that the caller may see, latest first, always as of the present."""

    def __init__(self, services: Services, access: Access) -> None:
        self._reads = services.reads
        self._access = access

    async def sessions(self, of: Reach, *, before: int | None, limit: int) -> Sequence[ActiveSession]:
        """Return sessions by their latest message; only those whose latest one is before a log index."""
        seen = of.within(self._access.reach)
        if seen is None:
            return ()
        asked = partial(
            recent_activity.active_sessions, tenant=self._access.tenant, of=seen, before=before, limit=limit
        )
        return await self._reads.ask(asked)

    async def ends(self, session_keys: Sequence[int]) -> Mapping[int, Ends]:
        """Return the first and last messages of each session, by session key."""
        return await self._reads.ask(partial(recent_activity.ends, session_keys=session_keys))

    async def facts(self, of: Reach, *, limit: int) -> Sequence[OwnedFact]:
        """Return the facts that were pinned last."""
        seen = of.within(self._access.reach)
        if seen is None:
            return ()
        return await self._reads.ask(
            partial(recent_activity.latest_facts, tenant=self._access.tenant, of=seen, limit=limit)
        )


IndexAt = Callable[[int], Awaitable[int]]


class Memory(Writes):
    """Reads and writes the memory of one tenant. Every write is one atomic entry, and raises what `Recorder.record` does."""

    @property
    def index_at(self) -> IndexAt | None:
        """Returns the log index that a time stands for; None: this node answers as of one index only."""
        return None if self._services.lookback is None else self._services.lookback.index_at

    async def as_of(self, log_index: int) -> "Memory":
        """Return the same memory as of a log index that is applied. Not allowed if `index_at` is None."""
        assert self._services.lookback is not None, "an index was found by it"
        return Memory(self._services, self._access, self._services.lookback.at(log_index))

    @property
    def events(self) -> Events:
        """The events of this tenant in the log."""
        return Events(self._services, self._access)

    @property
    def documents(self) -> Documents:
        """Its documents."""
        return Documents(self._services, self._access, self._past)

    @property
    def users(self) -> Users:
        """Its users."""
        return Users(self._services, self._access, self._past)

    @property
    def records(self) -> Records:
        """Its JSON values under keys."""
        return Records(self._services, self._access, self._past)

    @property
    def knowledge(self) -> Knowledge:
        """Its statements."""
        return Knowledge(self._services, self._access, self._past)

    @property
    def latest(self) -> Latest:
        """Its recent activity."""
        return Latest(self._services, self._access)

    async def between(self, session_id: str, from_index: int, to_index: int) -> MomentsCompared:
        """Return this memory at two log indexes, both applied, on a node that can look back, to compare a session."""
        await self._check_seen(session_id)
        assert self._services.lookback is not None, "the indexes were found by it"
        return MomentsCompared.of(self._services.lookback, self.tenant, from_index, to_index)._replace(sees=self._sees)

    async def create_session(
        self, session_id: str, *, agent_id: str | None, user_id: str | None, metadata: dict[str, Label] | None
    ) -> Receipt:
        """Create a session with this id."""
        check_id("session_id", session_id)
        wanted = self._owned(SessionIfNew(agent_id=agent_id, user_id=user_id, metadata=metadata)) or SessionIfNew()
        await self._check_free(session_id)
        return await self._write(lambda at_ms: self._made(session_id, wanted, at_ms))

    async def delete_session(self, session_id: str, user_id: str | None = None) -> Receipt:
        """Forget a session; `user_id` is the owner that the request expects."""
        await self._check_seen(session_id)
        session = await self.session(session_id)
        digest = optional_digest(self.tenant, user_id if session is None else session.user_id)
        if session is None and digest is None:  # a retry leaves the same id in the log
            name = Subject(self.tenant, session_id)
            digest = await self._services.reads.ask(partial(deleted_sessions.last_user, session=name), is_small=True)
        make = partial(commands.delete_session, tenant=self.tenant, session_id=session_id, user_digest=digest)
        return await self._write(lambda at_ms: make(at_ms=at_ms))

    async def change_visibility(self, session_id: str, visibility: str, if_new: SessionIfNew | None) -> Receipt:
        """Open a session to the shared knowledge, or close it; takes `if_new` and raises like `append`."""
        await self._check_seen(session_id)
        make = partial(commands.change_visibility, tenant=self.tenant, session_id=session_id, visibility=visibility)
        if if_new is None:
            return await self._write(lambda at_ms: make(at_ms=at_ms))
        receipt, _ = await self._write_in(session_id, if_new, lambda at_ms: make(at_ms=at_ms))
        return receipt

    async def append(
        self,
        session_id: str,
        drafts: Sequence[MessageDraft],
        vectors: Sequence[Vectors | None],
        if_new: SessionIfNew | None,
    ) -> tuple[Receipt, Sequence[Event]]:
        """Append a batch of messages; return its events, and the receipt with a verdict for each.

        `if_new` has the owner that the session must have, and what it is created with if there is none.

        Raises:
            ConflictError: The session belongs to another user or agent: `session_conflict`.
        """
        return await self._write_in(
            session_id,
            if_new,
            lambda at_ms: commands.append_messages(
                tenant=self.tenant, session_id=session_id, drafts=drafts, vectors=vectors, at_ms=at_ms
            ),
        )

    async def delete_messages(self, session_id: str, message_ids: Iterable[str]) -> Receipt:
        """Forget messages."""
        await self._check_seen(session_id)
        return await self._write(
            lambda at_ms: commands.delete_messages(
                tenant=self.tenant, session_id=session_id, message_ids=message_ids, at_ms=at_ms
            )
        )

    async def pin_fact(
        self,
        session_id: str,
        *,
        fact_id: str,
        text: str,
        tokens: int,
        if_new: SessionIfNew | None,
        replaces: str | None = None,
    ) -> Receipt:
        """Pin a fact into core memory, and take out the one that it replaces; raises like `append`.

        The last verdict is that on the new fact.
        """
        receipt, _ = await self._write_in(
            session_id,
            if_new,
            lambda at_ms: commands.pin_fact(
                tenant=self.tenant, session_id=session_id, fact_id=fact_id, text=text, tokens=tokens, at_ms=at_ms,
                replaces=replaces,
            ),
        )  # fmt: skip
        return receipt

    async def unpin_fact(self, session_id: str, fact_id: str) -> Receipt:
        """Take a fact out of core memory."""
        await self._check_seen(session_id)
        return await self._write(
            lambda at_ms: commands.unpin_fact(tenant=self.tenant, session_id=session_id, fact_id=fact_id, at_ms=at_ms)
        )

    def export(
        self, *, after: int, session_id: str | None, user_id: str | None, only_deletions: bool
    ) -> AsyncGenerator[bytes]:
        """Return the bytes of an export of what happened after an index, to one session, to those of a user, or to all.

        Raises:
            NotReadyError: This node makes none.
        """
        return self._services.copies().export(
            tenant=self.tenant, after=after, session_id=session_id, user_id=user_id, only_deletions=only_deletions
        )

    def importing(self) -> AbstractContextManager[None]:
        """Return the context manager in which an import must run: it limits how many there are.

        Raises:
            NotReadyError: This node accepts no imports.
            OverloadedError: On entering: too many imports are running.
        """
        if self._services.intake is None:
            raise NotReadyError("this node does not accept imports")
        return self._services.intake.admit()

    async def take(
        self, lines: Sequence[ImportLine], tally: ImportCounts, *, deletions: Deletions, skips_conflicts: bool
    ) -> None:
        """Import lines of an export, whichever tenant it came from; raises what `OnlineImporter` does."""
        assert self._services.intake is not None, "within `importing`"
        await self._services.intake.take(
            lines, tally, tenant=self.tenant, by=self._access.by, deletions=deletions, skips_conflicts=skips_conflicts
        )
