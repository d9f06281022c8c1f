"""The processor time of direct and forwarded writes in two clusters with keys: one of this checkout, and one of another revision.

Both run all the time, and get the same writes in short alternating turns. Counted are all processes of the three nodes, from the first
write of a case until its deferred work is done, less what the idle nodes use in as much time.
"""

import asyncio
import statistics
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import AsyncExitStack
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import NamedTuple

from rich.console import Console
from rich.progress import track
from rich.table import Table

from benchmarks.cluster.engram_cluster import PLAN
from benchmarks.cluster.workload import Turn
from benchmarks.measurement.cpu_time import tree_cpu_time_s
from benchmarks.measurement.http_connection import build_request, session_path
from benchmarks.measurement.random_conversations import ConversationGenerator
from benchmarks.speed.workloads import send_concurrently
from engram_client import AsyncEngram
from tests.cluster.cluster_process import Cluster

SEED = 20261229
KEYED_PLAN = replace(PLAN, mode="keys", election_ms=3_000, environ={"ENGRAM_FRONTS": "0"})
"""A long timeout keeps the leader on a busy machine; frontends would start in one cluster and not in the other."""

type Writes = Mapping[str, Sequence[Turn]]
"""The messages of each connection, by its session."""


class RevisionSizes(NamedTuple):
    """The sizes of a run."""

    rounds: int
    turns: int
    messages: int
    """Of each connection in a turn; a single connection writes ten times as many."""
    deferred_s: float
    """The longest that a node defers work after a write: rows wait ten seconds for LanceDB."""


FULL = RevisionSizes(rounds=3, turns=4, messages=15, deferred_s=12.0)
QUICK = RevisionSizes(rounds=1, turns=1, messages=1, deferred_s=0.1)


async def _write_over_http(cluster: Cluster, writes: Writes, *, to_follower: bool) -> None:
    leader_id = await cluster.find_leader()
    node_id = min(cluster.ports.keys() - {leader_id}) if to_follower else leader_id
    headers = {"Authorization": f"Bearer {cluster.access.key}"}
    requests = [
        [build_request("POST", session_path(session_id, "/messages"), turn, headers) for turn in turns]
        for session_id, turns in writes.items()
    ]
    await send_concurrently(cluster.ports[node_id], requests, lambda _: None)


async def _write_with_clients(cluster: Cluster, writes: Writes, *, knows_all: bool) -> None:
    """Give each session a new client of this checkout, which has the address of the leader, or those of all nodes."""
    node_ids = cluster.ports if knows_all else [await cluster.find_leader()]
    urls = [f"http://127.0.0.1:{cluster.ports[node_id]}" for node_id in node_ids]

    async def write(session_id: str, turns: Sequence[Turn]) -> None:
        async with AsyncEngram(urls, key=cluster.access.key) as engram:
            for turn in turns:
                await engram.session(session_id).add(turn["content"])

    await asyncio.gather(*(write(session_id, turns) for session_id, turns in writes.items()))


class _Case(NamedTuple):
    name: str
    connections: int
    write: Callable[[Cluster, Writes], Awaitable[None]]


_CASES = (
    _Case("direct", 1, partial(_write_over_http, to_follower=False)),
    _Case("forwarded", 1, partial(_write_over_http, to_follower=True)),
    _Case("direct", 32, partial(_write_over_http, to_follower=False)),
    _Case("forwarded", 32, partial(_write_over_http, to_follower=True)),
    _Case("clients that know the leader", 32, partial(_write_with_clients, knows_all=False)),
    _Case("clients that know all nodes", 32, partial(_write_with_clients, knows_all=True)),
)


async def compare_with_revision(revision: str, folder: Path, sizes: RevisionSizes) -> Table:
    """Return the table of the comparison; the data goes into `folder`."""
    generator = ConversationGenerator(SEED)
    costs_us: dict[_Case, list[Sequence[float]]] = {case: [] for case in _CASES}
    async with AsyncExitStack() as stack:
        clusters = []
        for name, plan in (("here", KEYED_PLAN), ("there", replace(KEYED_PLAN, revision=revision))):
            (folder / name).mkdir()
            clusters.append(await stack.enter_async_context(Cluster.running(folder / name, plan)))
        await _measure(clusters, _CASES[2], generator, sizes._replace(turns=1), [0.0, 0.0])  # loads what writes need
        idle_shares = await _measure_idle(clusters, sizes.deferred_s)
        for case in track(_CASES * sizes.rounds, "cases", console=Console(stderr=True), transient=True):
            costs_us[case].append(await _measure(clusters, case, generator, sizes, idle_shares))
    return _build_table(revision, costs_us)


def _read_cpu_times_s(clusters: Sequence[Cluster]) -> list[float]:
    return [sum(tree_cpu_time_s(node.pid) for node in cluster.nodes.values()) for cluster in clusters]


async def _measure_idle(clusters: Sequence[Cluster], seconds: float) -> list[float]:
    """Return the share of a core that each cluster uses without requests."""
    before_s = _read_cpu_times_s(clusters)
    await asyncio.sleep(seconds)
    return [
        (after_s - start_s) / seconds for after_s, start_s in zip(_read_cpu_times_s(clusters), before_s, strict=True)
    ]


async def _measure(
    clusters: Sequence[Cluster],
    case: _Case,
    generator: ConversationGenerator,
    sizes: RevisionSizes,
    idle_shares: Sequence[float],
) -> list[float]:
    """Return the microseconds that a write costs each cluster."""
    before_s, started_s, count = _read_cpu_times_s(clusters), time.perf_counter(), 0
    messages = sizes.messages * (10 if case.connections == 1 else 1)
    for turn in range(sizes.turns):
        writes = {f"writer-{number}": list(generator.turns(messages)) for number in range(case.connections)}
        count += case.connections * messages
        for cluster in clusters if turn % 2 == 0 else reversed(clusters):
            await case.write(cluster, writes)
    await asyncio.sleep(sizes.deferred_s)
    after_s, elapsed_s = _read_cpu_times_s(clusters), time.perf_counter() - started_s
    return [
        1e6 * (end_s - start_s - share * elapsed_s) / count
        for start_s, end_s, share in zip(before_s, after_s, idle_shares, strict=True)
    ]


def _build_table(revision: str, costs_us: Mapping[_Case, Sequence[Sequence[float]]]) -> Table:
    table = Table("us for a write, all nodes", "connections", "here", revision, "gain", "lowest", "highest")
    for case, rounds in costs_us.items():
        gains = [other / own for own, other in rounds]
        table.add_row(
            case.name,
            str(case.connections),
            *(f"{statistics.median(column):.0f}" for column in zip(*rounds, strict=True)),
            *(f"{gain:.2f}" for gain in (statistics.median(gains), min(gains), max(gains))),
        )
    return table
