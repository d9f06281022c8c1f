"""Send five times the capacity in chat turns for a minute, to one node and to three, with the default settings.

    make drill-overload                      about twelve minutes on a quiet machine; needs `make data`
    make drill-overload ARGS='--nodes 3'

The users are those of `bench_chat`. The capacity is what eight clients achieve without a pause. It is measured before
the overload, and ten seconds after its last turn. Each of these phases has users of its own, warm and in proportion to
its length, so that their chats grow alike. The verdict is by the nodes' processor time for each complete turn, which
holds on a busy machine, too.
"""

# ruff: noqa: T201 - a command that prints its figures

import argparse
import asyncio
import random
import shutil
import statistics
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import ExitStack
from itertools import pairwise
from pathlib import Path
from typing import NamedTuple

import uvloop

from benchmarks.measurement.cpu_time import tree_cpu_time_s
from benchmarks.speed.chat_load import (
    CLIENTS,
    DEFAULTS,
    ChatLoad,
    read_metric,
    wait_for_vectors,
    wake_recall_model,
    write_histories,
)
from engram.inference.pretrained.recall_model import load_recall_model
from engram.settings.catalog import ELECTION_MS, HEARTBEAT_MS
from engram.util.system import raise_open_files_limit
from tests.cluster.cluster_process import Cluster, ClusterOptions
from tests.cluster.overload_clients import UNKNOWN, ChatClients, Turn
from tests.cluster.waiting import pause
from tests.server_process import ServerProcess, find_free_port

EFFICIENCY_MIN = 0.7
"""The processor time of a complete turn at capacity, divided by that under overload."""

BUSY_SHARE_MIN = 0.8
"""Of the cores that nodes and clients used at capacity: a node that refuses nearly all must not pass."""

UNANSWERED_SHARE_MAX = 0.05
UNKNOWN_SHARE_MAX = 0.001
RECOVERY_S = 10.0
WARM_TURNS = 3
FLOOD_CLIENTS = 300
WRITERS = 100
EXPECTED = frozenset({"right", "refused", UNKNOWN})
TERM = "engram_raft_term"

Step = Callable[[], Awaitable[Turn]]


class Phase(NamedTuple):
    """The figures of one load."""

    rate: float
    """Right turns a second, by the clock."""
    turn_cpu_s: float
    """The nodes' processor time for each right turn, until all turns have ended and have their vectors."""
    cores: float
    """What nodes and clients used while the load lasted."""
    outcomes: Counter[str]
    unanswered_share: float = 0.0
    refusal_count: int = 0

    def describe(self) -> str:
        return (
            f"{self.rate:.1f} turns a second, {1000 * self.turn_cpu_s:.1f} ms each, {self.cores:.2f} cores, "
            f"{self.unanswered_share:.1%} of the questions unanswered; turns: {dict(self.outcomes)}"
        )


class Figures(NamedTuple):
    """Of one drill."""

    before: Phase
    overload: Phase
    after: Phase
    spared_refusals: Mapping[str, int]
    """By the loads that must never be refused."""
    elections: int
    wrong_writes: Counter[str]

    @property
    def efficiency(self) -> float:
        return self.before.turn_cpu_s / self.overload.turn_cpu_s

    def list_faults(self) -> list[str]:
        before, overload, after = self.before, self.overload, self.after
        unknown_count = overload.outcomes[UNKNOWN]
        faults = [f"{count} writes are {name}" for name, count in self.wrong_writes.items()]
        faults += [f"{count} turns: {name}" for name, count in overload.outcomes.items() if name not in EXPECTED]
        faults += [
            f"at capacity, {count} turns: {name}"
            for name, count in (before.outcomes + after.outcomes).items()
            if name != "right"
        ]
        faults += [f"{name}: {count} refusals" for name, count in self.spared_refusals.items() if count]
        checks = {
            f"the efficiency fell to {self.efficiency:.2f}": self.efficiency < EFFICIENCY_MIN,
            f"only {overload.cores:.2f} of {before.cores:.2f} cores were used": overload.cores < BUSY_SHARE_MIN * before.cores,
            f"{overload.unanswered_share:.1%} of the stored questions lack an answer": overload.unanswered_share > UNANSWERED_SHARE_MAX,
            f"{unknown_count} turns have an unknown outcome": unknown_count > UNKNOWN_SHARE_MAX * overload.outcomes.total(),
            f"afterwards, a turn costs {after.turn_cpu_s / before.turn_cpu_s:.2f} times as much": before.turn_cpu_s < EFFICIENCY_MIN * after.turn_cpu_s,
            f"{self.elections} elections": self.elections > 0,
        }  # fmt: skip
        return [*faults, *(fault for fault, is_found in checks.items() if is_found)]


class Nodes(NamedTuple):
    """The nodes under test."""

    ports: Sequence[int]
    pids: Sequence[int]

    def read_cpu_time_s(self) -> float:
        return sum(map(tree_cpu_time_s, self.pids))

    async def settle(self) -> float:
        """Wait for the work that was put off, and return the processor time."""
        for port in self.ports:
            await wait_for_vectors(port)
        return self.read_cpu_time_s()


async def repeat(step: Step, client_count: int, seconds: float) -> list[Turn]:
    """Have each client repeat a step without a pause."""
    ends_s = time.perf_counter() + seconds
    turns: list[Turn] = []

    async def play() -> None:
        while time.perf_counter() < ends_s:
            turns.append(await step())

    await asyncio.gather(*(play() for _ in range(client_count)))
    return turns


async def overload(clients: ChatClients, turns_per_s: float, seconds: float) -> list[Turn]:
    """Begin turns at a fixed rate, however the earlier ones fare, and wait for all."""
    began_s = time.perf_counter()
    tasks = []
    async with asyncio.TaskGroup() as group:
        for number in range(int(turns_per_s * seconds)):
            if (wait_s := began_s + number / turns_per_s - time.perf_counter()) > 0:
                await pause(wait_s)
            tasks.append(group.create_task(clients.play_turn()))
    return [task.result() for task in tasks]


async def measure(nodes: Nodes, clients: ChatClients, load: Awaitable[list[Turn]], seconds: float) -> Phase:
    """Return the figures of a load that lasts so many `seconds`."""
    node_cpu_s, client_cpu_s, began_s = await nodes.settle(), time.process_time(), time.perf_counter()

    async def count_cores() -> float:
        await pause(seconds)
        used_s = nodes.read_cpu_time_s() - node_cpu_s + time.process_time() - client_cpu_s
        return used_s / (time.perf_counter() - began_s)

    clients.attempts_s.clear()
    turns, cores = await asyncio.gather(load, count_cores())
    clients.close()
    outcomes = Counter(turn.outcome for turn in turns)
    rate = sum(turn.outcome == "right" and turn.ended_s <= began_s + seconds for turn in turns) / seconds
    turn_cpu_s = (await nodes.settle() - node_cpu_s) / max(outcomes["right"], 1)
    return Phase(rate, turn_cpu_s, cores, outcomes, clients.unanswered_share, clients.refusal_count)


async def warm_up(clients: ChatClients, user_count: int) -> None:
    for _ in range(WARM_TURNS * user_count // CLIENTS):
        await asyncio.gather(*(clients.play_turn() for _ in range(CLIENTS)))


async def try_spared_loads(
    writers: ChatClients, flood: ChatClients, quiet: ChatClients, seconds: float
) -> dict[str, int]:
    """Return how often they were refused."""
    writers.attempts_s.clear()
    await repeat(writers.write_question, WRITERS, seconds)
    await asyncio.gather(repeat(flood.play_turn, FLOOD_CLIENTS, seconds), repeat(quiet.play_turn, 1, seconds))
    return {
        f"{WRITERS} clients that only write": writers.refusal_count,
        "a quiet user beside a flood": quiet.refusal_count,
    }


async def run_overload(load: ChatLoad, nodes: Nodes, options: argparse.Namespace) -> Figures:
    rng, seconds, share = random.Random(options.seed), options.seconds, len(load.users) // 6
    bounds = (0, 1, 2, share, 2 * share, 5 * share, 6 * share)
    groups = [load.users[start:end] for start, end in pairwise(bounds)]
    everyone = [
        ChatClients(load, users, nodes.ports, rng, opens_chats=options.new_chats and len(users) > 1) for users in groups
    ]
    flood, quiet, spare, first, crowd, last = everyone
    # Else the model rests while a memory is small, and catches up in whichever phase the memory outgrows that.
    await wake_recall_model(load, nodes.ports[0])
    with ExitStack() as stack:
        for clients in everyone:
            stack.callback(clients.close)
        await repeat(spare.play_turn, CLIENTS, seconds / 4)  # starts the frontends
        for clients, users in zip(everyone[3:], groups[3:], strict=True):
            await warm_up(clients, len(users))
        before = await measure(nodes, first, repeat(first.play_turn, CLIENTS, seconds / 3), seconds / 3)
        print(f"  capacity: {before.describe()}", flush=True)
        term = await read_metric(nodes.ports[0], TERM)
        during = await measure(nodes, crowd, overload(crowd, options.factor * before.rate, seconds), seconds)
        print(f"  overload: {during.describe()}")
        for kind, times_s in sorted(crowd.attempts_s.items()):
            print(
                f"    {kind}: {len(times_s)} times, median {statistics.median(times_s):.2f} s, longest {max(times_s):.2f} s"
            )
        await pause(RECOVERY_S)
        after = await measure(nodes, last, repeat(last.play_turn, CLIENTS, seconds / 3), seconds / 3)
        print(f"  afterwards: {after.describe()}", flush=True)
        refusals = {f"{CLIENTS} clients without a pause": before.refusal_count + after.refusal_count}
        refusals |= await try_spared_loads(spare, flood, quiet, seconds / 12)
        await pause(1.0)  # followers apply the last answers
        wrong_writes = sum(
            [await each.count_wrong_writes(port) for each in everyone for port in nodes.ports], Counter()
        )
    figures = Figures(before, during, after, refusals, await read_metric(nodes.ports[0], TERM) - term, wrong_writes)
    print(f"  kept: {figures.efficiency:.2f} by processor time, {during.rate / before.rate:.2f} by the clock")
    return figures


async def run_on_nodes(folder: Path, node_count: int, load: ChatLoad, options: argparse.Namespace) -> Figures:
    """The folder of the first node has the users' histories."""
    if node_count == 1:
        with ServerProcess(folder / "node-1", find_free_port(), DEFAULTS) as node:
            return await run_overload(load, Nodes([node.port], [node.pid]), options)
    plan = ClusterOptions(heartbeat_ms=HEARTBEAT_MS.default, election_ms=ELECTION_MS.default, environ=DEFAULTS)
    async with Cluster.running(folder, plan) as cluster:
        await cluster.wait_settled(cluster.ports)
        pids = [node.pid for node in cluster.nodes.values()]
        return await run_overload(load, Nodes(list(cluster.ports.values()), pids), options)


async def prepare_histories(folder: Path, load: ChatLoad) -> None:
    print(f"writing and embedding the histories of {len(load.users)} users", flush=True)
    with ServerProcess(folder, find_free_port(), DEFAULTS) as node:
        await write_histories(load, node.port)
        node.stop()


def parse_options(arguments: Sequence[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="overload_drill", description=__doc__.splitlines()[0])
    parser.add_argument("--nodes", type=int, nargs="+", choices=(1, 3), default=(1, 3))
    parser.add_argument("--users", type=int, default=240)
    parser.add_argument("--factor", type=float, default=5, help="the load, as a multiple of the capacity")
    parser.add_argument("--seconds", type=float, default=60, help="how long the overload lasts")
    parser.add_argument(
        "--new-chats", action="store_true", help="users who wait open more chats, so prompts cost ever more"
    )
    parser.add_argument("--seed", type=int, default=1)
    return parser.parse_args(arguments)


def main(arguments: Sequence[str]) -> int:
    options = parse_options(arguments)
    load = ChatLoad(options.users)
    load_recall_model(downloads=True)  # a node that cannot get it would go on without it
    raise_open_files_limit()
    has_faults = False
    with tempfile.TemporaryDirectory() as root:
        histories = Path(root, "histories")
        uvloop.run(prepare_histories(histories, load))
        for node_count in sorted(set(options.nodes)):
            print("one node" if node_count == 1 else "three nodes", flush=True)
            folder = Path(root, str(node_count))
            shutil.copytree(histories, folder / "node-1")
            faults = uvloop.run(run_on_nodes(folder, node_count, load, options)).list_faults()
            print(f"  FAILED: {'; '.join(faults)}" if faults else "  passed: no election, and no write lost or doubled")
            has_faults |= bool(faults)
    return int(has_faults)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
