"""Receiving a snapshot: the rows of one transfer at a time, staged part by part.

See engram/log/wire/snapshot_sender.py for the sender, and for the protocol.
"""

import asyncio
import hashlib
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from typing import Any, NamedTuple, Protocol, TypeVar

from engram.log.consensus.types import Entry, Message, MessageType
from engram.log.wire import codec
from engram.log.wire.codec import Hello, MalformedMessageError, SnapshotAnswer, SnapshotFrame, SnapshotPart, Welcome
from engram.log.wire.grpc_io import Incoming, StreamError
from engram.log.wire.handler import TransportHandler
from engram.log.wire.handshake import Refusal, RefusedError, is_older
from engram.log.wire.peer import PeerOptions

T = TypeVar("T")


class ReceiverTransport(Protocol):
    """What the receiver of snapshots needs from the transport that owns it."""

    async def let_in(self, hello: Hello, stream: Incoming) -> Welcome:
        """Return the response to `hello`; raises RefusedError if its sender may not send."""

    async def complete(self, work: Coroutine[Any, Any, T]) -> T:
        """Run `work` to completion, even if the caller is cancelled."""

    async def call_exchange(self, answer: Awaitable[T]) -> T:
        """Await a call of the handler; raises StreamError if it fails, which stops the transport."""


class _Transfer(NamedTuple):
    hello: Hello
    offer: Message


class Receiver:
    """Receives one transfer at a time: a newer one replaces the older."""

    def __init__(self, transport: ReceiverTransport, exchange: TransportHandler, options: PeerOptions) -> None:
        self._transport = transport
        self._exchange = exchange
        self._options = options
        self._newest: dict[int, Hello] = {}
        self._current: _Transfer | None = None
        self._turn = asyncio.Lock()

    def forget(self, node_id: int) -> None:
        """End the transfer from `node_id`."""
        self._newest.pop(node_id, None)
        if self._current is not None and self._current.hello.sender == node_id:
            self._current = None

    async def serve(self, stream: Incoming) -> None:
        """Take the rows and the message that `stream` brings.

        Raises:
            RefusedError: They are not for this node, or there is a newer transfer.
            MalformedMessageError: They are corrupt, or have a gap.
            StreamError: The stream broke.
        """
        transfer = _opening(await self._frame(stream, self._options.greeting_s))
        welcome = await self._transport.let_in(transfer.hello, stream)
        self._admit(transfer)
        try:
            await stream.write(codec.encode_answer(SnapshotAnswer(welcome=welcome)))
            after = await self._ask(transfer, lambda: self._exchange.snapshot_offered(transfer.offer))
            await stream.write(codec.encode_answer(SnapshotAnswer(after=after)))
            await self._take_rows(stream, transfer, after)
            await self._ask(transfer, lambda: self._exchange.snapshot_arrived(transfer.offer))
            await stream.write(codec.encode_answer(SnapshotAnswer(is_installed=True)))
        finally:
            if self._current is transfer:
                self._current = None

    def _admit(self, transfer: _Transfer) -> None:
        """Make `transfer` the current one."""
        hello, current = transfer.hello, self._current
        known = self._newest.get(hello.sender)
        if known is not None and is_older(hello, known):
            raise RefusedError(
                Refusal.STALE, f"node {hello.sender}: transfer {hello.stream} comes after {known.stream}"
            )
        if current is not None and transfer.offer.term < current.offer.term:
            raise RefusedError(Refusal.STALE, f"node {current.hello.sender} is sending a snapshot in a later term")
        self._newest[hello.sender] = hello
        self._current = transfer

    async def _take_rows(self, stream: Incoming, transfer: _Transfer, after: int) -> None:
        assert transfer.offer.snapshot is not None
        up_to = transfer.offer.snapshot.meta.index
        digest = hashlib.sha256()
        is_last = False
        while not is_last:
            part = (await self._frame(stream, self._options.snapshot_progress_s)).part
            if part is None:
                raise MalformedMessageError("a frame after the first of a transfer has no part")
            digest.update(part.rows)
            if digest.digest() != part.sha256:
                raise MalformedMessageError(f"the rows after {after} are not those that were sent")
            entries = _following(part, after, up_to)
            if entries:
                await self._stage(transfer, entries)
                after = entries[-1].index
            is_last = part.is_last
        if after < up_to:
            raise MalformedMessageError(f"the rows end at {after}, those of the snapshot at {up_to}")

    async def _stage(self, transfer: _Transfer, entries: Sequence[Entry]) -> None:
        await self._ask(transfer, lambda: self._exchange.snapshot_rows(entries))

    async def _ask(self, transfer: _Transfer, question: Callable[[], Awaitable[T]]) -> T:
        """Run a call of the handler to completion; calls of two transfers never overlap."""
        return await self._transport.complete(self._answered(transfer, question))

    async def _answered(self, transfer: _Transfer, question: Callable[[], Awaitable[T]]) -> T:
        async with self._turn:
            if self._current is not transfer:
                raise RefusedError(
                    Refusal.STALE, f"the transfer of node {transfer.hello.sender} was replaced, or the node removed"
                )
            return await self._transport.call_exchange(question())

    async def _frame(self, stream: Incoming, timeout_s: float) -> SnapshotFrame:
        try:
            async with asyncio.timeout(timeout_s):
                frame = await stream.read()
        except TimeoutError:
            raise MalformedMessageError(f"no part of a snapshot within {timeout_s} s") from None
        if frame is None:
            raise StreamError("the other end closed the stream")
        return codec.decode_frame(frame)


def _opening(frame: SnapshotFrame) -> _Transfer:
    hello, offer = frame.hello, frame.offer
    if hello is None or offer is None or frame.part is not None:
        raise MalformedMessageError("a transfer starts with a hello and an offer")
    if offer.type is not MessageType.SNAPSHOT or offer.snapshot is None:
        raise MalformedMessageError(f"node {hello.sender} offers {offer.type.name} in place of a snapshot")
    if (offer.sender, offer.to) != (hello.sender, hello.to):
        raise MalformedMessageError(f"node {hello.sender} offers a snapshot of node {offer.sender} to node {offer.to}")
    return _Transfer(hello, offer)


def _following(part: SnapshotPart, after: int, up_to: int) -> Sequence[Entry]:
    """Return the rows of `part`, which must follow on `after`, and end at or before `up_to`."""
    entries = codec.decode_rows(part.rows)
    for index, entry in enumerate(entries, after + 1):
        if entry.index != index:
            raise MalformedMessageError(f"row {entry.index} came in place of row {index}")
    if entries and entries[-1].index > up_to:
        raise MalformedMessageError(f"row {entries[-1].index} is beyond the snapshot, which ends at {up_to}")
    return entries
