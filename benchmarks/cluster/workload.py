"""The workload for a cluster of three nodes, engram's or another: writes for some seconds, reads after writes, and idle time."""

import asyncio
import os
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from itertools import cycle
from pathlib import Path
from typing import NamedTuple, Protocol, Self

from benchmarks.measurement.http_connection import HttpConnection, HttpResponse
from benchmarks.measurement.random_conversations import ConversationGenerator
from benchmarks.measurement.timing import Timing

BATCH_MESSAGES = 100

READ_STATUS = 200
STORED_STATUSES = frozenset({200, 204})
MOVED_STATUSES = frozenset({307, 503})

CLOCK_TICKS = os.sysconf("SC_CLK_TCK")
"""Ticks per second, the unit of a process's time in /proc."""

Turn = Mapping[str, str]


class UnexpectedResponseError(Exception):
    """A node answered something else than the workload counts on."""


class LeaderMovedError(Exception):
    """The leader changed during a measurement, which is void."""


class RunningCluster(NamedTuple):
    """A running cluster."""

    pids: Mapping[int, int]
    """The process that listens at each port of 127.0.0.1."""
    find_leader: Callable[[], Awaitable[int]]
    """Returns the port of the leader, once all follow one."""


class SystemUnderTest(Protocol):
    """A cluster to measure, and how it is asked over HTTP and JSON."""

    name: str

    def running(self, folder: Path) -> AbstractAsyncContextManager[RunningCluster]:
        """Run three nodes with their data in `folder`, which is new; entered once they serve."""

    def build_write_request(self, session_id: str, number: int, turn: Turn) -> bytes:
        """Return the request that stores one message."""

    def build_batch_request(self, session_id: str, first: int, turns: Sequence[Turn]) -> bytes:
        """Return the request that stores all of `turns` or none."""

    def build_read_request(self, session_id: str, number: int, *, linearizable: bool) -> bytes:
        """Return the request that reads one message, from the node's local state unless `linearizable`."""

    def build_read_own_write_request(self, session_id: str, number: int, acknowledged: HttpResponse) -> bytes:
        """Return the request with which the writer reads its message back; `acknowledged` is the answer to the write."""

    def is_missing(self, response: HttpResponse) -> bool:
        """Return whether `response`, to a read, says that there is no such message."""


class WriteCase(NamedTuple):
    """One write case, with `connections` that write at the same time."""

    name: str
    connections: int
    messages: int
    """Messages per request."""
    rate_max: int
    """Messages a second for which there are texts; at a higher rate they are repeated."""


CASES = (
    WriteCase("1 connection", 1, 1, 1_500),
    WriteCase("8 connections", 8, 1, 4_000),
    WriteCase("64 connections", 64, 1, 6_000),
    WriteCase("batches of 100, 1 connection", 1, BATCH_MESSAGES, 8_000),
    WriteCase("batches of 100, 8 connections", 8, BATCH_MESSAGES, 12_000),
)


class WorkloadMessages:
    """The messages of every case: the same ones for every system and every round."""

    def __init__(self, seed: int, seconds: float) -> None:
        generator = ConversationGenerator(seed)
        self._turns = {
            case: [
                list(generator.turns(max(case.messages, round(case.rate_max * seconds / case.connections))))
                for _ in range(case.connections)
            ]
            for case in CASES
        }

    def build_requests(self, case: WriteCase, system: SystemUnderTest) -> list[list[bytes]]:
        """Return the requests of each connection; each has a session of its own."""
        return [
            _build_write_requests(system, f"{case.connections}x{case.messages}-{position}", turns, case.messages)
            for position, turns in enumerate(self._turns[case])
        ]


def _build_write_requests(
    system: SystemUnderTest, session_id: str, turns: Sequence[Turn], batch_size: int
) -> list[bytes]:
    if batch_size == 1:
        return [system.build_write_request(session_id, number, turn) for number, turn in enumerate(turns)]
    return [
        system.build_batch_request(session_id, first, turns[first : first + batch_size])
        for first in range(0, len(turns) - batch_size + 1, batch_size)
    ]


async def time_writes(port: int, requests: Sequence[Sequence[bytes]], seconds: float) -> Timing:
    """Send each list of requests over a connection of its own, again and again, for so long.

    Raises:
        LeaderMovedError, UnexpectedResponseError: In an exception group; one was not stored.
    """
    connections = [await HttpConnection.open(port) for _ in requests]
    latencies_s: list[float] = []
    started_s = time.perf_counter()
    async with asyncio.TaskGroup() as group:
        for connection, connection_requests in zip(connections, requests, strict=True):
            group.create_task(_write_until(started_s + seconds, connection, connection_requests, latencies_s))
    run_s = time.perf_counter() - started_s
    for connection in connections:
        connection.close()
    return Timing(latencies_s, run_s)


async def _write_until(
    end_s: float, connection: HttpConnection, requests: Sequence[bytes], latencies_s: list[float]
) -> None:
    sent_s = time.perf_counter()
    for request in cycle(requests):
        _check_stored(await connection.send(request))
        received_s = time.perf_counter()
        latencies_s.append(received_s - sent_s)
        if received_s >= end_s:
            return
        sent_s = received_s


def _check_stored(response: HttpResponse) -> HttpResponse:
    if response.status in MOVED_STATUSES:
        raise LeaderMovedError(response.body[:500].decode(errors="replace"))
    if response.status not in STORED_STATUSES:
        raise UnexpectedResponseError(f"{response.status}: {response.body[:500].decode(errors='replace')}")
    return response


def message_id(number: int) -> str:
    """Return the id of a message that is to be read."""
    return f"m-{number}"


class WriteReadClient:
    """A connection to the leader for writes, and one to any node for reads right after them."""

    def __init__(
        self,
        leader: HttpConnection,
        reader: HttpConnection,
        system: SystemUnderTest,
        session_id: str,
        turns: Iterator[Turn],
    ) -> None:
        self._leader = leader
        self._reader = reader
        self._system = system
        self._session_id = session_id
        self._turns = enumerate(turns)

    @classmethod
    @asynccontextmanager
    async def connected(
        cls, leader_port: int, reader_port: int, system: SystemUnderTest, turns: Iterator[Turn]
    ) -> AsyncIterator[Self]:
        """Connect, and write the first of `turns`; each measured read is preceded by a write of the next one."""
        async with HttpConnection.connect(leader_port) as leader, HttpConnection.connect(reader_port) as reader:
            pair = cls(leader, reader, system, f"reads-{reader_port}", turns)
            number, _ = await pair._write_next()
            await pair._time_read(system.build_read_request(pair._session_id, number, linearizable=True))
            yield pair

    async def count_stale_reads(self, count: int) -> int:
        """Read from the node's local state right after each write; return how many writes were missing."""
        missed = 0
        for _ in range(count):
            number, _ = await self._write_next()
            response = await self._reader.send(
                self._system.build_read_request(self._session_id, number, linearizable=False)
            )
            missed += self._system.is_missing(response)
        return missed

    async def time_local(self, count: int) -> Timing:
        """After each write, read the first message from the node's local state."""
        request = self._system.build_read_request(self._session_id, 0, linearizable=False)
        return await self._time_reads_after_writes(count, lambda _number, _stored: request)

    async def time_linearizable(self, count: int) -> Timing:
        """Read each write with a linearizable read, as another client has to."""
        return await self._time_reads_after_writes(
            count, lambda number, _stored: self._system.build_read_request(self._session_id, number, linearizable=True)
        )

    async def time_after_writes(self, count: int) -> Timing:
        """Read each write as its writer does, which knows the log index."""
        return await self._time_reads_after_writes(
            count, lambda number, stored: self._system.build_read_own_write_request(self._session_id, number, stored)
        )

    async def _time_reads_after_writes(self, count: int, request: Callable[[int, HttpResponse], bytes]) -> Timing:
        latencies_s = [await self._time_read(request(*await self._write_next())) for _ in range(count)]
        return Timing(latencies_s, sum(latencies_s))

    async def _write_next(self) -> tuple[int, HttpResponse]:
        number, turn = next(self._turns)
        request = self._system.build_write_request(self._session_id, number, {"id": message_id(number), **turn})
        return number, _check_stored(await self._leader.send(request))

    async def _time_read(self, request: bytes) -> float:
        started_s = time.perf_counter()
        response = await self._reader.send(request)
        latency_s = time.perf_counter() - started_s
        if response.status in MOVED_STATUSES:
            raise LeaderMovedError(response.body[:500].decode(errors="replace"))
        if response.status != READ_STATUS or self._system.is_missing(response):
            raise UnexpectedResponseError(f"a read missed a write: {response.status}: {response.body[:500]!r}")
        return latency_s


async def measure_idle(pids: Sequence[int], seconds: float) -> list[float]:
    """Return how much of a core each process uses while it gets no requests, in percent."""
    before_s = [_read_cpu_time_s(pid) for pid in pids]
    started_s = time.perf_counter()
    await asyncio.sleep(seconds)
    waited_s = time.perf_counter() - started_s
    return [100 * (_read_cpu_time_s(pid) - start_s) / waited_s for pid, start_s in zip(pids, before_s, strict=True)]


def resident_mb(pid: int) -> float:
    """Return the memory that a process has resident, in megabytes."""
    pages = int(Path(f"/proc/{pid}/statm").read_text().split()[1])
    return pages * os.sysconf("SC_PAGE_SIZE") / 1e6


def _read_cpu_time_s(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    user_ticks, system_ticks = int(fields[11]), int(fields[12])
    return (user_ticks + system_ticks) / CLOCK_TICKS
