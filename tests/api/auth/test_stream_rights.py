"""A stream of events ends when its right does, and has nothing that was written afterwards."""

import asyncio
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from hashlib import sha256

import aiohttp
import pytest

from engram.api.auth.authenticator import Authenticator
from engram.api.auth.login import LOGIN_TTL_S
from engram.api.http.times import format_time
from tests.api.auth.keyed import KeyedClient
from tests.api.auth.test_login import JSON, log_in
from tests.api.node import Node, StoppedClock
from tests.deadlines import DEADLINE_S

LATER = {"role": "user", "content": "Written afterwards."}
IN_DEFAULT = {"Engram-Tenant": "default"}


class SetClock(StoppedClock):
    """A clock that a test moves."""

    at_ms = StoppedClock().now_ms()

    def now_ms(self) -> int:
        return self.at_ms


@pytest.fixture
def clock(node: Node) -> SetClock:
    """Request this fixture before `http`."""
    clock = SetClock()
    node.authenticator = Authenticator(lambda: node.store.keyring, clock=clock)
    return clock


@pytest.fixture
def operator_keys(node: Node) -> list[str]:
    """The last one is the operator's key of the settings. Request this fixture before `http`."""
    keys = ["k" * 32]
    node.authenticator = Authenticator(
        lambda: node.store.keyring, operator_key=lambda: sha256(keys[-1].encode()).digest()
    )
    return keys


@asynccontextmanager
async def expect_end(http: aiohttp.ClientSession, headers: Mapping[str, str]) -> AsyncIterator[None]:
    """Open a stream, and check that it ends after the block without the text of `LATER`."""
    async with http.get("/events", headers={"Accept": "text/event-stream", **headers}) as stream:
        assert await stream.content.readline() == b"retry: 1000\n"
        yield
        async with asyncio.timeout(DEADLINE_S):
            async for line in stream.content:
                assert b"afterwards" not in line


async def write_later(http: aiohttp.ClientSession, key: str) -> None:
    await http.post(
        "/sessions/s1/messages", json=LATER, headers={"X-API-Key": key, **IN_DEFAULT}, raise_for_status=True
    )


async def test_the_first_key_ends_the_streams_without_one(http: aiohttp.ClientSession) -> None:
    async with expect_end(http, {}):
        _, made = await KeyedClient(http, {}).create_key(None, rights=["operator"])
        await write_later(http, made["key"])


async def test_an_expired_key_ends_its_stream(clock: SetClock, keyed: KeyedClient) -> None:
    expires_at = format_time(clock.at_ms + 60_000)
    _, made = await keyed.create_key(keyed.keys["tenant"], rights=["read"], expires_at=expires_at)

    async with expect_end(keyed.http, {"X-API-Key": made["key"]}):
        clock.at_ms += 60_000
        await write_later(keyed.http, keyed.keys["write"])


async def test_an_expired_login_ends_its_stream(clock: SetClock, keyed: KeyedClient) -> None:
    _, cookie = await log_in(keyed.http, keyed.keys["read"])

    async with expect_end(keyed.http, {"Cookie": cookie, **JSON}):
        clock.at_ms += 1000 * LOGIN_TTL_S
        await write_later(keyed.http, keyed.keys["write"])


async def test_a_logout_ends_the_streams_of_that_login_alone(keyed: KeyedClient) -> None:
    ours, theirs = [
        {"Cookie": (await log_in(keyed.http, keyed.keys[right]))[1], **JSON} for right in ("read", "tenant")
    ]

    async with keyed.http.get("/events", headers={"Accept": "text/event-stream", **theirs}) as other:
        async with expect_end(keyed.http, ours):
            await keyed.http.post("/console/logout", headers=ours, raise_for_status=True)
            await write_later(keyed.http, keyed.keys["write"])

        assert b"afterwards" in await other.content.readuntil(b"afterwards")


async def test_a_deleted_tenant_ends_the_streams_of_its_keys_and_of_operators(keyed: KeyedClient) -> None:
    operator = keyed.keys["operator"]
    await keyed.request("PUT", "/tenants/acme", operator)
    _, made = await keyed.create_key(operator, rights=["read"], tenant="acme")

    async with (
        expect_end(keyed.http, {"X-API-Key": made["key"]}),
        expect_end(keyed.http, {"X-API-Key": operator, "Engram-Tenant": "acme"}),
    ):
        assert (await keyed.request("DELETE", "/tenants/acme", operator))[0] < 300


async def test_a_replaced_operator_key_ends_its_streams_and_those_of_its_logins(
    operator_keys: list[str], http: aiohttp.ClientSession
) -> None:
    _, cookie = await log_in(http, operator_keys[0])

    async with (
        expect_end(http, {"X-API-Key": operator_keys[0], **IN_DEFAULT}),
        expect_end(http, {"Cookie": cookie, **JSON, **IN_DEFAULT}),
    ):
        operator_keys.append("n" * 32)
        await write_later(http, operator_keys[-1])
