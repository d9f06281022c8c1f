"""The HTTP client of the commands, against servers that answer from a script."""

from collections.abc import AsyncIterator, Awaitable, Callable
from typing import NamedTuple

import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer

from engram.cli.node_client import RefusedError, RemoteError, RetryPolicy, UnreachableError, open_client


class ScriptedNode(NamedTuple):
    url: str
    script: list[int | str]
    """The next responses: a status, or a URL to redirect to. After them it answers 200."""
    requests: list[tuple[str, str, bytes]]


StartNode = Callable[..., Awaitable[ScriptedNode]]


@pytest.fixture
async def start_node(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[StartNode]:
    monkeypatch.setattr("engram.cli.node_client.RETRY_S", 0.001)
    monkeypatch.setattr("engram.cli.node_client.RETRY_MAX_S", 0.001)
    servers: list[TestServer] = []

    async def start(*responses: int | str) -> ScriptedNode:
        script, requests = list(responses), []

        async def answer(request: web.Request) -> web.Response:
            requests.append((request.method, request.raw_path, await request.read()))
            step = script.pop(0) if script else 200
            if isinstance(step, str):
                return web.Response(status=307, headers={"Location": step + request.raw_path})
            problem = {"type": "", "title": "", "status": step, "detail": "no", "code": f"c{step}", "request_id": ""}
            return web.json_response("done" if step == 200 else problem, status=step)

        app = web.Application()
        app.router.add_route("*", "/{path:.*}", answer)
        servers.append(server := TestServer(app))
        await server.start_server()
        return ScriptedNode(f"http://127.0.0.1:{server.port}", script, requests)

    yield start
    for server in servers:
        await server.close()


async def test_redirect_keeps_the_method_the_encoded_path_the_query_and_the_body(start_node: StartNode) -> None:
    leader = await start_node()
    follower = await start_node(f"{leader.url}/prefix")

    async with open_client(follower.url) as node:
        result = await node.request_json("PUT", "/users/%2E%2E", str, {"a": 1}, query={"q": "x&y"})

    assert (result, leader.requests) == ("done", [("PUT", "/prefix/users/%2E%2E?q=x%26y", b'{"a":1}')])


async def test_later_writes_go_to_the_leader_and_reads_to_the_named_node(start_node: StartNode) -> None:
    leader = await start_node()
    follower = await start_node(leader.url)

    async with open_client(follower.url) as node:
        for method, path in [("POST", "/first"), ("GET", "/read"), ("POST", "/second")]:
            await node.request_bytes(method, path)

    assert [path for _, path, _ in follower.requests] == ["/first", "/read"]
    assert [path for _, path, _ in leader.requests] == ["/first", "/second"]


async def test_retry_after_a_lost_leader_asks_the_named_node_again(start_node: StartNode, closed_port: int) -> None:
    new_leader = await start_node()
    follower = await start_node(f"http://127.0.0.1:{closed_port}", new_leader.url)

    async with open_client(follower.url) as node:
        await node.request_bytes("POST", "/import", retry=RetryPolicy(attempts_max=2))

    assert len(new_leader.requests) == 1


@pytest.mark.parametrize(
    ("statuses", "retry", "attempts"),
    [
        ([429, 502, 503, 504], RetryPolicy(attempts_max=4), 4),
        ([503, 409], RetryPolicy(attempts_max=4), 2),
        ([500], RetryPolicy(attempts_max=4), 1),
        ([503], RetryPolicy(duration_s=0), 1),
    ],
)
async def test_retries_end_at_a_limit_or_a_lasting_refusal_with_the_last_error(
    start_node: StartNode, statuses: list[int], retry: RetryPolicy, attempts: int
) -> None:
    server = await start_node(*statuses)

    async with open_client(server.url) as node:
        with pytest.raises(RefusedError) as caught:
            await node.request_bytes("POST", "/import", retry=retry)

    assert (len(server.requests), str(caught.value)) == (attempts, f"no (c{statuses[-1]})")


async def test_request_without_a_policy_is_sent_once(start_node: StartNode) -> None:
    server = await start_node(504)

    async with open_client(server.url) as node:
        with pytest.raises(RefusedError):
            await node.request_bytes("POST", "/keys")

    assert len(server.requests) == 1


async def test_redirect_loop_is_retried_like_an_election(start_node: StartNode) -> None:
    server = await start_node()
    server.script.extend([server.url] * 5)

    async with open_client(server.url) as node:
        result = await node.request_json("POST", "/import", str, retry=RetryPolicy(attempts_max=2))

    assert (result, len(server.requests)) == ("done", 6)


@pytest.mark.parametrize(
    ("url_option", "names_path", "ending"),
    [
        ("--to", True, "/keys: Connection refused; start the node, or name another with --to"),
        (None, False, ": Connection refused"),
    ],
)
async def test_refused_connection_names_the_address_and_the_option(
    closed_port: int, url_option: str | None, ending: str, *, names_path: bool
) -> None:
    url = f"http://127.0.0.1:{closed_port}"

    async with open_client(url, url_option=url_option, names_path=names_path) as node:
        with pytest.raises(UnreachableError) as caught:
            await node.request_bytes("GET", "/keys")

    assert (str(caught.value), caught.value.was_connected) == (f"no node answers at {url}{ending}", False)


async def test_closed_client_does_not_retry(start_node: StartNode) -> None:
    server = await start_node()
    async with open_client(server.url) as node:
        pass

    with pytest.raises(RemoteError, match="the command was stopped"):
        await node.request_bytes("GET", "/sessions/s1", retry=RetryPolicy())
