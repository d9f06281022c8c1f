"""Test transports on real loopback sockets, and a minimal Raft node that runs on one."""

import asyncio
import random
from collections.abc import AsyncIterator, Callable, Collection, Sequence
from contextlib import asynccontextmanager
from time import perf_counter

from engram.log.consensus.config import RaftConfig
from engram.log.consensus.rawnode import RawNode
from engram.log.consensus.types import (
    ConfState,
    Entry,
    Message,
    MessageRefusedError,
    MessageType,
    ProposalDroppedError,
    Role,
)
from engram.log.transport_adapter import TransportAdapter
from engram.log.wire.codec import Hello, Introduction, Welcome
from engram.log.wire.handshake import NodeIdentity, RefusalReason
from engram.log.wire.peer_connection import PeerOptions
from engram.log.wire.transport import Transport
from engram.tls.nodes import NodeTls
from tests.cluster.waiting import pause
from tests.log.consensus.memory_storage import MemoryStorage

CLUSTER_ID = "7c9e6679"
HOST = "127.0.0.1"
ROWS_READ_MAX = 1_000


class Mailbox(TransportAdapter):
    """A stand-in for a replica that records what arrives. A test can pause its intake."""

    def __init__(self) -> None:
        self.messages: list[Message] = []
        self.batches: list[int] = []
        self.broken_at_s: dict[int, float] = {}
        self.unreachable_ids: list[int] = []
        self.greetings: list[Hello] = []
        self.welcomes: list[tuple[int, Welcome]] = []
        self.stores: dict[int, str] = {}
        """The store ids that the cluster expects of other nodes, by node id."""
        self.peers: Callable[[], Collection[int]] = tuple
        """Returns the nodes that are admitted even when `admits_strangers` is False."""
        self.admits_strangers = False
        self.admits = asyncio.Event()
        """Admission of any node waits until this is set."""
        self.admits.set()
        self.rows: list[Entry] = []
        """The log from its first row on."""
        self.staged: list[int] = []
        """The number of rows in each staged batch."""
        self.offers = 0
        self.arrived: list[Message] = []
        self.sent: list[tuple[int, bool]] = []
        self.takes_rows = asyncio.Event()
        self.takes_rows.set()
        self.is_taking_rows = False
        self.is_open = asyncio.Event()
        self.is_open.set()
        self._news = asyncio.Event()

    async def on_messages(self, messages: Sequence[Message]) -> None:
        await self.is_open.wait()
        self.messages += messages
        self.batches.append(len(messages))
        self._news.set()

    def on_stream_broken(self, node_id: int) -> None:
        self.broken_at_s[node_id] = perf_counter()
        self._news.set()

    def on_messages_dropped(self, node_id: int) -> None:
        self.unreachable_ids.append(node_id)
        self._news.set()

    async def detect_duplicate_node(self, hello: Hello) -> str:
        return ""

    async def accept_hello(self, hello: Hello) -> bool:
        self.greetings.append(hello)
        await self.admits.wait()
        return self.admits_strangers or hello.sender in self.peers()

    def on_welcome(self, node_id: int, welcome: Welcome) -> None:
        self.welcomes.append((node_id, welcome))
        self._news.set()

    def expected_store_id(self, node_id: int) -> str:
        return self.stores.get(node_id, "")

    def store_id_log_index(self, node_id: int) -> int:
        return 0

    def applied_index_if_member(self) -> int:
        return 0

    def last_index(self) -> int:
        return 0

    def build_introduction(self, identity: NodeIdentity) -> Introduction:
        return identity.build_introduction()

    def build_welcome(self, identity: NodeIdentity, hello: Hello) -> Welcome:
        return identity.build_welcome()

    def on_hello_refused(self, hello: Hello, refusal: RefusalReason) -> None:
        """Record nothing: the refusal is reported to the sender."""

    async def on_snapshot_offered(self, message: Message) -> int:
        self.offers += 1
        return len(self.rows)

    async def stage_snapshot_rows(self, entries: Sequence[Entry]) -> None:
        self.is_taking_rows = True
        await self.takes_rows.wait()
        self.is_taking_rows = False
        self.rows += entries
        self.staged.append(len(entries))
        self._news.set()

    async def install_snapshot(self, message: Message) -> None:
        self.arrived.append(message)
        self._news.set()

    async def read_snapshot_rows(self, after: int, up_to: int) -> Sequence[Entry]:
        return self.rows[after : min(up_to, after + ROWS_READ_MAX)]

    def on_snapshot_sent(self, node_id: int, *, ok: bool) -> None:
        self.sent.append((node_id, ok))
        self._news.set()

    async def until(self, holds: Callable[[Mailbox], bool]) -> None:
        """Wait until `holds` is true of this mailbox, checking again whenever it is notified."""
        async with asyncio.timeout(20):
            while not holds(self):
                self._news.clear()
                await self._news.wait()

    async def until_received(self, count: int) -> None:
        await self.until(lambda mailbox: len(mailbox.messages) >= count)


REST_S = 0.001


async def until(holds: Callable[[], bool], within_s: float = 20) -> None:
    """Poll until `holds` returns true, for conditions that have no notification.

    Pause between checks: a spinning loop keeps the interpreter from gRPC's threads, so that on a busy machine votes arrive
    after the next election has begun.
    """
    async with asyncio.timeout(within_s):
        while not holds():
            await pause(REST_S)


def make_transport(
    node_id: int,
    handler: Mailbox | Node,
    *,
    cluster_id: str = CLUSTER_ID,
    boot_epoch: int = 1,
    store_id: str | None = None,
    port: int = 0,
    options: PeerOptions | None = None,
    tls: NodeTls | None = None,
) -> Transport:
    address = f"{HOST}:{port}"
    identity = NodeIdentity(
        cluster_id=cluster_id,
        node_id=node_id,
        boot_epoch=boot_epoch,
        address=address,
        store_id=f"store-{node_id}" if store_id is None else store_id,
        http_address=f"{HOST}:80{node_id}",
    )
    transport = Transport(
        identity, listen=address, handler=handler, rng=random.Random(node_id), options=options, tls=tls
    )
    if isinstance(handler, Mailbox):
        handler.peers = transport.status
    return transport


@asynccontextmanager
async def running(*transports: Transport) -> AsyncIterator[None]:
    """Run `transports`; stop those that are still running at the end."""
    async with asyncio.TaskGroup() as group:
        for transport in transports:
            group.create_task(transport.run())
            await transport.wait_ready()
        yield
        for transport in transports:
            await transport.stop()


def get_address(transport: Transport) -> str:
    return f"{HOST}:{transport.port}"


def connect_peers(first: Transport, first_id: int, second: Transport, second_id: int) -> None:
    """Make two running transports peers."""
    first.add_peer(second_id, get_address(second))
    second.add_peer(first_id, get_address(first))


def make_hello(
    *,
    cluster_id: str = CLUSTER_ID,
    sender: int = 1,
    boot_epoch: int = 1,
    stream: int = 1,
    store_id: str = "store-1",
    to_store_id: str = "",
    applied_index: int = 0,
) -> Hello:
    """Return the Hello that node `sender` sends to node 2."""
    return Hello(
        cluster_id=cluster_id,
        sender=sender,
        to=2,
        boot_epoch=boot_epoch,
        stream=stream,
        address=f"{HOST}:1",
        store_id=store_id,
        to_store_id=to_store_id,
        http_address=f"{HOST}:8001",
        applied_index=applied_index,
    )


def vote(to: int, index: int, *, sender: int = 1) -> Message:
    """Return a small message that is identified by `index` and is never merged with others."""
    return Message(type=MessageType.VOTE, to=to, sender=sender, term=1, index=index)


def append(to: int, index: int, size: int, *, sender: int = 1) -> Message:
    entry = Entry(1, index + 1, data=bytes(size))
    return Message(type=MessageType.APPEND, to=to, sender=sender, term=1, log_term=1, index=index, entries=(entry,))


class Node(TransportAdapter):
    """A Raft node with in-memory storage, driven by incoming messages, proposals and a timer."""

    TICK_S = 0.02
    NO_SNAPSHOTS = "a disk in memory keeps no history to send"

    def __init__(self, node_id: int, voters: tuple[int, ...]) -> None:
        self.id = node_id
        self.applied: list[bytes] = []
        self.refused: list[Exception] = []
        self.storage = MemoryStorage(conf_state=ConfState(voters=voters))
        self.raw = RawNode(
            RaftConfig(
                id=node_id,
                storage=self.storage,
                rng=random.Random(node_id),
                max_bytes_per_message=1024 * 1024,
                max_inflight_bytes=4 * 1024 * 1024,
            )
        )
        self.transport = make_transport(node_id, self)
        self.is_stopped = False

    @property
    def leads(self) -> bool:
        return self.raw.raft.role is Role.LEADER

    def start_ticking(self) -> None:
        if not self.is_stopped:
            self.raw.tick()
            self.settle()
            asyncio.get_running_loop().call_later(self.TICK_S, self.start_ticking)

    def propose(self, data: bytes) -> None:
        self.raw.propose(data)
        self.settle()

    async def on_messages(self, messages: Sequence[Message]) -> None:
        for message in messages:
            try:
                self.raw.step(message)
            except (MessageRefusedError, ProposalDroppedError) as error:
                self.refused.append(error)
        self.settle()

    def on_stream_broken(self, node_id: int) -> None:
        self.on_messages_dropped(node_id)

    def on_messages_dropped(self, node_id: int) -> None:
        self.raw.report_unreachable(node_id)
        self.settle()

    async def detect_duplicate_node(self, hello: Hello) -> str:
        return ""

    async def accept_hello(self, hello: Hello) -> bool:
        return hello.sender in self.transport.status()

    def on_welcome(self, node_id: int, welcome: Welcome) -> None:
        """Ignore the welcome: the nodes already know each other."""

    def expected_store_id(self, node_id: int) -> str:
        return ""

    def store_id_log_index(self, node_id: int) -> int:
        return 0

    def applied_index_if_member(self) -> int:
        return 0

    def last_index(self) -> int:
        return 0

    def build_introduction(self, identity: NodeIdentity) -> Introduction:
        return identity.build_introduction()

    def build_welcome(self, identity: NodeIdentity, hello: Hello) -> Welcome:
        return identity.build_welcome()

    def on_hello_refused(self, hello: Hello, refusal: RefusalReason) -> None:
        """Record nothing: the refusal is reported to the sender."""

    async def on_snapshot_offered(self, message: Message) -> int:
        raise NotImplementedError(self.NO_SNAPSHOTS)

    async def stage_snapshot_rows(self, entries: Sequence[Entry]) -> None:
        raise NotImplementedError(self.NO_SNAPSHOTS)

    async def install_snapshot(self, message: Message) -> None:
        raise NotImplementedError(self.NO_SNAPSHOTS)

    async def read_snapshot_rows(self, after: int, up_to: int) -> Sequence[Entry]:
        raise NotImplementedError(self.NO_SNAPSHOTS)

    def on_snapshot_sent(self, node_id: int, *, ok: bool) -> None:
        raise NotImplementedError(self.NO_SNAPSHOTS)

    def settle(self) -> None:
        while self.raw.has_ready():
            ready = self.raw.ready()
            if ready.hard_state is not None:
                self.storage.set_hard_state(ready.hard_state)
            self.storage.append(ready.entries)
            self.transport.send(ready.messages)
            self.applied += [entry.data for entry in ready.committed_entries if entry.data]
            self.raw.advance()
