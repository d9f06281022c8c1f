"""Behind one address, a program that never retries loses no write to a restart of the leader."""

import asyncio
from collections import Counter
from itertools import count
from pathlib import Path

import pytest

from tests.cluster.cluster_process import Cluster, ClusterOptions
from tests.cluster.http_requests import send_request

pytestmark = [pytest.mark.drill, pytest.mark.timeout(300)]

HANDOVERS = 8


@pytest.mark.parametrize("frontends", ["0", "2"])
async def test_no_write_is_refused_while_the_leadership_moves(tmp_path: Path, frontends: str) -> None:
    """With a key nothing is redirected, so each node repeats the writes that it has read: as a follower, and as the leader."""
    options = ClusterOptions(mode="keys", heartbeat_ms=100, election_ms=2000, environ={"ENGRAM_FRONTS": frontends})
    statuses, numbers = Counter(), count()
    async with Cluster.running(tmp_path, options) as cluster:
        headers = {"X-API-Key": cluster.access.key}
        await cluster.wait_settled(cluster.nodes)
        writing_ids = set(cluster.nodes)

        async def write(node_id: int) -> None:
            while node_id in writing_ids:
                body = {"role": "user", "content": "I keep bees.", "id": f"m{next(numbers)}"}
                response = await send_request(
                    cluster.nodes[node_id].port, "POST", "/sessions/s1/messages", body, headers=headers, timeout_s=60
                )
                statuses[response and (response.status, response.body)] += 1

        async with asyncio.TaskGroup() as group:
            writers = {node_id: group.create_task(write(node_id)) for node_id in cluster.nodes}
            for _ in range(HANDOVERS):
                await cluster.post_to_leader("/cluster/transfer-leadership", {})
            leader_id = await cluster.find_leader()
            writing_ids.remove(leader_id)  # as an orchestrator takes it out of the service
            await writers[leader_id]
            await cluster.nodes[leader_id].stop_now()
            writing_ids.clear()

        assert set(statuses) == {(204, b"")}, statuses
