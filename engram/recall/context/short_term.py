"""Short-term and core memory of one request: from Redis where the node has one and it is current, else from the primary store."""

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Final, Literal, NamedTuple, Protocol

from engram.projections.primary.conversation import Conversation
from engram.projections.primary.rows import FactRow, SessionName, SessionRow
from engram.projections.primary.speaker_role import has_user_text
from engram.projections.redis.reader import RedisReader
from engram.projections.state_machine.state import PRESENT
from engram.session_ids import home_session_id

ShortTermStore = Literal["redis", "primary"]

FACT_SESSIONS_MAX: Final = 64
"""The facts of more sessions are read from the primary store: one command must not hold up Redis."""


class ConversationReads(Protocol):
    """The reads of the primary store that Redis can serve."""

    horizon: int

    async def session(self, session_id: str, tenant: str) -> SessionRow | None:
        """Return a session; None when it is unknown."""

    async def conversation(self, session_id: str, tenant: str, limit: int) -> Conversation | None:
        """Return a session with its last `limit` messages; None when it is unknown."""

    async def facts_by_session(self, session_keys: Collection[int]) -> Mapping[int, Sequence[FactRow]]:
        """Return the pinned facts of each session by its key, in order of pinning."""


class ShortTermMemory(NamedTuple):
    """What a process has for short-term reads besides the primary store."""

    redis: RedisReader | None = None
    count_read: Callable[[str, str], None] = lambda _kind, _store: None


NO_REDIS: Final = ShortTermMemory()


class ShortTermReads:
    """Gives the same results as `reads`, also as of an earlier log index: a prompt is read as of its question."""

    def __init__(self, reads: ConversationReads, memory: ShortTermMemory) -> None:
        self._reads = reads
        self._redis, self._count_read = memory
        self._home_facts: dict[int, Sequence[FactRow]] = {}
        """Of the conversation's user, by the home's key: they come along, since a round trip costs more than a read."""
        self.stores: dict[str, ShortTermStore] = {}
        """Where the `conversation` and the `facts` came from; `primary` if any part did."""

    async def conversation(self, session_id: str, tenant: str, limit: int) -> Conversation | None:
        """Return a session with its last `limit` messages and its facts; None when it is unknown."""
        from_redis = None
        if self._redis is not None and (session := await self._reads.session(session_id, tenant)) is not None:
            from_redis = await self._read_conversation(self._redis, session, limit)
        conversation = from_redis or await self._reads.conversation(session_id, tenant, limit)
        for kind in ("conversation", "facts")[limit == 0 :] if conversation else ():
            self._note_read(kind, "redis" if from_redis else "primary")
        return conversation

    async def facts(self, sessions: Sequence[SessionRow]) -> Mapping[int, Sequence[FactRow]]:
        """Return the facts of those sessions that have some, by their keys."""
        sessions = [session for session in sessions if session.fact_count]
        if not sessions:
            return {}
        unread = [session for session in sessions if session.session_key not in self._home_facts]
        copies: list[Conversation] | None = None if unread else []
        if unread and self._redis is not None and len(unread) <= FACT_SESSIONS_MAX:
            copies = await self._read_copies(self._redis, unread, 0)
        self._note_read("facts", "primary" if copies is None else "redis")
        if copies is None:
            return await self._reads.facts_by_session([session.session_key for session in sessions])
        facts = self._home_facts | {copy.session.session_key: copy.facts for copy in copies}
        return {session.session_key: facts[session.session_key] for session in sessions}

    async def _read_conversation(self, redis: RedisReader, session: SessionRow, limit: int) -> Conversation | None:
        horizon = self._reads.horizon
        has_later_messages = limit > 0 and session.updated_index > horizon
        home = limit and session.user_id and await self._reads.session(home_session_id(session.user_id), session.tenant)
        sessions = [session, home] if home and home.fact_count else [session]
        copies = await self._read_copies(redis, sessions, redis.window if has_later_messages else limit)
        if copies is None:
            return None
        copy, *homes = copies
        self._home_facts = {each.session.session_key: each.facts for each in homes}
        recent = [message for message in copy.recent if message.log_index <= horizon][-limit:]
        has_earlier_messages = len(copy.recent) < copy.session.message_count or len(recent) == limit
        if limit and has_earlier_messages and (len(recent) < limit or not any(map(has_user_text, recent))):
            return None  # messages or the user's last question are beyond the list
        return Conversation(copy.session if horizon == PRESENT else session, recent, copy.facts)

    async def _read_copies(
        self, redis: RedisReader, sessions: Sequence[SessionRow], limit: int
    ) -> list[Conversation] | None:
        """Return what Redis has of sessions that exist, without later facts; None unless it has them all."""
        names = [SessionName(session.tenant, session.session_id) for session in sessions]
        copies: list[Conversation] = []
        for name, session, copy in zip(names, sessions, await redis.read(names, limit) or (), strict=False):
            if copy is None:
                redis.feed.repair_session(name)
            elif copy.session.session_key == session.session_key:
                copies.append(copy._replace(facts=[f for f in copy.facts if f.log_index <= self._reads.horizon]))
        return copies if len(copies) == len(sessions) else None

    def _note_read(self, kind: str, store: ShortTermStore) -> None:
        self._count_read(kind, store)
        if self.stores.get(kind) != "primary":
            self.stores[kind] = store
