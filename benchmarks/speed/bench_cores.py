"""Throughput with and without frontend processes: contexts, searches and writes per second for 1, 8 and 64 clients.

    python -m benchmarks.speed.bench_cores            some minutes; writes nothing
    python -m benchmarks.speed.bench_cores --quick    each part once, short

A node with frontends and one without run all the time, and are measured in short alternating turns, so that changes in the machine's
speed affect both equally. The clients share its cores. The table has the medians of the turns, and the ratio to one client of the node
without frontends.
"""

import argparse
import asyncio
import itertools
import statistics
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import AsyncExitStack, ExitStack
from pathlib import Path
from typing import NamedTuple

import uvloop
from rich.console import Console
from rich.table import Table

from benchmarks.measurement.http_connection import HttpConnection, build_request, session_path
from benchmarks.measurement.random_conversations import ConversationGenerator
from engram.node.frontends.autoscale import CLIENT_SAMPLE_S
from engram.node.memory_plan import detect_machine, plan_memory
from engram.settings.config import Config
from tests.server_process import ServerProcess, find_free_port

SEED = 20260701
STORED = 675
QUERIES = 40
CLIENTS = (1, 8, 64)
POLL_S = 0.5


class RunSizes(NamedTuple):
    """How many turns of each kind, and how long they are."""

    turns: int
    turn_s: float


FULL = RunSizes(turns=7, turn_s=1.5)
QUICK = RunSizes(turns=1, turn_s=0.5)

RequestGenerator = Callable[[ConversationGenerator], Iterator[bytes]]


def context_requests(generator: ConversationGenerator) -> Iterator[bytes]:
    """Yield requests for contexts of 2 000 tokens."""
    words = [generator.query().replace(" ", "%20").replace("?", "") for _ in range(QUERIES)]
    for query in itertools.cycle(words):
        yield build_request("GET", session_path("s", f"/context?max_tokens=2000&query={query}"))


def search_requests(generator: ConversationGenerator) -> Iterator[bytes]:
    """Yield searches."""
    for query in itertools.cycle([generator.query() for _ in range(QUERIES)]):
        yield build_request("POST", session_path("s", "/search"), {"query": query})


def write_requests(generator: ConversationGenerator) -> Iterator[bytes]:
    """Yield single messages for a hundred sessions."""
    for number, message in enumerate(generator.turns(10**9)):
        yield build_request("POST", session_path(f"w{number % 100}", "/messages"), message)


KINDS: dict[str, RequestGenerator] = {
    "contexts": context_requests,
    "searches": search_requests,
    "writes": write_requests,
}


def main(arguments: Sequence[str]) -> int:
    """Measure and show a table."""
    parser = argparse.ArgumentParser(prog="bench_cores", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--quick", action="store_true", help="each part once, short")
    parser.add_argument("--fronts", default="auto", help="ENGRAM_FRONTS of the second node")
    parser.add_argument("--only", choices=KINDS, help="one kind of request")
    options = parser.parse_args(arguments)
    sizes = QUICK if options.quick else FULL
    with tempfile.TemporaryDirectory() as name, ExitStack() as stack:
        nodes = {
            frontends: stack.enter_context(
                ServerProcess(Path(name) / frontends, find_free_port(), {"ENGRAM_FRONTS": frontends})
            )
            for frontends in ("0", options.fronts)
        }
        for frontends, server in nodes.items():
            uvloop.run(_fill_session(server.port))
            _wait_for_frontends(server, frontends)
        table = Table(
            "a second", "clients", *(f"fronts {frontends}" for frontends in nodes), "ratio", "to 1 client, fronts 0"
        )
        for kind, requests in KINDS.items():
            if options.only in {None, kind}:
                _measure(table, kind, requests, list(nodes.values()), sizes)
    Console().print(table)
    return 0


def _measure(
    table: Table, kind: str, requests: RequestGenerator, servers: Sequence[ServerProcess], sizes: RunSizes
) -> None:
    generator = ConversationGenerator(SEED)
    sent = requests(generator)
    turns: dict[int, list[list[float]]] = {clients: [] for clients in CLIENTS}
    for _ in range(sizes.turns):
        for clients, rates in turns.items():
            rates.append([_measure_turn(server.port, clients, sent, sizes.turn_s) for server in servers])
    alone = statistics.median(rates[0] for rates in turns[1])
    for clients, rates in turns.items():
        before, after = (statistics.median(column) for column in zip(*rates, strict=True))
        ratio = statistics.median(with_frontends / single for single, with_frontends in rates)
        table.add_row(kind, str(clients), f"{before:,.0f}", f"{after:,.0f}", f"{ratio:.2f}", f"{after / alone:.2f}")


def _measure_turn(port: int, clients: int, requests: Iterator[bytes], seconds: float) -> float:
    """Return the throughput after a warm-up, in which a node pauses or resumes its frontends."""
    uvloop.run(_measure_throughput(port, clients, requests, 3 * CLIENT_SAMPLE_S))
    return uvloop.run(_measure_throughput(port, clients, requests, seconds))


async def _measure_throughput(port: int, clients: int, requests: Iterator[bytes], seconds: float) -> float:
    """Return how many answers a second `clients` get together, each over a connection of its own."""
    completed = 0
    async with AsyncExitStack() as stack:
        connections = [await stack.enter_async_context(HttpConnection.connect(port)) for _ in range(clients)]
        started_s = time.perf_counter()
        end_s = started_s + seconds

        async def work(connection: HttpConnection) -> None:
            nonlocal completed
            while time.perf_counter() < end_s:
                response = await connection.send(next(requests))
                assert response.status < 300, response  # noqa: PLR2004 - successful
                completed += 1

        _ = await asyncio.gather(*map(work, connections))
        return completed / (time.perf_counter() - started_s)


async def _fill_session(port: int) -> None:
    messages = list(ConversationGenerator(SEED).turns(STORED))
    async with HttpConnection.connect(port) as connection:
        for start in range(0, STORED, 75):
            batch = build_request("POST", session_path("s", "/messages"), {"messages": messages[start : start + 75]})
            response = await connection.send(batch)
            assert response.status < 300, response  # noqa: PLR2004 - successful


def _wait_for_frontends(server: ServerProcess, frontends: str) -> None:
    """Wait until all frontends serve. With `auto`, the node starts them only under load, so load is generated."""
    count = plan_memory(Config.from_env({"ENGRAM_FRONTS": frontends}), detect_machine()).frontend_count
    sent = context_requests(ConversationGenerator(SEED))
    while server.log.count("a frontend is serving") < count:
        uvloop.run(_measure_throughput(server.port, max(CLIENTS), sent, POLL_S))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
