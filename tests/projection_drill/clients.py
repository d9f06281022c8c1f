"""Clients that write and read all the time, each in a session of its own, and know what they must read.

A write is sent again, under the same ids, until it is acknowledged. After many of them the client reads at once what it
has written, by another way each time. The node may be gone for a while; but while it is there, it has to answer, in
time, and with what was written.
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
"""Far beyond what any answer may take: a node that is silent for so long is broken, and its client goes on."""

RETRY_S = 0.02
FINISH_S_MAX = 60.0
"""How long the clients may need for what they have begun."""

MISTAKES_MAX = 50
"""A client that has been told so much that is wrong has told enough itself."""


class GuaranteeViolationError(AssertionError):
    """The node answered what no client may ever see, so that it cannot go on."""


@dataclass(frozen=True, slots=True, kw_only=True)
class WorkloadOptions:
    """How clients behave."""

    clients: int = 8
    long_lived_clients: int = 2
    """How many never delete their session, so that it grows."""
    pause_s: float = 0.01
    """Between two requests of one client, on average."""
    write_share: float = 0.7
    read_share: float = 0.6
    """How often a client writes, and how often it reads, when its time has come: some reads follow a write at once, and
    some come when nothing was written for long."""
    short_term_count: int = 10
    """The node's setting: short, so that the window moves all the time."""


class RequestSample(NamedTuple):
    """One request that got an answer."""

    kind: str
    """write, delete or read: deleting waits for the disk to be clean."""
    at_s: float
    took_s: float
    status: int


class _Write(NamedTuple):
    kind: str
    request: bytes
    on_acknowledged: Callable[[], None]
    """What its acknowledgement means for what is expected."""


class Client:
    """One session's only writer, and its reader."""

    def __init__(self, number: int, port: int, seed: str, options: WorkloadOptions, uptime: DowntimeTracker) -> None:
        self.expected = ExpectedSession(f"s-{number}")
        self.samples: list[RequestSample] = []
        self.outcomes: Counter[str] = Counter()
        self.mistakes: list[str] = []
        """Answers that must not be, in words."""
        self.acknowledged = 0
        """Messages."""
        self.is_quiet = False
        """It only reads: what was written last must be there as well when nothing is written after it."""
        self._port = port
        self._options = options
        self._uptime = uptime
        self._random = random.Random(f"{seed} client {number}")
        self._generator = ConversationGenerator(self._random.randrange(2**32))
        self._deletes_session = number >= options.long_lived_clients
        self._count = 0
        self._connection: HttpConnection | None = None

    async def run(self, stopping: asyncio.Event) -> None:
        """Write and read until told to stop; what was begun is finished."""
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
        """Pin a fact or unpin one; where there is none, or there are enough, the other."""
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
        """Have it acknowledged.

        Raises:
            BrokenPromiseError: It was refused.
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
        """Read what was written, in one of the ways in which it can be read, and note what is wrong with it."""
        way = self._random.choice(("context", "context", "facts", "page", "search"))
        request, check = self._build_read(way)
        response = await self._send("read", request)
        if response is None:
            return
        problem = check(response)
        if problem:
            self._record_mistake(f"{way} at entry {get_header(response, b'engram-index')!r}: {problem}")

    def _build_read(self, way: str) -> tuple[bytes, Callable[[HttpResponse], str | None]]:
        """Return what to ask, and how to judge the answer."""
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
        """Return the node's answer; None when it has none, or one that only says that it cannot yet."""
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
    """All of them, and what they have seen."""

    def __init__(self, port: int, seed: str, options: WorkloadOptions, uptime: DowntimeTracker) -> None:
        self.options = options
        self.all = [Client(number, port, seed, options, uptime) for number in range(options.clients)]

    @asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        """Let them write and read until this is left; what they have begun is done then.

        Raises:
            BrokenPromiseError: A write was refused, or does not come to an end.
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
        """Let them only read, once they have written what they have begun."""
        for client in self.all:
            client.is_quiet = True
        try:
            yield
        finally:
            for client in self.all:
                client.is_quiet = False

    @property
    def acknowledged(self) -> int:
        """Messages that were acknowledged, deleted ones included."""
        return sum(client.acknowledged for client in self.all)

    @property
    def mistakes(self) -> list[str]:
        """What they were told that must not be."""
        return [mistake for client in self.all for mistake in client.mistakes]

    def outcomes(self) -> Counter[str]:
        """Return what they were answered, and how often."""
        return sum((client.outcomes for client in self.all), Counter())

    def samples_between(self, from_s: float, to_s: float) -> list[RequestSample]:
        """Return the requests that were under way between these moments."""
        return [
            sample
            for client in self.all
            for sample in client.samples
            if sample.at_s <= to_s and from_s <= sample.at_s + sample.took_s
        ]


def _check_response(
    expected: ExpectedSession, check: Callable[[Mapping[str, Any]], str | None], response: HttpResponse
) -> str | None:
    """Judge an answer: an unknown session is 404, or has no results."""
    if response.status == 404:
        return "404, and the session is there" if expected.exists else None
    if response.status != 200:
        return format_response(response)
    body = msgspec.json.decode(response.body)
    if not expected.exists and body != {"results": []}:
        return f"a deleted session is there: {format_response(response)}"
    return check(body) if expected.exists else None
