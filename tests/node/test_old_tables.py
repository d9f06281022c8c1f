"""Real nodes delete the tables of LanceDB that their cluster has left, and name those of another."""

import asyncio
import subprocess
import sys
from pathlib import Path

import pytest

from tests.cluster.cluster_process import Cluster, ClusterOptions
from tests.cluster.http_requests import send_request
from tests.cluster.waiting import wait_until
from tests.node.test_server import samples
from tests.server_process import ServerProcess, find_free_port, local_node_environ

pytestmark = [pytest.mark.slow, pytest.mark.long]

WITHIN_S = 120.0


def list_tables(location: Path) -> set[str]:
    """Return the tables of messages that have rows."""
    return {table.stem for table in location.glob("memories_*.lance") if any(table.glob("data/*"))}


def run_engram(environ: dict[str, str], *arguments: object) -> str:
    command = [sys.executable, "-m", "engram", *map(str, arguments)]
    done = subprocess.run(command, env={**local_node_environ(), **environ}, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout + done.stderr


async def test_a_replaced_members_table_goes_and_a_restored_node_only_names_the_others(tmp_path: Path) -> None:
    location = tmp_path / "shared"
    environ = {"LANCE_DB_PATH": str(location)}
    async with Cluster.running(
        tmp_path, ClusterOptions(environ={**environ, "ENGRAM_REPLACE_LOST_DISKS": "on"})
    ) as cluster:
        leader_id = await cluster.find_leader()
        await cluster.send(leader_id, "POST", "/sessions/s/messages", {"role": "user", "content": "tea"}, timeout_s=30)

        async def has_tables(other_than: set[str]) -> bool:
            return len(tables := list_tables(location)) == 3 and tables != other_than

        await wait_until(lambda: has_tables(set()), "each member has a table", within_s=WITHIN_S)
        before, lost_id = list_tables(location), leader_id % 3 + 1
        await cluster.wipe(lost_id)
        await cluster.launch(lost_id)
        await wait_until(lambda: has_tables(before), "the lost disk's table has made way", within_s=WITHIN_S)
        after = list_tables(location)
        await asyncio.to_thread(run_engram, {}, "backup", "--url", cluster.nodes[leader_id].url, tmp_path / "a.backup")
    restored = ServerProcess(tmp_path / "restored", find_free_port(), environ)
    await asyncio.to_thread(run_engram, environ, "restore", tmp_path / "a.backup", "--data-dir", restored.data)
    await asyncio.to_thread(restored.start)
    try:

        async def are_named() -> bool:
            response = await send_request(restored.port, "GET", "/ready")
            return response is not None and all(name.encode() in response.body for name in after)

        await wait_until(are_named, "/ready names the original's tables", within_s=WITHIN_S)
        metrics = await send_request(restored.port, "GET", "/metrics")
        online = await asyncio.to_thread(run_engram, {}, "verify", "--url", restored.url)
    finally:
        await asyncio.to_thread(restored.stop)
    offline = await asyncio.to_thread(run_engram, environ, "verify", "--data-dir", restored.data)

    assert len(before & after) == 2
    assert after <= list_tables(location)
    assert all(name in online and name in offline for name in after)
    assert samples(metrics.body.decode())["engram_erasure_wait_seconds"] == 0
