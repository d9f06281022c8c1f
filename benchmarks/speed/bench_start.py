"""How long do a short script and a start after a power cut take, and how much memory does an idle node hold, compared with another revision?

    python -m benchmarks.speed.bench_start --against REV                about ten minutes; writes nothing
    python -m benchmarks.speed.bench_start --against REV --power-cut    only the start after a power cut
    python -m benchmarks.speed.bench_start --against REV --quick        one small round, and no waiting

A script that adds a message and reads a context runs as a whole process, with the client and the node of each revision in turn, on a new data folder each time.
Then a node of each revision gets one message, and is left alone for two minutes. Both revisions are compiled first, as pip does.

For the power cut, a node with few or with ten times as many sessions gets 1 000 more messages, and is killed. Its read models lose all of
these, and its files leave the page cache. Measured is the time until it is ready, and the processor time of its main process by then.
"""

import argparse
import compileall
import os
import shutil
import sqlite3
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterable, Sequence
from contextlib import ExitStack, closing, suppress
from pathlib import Path

import uvloop
from rich.console import Console
from rich.progress import track
from rich.table import Table

from benchmarks.measurement.cpu_time import cpu_time_s, group_rss_bytes
from benchmarks.measurement.http_connection import build_request, session_path
from benchmarks.measurement.random_conversations import ConversationGenerator
from benchmarks.speed.bench_revision import SEED, check_out
from benchmarks.speed.workloads import send_concurrently
from engram.disk.database import sqlite_files
from engram.disk.files import sync
from engram_client import Engram
from tests.server_process import PROJECT, ServerProcess, find_free_port

ROUNDS, IDLE_S = 11, 120
PACKAGES = ("engram", "client")

POWER_CUT_ROUNDS, SESSIONS, QUICK_SESSIONS, START_S_MAX = 3, 1_000, 10, 600
SESSION_MESSAGES, RECENT_SESSIONS, CONNECTIONS = 10, 100, 4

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
    parser.add_argument("--quick", action="store_true", help="one small round, and no waiting")
    parser.add_argument("--power-cut", action="store_true", help="only the start after a power cut")
    options = parser.parse_args(arguments)
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        for package in PACKAGES:
            shutil.copytree(PROJECT / package, folder / "current" / package)
        sources = [folder / "current", check_out(options.against, folder / "baseline", "client")]
        compileall.compile_dir(folder, quiet=1)
        rows = {} if options.power_cut else _measure_short_runs(sources, is_quick=options.quick)
        rows |= _measure_power_cuts(sources, is_quick=options.quick)
    table = Table("", "this checkout", options.against, "ratio")
    for label, (current, baseline) in rows.items():
        table.add_row(label, f"{current:.2f}", f"{baseline:.2f}", f"{current / baseline:.2f}")
    Console().print(table)
    return 0


def _measure_short_runs(sources: Sequence[Path], *, is_quick: bool) -> dict[str, list[float]]:
    rounds = [
        [_time_example(source) for source in sources] for _ in _show_progress(1 if is_quick else ROUNDS, "the example")
    ]
    return {
        "the example, median s": [statistics.median(times) for times in zip(*rounds, strict=True)],
        "an idle node, MB": _measure_idle_nodes(sources, 0 if is_quick else IDLE_S),
    }


def _measure_power_cuts(sources: Sequence[Path], *, is_quick: bool) -> dict[str, list[float]]:
    few = QUICK_SESSIONS if is_quick else SESSIONS
    servers = {sessions: [_prepare_power_cut(source, sessions) for source in sources] for sessions in (few, 10 * few)}
    starts: dict[ServerProcess, list[tuple[float, float]]] = {each: [] for pair in servers.values() for each in pair}
    for _ in _show_progress(1 if is_quick else POWER_CUT_ROUNDS, "power cuts"):
        for server, times in starts.items():
            times.append(_start_after_power_cut(server))
    rows = {}
    for column, unit in enumerate(("s", "s of processor time")):
        for sessions, pair in servers.items():
            rows[f"power cut, {sessions} sessions, median {unit}"] = [
                statistics.median(times[column] for times in starts[server]) for server in pair
            ]
    return rows


def _prepare_power_cut(source: Path, sessions: int) -> ServerProcess:
    """Return a killed node with so many sessions and the recent ones, and a copy of its read models without the latter."""
    with ServerProcess(source / f"sessions-{sessions}", find_free_port(), {"PYTHONPATH": str(source)}) as server:
        _add_sessions(server, range(sessions))
        server.stop()
        flushed = shutil.copy(server.data / "projections.db", server.data.with_name("flushed.db"))
        with closing(sqlite3.connect(flushed, isolation_level=None)) as connection, suppress(sqlite3.OperationalError):
            connection.execute(
                "UPDATE state SET opened_under = 'another boot'"
            )  # how earlier revisions see a power cut
        server.start()
        _add_sessions(server, range(sessions, sessions + RECENT_SESSIONS))
    return server


def _add_sessions(server: ServerProcess, numbers: range) -> None:
    generator = ConversationGenerator(SEED)
    requests = [
        build_request(
            "POST",
            session_path(f"session-{number}", "/messages"),
            {"messages": list(generator.turns(SESSION_MESSAGES))},
        )
        for number in numbers
    ]
    connections = [requests[first::CONNECTIONS] for first in range(CONNECTIONS)]
    uvloop.run(send_concurrently(server.port, connections, lambda _: None))


def _start_after_power_cut(server: ServerProcess) -> tuple[float, float]:
    """Return the seconds until the node is ready, and its processor time."""
    for path in sqlite_files(server.data / "projections.db"):
        path.unlink(missing_ok=True)
    shutil.copy(server.data.with_name("flushed.db"), server.data / "projections.db")
    for path in filter(Path.is_file, server.data.rglob("*")):
        with path.open("rb") as file:
            sync(path)
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    try:
        return server.start(within_s=START_S_MAX), cpu_time_s(server.pid)
    finally:
        server.end()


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
