"""Drill: a rolling upgrade from a released version to this one while clients write. Each version leads for a time."""

import os
from contextlib import nullcontext
from time import perf_counter

from tests.cluster.cluster_process import ClusterOptions
from tests.cluster.context import WRITTEN_S_MAX, DrillContext
from tests.cluster.http_requests import UnexpectedResponseError
from tests.cluster.upgrade_chat import ENVIRON, FEW_WRITES, ChatClient
from tests.cluster.upgrade_clients import DeletingClient, EveryFieldClient, check_remaining_data
from tests.cluster.upgrade_learning import LearningClient, UpgradeNoteTaker
from tests.cluster.workload import WorkloadOptions
from tests.golden.releases import LAST_RELEASE

RELEASED_REVISION = os.environ.get("UPGRADE_FROM") or LAST_RELEASE
"""The commit that the nodes initially run: a release from 0.6.0 on."""
MISSED_SESSIONS = 5
"""More than a leader keeps in memory for a slightly lagging node."""

HAS_CHAT = bool(os.environ.get("UPGRADE_CHAT"))
"""Whether the recall model is on, and a user chats."""

PLAN = ClusterOptions(revision=RELEASED_REVISION, environ=ENVIRON if HAS_CHAT else {})
WORKLOAD_OPTIONS = FEW_WRITES if HAS_CHAT else WorkloadOptions(pause_s=0.05, timeout_s=5.0)
"""Starting nodes take CPU time from the others, and clients that retry too soon only add to the load."""


async def upgrade(context: DrillContext) -> None:
    """Upgrade all nodes. The first is rolled back for a while; the last misses writes and catches up from a snapshot."""
    with UpgradeNoteTaker() as model:
        await _upgrade_nodes(context, LearningClient(model))


async def _upgrade_nodes(context: DrillContext, learning_client: LearningClient) -> None:
    cluster = context.cluster
    every_field_client = EveryFieldClient()
    first, second, last = context.rng.sample(sorted(cluster.ports), 3)
    chat_client = ChatClient(context)
    async with (
        chat_client.running() if HAS_CHAT else nullcontext(),
        DeletingClient(cluster.ports, cluster.access, context.rng) as deleting_client,
    ):
        await context.let_clients_write(1.0)
        for node_id in (first, second, last):  # this gives them the model
            await _restart_as_version(context, node_id, learning_client, is_older=True)
        await learning_client.answer_question(cluster, "before")
        for node_id, is_older in ((first, False), (first, True), (first, False), (second, False)):
            await _restart_as_version(context, node_id, learning_client, is_older=is_older)
            await _rotate_leadership(context, every_field_client)
        await _restart_as_version(context, last, learning_client, is_older=True, missed=every_field_client)
        await _rotate_leadership(context, every_field_client)
        await _restart_as_version(context, last, learning_client, is_older=False)
        await _rotate_leadership(context, every_field_client)
    await learning_client.check_learning(cluster)
    leader = await cluster.find_leader()
    for node_id in cluster.ports:
        await cluster.wait_caught_up(node_id, leader)
    problems = await check_remaining_data(cluster, deleting_client, every_field_client)
    if problems:
        raise UnexpectedResponseError("\n".join(problems[:20]))


async def _restart_as_version(
    context: DrillContext,
    node_id: int,
    learning_client: LearningClient,
    *,
    is_older: bool,
    missed: EveryFieldClient | None = None,
) -> None:
    """Stop a node with SIGTERM and start it as the old or new version. The writes of `missed` reach it in a snapshot."""
    cluster = context.cluster
    await context.let_clients_write()
    fault = context.begin_fault(node_id)
    code = await cluster.nodes[node_id].stop_now()
    if code != 0:
        raise UnexpectedResponseError(f"node {node_id} ended with exit code {code} after SIGTERM")
    first_write_ms = await context.measure_first_write_ms(fault)
    (cluster.old_version_ids.add if is_older else cluster.old_version_ids.discard)(node_id)
    cluster.settings[node_id] = learning_client.model.environment
    await context.let_clients_write()
    if missed is not None:
        for _ in range(MISSED_SESSIONS):
            await missed.write(cluster)
        await cluster.post_to_leader("/cluster/snapshot", None)
    await context.restart_nodes(node_id)
    await cluster.wait_complete(node_id)
    if missed is not None and not await cluster.metric(node_id, "engram_snapshot_install_total"):
        raise UnexpectedResponseError(f"node {node_id} was brought up to date without a snapshot")
    context.end_fault(fault, first_write_ms)


async def _rotate_leadership(context: DrillContext, every_field_client: EveryFieldClient) -> None:
    """Let a node of each version lead for a time."""
    cluster = context.cluster
    newer = set(cluster.ports) - cluster.old_version_ids
    for group in (newer, cluster.old_version_ids, newer):
        if not group:
            continue
        leader = context.rng.choice(sorted(group))
        fault = context.begin_fault()
        await cluster.post_to_leader("/cluster/transfer-leadership", {"node_id": leader})
        first_write_ms = await context.measure_first_write_ms(fault)
        if cluster.access.key is not None:  # followers of both versions must forward to this leader
            for node_id in cluster.ports:
                others = set(cluster.ports) - {node_id}
                await context.workload.wait_written(perf_counter(), excluded_ids=others, within_s=WRITTEN_S_MAX)
        if leader in newer:
            await every_field_client.write(cluster)
            await every_field_client.change_documents(cluster)
        await context.let_clients_write(0.5)
        context.end_fault(fault, first_write_ms)
