"""Readers of short-term memory: they wait for Redis once at most, and are never told anything wrong."""

import asyncio
import time
from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import pytest
import pytest_asyncio

from engram.events import TENANT_DEFAULT
from engram.projections.as_of.reads import PastReads
from engram.projections.primary.store import PrimaryStore
from engram.projections.redis.deadline import idle_timeout
from engram.projections.redis.reader import RedisReader
from engram.recall.context.short_term import ShortTermReads
from engram.session_ids import home_session_id
from tests.projections.histories import appended, created, embedded, pinned, session_deleted
from tests.projections.redis_scene import QUICK, RedisHarness, needs_redis, primary_in
from tests.redis_server import RedisServer
from tests.server_process import find_free_port

pytestmark = needs_redis

DEADLINE_S = 0.1

IDLE = QUICK._replace(check_s=60)
"""The feed looks at Redis only when it is told to: what is noticed was noticed by a reader."""


@pytest.fixture
def server(tmp_path: Path) -> Iterator[RedisServer]:
    with RedisServer(tmp_path / "redis", find_free_port(), appendonly=True) as started:
        yield started


@pytest_asyncio.fixture
async def primary(tmp_path: Path) -> AsyncIterator[PrimaryStore]:
    async with primary_in(tmp_path / "primary") as store:
        yield store


def commands(server: RedisServer, name: str) -> int:
    with server.client() as client:
        return int(client.info("commandstats").get(f"cmdstat_{name}", {"calls": 0})["calls"])


@pytest.mark.node
async def test_a_conversation_is_read_from_redis_in_one_transaction(server: RedisServer, primary: PrimaryStore) -> None:
    harness = RedisHarness(primary, server.url)
    await harness.write(appended("m1"), embedded("m1"), pinned("f1"))
    async with harness.fed():
        await harness.until(lambda: not harness.feed.status().unscrubbed, "nothing else is asked")
        before = commands(server, "exec")

        conversation = await harness.read()

        assert commands(server, "exec") == before + 1
        assert [message.message_id for message in conversation.recent] == ["m1"]
        assert [fact.fact_id for fact in conversation.facts] == ["f1"]


async def test_core_memory_is_read_from_redis(server: RedisServer, primary: PrimaryStore) -> None:
    harness = RedisHarness(primary, server.url)
    await harness.write(pinned("f2", "second"), pinned("f1", "first"))
    async with harness.fed():
        assert await harness.memory.conversation("s", TENANT_DEFAULT, 0) == await primary.conversation(
            "s", TENANT_DEFAULT, 0
        )
        assert await harness.memory.conversation("unknown", TENANT_DEFAULT, 0) is None
        assert commands(server, "hgetall") > 0


async def test_a_read_right_after_a_write_has_it_written_at_once(server: RedisServer, primary: PrimaryStore) -> None:
    harness = RedisHarness(primary, server.url, options=QUICK._replace(period_s=600, catch_up_s=30))
    async with harness.fed():
        for number in range(10):
            await harness.write(appended(f"m{number}"), pinned(f"f{number}", f"fact {number}"))
            await harness.read()

    assert harness.stores == ["redis"] * 20


async def test_the_facts_of_the_user_come_with_the_conversation(server: RedisServer, primary: PrimaryStore) -> None:
    harness, home_id = RedisHarness(primary, server.url), home_session_id("ann")
    await harness.write(created(user_id="ann"), appended("m1"))
    await harness.write(created(home_id, user_id="ann"), pinned("f1", session_id=home_id))
    home, memory = await primary.session(home_id, TENANT_DEFAULT), harness.memory
    async with harness.fed():
        await memory.conversation("s", TENANT_DEFAULT, 4)
        before = commands(server, "hgetall")

        facts = await memory.facts([home])

        assert (facts, memory.stores["facts"]) == (await primary.facts_by_session([home.session_key]), "redis")
        assert commands(server, "hgetall") == before


async def test_an_earlier_state_is_read_from_redis_while_its_messages_are_there(
    server: RedisServer, primary: PrimaryStore
) -> None:
    harness = RedisHarness(primary, server.url)
    indexes = [await harness.write(appended(f"m{number}"), pinned(f"f{number}", f"{number}")) for number in range(10)]
    stores = []
    async with harness.fed():
        for index in (indexes[-3], indexes[-4]):
            past = PastReads(primary, None, index)
            memory = ShortTermReads(past, harness.short_term)
            assert await memory.conversation("s", TENANT_DEFAULT, 4) == await past.conversation("s", TENANT_DEFAULT, 4)
            stores.append(memory.stores["conversation"])

    assert stores == ["redis", "primary"]


async def test_a_reader_does_not_wait_long_for_a_write_that_hangs(server: RedisServer, primary: PrimaryStore) -> None:
    harness = RedisHarness(primary, server.url, deadline_s=600)
    async with harness.fed():
        server.pause()
        await harness.write(appended("m1"))

        await harness.read()

        assert (set(harness.stores), harness.failures.operations) == ({"primary"}, [])
        server.resume()


async def test_time_in_which_the_loop_is_busy_hardly_counts_against_redis() -> None:
    async with idle_timeout(0.008):
        for _ in range(10):
            busy_until_s = time.perf_counter() + 0.01
            while time.perf_counter() < busy_until_s:
                pass  # the work of other requests
            await asyncio.sleep(0)

    with pytest.raises(TimeoutError):
        async with idle_timeout(0.008):
            await asyncio.Event().wait()


async def test_an_unknown_session_is_unknown(server: RedisServer, primary: PrimaryStore) -> None:
    harness = RedisHarness(primary, server.url)
    async with harness.fed():
        assert await harness.memory.conversation("unknown", TENANT_DEFAULT, 5) is None
        assert not harness.feed.status().waiting_sessions


async def test_a_session_that_ended_is_unknown_at_once(server: RedisServer, primary: PrimaryStore) -> None:
    harness = RedisHarness(primary, server.url)
    await harness.write(appended("m1"))
    async with harness.fed():
        await harness.write(session_deleted())

        assert await harness.memory.conversation("s", TENANT_DEFAULT, 5) is None


@pytest.mark.slow
async def test_a_paused_server_costs_one_bounded_wait(server: RedisServer, primary: PrimaryStore) -> None:
    harness = RedisHarness(primary, server.url, options=IDLE)
    await harness.write(appended("m1"))
    async with harness.fed():
        await harness.read()  # as patiently as it takes: on a busy machine a short deadline may pass here already
        assert harness.is_trusted()
        harness.reader = RedisReader(harness.redis, harness.feed, deadline_s=DEADLINE_S)
        server.pause()
        started_s = time.perf_counter()
        await harness.read()
        first_s = time.perf_counter() - started_s
        assert first_s >= DEADLINE_S
        assert harness.failures.operations == ["read"]
        assert not harness.feed.status().ready

        for _ in range(20):
            await harness.read()
        assert harness.failures.operations == ["read"]

        server.resume()
        await harness.settle()
        assert harness.is_trusted()


@pytest.mark.node
async def test_concurrent_reads_of_a_hanging_server_wait_together(server: RedisServer, primary: PrimaryStore) -> None:
    harness = RedisHarness(primary, server.url, options=IDLE, deadline_s=DEADLINE_S)
    await harness.write(appended("m1"))
    async with harness.fed():
        server.pause()

        conversations = await asyncio.gather(*(harness.read() for _ in range(100)))

        assert len(conversations) == 100
        server.resume()


@pytest.mark.node
async def test_late_responses_are_never_given_to_other_reads(server: RedisServer, primary: PrimaryStore) -> None:
    harness = RedisHarness(primary, server.url, deadline_s=0.02)
    for number in range(40):
        await harness.write(appended(f"m{number}", session_id=f"s{number}"))
    async with harness.fed():
        for _ in range(5):
            server.pause()
            await asyncio.gather(*(harness.read(f"s{number}") for number in range(40)))
            server.resume()
            await harness.settle()
            for number in range(40):
                conversation = await harness.read(f"s{number}")
                assert conversation.recent[0].message_id == f"m{number}"


@pytest.mark.node
async def test_a_reader_that_gives_up_leaves_nothing_behind(server: RedisServer, primary: PrimaryStore) -> None:
    harness = RedisHarness(primary, server.url)
    for number in range(40):
        await harness.write(appended(f"m{number}", session_id=f"s{number}"))
    async with harness.fed(), asyncio.TaskGroup() as group:
        for number in range(40):
            reader = group.create_task(harness.read(f"s{number}"))
            for _ in range(number % 7):
                await asyncio.sleep(0)
            reader.cancel()
        for number in range(40):
            assert (await harness.read(f"s{number}")).recent[0].message_id == f"m{number}"


@pytest.mark.slow
async def test_a_stopped_server_costs_no_wait(server: RedisServer, primary: PrimaryStore) -> None:
    harness = RedisHarness(primary, server.url, options=IDLE, deadline_s=60)
    await harness.write(appended("m1"))
    async with harness.fed():
        server.stop()

        await harness.read()
        await harness.read()

        assert not harness.feed.status().ready


@pytest.mark.slow
async def test_write_is_seen_by_every_later_read(server: RedisServer, primary: PrimaryStore) -> None:
    harness = RedisHarness(primary, server.url)
    async with harness.fed():
        for number in range(60):
            await harness.write(appended(f"m{number}"), embedded(f"m{number}"))
            conversation = await harness.read()
            assert conversation.recent[-1].message_id == f"m{number}"
            for _ in range(number % 5):
                await asyncio.sleep(0)


@pytest.mark.node
async def test_reads_of_a_server_that_is_flushed_again_and_again_are_right(
    server: RedisServer, primary: PrimaryStore
) -> None:
    harness = RedisHarness(primary, server.url)
    for number in range(30):
        await harness.write(appended("m1", session_id=f"s{number}"), pinned("f1", session_id=f"s{number}"))
    async with harness.running():
        for number in range(30):
            server.flush()
            await harness.write(appended("m2", session_id=f"s{number}"))
            for other in range(0, 30, 5):
                await harness.read(f"s{other}")
        await harness.settle()
        assert await harness.differences_or_gaps() == []
