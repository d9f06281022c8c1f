"""What does the client add to a request?

    python -m benchmarks.speed.bench_client            five rounds; writes results/client.json
    python -m benchmarks.speed.bench_client --quick    one small round; writes nothing

A real node gets the same requests from the client and from httpx2, in short alternating turns, so that changes in the machine's speed
affect both equally. Measured is the processor time of this process, in which both run; the median of the rounds is shown with the lowest
and the highest. The synchronous client calls a node on this machine with a lighter library, so what it adds can be less than nothing.
"""

import argparse
import asyncio
import statistics
import sys
import tempfile
import time
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path
from typing import Any, NamedTuple

import httpx2
import msgspec
from rich.console import Console
from rich.progress import track
from rich.table import Table

from benchmarks.measurement.timing import BenchmarkResult, describe_machine
from engram_client import AsyncEngram, Engram, __version__
from tests.server_process import ServerProcess, find_free_port

RESULTS = Path(__file__).parents[1] / "results"
AIM_MS = 0.3
TURN_REQUESTS = 50
STORED = 50
QUESTION = "Who rows on the lake?"


class RunSizes(NamedTuple):
    """How many rounds, and how many requests of a kind in each."""

    rounds: int
    requests: int


FULL = RunSizes(rounds=5, requests=500)
QUICK = RunSizes(rounds=1, requests=100)


class RequestCosts(NamedTuple):
    """Processor time of one request, in milliseconds."""

    client_ms: float
    library_ms: float

    @property
    def added_ms(self) -> float:
        """What the client adds."""
        return self.client_ms - self.library_ms


class Report(msgspec.Struct, kw_only=True):
    """The results of one run, as they are written to the file."""

    version: str
    machine: dict[str, str]
    results: list[BenchmarkResult]


def main(arguments: Sequence[str]) -> int:
    """Measure, show a table, and keep the results of a full run."""
    parser = argparse.ArgumentParser(prog="bench_client", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--quick", action="store_true", help="one small round, and keep nothing")
    options = parser.parse_args(arguments)
    sizes = QUICK if options.quick else FULL
    console = Console()
    with tempfile.TemporaryDirectory() as name, ServerProcess(Path(name), find_free_port()) as node:
        rounds = [
            _measure_round(node.url, number, sizes.requests)
            for number in track(range(sizes.rounds), "rounds", console=Console(stderr=True), transient=True)
        ]
    console.print(_build_table(rounds))
    if not options.quick:
        RESULTS.mkdir(exist_ok=True)
        report = Report(version=__version__, machine=describe_machine(), results=_build_results(rounds))
        (RESULTS / "client.json").write_bytes(msgspec.json.format(msgspec.json.encode(report), indent=2) + b"\n")
    return 0


def _measure_round(url: str, number: int, requests: int) -> dict[str, RequestCosts]:
    with Engram(url) as engram, httpx2.Client(verify=False) as http:
        session = engram.session(f"read-{number}")
        session.add_all(("user", f"Message {position} says who rows on the lake.") for position in range(STORED))
        written = engram.session(f"write-{number}")
        path = f"{url}/sessions/write-{number}/messages"
        search = f"{url}/sessions/read-{number}/search"
        costs = {
            "write": _compare_cpu_time(
                lambda: written.add("I row on Sundays."),
                lambda: _post(http, path, {"messages": [{"role": "user", "content": "I row on Sundays."}]}),
                requests,
            ),
            "search": _compare_cpu_time(
                lambda: session.search(QUESTION), lambda: _post(http, search, {"query": QUESTION}), requests
            ),
        }
    costs["search, async"] = asyncio.run(_compare_cpu_time_async(url, number, requests))
    return costs


def _post(http: httpx2.Client, url: str, body: object) -> Any:
    response = http.post(url, json=body)
    response.raise_for_status()
    return response.json()


def _compare_cpu_time(client: Callable[[], object], library: Callable[[], object], requests: int) -> RequestCosts:
    """Call both in turn; which one goes first alternates."""
    client(), library()  # the first request opens a connection
    spent_s = {client: 0.0, library: 0.0}
    for turn in range(requests // TURN_REQUESTS):
        for send in (client, library) if turn % 2 == 0 else (library, client):
            started_s = time.process_time()
            for _ in range(TURN_REQUESTS):
                send()
            spent_s[send] += time.process_time() - started_s
    return RequestCosts(1000 * spent_s[client] / requests, 1000 * spent_s[library] / requests)


async def _compare_cpu_time_async(url: str, number: int, requests: int) -> RequestCosts:
    async with AsyncEngram(url) as engram, httpx2.AsyncClient(verify=False) as http:
        session = engram.session(f"read-{number}")

        async def send_with_client() -> None:
            await session.search(QUESTION)

        async def send_with_library() -> None:
            response = await http.post(f"{url}/sessions/read-{number}/search", json={"query": QUESTION})
            response.raise_for_status()
            response.json()

        await send_with_client()
        await send_with_library()
        spent_s: dict[Callable[[], Awaitable[None]], float] = {send_with_client: 0.0, send_with_library: 0.0}
        for turn in range(requests // TURN_REQUESTS):
            for send in (
                (send_with_client, send_with_library) if turn % 2 == 0 else (send_with_library, send_with_client)
            ):
                started_s = time.process_time()
                for _ in range(TURN_REQUESTS):
                    await send()
                spent_s[send] += time.process_time() - started_s
    return RequestCosts(1000 * spent_s[send_with_client] / requests, 1000 * spent_s[send_with_library] / requests)


def _build_results(rounds: Sequence[dict[str, RequestCosts]]) -> list[BenchmarkResult]:
    return [
        BenchmarkResult(
            question="what the client adds to a request",
            case=case,
            requests=len(rounds),
            value=round(statistics.median(each[case].added_ms for each in rounds), 4),
            unit="ms of processor time",
        )
        for case in rounds[0]
    ]


def _build_table(rounds: Sequence[dict[str, RequestCosts]]) -> Table:
    table = Table(title=f"Processor time of a request in ms; the client may add {AIM_MS}")
    for heading in ("request", "httpx2", "client", "added", "lowest - highest", "ratio"):
        table.add_column(heading, justify="left" if heading == "request" else "right")
    for case in rounds[0]:
        costs = [each[case] for each in rounds]
        added = [each.added_ms for each in costs]
        table.add_row(
            case,
            f"{statistics.median(each.library_ms for each in costs):.3f}",
            f"{statistics.median(each.client_ms for each in costs):.3f}",
            f"{statistics.median(added):.3f}",
            f"{min(added):.3f} - {max(added):.3f}",
            f"{statistics.median(each.client_ms / each.library_ms for each in costs):.2f}",
        )
    return table


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
