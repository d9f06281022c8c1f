"""The users of one tenant: their data, in a home session and in conversations, and its deletion."""

from collections.abc import Sequence
from functools import partial
from typing import Final, NamedTuple

from engram.api.memory.replicated_writes import SPREAD_S
from engram.api.memory.writes import Writes
from engram.errors import ConflictError, ForbiddenError, NotFoundError
from engram.events import RECORDS_LEVEL, UserForgotten, owner_hash, user_digest
from engram.projections.primary import deleted_sessions, users
from engram.projections.primary.rows import SessionRow
from engram.projections.primary.users import FIRST, Listed
from engram.projections.state_machine.erasures import ErasureKind
from engram.projections.state_machine.state import Subject
from engram.projections.state_machine.users import grave_of
from engram.recorder import Receipt
from engram.session_ids import home_id

GRAVES_MAX: Final = 200_000
"""Sessions named in an event: 2 MB of the 4 that an entry may have. Of more, those with the latest changes."""

_PENDING_MAX: Final = 256


class Forgotten(NamedTuple):
    """A user who was forgotten."""

    log_index: int
    session_ids: Sequence[str]
    """Sessions, namespaces and the home, in order of creation."""
    key_ids: Sequence[str]
    """Keys that this revoked."""


class Users(Writes):
    """Lists, looks up and forgets the users of the request's tenant."""

    async def page(self, after: int | None, limit: int) -> Sequence[Listed]:
        """Return users in the order of their hashes, after the hash `after`.

        Raises:
            ForbiddenError: The key sees only some sessions of each user.
        """
        self._check_whole_users()
        only = self._access.reach.user_id
        if only is None:
            after = FIRST if after is None else after
            return await self._services.reads.ask(partial(users.users, tenant=self.tenant, after=after, limit=limit))
        is_there = after is None and bool(await self.scope(user_id=only))
        return [Listed(owner_hash(self.tenant, only), only)] if is_there else []

    async def find(self, user_id: str) -> Sequence[SessionRow]:
        """Return the sessions of a user that the key sees, namespaces and the home among them.

        Raises:
            NotFoundError: There are none.
        """
        sessions = await self.scope(user_id=user_id)
        if not sessions:
            raise NotFoundError("user", user_id)
        return sessions

    def home(self, user_id: str) -> str:
        """Return the id of the user's home: the session for data that belongs to no conversation. It need not exist.

        Raises:
            ForbiddenError: The key is restricted to an agent or to a prefix of session ids.
            NotFoundError: It is restricted to another user.
        """
        self._check_whole_users()
        if self._access.reach.user_id not in {None, user_id}:
            raise NotFoundError("user", user_id)
        return home_id(user_id)

    def check_level(self) -> None:
        """Raise ConflictError where a member of the cluster could not read what is recorded about users: `nodes_too_old`."""
        cluster = self._services.cluster
        older = () if cluster is None else cluster.below_level(RECORDS_LEVEL)
        if older:
            raise ConflictError(
                f"node {', '.join(map(str, older))} has not confirmed that it can read this: run this version on all members, and have "
                "them connected, before you keep facts of a user or forget one",
                code="nodes_too_old",
            )

    async def forget(self, user_id: str) -> Forgotten:
        """Forget a user: all sessions, and the keys for this user alone. Also where nothing is there, so that no import adds anything.

        Raises:
            ConflictError, ForbiddenError, NotFoundError: As `home` and `check_level` do.
        """
        self.home(user_id)
        self.check_level()
        sessions = await self._services.reads.scope(self.tenant, user_id=user_id)
        latest = sorted(sessions, key=lambda session: session.updated_index)[-GRAVES_MAX:]
        digest = user_digest(self.tenant, user_id)
        deleted = await self._services.reads.ask(
            partial(deleted_sessions.session_hashes, user_digest=digest, limit=GRAVES_MAX - len(latest))
        )
        event = UserForgotten(
            session_id="",
            tenant=self.tenant,
            at_ms=self._services.recorder.stamp_ms(),
            user_hash=owner_hash(self.tenant, user_id),
            user_digest=digest,
            graves=[*(grave_of(Subject(self.tenant, session.session_id)) for session in latest), *deleted],
        )
        receipt = await self._record([event])
        key_ids = [
            key.key_id
            for key in self._services.entrance.keyring.keys.values()
            if key.tenant == self.tenant and key.revoked_index == receipt.log_index
        ]
        if key_ids and self._services.cluster is not None:
            await self._services.cluster.behind(receipt.log_index, SPREAD_S)
        return Forgotten(receipt.log_index, await self._ended(sessions, receipt), sorted(key_ids))

    async def pending(self, up_to: int) -> Sequence[int]:
        """Return the log indexes, up to `up_to`, of deletions that are not erased from disk yet."""
        erasures = await self._services.reads.erasures(limit=_PENDING_MAX, log_is_clean=False)
        return sorted({erasure.log_index for erasure in erasures if erasure.log_index <= up_to})

    async def _ended(self, sessions: Sequence[SessionRow], receipt: Receipt) -> Sequence[str]:
        """Return the ids of the sessions that were ended, with those that were created just before."""
        ended = dict.fromkeys(session.session_id for session in sessions)
        erasures = await self._services.reads.erasures(
            after=receipt.log_index - 1, limit=len(ended) + _PENDING_MAX, log_is_clean=False
        )
        ended |= dict.fromkeys(
            erasure.session_id
            for erasure in erasures
            if erasure.log_index == receipt.log_index and erasure.kind is ErasureKind.SESSION
        )
        return list(ended)

    def _check_whole_users(self) -> None:
        reach = self._access.reach
        if reach.agent_id is not None or reach.session_prefix is not None:
            raise ForbiddenError(
                "the key is restricted to an agent, or to a prefix of session ids: it has no access to users as a whole"
            )
