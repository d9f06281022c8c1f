"""Three engram nodes on one machine for the benchmarks, with default settings."""

from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from pathlib import Path

from benchmarks.cluster.workload import RunningCluster, Turn, message_id
from benchmarks.measurement.http_connection import HttpResponse, build_request, session_path
from engram.settings import catalog as settings
from tests.cluster.cluster_process import Cluster, ClusterOptions
from tests.cluster.http_requests import get_header, send_request
from tests.cluster.waiting import wait_until

START_S_MAX = 60.0
NOT_FOUND = 404

PLAN = ClusterOptions(heartbeat_ms=settings.HEARTBEAT_MS.default, election_ms=settings.ELECTION_MS.default)


class EngramSystem:
    """The requests to engram."""

    name = "engram"

    @asynccontextmanager
    async def running(self, folder: Path) -> AsyncIterator[RunningCluster]:
        """Run three nodes; entered once each has opened all of its stores.

        Raises:
            UnexpectedResponseError: A node ended, or refused to be part of a cluster.
            WaitTimeoutError: They were not ready in time.
        """
        async with Cluster.running(folder, PLAN) as cluster:
            ports = {node.node_id: node.port for node in cluster.nodes.values()}
            for port in ports.values():
                await _wait_until_stores_open(port)

            async def find_leader() -> int:
                return ports[await cluster.find_leader()]

            yield RunningCluster({node.port: node.pid for node in cluster.nodes.values()}, find_leader)

    def build_write_request(self, session_id: str, number: int, turn: Turn) -> bytes:  # noqa: ARG002
        """Return the request that stores one message."""
        return build_request("POST", session_path(session_id, "/messages"), turn)

    def build_batch_request(self, session_id: str, first: int, turns: Sequence[Turn]) -> bytes:  # noqa: ARG002
        """Return the request that stores all of `turns` or none."""
        return build_request("POST", session_path(session_id, "/messages"), {"messages": turns})

    def build_read_request(self, session_id: str, number: int, *, linearizable: bool) -> bytes:
        """Return the request that reads one message, from the node's local state unless `linearizable`."""
        return _build_get_message(
            session_id, number, "consistency=linearizable" if linearizable else "consistency=local"
        )

    def build_read_own_write_request(self, session_id: str, number: int, acknowledged: HttpResponse) -> bytes:
        """Return the request with which the writer reads its message back; `acknowledged` is the answer to the write."""
        index = get_header(acknowledged, b"engram-index")
        assert index is not None, "every answer has it"
        return _build_get_message(session_id, number, f"min_index={index.decode()}")

    def is_missing(self, response: HttpResponse) -> bool:
        """Return whether `response`, to a read, says that there is no such message."""
        return response.status == NOT_FOUND


async def _wait_until_stores_open(port: int) -> None:
    """Wait until the long-term store, which a node opens after it is ready, is open too."""

    async def is_open() -> bool:
        response = await send_request(port, "GET", "/ready")
        return response is not None and b'"ready":false' not in response.body

    await wait_until(is_open, f"all that the node at {port} stands on is ready", within_s=START_S_MAX, every_s=0.1)


def _build_get_message(session_id: str, number: int, query: str) -> bytes:
    return build_request("GET", session_path(session_id, f"/messages/{message_id(number)}?{query}"))
