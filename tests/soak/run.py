"""Put a node or a cluster under load for any length of time, and check its guarantees and that its resource usage stays level.

    python -m tests.soak.run --minutes 60                     one node
    python -m tests.soak.run --minutes 60 --fronts 2          one node with two fronts
    python -m tests.soak.run --minutes 60 --nodes 3           a cluster

Ctrl-C stops the run early; the results are still evaluated.
"""

import argparse
import asyncio
import random
import signal
import sys
import tempfile
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path

import uvloop
from rich.console import Console

from tests.cluster.cluster_process import Cluster, ClusterOptions
from tests.fake_note_taker import FakeNoteTaker
from tests.machine_load import LoadMonitor
from tests.server_process import ServerProcess, find_free_port, log_tail
from tests.soak import report
from tests.soak.clients import Client
from tests.soak.monitor import NodeMonitor
from tests.soak.stream import StreamFollower, WriteNotifier
from tests.soak.tally import SoakCounters
from tests.soak.wire import RequestPacer

CLIENTS = 12
SAMPLE_INTERVAL_S = 5.0
PROGRESS_INTERVAL_S = 30.0
FINISH_S_MAX = 150.0
"""Within this time a client's last requests have either completed or been reported as violations."""
TABLE_COLUMNS = 150
"""The output width when standard output is not a terminal."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SoakOptions:
    """The parameters of a soak run."""

    minutes: float
    seed: int
    rate: float = 60
    nodes: int = 1
    fronts: int = 0
    keep: Path | None = None
    """The folder in which the nodes' logs are saved if the run finds a problem."""


@dataclass
class SoakResult:
    """The counters and resource samples of a soak run."""

    tally: SoakCounters
    nodes: list[NodeMonitor] = field(default_factory=list)

    def problems(self) -> list[str]:
        """Return descriptions of the violations and of any resource growth."""
        lines = [*self.tally.violations, *(line for node in self.nodes for line in node.find_growth())]
        more = self.tally.violation_count - len(self.tally.violations)
        return [*lines, f"and {more} more like these"] if more else lines


@asynccontextmanager
async def _serving_model() -> AsyncIterator[Mapping[str, str]]:
    """Run the scripted model, and yield the settings of a node that learns with it for any length of time."""
    model = FakeNoteTaker()
    model.override = lambda _: model.requests.clear()  # hours of them would fill the memory
    with model:
        yield {**model.environment, "KNOWLEDGE_TOKENS_PER_DAY": str(10**12)}


@asynccontextmanager
async def _serving(
    folder: Path, options: SoakOptions, learning: Mapping[str, str]
) -> AsyncIterator[Sequence[ServerProcess]]:
    environ = {"ENGRAM_FRONTS": str(options.fronts), **learning}
    if options.nodes > 1:
        plan = ClusterOptions(size=options.nodes, heartbeat_ms=100, election_ms=300, environ=environ)
        async with Cluster.running(folder, plan) as cluster:
            yield list(cluster.nodes.values())
        return
    server = ServerProcess(folder / "node-1", find_free_port(), environ)
    try:
        await asyncio.to_thread(server.start)
        yield [server]
    finally:
        await asyncio.to_thread(server.end)


async def run(options: SoakOptions, folder: Path, log: Callable[[str], None]) -> SoakResult:
    """Start nodes in `folder`, put them under load, and return the result; `log` receives occasional progress lines."""
    outcome = SoakResult(SoakCounters(log))
    stopping = asyncio.Event()
    loop = asyncio.get_running_loop()
    async with _serving_model() as learning, _serving(folder, options, learning) as servers:
        for number in (signal.SIGINT, signal.SIGTERM):
            loop.add_signal_handler(number, stopping.set)
        outcome.nodes = [NodeMonitor(f"node {number}", server) for number, server in enumerate(servers, 1)]
        followers = [StreamFollower(server.port, outcome.tally) for server in servers]
        journal, pace, ports = WriteNotifier(followers), RequestPacer(options.rate), [server.port for server in servers]
        clients = [Client(number, options.seed, ports, pace, outcome.tally, journal) for number in range(CLIENTS)]
        async with asyncio.TaskGroup() as group:
            following = [group.create_task(follower.run()) for follower in followers]
            using = [group.create_task(client.run(stopping)) for client in clients]
            await _monitor(options, outcome, followers, stopping, log)
            await asyncio.wait(using, timeout=FINISH_S_MAX)
            for task in (*following, *using):
                task.cancel()
        for node in outcome.nodes:
            if not node.is_running():
                outcome.tally.record_violation(f"{node.name} ended by itself: {log_tail(node.server.log)}")
        if options.keep is not None and outcome.problems():
            await asyncio.to_thread(_save_logs, outcome.nodes, options.keep)
    return outcome


def _save_logs(nodes: Sequence[NodeMonitor], folder: Path) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    for node in nodes:
        (folder / f"{node.name.replace(' ', '-')}.log").write_text(node.server.log)


async def _monitor(
    options: SoakOptions,
    outcome: SoakResult,
    followers: Sequence[StreamFollower],
    stopping: asyncio.Event,
    log: Callable[[str], None],
) -> None:
    """Sample the nodes every few seconds until the time is up or `stopping` is set."""
    loop = asyncio.get_running_loop()
    started_s = logged_s = loop.time()
    while not stopping.is_set() and loop.time() < started_s + options.minutes * 60:
        for node in outcome.nodes:
            await asyncio.to_thread(node.sample)
        for follower in followers:
            follower.check_overdue()
        if loop.time() >= logged_s + PROGRESS_INTERVAL_S:
            logged_s += PROGRESS_INTERVAL_S
            log(report.format_progress(loop.time() - started_s, outcome.tally, outcome.nodes))
        try:
            async with asyncio.timeout(SAMPLE_INTERVAL_S):
                await stopping.wait()
        except TimeoutError:
            continue
    stopping.set()


def main(arguments: Sequence[str]) -> int:
    """Run the soak and print the results; return exit code 1 if it found a problem."""
    parser = argparse.ArgumentParser(prog="soak", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--minutes", type=float, default=10)
    parser.add_argument("--rate", type=float, default=60, help="requests a second, of all clients together")
    parser.add_argument("--nodes", type=int, default=1, help="more than one: a cluster")
    parser.add_argument(
        "--fronts", type=int, default=0, help="processes of each node that answer HTTP beside the first"
    )
    parser.add_argument("--keep", type=Path, help="where the nodes' logs go when something is wrong")
    parser.add_argument("--seed", type=int, default=random.SystemRandom().randrange(10**6))
    options = SoakOptions(**vars(parser.parse_args(arguments)))
    console = Console(width=None if sys.stdout.isatty() else TABLE_COLUMNS)

    def log(line: str) -> None:
        console.print(line, markup=False, highlight=False, soft_wrap=True)

    log(f"seed {options.seed}, {options.minutes:g} minutes, {options.rate:g} requests a second")
    with tempfile.TemporaryDirectory(prefix="engram-soak-") as folder, LoadMonitor() as load_monitor:
        outcome = uvloop.run(run(options, Path(folder), log))
        for table in report.build_tables(outcome.tally, outcome.nodes):
            console.print(table)
        problems = outcome.problems()
    for problem in problems:
        log(f"BROKEN: {problem}")
    if problems:
        log(load_monitor.measure().describe())
    log("broken" if problems else "every promise was kept, and nothing went on growing")
    return int(bool(problems))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
