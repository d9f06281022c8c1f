"""Whatever happens to Redis and whatever is written: readers are told what the primary store says, and nothing else."""

import asyncio
from collections.abc import Iterator, Sequence
from contextlib import AsyncExitStack
from itertools import product
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engram.events import TENANT_DEFAULT, Event
from engram.projections.as_of.reads import PastReads
from engram.projections.redis.reader import RedisReader
from engram.recall.context.short_term import ShortTermReads
from tests.projections.histories import retarget_summaries, scratch_folder
from tests.projections.redis_scene import TTL_S, RedisHarness, needs_redis, primary_in
from tests.property.test_projections import message_events, mixed_events, other_events, summary_events, worker_events
from tests.redis_server import RedisServer
from tests.server_process import find_free_port

pytestmark = needs_redis

SESSIONS = ("s1", "s2")

RedisFault = str
MISFORTUNES = st.sampled_from(
    [
        "flush", "drop state", "drop session", "drop messages", "drop core", "older", "pause", "replace", "restart", "breath",
        "settle", "age",
    ]
)  # fmt: skip


def with_valid_summaries(steps: Sequence[list[Event] | RedisFault]) -> list[list[Event] | RedisFault]:
    entries = iter(retarget_summaries([step for step in steps if not isinstance(step, str)]))
    return [step if isinstance(step, str) else next(entries) for step in steps]


STEPS = st.lists(
    st.one_of(message_events(), mixed_events(), worker_events(), summary_events(), other_events(), MISFORTUNES),
    min_size=1,
    max_size=20,
).map(with_valid_summaries)


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RedisServer]:
    with RedisServer(tmp_path_factory.mktemp("redis"), find_free_port()) as started:
        yield started


class FaultInjector:
    """A node with its Redis, which fares as the steps say."""

    def __init__(self, server: RedisServer, harness: RedisHarness) -> None:
        self._server = server
        self.harness = harness
        self._older: dict[bytes, bytes] = {}

    async def inject(self, misfortune: RedisFault) -> None:
        """Let something befall the server, or time pass."""
        if misfortune == "settle":
            await self.harness.settle()
        elif misfortune == "age":
            # Well beyond a life: a key with milliseconds left would expire during the last comparison.
            self.harness.clock.date_ms += 2 * 1000 * TTL_S
        elif misfortune == "breath":
            for _ in range(20):
                await asyncio.sleep(0)
        elif misfortune == "pause":
            await self._read_while_paused()
        elif misfortune == "replace":
            self._server.kill()
            await assert_reads_match_primary(self.harness)
            self._server.erase()
            self._server.start()
        else:
            self._befall(misfortune)

    async def _read_while_paused(self) -> None:
        patient_reader = self.harness.reader
        self.harness.reader = RedisReader(self.harness.redis, self.harness.feed, deadline_s=0.005)
        self._server.pause()
        try:
            await assert_reads_match_primary(self.harness)
        finally:
            self._server.resume()
            self.harness.reader = patient_reader

    def _befall(self, misfortune: RedisFault) -> None:
        with self._server.client() as client:
            if misfortune == "flush":
                client.flushall()
            elif misfortune == "older":  # what a restore of an older snapshot does, without the start that it takes
                dumped = {key: client.dump(key) for key in client.scan_iter(count=1000)}
                client.flushall()
                for key, value in self._older.items():
                    client.restore(key, 0, value)
                self._older = {key: value for key, value in dumped.items() if value is not None}
            elif misfortune == "drop state":
                client.delete("engram:1:state")
            else:
                part = misfortune.removeprefix("drop ")
                client.delete(*(f"engram:1:default:{session_id}:{part}" for session_id in SESSIONS))


async def run_steps(server: RedisServer, steps: Sequence[list[Event] | RedisFault]) -> None:
    """Live through `steps`, reading everything after each, and compare what is in Redis at the end."""
    server.flush()
    with scratch_folder() as folder:
        async with primary_in(Path(folder)) as primary:
            rest = list(steps)
            while rest:  # once for each start of the node
                harness = RedisHarness(primary, server.url, window=3)
                async with AsyncExitStack() as opened:
                    injector = FaultInjector(server, await opened.enter_async_context(harness.running()))
                    while rest and (step := rest.pop(0)) != "restart":
                        await (injector.inject(step) if isinstance(step, str) else harness.write(*step))
                        await assert_reads_match_primary(harness)
                    if not rest:
                        await settle_and_compare(harness)


async def assert_reads_match_primary(harness: RedisHarness) -> None:
    primary = harness.primary
    horizons = range(max(0, primary.applied_index - 2), primary.applied_index + 1)
    for reads in (primary, *(PastReads(primary, None, horizon) for horizon in horizons)):
        memory = ShortTermReads(reads, harness.short_term)
        for session_id, limit in product(SESSIONS, (0, 2, 3, 5)):
            conversation = await memory.conversation(session_id, TENANT_DEFAULT, limit)
            assert conversation == await reads.conversation(session_id, TENANT_DEFAULT, limit)
        sessions = [row for row in await reads.owner_sessions(TENANT_DEFAULT) if row.fact_count]
        assert await memory.facts(sessions) == await reads.facts_by_session([row.session_key for row in sessions])


async def settle_and_compare(harness: RedisHarness) -> None:
    """Wait until the last misfortune has been noticed and made good; then Redis holds what it should."""
    await assert_reads_match_primary(harness)  # who reads notices parts that are missing
    await harness.settle()
    await harness.until(lambda: not harness.feed.status().unscrubbed, "it is at rest")
    await assert_reads_match_primary(harness)
    await harness.settle()
    assert await harness.differences_or_gaps() == []


@pytest.mark.node
@given(STEPS)
def test_reads_match_the_primary_store_under_any_redis_fault(
    server: RedisServer, steps: list[list[Event] | RedisFault]
) -> None:
    asyncio.run(run_steps(server, steps))
