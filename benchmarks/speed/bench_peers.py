"""How long does a note take to be kept, and to be found, beside other stores of memories?

    make peers                       a thousand notes; writes results/peers.json
    make peers ARGS=--quick          a few notes; writes nothing

engram answers over HTTP from a process of its own, the others in the process that asks them; `speed/peer_stores.py` says how each is used.
All have the same embedder, notes and queries, and are measured in turns, so the ratios of one run hold on any machine. Nothing is sent
anywhere.
"""

import argparse
import os
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

import msgspec
from rich.console import Console
from rich.table import Table

from benchmarks.measurement.timing import BenchmarkResult, Timing, describe_machine, summarize_timing
from engram import __version__
from tests.server_process import PROJECT, ServerProcess, find_free_port

RESULTS = Path(__file__).parents[1] / "results"
PYTHON = PROJECT / ".venv" / "peers" / "bin" / "python"
"""Python of an environment with the peers' packages, which `make peers` installs, on top of those of the project."""

NOTES, QUERIES = 1_000, 500
QUICK_NOTES, QUICK_QUERIES = 50, 25


class StoreResult(msgspec.Struct, kw_only=True):
    """The results of `speed/peer_stores.py` for one store."""

    name: str
    is_durable: bool
    add: Timing
    search: Timing
    stands_for: str = ""


class Report(msgspec.Struct, kw_only=True):
    """The results of one run, as they are written to the file."""

    version: str
    machine: dict[str, str]
    results: list[BenchmarkResult]


def main(arguments: Sequence[str]) -> int:
    """Measure, show a table, and keep the results of a full run."""
    parser = argparse.ArgumentParser(prog="bench_peers", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--quick", action="store_true", help="a few notes, and keep nothing")
    parser.add_argument("--notes", type=int, help=f"how many notes each keeps (default: {NOTES})")
    options = parser.parse_args(arguments)
    if not PYTHON.exists():
        print("the peers are not installed: `make peers` does that", file=sys.stderr)
        return 2
    notes, queries = (QUICK_NOTES, QUICK_QUERIES) if options.quick else (NOTES, QUERIES)
    machine = describe_machine()
    with tempfile.TemporaryDirectory() as name, ServerProcess(Path(name) / "node", find_free_port()) as node:
        stores = _measure(node, Path(name), options.notes or notes, queries)
    Console().print(_build_table(stores))
    if not options.quick:
        results = [
            summarize_timing(what, each.name, getattr(each, what)) for what in ("add", "search") for each in stores
        ]
        report = Report(version=__version__, machine=machine, results=results)
        RESULTS.mkdir(exist_ok=True)
        (RESULTS / "peers.json").write_bytes(msgspec.json.format(msgspec.json.encode(report), indent=2) + b"\n")
    return 0


def _measure(node: ServerProcess, folder: Path, notes: int, queries: int) -> list[StoreResult]:
    environ = {**os.environ, "MEM0_TELEMETRY": "False", "MEM0_DIR": str(folder / "mem0")}
    command = [str(PYTHON), "-m", "benchmarks.speed.peer_stores", str(node.port), str(folder), str(notes), str(queries)]
    done = subprocess.run(command, cwd=PROJECT, env=environ, stdout=subprocess.PIPE, check=True)
    return msgspec.json.decode(done.stdout, type=list[StoreResult])


def _build_table(stores: Sequence[StoreResult]) -> Table:
    about = "p50 / p99. Ratios of p50, add and search: engram to this one; an interface of another store to that store"
    table = Table("", "add ms", "search ms", "on disk", "ratios", title=about)
    by_name = {each.name: each for each in stores}
    for each in stores:
        mine, its = (each, by_name[each.stands_for]) if each.stands_for else (stores[0], each)
        ratios = [
            one.quantile_ms(0.5) / other.quantile_ms(0.5)
            for one, other in ((mine.add, its.add), (mine.search, its.search))
        ]
        table.add_row(
            each.name,
            *(f"{timing.quantile_ms(0.5):.1f} / {timing.quantile_ms(0.99):.1f}" for timing in (each.add, each.search)),
            "yes" if each.is_durable else "no",
            ", ".join(f"{ratio:.2f}" for ratio in ratios),
        )
    return table


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
