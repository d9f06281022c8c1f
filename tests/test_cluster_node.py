"""Complete nodes in a cluster, each in its own process: behaviour that appears only when several full nodes run together."""

import asyncio
import json
import signal
import subprocess
import sys
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from benchmarks.measurement.http_connection import HttpConnection, HttpResponse, build_request
from engram.api.auth.key_format import generate_key
from tests.cluster.cluster_process import Cluster, ClusterOptions
from tests.cluster.http_requests import get_header, get_json, send_request
from tests.cluster.waiting import wait_until
from tests.data_folder import find_texts
from tests.fake_openai import FakeOpenAI, hangs
from tests.node.test_server import samples
from tests.server_process import find_free_port

pytestmark = pytest.mark.slow


@pytest.fixture
async def openai() -> AsyncIterator[FakeOpenAI]:
    async with FakeOpenAI() as server:
        yield server


async def write(cluster: Cluster, leader_id: int, message_id: str, content: str) -> HttpResponse:
    body = {"id": message_id, "role": "user", "content": content}
    response = await send_request(cluster.ports[leader_id], "POST", "/sessions/s1/messages", body, timeout_s=10)
    assert response is not None
    assert response.status == 204, response.body
    return response


async def metrics(cluster: Cluster, node_id: int) -> dict[str, float]:
    response = await send_request(cluster.ports[node_id], "GET", "/metrics")
    assert response is not None
    return samples(response.body.decode())


async def test_new_leader_resumes_the_embedding_work(tmp_path: Path, openai: FakeOpenAI) -> None:
    settings = {
        "EMBEDDER": "openai",
        "OPENAI_BASE_URL": openai.url,
        "EMBEDDING_MODEL": "test-model",
        "EMBEDDING_DIMENSION": "8",
    }
    plan = ClusterOptions(environ=settings)
    openai.always = hangs
    async with Cluster.running(tmp_path, plan) as cluster:
        old = await cluster.find_leader()
        for number in range(5):
            await write(cluster, old, f"m{number}", f"message {number}")
        await openai.reached.wait()
        await cluster.nodes[old].kill_now()
        openai.always = None
        survivors = sorted(cluster.ports.keys() - {old})
        await cluster.find_leader(survivors)

        for node_id in survivors:

            async def is_done(port: int = cluster.ports[node_id]) -> bool:
                session = await get_json(port, "/sessions/s1")
                return session is not None and session["pending"]["embedding"] == 0

            await wait_until(is_done, f"node {node_id} has all vectors", within_s=30)
        openai.released.set()

        embedded_texts = [text for text in openai.texts if text.startswith("message")]
        assert set(embedded_texts) == {f"message {number}" for number in range(5)}
        response = await send_request(
            cluster.ports[survivors[0]], "POST", "/sessions/s1/search", {"query": "message 3", "top_k": 1}
        )
        assert response is not None
        assert json.loads(response.body)["results"][0]["id"] == "m3"


async def test_follower_metrics_and_reads(tmp_path: Path) -> None:
    async with Cluster.running(tmp_path, ClusterOptions()) as cluster:
        leader = await cluster.find_leader()
        follower = next(node_id for node_id in cluster.ports if node_id != leader)
        index = get_header(await write(cluster, leader, "m1", "tea"), b"engram-index")
        assert index is not None

        seen = await send_request(
            cluster.ports[follower], "GET", f"/sessions/s1/messages/m1?min_index={index.decode()}"
        )
        linearizable = await send_request(cluster.ports[follower], "GET", "/sessions/s1?consistency=linearizable")
        sent = await send_request(
            cluster.ports[follower], "POST", "/sessions/s%201/messages?", {"role": "user", "content": "x"}
        )
        counted = await metrics(cluster, follower)

        assert seen is not None
        assert seen.status == 200
        assert linearizable is not None
        assert linearizable.status == 200
        assert sent is not None
        assert sent.status == 307
        assert get_header(sent, b"location") == b"http://127.0.0.1:%d/sessions/s%%201/messages?" % cluster.ports[leader]
        assert counted["engram_raft_is_leader"] == 0
        assert counted["engram_snapshot_install_total"] == 1
        assert counted["engram_raft_leader_changes_total"] == 0, "the first leader is no change"
        assert (await metrics(cluster, leader))["engram_raft_is_leader"] == 1


async def test_what_is_deleted_is_gone_from_every_nodes_disk(tmp_path: Path) -> None:
    marker = "quincunx"
    async with Cluster.running(tmp_path, ClusterOptions()) as cluster:
        leader = await cluster.find_leader()
        await write(cluster, leader, "m1", f"the word is {marker}")
        await cluster.wait_settled(cluster.ports)
        found = await asyncio.to_thread(find_texts, tmp_path, [marker])
        assert len(found[marker]) >= 3

        response = await send_request(cluster.ports[leader], "DELETE", "/sessions/s1", timeout_s=10)

        async def is_gone() -> bool:
            return not await asyncio.to_thread(find_texts, tmp_path, [marker])

        assert response is not None
        assert response.status == 204
        await wait_until(is_gone, "no file holds what was deleted", within_s=30)


async def test_a_leader_that_stops_hands_over(tmp_path: Path) -> None:
    plan = ClusterOptions(heartbeat_ms=500, election_ms=60_000)  # nobody would notice in time that it is gone
    async with Cluster.running(tmp_path, plan) as cluster:
        leader = await cluster.find_leader()

        assert await cluster.nodes[leader].stop_now() == 0

        survivors = sorted(cluster.ports.keys() - {leader})
        await write(cluster, await cluster.find_leader(survivors), "m1", "tea")


async def test_stopping_node_sends_connection_close_before_disconnecting(tmp_path: Path) -> None:
    async with Cluster.running(tmp_path, ClusterOptions()) as cluster:
        leader = await cluster.find_leader()
        async with HttpConnection.connect(cluster.ports[leader]) as connection:
            response = await connection.send(build_request("GET", "/health"))
            cluster.nodes[leader].signal(signal.SIGTERM)
            while connection.is_open:
                response = await connection.send(build_request("GET", "/health"))

        assert get_header(response, b"connection") == b"close"
        assert await cluster.nodes[leader].wait_ended() == 0


async def test_a_key_is_forwarded_by_a_follower_and_not_judged_by_a_node_without_the_log(tmp_path: Path) -> None:
    async with Cluster.running(tmp_path, ClusterOptions(mode="keys")) as cluster:
        leader_id = await cluster.find_leader()
        follower_id, wiped_id = sorted(cluster.ports.keys() - {leader_id})
        await cluster.nodes[wiped_id].kill_now()
        await cluster.wipe(wiped_id)
        await cluster.launch(wiped_id)
        await cluster.wait_responding(wiped_id)

        async def send(node_id: int, method: str, key: str | None) -> HttpResponse:
            body = {"role": "user", "content": "Hello."} if method == "POST" else None
            response = await send_request(
                cluster.ports[node_id],
                method,
                "/sessions/s1/messages",
                body,
                timeout_s=10,
                headers={"X-API-Key": key or ""},
            )
            assert response is not None
            return response

        forwarded = await send(follower_id, "POST", cluster.access.key)
        without_log = [(await send(wiped_id, method, cluster.access.key)).status for method in ("GET", "POST")]
        unknown = await send(follower_id, "GET", generate_key()[0])

        assert (forwarded.status, without_log, unknown.status) == (204, [503, 503], 401)
        assert get_header(forwarded, b"engram-leader-url") == b"http://127.0.0.1:%d" % cluster.ports[leader_id]


async def test_a_restarted_member_is_ready_only_when_it_has_what_was_acknowledged_meanwhile(tmp_path: Path) -> None:
    """A heartbeat names the leader before the entries have arrived."""
    async with Cluster.running(tmp_path, ClusterOptions(has_network=True)) as cluster:
        leader_id = await cluster.find_leader()
        member_id, other_id = sorted(cluster.ports.keys() - {leader_id})
        await cluster.nodes[member_id].stop_now()
        for number in range(100):
            last_write = await write(cluster, leader_id, f"m{number}", f"{number} " + "tea at noon. " * 300)
        cluster.network.separate(member_id, leader_id, other_id)
        await cluster.launch(member_id)
        await cluster.wait_responding(member_id)
        assert (await cluster.get_json(member_id, "/ready?waiting=true"))["status"] == "waiting"

        cluster.network.heal(reset=True)
        while (ready := await cluster.send(member_id, "GET", "/ready", timeout_s=30)).status != 200:
            pass

        assert int(get_header(ready, b"engram-index")) >= int(get_header(last_write, b"engram-index"))


async def test_a_command_beside_a_follower_writes_although_loopback_does_not_lead_to_the_leader(tmp_path: Path) -> None:
    """As in a container: the advertised ports are published on its host, and closed inside."""
    cluster = Cluster(tmp_path, ClusterOptions(), None)
    try:
        for node_id in (1, 2, 3):
            cluster.ports[node_id] = (await cluster.add_node(node_id)).port
            published = f"127.0.0.1:{find_free_port()}"
            cluster.settings[node_id] = {"ENGRAM_ADVERTISE_ADDR": published, "CLUSTER_HTTP_PEERS": ""}
        for node_id in cluster.nodes:
            await cluster.launch(node_id)
        await cluster.initialize()
        follower_id = min(cluster.ports.keys() - {await cluster.find_leader()})
        environ = cluster.environ(follower_id) | {"ENGRAM_BIND_ADDR": f"0.0.0.0:{cluster.ports[follower_id]}"}
        command = [sys.executable, "-m", "engram", "key", "make", "first", "--rights", "operator"]

        result = await asyncio.to_thread(subprocess.run, command, env=environ, cwd=tmp_path, capture_output=True)
    finally:
        cluster.close()

    assert result.stdout.startswith(b"egk_"), result.stderr
