"""Deletes, corrupts and rolls back the projections of a node under load, and checks that no client can notice.

    python -m tests.projection_drill.drill --rounds 30 --seed 7
    python -m tests.projection_drill.drill --only pause-redis --only kill-node --rounds 10

Eight clients write and read back while engram and Redis are killed; Redis is flushed, paused, replaced and rolled back;
and LanceDB's folder and the read models' file are deleted, rolled back and corrupted. No request may fail while engram
runs, and every read must include what was acknowledged before it. Every ten rounds and at the end, `engram verify` must
find nothing, every acknowledged write must exist exactly once, and every read must match a fresh fold of the log.
"""

import argparse
import asyncio
import random
import shutil
import signal
import sys
import tempfile
from collections.abc import Callable, Coroutine, Iterator, Sequence
from contextlib import nullcontext
from dataclasses import dataclass, field
from pathlib import Path
from time import perf_counter
from typing import NamedTuple

import uvloop
from rich.console import Console
from rich.progress import BarColumn, MofNCompleteColumn, Progress, TextColumn, TimeElapsedColumn

from benchmarks.measurement.timing import describe_machine
from tests.machine_load import LoadMonitor
from tests.projection_drill import report
from tests.projection_drill.clients import RequestSample, WorkloadOptions
from tests.projection_drill.context import DrillContext
from tests.projection_drill.faults import FAULTS
from tests.projection_drill.report import DrillResult, RoundResult
from tests.projection_drill.verdict import verify_projections
from tests.redis_server import HAS_REDIS, NO_REDIS, RedisDiedError
from tests.server_process import ServerDiedError

CALM_S = (0.2, 0.8)
"""How long clients write before a fault, so that it can hit any phase of the node's periodic work."""
AFTER_S = (0.5, 1.5)
"""How long clients keep running after a fault, so that all of them encounter its effects."""
DOUBLE_FAULT_SHARE = 0.35
"""The fraction of rounds in which a second fault is injected at a random time during the first."""
FAULT_OFFSET_S = (0.0, 1.5)
QUIET_SHARE = 0.35
"""The fraction of rounds in which clients stop writing at or shortly before the fault, until it is over.
In those rounds, a store that lacks the latest writes is not repaired by subsequent ones.
"""
QUIET_BEFORE_S = (0.0, 0.6)
JUDGE_EVERY = 10
TABLE_COLUMNS = 150
"""The output width when stdout is not a terminal; a terminal's own width is used otherwise."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DrillOptions:
    """The options of a drill run."""

    seed: str
    rounds: int
    only: Sequence[str] = tuple(FAULTS)
    judge_every: int = JUDGE_EVERY
    workload_options: WorkloadOptions = field(default_factory=WorkloadOptions)
    keep: Path | None = None
    """Where the drill's folder is copied if a problem is found."""


class _FaultSpan(NamedTuple):
    """The period in which a round's faults could affect clients."""

    faults: tuple[str, ...]
    from_s: float
    to_s: float


async def run_drill(drill_options: DrillOptions, folder: Path, tick: Callable[[], None]) -> DrillResult:
    """Run the drill in `folder`, calling `tick` after each round. Return problems in the result instead of raising them."""
    result = DrillResult(seed=drill_options.seed)
    try:
        async with DrillContext.running(folder, drill_options.seed, drill_options.workload_options) as context:
            try:
                await _run_rounds(drill_options, context, result, tick)
            finally:
                result.problems += [*context.problems, *context.clients.mistakes]
                result.notes, result.outcomes = context.notes, dict(context.clients.outcomes())
    except (AssertionError, OSError, ServerDiedError, RedisDiedError, ExceptionGroup) as error:
        result.problems += _format_errors(error)
    if result.problems and drill_options.keep is not None:
        await asyncio.to_thread(shutil.copytree, folder, drill_options.keep, dirs_exist_ok=True)
    return result


async def _run_rounds(
    drill_options: DrillOptions, context: DrillContext, result: DrillResult, tick: Callable[[], None]
) -> None:
    fault_sequence = _draw_faults(drill_options, context.rng)
    spans: list[_FaultSpan] = []
    for number in range(1, drill_options.rounds + 1, drill_options.judge_every):
        async with context.clients.running():
            for later in range(min(drill_options.judge_every, drill_options.rounds + 1 - number)):
                result.rounds.append(await _run_round(context, number + later, next(fault_sequence), spans))
                tick()
        result.compared += await verify_projections(context, f"{drill_options.seed} {number}")
    result.by_fault = _group_latencies_by_fault(context, spans)


def _draw_faults(drill_options: DrillOptions, rng: random.Random) -> Iterator[tuple[str, ...]]:
    """Yield each round's faults: every fault is drawn equally often, and is sometimes paired with a compatible one."""
    while True:
        for name in rng.sample(drill_options.only, len(drill_options.only)):
            partners = [
                other for other in drill_options.only if FAULTS[other].targets_redis != FAULTS[name].targets_redis
            ]
            if partners and rng.random() < DOUBLE_FAULT_SHARE:
                yield name, rng.choice(partners)
            else:
                yield (name,)


async def _run_round(
    context: DrillContext, number: int, names: tuple[str, ...], spans: list[_FaultSpan]
) -> RoundResult:
    await context.let_clients_write(*CALM_S)
    acknowledged, mistakes, from_s = context.clients.acknowledged, len(context.clients.mistakes), perf_counter()
    is_quiet = context.rng.random() < QUIET_SHARE
    with context.clients.read_only() if is_quiet else nullcontext():
        if is_quiet:
            await context.let_clients_write(*QUIET_BEFORE_S)
        async with asyncio.TaskGroup() as group:
            for name in names:
                group.create_task(FAULTS[name].inject(context))
                await context.let_clients_write(*FAULT_OFFSET_S)
        redis_serves_s = await context.wait_redis_serves()
        await context.let_clients_write(*AFTER_S)
    await context.wait_for_client_progress(acknowledged, from_s)
    spans.append(_FaultSpan(names, from_s, perf_counter()))
    samples = context.clients.samples_between(from_s, spans[-1].to_s)
    return RoundResult(
        number=number,
        faults=list(names),
        acknowledged=context.clients.acknowledged - acknowledged,
        is_quiet=is_quiet,
        redis_serves_s=round(redis_serves_s, 2),
        reads=_summarize_kind(samples, "read"),
        writes=_summarize_kind(samples, "write"),
        deletes=_summarize_kind(samples, "delete"),
        mistakes=len(context.clients.mistakes) - mistakes,
    )


def _group_latencies_by_fault(
    context: DrillContext, spans: Sequence[_FaultSpan]
) -> dict[str, dict[str, report.Latency]]:
    """Return request latencies by the fault that was active, whether alone or together with another."""
    samples_by_fault: dict[str, list[RequestSample]] = {"none": []}
    for samples in context.clients.samples_between(0.0, perf_counter()):
        ends_s = samples.at_s + samples.took_s
        span = next((span for span in spans if samples.at_s <= span.to_s and span.from_s <= ends_s), None)
        for name in span.faults if span else ("none",):
            samples_by_fault.setdefault(name, []).append(samples)
    return {
        name: {kind: _summarize_kind(samples, kind) for kind in ("read", "write", "delete")}
        for name, samples in sorted(samples_by_fault.items())
    }


def _summarize_kind(samples: Sequence[RequestSample], kind: str) -> report.Latency:
    return report.summarize_latency([one.took_s for one in samples if one.kind == kind])


def _format_errors(error: BaseException) -> list[str]:
    """Format an error as one line, or an exception group as one line per error."""
    if isinstance(error, BaseExceptionGroup):
        return [line for one in error.exceptions for line in _format_errors(one)]
    return [f"{type(error).__name__}: {error}"]


def main(arguments: Sequence[str]) -> int:
    """Run the drill, then print and save its results; return exit code 1 if a guarantee was violated."""
    parser = argparse.ArgumentParser(prog="drill-projections", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--rounds", type=int, default=30)
    parser.add_argument("--seed", default=str(random.SystemRandom().randrange(10**6)))
    parser.add_argument("--only", action="append", choices=sorted(FAULTS), metavar="NAME", help=", ".join(FAULTS))
    parser.add_argument("--judge-every", type=int, default=JUDGE_EVERY, help="rounds between two full comparisons")
    parser.add_argument("--out", type=Path, help="where drill_projections.json goes")
    parser.add_argument("--keep", type=Path, help="where the folders go when something is wrong")
    options = parser.parse_args(arguments)
    if not HAS_REDIS:
        parser.error(NO_REDIS)
    drill_options = DrillOptions(
        seed=options.seed,
        rounds=options.rounds,
        only=tuple(options.only or FAULTS),
        judge_every=options.judge_every,
        keep=options.keep,
    )
    machine = describe_machine()
    with LoadMonitor() as monitor:
        result = _run(drill_options)
    console = Console(width=None if sys.stdout.isatty() else TABLE_COLUMNS)
    for table in report.build_tables(result):
        console.print(table)
    for line in report.format_notes(result):
        console.print(line, markup=False, highlight=False)
    verdict = (
        f"nobody could notice: {result.compared} reads are those of a fresh fold" if result.has_passed else "BROKEN"
    )
    console.print(verdict, markup=False)
    if not result.has_passed:
        console.print(monitor.measure().describe(), markup=False)
    console.print(
        f"replay: make drill-projections ROUNDS={drill_options.rounds} SEED={drill_options.seed}", markup=False
    )
    if options.out is not None:
        report.write_result(options.out / "drill_projections.json", machine, result)
    return int(not result.has_passed)


def _run(drill_options: DrillOptions) -> DrillResult:
    columns = (TextColumn("{task.description}"), BarColumn(), MofNCompleteColumn(), TimeElapsedColumn())
    with (
        Progress(*columns, console=Console(stderr=True), transient=True) as progress,
        tempfile.TemporaryDirectory(prefix="engram-drill-") as folder,
    ):
        task = progress.add_task(f"seed {drill_options.seed}", total=drill_options.rounds)
        return uvloop.run(_cancel_on_sigterm(run_drill(drill_options, Path(folder), lambda: progress.advance(task))))


async def _cancel_on_sigterm(running: Coroutine[None, None, DrillResult]) -> DrillResult:
    """Await `running`, cancelling it on SIGTERM so that the servers do not outlive the drill."""
    task = asyncio.current_task()
    assert task is not None
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, task.cancel)
    return await running


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
