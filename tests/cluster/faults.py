"""Drills with process and network faults. Each function runs one round and leaves the cluster healthy."""

import signal
from collections.abc import Awaitable, Callable, Iterable, Sequence
from time import perf_counter

from tests.cluster.cluster_process import Cluster
from tests.cluster.context import CALM_S, DrillContext, InjectedFault
from tests.cluster.http_requests import UnexpectedResponseError
from tests.cluster.proxy import Direction
from tests.cluster.waiting import deadline, wait_until

CUT_S = (1.0, 2.0)
STOPPED_S = (0.5, 1.5)
FAULTS_PER_ROUND = (3, 8)
DEPOSED_S_MAX = 20.0
"""The predecessor's leader still reported itself as leader after being isolated for this long."""


async def kill_leader(context: DrillContext) -> None:
    """Kill the leader, as a power cut would, and start it again."""
    leader = await context.find_active_leader()
    node = context.cluster.nodes[leader]
    fault = context.begin_fault(leader)
    node.signal(signal.SIGKILL)
    first_write_ms = await context.measure_first_write_ms(fault)
    await node.wait_ended()
    await context.let_clients_write()
    await context.restart_nodes(leader)
    context.end_fault(fault, first_write_ms)


async def stop_leader(context: DrillContext) -> None:
    """Pause the leader's process: connections stay open but get no response, and on resuming it still believes that it leads."""
    leader = await context.find_active_leader()
    node = context.cluster.nodes[leader]
    fault = context.begin_fault(leader)
    node.signal(signal.SIGSTOP)
    try:
        first_write_ms = await context.measure_first_write_ms(fault)
        await context.let_clients_write(*STOPPED_S)
    finally:
        node.signal(signal.SIGCONT)
    await context.let_clients_write()
    await context.cluster.wait_caught_up(leader, await context.cluster.find_leader())
    context.end_fault(fault, first_write_ms)


async def kill_all(context: DrillContext) -> None:
    """Kill all nodes at the same moment, and start them again."""
    await context.find_active_leader()
    nodes = [context.cluster.nodes[node_id] for node_id in context.cluster.ports]
    fault = context.begin_fault()
    for node in nodes:
        node.signal(signal.SIGKILL)
    for node in nodes:
        await node.wait_ended()
    killed_s = perf_counter()
    await context.restart_nodes(*context.cluster.ports)
    first_write_ms = 1000 * (await context.workload.wait_written(killed_s, excluded_ids=(), within_s=60.0) - fault.at_s)
    await context.let_clients_write()
    context.end_fault(fault, first_write_ms)


async def restart_majority(context: DrillContext) -> None:
    """Cut the power of all nodes, of which one stays away. The others must take every kind of write without it."""
    assert context.every_write is not None, "keys and tenants are among the writes"
    await context.find_active_leader()
    away = context.rng.choice(sorted(context.cluster.ports))
    fault = context.begin_fault(away)
    majority = await restart_all_but(context.cluster, away)
    first_write_ms = await context.measure_first_write_ms(fault)
    await context.every_write.take_every_kind(majority)
    await context.restart_nodes(away)
    context.end_fault(fault, first_write_ms)


async def restart_all_but(cluster: Cluster, away: int) -> list[int]:
    """Kill all members and start all but one; return those, once they are ready."""
    for node_id in cluster.ports:
        cluster.nodes[node_id].signal(signal.SIGKILL)
    for node_id in cluster.ports:
        await cluster.nodes[node_id].wait_ended()
    majority = [node_id for node_id in cluster.ports if node_id != away]
    for node_id in majority:
        await cluster.launch(node_id)
    await cluster.wait_ready(majority)
    return majority


async def restart_one_by_one(context: DrillContext) -> None:
    """Do a rolling restart as in an upgrade, waiting until each node is fully ready. The clients are not notified.

    The costs of stopping and of starting are measured separately, because here a starting node takes CPU time from the others.
    """
    for node_id in sorted(context.cluster.ports):
        leader = await context.find_active_leader()
        fault = InjectedFault(at_s=perf_counter(), victims=(node_id,))
        code = await context.cluster.nodes[node_id].stop_now()
        if code != 0:
            raise UnexpectedResponseError(f"node {node_id} ended with exit code {code} after SIGTERM")
        stopped_s = perf_counter()
        first_write_ms = await context.measure_first_write_ms(fault)
        await context.let_clients_write()
        _record_stop_latency(
            context, "the leader" if node_id == leader else "a follower", fault.at_s, stopped_s, first_write_ms
        )
        started_s = perf_counter()
        await context.restart_nodes(node_id)
        await context.cluster.wait_complete(node_id)
        slowest_s = context.workload.slowest_s(started_s, perf_counter())
        context.record_measurement("slowest write while a node starts, ms", 1000 * slowest_s)
        context.end_fault(fault, first_write_ms)


def _record_stop_latency(
    context: DrillContext, kind: str, at_s: float, stopped_s: float, first_write_ms: float
) -> None:
    """Record the write latency from SIGTERM until the node has exited and another accepts writes, and for as long before."""
    took_s = max(stopped_s - at_s, first_write_ms / 1000)
    slowest_s = context.workload.slowest_s(at_s, at_s + took_s)
    before_s = context.workload.slowest_s(at_s - took_s, at_s)
    context.record_measurement(f"slowest write while {kind} stops, ms", 1000 * slowest_s)
    context.record_measurement(f"slowest write in as long before {kind} stops, ms", 1000 * before_s)
    context.record_measurement(f"{kind} has stopped after ms", 1000 * (stopped_s - at_s))


async def isolate_leader(context: DrillContext) -> None:
    """Partition the leader from all other nodes, in both directions. It must step down."""
    leader = await context.find_active_leader()
    await _partition_and_heal(context, leader, _links_both_ways(context, leader), is_deposed=True)


async def isolate_follower(context: DrillContext) -> None:
    """Partition a follower from all other nodes, in both directions. Neither this nor its return should disrupt the cluster."""
    follower = await context.pick_follower()
    term = await _fetch_term(context)
    await _partition_and_heal(context, follower, _links_both_ways(context, follower), is_deposed=False)
    context.record_measurement("terms that a follower cost", await _fetch_term(context) - term)


async def silence_leader(context: DrillContext) -> None:
    """Block the leader's outgoing traffic; it still receives from the other nodes."""
    leader = await context.find_active_leader()
    await _partition_and_heal(
        context, leader, [(leader, other) for other in _other_node_ids(context, leader)], is_deposed=True
    )


async def deafen_leader(context: DrillContext) -> None:
    """Block the leader's incoming traffic. Its heartbeats still arrive, but must not keep it the leader."""
    leader = await context.find_active_leader()
    await _partition_and_heal(
        context, leader, [(other, leader) for other in _other_node_ids(context, leader)], is_deposed=True
    )


async def inject_random_faults(context: DrillContext) -> None:
    """Inject several overlapping faults into random nodes, possibly a majority, and then undo them all."""
    cluster = context.cluster
    await context.let_clients_write(*CALM_S)
    for _ in range(context.rng.randint(*FAULTS_PER_ROUND)):
        await context.rng.choice(_RANDOM_FAULTS)(context, *context.rng.sample(sorted(cluster.ports), 2))
        await context.let_clients_write(0.05, 1.0)
    mended = context.begin_fault()
    await cluster.undo_faults()
    leader = await cluster.find_leader()
    for node_id in cluster.ports:
        await cluster.wait_caught_up(node_id, leader)
    first_write_ms = await context.measure_first_write_ms(mended)
    await context.let_clients_write()
    context.end_fault(mended, first_write_ms)


async def _kill_or_restart(context: DrillContext, node_id: int, _: int) -> None:
    node = context.cluster.nodes[node_id]
    if node.exit_code is None:
        await node.kill_now()
    else:
        await context.cluster.launch(node_id)


async def _stop(context: DrillContext, node_id: int, _: int) -> None:
    if context.cluster.nodes[node_id].exit_code is None:
        context.cluster.nodes[node_id].signal(signal.SIGSTOP)


async def _continue(context: DrillContext, node_id: int, _: int) -> None:
    if context.cluster.nodes[node_id].exit_code is None:
        context.cluster.nodes[node_id].signal(signal.SIGCONT)


async def _silence(context: DrillContext, sender: int, receiver: int) -> None:
    context.cluster.network.cut(sender, receiver)


async def _separate(context: DrillContext, one: int, other: int) -> None:
    context.cluster.network.separate(one, other)


async def _heal(context: DrillContext, _: int, __: int) -> None:
    context.cluster.network.heal(reset=context.rng.random() < 0.5)


_RANDOM_FAULTS: Sequence[Callable[[DrillContext, int, int], Awaitable[None]]] = (
    _kill_or_restart,
    _kill_or_restart,
    _stop,
    _continue,
    _silence,
    _separate,
    _heal,
)


async def _partition_and_heal(
    context: DrillContext, victim: int, directions: Iterable[Direction], *, is_deposed: bool
) -> None:
    network = context.cluster.network
    fault = context.begin_fault(victim)
    for sender, receiver in directions:
        network.cut(sender, receiver)
    first_write_ms = await context.measure_first_write_ms(fault)
    if is_deposed:
        await wait_until(lambda: _has_stepped_down(context, victim), "the leader steps down", within_s=DEPOSED_S_MAX)
        context.record_measurement("the old leader steps down after ms", 1000 * (perf_counter() - fault.at_s))
    await context.let_clients_write(*CUT_S)
    healed_s = perf_counter()
    network.heal(reset=context.rng.random() < 0.5)
    await context.let_clients_write()
    leader = await context.cluster.find_leader()
    await context.cluster.wait_caught_up(victim, leader)
    context.record_measurement("caught up after the cut after s", perf_counter() - healed_s)
    context.end_fault(fault, first_write_ms)


async def _has_stepped_down(context: DrillContext, node_id: int) -> bool:
    status = await context.cluster.status(node_id)
    return status is not None and status["role"] != "Leader"


async def _fetch_term(context: DrillContext) -> int:
    async with deadline("the leader reports its term", within_s=60.0):
        while (status := await context.cluster.status(await context.cluster.find_leader())) is None:
            await context.let_clients_write()
    term: int = status["term"]
    return term


def _other_node_ids(context: DrillContext, node_id: int) -> list[int]:
    return [other for other in context.cluster.ports if other != node_id]


def _links_both_ways(context: DrillContext, node_id: int) -> list[Direction]:
    others = _other_node_ids(context, node_id)
    return [(node_id, other) for other in others] + [(other, node_id) for other in others]
