"""Well-behaved clients that write continuously: one message at a time, each retried until it is accepted.

Each writer has its own session. Whenever a node refuses, is down, or times out, the writer retries on another node with the
same message ids. So every message it sent is eventually acknowledged, and is stored in the session exactly once and in the
order of sending, whatever happened to the nodes.

Without a key a writer follows redirects, and stays with the leader. With one it sends each write to a random member, as a
load balancer does, so that most are forwarded.
"""

import asyncio
import itertools
import random
from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from time import perf_counter
from types import TracebackType
from typing import NamedTuple, Self
from urllib.parse import quote, urlsplit

from benchmarks.measurement.http_connection import HttpResponse, build_request, session_path
from tests.cluster.connections import NO_KEY, Access, MemberConnections
from tests.cluster.http_requests import format_response, get_header
from tests.cluster.waiting import WaitTimeoutError, pause, wait_until

BATCH_MESSAGES = 5
FINISH_S_MAX = 60.0
"""Time allowed for the writers to finish their pending writes after all faults are undone."""


class GuaranteeViolationError(AssertionError):
    """A node returned a response that no client may ever see."""


@dataclass(frozen=True, slots=True, kw_only=True)
class WorkloadOptions:
    """How clients behave."""

    writers: int = 8
    pause_s: float = 0.010
    """Pause between two writes of one writer. Without it, the drill measures the machine's CPU capacity."""
    retry_s: float = 0.005
    timeout_s: float = 0.5
    """A node that has not responded by then is presumed dead. Retrying is harmless: message ids make writes idempotent."""
    batch_share: float = 0.1
    text_bytes: int = 100
    read_every_s: float = 0.025
    access: Access = NO_KEY
    retried_statuses: Collection[int] = (503, 504)


class Acknowledgement(NamedTuple):
    """A write that a node acknowledged as durable."""

    ids: tuple[str, ...]
    node_id: int
    """The node that acknowledged the write."""
    begun_s: float
    """When it was first sent, by the clock of `perf_counter`."""
    last_sent_s: float
    """When the attempt that succeeded was sent."""
    at_s: float
    log_index: int
    attempts: int

    @property
    def latency_s(self) -> float:
        """How long the client waited, all attempts together."""
        return self.at_s - self.begun_s


def build_message_text(session_id: str, message_id: str, size_bytes: int) -> str:
    """Return a text that distinguishes this message from all others."""
    text = f"message {message_id} of {session_id} says that "
    return text + "it was acknowledged " * (max(0, size_bytes - len(text)) // 20)


class FailoverClient:
    """A client that leaves a node for the next when a request fails."""

    def __init__(self, ports: Mapping[int, int], rng: random.Random, options: WorkloadOptions) -> None:
        self.node_id = rng.choice(sorted(ports))
        """The node that gets the next request."""
        self.avoided_ids: Collection[int] = ()
        """Nodes that this client must not contact."""
        self.outcomes: Counter[str] = Counter()
        self.failures: list[str] = []
        """Responses that show that a node is broken. The client continues with another node, but no fault excuses them."""
        self._ports = ports
        self._rng = rng
        self._retried_statuses = options.retried_statuses
        self._has_key = options.access.key is not None
        self._connections = MemberConnections(ports, options.access, options.timeout_s)

    async def attempt(self, request: bytes, accepted: Collection[int]) -> HttpResponse | None:
        """Send the request once, following one redirect; return None if it must be retried on another node.

        Raises:
            GuaranteeViolationError: The response is not one that a client must expect.
        """
        response: HttpResponse | None = None
        for _ in range(2):
            response = await self._send(request)
            if response is None or response.status in self._retried_statuses:
                break
            self.outcomes[str(response.status)] += 1
            if response.status in accepted:
                return response
            if response.status >= 500:
                self.failures.append(f"node {self.node_id} answered {format_response(response)}")
                break
            if response.status != 307 or self._has_key:
                raise GuaranteeViolationError(f"node {self.node_id} answered {format_response(response)}")
            if not self._follow_redirect(response):
                break
        else:
            self.outcomes["redirected twice"] += 1
        if response is not None and response.status in self._retried_statuses:
            self.outcomes[str(response.status)] += 1
        self.switch_node()
        return None

    def choose_node(self) -> None:
        """Choose the node for a new write: with a key a random one, otherwise the one that took the last."""
        if self._has_key:
            self.node_id = self._rng.choice(self._list_candidates())

    def switch_node(self) -> None:
        """Switch to the next node."""
        candidates = self._list_candidates()
        self.node_id = next((node_id for node_id in candidates if node_id > self.node_id), candidates[0])

    def disconnect(self) -> None:
        """Close all connections."""
        self._connections.close()

    def _list_candidates(self) -> list[int]:
        return sorted(set(self._ports).difference(self.avoided_ids) or self._ports)

    async def _send(self, request: bytes) -> HttpResponse | None:
        """Return the node's response, or None if none arrives in time."""
        result = await self._connections.send(self.node_id, request)
        if result.response is None:
            self.outcomes[result.note] += 1
        return result.response

    def _follow_redirect(self, response: HttpResponse) -> bool:
        """Switch to the node that a redirect names; return whether that node may be contacted."""
        location = get_header(response, b"location")
        assert location is not None, f"node {self.node_id} redirects to nowhere"
        port = urlsplit(location.decode()).port
        named = next((node_id for node_id, node_port in self._ports.items() if node_port == port), None)
        if named is None or named in self.avoided_ids:
            self.outcomes["redirected to a dead node"] += 1
            return False
        self.node_id = named
        return True


class Writer:
    """One session's only writer."""

    def __init__(self, session_id: str, caller: FailoverClient, rng: random.Random, options: WorkloadOptions) -> None:
        self.session_id = session_id
        self.caller = caller
        self.acknowledged: list[Acknowledgement] = []
        self.sent: dict[str, str] = {}
        """Text of every message, by id, in the order of sending."""
        self._rng = rng
        self._options = options
        self._asking: asyncio.Task[None] | None = None

    async def run(self, stopping: asyncio.Event) -> None:
        """Write until `stopping` is set, finishing the pending write."""
        try:
            while not stopping.is_set():
                await self._write(self._next_ids())
                if self._options.pause_s:
                    await pause(self._options.pause_s * self._rng.uniform(0.5, 1.5))
        finally:
            self.caller.disconnect()

    def _next_ids(self) -> tuple[str, ...]:
        count = BATCH_MESSAGES if self._rng.random() < self._options.batch_share else 1
        ids = tuple(f"m{len(self.sent) + number}" for number in range(count))
        for message_id in ids:
            self.sent[message_id] = build_message_text(self.session_id, message_id, self._options.text_bytes)
        return ids

    async def _write(self, ids: tuple[str, ...]) -> None:
        drafts = [{"id": message_id, "role": "user", "content": self.sent[message_id]} for message_id in ids]
        body = drafts[0] if len(drafts) == 1 else {"messages": drafts}
        request = build_request("POST", session_path(self.session_id, "/messages"), body)
        begun_s = sent_s = perf_counter()
        attempts = 1
        self.caller.choose_node()
        while (response := await self.caller.attempt(request, {200, 204})) is None:
            await pause(self._options.retry_s)
            sent_s, attempts = perf_counter(), attempts + 1
        node_id, at_s = self.caller.node_id, perf_counter()
        self.acknowledged.append(
            Acknowledgement(ids, node_id, begun_s, sent_s, at_s, get_log_index(response), attempts)
        )


class Reader:
    """Reads just-acknowledged messages from random nodes. A response without the message is a stale read."""

    def __init__(
        self, caller: FailoverClient, rng: random.Random, options: WorkloadOptions, writers: Sequence[Writer]
    ) -> None:
        self.caller = caller
        self.stale: list[str] = []
        self.answered: Counter[str] = Counter()
        """Number of reads that got a response, by kind."""
        self.unanswered: Counter[str] = Counter()
        self._rng = rng
        self._options = options
        self._writers = writers

    async def run(self, stopping: asyncio.Event, ports: Mapping[int, int]) -> None:
        """Read until `stopping` is set."""
        try:
            while not stopping.is_set():
                await pause(self._options.read_every_s)
                written = [writer for writer in self._writers if writer.acknowledged]
                if written:
                    self.caller.node_id = self._rng.choice(sorted(ports))
                    await self._read(self._rng.choice(written))
        finally:
            self.caller.disconnect()

    async def _read(self, writer: Writer) -> None:
        latest = writer.acknowledged[-1]
        kind = self._rng.choice(("min_index", "linearizable"))
        query_string = f"min_index={latest.log_index}" if kind == "min_index" else "consistency=linearizable"
        path = session_path(writer.session_id, f"/messages/{quote(latest.ids[-1])}?{query_string}")
        node_id = self.caller.node_id
        response = await self.caller.attempt(build_request("GET", path), {200, 404})
        if response is None:
            self.unanswered[kind] += 1
            return
        self.answered[kind] += 1
        if response.status == 404 or get_log_index(response) < latest.log_index:
            self.stale.append(
                f"{writer.session_id}/{latest.ids[-1]}, acknowledged by node {latest.node_id} at index {latest.log_index}, "
                f"read from node {node_id} with {query_string}: index {get_log_index(response)}, {format_response(response)[:200]}"
            )


class Workload:
    """Writers and readers that run while faults are injected."""

    def __init__(self, ports: Mapping[int, int], rng: random.Random, options: WorkloadOptions) -> None:
        self._ports = ports
        self.access = options.access
        self.writers = [
            Writer(f"s-{number}", FailoverClient(ports, rng, options), rng, options)
            for number in range(options.writers)
        ]
        self._informed_writer = Writer("s-informed", FailoverClient(ports, rng, options), rng, options)
        """The writer that is notified as soon as a node fails, like a client whose connection breaks.

        It measures when writing is possible again; the others measure how soon clients notice.
        """
        self.writers.append(self._informed_writer)
        self.readers = [Reader(FailoverClient(ports, rng, options), rng, options, self.writers) for _ in range(2)]
        self._stopping = asyncio.Event()
        self._group = asyncio.TaskGroup()

    async def __aenter__(self) -> Self:
        await self._group.__aenter__()
        for writer in self.writers:
            self._group.create_task(writer.run(self._stopping))
        for reader in self.readers:
            self._group.create_task(reader.run(self._stopping, self._ports))
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None
    ) -> None:
        self._stopping.set()
        if error is not None:
            await self._group.__aexit__(kind, error, at)
            return
        try:
            async with asyncio.timeout(FINISH_S_MAX):
                await self._group.__aexit__(None, None, None)
        except TimeoutError:
            raise WaitTimeoutError(f"not within {FINISH_S_MAX:g} s: what was begun is accepted") from None

    @property
    def messages(self) -> int:
        """How many messages are acknowledged."""
        return sum(len(done.ids) for done in self.acknowledgements())

    def acknowledgements(self) -> Iterator[Acknowledgement]:
        """Yield the acknowledgements of all writers, in no particular order."""
        for writer in self.writers:
            yield from writer.acknowledged

    def outcomes(self) -> Counter[str]:
        """Count the writers' attempts by outcome."""
        return sum((writer.caller.outcomes for writer in self.writers), Counter())

    def failures(self) -> list[str]:
        """Return the responses, to writers and readers, that no injected fault excuses."""
        callers = [writer.caller for writer in self.writers] + [reader.caller for reader in self.readers]
        return [failure for caller in callers for failure in caller.failures]

    def avoid_nodes(self, node_ids: Collection[int]) -> None:
        """Notify only the informed writer that these nodes have failed."""
        caller = self._informed_writer.caller
        caller.avoided_ids = frozenset(node_ids)
        if caller.node_id in caller.avoided_ids:
            caller.switch_node()
            caller.disconnect()  # what it waits for there ends with an error, and it goes on

    async def wait_written(self, since_s: float, *, excluded_ids: Collection[int], within_s: float) -> float:
        """Wait until a node not in `excluded_ids` acknowledges a write sent after `since_s`; return the time of the first.

        An earlier write does not count: a follower may relay what the leader answered before it failed.

        Raises:
            WaitTimeoutError: There was none within `within_s`.
        """

        async def is_written() -> bool:
            return self._first_write_s(since_s, excluded_ids) is not None

        await wait_until(is_written, "a write is accepted", within_s=within_s, every_s=0.005)
        first_s = self._first_write_s(since_s, excluded_ids)
        assert first_s is not None
        return first_s

    def _first_write_s(self, since_s: float, excluded_ids: Collection[int]) -> float | None:
        times_s = [
            done.at_s
            for writer in self.writers
            for done in _acknowledged_since(writer.acknowledged, since_s)
            if done.node_id not in excluded_ids and done.last_sent_s >= since_s
        ]
        return min(times_s, default=None)

    def longest_gap_s(self, from_s: float, to_s: float) -> float:
        """Return the longest period without any acknowledgement that overlaps the interval from `from_s` to `to_s`."""
        times_s = [done.at_s for writer in self.writers for done in _acknowledged_since(writer.acknowledged, from_s)]
        before_s = [at_s for writer in self.writers if (at_s := _last_acknowledged_before(writer, from_s)) is not None]
        marks_s = [max(before_s, default=from_s), *sorted(at_s for at_s in times_s if at_s <= to_s), to_s]
        return max(later - earlier for earlier, later in itertools.pairwise(marks_s))

    def slowest_s(self, from_s: float, to_s: float) -> float:
        """Return the highest latency of the writes that were in flight between `from_s` and `to_s`."""
        waits_s = [
            done.latency_s
            for writer in self.writers
            for done in _acknowledged_since(writer.acknowledged, from_s)
            if done.begun_s <= to_s
        ]
        return max(waits_s, default=0.0)


def get_log_index(response: HttpResponse) -> int:
    """Return a response's Engram-Index header, or 0 if it has none."""
    return int(get_header(response, b"engram-index") or 0)


def _acknowledged_since(acknowledged: Sequence[Acknowledgement], from_s: float) -> Iterator[Acknowledgement]:
    """Yield the acknowledgements after `from_s`, newest first: a writer's list is sorted, and most entries are older."""
    for done in reversed(acknowledged):
        if done.at_s < from_s:
            return
        yield done


def _last_acknowledged_before(writer: Writer, moment_s: float) -> float | None:
    return next((done.at_s for done in reversed(writer.acknowledged) if done.at_s < moment_s), None)
