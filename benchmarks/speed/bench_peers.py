"""What do a note, a search and a whole chat turn cost, beside other stores of memories?

    make peers                        about ten minutes; writes results/peers.json and peer_turns.json; needs `make data`
    make peers ARGS='--only notes'    a thousand notes, which need no data; or `--only turns`
    make peers ARGS=--quick           a few notes and turns; writes nothing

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
from typing import NamedTuple

import msgspec
from rich.console import Console
from rich.table import Table

from benchmarks.measurement.timing import BenchmarkResult, Timing, describe_machine, summarize_timing
from benchmarks.recall.datasets import FILES
from benchmarks.speed.exchanges import DATASETS
from engram import __version__
from tests.server_process import PROJECT, ServerProcess, find_free_port
from tools.public_data import CONVERSATIONS_DIR

RESULTS = Path(__file__).parents[1] / "results"
PYTHON = PROJECT / ".venv" / "peers" / "bin" / "python"
"""Python of an environment with the peers' packages, which `make peers` installs, on top of those of the project."""

NOTES, QUERIES = 1_000, 500
QUICK_NOTES, QUICK_QUERIES = 50, 25

CHATS = 12


class History(NamedTuple):
    """What a user has said before the turns that are measured."""

    kind: str
    message_count: int
    user_count: int = 1
    """So many share the chats, which each add to a history."""


HISTORIES = History("assistant", 600), History("short", 1_000), History("short", 150, user_count=CHATS)
"""The last only just fits into a prompt: it would outgrow that in the next chat, so the recall model does not rest."""

QUICK_HISTORIES = History("assistant", 100), History("short", 120)
"""Enough for a node to use the recall model."""


class StoreResult(msgspec.Struct, kw_only=True):
    """The results of `speed/peer_stores.py` for one store."""

    name: str
    is_durable: bool
    add: Timing
    search: Timing
    stands_for: str = ""


class TurnResult(msgspec.Struct, kw_only=True):
    """The results of `speed/peer_turns.py` for one memory."""

    name: str
    processor_ms: float
    """The mean of a turn, in all processes."""
    timing: Timing


class Report(msgspec.Struct, kw_only=True):
    """The results of one run, as they are written to the file."""

    version: str
    machine: dict[str, str]
    results: list[BenchmarkResult]


def main(arguments: Sequence[str]) -> int:
    """Measure, show the tables, and keep the results of a full run."""
    parser = argparse.ArgumentParser(prog="bench_peers", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--quick", action="store_true", help="a few notes and turns, and keep nothing")
    parser.add_argument("--notes", type=int, help=f"how many notes each keeps (default: {NOTES})")
    parser.add_argument("--only", choices=("notes", "turns"), help="measure only these")
    options = parser.parse_args(arguments)
    if not PYTHON.exists():
        print("the peers are not installed: `make peers` does that", file=sys.stderr)
        return 2
    if options.only != "turns":
        _compare_notes(options.notes, is_quick=options.quick)
    if options.only != "notes":
        if not all((CONVERSATIONS_DIR / FILES[name]).exists() for name in DATASETS.values()):
            parser.error(f"the turns need the conversations in {CONVERSATIONS_DIR}: run `make data`")
        _compare_turns(is_quick=options.quick)
    return 0


def _compare_notes(note_count: int | None, *, is_quick: bool) -> None:
    notes, queries = (QUICK_NOTES, QUICK_QUERIES) if is_quick else (NOTES, QUERIES)
    machine = describe_machine()
    with tempfile.TemporaryDirectory() as name, ServerProcess(Path(name) / "node", find_free_port()) as node:
        output = _run_with_peers("peer_stores", Path(name), [node.port, name, note_count or notes, queries])
    stores = msgspec.json.decode(output, type=list[StoreResult])
    Console().print(_build_table(stores))
    if not is_quick:
        results = [
            summarize_timing(what, each.name, getattr(each, what)) for what in ("add", "search") for each in stores
        ]
        _write_report("peers.json", machine, results)


def _compare_turns(*, is_quick: bool) -> None:
    machine = describe_machine()
    results = []
    chat_count = 1 if is_quick else CHATS
    for kind, message_count, user_count in QUICK_HISTORIES if is_quick else HISTORIES:
        with tempfile.TemporaryDirectory() as name:
            output = _run_with_peers("peer_turns", Path(name), [name, kind, message_count, chat_count, user_count])
        memories = msgspec.json.decode(output, type=list[TurnResult])
        title = f"a turn after {message_count} {kind} messages"
        Console().print(_build_turn_table(title, memories))
        for each in memories:
            result = summarize_timing(title, each.name, each.timing)
            result.value = round(each.processor_ms, 1)
            result.unit = "ms of processor time"
            results.append(result)
    if not is_quick:
        _write_report("peer_turns.json", machine, results)


def _run_with_peers(module: str, folder: Path, arguments: Sequence[object]) -> bytes:
    """Run a module in the peers' environment, and return its output."""
    environ = {**os.environ, "MEM0_TELEMETRY": "False", "MEM0_DIR": str(folder / "mem0")}
    # As in a node. Further threads would spin, which counts as processor time.
    environ |= {"OPENBLAS_NUM_THREADS": "1", "TOKENIZERS_PARALLELISM": "false"}
    command = [str(PYTHON), "-m", f"benchmarks.speed.{module}", *map(str, arguments)]
    return subprocess.run(command, cwd=PROJECT, env=environ, stdout=subprocess.PIPE, check=True).stdout


def _write_report(name: str, machine: dict[str, str], results: list[BenchmarkResult]) -> None:
    report = Report(version=__version__, machine=machine, results=results)
    RESULTS.mkdir(exist_ok=True)
    (RESULTS / name).write_bytes(msgspec.json.format(msgspec.json.encode(report), indent=2) + b"\n")


def _build_turn_table(title: str, memories: Sequence[TurnResult]) -> Table:
    table = Table("", "processor ms", "engram to this one", "p50 ms", "p95 ms", title=title)
    for each in memories:
        table.add_row(
            each.name,
            f"{each.processor_ms:.1f}",
            f"{memories[0].processor_ms / each.processor_ms:.2f}",
            *(f"{each.timing.quantile_ms(share):.1f}" for share in (0.5, 0.95)),
        )
    return table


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
