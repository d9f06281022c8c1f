"""The container cluster scripts, run against three real nodes that require a key from the start."""

import asyncio
import os
import subprocess
from pathlib import Path

import pytest

from tests.cluster.cluster_process import Cluster, ClusterOptions

SCRIPTS = Path(__file__).parents[2] / "scripts"
KEY = "k" * 40

PASSED = ("election", "replication", "redirect", "linearizable", "metrics", "summary", "knowledge")
"""The criteria that do not require killing containers."""


def run(cluster: Cluster, script: str, **environ: str) -> subprocess.CompletedProcess[str]:
    ports = {f"HTTP_PORT_{node_id}": str(port) for node_id, port in cluster.ports.items()}
    base_environ = {name: value for name, value in os.environ.items() if not name.startswith("ENGRAM_")}
    return subprocess.run(
        ["bash", SCRIPTS / script],
        env={**base_environ, **ports, "COMPOSE": "false", **environ},
        capture_output=True,
        text=True,
        check=False,
    )


@pytest.mark.drill
@pytest.mark.long
@pytest.mark.timeout(400)
async def test_a_cluster_with_a_key_is_formed_and_verified(tmp_path: Path) -> None:
    plan = ClusterOptions(environ={"ENGRAM_OPERATOR_KEY": KEY})
    cluster = Cluster(tmp_path, plan, None)
    try:
        for node_id in (1, 2, 3):
            cluster.ports[node_id] = (await cluster.add_node(node_id)).port
        for node_id in cluster.nodes:
            await cluster.launch(node_id)
        refused = await asyncio.to_thread(run, cluster, "cluster-init.sh")
        formed = await asyncio.to_thread(run, cluster, "cluster-init.sh", ENGRAM_OPERATOR_KEY=KEY)
        verified = await asyncio.to_thread(run, cluster, "cluster-verify.sh", ENGRAM_KEY=KEY, DIGESTS_S="0")
    finally:
        cluster.close()

    assert (refused.returncode, "unauthenticated" in refused.stderr) == (1, True)
    assert formed.returncode == 0, formed.stderr
    passed = [line.split()[1] for line in verified.stdout.splitlines() if line.startswith("PASS ")]
    assert passed[: len(PASSED)] == list(PASSED), verified.stdout
    assert "forget" in passed
    assert KEY not in formed.stdout + formed.stderr + verified.stdout + verified.stderr
