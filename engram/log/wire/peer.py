"""The connection to one other node: its outbox, its stream, and the reconnects."""

import asyncio
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass
from math import inf
from typing import Protocol

from engram.log.consensus.types import Message, MessageType
from engram.log.wire import codec
from engram.log.wire.codec import Hello, MalformedMessageError, Welcome
from engram.log.wire.grpc_io import MESSAGE_BYTES_MAX, Outgoing, StreamError
from engram.log.wire.handshake import Refusal, RefusedError
from engram.log.wire.outbox import Outbox

BATCH_BYTES_MAX = 1024 * 1024
"""Queued messages are sent in frames of this size, so that a frame delays the next for a few milliseconds only."""


@dataclass(frozen=True, slots=True, kw_only=True)
class PeerOptions:
    """Limits on queues, and timeouts."""

    outbox_messages_max: int = 1_024
    outbox_bytes_max: int = 8 * 1024 * 1024
    """For each peer. Beyond it appends are dropped; the core's limit on what is in flight should be lower."""
    backoff_s: float = 0.010
    """Before the second attempt to connect; doubled before each further one."""
    backoff_max_s: float = 0.130
    """With its jitter a node that is back is connected within 0.2 s."""
    greeting_s: float = 1.0
    """Timeout for a connection with its hello and welcome."""
    steady_s: float = 1.0
    """A stream that lasted this long ends the backoff."""
    repeat_s: float = 0.020
    """How long a repeated acknowledgement may be delayed to share a frame with the next message, which comes sooner while there
    are writes. A frame of its own would wake up both ends for nothing."""
    notice_s: float = 0.003
    """Delay of a commit notice while appends are frequent: it is sent with the next append."""
    drain_s: float = 0.3
    """How long queued messages are still sent after `stop`."""
    snapshot_bytes_per_s: float = 50e6
    """Rate of a snapshot transfer, so that messages for other nodes are not delayed."""
    snapshot_progress_s: float = 10.0
    """A snapshot transfer without progress for this long, at either end, has failed."""
    snapshot_pause_s: float = 0.5
    """Delay before a failed transfer is reported, since the report may start the next."""


@dataclass(frozen=True, slots=True, kw_only=True)
class PeerStatus:
    """The connection to one node. The counts start when it was added, or got a new address."""

    address: str
    is_connected: bool
    """The stream to it is open, and was welcomed."""
    queued_messages: int
    queued_bytes: int
    sent_messages: int
    sent_frames: int
    dropped: int
    """Messages that were never sent."""
    streams: int
    """How often it was connected."""
    refusal: Refusal | None
    """Why it, or this node, refused the last attempt; None once connected."""
    last_error: str
    """Why the last stream ended, or the last attempt failed; empty if none did."""


class PeerTransport(Protocol):
    """What a `Peer` needs from the transport that owns it."""

    def dial(self, node_id: int, address: str) -> AbstractAsyncContextManager[Outgoing]:
        """Open a message stream to a node."""

    def hello(self, node_id: int) -> Hello:
        """Return the first message of a new stream to a node."""

    def check_welcome(self, node_id: int, welcome: Welcome) -> None:
        """Raise RefusedError unless `welcome` comes from that node."""

    def backoff_s(self, failures: int) -> float:
        """Return how long to wait after this many consecutive failed attempts."""

    def report_broken(self, node_id: int) -> None:
        """Report that an open stream ended."""

    def report_unreachable(self, node_id: int) -> None:
        """Report that messages were dropped."""


class Peer:
    """The outgoing connection to one node at one address; it is replaced when the node moves.

    If `fallback_address` is given, the two addresses are tried in turn while no node, or the wrong one, responds.
    """

    def __init__(
        self, transport: PeerTransport, options: PeerOptions, node_id: int, address: str, other_address: str = ""
    ) -> None:
        self.address = address
        """The address in use, or tried now."""
        self._other_address = other_address or address
        self._transport = transport
        self._options = options
        self._node_id = node_id
        self._outbox = Outbox(
            messages_max=options.outbox_messages_max,
            bytes_max=options.outbox_bytes_max,
            message_bytes_max=MESSAGE_BYTES_MAX,
        )
        self._wake = asyncio.Event()
        self._task: asyncio.Task[None] | None = None
        self._waking: asyncio.TimerHandle | None = None
        self._noticed_s = -inf
        self._is_followed = False
        """Whether an append followed the last commit notice within `notice_s`."""
        self._is_closing = False
        self._is_outdated = False
        self._is_connected = False
        self._is_full = False
        self._sent_messages = 0
        self._sent_frames = 0
        self._streams = 0
        self._refusal: Refusal | None = None
        self._last_error = ""

    def start(self, group: asyncio.TaskGroup) -> None:
        """Dial, and keep dialling, as a task of `group`."""
        self._task = group.create_task(self._run())

    def close(self) -> asyncio.Task[None] | None:
        """End once the outbox is sent; return the task that does it, if there is one."""
        self._is_closing = True
        self._wake.set()
        return self._task

    def cancel(self) -> None:
        """End now."""
        self._is_closing = True
        if self._task is not None:
            self._task.cancel()

    def greet_again(self) -> None:
        """Replace the open stream by a new one, whose welcome has the other node's current state."""
        if self._is_connected:
            self._is_outdated = True
            self._wake.set()

    def send(self, message: Message) -> None:
        """Queue `message`, or drop it and report that."""
        delay_s = self._delay_s(message)
        if self._outbox.add(message):
            if delay_s:
                self._wake_within(delay_s)
            else:
                self._wake.set()
        elif not self._is_full:  # once, until something leaves
            self._is_full = True
            self._transport.report_unreachable(self._node_id)

    def status(self) -> PeerStatus:
        """Return the state of the connection."""
        return PeerStatus(
            address=self.address,
            is_connected=self._is_connected,
            queued_messages=len(self._outbox),
            queued_bytes=self._outbox.bytes,
            sent_messages=self._sent_messages,
            sent_frames=self._sent_frames,
            dropped=self._outbox.dropped,
            streams=self._streams,
            refusal=self._refusal,
            last_error=self._last_error,
        )

    def _delay_s(self, message: Message) -> float:
        """Return how long `message` may be delayed to be merged; updates the statistics for that."""
        if message.type is not MessageType.APPEND:
            return self._options.repeat_s if self._outbox.repeats(message) else 0
        now_s = asyncio.get_running_loop().time()
        if message.entries:
            self._is_followed = now_s - self._noticed_s <= self._options.notice_s
            return 0
        self._noticed_s = now_s
        return self._options.notice_s if self._is_followed else 0

    def _wake_within(self, seconds: float) -> None:
        loop = asyncio.get_running_loop()
        if self._waking is not None:
            if self._waking.when() <= loop.time() + seconds:
                return
            self._waking.cancel()
        self._waking = loop.call_later(seconds, self._wake.set)

    def _stay_asleep(self) -> None:
        """Cancel the wake-up for messages that are sent by now."""
        if self._waking is not None:
            self._waking.cancel()
            self._waking = None

    async def _run(self) -> None:
        loop = asyncio.get_running_loop()
        failures = 0
        while True:
            started_s, streams = loop.time(), self._streams
            await self._attempt()
            if self._streams == streams:
                self.address, self._other_address = self._other_address, self.address
            self._is_full = False
            if self._outbox.drop_all():
                self._transport.report_unreachable(self._node_id)
            if self._is_closing:
                return
            was_steady = loop.time() - started_s >= self._options.steady_s and not self._refusal
            failures = 1 if was_steady else failures + 1
            await asyncio.sleep(self._transport.backoff_s(failures))

    async def _attempt(self) -> None:
        """Open a stream and send until it ends; the status has the reason then."""
        try:
            async with self._transport.dial(self._node_id, self.address) as stream:
                stream.on_end(self._wake.set)
                await self._greet(stream)
                await self._deliver(stream)
        except (StreamError, RefusedError) as error:
            self._note(str(error), error.refusal)
        except MalformedMessageError as error:
            self._note(str(error), Refusal.MALFORMED)
        except TimeoutError:
            self._note(f"not welcomed within {self._options.greeting_s} s", None)
        finally:
            if self._is_connected:
                self._is_connected = False
                if not self._is_closing:
                    self._transport.report_broken(self._node_id)

    async def _greet(self, stream: Outgoing) -> None:
        async with asyncio.timeout(self._options.greeting_s):
            await stream.write(codec.encode_batch((), self._transport.hello(self._node_id)))
            welcome = codec.decode_welcome(await stream.read())
        self._transport.check_welcome(self._node_id, welcome)
        self._is_connected = True
        self._is_outdated = False
        self._streams += 1
        self._refusal = None

    async def _deliver(self, stream: Outgoing) -> None:
        while not stream.is_over:
            if self._is_outdated:
                return
            messages = self._outbox.take(BATCH_BYTES_MAX)
            self._stay_asleep()
            if messages:
                self._is_full = False
                await stream.write(codec.encode_batch(messages))
                self._sent_messages += len(messages)
                self._sent_frames += 1
            elif self._is_closing:
                await stream.finish()
                await self._wait_end(stream)
                return
            else:
                self._wake.clear()
                await self._wake.wait()
        await stream.check()
        raise StreamError("the other end closed the stream")

    async def _wait_end(self, stream: Outgoing) -> None:
        """Wait until the other end has read everything: closing the connection earlier would discard the rest."""
        while not stream.is_over:
            self._wake.clear()
            await self._wake.wait()

    def _note(self, error: str, refusal: Refusal | None) -> None:
        self._last_error = error
        self._refusal = refusal
