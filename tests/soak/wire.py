"""Requests of one client to any node, at a common pace, asked again where the node may ask for patience."""

import asyncio
from contextlib import suppress
from typing import Any

import msgspec

from benchmarks.measurement.http_connection import HttpConnection, HttpResponse
from tests.cluster.asking import header, told
from tests.cluster.waiting import pause
from tests.soak.tally import Tally

PATIENCE_S = 120.0
"""Within so long every request has its answer, however busy the machine is."""
RETRY_S = 0.2
CATCH_UP_S = 1.0
"""What was missed of the pace is made up for so long, and no longer: a slow moment is followed by no storm."""

REFUSALS = frozenset({"not_ready", "no_leader", "overloaded", "unavailable", "outcome_unknown"})
"""Documented codes of 503 and 504 that a node may answer a client of good behaviour. All else from 500 on is broken."""


class GivenUpError(Exception):
    """A request got no answer that a client can go on with; it is noted already."""


class Pace:
    """So many requests a second, of all clients together."""

    def __init__(self, rate: float) -> None:
        self._every_s = 1 / rate
        self._next_s = 0.0

    async def turn(self) -> None:
        """Wait until the next request is due."""
        now_s = asyncio.get_running_loop().time()
        self._next_s = max(self._next_s + self._every_s, now_s - CATCH_UP_S)
        if self._next_s > now_s:
            await pause(self._next_s - now_s)


class Wire:
    """Connections of one client: to each node one for each lane, kept open."""

    def __init__(self, pace: Pace, tally: Tally) -> None:
        self._pace = pace
        self._tally = tally
        self._connections: dict[tuple[int, int], HttpConnection] = {}

    async def ask(self, kind: str, port: int, request: bytes, *, lane: int = 0) -> tuple[HttpResponse, int]:
        """Return the answer and the port that gave it.

        Raises:
            GivenUpError: There is none within `PATIENCE_S`, or one that must not be.
        """
        asked, last = request[:200].partition(b" HTTP/")[0].decode(), "no answer"
        with suppress(TimeoutError):
            async with asyncio.timeout(PATIENCE_S):
                while True:
                    answer = await self._once(kind, port, lane, request)
                    if answer is not None and answer.status == 307:
                        port = _leader_port(answer)
                    elif answer is not None and answer.status < 500:
                        return answer, port
                    else:
                        last = told(answer)
                        self._judge_refusal(answer, asked)
                        await pause(RETRY_S)
        self._tally.note_broken(f"{asked}: not done within {PATIENCE_S:g} s, last {last}")
        raise GivenUpError

    async def hang_up_on(self, kind: str, port: int, request: bytes, after_s: float) -> None:
        """Send a request, or a part of one, and be gone before its answer."""
        await self._pace.turn()
        self._tally.requests[kind] += 1
        with suppress(OSError, TimeoutError):
            async with HttpConnection.connect(port) as connection, asyncio.timeout(after_s):
                await connection.send(request)

    def close(self) -> None:
        """Hang up everywhere."""
        for connection in self._connections.values():
            connection.close()
        self._connections.clear()

    async def _once(self, kind: str, port: int, lane: int, request: bytes) -> HttpResponse | None:
        """Return an answer; None when the node hung up, as it may on a connection that was idle for long."""
        await self._pace.turn()
        self._tally.requests[kind] += 1
        try:
            connection = self._connections.get((port, lane))
            if connection is None or not connection.is_open:
                connection = self._connections[port, lane] = await HttpConnection.open(port)
            return await connection.send(request)
        except OSError as error:
            self._connections.pop((port, lane), None)
            self._tally.refused[type(error).__name__] += 1
            return None
        except asyncio.CancelledError:  # an answer that comes later would be taken for that of the next request
            self._connections.pop((port, lane)).close()
            raise

    def _judge_refusal(self, answer: HttpResponse | None, asked: str) -> None:
        if answer is None:
            return
        code = problem_code(answer)
        self._tally.refused[code] += 1
        if code not in REFUSALS:
            self._tally.note_broken(f"{asked} was answered {told(answer)}")
            raise GivenUpError


def problem_code(answer: HttpResponse) -> str:
    """Return the code of an error answer, its status where it has none."""
    try:
        problem: dict[str, Any] = msgspec.json.decode(answer.body)
        return str(problem["code"])
    except (msgspec.DecodeError, KeyError, TypeError):
        return str(answer.status)


def log_index(answer: HttpResponse) -> int:
    """Return the log index that an answer names."""
    return int(header(answer, b"engram-index") or 0)


def _leader_port(answer: HttpResponse) -> int:
    location = header(answer, b"location") or b""
    return int(location.split(b":")[2].split(b"/")[0])
