from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from engram.events import Event
from engram.projections.primary.conversation import Conversation
from engram.projections.primary.store import PrimaryStore
from tests.contracts.short_term_contract import ShortTerm, ShortTermContract
from tests.projections.redis_scene import RedisHarness, needs_redis, primary_in
from tests.redis_server import RedisServer
from tests.server_process import find_free_port


class Embedded:
    """The primary store itself."""

    def __init__(self, primary: PrimaryStore, harness: RedisHarness) -> None:
        self._primary = primary
        self._harness = harness

    async def write(self, *events: Event) -> None:
        await self._harness.write(*events)

    async def conversation(self, session_id: str, tenant: str, limit: int) -> Conversation | None:
        return await self._primary.conversation(session_id, tenant, limit)


class InRedis:
    """Redis alone: where it would not be asked, the test fails."""

    def __init__(self, harness: RedisHarness) -> None:
        self._harness = harness

    async def write(self, *events: Event) -> None:
        await self._harness.write(*events)
        await self._harness.settle()

    async def conversation(self, session_id: str, tenant: str, limit: int) -> Conversation | None:
        assert self._harness.is_trusted(session_id)
        conversation = await self._harness.memory.conversation(session_id, tenant, limit)
        assert not self._harness.failures.operations
        return conversation


class WhileRedisIsAway(Embedded):
    """What readers are told when there is no server."""

    async def conversation(self, session_id: str, tenant: str, limit: int) -> Conversation | None:
        return await self._harness.memory.conversation(session_id, tenant, limit)


class TestEmbedded(ShortTermContract):
    @pytest.fixture
    async def memory(self, tmp_path: Path) -> AsyncIterator[ShortTerm]:
        async with primary_in(tmp_path / "primary") as primary:
            yield Embedded(primary, RedisHarness(primary, "redis://127.0.0.1:1"))


@needs_redis
class TestRedis(ShortTermContract):
    @pytest.fixture
    async def memory(self, tmp_path: Path) -> AsyncIterator[ShortTerm]:
        with RedisServer(tmp_path / "redis", find_free_port()) as server:
            async with (
                primary_in(tmp_path / "primary") as primary,
                RedisHarness(primary, server.url, window=20).fed() as harness,
            ):
                yield InRedis(harness)


class TestRedisAway(ShortTermContract):
    @pytest.fixture
    async def memory(self, tmp_path: Path) -> AsyncIterator[ShortTerm]:
        async with primary_in(tmp_path / "primary") as primary:
            harness = RedisHarness(primary, f"redis://127.0.0.1:{find_free_port()}")
            async with harness.running():
                yield WhileRedisIsAway(primary, harness)
