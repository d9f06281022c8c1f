"""Does a request cost more than it did in another revision?

    python -m benchmarks.speed.bench_revision --against REV            five rounds, some minutes; writes nothing
    python -m benchmarks.speed.bench_revision --against REV --quick    one small round

A node of this checkout and one of the other revision run side by side and are measured in short alternating turns, so that changes in
the machine's speed affect both equally. A round begins when both are idle. Measured is the processor time of the servers, and its ratio
within each round; the median of the rounds is shown with the lowest and the highest. The last line compares durable writes per second
of 64 clients, so there a higher ratio is better.
"""

import argparse
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import NamedTuple

import uvloop
from rich.console import Console
from rich.progress import track
from rich.table import Table

from benchmarks.measurement.cpu_time import cpu_time_s, wait_idle
from benchmarks.measurement.http_connection import build_request, session_path
from benchmarks.measurement.random_conversations import ConversationGenerator
from benchmarks.speed.workloads import send_concurrently
from engram.inference.builtin_embedder import TOKENIZER_FILE, VECTORS_FILE
from tests.server_process import PROJECT, ServerProcess, find_free_port

SEED = 20260601
STORED = 1_000
"""Messages of the session that is read."""

TURN_REQUESTS = 50
"""Requests that one server gets before the other one gets the same: they take a fraction of a second."""

WRITERS = 64
WRITER_TURNS = 4


class RunSizes(NamedTuple):
    """How many rounds, and how many requests of a kind in each."""

    rounds: int
    requests: int


FULL = RunSizes(rounds=5, requests=600)
QUICK = RunSizes(rounds=1, requests=40)


def main(arguments: Sequence[str]) -> int:
    """Measure and show a table."""
    parser = argparse.ArgumentParser(prog="bench_revision", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--against", required=True, metavar="REV", help="the git revision to compare with")
    parser.add_argument("--quick", action="store_true", help="one small round")
    parser.add_argument("--rounds", type=int, help="more of them, where they spread")
    options = parser.parse_args(arguments)
    sizes = QUICK if options.quick else FULL
    sizes = sizes._replace(rounds=options.rounds or sizes.rounds)
    console = Console()
    with tempfile.TemporaryDirectory() as name, ExitStack() as stack:
        folder = Path(name)
        source = check_out(options.against, folder / "source")
        current = stack.enter_context(ServerProcess(folder / "here", find_free_port()))
        baseline = stack.enter_context(ServerProcess(folder / "there", find_free_port(), {"PYTHONPATH": str(source)}))
        rounds = [
            _compare_servers(current, baseline, number, sizes.requests)
            for number in track(range(sizes.rounds), "rounds", console=Console(stderr=True), transient=True)
        ]
    console.print(_build_table(options.against, rounds))
    return 0


def check_out(revision: str, folder: Path, *other_folders: str) -> Path:
    """Write the server's files of `revision`, and those in `other_folders`, into `folder` and return it."""
    folder.mkdir()
    archive = subprocess.run(
        ["git", "archive", revision, "engram", *other_folders], cwd=PROJECT, check=True, capture_output=True
    )
    subprocess.run(["tar", "-x"], cwd=folder, input=archive.stdout, check=True)
    if not (folder / "engram/inference" / VECTORS_FILE.name).exists():
        _create_wordllama_stub(folder / "wordllama")
    return folder


def _create_wordllama_stub(package: Path) -> None:
    """Make a substitute for the package from which earlier revisions load the built-in embedder's files, which are the same."""
    for folder, name, file in (
        ("weights", "l2_supercat_256.safetensors", VECTORS_FILE),
        ("tokenizers", "l2_supercat_tokenizer_config.json", TOKENIZER_FILE),
    ):
        (package / folder).mkdir(parents=True)
        (package / folder / name).symlink_to(file)
    (package / "__init__.py").touch()


class Figures(NamedTuple):
    """A figure of this checkout, and of the other revision."""

    current: float
    baseline: float


def _compare_servers(current: ServerProcess, baseline: ServerProcess, number: int, requests: int) -> dict[str, Figures]:
    """Send both servers the same requests in turn; which one goes first alternates."""
    costs: dict[str, Figures] = {}
    for question, group in _build_request_groups(number, requests):
        for server in (current, baseline):
            wait_idle(server)
        spent_us = dict.fromkeys((current.port, baseline.port), 0.0)
        for turn, start in enumerate(range(0, len(group), TURN_REQUESTS)):
            for server in (current, baseline) if (turn + number) % 2 == 0 else (baseline, current):
                spent_us[server.port] += _measure_requests_us(server, group[start : start + TURN_REQUESTS])
        costs[question] = Figures(spent_us[current.port] / len(group), spent_us[baseline.port] / len(group))
    costs[f"writes per second, {WRITERS} clients"] = _compare_throughput(current, baseline, number, requests)
    return costs


def _compare_throughput(current: ServerProcess, baseline: ServerProcess, number: int, requests: int) -> Figures:
    """Return the writes per second of many clients, each of which writes to its own session."""
    generator = ConversationGenerator(SEED + number)
    messages = max(1, requests // 12)
    run_s = dict.fromkeys((current.port, baseline.port), 0.0)
    for turn in range(WRITER_TURNS):
        paths = [session_path(f"writer-{number}-{turn}-{writer}", "/messages") for writer in range(WRITERS)]
        writes = [[build_request("POST", path, message) for message in generator.turns(messages)] for path in paths]
        for server in (current, baseline) if (turn + number) % 2 == 0 else (baseline, current):
            run_s[server.port] += uvloop.run(send_concurrently(server.port, writes, lambda _: None)).run_s
            wait_idle(server)
    total = WRITER_TURNS * WRITERS * messages
    return Figures(total / run_s[current.port], total / run_s[baseline.port])


def _build_request_groups(number: int, requests: int) -> list[tuple[str, Sequence[bytes]]]:
    """Return the requests of a round, each group under its question; the batches of a hundred fill the session that is read afterwards."""
    generator = ConversationGenerator(SEED + number)
    session = f"read-{number}"
    turns = list(generator.turns(STORED))
    queries = [generator.query() for _ in range(requests)]
    return [
        ("/health", [build_request("GET", "/health")] * 4 * requests),
        ("write", [build_request("POST", session_path(f"write-{number}", "/messages"), t) for t in generator.turns(requests)]),
        ("write of a hundred", [build_request("POST", session_path(session, "/messages"), {"messages": turns[at : at + 100]}) for at in range(0, STORED, 100)]),
        ("search", [build_request("POST", session_path(session, "/search"), {"query": query, "top_k": 10}) for query in queries]),
        ("context", [build_request("GET", session_path(session, f"/context?max_tokens=4000&query={_quote_query(query)}")) for query in queries]),
        ("context without a query", [build_request("GET", session_path(session, "/context?max_tokens=4000"))] * requests),
    ]  # fmt: skip


def _quote_query(query: str) -> str:
    return query.replace(" ", "%20").replace("?", "%3F")


def _measure_requests_us(server: ServerProcess, requests: Sequence[bytes]) -> float:
    before_s = cpu_time_s(server.pid)
    uvloop.run(_send_all(server.port, requests))
    return (cpu_time_s(server.pid) - before_s) * 1e6


async def _send_all(port: int, requests: Sequence[bytes]) -> None:
    await send_concurrently(port, [requests], lambda _: None)


def _build_table(revision: str, rounds: Sequence[dict[str, Figures]]) -> Table:
    table = Table("a request", "us of processor, or per second", f"{revision}", "ratio", "lowest", "highest")
    for question in rounds[0]:
        current, baseline = zip(*(costs[question] for costs in rounds), strict=True)
        ratios = [mine / other for mine, other in zip(current, baseline, strict=True)]
        table.add_row(
            question,
            f"{statistics.median(current):.0f}",
            f"{statistics.median(baseline):.0f}",
            *(f"{value:.2f}" for value in (statistics.median(ratios), min(ratios), max(ratios))),
        )
    return table


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
