"""The connection to one other node: its outbox, its stream, and the reconnects."""

import asyncio
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass
from math import inf
from typing import Protocol

from engram.log.consensus.types import Message, MessageType
from engram.log.wire import codec
from engram.log.wire.codec import Hello, MalformedMessageError, Welcome
from engram.log.wire.grpc_io import MESSAGE_BYTES_MAX, OutgoingStream, StreamError
from engram.log.wire.handshake import RefusalReason, StreamRefusedError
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
    handshake_timeout_s: float = 1.0
    """Timeout for a connection with its hello and welcome."""
    backoff_reset_s: float = 1.0
    """A stream that lasted this long ends the backoff."""
    repeated_ack_delay_s: float = 0.020
    """How long a repeated acknowledgement may be delayed to share a frame with the next message, which comes sooner while there
    are writes. A frame of its own would wake up both ends for nothing."""
    commit_notice_delay_s: float = 0.003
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
    refusal: RefusalReason | None
    """Why it, or this node, refused the last attempt; None once connected."""
    last_error: str
    """Why the last stream ended, or the last attempt failed; empty if none did."""


class PeerTransport(Protocol):
    """What a `PeerConnection` needs from the transport that owns it."""

    def dial(self, node_id: int, address: str) -> AbstractAsyncContextManager[OutgoingStream]:
        """Open a message stream to a node."""

    def build_hello(self, node_id: int) -> Hello:
        """Return the first message of a new stream to a node."""

    def check_welcome(self, node_id: int, welcome: Welcome) -> None:
        """Raise RefusedError unless `welcome` comes from that node."""

    def backoff_s(self, failures: int) -> float:
        """Return how long to wait after this many consecutive failed attempts."""

    def report_broken(self, node_id: int) -> None:
        """Report that an open stream ended."""

    def report_unreachable(self, node_id: int) -> None:
        """Report that messages were dropped."""


class PeerConnection:
    """The outgoing connection to one node at one address; it is replaced when the node moves.

    If `fallback_address` is given, the two addresses are tried in turn while no node, or the wrong one, responds.
    """

    def __init__(
        self, transport: PeerTransport, options: PeerOptions, node_id: int, address: str, fallback_address: str = ""
    ) -> None:
        self.address = address
        """The address in use, or tried now."""
        self._fallback_address = fallback_address or address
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
        self._wake_timer: asyncio.TimerHandle | None = None
        self._last_commit_notice_s = -inf
        self._appends_are_frequent = False
        """Whether an append followed the last commit notice within `commit_notice_delay_s`."""
        self._is_closing = False
        self._needs_reconnect = False
        self._is_connected = False
        self._is_full = False
        self._sent_messages = 0
        self._sent_frames = 0
        self._streams = 0
        self._refusal: RefusalReason | None = None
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

    def reconnect(self) -> None:
        """Replace the open stream by a new one, whose welcome has the other node's current state."""
        if self._is_connected:
            self._needs_reconnect = True
            self._wake.set()

    def send(self, message: Message) -> None:
        """Queue `message`, or drop it and report that."""
        delay_s = self._batching_delay_s(message)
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

    def _batching_delay_s(self, message: Message) -> float:
        """Return how long `message` may be delayed to be merged; updates the statistics for that."""
        if message.type is not MessageType.APPEND:
            return self._options.repeated_ack_delay_s if self._outbox.is_repeated_acknowledgement(message) else 0
        now_s = asyncio.get_running_loop().time()
        if message.entries:
            self._appends_are_frequent = now_s - self._last_commit_notice_s <= self._options.commit_notice_delay_s
            return 0
        self._last_commit_notice_s = now_s
        return self._options.commit_notice_delay_s if self._appends_are_frequent else 0

    def _wake_within(self, seconds: float) -> None:
        loop = asyncio.get_running_loop()
        if self._wake_timer is not None:
            if self._wake_timer.when() <= loop.time() + seconds:
                return
            self._wake_timer.cancel()
        self._wake_timer = loop.call_later(seconds, self._wake.set)

    def _cancel_wake_timer(self) -> None:
        """Cancel the wake-up for messages that are sent by now."""
        if self._wake_timer is not None:
            self._wake_timer.cancel()
            self._wake_timer = None

    async def _run(self) -> None:
        loop = asyncio.get_running_loop()
        failures = 0
        while True:
            started_s, streams = loop.time(), self._streams
            await self._connect_and_send()
            if self._streams == streams:
                self.address, self._fallback_address = self._fallback_address, self.address
            self._is_full = False
            if self._outbox.drop_all():
                self._transport.report_unreachable(self._node_id)
            if self._is_closing:
                return
            was_steady = loop.time() - started_s >= self._options.backoff_reset_s and not self._refusal
            failures = 1 if was_steady else failures + 1
            await asyncio.sleep(self._transport.backoff_s(failures))

    async def _connect_and_send(self) -> None:
        """Open a stream and send until it ends; the status has the reason then."""
        try:
            async with self._transport.dial(self._node_id, self.address) as stream:
                stream.on_close(self._wake.set)
                await self._handshake(stream)
                await self._send_loop(stream)
        except (StreamError, StreamRefusedError) as error:
            self._record_error(str(error), error.refusal)
        except MalformedMessageError as error:
            self._record_error(str(error), RefusalReason.MALFORMED)
        except TimeoutError:
            self._record_error(f"not welcomed within {self._options.handshake_timeout_s} s", None)
        finally:
            if self._is_connected:
                self._is_connected = False
                if not self._is_closing:
                    self._transport.report_broken(self._node_id)

    async def _handshake(self, stream: OutgoingStream) -> None:
        async with asyncio.timeout(self._options.handshake_timeout_s):
            await stream.write(codec.encode_batch((), self._transport.build_hello(self._node_id)))
            welcome = codec.decode_welcome(await stream.read())
        self._transport.check_welcome(self._node_id, welcome)
        self._is_connected = True
        self._needs_reconnect = False
        self._streams += 1
        self._refusal = None

    async def _send_loop(self, stream: OutgoingStream) -> None:
        while not stream.is_closed:
            if self._needs_reconnect:
                return
            messages = self._outbox.pop_batch(BATCH_BYTES_MAX)
            self._cancel_wake_timer()
            if messages:
                self._is_full = False
                await stream.write(codec.encode_batch(messages))
                self._sent_messages += len(messages)
                self._sent_frames += 1
            elif self._is_closing:
                await stream.close_send()
                await self._wait_stream_closed(stream)
                return
            else:
                self._wake.clear()
                await self._wake.wait()
        await stream.raise_for_status()
        raise StreamError("the other end closed the stream")

    async def _wait_stream_closed(self, stream: OutgoingStream) -> None:
        """Wait until the other end has read everything: closing the connection earlier would discard the rest."""
        while not stream.is_closed:
            self._wake.clear()
            await self._wake.wait()

    def _record_error(self, error: str, refusal: RefusalReason | None) -> None:
        self._last_error = error
        self._refusal = refusal
