"""Messages between nodes: one gRPC stream for each direction, opened by the sender.

Only the order within a stream is guaranteed; the core resends lost messages. All queued messages for a node share one frame,
since a frame costs far more than a message. When an attempt to connect fails, the queue is dropped.

Everything runs on one loop, and only `TransportHandler.on_messages` may wait; meanwhile the sender is blocked, first by the flow
control of HTTP/2 and then by its own full outbox.

Snapshots use a separate connection: see engram/log/wire/snapshot_sender.py.
"""

import asyncio
import random
from collections import Counter
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager
from functools import partial
from typing import Any, NamedTuple, TypeVar

from engram.log.consensus.types import Entry, Message, MessageType
from engram.log.wire import codec
from engram.log.wire.codec import Hello, Introduction, MalformedMessageError, Welcome
from engram.log.wire.grpc_io import GrpcServer, Incoming, Outgoing, StreamError, ask, dial
from engram.log.wire.handler import TransportHandler
from engram.log.wire.handshake import (
    HandshakeValidator,
    Identity,
    Refusal,
    RefusedError,
    check_batch,
    check_certificate,
)
from engram.log.wire.peer import Peer, PeerOptions, PeerStatus
from engram.log.wire.snapshot_receiver import Receiver
from engram.log.wire.snapshot_sender import Sender, SnapshotProgress
from engram.tls.nodes import NodeTls
from engram.util.backoff import backoff_s

T = TypeVar("T")


class ShieldedTasks:
    """Tasks that run to completion even if their caller is cancelled: their changes may be on disk already."""

    def __init__(self) -> None:
        self._tasks: set[asyncio.Task[Any]] = set()

    async def complete(self, group: asyncio.TaskGroup | None, work: Coroutine[Any, Any, T]) -> T:
        """Complete `work` as a task of `group`, even if the caller is cancelled; without a group this node is stopping."""
        if group is None:
            work.close()
            raise StreamError("this node is stopping")
        outcome_of_work = _outcome(work)
        try:
            task = group.create_task(outcome_of_work)
        except RuntimeError:  # the group is ending, and does not close the coroutine that it refuses
            outcome_of_work.close()
            work.close()
            raise StreamError("this node is stopping") from None
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        task.add_done_callback(lambda _: work.close())  # or, cancelled before it began, it would never be awaited
        await asyncio.wait([task])
        outcome = task.result()
        if isinstance(outcome, _Failed):
            raise outcome.error
        return outcome

    def cancel(self) -> None:
        """Cancel all tasks."""
        for task in self._tasks:
            task.cancel()


class _Failed(NamedTuple):
    error: Exception


async def _outcome(work: Awaitable[T]) -> T | _Failed:
    """Return an error of `work` instead of raising it: a task that raises would end its group."""
    try:
        return await work
    except Exception as error:  # noqa: BLE001  the caller gets it
        return _Failed(error)


class Transport:
    """The sending and the receiving side of one node.

    Args:
        identity: Stated on every stream.
        listen: host:port; port 0 takes a free one.
        exchange: Gets what arrives. A method of it that raises stops the transport: `run` raises what it raised.
        rng: For the jitter of the backoff.
        options: Limits.
        tls: The certificate of this node; None: it talks without TLS.
    """

    def __init__(
        self,
        identity: Identity,
        *,
        listen: str,
        exchange: TransportHandler,
        rng: random.Random,
        options: PeerOptions | None = None,
        tls: NodeTls | None = None,
    ) -> None:
        self.port = 0
        """The port it listens on, once it is ready."""
        self.refused: Counter[Refusal] = Counter()
        """Incoming streams that were refused, or ended because of an invalid message."""
        self.unaddressed = 0
        """Dropped messages for nodes that are no peers."""
        self.plain_peers: set[int] = set()
        """Nodes whose last stream came without TLS."""
        self._tls = tls
        self._listen = listen
        self._exchange = exchange
        self._rng = rng
        self._options = options or PeerOptions()
        self._door = HandshakeValidator(identity, exchange.store_of, exchange.known_up_to, exchange.last_index)
        self._greeting = asyncio.Lock()
        self._sender = Sender(self, self._options)
        self._receiver = Receiver(self, exchange, self._options)
        self._peers: dict[int, Peer] = {}
        self._streams = 0
        self._group: asyncio.TaskGroup | None = None
        self._works = ShieldedTasks()
        self._failure: Exception | None = None
        self._answer: Callable[[bytes], Awaitable[bytes]] | None = None
        self._is_ready = asyncio.Event()
        self._is_stopping = asyncio.Event()
        self._is_over = asyncio.Event()

    async def run(self) -> None:
        """Send and receive until `stop`.

        Raises:
            ConfigError: The address cannot be listened at.
            Exception: What the handler raised.
        """
        server = GrpcServer(
            {"Messages": partial(self._serve, self._receive), "Snapshot": partial(self._serve, self._receiver.serve)},
            {"Introduce": self._introduced, "PassOn": self._passed_on},
            self._tls,
        )
        try:
            self.port = await server.start(self._listen)
            async with asyncio.TaskGroup() as group:
                self._group = group
                for peer in self._peers.values():
                    peer.start(group)
                self._sender.start(group)
                self._is_ready.set()
                await self._is_stopping.wait()
                await self._drain()
                await server.stop()
                self._works.cancel()
        finally:
            self._group = None
            self._is_stopping.set()
            self._sender.cancel()
            await server.stop()
            self._is_over.set()
        if self._failure is not None:
            raise self._failure

    async def wait_ready(self) -> None:
        """Wait until it listens; `port` is known then."""
        await self._is_ready.wait()

    async def stop(self) -> None:
        """Drain the outboxes, within `drain_s`, and end; return when `run` is about to."""
        self._is_stopping.set()
        await self._is_over.wait()

    def join(self, cluster_id: str) -> None:
        """State from now on that this node is in cluster `cluster_id`.

        Raises:
            ValueError: It is in another.
        """
        self._door.join(cluster_id)

    def introduction(self) -> Introduction:
        """Return this node's introduction."""
        return self._exchange.introduction(self._door.identity)

    async def introduce(self, node_id: int, address: str, timeout_s: float) -> Introduction:
        """Return the introduction of the node at `address`, of any cluster; it learns nothing of this node.

        With TLS it has to be node `node_id`; without, another may answer.

        Raises:
            StreamError: There was no answer within `timeout_s`, or none that makes sense.
        """
        return await introduce(node_id, address, timeout_s, self._tls)

    def take_requests(self, answer: Callable[[bytes], Awaitable[bytes]]) -> None:
        """Set the handler of client requests that other nodes forward."""
        self._answer = answer

    async def pass_on(self, node_id: int, address: str, request: bytes, timeout_s: float) -> bytes:
        """Forward a client's request to node `node_id` at `address`, and return the answer.

        Raises:
            UnansweredError: It takes none; nothing was done.
            StreamError: There was no answer within `timeout_s`.
        """
        return await ask(address, "PassOn", request, timeout_s, node_id, self._tls)

    def add_peer(self, node_id: int, address: str, other_address: str = "") -> None:
        """Send to `node_id` at `address` from now on, or at `other_address` where it is not at the first.

        Messages queued for its former address are dropped.
        """
        known = self._peers.get(node_id)
        if known is not None:
            if known.address == address:
                return
            known.cancel()
        peer = self._peers[node_id] = Peer(self, self._options, node_id, address, other_address)
        if self._group is not None:
            peer.start(self._group)

    def remove_peer(self, node_id: int) -> None:
        """Stop sending to `node_id`, and refuse its messages unless the handler accepts a new hello from it."""
        self._door.forget(node_id)
        self.plain_peers.discard(node_id)
        self._sender.forget(node_id)
        self._receiver.forget(node_id)
        peer = self._peers.pop(node_id, None)
        if peer is not None:
            peer.cancel()

    def greet_again(self) -> None:
        """Reopen the streams to all connected peers, to get a new welcome from each."""
        for peer in self._peers.values():
            peer.greet_again()

    def send(self, messages: Iterable[Message]) -> None:
        """Queue `messages`, each for the peer it is addressed to. Never waits; what cannot be queued is dropped.

        A snapshot replaces the earlier one for the same node; `TransportHandler.snapshot_sent` gets the outcome.
        """
        for message in messages:
            peer = self._peers.get(message.to)
            if message.type is MessageType.SNAPSHOT:
                self._sender.send(message)
            elif peer is None:
                self.unaddressed += 1
            else:
                peer.send(message)

    def status(self) -> Mapping[int, PeerStatus]:
        """Return the state of the connection to each peer."""
        return {node_id: self._peers[node_id].status() for node_id in sorted(self._peers)}

    def snapshots(self) -> Mapping[int, SnapshotProgress]:
        """Return the progress of the snapshot transfers, by receiver."""
        return self._sender.progress()

    # For peers, and for the sender and the receiver of snapshots.

    def dial(self, node_id: int, address: str) -> AbstractAsyncContextManager[Outgoing]:
        """Open a stream for messages to a node at `address`, over a connection of its own."""
        return dial(address, "Messages", node_id, self._tls)

    def dial_snapshot(self, node_id: int, address: str) -> AbstractAsyncContextManager[Outgoing]:
        """Open a stream for rows to a node at `address`, over a connection of its own."""
        return dial(address, "Snapshot", node_id, self._tls)

    def address_of(self, node_id: int) -> str | None:
        """Return where a peer is; None if it is no peer."""
        peer = self._peers.get(node_id)
        return None if peer is None else peer.address

    def hello(self, node_id: int) -> Hello:
        """Return the greeting of a new stream to `node_id`."""
        self._streams += 1
        identity = self._door.identity
        return Hello(
            cluster_id=identity.cluster_id,
            sender=identity.node_id,
            to=node_id,
            boot_epoch=identity.boot_epoch,
            stream=self._streams,
            address=identity.address,
            store_id=identity.store_id,
            to_store_id=self._exchange.store_of(node_id),
            http_address=identity.http_address,
            applied_index=self._exchange.member_index(),
        )

    def check_welcome(self, node_id: int, welcome: Welcome) -> None:
        """Check that a welcome comes from node `node_id`, and pass it to the handler."""
        self._door.check_welcome(node_id, welcome)
        self._tell(partial(self._exchange.welcomed, node_id, welcome))

    async def let_in(self, hello: Hello, stream: Incoming) -> Welcome:
        """Return the answer to `hello`, which opened `stream`; raises RefusedError if its sender may not send."""
        check_certificate(stream.named, hello.sender)
        return await self.complete(self._let_in(hello))

    async def read_rows(self, after: int, up_to: int) -> Sequence[Entry]:
        """Return the first rows of (after, up_to]; raises StreamError if the handler fails."""
        return await self.call_exchange(self._exchange.snapshot_read(after, up_to))

    def backoff_s(self, failures: int) -> float:
        """Return how long to wait after so many failed attempts in a row."""
        return backoff_s(failures, self._rng, first_s=self._options.backoff_s, max_s=self._options.backoff_max_s)

    def report_broken(self, node_id: int) -> None:
        """Notify the handler in the next iteration of the loop, never within one of its own calls."""
        self._tell_soon(partial(self._exchange.broken, node_id))

    def report_unreachable(self, node_id: int) -> None:
        """Notify the handler in the next iteration of the loop, never within one of its own calls."""
        self._tell_soon(partial(self._exchange.unreachable, node_id))

    def report_snapshot(self, node_id: int, *, ok: bool) -> None:
        """Notify the handler; only timers call this."""
        self._tell(partial(self._exchange.snapshot_sent, node_id, ok=ok))

    async def call_exchange(self, answer: Awaitable[T]) -> T:
        """Await a call of the handler; raises StreamError if it fails, which stops this transport."""
        try:
            return await answer
        except Exception as error:
            self._fail(error)  # whatever its class, it is no fault of the stream
            raise StreamError("this node failed") from error

    async def complete(self, work: Coroutine[Any, Any, T]) -> T:
        """Complete `work` even if the caller is cancelled because the stream broke."""
        return await self._works.complete(self._group, work)

    # Ending.

    def _tell_soon(self, report: Callable[[], None]) -> None:
        asyncio.get_running_loop().call_soon(self._tell, report)

    def _tell(self, report: Callable[[], None]) -> None:
        try:
            report()
        except Exception as error:  # noqa: BLE001  a task boundary: the loop would only log it
            self._fail(error)

    def _fail(self, error: Exception) -> None:
        self._failure = self._failure or error
        self._is_stopping.set()

    async def _drain(self) -> None:
        self._sender.cancel()
        tasks = [task for peer in self._peers.values() if (task := peer.close()) is not None]
        if tasks:
            await asyncio.wait(tasks, timeout=self._options.drain_s)
        for peer in self._peers.values():
            peer.cancel()

    async def _passed_on(self, request: bytes) -> bytes | None:
        return None if self._answer is None else await self._answer(request)

    async def _introduced(self, _: bytes) -> bytes:
        return codec.encode_introduction(self.introduction())

    async def _serve(self, take: Callable[[Incoming], Awaitable[None]], stream: Incoming) -> None:
        try:
            await take(stream)
        except RefusedError as error:
            refusal, detail = error.refusal, str(error)
        except MalformedMessageError as error:
            refusal, detail = Refusal.MALFORMED, str(error)
        except StreamError:
            return  # one end is gone or stopping: no refusal can be sent
        except Exception as error:
            self._fail(error)  # a task boundary: gRPC would only log it
            raise
        else:
            return
        self.refused[refusal] += 1
        await stream.refuse(refusal, f"node {self._door.identity.node_id} refuses: {detail}")

    async def _receive(self, stream: Incoming) -> None:
        first = await self._first(stream)
        if first is None:
            return
        batch = codec.decode_batch(first)
        hello = batch.hello
        if hello is None or batch.messages:
            raise MalformedMessageError("a stream starts with a hello, and nothing else")
        welcome = await self.let_in(hello, stream)
        self._door.admit(hello)
        (self.plain_peers.add if stream.named is None else self.plain_peers.discard)(hello.sender)
        await stream.write(codec.encode_welcome(welcome))
        while (frame := await stream.read()) is not None:
            self._door.check_current(hello)
            batch = codec.decode_batch(frame)
            check_batch(hello, batch)
            await self.call_exchange(self._exchange.received(batch.messages))

    async def _first(self, stream: Incoming) -> bytes | None:
        try:
            async with asyncio.timeout(self._options.greeting_s):
                return await stream.read()
        except TimeoutError:
            raise MalformedMessageError(f"no hello within {self._options.greeting_s} s") from None

    async def _let_in(self, hello: Hello) -> Welcome:
        async with self._greeting:  # one at a time: only one cluster can be the first
            try:
                self._door.check(hello)
            except RefusedError as error:
                self._exchange.hello_refused(hello, error.refusal)
                raise
            if copied := await self.call_exchange(self._exchange.copied(hello)):
                raise RefusedError(Refusal.COPY, copied)
            if not await self.call_exchange(self._exchange.greeted(hello)):
                raise RefusedError(Refusal.STRANGER, f"node {hello.sender} is not a peer")
            self._door.check(hello)  # this node may have formed a cluster meanwhile
            self._door.join(hello.cluster_id)
            self._door.note(hello)
        return self._exchange.welcome(self._door.identity, hello)


async def introduce(node_id: int, address: str, timeout_s: float, tls: NodeTls | None) -> Introduction:
    """Return the introduction of the node at `address`; raises StreamError without an answer in time."""
    answer = await ask(address, "Introduce", b"", timeout_s, node_id, tls)
    try:
        return codec.decode_introduction(answer)
    except MalformedMessageError as error:
        raise StreamError(str(error)) from error
