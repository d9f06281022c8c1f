"""A primary store, a real Redis server, the feed between them, and the readers, for the tests of Redis."""

import asyncio
import itertools
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from typing import Self

import pytest

from engram.events import TENANT_DEFAULT, Event, encode
from engram.observability.metrics import Metrics
from engram.projections.maintenance.redis_comparison import find_differences
from engram.projections.primary.conversation import Conversation
from engram.projections.primary.rows import SessionName
from engram.projections.primary.store import PrimaryStore
from engram.projections.redis.backfill import is_current
from engram.projections.redis.client import RedisStore
from engram.projections.redis.feed import RedisFeed
from engram.projections.redis.layout import KeySpace
from engram.projections.redis.queries import read_session_versions
from engram.projections.redis.reader import RedisReader
from engram.projections.redis.status import RedisOptions
from engram.recall.context.short_term import ShortTermMemory, ShortTermReads
from engram.util.clock import SystemClock
from tests.cluster.waiting import wait_until
from tests.projections.histories import Entry, open_store
from tests.redis_server import HAS_REDIS, NO_REDIS

LOG_STORE = "the-log"
WINDOW = 6
TTL_S = 3_600

QUICK = RedisOptions(period_s=0.001, fill_share=0.9, check_s=0.02, retry_s=0.01, retry_max_s=0.05)

WITHIN_S = 60.0
"""Long enough for a busy machine."""

needs_redis = pytest.mark.skipif(not HAS_REDIS, reason=f"NOT CHECKED: {NO_REDIS}")

_epochs = itertools.count(1)


class HistoryClock(SystemClock):
    """Its date stands still until it is set. It begins just after the events of `histories`, so those are recent."""

    def __init__(self) -> None:
        self.date_ms = 10

    def now_ms(self) -> int:
        return self.date_ms


class Failures(Metrics):
    """Metrics that record each failed Redis operation."""

    def __init__(self) -> None:
        super().__init__(version="test")
        self.operations: list[str] = []

    def count_redis_failure(self, operation: str) -> None:
        self.operations.append(operation)


class RedisHarness:
    """One node's short-term memory. Its feed runs while `fed` is entered."""

    def __init__(
        self,
        primary: PrimaryStore,
        url: str,
        *,
        node_id: int = 1,
        window: int = WINDOW,
        log_store: str = LOG_STORE,
        options: RedisOptions = QUICK,
        deadline_s: float = 5.0,
    ) -> None:
        self.primary = primary
        self.clock = HistoryClock()
        self.failures = Failures()
        self.log_store = log_store
        self.redis = RedisStore(url, KeySpace(node_id), window=window)
        self.feed = RedisFeed(
            self.redis,
            primary,
            log_store=log_store,
            ttl_s=TTL_S,
            clock=self.clock,
            observer=self.failures,
            new_id=lambda: f"epoch-{next(_epochs)}",
            options=options,
        )
        self.reader = RedisReader(self.redis, self.feed, deadline_s=deadline_s)
        self.stores: list[str] = []
        """The store that served each read."""
        primary.add_watcher(self.feed.on_sessions_changed)

    @property
    def short_term(self) -> ShortTermMemory:
        return ShortTermMemory(self.reader, lambda _, store: self.stores.append(store))

    @property
    def memory(self) -> ShortTermReads:
        return ShortTermReads(self.primary, self.short_term)

    async def write(self, *events: Event) -> int:
        """Fold one entry of `events`; return its log index."""
        index = self.primary.applied_index + 1
        await self.primary.apply([Entry(index, encode(events))])
        return index

    @asynccontextmanager
    async def fed(self) -> AsyncIterator[Self]:
        """Run the feed. Wait on entry until it has caught up, and stop it on exit."""
        async with self.running():
            await self.settle()
            yield self

    @asynccontextmanager
    async def running(self) -> AsyncIterator[Self]:
        """Run the feed without waiting for it to catch up."""
        async with asyncio.TaskGroup() as group:
            task = group.create_task(self.feed.run())
            try:
                yield self
            finally:
                task.cancel()

    async def settle(self) -> None:
        """Wait until Redis has caught up and serves reads."""
        await self.until(lambda: self.feed.status().ready and not self.feed.status().waiting_sessions, "it is current")

    async def until(self, holds: Callable[[], bool], claim: str) -> None:
        """Wait until `holds` returns true. `claim` describes the condition."""

        async def is_met() -> bool:
            return holds()

        await wait_until(is_met, claim, within_s=WITHIN_S, every_s=0.002)

    async def read(self, session_id: str = "s", *, limit: int = WINDOW, tenant: str = TENANT_DEFAULT) -> Conversation:
        """Return the conversation that readers get, after asserting that it equals the primary store's."""
        conversation = await self.memory.conversation(session_id, tenant, limit)
        assert conversation == await self.primary.conversation(session_id, tenant, limit)
        assert conversation is not None
        return conversation

    def is_trusted(self, session_id: str = "s") -> bool:
        """Return whether a read of the session would go to Redis without a wait."""
        is_waiting = SessionName(TENANT_DEFAULT, session_id) in self.feed.pending_sessions()
        return self.feed._is_serving and not is_waiting  # noqa: SLF001 - a full server serves, but is not ready

    async def differences(self) -> list[str]:
        """Return the differences between Redis and the primary store, as on a running node."""
        session_differences = find_differences(
            self.redis, self.primary, log_store=self.log_store, waiting=self.feed.pending_sessions
        )
        return [str(each.to_store_difference()) async for each in session_differences]

    async def differences_or_gaps(self) -> list[str]:
        """Return the differences, and the sessions that Redis lacks wholly or in part, which `verify` accepts."""
        versions = await self.primary.run_query(partial(read_session_versions, after=0, limit=10_000))
        probes = await self.redis.probe_sessions([version.name for version in versions])
        gaps = [
            f"{version.name} is not whole"
            for version, probe in zip(versions, probes, strict=True)
            if not is_current(version, probe, self.log_store, self.redis.window)
        ]
        return gaps + await self.differences()

    async def differences_at_rest(self) -> list[str]:
        """Return the differences as on a stopped node, where no writes are pending."""
        return [
            str(each.to_store_difference())
            async for each in find_differences(self.redis, self.primary, log_store=self.log_store)
        ]


@asynccontextmanager
async def primary_in(folder: Path) -> AsyncIterator[PrimaryStore]:
    """Open a primary store in a folder of its own."""
    await asyncio.to_thread(folder.mkdir, parents=True, exist_ok=True)
    store = await open_store(folder)
    try:
        yield store
    finally:
        await store.close()
