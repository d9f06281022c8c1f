"""Records histories of a real cluster under faults and checks each for linearizability.

    python -m tests.linearizability.run --histories 50 --seed 7
    python -m tests.linearizability.run --nemesis kill-leader --histories 5 --mode tls
    python -m tests.linearizability.run --check FILE              judge a history that was kept

Clients write, resend writes, delete, and read from every node, while the nodes of a three-node cluster are killed,
suspended and partitioned. Their requests and responses, with their times, form a history. A history that a single copy
of the data could not have produced violates engram's guarantees, and is saved.

Each is recorded in the modes `plain` and `keys` of `tests.cluster.drill`. With keys, other clients send every kind of write
meanwhile, some once and some again after newer writes, and those are checked on every node afterwards.
"""

import argparse
import asyncio
import itertools
import random
import shutil
import sys
import tempfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import AsyncExitStack
from dataclasses import replace
from functools import partial
from pathlib import Path
from time import perf_counter
from typing import NamedTuple

import uvloop
from rich.console import Console
from rich.table import Table

from tests.cluster.cluster_process import DEFAULT_MODES, MODES, Cluster, ClusterOptions
from tests.cluster.every_write import EveryWrite
from tests.cluster.late_writes import LateWrites
from tests.linearizability.clients import ClientPool, WorkloadOptions
from tests.linearizability.exchange import LINEARIZABLE, LOCAL
from tests.linearizability.history import READS, History, Outcome, load_history, save_history
from tests.linearizability.judge import CheckResult, check_history
from tests.linearizability.nemesis import NEMESES, NemesisContext
from tests.linearizability.wgl import Verdict

HISTORIES_PER_CLUSTER = 10
"""Histories share a cluster because starting three nodes takes as long as recording one history."""

PLAN = ClusterOptions(heartbeat_ms=30, election_ms=200, has_network=True)
CALM_S = (0.4, 0.8)
"""How long the clients run without faults before and after the nemesis."""

HISTORIES_FOLDER = Path(tempfile.gettempdir()) / "engram-histories"
UNDOCUMENTED_SHOWN_MAX = 3
"""The most undocumented responses that are printed for one history."""

TABLE_COLUMNS = 160
"""The output width when stdout is not a terminal; a terminal's own width is used otherwise."""


class HistoryRun(NamedTuple):
    """One history with the result of checking it."""

    history: History
    check_result: CheckResult
    problem: str
    """Why the history is incomplete, or what is wrong with the writes of other kinds; otherwise empty."""
    seconds: float
    checking_s: float

    @property
    def has_passed(self) -> bool:
        """Whether the history is complete, is linearizable, and contains only documented responses."""
        check_result = self.check_result
        return (
            not self.problem
            and check_result.verdict is Verdict.LINEARIZABLE
            and not check_result.undocumented_responses
        )

    def format_row(self) -> list[str]:
        """Return this run's table row; see COLUMNS."""
        operations, check_result = self.history.operations, self.check_result
        unknown = [op for op in operations if op.outcome is Outcome.UNKNOWN and not isinstance(op.request, READS)]
        reads = [op for op in operations if op.outcome is Outcome.ANSWERED and isinstance(op.request, READS)]
        failed = [op for op in operations if op.outcome is Outcome.FAILED]
        numbers = [
            *map(len, (operations, unknown, failed, reads, check_result.undocumented_responses)),
            check_result.objects,
            check_result.largest,
        ]
        verdict = check_result.verdict.upper() if check_result.faults else self.problem or check_result.verdict
        seconds = [f"{self.seconds:.1f}", f"{self.checking_s:.2f}"]
        return [
            str(self.history.seed),
            self.history.nemesis,
            self.history.mode,
            *map(str, numbers),
            verdict[:60],
            *seconds,
        ]


COLUMNS = (
    "seed", "nemesis", "mode", "ops", "unknown writes", "failed", "reads", "odd answers", "objects", "most ops on one", "verdict", "s", "judged in s",
)  # fmt: skip


async def record_history(
    cluster: Cluster, nemesis: str, seed: int, workload_options: WorkloadOptions
) -> tuple[History, str]:
    """Run the clients while `nemesis` injects faults; return the history and its `HistoryRun.problem`."""
    rng = random.Random(f"{seed} {nemesis}")
    every_write = None if cluster.access.key is None else EveryWrite(f"once{seed}", cluster.ports, cluster.access, rng)
    context = NemesisContext(cluster, rng, every_write)
    pool = ClientPool(f"h{seed}", cluster.ports, rng, replace(workload_options, access=cluster.access))
    late_writes = None if every_write is None else LateWrites(f"late{seed}", cluster.ports, cluster.access, rng)
    problem = ""
    try:
        await pool.prepare()
        async with AsyncExitStack() as stack:
            for writers in filter(None, (late_writes, every_write)):
                await stack.enter_async_context(writers.running())
            await stack.enter_async_context(pool)
            await context.wait(CALM_S)
            await NEMESES[nemesis](context)
            await context.wait(CALM_S)
        await pool.read_all()
        if every_write is not None and late_writes is not None:
            problem = await _check_every_write(every_write) or "; ".join(
                (await late_writes.find_losses())[:UNDOCUMENTED_SHOWN_MAX]
            )
    except (AssertionError, OSError, ExceptionGroup) as error:
        problem = "; ".join(_format_errors(error))
        await cluster.undo_faults()
    mode = cluster.plan.mode
    return History(seed=seed, nemesis=nemesis, mode=mode, operations=pool.operations, events=context.events), problem


async def _check_every_write(every_write: EveryWrite) -> str:
    await every_write.take_every_kind(every_write.ports)
    findings = await every_write.check_nodes()
    cases = [f"{kind}: {case}" for kind, cases in findings._asdict().items() for case in cases]
    return "; ".join([*cases, *every_write.failures][:UNDOCUMENTED_SHOWN_MAX])


async def run_on_one_cluster(
    folder: Path,
    plan: ClusterOptions,
    orders: Sequence[tuple[int, str]],
    workload_options: WorkloadOptions,
    on_run: Callable[[HistoryRun], None],
) -> None:
    """Start a cluster in `folder`, then record and check a history for each seed and nemesis in `orders`.

    Raises:
        AssertionError: The nodes do not start.
    """
    async with Cluster.running(folder, plan) as cluster:
        for seed, nemesis in orders:
            started_s = perf_counter()
            history, problem = await record_history(cluster, nemesis, seed, workload_options)
            recorded_s = perf_counter()
            check_result = await asyncio.to_thread(check_history, history.operations)
            on_run(HistoryRun(history, check_result, problem, recorded_s - started_s, perf_counter() - recorded_s))


def _format_errors(error: BaseException) -> list[str]:
    if isinstance(error, BaseExceptionGroup):
        return [line for one in error.exceptions for line in _format_errors(one)]
    return [f"{type(error).__name__}: {error}"]


def split_by_cluster(orders: Sequence[tuple[int, str]]) -> Iterator[Sequence[tuple[int, str]]]:
    """Split `orders` into groups that each run on one cluster."""
    for start in range(0, len(orders), HISTORIES_PER_CLUSTER):
        yield orders[start : start + HISTORIES_PER_CLUSTER]


def main(arguments: Sequence[str]) -> int:
    """Record and check histories and print a table; return exit code 1 unless all of them pass."""
    parser = argparse.ArgumentParser(prog="histories", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--histories", type=int, default=len(NEMESES), help="in each mode")
    parser.add_argument("--mode", action="append", choices=MODES, help=f"default: {' and '.join(DEFAULT_MODES)}")
    parser.add_argument("--seed", type=int, default=random.SystemRandom().randrange(10**6), help="of the first history")
    parser.add_argument("--nemesis", action="append", choices=sorted(NEMESES), metavar="NAME", help=", ".join(NEMESES))
    parser.add_argument(
        "--out",
        type=Path,
        default=HISTORIES_FOLDER,
        help=f"where histories that are not sound go; default: {HISTORIES_FOLDER}",
    )
    parser.add_argument("--keep", action="store_true", help="keep the sound ones as well")
    parser.add_argument(
        "--stale", action="store_true", help="ask for local reads: a check of the check, which must fail"
    )
    parser.add_argument("--check", type=Path, metavar="FILE", help="judge a kept history, and do nothing else")
    options = parser.parse_args(arguments)
    console = Console(width=None if sys.stdout.isatty() else TABLE_COLUMNS)
    if options.check is not None:
        history = load_history(options.check)
        return _print_report(console, [HistoryRun(history, check_history(history.operations), "", 0.0, 0.0)])
    names = itertools.cycle(options.nemesis or NEMESES)
    orders = list(zip(range(options.seed, options.seed + options.histories), names, strict=False))
    workload_options = WorkloadOptions(level=LOCAL if options.stale else LINEARIZABLE)
    runs: list[HistoryRun] = []

    def report_run(folder: Path, run: HistoryRun) -> None:
        runs.append(run)
        console.print(" ".join(run.format_row()), markup=False, highlight=False)
        path = options.out / f"{run.history.nemesis}-{run.history.mode}-{run.history.seed}.jsonl"
        if options.keep or not run.has_passed:
            save_history(run.history, path)
            console.print(f"kept: {path}", markup=False)
        if not run.has_passed:
            for log in folder.glob("node-*/server.log"):
                shutil.copy(log, path.with_suffix(f".{log.parent.name}.log"))

    for mode, group in itertools.product(options.mode or DEFAULT_MODES, split_by_cluster(orders)):
        with tempfile.TemporaryDirectory(prefix="engram-histories-") as name:
            folder, plan = Path(name), replace(PLAN, mode=mode)
            uvloop.run(run_on_one_cluster(folder, plan, group, workload_options, partial(report_run, folder)))
    return _print_report(console, runs)


def _print_report(console: Console, runs: Sequence[HistoryRun]) -> int:
    table = Table(*COLUMNS)
    for run in runs:
        table.add_row(*run.format_row())
    console.print(table)
    for run in runs:
        for fault in (
            *run.check_result.faults,
            *run.check_result.undocumented_responses[:UNDOCUMENTED_SHOWN_MAX],
            *filter(None, [run.problem]),
        ):
            console.print(
                f"seed {run.history.seed}, {run.history.nemesis}, {run.history.mode}: {fault}",
                markup=False,
                highlight=False,
            )
    linearizable = sum(run.check_result.verdict is Verdict.LINEARIZABLE for run in runs)
    odd = sum(len(run.check_result.undocumented_responses) for run in runs)
    summary = f"{linearizable} of {len(runs)} histories are linearizable; {odd} answers that must not be given"
    console.print(summary, markup=False, highlight=False)
    return int(not all(run.has_passed for run in runs))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
