"""A member that lost only its log is replaced like one that lost its whole disk."""

import shutil
from pathlib import Path

import pytest

from tests.cluster.cluster_process import Cluster, ClusterOptions
from tests.cluster.http_requests import send_request
from tests.cluster.waiting import wait_until

pytestmark = [pytest.mark.drill, pytest.mark.timeout(300)]

PATIENT = ClusterOptions(heartbeat_ms=100, election_ms=1000, environ={"ENGRAM_REPLACE_LOST_DISKS": "on"})


async def test_a_member_without_its_log_gets_everything_again(tmp_path: Path) -> None:
    async with Cluster.running(tmp_path, PATIENT) as cluster:
        leader = cluster.nodes[await cluster.find_leader()]
        lost = next(node for node in cluster.nodes.values() if node is not leader)
        message = {"role": "user", "content": "the ferry leaves at noon", "id": "m1"}
        response = await send_request(leader.port, "POST", "/sessions/s1/messages", message)
        assert response is not None
        assert response.status == 204
        await cluster.wait_caught_up(lost.node_id, leader.node_id)

        await lost.stop_now()
        shutil.rmtree(lost.data / "raft")
        await cluster.launch(lost.node_id)

        async def has_all() -> bool:
            response = await send_request(lost.port, "GET", "/sessions/s1/messages/m1")
            return response is not None and response.status == 200 and not list(lost.data.glob("*.of-lost-log"))

        await wait_until(has_all, "the member has the message again", within_s=90)
        assert "they are set aside" in lost.log
