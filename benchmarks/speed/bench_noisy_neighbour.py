"""What does a tenant notice of another one that takes all it can get?

    python -m benchmarks.speed.bench_noisy_neighbour            ten minutes; writes nothing
    python -m benchmarks.speed.bench_noisy_neighbour --quick    once, short

The measured tenant sends requests at a steady pace: short writes, searches, contexts and pages of messages. The greedy one sends batches
of 2 MB, or searches with 250 KB, on 64 connections without a pause. Periods with and without the greedy tenant alternate, so that changes
in the machine's speed affect both equally. The clients share its cores; the greedy one is a process of its own.
"""

import argparse
import asyncio
import itertools
import random
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Final, NamedTuple

import uvloop
from rich.console import Console
from rich.table import Table

from benchmarks.measurement.cpu_time import wait_idle
from benchmarks.measurement.http_connection import HttpConnection, build_request, session_path
from benchmarks.measurement.random_conversations import ConversationGenerator
from benchmarks.measurement.timing import Timing
from tests.server_process import PROJECT, ServerProcess, find_free_port

SEED: Final = 20260701
STORED: Final = 675
CONNECTIONS: Final = 64
PACE_S: Final = 0.02
"""Interval between the requests of the measured tenant, unless an answer takes longer."""

BATCH_BYTES: Final = 2_000_000
QUERY_BYTES: Final = 250_000
MESSAGE_BYTES: Final = 20_000
BODIES: Final = 12
SENTENCES: Final = 1_000
REFUSED_S: Final = 1.0
"""How long the greedy tenant waits after a refused request: what `Retry-After` says."""

SETTLE_S: Final = 2.0
"""Pause between the start of the greedy tenant and the measurement."""

REST_S_MAX: Final = 30.0
"""Longest wait for an idle node after the greedy tenant has stopped: its accepted writes still have to be embedded and indexed."""

ALL: Final = "all of them"
AIM: Final = 3

SINGLE_PROCESS_SETTINGS: Final = {"ENGRAM_FRONTS": "0"}
"""No frontends: one process serves, and no other is started during the measurement."""


class RunSizes(NamedTuple):
    """How often each state is measured, and with how many requests."""

    turns: int
    requests: int


FULL: Final = RunSizes(turns=4, requests=400)
QUICK: Final = RunSizes(turns=1, requests=40)


def build_large_batch(long_texts: "LongTextGenerator") -> bytes:
    """Return a batch of long messages."""
    messages = [
        {"role": "user", "content": long_texts.text(MESSAGE_BYTES)} for _ in range(BATCH_BYTES // MESSAGE_BYTES)
    ]
    return _build_tenant_request("greedy", "POST", "/messages", {"messages": messages})


def build_large_search(long_texts: "LongTextGenerator") -> bytes:
    """Return a search with a long query."""
    return _build_tenant_request("greedy", "POST", "/search", {"query": long_texts.text(QUERY_BYTES)})


class LongTextGenerator:
    """Makes long texts quickly, from a limited set of sentences."""

    def __init__(self) -> None:
        generator = ConversationGenerator(SEED)
        self._random = random.Random(SEED)
        self._sentences = [f"{generator.text()}. " for _ in range(SENTENCES)]

    def text(self, size_bytes: int) -> str:
        """Return a text of that length."""
        least = min(map(len, self._sentences))
        return "".join(self._random.choices(self._sentences, k=size_bytes // least + 1))[:size_bytes]


GREEDY: Final[Mapping[str, Callable[["LongTextGenerator"], bytes]]] = {
    "batches": build_large_batch,
    "queries": build_large_search,
}


def measured_requests(generator: ConversationGenerator) -> Iterator[tuple[str, bytes]]:
    """Yield the requests that are measured."""
    while True:
        words = generator.query().replace(" ", "%20").replace("?", "")
        yield (
            "write",
            _build_tenant_request("modest", "POST", "/messages", {"role": "user", "content": generator.text()}),
        )
        yield "search", _build_tenant_request("modest", "POST", "/search", {"query": generator.query()})
        yield "context", _build_tenant_request("modest", "GET", f"/context?max_tokens=2000&query={words}")
        yield "page", _build_tenant_request("modest", "GET", "/messages?limit=20")


def main(arguments: Sequence[str]) -> int:
    """Measure and show a table."""
    parser = argparse.ArgumentParser(prog="bench_neighbours", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--quick", action="store_true", help="once, short")
    parser.add_argument("--greedy", nargs=2, metavar=("KIND", "PORT"), help="only be the greedy one, until ended")
    options = parser.parse_args(arguments)
    if options.greedy:
        kind, port = options.greedy
        uvloop.run(_flood_node(int(port), GREEDY[kind]))
    sizes = QUICK if options.quick else FULL
    table = Table("p99 ms of", "alone", *(f"beside {kind}" for kind in GREEDY), "ratios", f"aim: below {AIM}")
    with (
        tempfile.TemporaryDirectory() as name,
        ServerProcess(Path(name), find_free_port(), SINGLE_PROCESS_SETTINGS) as server,
    ):
        uvloop.run(_create_tenants(server.port))
        latencies = _measure(server, sizes)
    latencies = {
        state: {**seconds, ALL: list(itertools.chain(*seconds.values()))} for state, seconds in latencies.items()
    }
    for request_kind in latencies["alone"]:
        alone, *beside = (Timing(latencies[state][request_kind], 1).quantile_ms(0.99) for state in ("alone", *GREEDY))
        ratios = [each / alone for each in beside]
        table.add_row(
            request_kind, f"{alone:.1f}", *(f"{each:.1f}" for each in beside), " ".join(f"{ratio:.1f}" for ratio in ratios),
            "met" if max(ratios) < AIM else "missed",
        )  # fmt: skip
    Console().print(table)
    return 0


def _measure(server: ServerProcess, sizes: RunSizes) -> Mapping[str, Mapping[str, list[float]]]:
    """Return the seconds that requests took, by state and kind."""
    latencies: dict[str, dict[str, list[float]]] = {state: defaultdict(list) for state in ("alone", *GREEDY)}
    requests = measured_requests(ConversationGenerator(SEED))
    for _ in range(sizes.turns):
        for state, seconds in latencies.items():
            wait_idle(server, seconds_max=REST_S_MAX)
            with ExitStack() as stack:
                if state != "alone":
                    stack.callback(_stop_greedy_tenant, _start_greedy_tenant(state, server.port))
                    time.sleep(SETTLE_S)
                uvloop.run(_time_requests(server.port, requests, seconds, sizes.requests))
    return latencies


def _start_greedy_tenant(kind: str, port: int) -> "subprocess.Popen[str]":
    """Start the process of the greedy tenant; return when it has prepared its requests."""
    command = [sys.executable, "-m", "benchmarks.speed.bench_noisy_neighbour", "--greedy", kind, str(port)]
    greedy = subprocess.Popen(command, cwd=PROJECT, stdout=subprocess.PIPE, text=True)
    assert greedy.stdout is not None, "a pipe"
    greedy.stdout.readline()
    return greedy


def _stop_greedy_tenant(greedy: "subprocess.Popen[str]") -> None:
    greedy.kill()
    greedy.wait()


async def _time_requests(
    port: int, requests: Iterator[tuple[str, bytes]], seconds: Mapping[str, list[float]], count: int
) -> None:
    async with HttpConnection.connect(port) as connection:
        for kind, request in itertools.islice(requests, count):
            started_s = time.perf_counter()
            response = await connection.send(request)
            took_s = time.perf_counter() - started_s
            assert response.status < 300, response  # noqa: PLR2004 - successful
            seconds[kind].append(took_s)
            await asyncio.sleep(max(0, PACE_S - took_s))


async def _flood_node(port: int, make: Callable[[LongTextGenerator], bytes]) -> None:
    """Send without a pause on all connections, until ended."""
    long_texts = LongTextGenerator()
    bodies = itertools.cycle([make(long_texts) for _ in range(BODIES)])
    print("ready", flush=True)

    async def send() -> None:
        async with HttpConnection.connect(port) as connection:
            while True:
                if (await connection.send(next(bodies))).status >= 400:  # noqa: PLR2004 - refused
                    await asyncio.sleep(REFUSED_S)

    async with asyncio.TaskGroup() as tasks:
        for _ in range(CONNECTIONS):
            tasks.create_task(send())


async def _create_tenants(port: int) -> None:
    """Make both tenants, with a session each."""
    messages = list(ConversationGenerator(SEED).turns(STORED))
    async with HttpConnection.connect(port) as connection:
        for tenant in ("greedy", "modest"):
            created = await connection.send(build_request("PUT", f"/tenants/{tenant}"))
            assert created.status == 200, created  # noqa: PLR2004 - OK
            for start in range(0, STORED, 75):
                response = await connection.send(
                    _build_tenant_request(tenant, "POST", "/messages", {"messages": messages[start : start + 75]})
                )
                assert response.status < 300, response  # noqa: PLR2004 - successful


def _build_tenant_request(tenant: str, method: str, rest: str, body: object = None) -> bytes:
    return build_request(method, session_path("s", rest), body, {"Engram-Tenant": tenant})


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
