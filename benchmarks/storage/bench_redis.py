"""How fast is Redis filled, how much memory does a chat take there, and what do requests notice when it fails?

    python -m benchmarks.storage.bench_redis            all of it, a minute; writes results/redis.json
    python -m benchmarks.storage.bench_redis --quick    each part once, small; writes nothing

A real redis-server and a real node, each in a process of its own, and one client in this one.
"""

import argparse
import http.client
import json
import sys
import tempfile
import time
import uuid
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import NamedTuple

import msgspec
import uvloop
from rich.console import Console
from rich.table import Table

from benchmarks.measurement.timing import BenchmarkResult, Timing, describe_machine, summarize_timing
from engram import __version__
from engram.events import Chunk, Event, MessageAppended, MessageEmbedded, encode
from engram.projections.primary.store import PrimaryStore
from engram.projections.redis.backfill import rebuild
from engram.projections.redis.projection import open_redis
from engram.settings.catalog import REDIS_TTL_S
from engram.util.clock import SystemClock
from tests.projections.histories import Entry
from tests.redis_server import HAS_REDIS, NO_REDIS, RedisServer
from tests.server_process import ServerProcess, find_free_port

RESULTS = Path(__file__).parents[1] / "results"
WINDOW = 24
"""Messages of a session that a fill writes: those that a context reads by default."""

TEXT = "The ferry to the island leaves at nine, and the tickets are sold on board, so bring some coins. "
CHAT_TURNS = 10
QUESTION_BYTES = 100
ANSWER_BYTES = (100, 2_000)
BATCH = 500
READY_S = 60.0


class RunSizes(NamedTuple):
    """The sizes of a run."""

    messages: int
    sessions: int
    """Sessions of the node that gets the requests."""
    session_messages: int
    """Messages in each session."""
    requests: int


FULL = RunSizes(messages=100_000, sessions=200, session_messages=30, requests=1_000)
QUICK = RunSizes(messages=2_400, sessions=5, session_messages=30, requests=40)


class Report(msgspec.Struct, kw_only=True):
    """The results of one run, as they are written to the file."""

    version: str
    machine: dict[str, str]
    results: list[BenchmarkResult]


def main(arguments: Sequence[str]) -> int:
    """Measure, show a table, and keep the results of a full run."""
    parser = argparse.ArgumentParser(prog="bench_redis", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--quick", action="store_true", help="each part once, small, and keep nothing")
    options = parser.parse_args(arguments)
    if not HAS_REDIS:
        Console().print(f"SKIP: {NO_REDIS}", style="bold red")
        return 0
    sizes = QUICK if options.quick else FULL
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        results = [*_measure_rebuilds(folder, sizes), *_measure_requests(folder, sizes)]
    Console().print(_build_table(results))
    if not options.quick:
        report = Report(version=__version__, machine=describe_machine(), results=results)
        RESULTS.mkdir(exist_ok=True)
        (RESULTS / "redis.json").write_bytes(msgspec.json.format(msgspec.json.encode(report), indent=2) + b"\n")
    return 0


def _measure_rebuilds(folder: Path, sizes: RunSizes) -> list[BenchmarkResult]:
    """Measure how fast a key space is written: sessions that fit into their windows, and long ones."""
    results: list[BenchmarkResult] = []
    for each in (WINDOW, 10 * WINDOW):
        with RedisServer(folder / f"fill-{each}" / "redis", find_free_port()) as server:
            measurement = _measure_rebuild(folder / f"fill-{each}", server.url, messages=sizes.messages, each=each)
            results.append(uvloop.run(measurement))
    return results


async def _measure_rebuild(folder: Path, url: str, *, messages: int, each: int) -> BenchmarkResult:
    primary = await PrimaryStore.open(folder / "projections.db")
    await _populate_primary(primary, messages=messages, each=each)
    redis = open_redis(url, node_id=1, window=WINDOW)
    before_kb = _rss_kb()
    started_s = time.perf_counter()
    written = await rebuild(
        redis, primary, lambda _: None, log_store="bench", ttl_s=REDIS_TTL_S.default, clock=SystemClock()
    )
    run_s = time.perf_counter() - started_s
    grown_mb = max(0, _rss_kb() - before_kb) / 1024
    await redis.close()
    await primary.close()
    return BenchmarkResult(
        question=f"rebuild of {messages} messages, {each} a session",
        case=f"{written} of them are kept in Redis",
        per_s=round(messages / run_s, 1),
        value=round(grown_mb, 1),
        unit="MiB of memory more",
    )


async def _populate_primary(primary: PrimaryStore, *, messages: int, each: int) -> None:
    vector = Chunk(start=0, end=10, vector=bytes(512))
    now_ms = SystemClock().now_ms()
    entries: list[Entry] = []
    for number in range(messages):
        session_id, message_id = f"session-{number // each}", f"message-{number}"
        events: list[Event] = [
            MessageAppended(
                session_id=session_id, at_ms=now_ms, message_id=message_id, role="user", text=TEXT, tokens=22
            ),
            MessageEmbedded(
                session_id=session_id,
                at_ms=now_ms,
                message_id=message_id,
                source_index=0,
                model="m",
                dimension=256,
                chunks=[vector],
            ),
        ]
        entries.append(Entry(number + 1, encode(events)))
        if len(entries) == BATCH:
            await primary.apply(entries)
            entries = []
    if entries:
        await primary.apply(entries)


def _rss_kb() -> int:
    status = Path("/proc/self/status").read_text()
    return next(int(line.split()[1]) for line in status.splitlines() if line.startswith("VmRSS"))


class _NodeClient:
    """One connection that is kept open, and the sessions to ask for in turn."""

    def __init__(self, node: ServerProcess, sizes: RunSizes) -> None:
        self._connection = http.client.HTTPConnection("127.0.0.1", node.port, timeout=30)
        self._sizes = sizes
        self._turn = 0

    def request(self, method: str, path: str, body: object = None) -> bytes:
        """Send a request, and return the body of the answer.

        Raises:
            AssertionError: The answer is an error: no request may fail because of Redis.
        """
        data = None if body is None else json.dumps(body)
        self._connection.request(method, path, data, {"Content-Type": "application/json"})
        response = self._connection.getresponse()
        content = response.read()
        assert response.status in {200, 204}, f"{method} {path}: {response.status} {content!r}"
        return content

    def write_all(self) -> None:
        """Write every session."""
        for number in range(self._sizes.sessions):
            messages = [{"role": "user", "content": f"{TEXT} {n}"} for n in range(self._sizes.session_messages)]
            self.request("POST", f"/sessions/s{number}/messages", {"messages": messages})
            self.request("PUT", f"/sessions/s{number}/core-memory", {"fact": f"fact of {number}"})

    def get_next_context(self) -> None:
        """Ask for the context of the next session, without a search, so that the time is that of the reads."""
        self._turn = (self._turn + 1) % self._sizes.sessions
        self.request("GET", f"/sessions/s{self._turn}/context?long_term_top_k=0")

    def get_next_core_memory(self) -> None:
        """Ask for the core memory of the next session."""
        self._turn = (self._turn + 1) % self._sizes.sessions
        self.request("GET", f"/sessions/s{self._turn}/core-memory")

    def wait_current(self) -> None:
        """Wait until Redis answers for all sessions."""
        ends_s = time.perf_counter() + READY_S
        while time.perf_counter() < ends_s:
            dependencies = json.loads(self.request("GET", "/ready"))["dependencies"]
            if any(
                each["name"] == "redis" and each["detail"].startswith(("current", "not used")) for each in dependencies
            ):
                return
        raise AssertionError("Redis did not become current")


def _measure_requests(folder: Path, sizes: RunSizes) -> list[BenchmarkResult]:
    results: list[BenchmarkResult] = []
    with ServerProcess(folder / "alone", find_free_port()) as node:
        client = _NodeClient(node, sizes)
        client.write_all()
        results += _time_both_routes("without Redis", client, sizes)
    server = RedisServer(folder / "redis", find_free_port(), appendonly=True)
    with server, ServerProcess(folder / "node", find_free_port(), {"REDIS_URL": server.url}) as node:
        client = _NodeClient(node, sizes)
        client.write_all()
        for case, inject_fault, undo in _fault_scenarios(server):
            client.wait_current()
            client.get_next_context()
            inject_fault()
            results += _time_both_routes(case, client, sizes)
            undo()
        results += [_measure_chat_size(client, server, sizes.sessions, answer_bytes) for answer_bytes in ANSWER_BYTES]
    return results


def _measure_chat_size(client: _NodeClient, server: RedisServer, chats: int, answer_bytes: int) -> BenchmarkResult:
    text = TEXT * (answer_bytes // len(TEXT) + 1)
    turn = [{"role": "user", "content": text[:QUESTION_BYTES]}, {"role": "assistant", "content": text[:answer_bytes]}]
    client.wait_current()
    before_bytes = _count_key_bytes(server)
    for _ in range(chats):
        client.request("POST", f"/sessions/{uuid.uuid4()}/messages", {"messages": turn * CHAT_TURNS})
    client.wait_current()
    return BenchmarkResult(
        question=f"a chat of {CHAT_TURNS} turns",
        case=f"answers of {answer_bytes} bytes",
        value=round((_count_key_bytes(server) - before_bytes) / chats / 1000, 1),
        unit="KB in Redis",
    )


def _count_key_bytes(server: RedisServer) -> int:
    with server.client() as client:
        return sum(client.memory_usage(key, samples=0) for key in client.keys("*"))


def _fault_scenarios(server: RedisServer) -> list[tuple[str, Callable[[], None], Callable[[], None]]]:
    def nothing() -> None:
        pass

    return [
        ("Redis current", nothing, nothing),
        ("Redis flushed just before", server.flush, nothing),
        ("Redis paused just before", server.pause, server.resume),
        ("Redis stopped just before", server.stop, server.start),
        ("Redis killed just before", server.kill, server.start),
    ]


def _time_both_routes(case: str, client: _NodeClient, sizes: RunSizes) -> list[BenchmarkResult]:
    return [
        _time_requests("GET context", case, client.get_next_context, sizes.requests),
        _time_requests("GET core-memory", case, client.get_next_core_memory, sizes.requests),
    ]


def _time_requests(question: str, case: str, request: Callable[[], None], count: int) -> BenchmarkResult:
    latencies_s: list[float] = []
    for _ in range(count):
        started_s = time.perf_counter()
        request()
        latencies_s.append(time.perf_counter() - started_s)
    result = summarize_timing(question, case, Timing(latencies_s, sum(latencies_s)))
    return msgspec.structs.replace(result, value=round(1000 * max(latencies_s), 1), unit="ms at most")


def _build_table(results: Sequence[BenchmarkResult]) -> Table:
    table = Table(title="Redis")
    for heading in ("what", "case", "a second", "p50 ms", "p99 ms", "besides"):
        table.add_column(heading, justify="left" if heading in {"what", "case"} else "right")
    for each in results:
        numbers = (each.per_s, each.p50_ms, each.p99_ms)
        cells = ["" if number is None else f"{number:,.2f}" for number in numbers]
        table.add_row(each.question, each.case, *cells, f"{each.value} {each.unit}")
    return table


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
