"""Redis as a part of a node: short-term and core memory, read from Redis while it is current, else from the primary store.

A reader waits for Redis once, for DEADLINE_S at most. After a failure it is not asked again until the feed has checked it.
"""

import asyncio
from collections.abc import Callable
from typing import TYPE_CHECKING, Final, NamedTuple

from engram.projections.eraser import Eraser
from engram.projections.primary.conversation import Conversation
from engram.projections.primary.rows import SessionName, SessionRow
from engram.projections.primary.speaker_role import has_user_text
from engram.projections.primary.store import PrimaryStore
from engram.projections.redis.client import RedisFailedError, RedisStore
from engram.projections.redis.feed import RedisFeed
from engram.projections.redis.layout import (
    FORMAT,
    KeySpace,
    RawSession,
    UnreadableValueError,
    decode_facts,
    decode_header,
    decode_messages,
    decode_state,
)
from engram.projections.redis.status import RedisStatus
from engram.util.clock import Clock

if TYPE_CHECKING:
    from engram.observability.metrics import Metrics

DEADLINE_S: Final = 0.05
"""A hundred times a normal response time, and an acceptable delay for one read."""

WINDOW_MAX: Final = 500
"""Messages of a session kept in Redis. Requests for more are answered by the primary store."""

ERASURE_WAIT_S: Final = 1.0
"""How long a deletion waits for Redis to forget, beyond the milliseconds that it takes."""


class _IncompleteSession(NamedTuple):
    """Redis has less of a session than it should, or nothing."""


class ShortTermMemory:
    """Reads conversations from Redis where possible, with the same results as the primary store."""

    def __init__(
        self, redis: RedisStore, feed: RedisFeed, primary: PrimaryStore, *, deadline_s: float = DEADLINE_S
    ) -> None:
        self._redis = redis
        self._feed = feed
        self._primary = primary
        self._deadline_s = deadline_s

    async def conversation(self, session_id: str, tenant: str, limit: int) -> Conversation | None:
        """Return a session with its last `limit` messages and its facts; None when it is unknown."""
        name = SessionName(tenant, session_id)
        from_redis = await self._read_from_redis(name, limit)
        if isinstance(from_redis, Conversation):
            return from_redis
        conversation = await self._primary.conversation(session_id, tenant, limit)
        if conversation is not None and isinstance(from_redis, _IncompleteSession):
            self._feed.repair_session(name)
        return conversation

    async def _read_from_redis(self, name: SessionName, limit: int) -> Conversation | _IncompleteSession | None:
        """Return the response of Redis; None when it must not be asked, or its response cannot be used."""
        since = self._feed.trusted_state(name)
        if since is None:
            return None
        try:
            async with asyncio.timeout(self._deadline_s):
                stored = await self._redis.read(name, limit)
        except (RedisFailedError, TimeoutError) as error:
            self._feed.report_read_failure("read", str(error) or f"no answer within {self._deadline_s:g} s")
            return None
        if not self._feed.is_trusted(decode_state(stored.state), since):
            self._feed.report_read_failure("read", "the state of Redis is not the one that was written last")
            return None
        return _validate_and_decode(stored, name, limit)


def _validate_and_decode(stored: RawSession, name: SessionName, limit: int) -> Conversation | _IncompleteSession | None:
    decoded_header = decode_header(stored.header)
    if decoded_header is None:
        return _IncompleteSession()
    header, session = decoded_header
    if header.format != FORMAT or (session.tenant, session.session_id) != name:
        return _IncompleteSession()
    if min(limit, session.message_count) > header.messages:
        return None  # more than is kept there
    if len(stored.messages) != min(limit, header.messages) or len(stored.facts) != header.facts:
        return _IncompleteSession()
    conversation = _decode_conversation(session, stored)
    if isinstance(conversation, Conversation) and _lacks_question(conversation):
        return None
    return conversation


def _lacks_question(conversation: Conversation) -> bool:
    """Return whether the user's last message is older than the messages that were read from Redis."""
    return 0 < len(conversation.recent) < conversation.session.message_count and not any(
        map(has_user_text, conversation.recent)
    )


def _decode_conversation(session: SessionRow, stored: RawSession) -> Conversation | _IncompleteSession:
    try:
        return Conversation(session, decode_messages(stored.messages), decode_facts(stored.facts))
    except UnreadableValueError:
        return _IncompleteSession()


def open_redis(url: str, *, node_id: int | None, window: int) -> RedisStore:
    """Return the key space of a node; nothing is asked of the server yet. A standalone node is node 1.

    Raises:
        ConfigError: The address has an option that the driver does not know.
    """
    return RedisStore(url, KeySpace(node_id or 1), window=min(window, WINDOW_MAX))


class RedisProjection:
    """Short-term memory in Redis, fed from the primary store."""

    def __init__(
        self,
        redis: RedisStore,
        primary: PrimaryStore,
        *,
        log_store: str,
        clock: Clock,
        observer: "Metrics",
        new_id: Callable[[], str],
    ) -> None:
        self.redis = redis
        self.feed = RedisFeed(redis, primary, log_store=log_store, clock=clock, observer=observer, new_id=new_id)
        self.memory = ShortTermMemory(redis, self.feed, primary)
        self._primary = primary
        primary.add_watcher(self.feed.on_sessions_changed)

    def lag_entries(self) -> int:
        """Return by how many entries of the log Redis is behind the primary store."""
        return max(0, self._primary.applied_index - self.feed.status().applied)

    def describe_status(self) -> str:
        """Return one line about how it is doing."""
        return _format_status(self.feed.status())


class RedisErasureWaiter:
    """Waits until deleted data is gone from Redis, too. If Redis is unavailable, that is done when it is back."""

    def __init__(self, eraser: Eraser, feed: RedisFeed) -> None:
        self._eraser = eraser
        self._feed = feed

    async def wait_erased(self, index: int) -> None:
        """Return when the data deleted at `index` is gone from the files, and from Redis, which gets ERASURE_WAIT_S at most."""
        await self._eraser.wait_erased(index)
        await self._feed.wait_until_written(index, ERASURE_WAIT_S)


def _format_status(status: RedisStatus) -> str:
    waiting = f"{status.waiting_sessions} sessions to write" if status.waiting_sessions else "current"
    if status.last_error is not None:
        return f"{status.last_error}; {status.waiting_sessions} sessions to write"
    if status.compared_sessions is not None:
        return f"comparing: {status.compared_sessions} sessions so far"
    if not status.ready:
        return "not open yet"
    return f"{waiting}; its files must be rewritten without what was deleted" if status.unscrubbed else waiting
