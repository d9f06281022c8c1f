"""Send one client's requests to any node, at a rate shared by all clients, and retry the retryable errors."""

import asyncio
from contextlib import suppress
from typing import Any

import msgspec

from benchmarks.measurement.http_connection import HttpConnection, HttpResponse
from tests.cluster.http_requests import format_response, get_header
from tests.cluster.waiting import pause
from tests.soak.tally import SoakCounters

RESPONSE_S_MAX = 120.0
"""Every request must get its response within this time, however busy the machine is."""
RETRY_S = 0.2
CATCH_UP_S = 1.0
"""The pacer catches up on at most this much lost time, so that a slow moment is not followed by a burst."""

RETRYABLE_CODES = frozenset({"not_ready", "no_leader", "overloaded", "unavailable", "outcome_unknown"})
"""Documented 503 and 504 problem codes that a well-behaved client may receive. Any other 5xx response is a violation."""


class RequestAbandonedError(Exception):
    """A request got no usable response; the violation has already been recorded."""


class RequestPacer:
    """Limits all clients together to `rate` requests per second."""

    def __init__(self, rate: float) -> None:
        self._every_s = 1 / rate
        self._next_s = 0.0

    async def wait_for_slot(self) -> None:
        """Wait until the next request is due."""
        now_s = asyncio.get_running_loop().time()
        self._next_s = max(self._next_s + self._every_s, now_s - CATCH_UP_S)
        if self._next_s > now_s:
            await pause(self._next_s - now_s)


class RetryingClient:
    """The persistent connections of one client: one per node and lane."""

    def __init__(self, pace: RequestPacer, tally: SoakCounters) -> None:
        self._pace = pace
        self._tally = tally
        self._connections: dict[tuple[int, int], HttpConnection] = {}

    async def send(self, kind: str, port: int, request: bytes, *, lane: int = 0) -> tuple[HttpResponse, int]:
        """Return the response and the port of the node that sent it.

        Raises:
            RequestAbandonedError: There is no response within `RESPONSE_S_MAX`, or it is a server error that is not retryable.
        """
        request_line, last = request[:200].partition(b" HTTP/")[0].decode(), "no answer"
        with suppress(TimeoutError):
            async with asyncio.timeout(RESPONSE_S_MAX):
                while True:
                    response = await self._send_once(kind, port, lane, request)
                    if response is not None and response.status == 307:
                        port = _parse_leader_port(response)
                    elif response is not None and response.status < 500:
                        return response, port
                    else:
                        last = format_response(response)
                        self._check_refusal(response, request_line)
                        await pause(RETRY_S)
        self._tally.record_violation(f"{request_line}: not done within {RESPONSE_S_MAX:g} s, last {last}")
        raise RequestAbandonedError

    async def send_and_disconnect(self, kind: str, port: int, request: bytes, after_s: float) -> None:
        """Send a request, or part of one, and disconnect before the response."""
        await self._pace.wait_for_slot()
        self._tally.requests[kind] += 1
        with suppress(OSError, TimeoutError):
            async with HttpConnection.connect(port) as connection, asyncio.timeout(after_s):
                await connection.send(request)

    def close(self) -> None:
        """Close all connections."""
        for connection in self._connections.values():
            connection.close()
        self._connections.clear()

    async def _send_once(self, kind: str, port: int, lane: int, request: bytes) -> HttpResponse | None:
        """Return the response, or None if the node closed the connection, as it may after a long idle time."""
        await self._pace.wait_for_slot()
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

    def _check_refusal(self, response: HttpResponse | None, request_line: str) -> None:
        if response is None:
            return
        code = get_problem_code(response)
        self._tally.refused[code] += 1
        if code not in RETRYABLE_CODES:
            self._tally.record_violation(f"{request_line} was answered {format_response(response)}")
            raise RequestAbandonedError


def get_problem_code(response: HttpResponse) -> str:
    """Return the problem code of an error response, or its HTTP status if it has none."""
    try:
        problem: dict[str, Any] = msgspec.json.decode(response.body)
        return str(problem["code"])
    except msgspec.DecodeError, KeyError, TypeError:
        return str(response.status)


def get_log_index(response: HttpResponse) -> int:
    """Return the log index in the `Engram-Index` header of a response."""
    return int(get_header(response, b"engram-index") or 0)


def _parse_leader_port(response: HttpResponse) -> int:
    location = get_header(response, b"location") or b""
    return int(location.split(b":")[2].split(b"/")[0])
