"""Erasure reaches every node of a cluster, including one that was in the middle of receiving the data."""

import asyncio
import contextlib
import random
import shutil
import signal
import sqlite3
import tempfile
from pathlib import Path
from typing import Any

import pytest

from tests.cluster.cluster_process import Cluster, ClusterOptions, Node
from tests.cluster.http_requests import format_response
from tests.cluster.http_requests import send_request as send_http_request
from tests.cluster.waiting import wait_until
from tests.drills.subjects import MESSAGES, Subject, find_marker_locations

pytestmark = [pytest.mark.timeout(180), pytest.mark.drill]

PLAN = ClusterOptions(environ={"SNAPSHOT_LOG_THRESHOLD": "5"})
FORGOTTEN_S_MAX = 60.0
HISTORY_BYTES = 24 * 1024 * 1024
"""Three times the log that a leader keeps in memory, so a node that lacks all of it gets a snapshot."""
FACT_BYTES = 240 * 1024


async def send_request(cluster: Cluster, node_id: int, method: str, path: str, body: object = None) -> None:
    response = await send_http_request(cluster.ports[node_id], method, path, body, timeout_s=30)
    assert response is not None
    assert response.status < 300, format_response(response)


async def write_subject(cluster: Cluster, leader: int, subject: Subject) -> None:
    """Write a subject's messages and a fact through the leader."""
    session = f"/sessions/{subject.session_id}"
    messages: list[dict[str, Any]] = [subject.message(number) for number in range(MESSAGES)]
    await send_request(cluster, leader, "POST", f"{session}/messages", {"messages": messages})
    await send_request(cluster, leader, "PUT", f"{session}/core-memory", {"fact": f"a fact about {subject.marker}"})


async def wait_for_marker(cluster: Cluster, node_id: int, marker: str, expected: set[str] | None) -> None:
    """Wait until a node has `marker` in exactly the `expected` locations (None: at least the log and the long-term store)."""

    async def is_so() -> bool:
        locations = await asyncio.to_thread(find_marker_locations, cluster.nodes[node_id].data, marker)
        return locations >= {"raft", "lancedb"} if expected is None else locations == expected

    await wait_until(is_so, f"node {node_id} has {marker} in {expected}", within_s=FORGOTTEN_S_MAX, every_s=0.1)


async def test_a_deleted_session_is_in_no_file_of_any_node(tmp_path: Path) -> None:
    doomed, survivor = Subject("doomed", random.Random(5)), Subject("kept", random.Random(6))
    async with Cluster.running(tmp_path, PLAN) as cluster:
        leader = await cluster.find_leader()
        await write_subject(cluster, leader, doomed)
        await write_subject(cluster, leader, survivor)
        for node_id in cluster.ports:
            await wait_for_marker(cluster, node_id, doomed.marker, None)

        await send_request(cluster, leader, "DELETE", f"/sessions/{doomed.session_id}")
        for node_id in cluster.ports:
            await wait_for_marker(cluster, node_id, doomed.marker, set())

        for node_id in cluster.ports:  # LanceDB may erase one session before it has written the other
            await wait_for_marker(cluster, node_id, survivor.marker, None)
        assert all(doomed.marker not in node.log for node in cluster.nodes.values())


def staged_rows(log: Path) -> int:
    """Return the number of staged snapshot rows, not yet installed, in the log of a stopped or paused node."""
    with tempfile.TemporaryDirectory() as scratch:
        copy = shutil.copytree(log, Path(scratch) / "raft")
        with contextlib.closing(sqlite3.connect(copy / "engram.db")) as connection:
            (count,) = connection.execute("SELECT count(*) FROM staged").fetchone()
    return int(count)


async def kill_while_staging(node: Node) -> None:
    """Kill a node that lacks the whole history once it has staged the first snapshot rows. It is paused during each check."""

    async def has_begun() -> bool:
        node.signal(signal.SIGSTOP)
        if await asyncio.to_thread(staged_rows, node.data / "raft"):
            return True
        node.signal(signal.SIGCONT)
        return False

    await wait_until(has_begun, "the snapshot is on its way", within_s=FORGOTTEN_S_MAX)
    await node.kill_now()


async def test_data_deleted_during_a_snapshot_transfer_is_erased_too(tmp_path: Path) -> None:
    doomed = Subject("doomed", random.Random(7))
    async with Cluster.running(tmp_path, PLAN) as cluster:
        leader = await cluster.find_leader()
        follower = next(node_id for node_id in cluster.ports if node_id != leader)
        await cluster.nodes[follower].stop_now()
        await write_subject(cluster, leader, doomed)
        for number in range(HISTORY_BYTES // FACT_BYTES):
            fact = f"{number} " + "much is known " * (FACT_BYTES // 14)
            await send_request(cluster, leader, "PUT", f"/sessions/filler-{number}/core-memory", {"fact": fact})
        await cluster.launch(follower)
        await kill_while_staging(cluster.nodes[follower])

        await send_request(cluster, leader, "DELETE", f"/sessions/{doomed.session_id}")
        assert "raft" in find_marker_locations(cluster.nodes[follower].data, doomed.marker)
        await cluster.launch(follower)
        await cluster.wait_caught_up(follower, leader)

        for node_id in cluster.ports:
            await wait_for_marker(cluster, node_id, doomed.marker, set())
        assert await cluster.metric(follower, "engram_snapshot_install_total") == 1
