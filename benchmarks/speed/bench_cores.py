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

from benchmarks.measurement.http_connection import Connection, build_request, session_path
from benchmarks.measurement.random_conversations import Conversations
from engram.node.frontends.autoscale import room_for_fronts
from tests.server_process import ServerProcess, find_free_port

SEED = 20260701
STORED = 675
QUERIES = 40
CLIENTS = (1, 8, 64)
POLL_S = 0.5


class Sizes(NamedTuple):
    """How many turns of each kind, and how long they are."""

    turns: int
    turn_s: float


FULL = Sizes(turns=7, turn_s=1.5)
QUICK = Sizes(turns=1, turn_s=0.5)

Requests = Callable[[Conversations], Iterator[bytes]]


def contexts(said: Conversations) -> Iterator[bytes]:
    """Yield requests for contexts of 2 000 tokens."""
    words = [said.query().replace(" ", "%20").replace("?", "") for _ in range(QUERIES)]
    for query in itertools.cycle(words):
        yield build_request("GET", session_path("s", f"/context?max_tokens=2000&query={query}"))


def searches(said: Conversations) -> Iterator[bytes]:
    """Yield searches."""
    for query in itertools.cycle([said.query() for _ in range(QUERIES)]):
        yield build_request("POST", session_path("s", "/search"), {"query": query})


def writes(said: Conversations) -> Iterator[bytes]:
    """Yield single messages for a hundred sessions."""
    for number, message in enumerate(said.turns(10**9)):
        yield build_request("POST", session_path(f"w{number % 100}", "/messages"), message)


KINDS: dict[str, Requests] = {"contexts": contexts, "searches": searches, "writes": writes}


def main(arguments: Sequence[str]) -> int:
    """Measure and show a table."""
    parser = argparse.ArgumentParser(prog="bench_cores", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--quick", action="store_true", help="each part once, short")
    parser.add_argument("--fronts", default="auto", help="ENGRAM_FRONTS of the second node")
    options = parser.parse_args(arguments)
    sizes = QUICK if options.quick else FULL
    with tempfile.TemporaryDirectory() as name, ExitStack() as stack:
        nodes = {
            fronts: stack.enter_context(ServerProcess(Path(name) / fronts, find_free_port(), {"ENGRAM_FRONTS": fronts}))
            for fronts in ("0", options.fronts)
        }
        for fronts, server in nodes.items():
            uvloop.run(_fill(server.port))
            _bring_fronts(server, fronts)
        table = Table(
            "a second", "clients", *(f"fronts {fronts}" for fronts in nodes), "ratio", "to 1 client, fronts 0"
        )
        for kind, requests in KINDS.items():
            _measure(table, kind, requests, list(nodes.values()), sizes)
    Console().print(table)
    return 0


def _measure(table: Table, kind: str, requests: Requests, servers: Sequence[ServerProcess], sizes: Sizes) -> None:
    said = Conversations(SEED)
    sent = requests(said)
    turns: dict[int, list[list[float]]] = {clients: [] for clients in CLIENTS}
    for _ in range(sizes.turns):
        for clients, rates in turns.items():
            rates.append([uvloop.run(_rate(server.port, clients, sent, sizes.turn_s)) for server in servers])
    alone = statistics.median(rates[0] for rates in turns[1])
    for clients, rates in turns.items():
        before, after = (statistics.median(column) for column in zip(*rates, strict=True))
        ratio = statistics.median(fronted / single for single, fronted in rates)
        table.add_row(kind, str(clients), f"{before:,.0f}", f"{after:,.0f}", f"{ratio:.2f}", f"{after / alone:.2f}")


async def _rate(port: int, clients: int, requests: Iterator[bytes], seconds: float) -> float:
    """Return how many answers a second `clients` get together, each over a connection of its own."""
    answered = 0
    async with AsyncExitStack() as stack:
        connections = [await stack.enter_async_context(Connection.to(port)) for _ in range(clients)]
        started_s = time.perf_counter()
        end_s = started_s + seconds

        async def work(connection: Connection) -> None:
            nonlocal answered
            while time.perf_counter() < end_s:
                answer = await connection.ask(next(requests))
                assert answer.status < 300, answer  # noqa: PLR2004 - successful
                answered += 1

        _ = await asyncio.gather(*map(work, connections))
        return answered / (time.perf_counter() - started_s)


async def _fill(port: int) -> None:
    messages = list(Conversations(SEED).turns(STORED))
    async with Connection.to(port) as connection:
        for start in range(0, STORED, 75):
            batch = build_request("POST", session_path("s", "/messages"), {"messages": messages[start : start + 75]})
            answer = await connection.ask(batch)
            assert answer.status < 300, answer  # noqa: PLR2004 - successful


def _bring_fronts(server: ServerProcess, fronts: str) -> None:
    """Wait until all frontends serve. With `auto`, the node starts them only under load, so load is generated."""
    count = room_for_fronts() if fronts == "auto" else int(fronts)
    sent = contexts(Conversations(SEED))
    while server.log.count("a frontend is serving") < count:
        uvloop.run(_rate(server.port, max(CLIENTS), sent, POLL_S))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
