"""A member's disk is set back to a copy, on real nodes: the member with the lost writes stops, and its advice brings them back."""

import asyncio
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.cluster.cluster_process import Cluster, ClusterOptions
from tests.cluster.waiting import wait_until

pytestmark = [pytest.mark.drill, pytest.mark.timeout(300)]

SETTINGS = {"ENGRAM_REPLACE_LOST_DISKS": "on", "SNAPSHOT_LOG_THRESHOLD": "5"}


async def write(cluster: Cluster, node_ids: list[int], message_ids: list[str]) -> None:
    pending = [{"role": "user", "content": "I keep bees.", "id": message_id} for message_id in message_ids]

    async def is_written() -> bool:
        response = await cluster.send(await cluster.find_leader(node_ids), "POST", "/sessions/s1/messages", pending[0])
        return response is not None and response.status == 204

    while pending:
        await wait_until(is_written, "a write is acknowledged", within_s=60)
        del pending[0]


async def read(cluster: Cluster, node_id: int) -> set[str]:
    page = await cluster.get_json(node_id, "/sessions/s1/messages?limit=200&consistency=linearizable")
    return {message["id"] for message in (page or {}).get("messages", ())}


async def run_command(*arguments: object, environ: dict[str, str]) -> None:
    command = [sys.executable, "-m", "engram", *map(str, arguments)]
    done = await asyncio.to_thread(subprocess.run, command, env=environ, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr


@pytest.mark.parametrize("later_count", [1, pytest.param(30, marks=pytest.mark.long)])
async def test_the_member_with_the_only_copy_stops_and_its_writes_are_recovered(
    tmp_path: Path, later_count: int
) -> None:
    lost_ids, later_ids = [f"lost-{n}" for n in range(10)], [f"later-{n}" for n in range(later_count)]
    async with Cluster.running(
        tmp_path, ClusterOptions(heartbeat_ms=100, election_ms=1000, environ=SETTINGS)
    ) as cluster:
        keeper = cluster.nodes[await cluster.find_leader()]
        away, set_back = (node for node in cluster.nodes.values() if node is not keeper)
        await write(cluster, list(cluster.nodes), ["first"])
        await cluster.wait_settled(cluster.nodes)
        await away.stop_now()
        await set_back.stop_now()
        await asyncio.to_thread(shutil.copytree, set_back.data, tmp_path / "snapshot")
        await cluster.launch(set_back.node_id)
        await write(cluster, [keeper.node_id, set_back.node_id], lost_ids)
        await cluster.wait_settled([keeper.node_id, set_back.node_id])
        await keeper.kill_now()
        await set_back.kill_now()
        await cluster.wipe(set_back.node_id)
        await asyncio.to_thread(shutil.copytree, tmp_path / "snapshot", set_back.data)
        await cluster.launch(away.node_id)
        await cluster.launch(set_back.node_id)
        await write(cluster, [away.node_id, set_back.node_id], later_ids)

        await cluster.launch(keeper.node_id)

        assert await keeper.wait_ended(60) == 2
        assert "it may hold the only copy" in keeper.log
        environ, export = cluster.environ(keeper.node_id), tmp_path / "lost.jsonl"
        await run_command("export", export, "--data-dir", keeper.data, environ=environ)
        await run_command("import", export, "--url", f"http://127.0.0.1:{away.port}", environ=environ)
        await cluster.wipe(keeper.node_id)
        await cluster.launch(keeper.node_id)

        async def has_all() -> bool:
            return await read(cluster, keeper.node_id) == {"first", *lost_ids, *later_ids}

        await wait_until(has_all, "the replaced member has both histories", within_s=90)
