"""Grow one node to three, and recover from the last surviving node, as an operator would, with real processes."""

import asyncio
import os
import sys
from pathlib import Path

import pytest

from tests.cluster.cluster_process import Cluster, ClusterOptions
from tests.cluster.http_requests import format_response, get_json, send_request
from tests.cluster.waiting import wait_until
from tests.server_process import ServerProcess, find_free_port

pytestmark = [pytest.mark.node, pytest.mark.timeout(480), pytest.mark.long]


async def add_message(port: int, message_id: str) -> None:
    message = {"id": message_id, "role": "user", "content": f"message {message_id}"}
    response = await send_request(port, "POST", "/sessions/s1/messages", message, timeout_s=10)
    assert response is not None
    assert response.status == 204, format_response(response)


async def message_ids(port: int) -> list[str]:
    page = await get_json(port, "/sessions/s1/messages")
    return [] if page is None else [message["id"] for message in page["messages"]]


async def run_command(cluster: Cluster, node_id: int, *arguments: str) -> str:
    """Run an engram command with a node's settings; return its standard error."""
    node = cluster.nodes[node_id]
    environ = {
        **{name: os.environ[name] for name in ("PATH", "HOME") if name in os.environ},
        "PYTHONPATH": str(Path(__file__).parents[1]),
        "ENGRAM_BIND_ADDR": f"127.0.0.1:{node.port}",
        "ENGRAM_DATA_DIR": str(node.data),
        **cluster.environ(node_id),
    }
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-m", "engram", *arguments, env=environ, stderr=asyncio.subprocess.PIPE, cwd=node.data.parent
    )
    _, output = await process.communicate()
    assert process.returncode == 0, output.decode()
    return output.decode()


async def test_one_node_becomes_three_loses_two_and_becomes_three_again(tmp_path: Path) -> None:
    with ServerProcess(tmp_path / "node-1", find_free_port()) as alone:
        for number in range(5):
            await add_message(alone.port, f"alone-{number}")
        alone.stop()

    async with Cluster.running(tmp_path, ClusterOptions()) as cluster:
        await add_message(cluster.ports[await cluster.find_leader()], "together")
        await cluster.wait_settled(cluster.ports)
        written = await message_ids(cluster.ports[3])
        assert len(written) == 6

        for node_id in (1, 2):
            await cluster.nodes[node_id].kill_now()
            await cluster.wipe(node_id)
            await cluster.launch(node_id)
            await cluster.wait_responding(node_id)

        async def knows_who_misses_it() -> bool:
            status = await cluster.status(1)
            return status is not None and "with another disk" in (status["trouble"] or "")

        await wait_until(knows_who_misses_it, "node 1 knows that it is missed", within_s=30)
        refused = await send_request(cluster.ports[1], "POST", "/cluster/init", timeout_s=20)
        assert refused is not None
        assert refused.status == 409, format_response(refused)

        await cluster.nodes[3].stop_now()
        output = await run_command(cluster, 3, "cluster", "recover", "--others-are-lost")
        assert "to bring back node 1: move its data folder away" in output
        await cluster.launch(3)
        await cluster.wait_ready([3])
        await add_message(cluster.ports[3], "again")
        for node_id in (1, 2):
            address = f"127.0.0.1:{cluster.nodes[node_id].raft_port}"
            await run_command(cluster, 3, "cluster", "add", str(node_id), address)
        await cluster.wait_ready(cluster.ports)
        await cluster.wait_settled(cluster.ports)

        for port in cluster.ports.values():
            assert await message_ids(port) == [*written, "again"]


async def test_nodes_that_all_come_back_elsewhere_serve_again(tmp_path: Path) -> None:
    async with Cluster.running(tmp_path, ClusterOptions()) as cluster:
        await add_message(cluster.ports[await cluster.find_leader()], "before")
        await cluster.stop_all()
        for node in cluster.nodes.values():
            node.raft_port = node.announced_port = find_free_port()

        for node_id in cluster.nodes:
            await cluster.launch(node_id)
        await cluster.wait_ready(cluster.nodes)

        await add_message(cluster.ports[await cluster.find_leader()], "after")
