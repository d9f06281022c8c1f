"""The workloads of a server: each function measures one thing and returns its lines of the table."""

import asyncio
import random
import time
from collections.abc import Awaitable, Callable, Sequence
from typing import NamedTuple
from urllib.parse import quote

from benchmarks.measurement.http_connection import HttpConnection, HttpResponse, build_request, session_path
from benchmarks.measurement.random_conversations import ConversationGenerator
from benchmarks.measurement.timing import BenchmarkResult, Timing, summarize_timing

SESSION_MESSAGES = 500
BATCH_MESSAGES = 100
USER_SESSIONS = 40
"""Sessions of the one user who has many: with 500 messages each, a scope of 20 000 rows."""

USER = "someone"

ProgressCallback = Callable[[int], None]


class RunSizes(NamedTuple):
    """The sizes of a run."""

    ingest: Sequence[tuple[int, int]]
    """Connections, and messages over all of them."""
    batches: Sequence[tuple[int, int]]
    """Connections, and batches over all of them."""
    context_messages: Sequence[int]
    stored_sessions: Sequence[int]
    """Sessions of 500 messages that are there when a search is measured, growing."""
    reads: int
    starts: int


FULL = RunSizes(
    ingest=((1, 3_000), (8, 12_000), (64, 24_000)),
    batches=((1, 150), (8, 300)),
    context_messages=(20, 100, 1000),
    stored_sessions=(2, 20, 200),
    reads=500,
    starts=3,
)
QUICK = RunSizes(
    ingest=((1, 50), (8, 160), (64, 256)),
    batches=((1, 3), (8, 8)),
    context_messages=(20,),
    stored_sessions=(2,),
    reads=20,
    starts=1,
)


class UnexpectedResponseError(Exception):
    """The server answered something else than the workload counts on."""


async def send_concurrently(port: int, requests: Sequence[Sequence[bytes]], tick: ProgressCallback) -> Timing:
    """Send each list of requests over a connection of its own, all at the same time."""
    connections = [await HttpConnection.open(port) for _ in requests]
    latencies_s: list[float] = []
    started_s = time.perf_counter()
    async with asyncio.TaskGroup() as group:
        for connection, own in zip(connections, requests, strict=True):
            group.create_task(_send_sequentially(connection, own, latencies_s, tick))
    run_s = time.perf_counter() - started_s
    for connection in connections:
        connection.close()
    return Timing(latencies_s, run_s)


async def _send_sequentially(
    connection: HttpConnection, requests: Sequence[bytes], latencies_s: list[float], tick: ProgressCallback
) -> None:
    for request in requests:
        started_s = time.perf_counter()
        response = await connection.send(request)
        latencies_s.append(time.perf_counter() - started_s)
        _check_status(response)
        tick(1)


def _check_status(response: HttpResponse) -> None:
    if response.status not in {200, 204}:
        raise UnexpectedResponseError(f"{response.status}: {response.body[:500].decode(errors='replace')}")


async def measure_ingest(
    port: int, generator: ConversationGenerator, sizes: RunSizes, tick: ProgressCallback
) -> list[BenchmarkResult]:
    """One message a request, acknowledged when it is durable and can be found."""
    results = []
    for connections, messages in sizes.ingest:
        requests = [
            [
                build_request("POST", session_path(f"single-{connections}-{number}", "/messages"), turn)
                for turn in generator.turns(messages // connections)
            ]
            for number in range(connections)
        ]
        timing = await send_concurrently(port, requests, tick)
        results.append(summarize_timing("ingest, one by one", _connections_label(connections), timing))
    return results


async def measure_batches(
    port: int, generator: ConversationGenerator, sizes: RunSizes, tick: ProgressCallback
) -> list[BenchmarkResult]:
    """A hundred messages a request, all of them or none."""
    results = []
    for connections, batches in sizes.batches:
        requests = [
            _build_batch_requests(f"batch-{connections}-{number}", generator, batches // connections)
            for number in range(connections)
        ]
        timing = await send_concurrently(port, requests, tick)
        results.append(
            summarize_timing("ingest, batches of 100", _connections_label(connections), timing, items=BATCH_MESSAGES)
        )
    return results


def _connections_label(count: int) -> str:
    return "1 connection" if count == 1 else f"{count} connections"


def _build_batch_requests(session_id: str, generator: ConversationGenerator, count: int) -> list[bytes]:
    path = session_path(session_id, "/messages")
    turns = list(generator.turns(count * BATCH_MESSAGES))
    return [
        build_request("POST", path, {"messages": turns[start : start + BATCH_MESSAGES]})
        for start in range(0, len(turns), BATCH_MESSAGES)
    ]


async def measure_context(
    port: int, generator: ConversationGenerator, sizes: RunSizes, tick: ProgressCallback
) -> list[BenchmarkResult]:
    """A context of 8000 tokens with ten memories, each time for another query."""
    results = []
    for stored in sizes.context_messages:
        session_id = f"context-{stored}"
        path = session_path(session_id, "/messages")
        fill = [build_request("POST", path, turn) for turn in generator.turns(stored)]
        await send_concurrently(port, [fill], tick)
        requests = [
            build_request("GET", session_path(session_id, f"/context?max_tokens=8000&query={quote(generator.query())}"))
            for _ in range(sizes.reads)
        ]
        results.append(
            summarize_timing("context", f"{stored} messages", await send_concurrently(port, [requests], tick))
        )
    return results


async def store_sessions(port: int, generator: ConversationGenerator, numbers: range, tick: ProgressCallback) -> None:
    """Write sessions of 500 messages; the first forty belong to one user."""
    requests: list[bytes] = []
    for number in numbers:
        owner = {"user_id": USER} if number < USER_SESSIONS else {}
        session_id = f"stored-{number}"
        requests.append(build_request("POST", "/sessions", {"session_id": session_id, **owner}))
        requests += _build_batch_requests(session_id, generator, SESSION_MESSAGES // BATCH_MESSAGES)
    await send_concurrently(port, [requests], tick)


async def measure_search(
    port: int, generator: ConversationGenerator, sizes: RunSizes, tick: ProgressCallback
) -> list[BenchmarkResult]:
    """The ten best of one session's 500 messages, and of all that one user's sessions hold."""
    results: list[BenchmarkResult] = []
    pick = random.Random(1)
    stored = 0
    for sessions in sizes.stored_sessions:
        await store_sessions(port, generator, range(stored, sessions), tick)
        stored = sessions
        case = f"{sessions * SESSION_MESSAGES} stored"
        near = [
            _build_search_request(f"stored-{pick.randrange(min(sessions, 20))}", generator) for _ in range(sizes.reads)
        ]
        await send_concurrently(
            port, [[_build_search_request(f"stored-{number}", generator) for number in range(min(sessions, 20))]], tick
        )
        results.append(summarize_timing("search, session of 500", case, await send_concurrently(port, [near], tick)))
    rows = min(stored, USER_SESSIONS) * SESSION_MESSAGES
    wide = [_build_search_request("stored-0", generator, scope="user") for _ in range(max(1, sizes.reads // 5))]
    await send_concurrently(port, [wide[:1]], tick)
    results.append(summarize_timing("search, scope user", f"{rows} rows", await send_concurrently(port, [wide], tick)))
    return results


async def measure_first_searches(
    port: int, generator: ConversationGenerator, sizes: RunSizes, tick: ProgressCallback
) -> list[BenchmarkResult]:
    """The first search of each session after a restart, when nothing of it is in memory."""
    sessions = min(sizes.stored_sessions[-1], sizes.reads)
    first = [_build_search_request(f"stored-{number}", generator) for number in range(sessions)]
    timing = await send_concurrently(port, [first], tick)
    return [summarize_timing("search, first after a restart", f"{SESSION_MESSAGES} rows", timing)]


def _build_search_request(session_id: str, generator: ConversationGenerator, scope: str = "session") -> bytes:
    body = {"query": generator.query(), "top_k": 10, "scope": scope}
    return build_request("POST", session_path(session_id, "/search"), body)


Workload = Callable[[int, ConversationGenerator, RunSizes, ProgressCallback], Awaitable[list[BenchmarkResult]]]

WRITES: Sequence[Workload] = (measure_ingest, measure_batches)
READS: Sequence[Workload] = (measure_context, measure_search)
