"""How long does a short script take, and how much memory does an idle node hold, compared with another revision?

    python -m benchmarks.speed.bench_start --against REV            four minutes; writes nothing
    python -m benchmarks.speed.bench_start --against REV --quick    one round, and no waiting

The README's example runs as a whole process, with the client and the node of each revision in turn, on a new data folder each time.
Then a node of each revision gets one message, and is left alone for two minutes. Both revisions are compiled first, as pip does.
"""

import argparse
import compileall
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterable, Sequence
from contextlib import ExitStack
from pathlib import Path

from rich.console import Console
from rich.progress import track
from rich.table import Table

from benchmarks.measurement.cpu_time import group_rss_bytes
from benchmarks.speed.bench_revision import check_out
from engram_client import Engram
from tests.server_process import PROJECT, ServerProcess, find_free_port

ROUNDS, IDLE_S = 11, 120
PACKAGES = ("engram", "client")

EXAMPLE = """
from engram_client import Engram

with Engram.local("memory", EMBEDDER="builtin") as engram:
    user = engram.user("ann")
    user.add("My sister is allergic to nuts.")
    assert "nuts" in user.context("What can I cook for my sister?").text
"""


def main(arguments: Sequence[str]) -> int:
    """Measure and show a table."""
    parser = argparse.ArgumentParser(prog="bench_start", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--against", required=True, metavar="REV", help="the git revision to compare with")
    parser.add_argument("--quick", action="store_true", help="one round, and no waiting")
    options = parser.parse_args(arguments)
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        for package in PACKAGES:
            shutil.copytree(PROJECT / package, folder / "current" / package)
        sources = [folder / "current", check_out(options.against, folder / "baseline", "client")]
        compileall.compile_dir(folder, quiet=1)
        rounds = [
            [_time_example(source) for source in sources]
            for _ in _show_progress(1 if options.quick else ROUNDS, "the example")
        ]
        idle_mb = _measure_idle_nodes(sources, 0 if options.quick else IDLE_S)
    example_s = [statistics.median(times) for times in zip(*rounds, strict=True)]
    table = Table("", "this checkout", options.against, "ratio")
    for label, (current, baseline) in (("the example, median s", example_s), ("an idle node, MB", idle_mb)):
        table.add_row(label, f"{current:.2f}", f"{baseline:.2f}", f"{current / baseline:.2f}")
    Console().print(table)
    return 0


def _time_example(source: Path) -> float:
    environ = {**os.environ, "PYTHONPATH": os.pathsep.join([str(source), str(source / "client")])}
    with tempfile.TemporaryDirectory() as folder:
        started_s = time.perf_counter()
        subprocess.run([sys.executable, "-c", EXAMPLE], cwd=folder, env=environ, check=True)
        return time.perf_counter() - started_s


def _measure_idle_nodes(sources: Sequence[Path], idle_s: int) -> list[float]:
    """Return the resident memory of all processes of each node, in MB."""
    with ExitStack() as stack:
        servers = [
            stack.enter_context(ServerProcess(source / "node", find_free_port(), {"PYTHONPATH": str(source)}))
            for source in sources
        ]
        for server in servers:
            with Engram(server.url) as engram:
                engram.user("ann").add("My sister is allergic to nuts.")
        for _ in _show_progress(idle_s, "idle"):
            time.sleep(1)
        return [group_rss_bytes(server.pid) / 1e6 for server in servers]


def _show_progress(steps: int, label: str) -> Iterable[int]:
    return track(range(steps), label, console=Console(stderr=True), transient=True)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
