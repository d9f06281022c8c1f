"""The drill of two faults at once. The seed draws both, and whether they hit the leader, a follower, or the same member.

Afterwards the drill does what an operator would: it undoes the faults, and follows the message of a member that refuses to start.
"""

import asyncio
import random
import shutil
import signal
import sys
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import AsyncExitStack, suppress
from functools import partial
from pathlib import Path
from time import perf_counter
from typing import NamedTuple

from engram.errors import unwrap_exception_group
from tests.cluster import ageing_data, losses
from tests.cluster.cluster_process import SETTLE_S_MAX, Cluster, ClusterOptions, Node
from tests.cluster.context import DrillContext
from tests.cluster.http_requests import UnexpectedResponseError
from tests.cluster.waiting import WaitTimeoutError, pause, wait_until
from tests.cluster.workload import WorkloadOptions

PLAN = ClusterOptions(
    has_network=True,
    has_own_clocks=True,
    disk_bytes=128 * 1024 * 1024,
    environ={"ENGRAM_DISK_RESERVE_MB": "16", "ENGRAM_REPLACE_LOST_DISKS": "on", **ageing_data.SETTINGS},
)
WORKLOAD_OPTIONS = WorkloadOptions(
    writers=2, pause_s=0.1, retry_s=0.05, timeout_s=2.0, retried_statuses=(503, 504, 507)
)

BETWEEN_S = (0.0, 2.0)
TOGETHER_S = (3.0, 6.0)
"""Long enough for an election, after which the new leader at once looks for expired data."""

REFILL_S = 0.1
REPLACEMENT_S_MAX = 15.0
"""After two members have lost their logs, a cluster that accepts no write for this long has lost its majority."""

LOG = "raft/engram.db"
EMPTY_FOLDER_ADVICE = "move this data folder away and start with an empty one"
REFUSAL_EXIT_CODE = 2


class Target(NamedTuple):
    """What a fault is given. What it pushes onto `undoing` runs at the end of the faults."""

    cluster: Cluster
    node: Node
    rng: random.Random
    undoing: AsyncExitStack


class Fault(NamedTuple):
    """A fault of one member, which may already be dead or paused."""

    inject: Callable[[Target], Awaitable[None]]
    may_lose_log: bool = False


async def _kill(target: Target) -> None:
    await asyncio.to_thread(target.node.end)


async def _pause(target: Target) -> None:
    if target.node.exit_code is None:
        target.node.signal(signal.SIGSTOP)


async def _restart(target: Target) -> None:
    await _kill(target)
    await target.cluster.launch(target.node.node_id)


async def _cut(target: Target, *, is_silent: bool, is_deaf: bool) -> None:
    node_id = target.node.node_id
    for other in set(target.cluster.ports) - {node_id}:
        if is_silent:
            target.cluster.network.cut(node_id, other)
        if is_deaf:
            target.cluster.network.cut(other, node_id)


async def _set_clock(target: Target, *, sign: int) -> None:
    """Set the clock while the node runs, or while it is off; by less than a jump that the node would notice alone, or by more."""
    clock = target.node.clock
    assert clock is not None
    clock.shift(sign * target.rng.choice((60, 60, 200)))
    target.undoing.callback(clock.shift, 0)
    if target.rng.random() < 1 / 3:
        await _restart(target)


async def _fill_disk(target: Target) -> None:
    refill = target.undoing.enter_context(losses.full_file_system(target.node.data))

    async def take_what_is_freed() -> None:
        while True:
            await pause(REFILL_S)
            refill()

    group = await target.undoing.enter_async_context(asyncio.TaskGroup())
    target.undoing.callback(group.create_task(take_what_is_freed()).cancel)


async def _lose_file(target: Target, *, names: Sequence[str]) -> None:
    """Kill the node, delete or empty one of these files, and start it."""
    path, is_emptied = target.node.data / target.rng.choice(names), target.rng.random() < 1 / 3
    await _kill(target)
    if is_emptied and path.is_file():
        path.write_bytes(b"")
    else:
        _remove(path)
    await target.cluster.launch(target.node.node_id)


async def _wipe_disk(target: Target) -> None:
    await _start_empty(target.cluster, target.node)


FAULTS: Mapping[str, Fault] = {
    "killed": Fault(_kill),
    "paused": Fault(_pause),
    "restarted": Fault(_restart),
    "cut off": Fault(partial(_cut, is_silent=True, is_deaf=True)),
    "unheard": Fault(partial(_cut, is_silent=True, is_deaf=False)),
    "deaf": Fault(partial(_cut, is_silent=False, is_deaf=True)),
    "clock ahead": Fault(partial(_set_clock, sign=1)),
    "clock behind": Fault(partial(_set_clock, sign=-1)),
    "full disk": Fault(_fill_disk),
    "wiped disk": Fault(_wipe_disk, may_lose_log=True),
    "lost -wal": Fault(partial(_lose_file, names=[f"{LOG}-wal"]), may_lose_log=True),
    "lost log file": Fault(partial(_lose_file, names=[LOG, f"{LOG}-mark"]), may_lose_log=True),
    "lost other file": Fault(
        partial(_lose_file, names=["projections.db", "projections.db-wal", "lancedb", "clock", "running"])
    ),
}

FAVOURED = ("clock ahead", "clock behind", "full disk", "lost -wal", "lost log file", "lost other file")
"""One fault of each pair is of these: the drill `anything` already combines the others."""


class Pair(NamedTuple):
    """The faults of one round, in their order."""

    first: str
    second: str
    is_first_on_leader: bool
    is_on_same_member: bool
    seed: int
    """For all further choices of the round."""

    def __str__(self) -> str:
        role = "leader" if self.is_first_on_leader else "follower"
        return f"{role} {self.first}, {'the same' if self.is_on_same_member else 'another'} {self.second}"

    @property
    def may_lose_majority(self) -> bool:
        """Whether two members may lose their logs."""
        return FAULTS[self.first].may_lose_log and FAULTS[self.second].may_lose_log and not self.is_on_same_member


def draw_pair(rng: random.Random) -> Pair:
    """Draw two faults. They differ: two clocks that are wrong alike are a majority, which the cluster must believe."""
    favoured = rng.choice(FAVOURED)
    first, second = rng.sample([favoured, rng.choice([name for name in FAULTS if name != favoured])], 2)
    return Pair(first, second, rng.random() < 0.5, rng.random() < 0.3, rng.randrange(2**32))


async def inject_pair(context: DrillContext) -> None:
    """Run one round with the next pair of the seed."""
    pair = draw_pair(context.fault_rng)
    try:
        await _run_round(context, pair)
    except* AssertionError as errors:
        error = unwrap_exception_group(errors)
        state = await context.cluster.describe()
        raise type(error)(f"{error} (round {len(context.rounds) + 1}: {pair}; {state})") from None


async def _run_round(context: DrillContext, pair: Pair) -> None:
    cluster, data, rng = context.cluster, context.ageing_data, random.Random(pair.seed)
    assert data is not None
    started_s = perf_counter()
    leader = await context.find_active_leader()
    first = leader if pair.is_first_on_leader else rng.choice(sorted(set(cluster.ports) - {leader}))
    async with AsyncExitStack() as undoing:
        await FAULTS[pair.first].inject(Target(cluster, cluster.nodes[first], rng, undoing))
        await pause(rng.uniform(*BETWEEN_S))
        second = await _choose_second_victim(cluster, pair, first, rng)
        await FAULTS[pair.second].inject(Target(cluster, cluster.nodes[second], rng, undoing))
        await pause(rng.uniform(*TOGETHER_S))
        await data.wait_erased_text_hidden()
    mended = context.begin_fault()
    await cluster.undo_faults()
    if pair.may_lose_majority and not await _accepts_writes(context):
        await _recover_majority(context, lost_ids=[first, second])
    await wait_until(
        partial(_follow_advice, context), "all members are ready voters", within_s=SETTLE_S_MAX, every_s=0.25
    )
    first_write_ms = await context.measure_first_write_ms(mended)
    await data.check_nothing_expired(since_s=started_s)
    if data.failures:
        raise UnexpectedResponseError(data.failures[0])
    context.record_measurement(f"{pair}: a round takes s", perf_counter() - started_s)
    context.end_fault(mended, first_write_ms)


async def _choose_second_victim(cluster: Cluster, pair: Pair, first: int, rng: random.Random) -> int:
    others = sorted(set(cluster.ports) - {first})
    if pair.may_lose_majority:  # the leader is spared, so that one log has every acknowledged write
        leader = await cluster.find_leader()
        return next(node_id for node_id in others if node_id != leader)
    return first if pair.is_on_same_member else rng.choice(others)


async def _accepts_writes(context: DrillContext) -> bool:
    with suppress(WaitTimeoutError):
        await context.workload.wait_written(perf_counter(), excluded_ids=(), within_s=REPLACEMENT_S_MAX)
        return True
    return False


async def _follow_advice(context: DrillContext) -> bool:
    """Do what the members that have ended advise; return whether all are ready voters.

    Raises:
        UnexpectedResponseError: One has ended without such advice.
    """
    cluster = context.cluster
    for node in cluster.nodes.values():
        exit_code = node.exit_code
        if exit_code == REFUSAL_EXIT_CODE and EMPTY_FOLDER_ADVICE in node.log_since_launch:
            context.record_measurement("a member refused to start, and was emptied: node", node.node_id)
            await _start_empty(cluster, node)
        elif exit_code is not None:
            cluster.check_alive(node.node_id)
    for node_id in cluster.ports:
        status = await cluster.status(node_id)
        if status is None or status["role"] == "Learner" or await cluster.get_json(node_id, "/ready") is None:
            return False
    return True


async def _recover_majority(context: DrillContext, lost_ids: Sequence[int]) -> None:
    """Form a new cluster from the member that is left, as the manual says."""
    cluster = context.cluster
    [survivor] = (node for node in cluster.nodes.values() if node.node_id not in lost_ids)
    await cluster.stop_all()
    command = await asyncio.create_subprocess_exec(
        sys.executable, "-m", "engram", "cluster", "recover", "--others-are-lost",
        env={**cluster.environ(survivor.node_id), "ENGRAM_DATA_DIR": str(survivor.data)}, cwd=survivor.data.parent,
        stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.STDOUT,
    )  # fmt: skip
    output, _ = await command.communicate()
    if command.returncode:
        raise UnexpectedResponseError(f"engram cluster recover on node {survivor.node_id}: {output.decode()}")
    await cluster.launch(survivor.node_id)
    for node_id in lost_ids:
        del cluster.ports[node_id]
        await _start_empty(cluster, cluster.nodes[node_id])
    for node_id in lost_ids:
        await losses.add_voter(context, node_id)
    context.record_measurement("the majority was lost, and recovered from node", survivor.node_id)


async def _start_empty(cluster: Cluster, node: Node) -> None:
    await asyncio.to_thread(node.end)
    for path in list(node.data.iterdir()):  # the folder itself is a mount point
        _remove(path)
    await cluster.launch(node.node_id)


def _remove(path: Path) -> None:
    if path.is_dir():
        shutil.rmtree(path)
    else:
        path.unlink(missing_ok=True)
