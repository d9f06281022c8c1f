"""A released version is replaced by this one, node by node, while clients write; each version leads for a time in between."""

import os

from tests.cluster.asking import AnswerError
from tests.cluster.cluster_process import Plan
from tests.cluster.scene import Scene
from tests.cluster.upgrade_clients import Forgetter, Pioneer, check_left
from tests.cluster.workload import Habits

RELEASED = os.environ.get("UPGRADE_FROM") or "95d9928"
"""The commit that the nodes begin with: 95d9928 or 81004bc. Whatever they wrote, and whoever talks to them, has to work for ever."""
MISSED_SESSIONS = 5
"""More than a leader keeps in memory for a node that is a little late."""

PLAN = Plan(revision=RELEASED)
HABITS = Habits(pause_s=0.05, timeout_s=5.0)
"""Nodes that start take the processors of the others: who asks again too soon only adds to it."""


async def upgrade(scene: Scene) -> None:
    """Upgrade all nodes. The first goes back for a while; the last is away, and gets what the others wrote as a snapshot."""
    cluster, pioneer = scene.cluster, Pioneer()
    first, second, last = scene.rng.sample(sorted(cluster.ports), 3)
    async with Forgetter(cluster.ports, scene.rng) as forgetter:
        await scene.write_on(1.0)
        for node_id, is_older in ((first, False), (first, True), (first, False), (second, False)):
            await _exchange(scene, node_id, is_older=is_older)
            await _lead_in_turn(scene, pioneer)
        await _exchange(scene, last, is_older=True, missed=pioneer)
        await _lead_in_turn(scene, pioneer)
        await _exchange(scene, last, is_older=False)
        await _lead_in_turn(scene, pioneer)
    leader = await cluster.find_leader()
    for node_id in cluster.ports:
        await cluster.wait_caught_up(node_id, leader)
    problems = await check_left(cluster, forgetter, pioneer)
    if problems:
        raise AnswerError("\n".join(problems[:20]))


async def _exchange(scene: Scene, node_id: int, *, is_older: bool, missed: Pioneer | None = None) -> None:
    """Stop a node as an operator does, and start it as one of the versions. What `missed` writes comes as a snapshot."""
    cluster = scene.cluster
    await scene.write_on()
    fault = scene.begin(node_id)
    code = await cluster.nodes[node_id].stop_now()
    if code != 0:
        raise AnswerError(f"node {node_id} ended with exit code {code} after SIGTERM")
    first_write_ms = await scene.first_write(fault)
    (cluster.older.add if is_older else cluster.older.discard)(node_id)
    await scene.write_on()
    if missed is not None:
        for _ in range(MISSED_SESSIONS):
            await missed.write(cluster)
        await cluster.change("/cluster/snapshot", None)
    await scene.bring_back(node_id)
    await cluster.wait_complete(node_id)
    if missed is not None and not await cluster.metric(node_id, "engram_snapshot_install_total"):
        raise AnswerError(f"node {node_id} was brought up to date without a snapshot")
    scene.end(fault, first_write_ms)


async def _lead_in_turn(scene: Scene, pioneer: Pioneer) -> None:
    """Let a node of each version lead for a time."""
    cluster = scene.cluster
    newer = set(cluster.ports) - cluster.older
    for group in (newer, cluster.older, newer):
        if not group:
            continue
        leader = scene.rng.choice(sorted(group))
        fault = scene.begin()
        await cluster.change("/cluster/transfer-leadership", {"node_id": leader})
        first_write_ms = await scene.first_write(fault)
        if leader in newer:
            await pioneer.write(cluster)
            await pioneer.change_documents(cluster)
        await scene.write_on(0.5)
        scene.end(fault, first_write_ms)
