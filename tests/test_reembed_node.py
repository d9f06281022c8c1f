"""Re-embedding a running node and a cluster with another embedder: no downtime and no data loss, even if a node dies midway."""

import asyncio
import json
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

import pytest
from aiohttp import web

from engram.inference.builtin_embedder import DIMENSION, MODEL
from engram.inference.remote.limits import INITIAL_BATCH_SIZE
from engram.projections.lance.store import LanceError, LanceStore
from tests.cluster.cluster_process import Cluster, ClusterOptions
from tests.cluster.http_requests import get_json, send_request
from tests.cluster.waiting import wait_until
from tests.fake_openai import FakeOpenAI
from tests.node.test_server import samples
from tests.server_process import ServerProcess

pytestmark = [pytest.mark.node, pytest.mark.long]

BATCH = INITIAL_BATCH_SIZE
"""The number of messages in the first request to an embedder, after which a re-embedding has started."""

WIDTH = 384
NEW = "new-model"
WITHIN_S = 60.0


class Gate:
    """Passes queries, single messages and the first `batches` batches, and blocks further batches until `opened` is set."""

    def __init__(self, batches: int) -> None:
        self._batches = batches
        self.opened = asyncio.Event()

    async def __call__(self, server: FakeOpenAI, request: web.Request, texts: Sequence[str]) -> web.StreamResponse:
        if len(texts) > 1:
            self._batches -= 1
            if self._batches < 0:
                await self.opened.wait()
        return server.respond(texts)


class TopHit(NamedTuple):
    """The best hit of a search."""

    message_id: str
    similarity: float | None
    degraded: bool


def text(number: int) -> str:
    return f"note {number} says word{number}"


async def request_json(port: int, method: str, path: str, body: object = None) -> dict[str, Any]:
    response = await send_request(port, method, path, body, timeout_s=20)
    assert response is not None
    assert response.status < 300, response.body
    content: dict[str, Any] = json.loads(response.body) if response.body else {}
    return content


async def request_rejected_reembed(port: int, body: object) -> tuple[int, str, str]:
    """Return the status, problem code and detail of a rejected re-embedding request."""
    response = await send_request(port, "POST", "/admin/reembed", body, timeout_s=20)
    assert response is not None
    problem = json.loads(response.body)
    return response.status, problem["code"], problem["detail"]


async def write(port: int, numbers: Sequence[int]) -> None:
    messages = [{"id": f"m{number}", "role": "user", "content": text(number)} for number in numbers]
    await request_json(port, "POST", "/sessions/s1/messages", {"messages": messages})


async def search(port: int, number: int) -> TopHit:
    response = await request_json(
        port, "POST", "/sessions/s1/search", {"query": text(number), "top_k": 1, "explain": True}
    )
    (hit,) = response["results"]
    return TopHit(hit["id"], hit["explain"].get("similarity"), response.get("degraded", False))


async def get_reembed_status(port: int) -> dict[str, Any]:
    return await request_json(port, "GET", "/admin/reembed")


async def wait_until_embedded(port: int, number: int) -> None:
    async def is_done() -> bool:
        return bool((await request_json(port, "GET", f"/sessions/s1/messages/m{number}"))["embedding"] == "done")

    await wait_until(is_done, f"message {number} has vectors", within_s=WITHIN_S)


async def wait_until_reembedded(port: int) -> dict[str, Any]:
    async def is_over() -> bool:
        response = await get_json(port, "/admin/reembed")
        return response is not None and response["state"] != "running" and not response["others"]

    await wait_until(is_over, "the move is over", within_s=WITHIN_S)
    return await get_reembed_status(port)


async def wait_for_both_models(port: int) -> None:
    async def does() -> bool:
        response = await get_json(port, "/admin/reembed")
        return response is not None and (response["model"], response["others"]) == (NEW, [MODEL])

    await wait_until(does, "the node searches by both models", within_s=WITHIN_S)


def reembed_body(server: FakeOpenAI) -> dict[str, object]:
    return {"embedder": "openai", "model": NEW, "dimension": server.dimension, "base_url": server.url}


async def assert_all_found(port: int, numbers: Sequence[int]) -> None:
    """Assert that each message is the top hit for its text, by a vector of whichever model embedded it."""
    for number in numbers:
        hit = await search(port, number)
        assert hit.message_id == f"m{number}"
        assert not hit.degraded
        assert hit.similarity is not None
        assert hit.similarity > 0.5


async def long_term(folder: Path, model: str, dimension: int, count: int) -> None:
    """Wait until LanceDB holds `count` vectors of `model`, and none of another model."""
    lance = LanceStore(str(folder / "data" / "lancedb"), model=model, dimension=dimension)

    async def holds() -> bool:
        with suppress(LanceError):  # it may be made anew at this moment
            return await lance.open_existing() is None and await lance.count() == count
        return False

    await wait_until(holds, f"LanceDB holds {count} vectors of {model}", within_s=WITHIN_S)
    await lance.stop()


async def begun(port: int, server: FakeOpenAI) -> None:
    """Start a re-embedding that stalls after its first batch, and write a message while it is stalled."""
    began = await request_json(port, "POST", "/admin/reembed", reembed_body(server))
    await write(port, [200])
    await wait_until_embedded(port, 200)

    assert (began["state"], began["done"], began["total"], began["others"]) == ("running", BATCH, 200, [MODEL])
    assert (await request_rejected_reembed(port, reembed_body(server)))[:2] == (409, "reembedding_running")
    await assert_all_found(port, [0, BATCH - 1, BATCH, 199, 200])
    metrics = await send_request(port, "GET", "/metrics")
    assert metrics is not None
    assert samples(metrics.body.decode())["engram_reembedding_remaining"] == 200 - BATCH


async def resumed(port: int) -> None:
    """Assert that the re-embedding is running again after a kill, with its progress intact."""
    await wait_for_both_models(port)
    now = await get_reembed_status(port)

    assert (now["state"], now["done"], now["total"]) == ("running", BATCH + 1, 201)
    await assert_all_found(port, [0, BATCH - 1, BATCH, 199, 200])


async def test_a_running_node_moves_there_and_back_through_a_kill(tmp_path: Path, free_port: int) -> None:
    server = ServerProcess(tmp_path, free_port)
    async with FakeOpenAI(WIDTH) as openai:
        openai.always = first = Gate(batches=1)
        await asyncio.to_thread(server.start)
        try:
            await write(free_port, range(200))
            await long_term(tmp_path, MODEL, DIMENSION, 200)

            await begun(free_port, openai)
            await long_term(tmp_path, MODEL, DIMENSION, 200)  # it stays with what it has until all is moved
            server.kill()
            first.opened.set()
            openai.always = second = Gate(batches=0)
            await asyncio.to_thread(server.start)
            await resumed(free_port)
            second.opened.set()
            done = await wait_until_reembedded(free_port)
            await write(free_port, [201])
            await wait_until_embedded(free_port, 201)
            await assert_all_found(free_port, [0, BATCH - 1, BATCH, 199, 200, 201])
            await long_term(tmp_path, NEW, WIDTH, 202)

            assert (done["done"], done["total"], done["refused"], done["error"]) == (201, 201, 0, None)

            await request_json(free_port, "POST", "/admin/reembed", {"embedder": "builtin"})
            back = await wait_until_reembedded(free_port)
            await assert_all_found(free_port, [0, 199, 201])
            await long_term(tmp_path, MODEL, DIMENSION, 202)

            assert (back["model"], back["done"], back["total"]) == (MODEL, 202, 202)
            assert not (tmp_path / "data" / "embedder.json").exists()
            assert await asyncio.to_thread(server.stop) == 0
        finally:
            server.kill()


@pytest.mark.node
async def test_after_a_move_the_old_settings_carry_on_and_other_ones_stop_the_start(
    tmp_path: Path, free_port: int
) -> None:
    async with FakeOpenAI(8) as openai:
        server = ServerProcess(tmp_path, free_port)
        await asyncio.to_thread(server.start)
        try:
            await write(free_port, range(3))
            await request_json(free_port, "POST", "/admin/reembed", reembed_body(openai))
            await wait_until_reembedded(free_port)
            assert await asyncio.to_thread(server.stop) == 0

            await asyncio.to_thread(server.start)
            ready = await request_json(free_port, "GET", "/ready")
            await assert_all_found(free_port, [1])
            assert await asyncio.to_thread(server.stop) == 0
        finally:
            server.kill()
        (embedder,) = [each["detail"] for each in ready["dependencies"] if each["name"] == "embedder"]
        assert embedder == f"{NEW}, 8 dimensions"
        assert "memory was moved to another embedder than the settings name" in server.log

        agreed = {"EMBEDDER": "openai", "OPENAI_BASE_URL": openai.url, "EMBEDDING_MODEL": NEW}
        agreeing = ServerProcess(tmp_path, free_port, {**agreed, "EMBEDDING_DIMENSION": "8"})
        await asyncio.to_thread(agreeing.start)
        try:
            await assert_all_found(free_port, [1])
            assert await asyncio.to_thread(agreeing.stop) == 0
        finally:
            agreeing.kill()
        other = ServerProcess(tmp_path, free_port, {**agreed, "EMBEDDING_MODEL": "third", "EMBEDDING_DIMENSION": "8"})
        try:
            with pytest.raises(
                Exception,
                match=r"exit code 2[\s\S]*new-model with 8 dimensions.*openai.*EMBEDDING_MODEL.*`engram reembed`",
            ):
                await asyncio.to_thread(other.start)
        finally:
            other.kill()


async def test_invalid_reembed_target_is_rejected_and_changes_nothing(tmp_path: Path, free_port: int) -> None:
    server = ServerProcess(tmp_path, free_port)
    async with FakeOpenAI(8) as openai:
        await asyncio.to_thread(server.start)
        try:
            await write(free_port, range(3))
            right = reembed_body(openai)

            assert (await request_rejected_reembed(free_port, {"embedder": "word2vec"}))[:2] == (400, "invalid_value")
            assert (await request_rejected_reembed(free_port, {**right, "api_key": "sk-1"}))[:2] == (
                400,
                "invalid_value",
            )
            assert await request_rejected_reembed(free_port, {"embedder": "builtin", "model": "x"}) == (
                400,
                "invalid_value",
                "model is given, but the embedder 'builtin' has one model, in the node",
            )
            assert (
                "base_url here, or OPENAI_API_KEY"
                in (await request_rejected_reembed(free_port, {**right, "base_url": None}))[2]
            )
            assert (
                "dimension must be given"
                in (await request_rejected_reembed(free_port, {**right, "dimension": None}))[2]
            )
            assert (
                "secrets belong in the settings"
                in (await request_rejected_reembed(free_port, {**right, "base_url": "http://me:secret@127.0.0.1:1"}))[2]
            )
            assert await request_rejected_reembed(free_port, {**right, "dimension": 9}) == (
                400,
                "invalid_value",
                "the embedder sends vectors of 8 numbers; the dimension is set to 9",
            )
            assert await request_rejected_reembed(free_port, {**right, "base_url": "http://127.0.0.1:1"}) == (
                503,
                "embedder_unavailable",
                "the embedder cannot be reached",
            )
            assert (await request_rejected_reembed(free_port, {"embedder": "builtin"}))[:2] == (409, "embedder_in_use")

            unchanged = await get_reembed_status(free_port)
            await assert_all_found(free_port, [0, 1, 2])
            assert (unchanged["state"], unchanged["model"], unchanged["done"]) == ("none", MODEL, 3)
            assert not (tmp_path / "data" / "embedder.json").exists()
            assert all("Authorization" not in request.headers for request in openai.requests)
        finally:
            server.kill()


@pytest.mark.node
async def test_configured_api_key_is_sent_only_to_the_configured_server(tmp_path: Path, free_port: int) -> None:
    async with FakeOpenAI(8) as ours, FakeOpenAI(8) as theirs:
        environ = {"EMBEDDER": "builtin", "OPENAI_BASE_URL": ours.url, "OPENAI_API_KEY": "sk-secret"}
        server = ServerProcess(tmp_path, free_port, environ)
        await asyncio.to_thread(server.start)
        try:
            await write(free_port, range(3))
            await request_json(
                free_port, "POST", "/admin/reembed", {"embedder": "openai", "model": "ours", "dimension": 8}
            )
            await wait_until_reembedded(free_port)
            await request_json(free_port, "POST", "/admin/reembed", reembed_body(theirs))
            await wait_until_reembedded(free_port)
        finally:
            server.kill()

        assert {request.headers["Authorization"] for request in ours.requests} == {"Bearer sk-secret"}
        assert theirs.requests
        assert all("Authorization" not in request.headers for request in theirs.requests)
        assert "sk-secret" not in server.log
        assert "sk-secret" not in (tmp_path / "data" / "embedder.json").read_text()


@pytest.mark.node
async def test_every_node_of_a_cluster_searches_by_both_and_the_next_leader_goes_on(tmp_path: Path) -> None:
    async with FakeOpenAI(8) as openai:
        openai.always = gate = Gate(batches=1)
        environ = {"EMBEDDER": "builtin", "OPENAI_BASE_URL": openai.url}
        plan = ClusterOptions(environ=environ)
        async with Cluster.running(tmp_path, plan) as cluster:
            leader = await cluster.find_leader()
            followers = sorted(cluster.ports.keys() - {leader})
            await write(cluster.ports[leader], range(150))

            await request_json(
                cluster.ports[leader],
                "POST",
                "/admin/reembed",
                {"embedder": "openai", "model": NEW, "dimension": 8},
            )
            for node_id in followers:
                await wait_for_both_models(cluster.ports[node_id])
                await assert_all_found(cluster.ports[node_id], [0, BATCH - 1, BATCH, 149])

            await cluster.nodes[leader].kill_now()
            gate.opened.set()
            openai.always = None
            await cluster.find_leader(followers)
            for node_id in followers:
                done = await wait_until_reembedded(cluster.ports[node_id])
                await assert_all_found(cluster.ports[node_id], [0, BATCH - 1, BATCH, 149])
                assert (done["model"], done["done"], done["total"]) == (NEW, 150, 150)


@pytest.mark.node
async def test_a_leader_that_lacks_the_new_embedder_takes_nothing_back(tmp_path: Path) -> None:
    async with FakeOpenAI(8) as openai:
        openai.always = gate = Gate(batches=1)
        plan = ClusterOptions(environ={"EMBEDDER": "builtin"})
        async with Cluster.running(tmp_path, plan) as cluster:
            leader = await cluster.find_leader()
            followers = sorted(cluster.ports.keys() - {leader})
            await write(cluster.ports[leader], range(150))
            await request_json(
                cluster.ports[leader], "POST", "/admin/reembed", reembed_body(openai)
            )  # its address is the leader's

            await cluster.nodes[leader].kill_now()
            gate.opened.set()
            port = cluster.ports[await cluster.find_leader(followers)]
            await write(port, [150])
            hit = await search(port, 149)
            waiting = await request_json(port, "GET", "/sessions/s1/messages/m150")
            refusal = await request_rejected_reembed(port, {"embedder": "builtin"})
            state = await get_reembed_status(port)

            assert (hit.message_id, hit.degraded) == ("m149", True)
            assert waiting["embedding"] == "pending"
            assert refusal[:2] == (503, "not_ready")
            assert (state["model"], state["others"], state["done"], state["total"]) == (MODEL, [NEW], 150 - BATCH, 150)
