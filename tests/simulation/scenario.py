"""The parameters of one run: how unreliable the network, the disks and the clocks are, and which faults can occur.

All of them are drawn from the seed. A run with every kind of fault finds different bugs than a run with a single kind,
so most kinds are left out of any one run.
"""

from dataclasses import dataclass, replace

from engram.log.consensus.config import RaftConfig
from engram.log.consensus.storage import Storage
from engram.log.consensus.types import UNLIMITED
from tests.simulation.seeded_random import SeededRandom

TICK_US = 25_000
ELECTION_TICKS = 12
HEARTBEAT_TICKS = 2

FAULT_NAMES = (
    "crash",
    "crash_many",
    "pause",
    "split",
    "isolate",
    "one_way",
    "bridge",
    "strand",
    "strand",
    "heal",
    "lose_connection",
    "slow_disk",
    "hung_disk",
    "failing_sync",
    "full_disk",
    "clock",
    "transfer",
    "change_members",
    "change_members",
    "joint_change",
    "joint_change",
    "replace_disk",
    "come_back",
    "step_down",
    "rivals",
    "report",
    "snapshot",
    "burst",
)
"""Names of methods of `faults.Nemesis`. A fault that is listed twice occurs twice as often."""

LEADER_FAULT_NAMES = ("leave_stale_tail", "pause_between_reads")
"""Faults after which a leader has been replaced without knowing it. Most mistakes in Raft do harm only then."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Scenario:
    """The parameters of one run. Times are in microseconds of simulated time, probabilities in [0, 1]."""

    moves: int
    """The number of events before the faults stop."""
    size: int
    """The number of initial members."""
    spares: int
    """The number of additional nodes that may become members. There are 3 to 7 nodes in total."""
    starts_on_one_node: bool
    """Whether only one node is bootstrapped and replicates to the others. Otherwise all initial members are bootstrapped."""
    loss: float
    duplication: float
    latency_us: int
    jitter_us: int
    straggling: float
    """The probability that a message arrives seconds late."""
    is_ordered: bool
    """Whether messages on a link keep their order. Otherwise they overtake each other freely."""
    write_us: int
    clock_rate_min: float
    clock_rate_max: float
    fault_interval_us: int
    """The average time between two faults."""
    fault_names: tuple[str, ...]
    is_apply_slow: bool
    """Whether committed entries are applied after a delay. Otherwise they are applied immediately, as the driver does."""
    snapshot_threshold: int
    window_bytes: int
    inflight_messages_max: int
    message_bytes_max: int
    applying_bytes_max: int
    uncommitted_bytes_max: int
    clients: int
    read_share: float
    """The share of requests that are reads."""
    client_timeout_us: int
    """How long a client waits for a response before it tries another node."""
    shortening: float = 0.0
    """The probability that an append arrives with only its first entries, or with none."""
    term_us: int = 0
    """After how long the floor of new terms rises by one; 0: there is none."""

    def build_raft_config(self, node_id: int, storage: Storage, rng: SeededRandom, *, applied: int) -> RaftConfig:
        """Return the configuration of a node's Raft core for this scenario."""
        return RaftConfig(
            id=node_id,
            storage=storage,
            rng=rng,
            election_ticks=ELECTION_TICKS,
            heartbeat_ticks=HEARTBEAT_TICKS,
            applied=applied,
            async_storage_writes=True,
            max_bytes_per_message=self.message_bytes_max,
            max_committed_bytes_per_ready=self.applying_bytes_max,
            max_uncommitted_bytes=self.uncommitted_bytes_max,
            max_inflight_messages=self.inflight_messages_max,
            proposal_forwarding=False,
        )


def draw_scenario(rng: SeededRandom, *, moves: int | None = None) -> Scenario:
    """Return a random scenario with the basic faults, drawn from `rng`."""
    size = rng.pick((1, 2, 3, 3, 3, 4, 4, 5, 5, 6, 7))
    spares = rng.below(8 - size) if size > 1 else 2 + rng.below(3)
    is_fair = rng.chance(0.15)
    return Scenario(
        moves=moves or rng.pick((500, 700, 1000, 1400, 2000, 3000)),
        size=size,
        spares=spares if size + spares >= 3 else 3 - size,
        starts_on_one_node=rng.chance(0.3),
        loss=rng.pick((0.0, 0.0, 0.01, 0.05, 0.2)),
        duplication=rng.pick((0.0, 0.0, 0.02, 0.1)),
        latency_us=rng.pick((300, 1000, 3000, 10_000)),
        jitter_us=rng.pick((200, 2000, 10_000, 40_000)),
        straggling=rng.pick((0.0, 0.0, 0.01, 0.03)),
        is_ordered=rng.chance(0.4),
        write_us=rng.pick((500, 2000, 10_000, 40_000)),
        clock_rate_min=1.0 if is_fair else rng.pick((0.5, 0.8, 1.0)),
        clock_rate_max=1.0 if is_fair else rng.pick((1.0, 1.25, 2.0)),
        fault_interval_us=rng.pick((50_000, 100_000, 200_000, 400_000)),
        fault_names=_draw_fault_names(rng),
        is_apply_slow=rng.chance(0.4),
        snapshot_threshold=rng.pick((3, 10, 30, 1000)),
        window_bytes=rng.pick((1, 2000, 10_000, 1_000_000)),
        inflight_messages_max=rng.pick((1, 2, 4, 64)),
        message_bytes_max=rng.pick((0, 100, 100, 100_000)),
        applying_bytes_max=rng.pick((1, 100, UNLIMITED)),
        uncommitted_bytes_max=rng.pick((200, UNLIMITED, UNLIMITED)),
        clients=rng.between(1, 4),
        read_share=rng.pick((0.1, 0.3, 0.8)),
        client_timeout_us=rng.pick((100_000, 400_000, 1_500_000)),
    )


def add_further_faults(scenario: Scenario, rng: SeededRandom) -> Scenario:
    """Return `scenario` with shortened appends, and with more leaders that are replaced unnoticed.

    A new kind of fault belongs here. One more draw in `draw_scenario` would give each of the basic seeds in `kept_seeds.txt`
    another history than the one that it is kept for.
    """
    fault_names = scenario.fault_names
    for fault_name in LEADER_FAULT_NAMES:
        if rng.chance(0.4):
            fault_names += (fault_name,) * (1 + len(scenario.fault_names) // 3)
    return replace(scenario, fault_names=fault_names, shortening=rng.pick((0.0, 0.1, 0.5)))


def add_term_floor(scenario: Scenario, rng: SeededRandom) -> Scenario:
    """Return `scenario`, often with terms that follow the nodes' clocks. With an `rng` of its own, the others keep their histories."""
    return replace(scenario, term_us=rng.pick((0, 0, 10_000, 1_000_000)))


def _draw_fault_names(rng: SeededRandom) -> tuple[str, ...]:
    share = rng.pick((0.2, 0.4, 0.7, 1.0))
    return tuple(fault_name for fault_name in FAULT_NAMES if rng.chance(share)) or ("crash",)
