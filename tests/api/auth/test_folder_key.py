"""The key in the folder of a node that a program started."""

from hashlib import sha256

import aiohttp
import pytest

from engram.api.auth.authenticator import Authenticator
from engram.api.auth.login import FAILED_LOGINS_MAX, LOGIN_TTL_S
from engram.api.auth.own_machine import OwnMachine
from engram.api.handlers.health import HIDDEN_DETAIL
from engram.api.routes import ROUTES
from tests.api.auth.test_login import JSON, log_in
from tests.api.auth.test_stream_rights import SetClock
from tests.api.node import Node

KEY = "f" * 48


def build_authenticator(node: Node, key: str, clock: SetClock) -> Authenticator:
    own_machine = OwnMachine(folder_key_digest=sha256(key.encode()).digest())
    return Authenticator(lambda: node.store.keyring, own_machine=own_machine, clock=clock)


@pytest.fixture(autouse=True)
def clock(node: Node) -> SetClock:
    clock = SetClock()
    node.authenticator = build_authenticator(node, KEY, clock)
    return clock


async def test_every_route_that_needs_a_right_needs_the_key(http: aiohttp.ClientSession) -> None:
    statuses = {}
    for route in ROUTES:
        if route.needs != "nothing":
            path = "/".join("x" if part.startswith("{") else part for part in route.path.split("/"))
            statuses[route.operation_id] = (await http.request(route.method, path)).status

    assert set(statuses.values()) == {401}


async def test_the_details_of_readiness_need_the_key(http: aiohttp.ClientSession) -> None:
    assert HIDDEN_DETAIL in await (await http.get("/ready")).text()
    assert HIDDEN_DETAIL not in await (await http.get("/ready", headers={"X-API-Key": KEY})).text()


async def test_a_login_counts_until_it_expires(http: aiohttp.ClientSession, clock: SetClock) -> None:
    _, cookie = await log_in(http, KEY)
    assert (await http.get("/sessions", headers={"Cookie": cookie, **JSON})).status == 200

    clock.at_ms += 1000 * LOGIN_TTL_S

    assert (await http.get("/sessions", headers={"Cookie": cookie, **JSON})).status == 401


async def test_the_login_of_another_node_does_not_count(
    http: aiohttp.ClientSession, node: Node, clock: SetClock
) -> None:
    token = build_authenticator(node, "e" * 48, clock).log_in("e" * 48, "127.0.0.1")

    assert (await http.get("/sessions", headers={"Cookie": f"engram-node={token}", **JSON})).status == 401


async def test_wrong_logins_of_another_account_do_not_lock_the_owner_out(http: aiohttp.ClientSession) -> None:
    for _ in range(FAILED_LOGINS_MAX + 1):
        assert (await http.post("/console/login", json={"key": "guess"})).status == 401

    assert (await http.post("/console/login", json={"key": KEY})).status == 204
