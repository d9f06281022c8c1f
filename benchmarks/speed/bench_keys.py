"""What does a key cost a request?

    python -m benchmarks.speed.bench_keys              a minute; writes nothing
    python -m benchmarks.speed.bench_keys --quick      some seconds, less exact

One client sends requests to one node, which accepts them with a key and without (`ENGRAM_AUTH=optional`). Turns with and without a key
alternate, so that other programs on the machine disturb both equally. Measured is the processor time of the whole node; shown is the
median of the differences within the pairs of turns.
"""

import argparse
import json
import statistics
import sys
import tempfile
import urllib.request
from collections.abc import Sequence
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
from tests.server_process import ServerProcess, find_free_port

SEED = 20261220
STORED = 675
SESSION = "read"


class RunSizes(NamedTuple):
    """How many pairs of turns each question has, and how many requests are in a turn."""

    pairs: int
    requests: int


FULL = RunSizes(pairs=40, requests=20)
QUICK = RunSizes(pairs=10, requests=10)


def main(arguments: Sequence[str]) -> int:
    """Measure and show a table."""
    parser = argparse.ArgumentParser(prog="bench_keys", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--quick", action="store_true", help="some seconds, less exact")
    sizes = QUICK if parser.parse_args(arguments).quick else FULL
    generator = ConversationGenerator(SEED)
    with (
        tempfile.TemporaryDirectory() as name,
        ServerProcess(Path(name), find_free_port(), {"ENGRAM_AUTH": "optional"}) as server,
    ):
        turns = list(generator.turns(STORED))
        batches = [{"messages": turns[start : start + 100]} for start in range(0, STORED, 100)]
        _measure_requests_us(
            server, [build_request("POST", session_path(SESSION, "/messages"), batch) for batch in batches]
        )
        key = _make_key(server)
        questions = {
            "health": build_request("GET", "/health"),
            "session": build_request("GET", session_path(SESSION)),
            "search": build_request(
                "POST", session_path(SESSION, "/search"), {"query": generator.query(), "top_k": 10}
            ),
        }
        wait_idle(server)
        spent: dict[str, list[tuple[float, float]]] = {question: [] for question in questions}
        for number in track(range(sizes.pairs + 1), "turns", console=Console(stderr=True), transient=True):
            for question, request in questions.items():
                pair = [(False, [request] * sizes.requests), (True, [_with_key(request, key)] * sizes.requests)]
                costs = {
                    has_key: _measure_requests_us(server, turn)
                    for has_key, turn in (pair if number % 2 else reversed(pair))
                }
                spent[question].append((costs[False], costs[True]))
    Console().print(_build_table({question: pairs[1:] for question, pairs in spent.items()}))
    return 0


def _make_key(server: ServerProcess) -> str:
    """Create an operator's key, and with it a key for the memory of the default tenant; return the latter."""

    def make(right: str, headers: dict[str, str]) -> str:
        body = json.dumps({"name": "a benchmark", "rights": [right]}).encode()
        request = urllib.request.Request(f"{server.url}/keys", body, {"Content-Type": "application/json", **headers})
        with urllib.request.urlopen(request) as response:
            return str(json.load(response)["key"])

    return make("tenant", {"X-API-Key": make("operator", {})})


def _with_key(request: bytes, key: str) -> bytes:
    return request.replace(b"\r\n", f"\r\nAuthorization: Bearer {key}\r\n".encode(), 1)


def _measure_requests_us(server: ServerProcess, requests: Sequence[bytes]) -> float:
    """Send requests one after the other; return the processor time of one, in microseconds."""
    before_s = cpu_time_s(server.pid)
    uvloop.run(send_concurrently(server.port, [requests], lambda _: None))
    return (cpu_time_s(server.pid) - before_s) * 1e6 / len(requests)


def _build_table(spent: dict[str, list[tuple[float, float]]]) -> Table:
    table = Table("a request", "us of processor without a key", "a key costs us", "%")
    for question, pairs in spent.items():
        without = statistics.quantiles([plain for plain, _ in pairs], n=4)[0]
        more = statistics.median(keyed - plain for plain, keyed in pairs)
        table.add_row(question, f"{without:.0f}", f"{more:.1f}", f"{100 * more / without:.1f}")
    return table


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
