"""Drills with disk faults, long outages and membership changes. Each function runs one round and leaves the cluster healthy."""

import signal
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from time import perf_counter

from tests.cluster.context import DrillContext, InjectedFault
from tests.cluster.http_requests import UnexpectedResponseError
from tests.cluster.waiting import WaitTimeoutError, wait_until

ABSENCE_ENTRIES = 100_000
"""Log entries that the stopped follower misses, at scale 1."""
ABSENCE_S_MAX = 1_800.0
NO_QUORUM_WAIT_S = 1.5
"""How long two nodes run alone, one of which must not count towards a quorum. It spans many elections."""

BLOCK_BYTES = 64 * 1024


async def fill_disk(context: DrillContext) -> None:
    """Fill the leader's disk. It must give up leadership, and work again once space is free."""
    leader = await context.find_active_leader()
    node = context.cluster.nodes[leader]
    fault = context.begin_fault(leader)
    with full_file_system(node.data):
        first_write_ms = await context.measure_first_write_ms(fault)
        await context.let_clients_write(1.0)
    if node.exit_code is None:
        await node.kill_now()
    else:
        context.record_measurement("exit code with a full disk", node.exit_code)
    await context.restart_nodes(leader)
    context.end_fault(fault, first_write_ms)


async def wipe_disk(context: DrillContext) -> None:
    """Wipe a follower's disk. It has forgotten what it promised, so it must not count in a quorum until it is re-added."""
    cluster = context.cluster
    leader = await context.find_active_leader()
    wiped, other = context.rng.sample([node_id for node_id in cluster.ports if node_id != leader], 2)
    fault = context.begin_fault(wiped)
    await cluster.nodes[wiped].kill_now()
    await cluster.wipe(wiped)
    await cluster.launch(wiped)
    first_write_ms = await context.measure_first_write_ms(fault)
    await context.let_clients_write(2.0)
    await _expect_no_majority(context, wiped, stopped=other)
    await cluster.post_to_leader("/cluster/change-membership", {"members": sorted({leader, other})})
    await add_voter(context, wiped)
    context.end_fault(fault, first_write_ms)


async def catch_up_by_snapshot(context: DrillContext) -> None:
    """Keep a follower stopped for so many entries that it can only catch up from a snapshot."""
    cluster = context.cluster
    follower = await context.pick_follower()
    fault = context.begin_fault(follower)
    await cluster.nodes[follower].stop_now()
    first_write_ms = await context.measure_first_write_ms(fault)
    target_index = await _fetch_last_applied(context) + round(ABSENCE_ENTRIES * context.scale)

    async def is_far() -> bool:
        return await _fetch_last_applied(context) >= target_index

    before = await _fetch_last_applied(context)
    await wait_until(is_far, f"entry {target_index} is written", within_s=ABSENCE_S_MAX, every_s=0.5)
    context.record_measurement("entries missed", await _fetch_last_applied(context) - before)
    await context.restart_nodes(follower)
    if not await cluster.metric(follower, "engram_snapshot_install_total"):
        raise UnexpectedResponseError(
            f"node {follower} was brought back without a snapshot: it was not away for long enough"
        )
    leader = await cluster.find_leader()
    context.record_measurement("memory of the leader, MB", cluster.nodes[leader].rss_bytes() / 1e6)
    context.record_measurement("memory of the one that came back, MB", cluster.nodes[follower].rss_bytes() / 1e6)
    context.end_fault(fault, first_write_ms)


async def replace_member(context: DrillContext) -> None:
    """Add a node and remove another, alternately a follower and the leader, while clients write."""
    cluster = context.cluster
    leader = await context.find_active_leader()
    newcomer = next((node_id for node_id in cluster.nodes if node_id not in cluster.ports), len(cluster.nodes) + 1)
    if newcomer not in cluster.nodes:
        await cluster.add_node(newcomer)
    removes_leader = len(context.rounds) % 2 == 1
    leaver = leader if removes_leader else context.rng.choice([one for one in cluster.ports if one != leader])
    change = context.begin_fault()
    await cluster.launch(newcomer)
    await add_voter(context, newcomer)
    context.record_measurement("a node is added after s", perf_counter() - change.at_s)
    removal = context.begin_fault(leaver)
    await cluster.post_to_leader("/cluster/change-membership", {"members": sorted(set(cluster.ports) - {leaver})})
    context.record_measurement("a node is removed after s", perf_counter() - removal.at_s)
    first_write_ms = await context.measure_first_write_ms(removal)
    del cluster.ports[leaver]
    await context.let_clients_write(1.0)
    code = await cluster.nodes[leaver].stop_now()
    if code != 0:
        raise UnexpectedResponseError(f"node {leaver}, removed, ended with exit code {code} after SIGTERM")
    await cluster.wipe(leaver)
    context.end_fault(InjectedFault(at_s=change.at_s, victims=removal.victims), first_write_ms)


async def add_voter(context: DrillContext, node_id: int) -> None:
    """Add a node that runs on an empty disk as a voter."""
    cluster = context.cluster
    node = cluster.nodes[node_id]
    await cluster.wait_responding(node_id)
    addresses = {"addr": f"127.0.0.1:{node.announced_port}", "http_addr": f"127.0.0.1:{node.port}"}
    await cluster.post_to_leader("/cluster/add-learner", {"node_id": node_id, **addresses})
    await cluster.post_to_leader("/cluster/change-membership", {"members": sorted({*cluster.ports, node_id})})
    await cluster.wait_caught_up(node_id, await cluster.find_leader())
    cluster.ports[node_id] = node.port


async def _expect_no_majority(context: DrillContext, wiped: int, *, stopped: int) -> None:
    """Pause another node, and check that the leader and the wiped node alone accept no write.

    Raises:
        UnexpectedResponseError: They accept a write.
    """
    await context.cluster.wait_responding(wiped)
    node = context.cluster.nodes[stopped]
    node.signal(signal.SIGSTOP)
    try:
        await context.let_clients_write()  # what is on its way may be accepted still
        alone_s = perf_counter()
        try:
            await context.workload.wait_written(alone_s, excluded_ids=(), within_s=NO_QUORUM_WAIT_S)
        except WaitTimeoutError:
            pass
        else:
            raise UnexpectedResponseError(f"node {wiped} lost its disk, and its vote counts all the same")
    finally:
        node.signal(signal.SIGCONT)
    await context.workload.wait_written(perf_counter(), excluded_ids=(), within_s=60.0)


async def _fetch_last_applied(context: DrillContext) -> int:
    leader = await context.cluster.find_leader()
    status = await context.cluster.status(leader)
    applied: int = 0 if status is None else status["last_applied_index"]
    return applied


@contextmanager
def full_file_system(folder: Path) -> Iterator[Callable[[], None]]:
    """Fill the file system of `folder` for the duration of the context, which gets a function that takes what was freed since."""
    with tempfile.TemporaryFile(dir=folder, buffering=0) as filler:

        def fill() -> None:
            with suppress(OSError):  # there is no room
                while True:
                    filler.write(bytes(BLOCK_BYTES))

        fill()
        yield fill
