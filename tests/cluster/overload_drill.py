"""Send five times the capacity in chat turns for a minute, to one node and to three, with the default settings.

    make drill-overload                      about a quarter of an hour on a quiet machine; needs `make data`
    make drill-overload ARGS='--nodes 3'

The users are those of `bench_chat`. The capacity is what eight clients achieve without a pause. It is measured again
ten seconds after the last turn of the overload has ended.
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
from collections.abc import Sequence
from contextlib import closing
from pathlib import Path
from typing import NamedTuple

import uvloop

from benchmarks.speed.chat_load import CLIENTS, DEFAULTS, ChatLoad, read_metric, write_histories
from engram.inference.pretrained.recall_model import load_recall_model
from engram.settings.catalog import ELECTION_MS, HEARTBEAT_MS
from engram.util.system import raise_open_files_limit
from tests.cluster.cluster_process import Cluster, ClusterOptions
from tests.cluster.overload_clients import ChatClients, Turn
from tests.cluster.waiting import pause
from tests.server_process import ServerProcess, find_free_port

RATE_SHARE_MIN = 0.7
RECOVERY_S = 10.0
TERM = "engram_raft_term"


class Figures(NamedTuple):
    """Of one overload. Rates are right turns a second."""

    capacity: float
    rate: float
    outcomes: Counter[str]
    capacity_after: float
    outcomes_after: Counter[str]
    elections: int
    wrong_writes: Counter[str]

    def list_faults(self) -> list[str]:
        faults = [f"{count} writes are {name}" for name, count in self.wrong_writes.items()]
        faults += [
            f"{count} turns: {name}" for name, count in self.outcomes.items() if name not in {"right", "refused"}
        ]
        faults += [
            f"afterwards, {count} times: {name}" for name, count in self.outcomes_after.items() if name != "right"
        ]
        if self.rate < RATE_SHARE_MIN * self.capacity:
            faults.append(f"the rate fell to {self.rate / self.capacity:.2f} of the capacity")
        if self.capacity_after < RATE_SHARE_MIN * self.capacity:
            faults.append(f"afterwards, the capacity is {self.capacity_after / self.capacity:.2f} of what it was")
        if self.elections:
            faults.append(f"{self.elections} elections")
        return faults


def compute_rate(turns: Sequence[Turn], began_s: float, seconds: float) -> float:
    return sum(turn.outcome == "right" and turn.ended_s <= began_s + seconds for turn in turns) / seconds


async def measure_capacity(clients: ChatClients, seconds: float) -> tuple[float, Counter[str]]:
    began_s = time.perf_counter()
    turns: list[Turn] = []

    async def play() -> None:
        while time.perf_counter() < began_s + seconds:
            turns.append(await clients.play_turn())

    await asyncio.gather(*(play() for _ in range(CLIENTS)))
    return compute_rate(turns, began_s, seconds), Counter(turn.outcome for turn in turns)


async def overload(clients: ChatClients, turns_per_s: float, seconds: float) -> tuple[float, Counter[str]]:
    """Begin turns at a fixed rate, however the earlier ones fare, and wait for all."""
    began_s = time.perf_counter()
    tasks = []
    async with asyncio.TaskGroup() as group:
        for number in range(int(turns_per_s * seconds)):
            if (wait_s := began_s + number / turns_per_s - time.perf_counter()) > 0:
                await pause(wait_s)
            tasks.append(group.create_task(clients.play_turn()))
    turns = [task.result() for task in tasks]
    return compute_rate(turns, began_s, seconds), Counter(turn.outcome for turn in turns)


async def run_overload(load: ChatLoad, ports: Sequence[int], options: argparse.Namespace) -> Figures:
    with closing(ChatClients(load, ports, random.Random(options.seed), opens_chats=options.new_chats)) as clients:
        await measure_capacity(clients, options.seconds / 2)  # starts the frontends, and fills the caches
        capacity, _ = await measure_capacity(clients, options.seconds / 3)
        print(f"  capacity: {capacity:.1f} turns a second; sending {options.factor * capacity:.0f}", flush=True)
        term = await read_metric(ports[0], TERM)
        clients.attempts_s.clear()
        rate, outcomes = await overload(clients, options.factor * capacity, options.seconds)
        print(f"  right: {rate:.1f} a second, {rate / capacity:.2f} of the capacity; turns: {dict(outcomes)}")
        for kind, times_s in sorted(clients.attempts_s.items()):
            print(
                f"  {kind}: {len(times_s)} times, median {statistics.median(times_s):.2f} s, longest {max(times_s):.2f} s"
            )
        clients.close()
        clients.attempts_s.clear()
        await pause(RECOVERY_S)
        capacity_after, outcomes_after = await measure_capacity(clients, options.seconds / 3)
        outcomes_after.update({kind: len(times_s) for kind, times_s in clients.attempts_s.items() if "503" in kind})
        print(f"  afterwards: {capacity_after:.1f} turns a second", flush=True)
        await pause(1.0)  # followers apply the last answers
        wrong_writes = sum([await clients.count_wrong_writes(port) for port in ports], Counter())
    elections = await read_metric(ports[0], TERM) - term
    return Figures(capacity, rate, outcomes, capacity_after, outcomes_after, elections, wrong_writes)


async def run_on_nodes(folder: Path, node_count: int, load: ChatLoad, options: argparse.Namespace) -> Figures:
    """The folder of the first node has the users' histories."""
    if node_count == 1:
        with ServerProcess(folder / "node-1", find_free_port(), DEFAULTS) as node:
            return await run_overload(load, [node.port], options)
    plan = ClusterOptions(heartbeat_ms=HEARTBEAT_MS.default, election_ms=ELECTION_MS.default, environ=DEFAULTS)
    async with Cluster.running(folder, plan) as cluster:
        await cluster.wait_settled(cluster.ports)
        return await run_overload(load, list(cluster.ports.values()), options)


async def prepare_histories(folder: Path, load: ChatLoad) -> None:
    print(f"writing and embedding the histories of {len(load.users)} users", flush=True)
    with ServerProcess(folder, find_free_port(), DEFAULTS) as node:
        await write_histories(load, node.port)
        node.stop()


def parse_options(arguments: Sequence[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="overload_drill", description=__doc__.splitlines()[0])
    parser.add_argument("--nodes", type=int, nargs="+", choices=(1, 3), default=(1, 3))
    parser.add_argument("--users", type=int, default=200)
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
