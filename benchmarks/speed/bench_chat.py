"""Chat turns a second with the default settings, on one node and on three, and what more clients gain from more cores.

    python -m benchmarks.speed.bench_chat                  about ten minutes, half of them for the recall model; needs `make data`
    python -m benchmarks.speed.bench_chat --against REV    one node beside one of 0.5.0 or later, with 40 users: five minutes
    python -m benchmarks.speed.bench_chat --quick          each part once, short

70 users have 210 messages of LoCoMo each, in seven chats. Eight clients play their turns without a pause: a turn adds a
question, reads the prompt, and adds an answer. Then the node grows into a cluster, so the histories are embedded only
once. There the leader takes the writes, and all three nodes the prompts. All nodes and clients share this machine.

Before the turns, one client and eight alternate in reading only prompts, each with a query that no cache has.
After them, one node gets turns at steady rates, to find the highest at which its recall model keeps up.
"""

import argparse
import asyncio
import statistics
import sys
import tempfile
from collections.abc import Sequence
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import NamedTuple

import uvloop
from rich.console import Console
from rich.table import Table

from benchmarks.measurement.cpu_time import group_pss_bytes, tree_cpu_time_s
from benchmarks.speed.bench_revision import check_out
from benchmarks.speed.chat_load import (
    CHATS,
    CLIENTS,
    DEFAULTS,
    DEGRADED,
    PENDING,
    ChatLoad,
    Client,
    compute_rate,
    read_metric,
    wait_for_vectors,
    write_histories,
)
from benchmarks.speed.sustained_rate import find_highest_rate, run_trial
from engram.inference.pretrained.recall_model import load_recall_model
from engram.inference.pretrained.sentence_model import MINILM_NAME
from engram.node.memory_plan import detect_machine, plan_memory
from engram.settings.config import Config
from tests.cluster.cluster_process import Cluster, ClusterOptions
from tests.server_process import PROJECT, ServerProcess, find_free_port

CHAT_MESSAGES = 30
"""Together too many for a prompt, so that the recall model works in every turn."""

FRONTENDS = "engram_fronts"

TURN_RATE = "turns a second"
SUSTAINED_RATE = "turns a second at which the recall model keeps up"

SETTLE_S = 1.0
"""Load before each round, during which a node pauses or resumes its frontends."""


class RunSizes(NamedTuple):
    """How much is measured."""

    users: int
    warm_up_s: float
    """Load that starts the frontends, and fills the caches."""
    prompt_rounds: int
    prompt_round_s: float
    turns_s: float
    trials: int
    """Steps of the search for the sustained rate."""
    trial_s: float
    compared_rounds: int
    round_turns: int
    """A number, not a time: else the faster revision would get longer chats."""


FULL = RunSizes(
    users=70,
    warm_up_s=20,
    prompt_rounds=5,
    prompt_round_s=4,
    turns_s=30,
    trials=5,
    trial_s=10,
    compared_rounds=3,
    round_turns=120,
)
COMPARED = FULL._replace(users=40)
QUICK = RunSizes(
    users=CLIENTS,
    warm_up_s=2,
    prompt_rounds=1,
    prompt_round_s=1,
    turns_s=2,
    trials=1,
    trial_s=2,
    compared_rounds=1,
    round_turns=CLIENTS,
)


async def _count_ranked_by_model(load: ChatLoad, ports: Sequence[int]) -> str:
    """Say how many of some prompts the recall model ranks. It is not asked in the measured ones: `explain` takes time."""
    are_ranked: list[bool] = []

    async def check(client: Client, user: str) -> None:
        response = await load.read_prompt(client, user, explain=True)
        are_ranked.append(MINILM_NAME.encode() in response.body)

    await load.run(ports, CLIENTS, check, SETTLE_S)
    assert any(are_ranked), "the recall model ranks no prompt"
    return f"{sum(are_ranked)} of {len(are_ranked)}"


async def _measure_prompts(load: ChatLoad, port: int, sizes: RunSizes) -> Table:
    rates: dict[int, list[float]] = {1: [], CLIENTS: []}
    for _ in range(sizes.prompt_rounds):
        for client_count, of_rounds in rates.items():
            await load.run([port], client_count, load.read_prompt, SETTLE_S)
            timing = await load.run([port], client_count, load.read_prompt, sizes.prompt_round_s)
            of_rounds.append(compute_rate(timing))
    ratios = [many / one for one, many in zip(*rates.values(), strict=True)]
    table = Table("1 client", f"{CLIENTS} clients", "ratio", "frontends", title="Prompts a second, on one node")
    table.add_row(
        *(f"{statistics.median(of_rounds):.1f}" for of_rounds in rates.values()),
        f"{statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})",
        f"{await read_metric(port, FRONTENDS)} of {plan_memory(Config.from_env({}), detect_machine()).frontend_count}",
    )
    return table


async def _measure_turns(load: ChatLoad, nodes: Sequence[ServerProcess], sizes: RunSizes) -> dict[str, str]:
    """Return a column of the table. The first node leads."""
    ports = [node.port for node in nodes]
    timing = await load.run(ports, CLIENTS, load.play_turn, sizes.turns_s)
    return {
        TURN_RATE: f"{compute_rate(timing):.1f}",
        "median, ms": f"{timing.quantile_ms(0.5):.0f}",
        "p99, ms": f"{timing.quantile_ms(0.99):.0f}",
        "memory of all processes (PSS), MB": ", ".join(f"{group_pss_bytes(node.pid) / 1e6:.0f}" for node in nodes),
        "frontends": ", ".join([str(await read_metric(port, FRONTENDS)) for port in ports]),
        "new messages": str(2 * len(timing.latencies_s)),
        "messages that wait for vectors": str(await read_metric(ports[0], PENDING)),
        "degraded prompts since the start": str(sum([await read_metric(port, DEGRADED) for port in ports])),
        "prompts that the model ranks": await _count_ranked_by_model(load, ports),
    }


async def _find_sustained_rate(load: ChatLoad, port: int, rate_max: float, sizes: RunSizes) -> float:
    return await find_highest_rate(partial(run_trial, load, port, sizes.trial_s), rate_max, sizes.trials)


async def _measure(folder: Path, load: ChatLoad, sizes: RunSizes) -> None:
    console = Console()
    with ServerProcess(folder / "node-1", find_free_port(), DEFAULTS) as node:
        console.print(f"writing and embedding {sizes.users * CHATS * CHAT_MESSAGES} messages")
        await write_histories(load, node.port)
        await load.run([node.port], CLIENTS, load.read_prompt, sizes.warm_up_s)
        await _count_ranked_by_model(load, [node.port])
        console.print(await _measure_prompts(load, node.port, sizes))
        alone = await _measure_turns(load, [node], sizes)
        await wait_for_vectors(node.port)
        sustained_rate = await _find_sustained_rate(load, node.port, float(alone[TURN_RATE]), sizes)
        node.stop()
    # Elections wait longer than by default, because the nodes compete for the cores.
    async with Cluster.running(folder, ClusterOptions(election_ms=3_000, environ=DEFAULTS)) as cluster:
        await cluster.wait_settled(cluster.ports)
        leader = await cluster.find_leader()
        nodes = sorted(cluster.nodes.values(), key=lambda each: each.node_id != leader)
        await load.run([each.port for each in nodes], CLIENTS, load.read_prompt, sizes.warm_up_s)
        together = await _measure_turns(load, nodes, sizes)
    table = Table("", "one node", "three, leader first", title=f"Turns of {sizes.users} users, from {CLIENTS} clients")
    for name, value in alone.items():
        table.add_row(name, value, together[name])
    table.add_row(SUSTAINED_RATE, f"{sustained_rate:.1f}")
    console.print(table)


async def _measure_round(load: ChatLoad, node: ServerProcess, turn_count: int) -> dict[str, float]:
    """Return the figures of some turns, and leave no work that would slow the other node."""
    await load.run([node.port], CLIENTS, load.read_prompt, SETTLE_S)
    began_s = tree_cpu_time_s(node.pid)
    timing = await load.repeat(node.port, load.play_turn, turn_count)
    figures = {
        TURN_RATE: compute_rate(timing),
        "median, ms": timing.quantile_ms(0.5),
        "p99, ms": timing.quantile_ms(0.99),
        "frontends": await read_metric(node.port, FRONTENDS),
    }
    await wait_for_vectors(node.port)
    figures["processor time of a turn with its vectors, ms"] = 1000 * (tree_cpu_time_s(node.pid) - began_s) / turn_count
    return figures


async def _compare(folder: Path, revision: str, sizes: RunSizes) -> None:
    console = Console()
    sources = [PROJECT, check_out(revision, folder / "source")]
    with ExitStack() as stack:
        loads: dict[ServerProcess, ChatLoad] = {}
        for number, source in enumerate(sources):
            node = ServerProcess(folder / f"node-{number}", find_free_port(), DEFAULTS | {"PYTHONPATH": str(source)})
            loads[stack.enter_context(node)] = ChatLoad(sizes.users, CHAT_MESSAGES)
        console.print(f"writing and embedding {sizes.users * CHATS * CHAT_MESSAGES} messages on each node")
        await asyncio.gather(*(write_histories(load, node.port) for node, load in loads.items()))
        for node, load in loads.items():
            await load.run([node.port], CLIENTS, load.read_prompt, sizes.warm_up_s)
            await wait_for_vectors(node.port)
        rounds: dict[ServerProcess, list[dict[str, float]]] = {node: [] for node in loads}
        for _ in range(sizes.compared_rounds):
            for node, load in loads.items():
                rounds[node].append(await _measure_round(load, node, sizes.round_turns))
        title = f"Turns of {sizes.users} users, from {CLIENTS} clients"
        table = Table("", "this checkout", revision, "ratio", title=title)
        current, baseline = rounds.values()
        for name in current[0]:
            table.add_row(name, *_compare_figures([each[name] for each in current], [each[name] for each in baseline]))
        sustained_rates = []
        for node, load in loads.items():
            rate_max = max(each[TURN_RATE] for each in rounds[node])
            sustained_rates.append([await _find_sustained_rate(load, node.port, rate_max, sizes)])
        table.add_row(SUSTAINED_RATE, *_compare_figures(*sustained_rates))
        table.add_row("degraded prompts", *[str(await read_metric(node.port, DEGRADED)) for node in loads])
        ranked = [await _count_ranked_by_model(load, [node.port]) for node, load in loads.items()]
        table.add_row("prompts that the model ranks", *ranked)
    console.print(table)


def _compare_figures(current: Sequence[float], baseline: Sequence[float]) -> list[str]:
    """Return the medians of the rounds, and that of their ratios with its range."""
    cells = [f"{statistics.median(figures):.1f}" for figures in (current, baseline)]
    if all(baseline):
        ratios = [ours / theirs for ours, theirs in zip(current, baseline, strict=True)]
        spread = f" ({min(ratios):.2f} to {max(ratios):.2f})" if len(ratios) > 1 else ""
        cells.append(f"{statistics.median(ratios):.2f}{spread}")
    return cells


def main(arguments: Sequence[str]) -> int:
    """Measure, and show the tables."""
    parser = argparse.ArgumentParser(prog="bench_chat", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--quick", action="store_true", help="each part once, short")
    parser.add_argument("--against", metavar="REV", help="compare one node with one of this git revision")
    parser.add_argument("--users", type=int, help=f"default: {FULL.users}, or {COMPARED.users} with --against")
    options = parser.parse_args(arguments)
    sizes = COMPARED if options.against else FULL
    if options.quick:
        sizes = QUICK
    if options.users is not None:
        sizes = sizes._replace(users=options.users)
    if sizes.users < CLIENTS:
        parser.error(f"--users is {sizes.users}, but each of the {CLIENTS} clients needs one")
    try:
        load = ChatLoad(sizes.users, CHAT_MESSAGES)
    except FileNotFoundError as error:
        parser.error(f"{error.filename} is missing: run `make data`")
    load_recall_model(downloads=True)  # a node that cannot get it would go on without it
    with tempfile.TemporaryDirectory() as folder:
        if options.against:
            uvloop.run(_compare(Path(folder), options.against, sizes))
        else:
            uvloop.run(_measure(Path(folder), load, sizes))
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
