"""Clients that write and read continuously, each in its own session, and track what their reads must return.

A write is resent with the same ids until it is acknowledged. After many writes the client immediately reads its data
back, through varying routes. The node may be down for a while, but whenever it is up it must respond in time and return
what was written.
"""

import asyncio
import random
from collections import Counter
from collections.abc import AsyncIterator, Callable, Iterator, Mapping
from contextlib import asynccontextmanager, contextmanager
from dataclasses import dataclass
from functools import partial
from time import perf_counter
from typing import Any, NamedTuple

import msgspec

from benchmarks.measurement.http_connection import HttpConnection, HttpResponse, build_request, session_path
from benchmarks.measurement.random_conversations import ConversationGenerator
from engram.errors import unwrap_exception_group
from tests.cluster.http_requests import format_response, get_header
from tests.cluster.waiting import pause
from tests.projection_drill.expectations import (
    ExpectedMessage,
    ExpectedSession,
    check_context,
    check_facts,
    check_hits,
    check_page,
)
from tests.projection_drill.uptime import DowntimeTracker

BATCH_MESSAGES = 5
FACTS_MAX = 8
RESPONSE_S_MAX = 15.0
"""Far longer than any response may take: a node that is silent for this long is broken, and the client moves on."""

RETRY_S = 0.02
FINISH_S_MAX = 60.0
"""How long the clients may take to finish their pending requests."""

MISTAKES_MAX = 50
"""A client stops after recording this many wrong responses."""


class GuaranteeViolationError(AssertionError):
    """The node responded in a way that no client may ever see, so the client cannot continue."""


@dataclass(frozen=True, slots=True, kw_only=True)
class WorkloadOptions:
    """How clients behave."""

    clients: int = 8
    long_lived_clients: int = 2
    """The number of clients that never delete their session, so that it keeps growing."""
    pause_s: float = 0.01
    """The average pause between two requests of one client."""
    write_share: float = 0.7
    read_share: float = 0.6
    """The probability that a client reads in one iteration, as `write_share` is for writes. Some reads therefore follow a
    write immediately, and others come long after the last write.
    """
    short_term_count: int = 10
    """The node's SHORT_TERM_COUNT setting. Kept small so that the window moves constantly."""


class RequestSample(NamedTuple):
    """One request that got a response."""

    kind: str
    """`write`, `delete` or `read`. Deletions are counted separately because they wait until the data is erased from disk."""
    at_s: float
    took_s: float
    status: int


class _Write(NamedTuple):
    kind: str
    request: bytes
    on_acknowledged: Callable[[], None]
    """Updates the expected session once the write is acknowledged."""


class Client:
    """One session's only writer, and its reader."""

    def __init__(self, number: int, port: int, seed: str, options: WorkloadOptions, uptime: DowntimeTracker) -> None:
        self.expected = ExpectedSession(f"s-{number}")
        self.samples: list[RequestSample] = []
        self.outcomes: Counter[str] = Counter()
        self.mistakes: list[str] = []
        """Descriptions of the wrong responses received."""
        self.acknowledged = 0
        """The number of acknowledged messages."""
        self.is_quiet = False
        """Whether the client only reads. The last write must be visible even if no other write follows it."""
        self._port = port
        self._options = options
        self._uptime = uptime
        self._random = random.Random(f"{seed} client {number}")
        self._generator = ConversationGenerator(self._random.randrange(2**32))
        self._deletes_session = number >= options.long_lived_clients
        self._count = 0
        self._connection: HttpConnection | None = None

    async def run(self, stopping: asyncio.Event) -> None:
        """Write and read until `stopping` is set, finishing any pending request."""
        try:
            while not stopping.is_set() and len(self.mistakes) < MISTAKES_MAX:
                if not self.is_quiet and self._random.random() < self._options.write_share:
                    await self._write(self._next_write())
                if self._random.random() < self._options.read_share:
                    await self._read_back()
                await pause(self._options.pause_s * self._random.uniform(0, 2))
        finally:
            self._disconnect()

    def unique_word(self, message_id: str) -> str:
        """Return the word that only this message has."""
        return f"zq{self.expected.session_id}{message_id}k".replace("-", "x")

    def _path(self, rest: str = "") -> str:
        return session_path(self.expected.session_id, rest)

    def _next_write(self) -> _Write:
        if not self.expected.exists:
            return self._create()
        kinds = ("append", "batch", "pin", "unpin", "delete", "forget")
        (kind,) = self._random.choices(kinds, (60, 8, 12, 8, 6, 0.5 if self._deletes_session else 0))
        if kind == "forget":
            return _Write("delete", build_request("DELETE", self._path()), self.expected.forget)
        if kind == "delete" and self.expected.messages:
            return self._delete()
        if kind in {"pin", "unpin"}:
            return self._change_facts(pins=kind == "pin")
        return self._append(BATCH_MESSAGES if kind == "batch" else 1)

    def _change_facts(self, *, pins: bool) -> _Write:
        """Pin or unpin a fact as `pins` requests, but always pin if there are no facts and unpin if there are FACTS_MAX."""
        count = len(self.expected.facts)
        return self._pin() if count == 0 or (pins and count < FACTS_MAX) else self._unpin()

    def _next_id(self, letter: str) -> str:
        self._count += 1
        return f"{letter}{self._count}"

    def _create(self) -> _Write:
        session_id = self.expected.session_id
        body = {"session_id": session_id, "agent_id": f"agent-{self._random.randrange(2)}", "user_id": "ann"}

        def note() -> None:
            self.expected.exists = True

        return _Write("write", build_request("POST", "/sessions", body), note)

    def _append(self, count: int) -> _Write:
        new_messages: dict[str, ExpectedMessage] = {}
        for number in range(len(self.expected.messages), len(self.expected.messages) + count):
            message_id = self._next_id("m")
            text = f"{self._generator.text()} {self.unique_word(message_id)}"
            new_messages[message_id] = ExpectedMessage("assistant" if number % 2 else "user", text)
        drafts = [{"id": key, "role": message.role, "content": message.text} for key, message in new_messages.items()]
        body = drafts[0] if count == 1 else {"messages": drafts}

        def note() -> None:
            self.expected.messages |= new_messages
            self.acknowledged += len(new_messages)

        return _Write("write", build_request("POST", self._path("/messages"), body), note)

    def _pin(self) -> _Write:
        fact_id = self._next_id("f")
        fact = f"{self._generator.query()} {fact_id}"

        def note() -> None:
            self.expected.facts[fact_id] = fact

        return _Write("write", build_request("PUT", self._path("/core-memory"), {"id": fact_id, "fact": fact}), note)

    def _unpin(self) -> _Write:
        fact_id = self._random.choice(list(self.expected.facts))

        def note() -> None:
            del self.expected.facts[fact_id]

        return _Write("delete", build_request("DELETE", self._path(f"/core-memory/{fact_id}")), note)

    def _delete(self) -> _Write:
        recent = list(self.expected.messages)[-2 * self._options.short_term_count :]
        message_id = self._random.choice(recent)

        def note() -> None:
            del self.expected.messages[message_id]

        return _Write("delete", build_request("DELETE", self._path(f"/messages/{message_id}")), note)

    async def _write(self, write: _Write) -> None:
        """Send a write, retrying until it is acknowledged.

        Raises:
            GuaranteeViolationError: The node refused the write.
        """
        while (response := await self._send(write.kind, write.request)) is None:
            await pause(RETRY_S)
        if response.status not in {200, 204}:
            raise GuaranteeViolationError(
                f"{self.expected.session_id}: {write.request[:120]!r} was answered {format_response(response)}"
            )
        write.on_acknowledged()
        self.expected.log_index = int(get_header(response, b"engram-index") or 0)

    async def _read_back(self) -> None:
        """Read the session back through a random route, and record any mistake in the response."""
        way = self._random.choice(("context", "context", "facts", "page", "search"))
        request, check = self._build_read(way)
        response = await self._send("read", request)
        if response is None:
            return
        problem = check(response)
        if problem:
            self._record_mistake(f"{way} at entry {get_header(response, b'engram-index')!r}: {problem}")

    def _build_read(self, way: str) -> tuple[bytes, Callable[[HttpResponse], str | None]]:
        """Return a read request and the function that checks its response."""
        expected, count = self.expected, self._options.short_term_count
        if way == "search" and expected.messages:
            target_id = self._random.choice(list(expected.messages)[-count:])
            request = build_request("POST", self._path("/search"), {"query": self.unique_word(target_id), "top_k": 200})
            return request, partial(_check_response, expected, partial(check_hits, expected, target_id))
        if way == "facts":
            return self._build_get("/core-memory"), partial(_check_response, expected, partial(check_facts, expected))
        if way == "page":
            return self._build_get("/messages?order=desc"), partial(
                _check_response, expected, partial(check_page, expected)
            )
        check = partial(check_context, expected, count)
        return self._build_get("/context?max_tokens=1000000"), partial(_check_response, expected, check)

    def _build_get(self, rest: str) -> bytes:
        return build_request("GET", self._path(rest))

    async def _send(self, kind: str, request: bytes) -> HttpResponse | None:
        """Return the node's response; None after a connection error, a timeout or a 5xx status."""
        begun_s = perf_counter()
        try:
            async with asyncio.timeout(RESPONSE_S_MAX):
                if self._connection is None:
                    self._connection = await HttpConnection.open(self._port)
                response = await self._connection.send(request)
        except (OSError, TimeoutError) as error:
            self._disconnect()
            self._record_failure(begun_s, type(error).__name__, request)
            return None
        now_s = perf_counter()
        if response.status >= 500:
            self._record_failure(begun_s, format_response(response), request, key=str(response.status))
            return None
        self.outcomes[str(response.status)] += 1
        self.samples.append(RequestSample(kind, begun_s, now_s - begun_s, response.status))
        return response

    def _record_failure(self, begun_s: float, what: str, request: bytes, *, key: str | None = None) -> None:
        self.outcomes[key or what] += 1
        if not self._uptime.was_down_between(begun_s, perf_counter()):
            self._record_mistake(f"{what} to {request[:120]!r}, and nobody had touched the node")

    def _record_mistake(self, what: str) -> None:
        if len(self.mistakes) < MISTAKES_MAX:
            self.mistakes.append(f"{self.expected.session_id}: {what}")

    def _disconnect(self) -> None:
        if self._connection is not None:
            self._connection.close()
            self._connection = None


class ClientPool:
    """All clients of a drill, with their combined observations."""

    def __init__(self, port: int, seed: str, options: WorkloadOptions, uptime: DowntimeTracker) -> None:
        self.options = options
        self.all = [Client(number, port, seed, options, uptime) for number in range(options.clients)]

    @asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        """Run the clients during the block; on exit, wait for their pending requests.

        Raises:
            GuaranteeViolationError: A write was refused, or was not acknowledged within FINISH_S_MAX of the exit.
        """
        stopping = asyncio.Event()
        try:
            async with asyncio.TaskGroup() as group:
                tasks = [group.create_task(client.run(stopping)) for client in self.all]
                yield
                stopping.set()
                _, unfinished = await asyncio.wait(tasks, timeout=FINISH_S_MAX)
                for task in unfinished:
                    task.cancel()
        except* GuaranteeViolationError as broken:
            raise unwrap_exception_group(broken) from None
        if unfinished:
            raise GuaranteeViolationError(f"what was begun is not acknowledged within {FINISH_S_MAX:g} s")

    @contextmanager
    def read_only(self) -> Iterator[None]:
        """Make the clients only read during the block, once their pending writes have finished."""
        for client in self.all:
            client.is_quiet = True
        try:
            yield
        finally:
            for client in self.all:
                client.is_quiet = False

    @property
    def acknowledged(self) -> int:
        """The number of acknowledged messages, including those deleted since."""
        return sum(client.acknowledged for client in self.all)

    @property
    def mistakes(self) -> list[str]:
        """Descriptions of the wrong responses that the clients received."""
        return [mistake for client in self.all for mistake in client.mistakes]

    def outcomes(self) -> Counter[str]:
        """Return how often each response status and connection error occurred."""
        return sum((client.outcomes for client in self.all), Counter())

    def samples_between(self, from_s: float, to_s: float) -> list[RequestSample]:
        """Return the requests that were in flight at any time between `from_s` and `to_s`."""
        return [
            sample
            for client in self.all
            for sample in client.samples
            if sample.at_s <= to_s and from_s <= sample.at_s + sample.took_s
        ]


def _check_response(
    expected: ExpectedSession, check: Callable[[Mapping[str, Any]], str | None], response: HttpResponse
) -> str | None:
    """Return what is wrong with a response, or None. An unknown session must yield 404 or no results."""
    if response.status == 404:
        return "404, and the session is there" if expected.exists else None
    if response.status != 200:
        return format_response(response)
    body = msgspec.json.decode(response.body)
    if not expected.exists and body != {"results": []}:
        return f"a deleted session is there: {format_response(response)}"
    return check(body) if expected.exists else None
