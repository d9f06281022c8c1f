"""Receiving a snapshot: the rows of one transfer at a time, staged part by part.

See engram/log/wire/snapshot_sender.py for the sender, and for the protocol.
"""

import asyncio
import hashlib
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from typing import Any, NamedTuple, Protocol

from engram.log.consensus.types import Entry, Message, MessageType
from engram.log.wire import codec
from engram.log.wire.codec import Hello, MalformedMessageError, SnapshotFrame, SnapshotPart, SnapshotResponse, Welcome
from engram.log.wire.grpc_io import IncomingStream, StreamError
from engram.log.wire.handler import TransportHandler
from engram.log.wire.handshake import RefusalReason, StreamRefusedError, is_stale_hello
from engram.log.wire.peer_connection import PeerOptions


class ReceiverTransport(Protocol):
    """What the receiver of snapshots needs from the transport that owns it."""

    async def accept_stream(self, hello: Hello, stream: IncomingStream) -> Welcome:
        """Return the response to `hello`; raises RefusedError if its sender may not send."""

    async def run_shielded[T](self, work: Coroutine[Any, Any, T]) -> T:
        """Run `work` to completion, even if the caller is cancelled."""

    async def call_handler[T](self, handler_call: Awaitable[T]) -> T:
        """Await a call of the handler; raises StreamError if it fails, which stops the transport."""


class _Transfer(NamedTuple):
    hello: Hello
    offer: Message


class SnapshotReceiver:
    """Receives one transfer at a time: a newer one replaces the older."""

    def __init__(self, transport: ReceiverTransport, handler: TransportHandler, options: PeerOptions) -> None:
        self._transport = transport
        self._handler = handler
        self._options = options
        self._latest_hellos: dict[int, Hello] = {}
        self._current: _Transfer | None = None
        self._lock = asyncio.Lock()

    def forget_peer(self, node_id: int) -> None:
        """End the transfer from `node_id`."""
        self._latest_hellos.pop(node_id, None)
        if self._current is not None and self._current.hello.sender == node_id:
            self._current = None

    async def receive_snapshot(self, stream: IncomingStream) -> None:
        """Take the rows and the message that `stream` brings.

        Raises:
            RefusedError: They are not for this node, or there is a newer transfer.
            MalformedMessageError: They are corrupt, or have a gap.
            StreamError: The stream broke.
        """
        transfer = _parse_first_frame(await self._read_frame(stream, self._options.handshake_timeout_s))
        welcome = await self._transport.accept_stream(transfer.hello, stream)
        self._set_current_transfer(transfer)
        try:
            await stream.write(codec.encode_snapshot_response(SnapshotResponse(welcome=welcome)))
            after = await self._call_handler_shielded(
                transfer, lambda: self._handler.on_snapshot_offered(transfer.offer)
            )
            await stream.write(codec.encode_snapshot_response(SnapshotResponse(after=after)))
            await self._receive_rows(stream, transfer, after)
            await self._call_handler_shielded(transfer, lambda: self._handler.install_snapshot(transfer.offer))
            await stream.write(codec.encode_snapshot_response(SnapshotResponse(is_installed=True)))
        finally:
            if self._current is transfer:
                self._current = None

    def _set_current_transfer(self, transfer: _Transfer) -> None:
        """Make `transfer` the current one."""
        hello, current = transfer.hello, self._current
        latest = self._latest_hellos.get(hello.sender)
        if latest is not None and is_stale_hello(hello, latest):
            raise StreamRefusedError(
                RefusalReason.STALE, f"node {hello.sender}: transfer {hello.stream} comes after {latest.stream}"
            )
        if current is not None and transfer.offer.term < current.offer.term:
            raise StreamRefusedError(
                RefusalReason.STALE, f"node {current.hello.sender} is sending a snapshot in a later term"
            )
        self._latest_hellos[hello.sender] = hello
        self._current = transfer

    async def _receive_rows(self, stream: IncomingStream, transfer: _Transfer, after: int) -> None:
        assert transfer.offer.snapshot is not None
        up_to = transfer.offer.snapshot.meta.index
        digest = hashlib.sha256()
        is_last = False
        while not is_last:
            part = (await self._read_frame(stream, self._options.snapshot_progress_s)).part
            if part is None:
                raise MalformedMessageError("a frame after the first of a transfer has no part")
            digest.update(part.rows)
            if digest.digest() != part.sha256:
                raise MalformedMessageError(f"the rows after {after} are not those that were sent")
            entries = _decode_contiguous_rows(part, after, up_to)
            if entries:
                await self._stage_rows(transfer, entries)
                after = entries[-1].index
            is_last = part.is_last
        if after < up_to:
            raise MalformedMessageError(f"the rows end at {after}, those of the snapshot at {up_to}")

    async def _stage_rows(self, transfer: _Transfer, entries: Sequence[Entry]) -> None:
        await self._call_handler_shielded(transfer, lambda: self._handler.stage_snapshot_rows(entries))

    async def _call_handler_shielded[T](self, transfer: _Transfer, callback: Callable[[], Awaitable[T]]) -> T:
        """Run a call of the handler to completion; calls of two transfers never overlap."""
        return await self._transport.run_shielded(self._call_handler_if_current(transfer, callback))

    async def _call_handler_if_current[T](self, transfer: _Transfer, callback: Callable[[], Awaitable[T]]) -> T:
        async with self._lock:
            if self._current is not transfer:
                raise StreamRefusedError(
                    RefusalReason.STALE,
                    f"the transfer of node {transfer.hello.sender} was replaced, or the node removed",
                )
            return await self._transport.call_handler(callback())

    async def _read_frame(self, stream: IncomingStream, timeout_s: float) -> SnapshotFrame:
        try:
            async with asyncio.timeout(timeout_s):
                frame = await stream.read()
        except TimeoutError:
            raise MalformedMessageError(f"no part of a snapshot within {timeout_s} s") from None
        if frame is None:
            raise StreamError("the other end closed the stream")
        return codec.decode_snapshot_frame(frame)


def _parse_first_frame(frame: SnapshotFrame) -> _Transfer:
    hello, offer = frame.hello, frame.offer
    if hello is None or offer is None or frame.part is not None:
        raise MalformedMessageError("a transfer starts with a hello and an offer")
    if offer.type is not MessageType.SNAPSHOT or offer.snapshot is None:
        raise MalformedMessageError(f"node {hello.sender} offers {offer.type.name} in place of a snapshot")
    if (offer.sender, offer.to) != (hello.sender, hello.to):
        raise MalformedMessageError(f"node {hello.sender} offers a snapshot of node {offer.sender} to node {offer.to}")
    return _Transfer(hello, offer)


def _decode_contiguous_rows(part: SnapshotPart, after: int, up_to: int) -> Sequence[Entry]:
    """Return the rows of `part`, which must follow on `after`, and end at or before `up_to`."""
    entries = codec.decode_rows(part.rows)
    for index, entry in enumerate(entries, after + 1):
        if entry.index != index:
            raise MalformedMessageError(f"row {entry.index} came in place of row {index}")
    if entries and entries[-1].index > up_to:
        raise MalformedMessageError(f"row {entries[-1].index} is beyond the snapshot, which ends at {up_to}")
    return entries
