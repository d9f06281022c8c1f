"""Key revocation on real nodes: once it is acknowledged, no node accepts the key, whichever leads and whatever was in flight."""

import asyncio
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import aiohttp
import pytest

from tests.cluster.cluster_process import Cluster, ClusterOptions
from tests.cluster.waiting import pause

ENDED_S = 30
"""Time allowed for a stream to close; it takes a second on an idle machine."""


class Client:
    """Sends requests to any node, with any key."""

    def __init__(self, http: aiohttp.ClientSession, cluster: Cluster) -> None:
        self._http = http
        self._cluster = cluster

    def request(self, node_id: int, method: str, path: str, key: str, **more: Any) -> Any:
        headers = {"Authorization": f"Bearer {key}", **more.pop("headers", {})}
        url = f"http://127.0.0.1:{self._cluster.ports[node_id]}{path}"
        return self._http.request(method, url, headers=headers, **more)

    async def create_key(self, node_id: int, by: str, *rights: str) -> Mapping[str, str]:
        async with self.request(node_id, "POST", "/keys", by, json={"name": "a test", "rights": rights}) as response:
            assert response.status == 200, await response.text()
            created_key: Mapping[str, str] = await response.json()
            return created_key

    async def write_until_refused(self, node_id: int, key: str, revoked: asyncio.Event) -> int:
        """Write through a node until refused; return the acknowledged count. No write sent after `revoked` is set may succeed."""
        acknowledged = 0
        while True:
            is_late = revoked.is_set()
            message = {"role": "user", "content": "hello"}
            async with self.request(node_id, "POST", f"/sessions/of-{node_id}/messages", key, json=message) as response:
                if response.status == 401:
                    return acknowledged
                assert not (is_late and response.status == 204), (
                    f"node {node_id} took a write with a key that is revoked"
                )
                acknowledged += response.status == 204
            await pause(0.01)

    async def read_to_the_end(self, node_id: int, key: str, begun: asyncio.Event) -> None:
        headers = {"Accept": "text/event-stream"}
        async with self.request(node_id, "GET", "/events", key, headers=headers) as stream:
            assert stream.status == 200
            begun.set()
            async for _ in stream.content.iter_any():
                pass


async def revoke_amid_writes(client: Client, cluster: Cluster, operator: str, *, moves: bool) -> None:
    leader_id = await cluster.find_leader()
    key = await client.create_key(leader_id, operator, "read", "write")
    revoked, begun = asyncio.Event(), {node_id: asyncio.Event() for node_id in cluster.ports}
    async with asyncio.TaskGroup() as group:
        writers = [group.create_task(client.write_until_refused(each, key["key"], revoked)) for each in cluster.ports]
        streams = [group.create_task(client.read_to_the_end(each, key["key"], begun[each])) for each in cluster.ports]
        for each in begun.values():
            await each.wait()
        if moves:
            await cluster.post_to_leader("/cluster/transfer-leadership", {})
        status = 0
        while status != 204:
            async with client.request(leader_id, "DELETE", f"/keys/{key['id']}", operator) as response:
                status = response.status
                assert status in {204, 503, 504}, await response.text()
        revoked.set()
        for node_id in cluster.ports:
            async with client.request(node_id, "GET", "/sessions", key["key"]) as response:
                assert response.status == 401
        async with asyncio.timeout(ENDED_S):
            await asyncio.wait(streams)
    assert sum(writer.result() for writer in writers) > 0


@pytest.mark.drill
@pytest.mark.timeout(300)
async def test_once_a_revocation_is_acknowledged_no_node_serves_the_key(tmp_path: Path) -> None:
    # The cluster's own commands go on without a key; who has one is held to it.
    plan = ClusterOptions(heartbeat_ms=50, election_ms=300, has_network=True, environ={"ENGRAM_AUTH": "optional"})
    async with Cluster.running(tmp_path, plan) as cluster, aiohttp.ClientSession() as http:
        client = Client(http, cluster)
        operator = (await client.create_key(await cluster.find_leader(), "", "operator"))["key"]
        for moves in (False, True):
            await revoke_amid_writes(client, cluster, operator, moves=moves)
        await revoke_beside_one_that_is_away(client, cluster, operator)


async def revoke_beside_one_that_is_away(client: Client, cluster: Cluster, operator: str) -> None:
    leader_id = await cluster.find_leader()
    away = next(node_id for node_id in cluster.ports if node_id != leader_id)
    key = await client.create_key(leader_id, operator, "read")
    cluster.network.separate(away, *cluster.ports.keys() - {away})
    async with client.request(leader_id, "DELETE", f"/keys/{key['id']}", operator) as response:
        problem = await response.json()
    assert problem["code"] == "revocation_pending"
    assert f"node {away} has not confirmed" in problem["detail"]

    cluster.network.heal(reset=True)
    status = 0
    while status != 204:
        leader_id = await cluster.find_leader()
        async with client.request(leader_id, "DELETE", f"/keys/{key['id']}", operator) as response:
            status = response.status
    async with client.request(away, "GET", "/sessions", key["key"]) as response:
        assert response.status == 401
