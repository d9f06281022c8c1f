"""How fast is a node, seen by a client over HTTP, with every write durable?

    python -m benchmarks.speed.bench_http            all of it, some minutes; writes results/http.json and http.png
    python -m benchmarks.speed.bench_http --quick    each part once, small; writes nothing

The server runs in a process of its own on a fresh folder, the client in this one; they share the machine's cores, as
they would on a desk. The time that this disk needs for a durable append of 4 KiB is shown for comparison.
"""

import argparse
import json
import sys
import tempfile
import time
import urllib.request
from collections.abc import Sequence
from pathlib import Path

import msgspec
import uvloop
from rich.console import Console
from rich.progress import BarColumn, MofNCompleteColumn, Progress, TextColumn, TimeElapsedColumn
from rich.table import Table

from benchmarks.measurement.random_conversations import ConversationGenerator
from benchmarks.measurement.timing import BenchmarkResult, describe_machine, summarize_timing, time_appends
from benchmarks.speed import plot
from benchmarks.speed.workloads import (
    FULL,
    QUICK,
    READS,
    WRITES,
    ProgressCallback,
    RunSizes,
    Workload,
    measure_first_searches,
)
from tests.server_process import ServerProcess, find_free_port

RESULTS = Path(__file__).parents[1] / "results"
SEED = 20260501
APPENDS = 300
SETTLE_POLL_S = 0.1


class Report(msgspec.Struct, kw_only=True):
    """The results of one run, as they are written to the file."""

    version: str
    machine: dict[str, str]
    results: list[BenchmarkResult]


def main(arguments: Sequence[str]) -> int:
    """Measure, show a table, and keep the results of a full run."""
    parser = argparse.ArgumentParser(prog="bench_http", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--quick", action="store_true", help="each part once, small, and keep nothing")
    parser.add_argument("--folder", type=Path, help="where the data goes; default: a temporary folder")
    options = parser.parse_args(arguments)
    sizes = QUICK if options.quick else FULL
    machine = describe_machine()
    with tempfile.TemporaryDirectory(dir=options.folder) as folder:
        results = _measure(Path(folder), sizes)
    console = Console()
    console.print(_build_table(results))
    if not options.quick:
        report = Report(version=_read_version(), machine=machine, results=results)
        RESULTS.mkdir(exist_ok=True)
        (RESULTS / "http.json").write_bytes(msgspec.json.format(msgspec.json.encode(report), indent=2) + b"\n")
        console.print(f"written: {RESULTS.name}/http.json{plot.plot_latencies(results, RESULTS / 'http.png')}")
    return 0


def _measure(folder: Path, sizes: RunSizes) -> list[BenchmarkResult]:
    generator = ConversationGenerator(SEED)
    columns = (TextColumn("{task.description}"), BarColumn(), MofNCompleteColumn(), TimeElapsedColumn())
    with Progress(*columns, console=Console(stderr=True), transient=True) as progress:
        disk = summarize_timing(
            "disk", "append 4 KiB, fdatasync", time_appends(folder, APPENDS // (10 if sizes is QUICK else 1))
        )
        results = [disk, *_measure_starts(folder, sizes)]
        with ServerProcess(folder / "ingest", find_free_port()) as server:
            _wait_until_stores_open(server)
            results.append(_measure_memory(server, "empty"))
            for workload in WRITES:
                results += _run_workload(workload, server, generator, sizes, progress)
        server = ServerProcess(folder / "node", find_free_port())
        with server:
            _wait_until_stores_open(server)
            for workload in READS:
                results += _run_workload(workload, server, generator, sizes, progress)
            stored = f"{_count_stored_messages(sizes)} messages"
            results.append(_measure_memory(server, stored))
            server.stop()
            results.append(_duration_result("start to ready", f"{stored}, after SIGTERM", server.start()))
            results += _run_workload(measure_first_searches, server, generator, sizes, progress)
            server.kill()
            results.append(_duration_result("start to ready", f"{stored}, after kill -9", server.start()))
            results.append(_measure_memory(server, f"{stored}, just started"))
    return results


def _run_workload(
    workload: Workload, server: ServerProcess, generator: ConversationGenerator, sizes: RunSizes, progress: Progress
) -> list[BenchmarkResult]:
    """Run one workload on a loop of its own and return its lines."""
    task = progress.add_task((workload.__doc__ or "").splitlines()[0], total=None)
    results = uvloop.run(
        _as_coroutine(workload, server.port, generator, sizes, lambda done: progress.advance(task, done))
    )
    progress.remove_task(task)
    return results


async def _as_coroutine(
    workload: Workload, port: int, generator: ConversationGenerator, sizes: RunSizes, tick: ProgressCallback
) -> list[BenchmarkResult]:
    return await workload(port, generator, sizes, tick)


def _measure_starts(folder: Path, sizes: RunSizes) -> list[BenchmarkResult]:
    seconds = []
    for number in range(sizes.starts):
        server = ServerProcess(folder / f"cold-{number}", find_free_port())
        seconds.append(server.start())
        server.stop()
    return [_duration_result("start to ready", "empty, cold", sorted(seconds)[len(seconds) // 2])]


def _wait_until_stores_open(server: ServerProcess) -> None:
    """Return once the long-term store, which a node opens after it is ready, is open too."""
    while True:
        with urllib.request.urlopen(f"{server.url}/ready", timeout=5) as response:
            dependencies = json.load(response)["dependencies"]
        if all(dependency["ready"] for dependency in dependencies):
            return
        time.sleep(SETTLE_POLL_S)


def _measure_memory(server: ServerProcess, case: str) -> BenchmarkResult:
    return BenchmarkResult(question="memory", case=case, value=round(server.rss_bytes() / 1e6, 1), unit="MB resident")


def _duration_result(question: str, case: str, seconds: float) -> BenchmarkResult:
    return BenchmarkResult(question=question, case=case, value=round(seconds, 3), unit="s")


def _count_stored_messages(sizes: RunSizes) -> int:
    return sum(sizes.context_messages) + 500 * sizes.stored_sessions[-1]


def _build_table(results: Sequence[BenchmarkResult]) -> Table:
    table = Table("question", "case", "per second", "p50 ms", "p95 ms", "p99 ms", "value")
    for result in results:
        numbers = (result.per_s, result.p50_ms, result.p95_ms, result.p99_ms)
        cells = ["" if number is None else f"{number:,.2f}" for number in numbers]
        table.add_row(
            result.question, result.case, *cells, "" if result.value is None else f"{result.value:g} {result.unit}"
        )
    return table


def _read_version() -> str:
    source = Path(__file__).parents[2] / "engram" / "__init__.py"
    return source.read_text().split('__version__ = "')[1].split('"')[0]


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
