"""What differs between Redis and the primary store is named: session, message or fact, and the entry behind it."""

from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import pytest
import pytest_asyncio

from engram.projections.maintenance.redis_comparison import find_differences
from engram.projections.primary.store import PrimaryStore
from engram.projections.redis.backfill import clear_key_space, rebuild
from engram.projections.redis.client import RedisFailedError
from tests.projections.histories import appended, pinned
from tests.projections.redis_scene import LOG_STORE, TTL_S, RedisHarness, needs_redis, primary_in
from tests.redis_server import RedisServer
from tests.server_process import find_free_port

pytestmark = needs_redis


@pytest.fixture
def server(tmp_path: Path) -> Iterator[RedisServer]:
    with RedisServer(tmp_path / "redis", find_free_port()) as started:
        yield started


@pytest_asyncio.fixture
async def primary(tmp_path: Path) -> AsyncIterator[PrimaryStore]:
    async with primary_in(tmp_path / "primary") as store:
        yield store


@pytest_asyncio.fixture
async def harness(server: RedisServer, primary: PrimaryStore) -> AsyncIterator[RedisHarness]:
    created = RedisHarness(primary, server.url)
    yield created
    await created.redis.close()


async def fill(harness: RedisHarness) -> int:
    """Write two sessions and rebuild Redis from them; return how many messages it holds then."""
    await harness.write(appended("m1", "tea"))
    await harness.write(appended("m2", "milk"), pinned("f1", "sugar"))
    await harness.write(appended("m1", session_id="other"))
    return await rebuild(
        harness.redis, harness.primary, lambda _: None, log_store=LOG_STORE, ttl_s=TTL_S, clock=harness.clock
    )


@pytest.mark.slow
async def test_a_rebuilt_store_differs_in_nothing(server: RedisServer, harness: RedisHarness) -> None:
    with server.client() as client:
        client.set("engram:1:default:gone:session", "left over")
        client.set("engram:1:nonsense", "left over")

    assert await fill(harness) == 3
    assert await harness.differences_at_rest() == []
    assert len(server.contents()) == 6


@pytest.mark.node
async def test_rebuild_reports_progress(server: RedisServer, harness: RedisHarness) -> None:
    for number in range(250):
        await harness.write(appended("m1", session_id=f"s{number}"))
    heard: list[int] = []

    await rebuild(harness.redis, harness.primary, heard.append, log_store=LOG_STORE, ttl_s=TTL_S, clock=harness.clock)

    assert sum(heard) == 250
    assert len(heard) > 1


async def test_node_reuses_the_rebuilt_key_space(server: RedisServer, harness: RedisHarness) -> None:
    await fill(harness)
    async with harness.fed():
        await harness.read()
        assert harness.feed.status().ready


async def test_clearing_leaves_other_nodes_alone(server: RedisServer, harness: RedisHarness) -> None:
    await fill(harness)
    with server.client() as client:
        client.set("engram:2:state", "another node's")

    await clear_key_space(harness.redis)

    assert list(server.contents()) == ["engram:2:state"]


async def test_rebuild_fails_if_the_server_is_unreachable(primary: PrimaryStore, closed_port: int) -> None:
    harness = RedisHarness(primary, f"redis://127.0.0.1:{closed_port}")

    with pytest.raises(RedisFailedError, match="Connection"):
        await rebuild(harness.redis, primary, lambda _: None, log_store=LOG_STORE, ttl_s=TTL_S, clock=harness.clock)
    await harness.redis.close()


@pytest.mark.node
@pytest.mark.parametrize(
    ("spoil", "claim"),
    [
        (
            ["SET", "engram:1:default:s:session", "{}"],
            "redis: session: session s, entry 2: in Redis it is another store's or version's",
        ),
        (
            ["LPOP", "engram:1:default:s:messages"],
            "redis: message: session s, 'm1', entry 1: it is not in Redis",
        ),
        (
            [
                "HSET",
                "engram:1:default:s:core",
                "f1",
                '{"order":0,"fact_id":"f1","text":"salt","tokens":5,"log_index":2,"at_ms":3}',
            ],
            "redis: fact: session s, 'f1', entry 2: stored text differs",
        ),
        (
            [
                "HSET",
                "engram:1:default:s:core",
                "f2",
                '{"order":1,"fact_id":"f2","text":"salt","tokens":5,"log_index":2,"at_ms":3}',
            ],
            "redis: fact: session s, 'f2': it is in Redis, but not in the primary store",
        ),
        (
            ["LSET", "engram:1:default:s:messages", "1", "no message"],
            "redis: session: session s, entry 2: what is stored cannot be read",
        ),
        (
            ["SET", "engram:1:default:gone:core", "x"],
            "redis: session: session gone: it is in Redis, but not in the primary store",
        ),
        (["SET", "engram:1:nonsense", "x"], "redis: key: engram:1:nonsense: it means nothing"),
    ],
)
async def test_each_difference_is_named(
    server: RedisServer, harness: RedisHarness, spoil: list[str], claim: str
) -> None:
    await fill(harness)
    with server.client() as client:
        client.execute_command(*spoil)

    (difference,) = await harness.differences_at_rest()

    assert difference.startswith(claim)


@pytest.mark.parametrize("parts", [["session"], ["messages"], ["core"], ["session", "messages", "core"]])
async def test_an_evicted_key_is_no_difference(server: RedisServer, harness: RedisHarness, parts: list[str]) -> None:
    await fill(harness)
    with server.client() as client:
        client.delete(*(f"engram:1:default:s:{part}" for part in parts))

    assert await harness.differences_at_rest() == []


@pytest.mark.parametrize("is_behind", [False, True])
async def test_a_list_is_compared_after_its_header_was_evicted(
    server: RedisServer, harness: RedisHarness, *, is_behind: bool
) -> None:
    await fill(harness)
    with server.client() as client:
        client.delete("engram:1:default:s:session")
        if is_behind:
            await harness.write(appended("m3"))
        else:
            client.rpop("engram:1:default:s:messages")

    differences = [each async for each in find_differences(harness.redis, harness.primary, log_store=LOG_STORE)]

    assert [(each.what, each.is_behind) for each in differences] == [("it is not in Redis", is_behind)]


async def test_a_changed_text_is_named_with_its_message(server: RedisServer, harness: RedisHarness) -> None:
    await fill(harness)
    with server.client() as client:
        (first, _) = client.lrange("engram:1:default:s:messages", 0, -1)
        client.lset("engram:1:default:s:messages", 0, first.replace(b"tea", b"gin"))

    assert await harness.differences_at_rest() == ["redis: message: session s, 'm1', entry 1: stored text differs"]


async def test_lag_of_a_stopped_node_is_distinguished_from_a_difference(
    server: RedisServer, harness: RedisHarness
) -> None:
    await fill(harness)
    await harness.write(appended("m3"))

    assert await harness.differences_at_rest() == ["redis: session: session s, entry 4: in Redis it is as of entry 2"]


async def test_sessions_that_are_about_to_be_written_are_left_out(server: RedisServer, harness: RedisHarness) -> None:
    await fill(harness)
    await harness.write(appended("m3"))

    assert await harness.differences() == []
