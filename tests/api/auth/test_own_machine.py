"""Without any key, a node serves only its own machine. Requests arrive as from a frontend, which names the sender's address."""

import asyncio
import json
import socket
from collections.abc import AsyncIterator, Mapping
from hashlib import sha256
from pathlib import Path
from typing import Any

import aiohttp
import pytest
from aiohttp import web

from engram.api.app import build_application
from engram.api.auth.authenticator import Authenticator
from engram.api.auth.login import CLIENT_ADDRESS_HEADER
from engram.api.auth.own_machine import OwnMachine
from engram.api.forwarding import ForwardedRequestHandler
from engram.api.handlers.health import HIDDEN_DETAIL
from engram.api.routes import ROUTES
from engram.api.server import HttpServer
from engram.projections.primary.keyring import KEYS_INDEX_UNKNOWN, Keyring
from tests.api import targets
from tests.api.fake_cluster import FakeCluster
from tests.api.node import Node, running_node

pytestmark = pytest.mark.skipif(not hasattr(socket, "AF_UNIX"), reason="frontends pass requests on over Unix sockets")

OTHER = "192.0.2.7"
KEY = "k" * 32
WITH_KEY = {"X-API-Key": KEY, "Engram-Tenant": "default"}
MESSAGES = "/sessions/s1/messages"


async def ask(
    node: Node, sender: str, method: str, path: str, headers: Mapping[str, str] | None = None
) -> tuple[int, str]:
    """Return the status and the body of the response to a request from the address `sender`."""
    body = json.dumps({"role": "user", "content": "hello"}) if method == "POST" else ""
    fields = {"Host": "127.0.0.1", "Connection": "close", "Content-Type": "application/json", **(headers or {})}
    fields |= {CLIENT_ADDRESS_HEADER: sender, "Content-Length": str(len(body))}
    head = "".join(f"{name}: {value}\r\n" for name, value in fields.items())
    ours, theirs = socket.socketpair()
    server = web.Server(build_application(node.services()))
    await asyncio.get_running_loop().connect_accepted_socket(server, theirs)
    reader, writer = await asyncio.open_unix_connection(sock=ours)
    writer.write(f"{method} {path} HTTP/1.1\r\n{head}\r\n{body}".encode())
    response = (await reader.read()).decode()
    writer.close()
    await server.shutdown()
    return int(response.split()[1]), response.partition("\r\n\r\n")[2]


def configure(node: Node, **options: Any) -> None:
    node.authenticator = Authenticator(lambda: node.store.keyring, **options)


async def test_another_machine_gets_401_with_the_cure_on_every_route_that_is_not_public(node: Node) -> None:
    responses = {
        await ask(node, OTHER, route.method, targets.target(route.path)) for route in ROUTES if not route.is_public
    }

    assert {status for status, _ in responses} == {401}
    assert all("engram key make" in body and "ENGRAM_OPERATOR_KEY" in body for _, body in responses)
    assert not node.entries


@pytest.mark.parametrize(
    ("sender", "options", "status"),
    [
        ("127.0.0.1", {}, 204),
        ("::1", {}, 204),
        ("::ffff:127.0.0.1", {}, 204),
        ("::ffff:192.0.2.7", {}, 401),
        ("", {}, 401),
        (OTHER, {"auth_setting": "optional"}, 204),
        (OTHER, {"auth_setting": "off"}, 204),
        (OTHER, {"own_machine": OwnMachine(is_published_locally=True)}, 204),
        (OTHER, {"own_machine": OwnMachine(bound_addresses=frozenset({OTHER}))}, 204),
        (OTHER, {"own_machine": OwnMachine(bound_addresses=frozenset({"192.0.2.8"}))}, 401),
        (OTHER, {"own_machine": OwnMachine(is_published_locally=True), "operator_key": lambda: bytes(32)}, 401),
    ],
)
async def test_who_may_write_without_a_key(node: Node, sender: str, options: dict[str, Any], status: int) -> None:
    configure(node, **options)

    assert (await ask(node, sender, "POST", MESSAGES))[0] == status


async def test_another_machine_is_served_with_a_key_once_the_node_has_it(node: Node) -> None:
    before, _ = await ask(node, OTHER, "POST", MESSAGES, WITH_KEY)
    configure(node, operator_key=sha256(KEY.encode()).digest)
    after, _ = await ask(node, OTHER, "POST", MESSAGES, WITH_KEY)

    assert (before, after) == (401, 204)


async def test_another_machine_may_probe_but_gets_no_details(node: Node) -> None:
    (health, _), (ready, body) = await ask(node, OTHER, "GET", "/health"), await ask(node, OTHER, "GET", "/ready")

    assert (health, ready) == (200, 200)
    assert {each["detail"] for each in json.loads(body)["dependencies"]} == {HIDDEN_DETAIL}


async def test_the_metrics_key_reads_only_metrics_from_another_machine(node: Node) -> None:
    configure(node, metrics_key=sha256(KEY.encode()).digest)

    statuses = [(await ask(node, OTHER, "GET", path, WITH_KEY))[0] for path in ("/metrics", "/sessions")]

    assert statuses == [200, 403]


async def test_a_node_that_may_have_unread_keys_lets_other_machines_try_again(node: Node) -> None:
    node.authenticator = Authenticator(lambda: Keyring({}, {}, KEYS_INDEX_UNKNOWN, {}), is_log_applied=lambda: False)
    starting, _ = await ask(node, OTHER, "POST", MESSAGES, WITH_KEY)
    configure(node, is_joining=lambda: True)
    joining, _ = await ask(node, OTHER, "POST", MESSAGES, WITH_KEY)

    assert (starting, joining) == (503, 503)


@pytest.fixture
async def leader(cluster: FakeCluster, tmp_path: Path) -> AsyncIterator[Node]:
    """Let node 2 lead, which has no key, and advertises an address of another machine."""
    cluster.leader_id, cluster.http[2] = 2, "192.0.2.2:3000"
    (tmp_path / "leader").mkdir()
    async with running_node(tmp_path / "leader") as leading:
        server = HttpServer(build_application(leading.services()), host="127.0.0.1", port=0, stop_s=1)
        await server.start()
        async with ForwardedRequestHandler(server.url) as cluster.leader:
            yield leading
        await server.stop()


async def test_a_follower_forwards_the_writes_of_its_own_machine_alone(leader: Node, node: Node) -> None:
    statuses = [(await ask(node, sender, "POST", MESSAGES))[0] for sender in (OTHER, "127.0.0.1")]

    assert (statuses, len(leader.entries)) == ([401, 204], 1)


async def test_a_follower_with_a_key_does_not_open_a_leader_that_has_none_yet(leader: Node, node: Node) -> None:
    """A follower leaves the check of a write's key to the leader, which gets the request from itself."""
    configure(node, operator_key=lambda: bytes(32))

    status, _ = await ask(node, OTHER, "POST", MESSAGES, WITH_KEY)

    assert (status, leader.entries) == (401, [])


async def test_the_address_in_a_header_counts_only_from_a_frontend(http: aiohttp.ClientSession) -> None:
    response = await http.get("/sessions", headers={CLIENT_ADDRESS_HEADER: OTHER})

    assert response.status == 200
