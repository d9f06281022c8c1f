"""What does a request cost, counted in requests for `/health`?

    python -m benchmarks.speed.bench_cost              a minute; writes nothing
    python -m benchmarks.speed.bench_cost --quick      some seconds, less exact
    python -m benchmarks.speed.bench_cost --stored N   with a session of N messages

One client sends one request at a time to a node whose session has 675 messages, as many as a long conversation of LoCoMo. What
counts is the processor time of the whole node, all threads together. The questions are measured in short alternating turns. Other
programs on the machine can only add to the cost of a turn, so each cost is the lower quartile of its turns, that of `/health` too.
`count_context_switches` is how often a thread of the node waited for another one, for the disk or for the client.
"""

import argparse
import statistics
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

import uvloop
from rich.console import Console
from rich.progress import track
from rich.table import Table

from benchmarks.measurement.cpu_time import count_context_switches, cpu_time_s, wait_idle
from benchmarks.measurement.http_connection import build_request, session_path
from benchmarks.measurement.random_conversations import ConversationGenerator
from benchmarks.speed.workloads import send_concurrently
from tests.server_process import ServerProcess, find_free_port

SEED = 20261220
STORED = 675
SESSION = "read"
HEALTH = "/health"
HEALTH_TIMES = 4
"""Factor for the number of requests for `/health`, which are too cheap to be measured in small numbers."""


class RunSizes(NamedTuple):
    """How many turns each question has, and how many requests are in one."""

    turns: int
    requests: int


FULL = RunSizes(turns=40, requests=30)
QUICK = RunSizes(turns=4, requests=10)


class RequestCost(NamedTuple):
    """What one request costs."""

    processor_us: float
    waits: float


def main(arguments: Sequence[str]) -> int:
    """Measure and show a table."""
    parser = argparse.ArgumentParser(prog="bench_cost", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--quick", action="store_true", help="some seconds, less exact")
    parser.add_argument("--stored", type=int, default=STORED, help="messages of the session that is read")
    options = parser.parse_args(arguments)
    sizes = QUICK if options.quick else FULL
    generator = ConversationGenerator(SEED)
    batches = _build_fill_requests(generator, options.stored)
    with tempfile.TemporaryDirectory() as name, ServerProcess(Path(name), find_free_port()) as server:
        _measure_cost(server, batches)
        rounds = [
            _measure_round(server, generator, sizes.requests, past_index=len(batches) // 2 + 2)
            for _ in track(range(sizes.turns + 1), "turns", console=Console(stderr=True), transient=True)
        ]
    Console().print(_build_table(rounds[1:]))  # the first one warms up the caches
    return 0


def _build_fill_requests(generator: ConversationGenerator, stored: int) -> Sequence[bytes]:
    turns = list(generator.turns(stored))
    path = session_path(SESSION, "/messages")
    return [build_request("POST", path, {"messages": turns[start : start + 100]}) for start in range(0, stored, 100)]


def _measure_round(
    server: ServerProcess, generator: ConversationGenerator, requests: int, past_index: int
) -> dict[str, RequestCost]:
    """Send each kind of request; `past_index` is a log index in the middle of the session."""
    queries = [generator.query() for _ in range(requests)]
    quoted = [query.replace(" ", "%20").replace("?", "%3F") for query in queries]
    context, search = session_path(SESSION, "/context"), session_path(SESSION, "/search")
    groups = {
        HEALTH: [build_request("GET", HEALTH)] * requests * HEALTH_TIMES,
        "context of 2 000 tokens": [build_request("GET", f"{context}?max_tokens=2000&query={q}") for q in quoted],
        "search": [build_request("POST", search, {"query": query, "top_k": 10}) for query in queries],
        "page of messages": [build_request("GET", session_path(SESSION, "/messages?order=desc"))] * requests,
        "page of messages as of then": [
            build_request("GET", session_path(SESSION, f"/messages?order=desc&as_of={past_index}"))
        ]
        * requests,
        "session as of then": [build_request("GET", session_path(SESSION, f"?as_of={past_index}"))] * requests,
        "page of history": [build_request("GET", session_path(SESSION, "/history"))] * requests,
        "write": [
            build_request("POST", session_path("written", "/messages"), turn) for turn in generator.turns(requests)
        ],
    }
    wait_idle(server)
    return {question: _measure_cost(server, group) for question, group in groups.items()}


def _measure_cost(server: ServerProcess, requests: Sequence[bytes]) -> RequestCost:
    before_s, waits_before = cpu_time_s(server.pid), count_context_switches(server.pid)
    uvloop.run(_send_all(server.port, requests))
    spent_s, waited = cpu_time_s(server.pid) - before_s, count_context_switches(server.pid) - waits_before
    return RequestCost(spent_s * 1e6 / len(requests), waited / len(requests))


async def _send_all(port: int, requests: Sequence[bytes]) -> None:
    await send_concurrently(port, [requests], lambda _: None)


def _build_table(rounds: Sequence[dict[str, RequestCost]]) -> Table:
    table = Table("a request", "us of processor", f"in {HEALTH}", "median us", "waits")
    spent = {question: [costs[question].processor_us for costs in rounds] for question in rounds[0]}
    quiet = {question: statistics.quantiles(costs, n=4)[0] for question, costs in spent.items()}
    for question, cost in quiet.items():
        waited = statistics.median(costs[question].waits for costs in rounds)
        numbers = (
            f"{cost:.0f}",
            f"{cost / quiet[HEALTH]:.1f}",
            f"{statistics.median(spent[question]):.0f}",
            f"{waited:.1f}",
        )
        table.add_row(question, *numbers)
    return table


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
