"""Liveness checks: once the faults stop, the cluster must recover by itself and then become idle."""

from typing import TYPE_CHECKING

from engram.log.consensus.tracker import ProgressState
from tests.simulation.faults import ELECTION_US
from tests.simulation.invariants import InvariantViolation
from tests.simulation.projections import ProjectionModel, ProjectionStateMachine, check_converged

if TYPE_CHECKING:
    from tests.simulation.node import Node
    from tests.simulation.world import World

ELECTIONS_MAX = 40
"""Election timeouts within which the cluster must be healthy; most runs need three or four."""


def heal_and_check_recovery(world: World) -> None:
    """Stop all faults, and check that the cluster recovers.

    Raises:
        InvariantViolation: The cluster does not recover, or violates an invariant while recovering.
    """
    world.nemesis.stop()
    for client in world.clients:
        client.stop()
    _wait_until_healthy(world)
    before = sum(client.acknowledged for client in world.clients)
    world.clients[0].write_once()
    for _ in range(ELECTIONS_MAX):
        world.run_for(ELECTION_US)
        if sum(client.acknowledged for client in world.clients) > before:
            break
    else:
        raise InvariantViolation("a fresh write is not acknowledged")
    _wait_until_healthy(world)
    _check_idle_traffic(world)
    if isinstance(world.model, ProjectionModel):
        _check_stores(world, world.model)


def _wait_until_healthy(world: World) -> None:
    problem: str | None = "it was not asked"
    for _ in range(ELECTIONS_MAX):
        world.run_for(ELECTION_US)
        problem = _find_health_problem(world)
        if problem is None:
            return
        if world.checker.members.voters_outgoing and not world.checker.members.auto_leave:
            world.nemesis.leave_joint()
    raise InvariantViolation(f"after {ELECTIONS_MAX} election timeouts without any trouble {problem}")


def _find_health_problem(world: World) -> str | None:
    """Return why the cluster is not healthy, or None if it is."""
    leader = world.leader()
    if leader is None:
        return "nobody leads"
    raft = leader.raw.raft
    if raft.tracker.members.is_joint:
        return f"leader {leader.id} is in a joint configuration: {raft.tracker.members}"
    for node_id, progress in raft.tracker.progress.items():
        node = world.nodes[node_id]
        if progress.state is not ProgressState.REPLICATE or progress.match != raft.log.last_index:
            return f"leader {leader.id} believes of node {node_id}, at {raft.log.last_index}: {progress}"
        if not _is_caught_up(node, leader):
            return f"node {node_id} is behind leader {leader.id}"
    return None


def _is_caught_up(node: Node, leader: Node) -> bool:
    if not node.is_up or node.raw.raft.leader_id != leader.id:
        return False
    last_index = leader.raw.raft.log.last_index
    return (
        node.applied_index == leader.applied_index == node.raw.committed == last_index == len(node.disk.rows)
        and node.disk.rows[-1].term == leader.disk.rows[-1].term
        and node.membership.members == leader.membership.members
        and node.membership.address_book == leader.membership.address_book
    )


def _check_idle_traffic(world: World) -> None:
    """Check that an idle cluster sends only heartbeats."""
    leader = world.leader()
    assert leader is not None
    members = sorted(leader.raw.raft.tracker.progress)
    others = len(members) - 1
    _drain_messages(world)
    before = world.network.sent.copy()
    world.run_for(ELECTION_US)
    # Two messages for each heartbeat, 6 or 7 of them at a clock that may be a tenth fast or slow, and answers to nodes
    # that are no members any more and do not know. One of those may wake from a pause just now, and answer all that
    # its socket held: that is not counted.
    after = world.network.sent
    sent, most = sum(after[one] - before[one] for one in members), 2 * 8 * others + 8 * len(world.ids)
    if sent > most:
        raise InvariantViolation(f"{sent} messages in one election timeout of a cluster at rest; heartbeats are {most}")


def _drain_messages(world: World) -> None:
    """Wait until the messages now in flight have arrived.

    A socket may hold messages until the original end of a pause that was cut short, and each of them causes a response.

    Raises:
        InvariantViolation: The messages do not arrive.
    """
    waited_for = world.network.messages_in_flight()
    for _ in range(ELECTIONS_MAX):
        left = {id(message) for message in world.network.messages_in_flight()}
        if not any(id(message) in left for message in waited_for):
            return
        world.run_for(ELECTION_US)
    raise InvariantViolation(f"messages are under way for {ELECTIONS_MAX} election timeouts")


def _check_stores(world: World, model: ProjectionModel) -> None:
    leader = world.leader()
    assert leader is not None
    nodes = [world.nodes[node_id] for node_id in leader.raw.raft.tracker.member_ids()]
    for _ in range(ELECTIONS_MAX):
        machines = [node.machine for node in nodes if isinstance(node.machine, ProjectionStateMachine)]
        for node, machine in zip(nodes, machines, strict=True):
            machine.catch_up(node)
            machine.on_applied(node)
        world.run_for(ELECTION_US)
        if all(machine.is_clean() for machine in machines):
            break
    check_converged(nodes, model)
