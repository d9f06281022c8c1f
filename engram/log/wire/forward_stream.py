"""Clients' requests on their way to the leader, over one stream.

Requests and responses that are ready together share a frame, and so the writes share a flush. A frame is a msgpack list of
(number, data); a response without data means that the request failed in an unknown way. The leader begins with an empty frame.

Nothing is ever sent twice. A request that has left without an answer has an unknown outcome, and only its client may repeat it.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from contextlib import AbstractAsyncContextManager
from itertools import count
from typing import Final

import msgspec

from engram.errors import OverloadedError
from engram.log.wire.grpc_io import (
    MESSAGE_BYTES_MAX,
    IncomingStream,
    OutgoingStream,
    StreamError,
    UnsupportedRequestError,
    call_unary,
    dial,
)
from engram.tls.nodes import NodeTls

REQUESTS_IN_FLIGHT_MAX: Final = 512
"""Unanswered requests of one node; further ones are refused."""

STREAMED_REQUEST_BYTES_MAX: Final = 256 * 1024
"""A larger request gets a call of its own: it would delay the others. If the leader is unreachable, its outcome can count as unknown."""

BATCH_BYTES_MAX: Final = 1024 * 1024
"""Size of a frame with several requests or responses."""

OPEN_TIMEOUT_S: Final = 2.0


IDLE_S: Final = 60.0
"""A stream without requests is closed after this long, or twice that: its node may have lost leadership, or left the cluster."""

type RequestHandler = Callable[[bytes], Awaitable[bytes]]

_request_decoder = msgspec.msgpack.Decoder(list[tuple[int, bytes]])
_response_decoder = msgspec.msgpack.Decoder(list[tuple[int, bytes | None]])
_encoder = msgspec.msgpack.Encoder()
_log = logging.getLogger(__name__)


class NotSentError(StreamError):
    """The request did not leave this node."""


class _FrameWriter:
    """Sends all that is queued in as few frames as possible. The limit on requests in flight bounds the queue."""

    def __init__(self) -> None:
        self._queued: dict[int, bytes | None] = {}
        self._wake = asyncio.Event()

    def add(self, number: int, data: bytes | None) -> None:
        self._queued[number] = data
        self._wake.set()

    def withdraw(self, number: int) -> bool:
        """Remove a request from the queue; return whether it was still there."""
        return self._queued.pop(number, None) is not None

    async def run(self, stream: IncomingStream | OutgoingStream) -> None:
        while True:
            await self._wake.wait()
            self._wake.clear()
            while self._queued:
                await stream.write(_encoder.encode(self._pop_batch()))

    def _pop_batch(self) -> list[tuple[int, bytes | None]]:
        batch: list[tuple[int, bytes | None]] = []
        size_bytes = 0
        for number, data in self._queued.items():
            size_bytes += len(data or b"")
            if batch and size_bytes > BATCH_BYTES_MAX:
                break
            batch.append((number, data))
        for number, _ in batch:
            del self._queued[number]
        return batch


class _ForwardStream:
    """The follower's end of one stream. Requests are queued while it opens; it is not reopened."""

    def __init__(self) -> None:
        self.error: StreamError | None = None
        """Why it has ended; None while it takes requests."""
        self._writer = _FrameWriter()
        self._numbers = count()
        self._waiters: dict[int, asyncio.Future[bytes | None]] = {}
        self._was_used = False

    async def call(self, request: bytes, timeout_s: float) -> bytes:
        """Return the response; raises like `RequestForwarder.forward`."""
        number, self._was_used = next(self._numbers), True
        waiter: asyncio.Future[bytes | None] = asyncio.get_running_loop().create_future()
        self._waiters[number] = waiter
        self._writer.add(number, request)
        try:
            async with asyncio.timeout(timeout_s):
                response = await waiter
            error = self.error or StreamError("it failed while it handled the request")
        except TimeoutError:
            response, error = None, StreamError(f"no answer within {timeout_s:g} s")
        finally:
            del self._waiters[number]
            is_unsent = self._writer.withdraw(number)
        if response is not None:
            return response
        if not is_unsent:
            raise StreamError(str(error))
        raise (UnsupportedRequestError if isinstance(error, UnsupportedRequestError) else NotSentError)(str(error))

    async def run(self, node_id: int, dialing: AbstractAsyncContextManager[OutgoingStream]) -> None:
        """Send and receive until the stream breaks or is idle."""
        has_opened = False
        try:
            async with asyncio.timeout(OPEN_TIMEOUT_S) as deadline, dialing as stream:
                await stream.read()
                deadline.reschedule(None)
                has_opened = True
                await self._exchange_until_idle(stream)
        except* TimeoutError:
            self._close(StreamError(f"no stream within {OPEN_TIMEOUT_S:g} s"))
        except* (StreamError, msgspec.DecodeError) as errors:
            error = errors.exceptions[0]
            if has_opened:
                _log.warning("the stream of forwarded writes broke: %s", error, extra={"member_id": node_id})
            self._close(error if isinstance(error, StreamError) else StreamError(str(error)))
        finally:
            self._close(StreamError("this node is stopping"))

    async def _exchange_until_idle(self, stream: OutgoingStream) -> None:
        async with asyncio.TaskGroup() as group:
            tasks = [group.create_task(self._writer.run(stream)), group.create_task(self._receive_responses(stream))]
            while self._was_used or self._waiters:
                self._was_used = False
                await asyncio.sleep(IDLE_S)
            self._close(StreamError("it was idle"))  # before anything is awaited: the next request opens another
            for task in tasks:
                task.cancel()

    async def _receive_responses(self, stream: OutgoingStream) -> None:
        while True:
            for number, response in _response_decoder.decode(await stream.read()):
                if (waiter := self._waiters.get(number)) is not None and not waiter.done():
                    waiter.set_result(response)

    def _close(self, error: StreamError) -> None:
        self.error = self.error or error
        for waiter in self._waiters.values():
            if not waiter.done():
                waiter.set_result(None)


class RequestForwarder:
    """Forwards requests to other nodes. `tls` is the certificate of this node; None: it talks without TLS."""

    def __init__(self, tls: NodeTls | None) -> None:
        self._tls = tls
        self._group: asyncio.TaskGroup | None = None
        self._streams: dict[tuple[int, str], _ForwardStream] = {}
        """By node id, for nodes that do not know the stream."""
        self._in_flight = 0

    async def run(self) -> None:
        """Keep the streams until cancelled."""
        async with asyncio.TaskGroup() as group:
            self._group = group
            try:
                await asyncio.Event().wait()
            finally:
                self._group = None

    async def forward(self, node_id: int, address: str, request: bytes, timeout_s: float) -> bytes:
        """Send a request to node `node_id` at `address`, at most once, and return the answer.

        Raises:
            OverloadedError: Too many requests are in flight; nothing was done.
            UnsupportedRequestError: The node takes no forwarded requests; nothing was done.
            NotSentError: It cannot be reached; nothing was done.
            StreamError: There was no answer within `timeout_s`, or the stream broke: the outcome is unknown.
        """
        if self._in_flight >= REQUESTS_IN_FLIGHT_MAX:
            raise OverloadedError(f"{self._in_flight} forwarded writes wait for the leader, which is the limit")
        self._in_flight += 1
        try:
            if len(request) <= STREAMED_REQUEST_BYTES_MAX:
                return await self._get_stream(node_id, address).call(request, timeout_s)
            return await call_unary(address, "PassOn", request, timeout_s, node_id, self._tls)
        finally:
            self._in_flight -= 1

    def _get_stream(self, node_id: int, address: str) -> _ForwardStream:
        if self._group is None:
            raise NotSentError("this node is stopping")
        stream = self._streams.get((node_id, address))
        if stream is None or stream.error is not None:
            stream = self._streams[node_id, address] = _ForwardStream()
            self._group.create_task(stream.run(node_id, dial(address, "Forward", node_id, self._tls)))
        return stream


async def serve_forward_stream(stream: IncomingStream, handle: RequestHandler) -> None:
    """Answer the requests of another node concurrently, until its stream ends."""
    writer, slots = _FrameWriter(), asyncio.Semaphore(REQUESTS_IN_FLIGHT_MAX)

    async def answer(number: int, request: bytes) -> None:
        writer.add(number, await _handle_or_log(handle, request))
        slots.release()

    try:
        await stream.write(_encoder.encode([]))
        async with asyncio.TaskGroup() as group:
            writing = group.create_task(writer.run(stream))
            while (frame := await stream.read()) is not None:
                for number, request in _request_decoder.decode(frame):
                    await slots.acquire()  # requests that the sender gave up may still be at work
                    group.create_task(answer(number, request))
            writing.cancel()
    except* (StreamError, msgspec.DecodeError) as errors:
        _log.info("a stream of forwarded writes ended: %s", errors.exceptions[0])


async def _handle_or_log(handle: RequestHandler, request: bytes) -> bytes | None:
    """Return the response; None if there is none that can be sent. One request must not end the stream of all."""
    try:
        response = await handle(request)
    except Exception as error:  # noqa: BLE001  a task boundary
        _log.warning("a forwarded request failed: %r", error)
        return None
    if len(response) > MESSAGE_BYTES_MAX:
        _log.warning("the response to a forwarded request is too large", extra={"size_bytes": len(response)})
        return None
    return response
