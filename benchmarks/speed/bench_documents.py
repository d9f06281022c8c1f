"""Does a document that changes all the time get dearer?

    python -m benchmarks.speed.bench_documents              600 changes, one after the other; writes nothing
    python -m benchmarks.speed.bench_documents --paced      one a second, so ten minutes
    python -m benchmarks.speed.bench_documents --quick      some seconds, less exact

One document among many of its namespace is changed and searched for again and again. Measured is the processor time of the whole node for a
change and for the search after it; shown is the first tenth of the changes beside the last. With `--paced` also what the node spends between the requests,
on work that time brings.
"""

import argparse
import statistics
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

import uvloop
from rich.console import Console
from rich.progress import track
from rich.table import Table

from benchmarks.measurement.cpu_time import cpu_time_s, wait_idle
from benchmarks.measurement.http_connection import build_request
from benchmarks.measurement.random_conversations import ConversationGenerator
from benchmarks.speed.workloads import send_concurrently
from tests.server_process import ServerProcess, find_free_port

SEED = 20261222
BATCH = 200
PACE_S = 1.0


class RunSizes(NamedTuple):
    """How many documents there are, and how often one of them is changed."""

    documents: int
    changes: int


FULL = RunSizes(documents=10_000, changes=600)
QUICK = RunSizes(documents=1_000, changes=60)


def main(arguments: Sequence[str]) -> int:
    """Measure and show a table."""
    parser = argparse.ArgumentParser(prog="bench_documents", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--quick", action="store_true", help="some seconds, less exact")
    parser.add_argument("--paced", action="store_true", help="a change every second")
    options = parser.parse_args(arguments)
    sizes = QUICK if options.quick else FULL
    generator = ConversationGenerator(SEED)
    texts = [turn["content"] for turn in generator.turns(sizes.documents)]
    spent_us: dict[str, list[float]] = defaultdict(list)
    with (
        tempfile.TemporaryDirectory() as name,
        ServerProcess(Path(name), find_free_port(), {"ENGRAM_FRONTS": "0"}) as server,
    ):
        for start in range(0, sizes.documents, BATCH):
            ops = [
                {"put": {"namespace": ["notes"], "key": f"k{start + number}", "value": {"text": text}}}
                for number, text in enumerate(texts[start : start + BATCH])
            ]
            _measure_request_us(server, build_request("POST", "/documents/batch", {"ops": ops}))
        search = build_request("POST", "/documents/search", {"prefix": ["notes"], "query": generator.query()})
        _measure_request_us(server, search)
        wait_idle(server)
        for number in track(range(sizes.changes), "changes", console=Console(stderr=True), transient=True):
            next_s = time.perf_counter() + PACE_S
            value = {"text": f"{texts[number % len(texts)]} {number}"}
            spent_us["a change"].append(
                _measure_request_us(server, build_request("PUT", "/documents/notes/k0", {"value": value}))
            )
            spent_us["a search after it"].append(_measure_request_us(server, search))
            if options.paced:
                spent_us["the rest of the second"].append(_measure_idle_us(server, next_s))
    Console().print(_build_table(spent_us))
    return 0


def _measure_request_us(server: ServerProcess, request: bytes) -> float:
    """Send a request; return its processor time in microseconds."""
    before_s = cpu_time_s(server.pid)
    uvloop.run(send_concurrently(server.port, [[request]], lambda _: None))
    return (cpu_time_s(server.pid) - before_s) * 1e6


def _measure_idle_us(server: ServerProcess, until_s: float) -> float:
    """Ask nothing until a moment; return the node's processor time meanwhile in microseconds."""
    before_s = cpu_time_s(server.pid)
    time.sleep(max(0.0, until_s - time.perf_counter()))
    return (cpu_time_s(server.pid) - before_s) * 1e6


def _build_table(spent: dict[str, list[float]]) -> Table:
    table = Table("", "first tenth, us of processor", "last tenth", "last / first")
    for what, costs_us in spent.items():
        tenth = len(costs_us) // 10
        first, last = statistics.median(costs_us[:tenth]), statistics.median(costs_us[-tenth:])
        table.add_row(what, f"{first:.0f}", f"{last:.0f}", f"{last / first:.2f}")
    return table


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
