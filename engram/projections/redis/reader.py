"""Reads sessions from Redis, in the main process or in a frontend; whatever it returns is what the primary store has.

A reader waits for Redis once, for DEADLINE_S at most. After a failure it is not asked again until the feed has checked it.
"""

from collections.abc import Sequence
from typing import Final, Protocol

from engram.projections.primary.conversation import Conversation
from engram.projections.primary.rows import SessionName
from engram.projections.redis.client import RedisFailedError, RedisStore
from engram.projections.redis.deadline import idle_timeout
from engram.projections.redis.layout import (
    FORMAT,
    RawSession,
    RedisState,
    UnreadableValueError,
    decode_facts,
    decode_header,
    decode_messages,
    decode_state,
)

DEADLINE_S: Final = 0.05
"""A hundred times a normal response time, and an acceptable delay for one read."""


class FeedState(Protocol):
    """What readers need of the feed: the feed itself, or a frontend's stub for it."""

    async def wait_until_current(self, names: Sequence[SessionName]) -> RedisState | None:
        """Return the oldest state with which Redis has these sessions as they are now; None: read from the primary store."""

    def report_read_failure(self, error: str) -> None:
        """Stop reads from Redis until it has been checked."""

    def repair_session(self, name: SessionName) -> None:
        """Write a session again, which a reader found absent or incomplete."""


class RedisReader:
    """Reads sessions with their latest messages and their facts."""

    def __init__(self, redis: RedisStore, feed: FeedState, *, deadline_s: float = DEADLINE_S) -> None:
        self.window = redis.window
        self.feed = feed
        self._redis = redis
        self._deadline_s = deadline_s

    async def read(self, names: Sequence[SessionName], limit: int) -> list[Conversation | None] | None:
        """Return each session with up to `limit` messages, or None where Redis lacks a part; None if Redis cannot be used."""
        since = await self.feed.wait_until_current(names)
        if since is None:
            return None
        try:
            async with idle_timeout(self._deadline_s):
                stored = await self._redis.read(names, limit)
        except (RedisFailedError, TimeoutError) as error:
            self.feed.report_read_failure(str(error) or f"no answer within {self._deadline_s:g} s")
            return None
        seen = decode_state(stored[0].state)
        if seen is None or seen.epoch != since.epoch or seen.number < since.number or not seen.complete:
            self.feed.report_read_failure("the state of Redis is not the one that was written last")
            return None
        return [_decode_session(each, name, limit) for each, name in zip(stored, names, strict=True)]


def _decode_session(stored: RawSession, name: SessionName, limit: int) -> Conversation | None:
    decoded_header = decode_header(stored.header)
    if decoded_header is None:
        return None
    header, session = decoded_header
    if header.format != FORMAT or (session.tenant, session.session_id) != name:
        return None
    if len(stored.messages) != min(limit, header.messages) or len(stored.facts) != header.facts:
        return None
    try:
        return Conversation(session, decode_messages(stored.messages), decode_facts(stored.facts))
    except UnreadableValueError:
        return None
