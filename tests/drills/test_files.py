"""Files under faults: erasure from every file of every node, a kill during an upload, and the largest file in a busy cluster."""

import asyncio
import io
import random
from collections.abc import AsyncIterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import aiohttp
import pytest

from engram.limits import FILE_TEXT_BYTES_MAX
from tests.cluster.cluster_process import Cluster, ClusterOptions
from tests.cluster.waiting import wait_until
from tests.drills.subjects import find_marker_locations
from tests.drills.test_forgetting_cluster import wait_for_marker
from tests.server_process import ServerProcess

pytestmark = [pytest.mark.timeout(300), pytest.mark.drill]

NAME, OLD, NEW, OWNED, KEPT = (f"{random.Random(seed).getrandbits(128):032x}" for seed in range(5))
KILLS = 5


@pytest.fixture
async def http() -> AsyncIterator[aiohttp.ClientSession]:
    async with aiohttp.ClientSession(raise_for_status=True, connector=aiohttp.TCPConnector(force_close=True)) as client:
        yield client


def build_text(marker: str, size_bytes: int) -> str:
    lines = (f"Line {number} of the handbook says {marker}, and nothing else.\n" for number in range(size_bytes // 60))
    return "".join(lines)[:size_bytes]


async def send(http: aiohttp.ClientSession, method: str, port: int, path: str, text: str | None = None) -> Any:
    data = None if text is None else io.BytesIO(text.encode())
    async with http.request(method, f"http://127.0.0.1:{port}{path}", data=data) as response:
        return await response.json() if response.status == 200 else None


async def test_forgotten_files_are_in_no_file_of_any_node(tmp_path: Path, http: aiohttp.ClientSession) -> None:
    async with Cluster.running(tmp_path, ClusterOptions()) as cluster:
        port = cluster.ports[await cluster.find_leader()]
        for name, user, marker, size_bytes in (
            (NAME, "ann", OLD, 400_000), (NAME, "ann", NEW, 1_000), ("kept", "ann", KEPT, 1_000), ("a", "bob", OWNED, 200_000),
        ):  # fmt: skip
            stored = await send(http, "PUT", port, f"/files/{name}?user_id={user}", build_text(marker, size_bytes))
        for node_id, node_port in cluster.ports.items():
            path = f"/context?user_id=ann&query={NEW}&min_index={stored['index']}"
            assert NEW in (await send(http, "GET", node_port, path))["context"]
            assert "raft" in await asyncio.to_thread(find_marker_locations, cluster.nodes[node_id].data, OLD)

        await send(http, "DELETE", port, f"/files/{NAME}?user_id=ann")
        await send(http, "DELETE", port, "/users/bob")

        for node_id, node_port in cluster.ports.items():
            for marker in (NAME, OLD, NEW, OWNED):
                await wait_for_marker(cluster, node_id, marker, set())
            context = (await send(http, "GET", node_port, "/context?user_id=ann&query=handbook&files=always"))[
                "context"
            ]
            assert (KEPT in context, NEW in context) == (True, False)


async def test_a_killed_node_has_the_old_version_or_the_new_one(
    tmp_path: Path, free_port: int, http: aiohttp.ClientSession
) -> None:
    path, chance, loop = "/files/handbook.txt?user_id=ann", random.Random(1), asyncio.get_running_loop()
    server = ServerProcess(tmp_path, free_port)
    await asyncio.to_thread(server.start)
    try:
        old, began_s = build_text(OLD, 1_000_000), loop.time()
        await send(http, "PUT", free_port, path, old)
        upload_s = loop.time() - began_s
        for number in range(KILLS):
            new = build_text(f"{NEW}{number}", chance.randrange(100_000, 2_000_000))
            upload = asyncio.ensure_future(send(http, "PUT", free_port, path, new))  # noqa: TID251 - awaited below
            await asyncio.wait([upload], timeout=upload_s * 3 ** (number + 1 - KILLS) / 2)  # most of it is indexing
            await asyncio.to_thread(server.kill)
            allowed = {old, new}
            with suppress(aiohttp.ClientError):
                await upload
                allowed = {new}
            await asyncio.to_thread(server.start)

            old = (await send(http, "GET", free_port, path))["text"]
            assert old in allowed
    finally:
        await asyncio.to_thread(server.end)


async def test_the_largest_file_replicates_under_load_without_an_election(
    tmp_path: Path, http: aiohttp.ClientSession
) -> None:
    text, write_counts = build_text(KEPT, FILE_TEXT_BYTES_MAX), [0] * 4
    async with Cluster.running(tmp_path, ClusterOptions()) as cluster:
        leader = await cluster.find_leader()
        port, term = cluster.ports[leader], (await cluster.status(leader))["term"]

        async def write_messages(writer: int) -> None:
            while True:
                url = f"http://127.0.0.1:{port}/sessions/s{writer}/messages"
                async with http.post(url, json={"role": "user", "content": f"message {write_counts[writer]}"}):
                    write_counts[writer] += 1

        async def is_busy() -> bool:
            return min(write_counts) >= 20

        async with asyncio.TaskGroup() as tasks:
            writers = [tasks.create_task(write_messages(writer)) for writer in range(len(write_counts))]
            await wait_until(is_busy, "the load has begun", within_s=60)
            stored = await send(http, "PUT", port, "/files/handbook.txt?agent_id=bot", text)
            path = f"/files/handbook.txt?agent_id=bot&min_index={stored['index']}"
            copies = [(await send(http, "GET", node_port, path))["text"] for node_port in cluster.ports.values()]
            for writer in writers:
                writer.cancel()

        assert stored["text_bytes"] == FILE_TEXT_BYTES_MAX
        assert all(copy == text for copy in copies)
        assert [(await cluster.status(node_id))["term"] for node_id in cluster.ports] == [term] * 3
