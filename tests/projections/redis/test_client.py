"""One transaction of the key space: under the state that was written last, or not at all."""

import asyncio
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from typing import Any

import msgspec
import pytest
import pytest_asyncio

from engram.projections.redis.client import RedisChangedError, RedisFailedError, RedisStore
from engram.projections.redis.layout import KeySpace, RedisState
from tests.projections.redis_scene import needs_redis
from tests.redis_server import RedisServer
from tests.server_process import find_free_port

pytestmark = needs_redis

FIRST = RedisState(store="the-log", epoch="e", number=1, applied=1, complete=True)
SECOND = msgspec.structs.replace(FIRST, number=2, applied=2)
THIRD = msgspec.structs.replace(FIRST, number=3, applied=3)


@pytest.fixture
def server(tmp_path: Path) -> Iterator[RedisServer]:
    with RedisServer(tmp_path / "redis", find_free_port()) as started:
        yield started


@pytest_asyncio.fixture
async def store(server: RedisServer) -> AsyncIterator[RedisStore]:
    opened = RedisStore(server.url, KeySpace(1), window=6)
    yield opened
    await opened.close()


async def test_write_replaces_the_last_written_state(store: RedisStore) -> None:
    await store.overwrite_state(FIRST)

    await store.write(FIRST, SECOND)

    assert await store.read_state() == SECOND


@pytest.mark.parametrize("server_state", [FIRST, THIRD, None])
async def test_nothing_is_written_to_a_server_that_has_another_state(
    store: RedisStore, server_state: RedisState | None
) -> None:
    """It lost something, or was put back, or somebody else writes there."""
    if server_state is not None:
        await store.overwrite_state(server_state)

    with pytest.raises(RedisChangedError):
        await store.write(SECOND, THIRD)

    assert await store.read_state() == server_state


@pytest.mark.parametrize("closed_by", ["nobody", "server", "store"])
async def test_a_flush_between_two_writes_is_noticed_also_without_the_connection_that_watched(
    store: RedisStore, server: RedisServer, closed_by: str
) -> None:
    await store.overwrite_state(FIRST)
    await store.write(FIRST, SECOND)
    if closed_by == "store":
        await store.close()
    with server.client() as client:
        if closed_by == "server":
            client.client_kill_filter(_type="normal")
        client.flushall()

    with pytest.raises(RedisFailedError if closed_by == "server" else RedisChangedError):
        await store.write(SECOND, THIRD)
    with pytest.raises(RedisChangedError):
        await store.write(SECOND, THIRD)

    assert await store.read_state() is None


async def test_connections_to_a_primary_that_became_a_replica_are_closed(
    store: RedisStore, server: RedisServer
) -> None:
    """After a failover behind one address, only new connections reach the new primary."""

    def run(*command: object) -> Any:
        with server.client() as client:
            return client.execute_command(*command)

    await store.overwrite_state(FIRST)
    await store.read_state()
    await asyncio.to_thread(run, "REPLICAOF", "127.0.0.1", find_free_port())
    before = await asyncio.to_thread(run, "INFO", "stats")

    with pytest.raises(RedisFailedError, match="ReadOnly"):
        await store.write(FIRST, SECOND)
    await store.read_state()

    after = await asyncio.to_thread(run, "INFO", "stats")
    assert (
        after["total_connections_received"] - before["total_connections_received"] == 2
    )  # the store's, and this test's
