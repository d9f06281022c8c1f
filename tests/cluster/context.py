"""The context of a drill: the cluster, its clients, and the timing of faults as the clients see them."""

import random
from collections.abc import Collection
from contextlib import suppress
from dataclasses import dataclass, field
from time import perf_counter

import msgspec

from tests.cluster.ageing_data import AgeingData
from tests.cluster.cluster_process import Cluster
from tests.cluster.every_write import EveryWrite
from tests.cluster.waiting import WaitTimeoutError, deadline, pause
from tests.cluster.workload import Workload

WRITTEN_S_MAX = 60.0
ACTIVE_LEADER_S_MAX = 30.0
LEADS_S_MAX = 2.0
"""A leader that accepts no write for this long is considered deposed."""
CALM_S = (0.3, 0.8)
"""Range of the write time before a fault. It is random, so that faults hit any phase of the nodes' periodic work."""

AFTER_S = 0.3
"""Write time after a fault, so that all clients notice it."""


class RoundResult(msgspec.Struct, kw_only=True):
    """The effect of one fault on the clients, in milliseconds."""

    first_write_ms: float
    """Time from the fault to the first write accepted by an unaffected node."""
    gap_ms: float
    """The longest time without any accepted write, from the fault to the end of the round."""
    slowest_write_ms: float
    """The longest that a client had to wait for one write, all its attempts together."""


@dataclass(frozen=True, slots=True, kw_only=True)
class InjectedFault:
    """When a fault was injected, and into which nodes."""

    at_s: float
    victims: Collection[int]


@dataclass
class DrillContext:
    """The state of a running drill."""

    cluster: Cluster
    workload: Workload
    rng: random.Random
    every_write: EveryWrite | None = None
    """None in a cluster without keys."""
    scale: float = 1.0
    """Factor applied to the long-running parts; 1 in a full run."""
    ageing_data: AgeingData | None = None
    """None unless the drill lets data expire."""
    fault_rng: random.Random = field(default_factory=random.Random)
    """The clients draw from `rng`, too, as timing has it. This one gives the same sequence in every run of a seed."""
    rounds: list[RoundResult] = field(default_factory=list)
    notes: dict[str, list[float]] = field(default_factory=dict)
    """Additional measurements, by description."""

    async def let_clients_write(self, low_s: float = AFTER_S, high_s: float | None = None) -> None:
        """Let the clients write for a random time between `low_s` and `high_s`."""
        await pause(self.rng.uniform(low_s, high_s or low_s))

    async def find_active_leader(self) -> int:
        """Let the clients write for a while, then return the leader as soon as it has accepted another write."""
        await self.let_clients_write(*CALM_S)
        async with deadline("a leader stays long enough to accept a write", within_s=ACTIVE_LEADER_S_MAX):
            while True:  # between the nodes' answers and ours there may have been an election
                leader = await self.cluster.find_leader()
                others = set(self.cluster.ports) - {leader}
                with suppress(WaitTimeoutError):
                    await self.workload.wait_written(perf_counter(), excluded_ids=others, within_s=LEADS_S_MAX)
                    return leader

    async def pick_follower(self) -> int:
        """Let the clients write for a while, then return a random follower."""
        leader = await self.find_active_leader()
        return self.rng.choice([node_id for node_id in self.cluster.ports if node_id != leader])

    def begin_fault(self, *victims: int) -> InjectedFault:
        """Record that these nodes fail now. Call this immediately before injecting the fault."""
        self.workload.avoid_nodes(victims)
        return InjectedFault(at_s=perf_counter(), victims=victims)

    async def measure_first_write_ms(self, fault: InjectedFault) -> float:
        """Wait until a write is accepted by a node that did not fail; return the milliseconds from the fault."""
        try:
            first_s = await self.workload.wait_written(fault.at_s, excluded_ids=fault.victims, within_s=WRITTEN_S_MAX)
        except WaitTimeoutError as error:
            raise WaitTimeoutError(
                f"{error} after nodes {fault.victims} failed ({await self.cluster.describe()})"
            ) from None
        return 1000 * (first_s - fault.at_s)

    def end_fault(self, fault: InjectedFault, first_write_ms: float) -> None:
        """Record the fault's effect on the clients as a `RoundResult`."""
        now_s = perf_counter()
        self.workload.avoid_nodes(())
        self.rounds.append(
            RoundResult(
                first_write_ms=round(first_write_ms, 1),
                gap_ms=round(1000 * self.workload.longest_gap_s(fault.at_s, now_s), 1),
                slowest_write_ms=round(1000 * self.workload.slowest_s(fault.at_s, now_s), 1),
            )
        )

    def record_measurement(self, what: str, value: float) -> None:
        """Record an additional measurement."""
        self.notes.setdefault(what, []).append(round(value, 1))

    async def restart_nodes(self, *node_ids: int) -> None:
        """Start stopped nodes, wait until they have caught up, and record how long that took."""
        started_s = perf_counter()
        for node_id in node_ids:
            await self.cluster.launch(node_id)
        leader = await self.cluster.find_leader()
        for node_id in node_ids:
            await self.cluster.wait_caught_up(node_id, leader)
        self.record_measurement("back and caught up after s", perf_counter() - started_s)
