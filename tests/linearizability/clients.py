"""Concurrent clients that send a mix of writes, resent writes, deletions and reads to any node."""

import asyncio
import itertools
import random
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from types import TracebackType
from typing import Self

from tests.cluster.connections import NO_KEY, Access
from tests.cluster.waiting import pause, wait_until
from tests.linearizability.exchange import LINEARIZABLE, OperationClient
from tests.linearizability.history import (
    READS,
    AddMessages,
    DeleteMessage,
    Operation,
    Outcome,
    PinFact,
    ReadFacts,
    ReadMessage,
    ReadMessages,
    Request,
    UnpinFact,
)

LIST_MESSAGES_MAX = 140
"""The most messages in one list session; after that a new session is started. See PAGE_MESSAGES."""

FINAL_READ_S_MAX = 60.0
TEXTS = ("red", "green", "blue")
FACT_IDS = ("f1", "f2", "f3")
RECENT_IDS = 4
"""How many ids of deletable messages are in use at a time. Kept small so that clients contend for the same ids."""


@dataclass(frozen=True, slots=True, kw_only=True)
class WorkloadOptions:
    """How clients behave."""

    clients: int = 8
    pause_s: float = 0.020
    refused_s: float = 0.150
    """The pause after a failed request. Nodes that are down refuse at once, which would flood the history with failures."""
    timeout_s: float = 0.5
    resend_share: float = 0.15
    """The fraction of writes that are sent again although their outcome is known."""
    resend_unknown_share: float = 0.7
    """The fraction of writes with an unknown outcome that are sent again."""
    random_node_share: float = 0.25
    """The fraction of writes that go to a random node instead of the node that responded last; with a key, all do."""
    level: str = LINEARIZABLE
    """The consistency level requested by the reads that are checked as linearizable."""
    access: Access = NO_KEY


class RequestGenerator:
    """Generates the requests of one history. Session ids contain the history's name, so no earlier history has used them."""

    def __init__(self, name: str, rng: random.Random) -> None:
        self._name = name
        self._rng = rng
        self._list = 0
        self._list_messages = 0
        self._numbers = itertools.count()
        self._newest = 0
        self.read_type_by_session: dict[str, type[ReadMessages | ReadFacts]] = {}
        """The type of request that reads each session."""

    def first_request(self) -> tuple[str, Request]:
        """Return the write that creates the session in which messages are deleted."""
        return self._pool_id(), AddMessages((("first", "first"),))

    def next_request(self, floor_index: int) -> tuple[str, Request]:
        """Return a session id and a random request for it; `floor_index` is a log index that the client has seen."""
        kinds: Sequence[tuple[Callable[[int], tuple[str, Request]], float]] = (
            (self._append, 22),
            (self._read_list, 16),
            (self._change_message, 16),
            (self._read_message, 14),
            (self._change_fact, 14),
            (self._read_facts, 14),
        )
        [make] = self._rng.choices([make for make, _ in kinds], [weight for _, weight in kinds])
        session_id, request = make(floor_index)
        self.read_type_by_session.setdefault(session_id, ReadFacts if "facts" in session_id else ReadMessages)
        return session_id, request

    def _append(self, _: int) -> tuple[str, Request]:
        count = 1 if self._rng.random() < 0.8 else 3
        self._list_messages += count
        if self._list_messages > LIST_MESSAGES_MAX:
            self._list, self._list_messages = self._list + 1, count
        ids = [f"m{next(self._numbers)}" for _ in range(count)]
        return self._list_id(), AddMessages(tuple((message_id, f"says {message_id}") for message_id in ids))

    def _read_list(self, floor_index: int) -> tuple[str, Request]:
        return self._list_id(), ReadMessages(floor_index if self._rng.random() < 0.4 else None)

    def _change_message(self, _: int) -> tuple[str, Request]:
        if self._rng.random() < 0.2:
            self._newest += 1
        message_id = self._recent_id()
        if self._rng.random() < 0.25:
            return self._pool_id(), DeleteMessage(message_id)
        return self._pool_id(), AddMessages(((message_id, self._rng.choices(TEXTS, (8, 1, 1))[0]),))

    def _read_message(self, _: int) -> tuple[str, Request]:
        if self._rng.random() < 0.5:
            return self._pool_id(), ReadMessages()
        return self._pool_id(), ReadMessage(self._recent_id())

    def _change_fact(self, _: int) -> tuple[str, Request]:
        fact_id = self._rng.choice(FACT_IDS)
        if self._rng.random() < 0.4:
            return self._facts_id(), UnpinFact(fact_id)
        return self._facts_id(), PinFact(fact_id, self._rng.choice(TEXTS))

    def _read_facts(self, _: int) -> tuple[str, Request]:
        return self._facts_id(), ReadFacts()

    def _list_id(self) -> str:
        return f"{self._name}-list-{self._list}"

    def _pool_id(self) -> str:
        return f"{self._name}-pool"

    def _facts_id(self) -> str:
        return f"{self._name}-facts-{self._rng.randrange(2)}"

    def _recent_id(self) -> str:
        return f"p{max(0, self._newest - self._rng.randrange(RECENT_IDS))}"


class Client:
    """A client that sends one request at a time, each with a timeout."""

    def __init__(self, pool: ClientPool, number: int, rng: random.Random) -> None:
        self._pool = pool
        self._number = number
        self._rng = rng
        self._leader = rng.choice(pool.node_ids)
        self._http = OperationClient(pool.ports, pool.options.timeout_s, pool.options.level, pool.options.access)

    async def run(self, stopping: asyncio.Event) -> None:
        """Send requests until `stopping` is set."""
        options = self._pool.options
        try:
            while not stopping.is_set():
                session_id, request = self._pool.generator.next_request(self._pool.floor_index)
                operation = await self.perform(session_id, request)
                share = options.resend_unknown_share if operation.outcome is Outcome.UNKNOWN else options.resend_share
                if not isinstance(request, READS) and self._rng.random() < share:
                    await pause(self._rng.uniform(0, options.pause_s))
                    await self.perform(session_id, request)
                failed = operation.outcome is Outcome.FAILED
                await pause((options.refused_s if failed else options.pause_s) * self._rng.uniform(0, 2))
        finally:
            self._http.close()

    async def perform(self, session_id: str, request: Request, node_id: int | None = None) -> Operation:
        """Send one request and record the operation. Without `node_id`, use the presumed leader or a random node."""
        pool = self._pool
        if node_id is None:
            share = pool.options.random_node_share if pool.options.access.key is None else 1
            is_stray = isinstance(request, READS) or self._rng.random() < share
            node_id = self._rng.choice(pool.node_ids) if is_stray else self._leader
        operation = await self._http.perform(next(pool.numbers), self._number, session_id, request, node_id)
        pool.operations.append(operation)
        pool.floor_index = max(pool.floor_index, operation.log_index)
        if not isinstance(request, READS):
            is_done = operation.outcome is Outcome.ANSWERED
            self._leader = operation.nodes[-1] if is_done else self._rng.choice(pool.node_ids)
        return operation


class ClientPool:
    """The clients that run while faults are injected. Afterwards, `read_all` reads from every node once more."""

    def __init__(self, name: str, ports: Mapping[int, int], rng: random.Random, options: WorkloadOptions) -> None:
        self.ports = ports
        self.node_ids = sorted(ports)
        self.options = options
        self.generator = RequestGenerator(name, rng)
        self.numbers = itertools.count()
        self.operations: list[Operation] = []
        self.floor_index = 0
        """The highest log index that any client has received."""
        self._clients = [Client(self, number, rng) for number in range(options.clients)]
        self._stopping = asyncio.Event()
        self._group = asyncio.TaskGroup()

    async def __aenter__(self) -> Self:
        await self._group.__aenter__()
        for client in self._clients:
            self._group.create_task(client.run(self._stopping))
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None
    ) -> None:
        self._stopping.set()
        await self._group.__aexit__(kind, error, at)

    async def prepare(self) -> None:
        """Create the session whose messages are deleted, because a deletion in an unknown session leaves no trace.

        Raises:
            WaitTimeoutError: No write succeeds within FINAL_READ_S_MAX.
        """
        begin = partial(_is_answered, self._clients[0], *self.generator.first_request(), None)
        await wait_until(begin, "the first message is written", within_s=FINAL_READ_S_MAX)

    async def read_all(self) -> None:
        """Read every session from every node.

        Raises:
            WaitTimeoutError: A session cannot be read within FINAL_READ_S_MAX.
        """
        async with asyncio.TaskGroup() as group:
            for client, node_id in zip(self._clients, self.node_ids, strict=False):
                group.create_task(self._read_node(client, node_id))

    async def _read_node(self, client: Client, node_id: int) -> None:
        for session_id, read in self.generator.read_type_by_session.items():
            is_read = partial(_is_answered, client, session_id, read(), node_id)
            claim = f"{session_id} can be read from node {node_id}"
            await wait_until(is_read, claim, within_s=FINAL_READ_S_MAX, every_s=0.1)


async def _is_answered(client: Client, session_id: str, request: Request, node_id: int | None) -> bool:
    return (await client.perform(session_id, request, node_id)).outcome is Outcome.ANSWERED
