"""gRPC, client and server side. Callers see only bytes and one kind of error."""

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import asynccontextmanager

import grpc
import grpc.aio

from engram.errors import AddressError
from engram.log.wire.handshake import RefusalReason, StreamRefusedError, check_certificate
from engram.log.wire.tls_mux import LOOPBACK_HOST, TlsMultiplexer
from engram.tls.nodes import NodePem, NodeTls, node_host_name, parse_node_ids

MESSAGE_BYTES_MAX = 8 * 1024 * 1024
"""One message, which is a frame of its own if it is large: an entry of 4 MiB and as much again."""
FRAME_BYTES_MAX = MESSAGE_BYTES_MAX + 64 * 1024

STREAMS_MAX = 256
"""Concurrent incoming streams, including those of dead nodes and of unknown callers."""

PROBE_TIMEOUT_S = 1.0

CERTIFICATE_SWAP_DELAY_S = 0.05
"""Delay before gRPC frees an old certificate: connections may still read it for some microseconds."""

REFUSAL_KEY = "engram-refusal"

_SERVICE = "engram.log.RaftTransport"

_COMMON_OPTIONS = (
    ("grpc.max_receive_message_length", FRAME_BYTES_MAX),
    ("grpc.max_send_message_length", FRAME_BYTES_MAX),
    # Raft's heartbeats notice a dead node sooner; these pings end its stream, and keep firewalls from dropping idle connections.
    ("grpc.keepalive_time_ms", 5_000),
    ("grpc.keepalive_timeout_ms", 2_000),
    ("grpc.keepalive_permit_without_calls", 1),
    ("grpc.http2.max_pings_without_data", 0),
)

_SERVER_OPTIONS = (
    *_COMMON_OPTIONS,
    ("grpc.http2.min_ping_interval_without_data_ms", 1_000),  # the default, 5 minutes, would end our own streams
    ("grpc.so_reuseport", 0),  # two nodes on one port are a mistake that must fail
)

_CLIENT_OPTIONS = (
    *_COMMON_OPTIONS,
    ("grpc.enable_retries", 0),
    ("grpc.enable_http_proxy", 0),  # http_proxy in the environment is not about peers
    ("grpc.use_local_subchannel_pool", 1),  # else a new channel inherits the back-off of the old one
    ("grpc.min_reconnect_backoff_ms", 1_000),  # despite its name, how long one attempt to connect may take
)

_CONNECT_ERROR_PREFIX = "Failed to connect to remote host: "
"""gRPC puts this text, and the address twice, before the actual cause."""

_GRPC_ERRORS = (grpc.aio.AioRpcError, grpc.aio.BaseError, asyncio.InvalidStateError)

type _Context = grpc.aio.ServicerContext[bytes, bytes]


class StreamError(Exception):
    """A stream broke, or could not be opened, or was refused by the other end."""

    def __init__(self, detail: str, refusal: RefusalReason | None = None) -> None:
        super().__init__(detail)
        self.refusal = refusal


class UnsupportedRequestError(StreamError):
    """The other end does not support the request: it has an older version, or is not ready."""


@asynccontextmanager
async def dial(
    address: str, method: str, node_id: int = 0, tls: NodeTls | None = None
) -> AsyncIterator[OutgoingStream]:
    """Open a stream to `address`; a new connection each time, so that gRPC's own backoff never applies.

    With `tls`, the node that answers must be node `node_id`.
    """
    async with _open_channel(address, node_id, tls) as channel:
        yield OutgoingStream(channel.stream_stream(f"/{_SERVICE}/{method}")())


async def call_unary(
    address: str, method: str, request: bytes, timeout_s: float, node_id: int = 0, tls: NodeTls | None = None
) -> bytes:
    """Return the one answer to `request`, over a connection of its own, as `dial` opens it.

    Raises:
        StreamError: There was none within `timeout_s`.
    """
    async with _open_channel(address, node_id, tls) as channel:
        call: grpc.aio.UnaryUnaryMultiCallable[bytes, bytes] = channel.unary_unary(f"/{_SERVICE}/{method}")
        try:
            return await call(request, timeout=timeout_s)
        except _GRPC_ERRORS as error:
            raise _as_stream_error(error) from None


@asynccontextmanager
async def _open_channel(address: str, node_id: int, tls: NodeTls | None) -> AsyncIterator[grpc.aio.Channel]:
    if tls is not None:
        if tls.accepts_plaintext:
            await _probe_tcp_port(address)
        pem = tls.certificate.value
        credentials = grpc.ssl_channel_credentials(pem.roots, pem.key, pem.certificate)
        options = (*_CLIENT_OPTIONS, ("grpc.ssl_target_name_override", node_host_name(node_id)))
        async with grpc.aio.secure_channel(address, credentials, options=options) as channel:
            if not tls.accepts_plaintext or await _can_connect(channel):
                yield channel
                return
    async with grpc.aio.insecure_channel(address, options=_CLIENT_OPTIONS) as channel:
        yield channel


async def _probe_tcp_port(address: str) -> None:
    """Check that `address` accepts TCP connections: a node that starts listening just after the TLS attempt would seem to lack TLS.

    Raises:
        StreamError: It does not.
    """
    host, _, port = address.rpartition(":")
    try:
        async with asyncio.timeout(PROBE_TIMEOUT_S):
            _, writer = await asyncio.open_connection(host.removeprefix("[").removesuffix("]"), int(port))
    except OSError as error:  # TimeoutError is one
        raise StreamError(f"UNAVAILABLE: {error.strerror or 'no answer'}") from None
    writer.close()


async def _can_connect(channel: grpc.aio.Channel) -> bool:
    """Return whether the other end takes the connection."""
    state = channel.get_state(try_to_connect=True)
    while state in {grpc.ChannelConnectivity.IDLE, grpc.ChannelConnectivity.CONNECTING}:
        await channel.wait_for_state_change(state)
        state = channel.get_state(try_to_connect=True)
    return state is grpc.ChannelConnectivity.READY


class IncomingStream:
    """The server's end of a stream. Every method raises StreamError once it is broken."""

    def __init__(self, context: _Context) -> None:
        self._context = context
        self.certificate_node_ids = _get_certificate_node_ids(context)
        """The node ids in the caller's certificate; None if it connected without TLS."""

    async def read(self) -> bytes | None:
        """Return the next frame; None at the end of the stream."""
        try:
            frame: object = await self._context.read()
        except _GRPC_ERRORS as error:
            raise _as_stream_error(error) from None
        return frame if isinstance(frame, bytes) else None

    async def write(self, frame: bytes) -> None:
        """Answer with `frame`."""
        try:
            await self._context.write(frame)
        except _GRPC_ERRORS as error:
            raise _as_stream_error(error) from None

    async def refuse(self, refusal: RefusalReason, detail: str) -> None:
        """End the stream with the reason; raises what gRPC needs to abort it."""
        await _abort_with_refusal(self._context, refusal, detail)


type StreamHandler = Callable[[IncomingStream], Awaitable[None]]
type UnaryHandler = Callable[[bytes], Awaitable[bytes | None]]
"""Returns the response; None if it does not handle such requests at the moment."""


class GrpcServer:
    """A gRPC server at one address.

    Args:
        stream_handlers: Handlers of streams, by method name.
        unary_handlers: Handlers of unary requests, by method name. With TLS, only nodes get an answer.
        tls: The certificate to present; None: without TLS.
    """

    def __init__(
        self,
        stream_handlers: Mapping[str, StreamHandler],
        unary_handlers: Mapping[str, UnaryHandler],
        tls: NodeTls | None = None,
    ) -> None:
        self._tls = tls
        self._multiplexer: TlsMultiplexer | None = None
        self._server = grpc.aio.server(options=_SERVER_OPTIONS, maximum_concurrent_rpcs=STREAMS_MAX)
        handlers: dict[str, grpc.RpcMethodHandler[bytes, bytes]] = {}
        for method, stream_handler in stream_handlers.items():
            handlers[method] = _wrap_stream_handler(stream_handler)
        for method, unary_handler in unary_handlers.items():
            handlers[method] = _wrap_unary_handler(unary_handler)
        self._server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler(_SERVICE, handlers)])

    async def start(self, address: str) -> int:
        """Listen at `address`, and return the port.

        Raises:
            AddressError: That is not possible.
        """
        if self._tls is None or not self._tls.accepts_plaintext:
            port = self._bind(address, self._tls)
            await self._server.start()
            return port
        loopback_address = f"{LOOPBACK_HOST}:0"
        self._multiplexer = TlsMultiplexer(
            plain_port=self._bind(loopback_address, None), tls_port=self._bind(loopback_address, self._tls)
        )
        await self._server.start()
        return await self._multiplexer.start(address)

    async def stop(self) -> None:
        """Cancel every stream, and listen no more."""
        await self._server.stop(None)
        if self._multiplexer is not None:
            await self._multiplexer.stop()

    def _bind(self, address: str, tls: NodeTls | None) -> int:
        try:
            if tls is None:
                return self._server.add_insecure_port(address)
            return self._server.add_secure_port(address, _build_server_credentials(tls))
        except RuntimeError as error:
            raise AddressError(f"cannot listen at {address}: {error}") from error


def _build_server_credentials(tls: NodeTls) -> grpc.ServerCredentials:
    current_pem = tls.certificate.value

    def fetch_renewed_config() -> grpc.ServerCertificateConfiguration | None:
        """Return the certificate for new connections; None: unchanged. gRPC asks for each connection, in threads of its own.

        gRPC frees the old certificate at once, and a connection that still reads it crashes the process. The delay lets those
        connections finish reading; others wait for this answer.
        """
        nonlocal current_pem
        pem = tls.certificate.value
        if pem is current_pem:
            return None
        current_pem = pem
        time.sleep(CERTIFICATE_SWAP_DELAY_S)
        return _build_certificate_config(pem)

    return grpc.dynamic_ssl_server_credentials(
        _build_certificate_config(current_pem),
        fetch_renewed_config,  # type: ignore[arg-type]  # its docs allow None, its stubs do not
        require_client_authentication=True,
    )


def _build_certificate_config(pem: NodePem) -> grpc.ServerCertificateConfiguration:
    return grpc.ssl_server_certificate_configuration([(pem.key, pem.certificate)], pem.roots)


def _get_certificate_node_ids(context: _Context) -> frozenset[int] | None:
    auth_context = context.auth_context()
    if b"ssl" not in auth_context.get("transport_security_type", ()):
        return None
    return parse_node_ids(
        name.decode("ascii", "replace") for name in auth_context.get("x509_subject_alternative_name", ())
    )


async def _abort_with_refusal(context: _Context, refusal: RefusalReason, detail: str) -> None:
    await context.abort(grpc.StatusCode.FAILED_PRECONDITION, detail, trailing_metadata=((REFUSAL_KEY, refusal),))


def _wrap_stream_handler(handler: StreamHandler) -> grpc.RpcMethodHandler[bytes, bytes]:
    async def handle(_: AsyncIterator[bytes], context: _Context) -> None:
        await handler(IncomingStream(context))

    return grpc.stream_stream_rpc_method_handler(handle)


def _wrap_unary_handler(handler: UnaryHandler) -> grpc.RpcMethodHandler[bytes, bytes]:
    async def handle(request: bytes, context: _Context) -> bytes:
        try:
            check_certificate(_get_certificate_node_ids(context))
        except StreamRefusedError as error:
            await _abort_with_refusal(context, error.refusal, str(error))
        response = await handler(request)
        if response is None:
            await context.abort(grpc.StatusCode.UNIMPLEMENTED, "not yet")
        return response

    return grpc.unary_unary_rpc_method_handler(handle)


class OutgoingStream:
    """The client's end of a stream, from before it is open. Every method raises StreamError once it is broken."""

    def __init__(self, call: grpc.aio.StreamStreamCall[bytes, bytes]) -> None:
        self._call = call

    @property
    def is_closed(self) -> bool:
        """Whether it ended, for whatever reason."""
        return self._call.done()

    def on_close(self, callback: Callable[[], None]) -> None:
        """Call `callback` as soon as it ends, even while no read or write is under way."""
        self._call.add_done_callback(lambda _: callback())

    async def read(self) -> bytes:
        """Return the next frame of the other end."""
        try:
            frame: object = await self._call.read()
        except _GRPC_ERRORS as error:
            raise _as_stream_error(error) from None
        if not isinstance(frame, bytes):
            raise StreamError("the other end closed the stream")
        return frame

    async def write(self, frame: bytes) -> None:
        """Send `frame`; waits while the other end does not keep up."""
        try:
            await self._call.write(frame)
        except asyncio.InvalidStateError:  # it ended before this was written; why is known
            await self.raise_for_status()
            raise StreamError("the other end closed the stream") from None
        except _GRPC_ERRORS as error:
            raise _as_stream_error(error) from None

    async def close_send(self) -> None:
        """Half-close: nothing follows."""
        try:
            await self._call.done_writing()
        except _GRPC_ERRORS as error:
            raise _as_stream_error(error) from None

    async def raise_for_status(self) -> None:
        """Raise the reason if the stream, which is over, ended with an error."""
        code = await self._call.code()
        if code is not grpc.StatusCode.OK:
            raise _build_stream_error(code, await self._call.details(), await self._call.trailing_metadata())


def _as_stream_error(error: Exception) -> StreamError:
    """Return the one error for gRPC's many ways to fail."""
    match error:
        case grpc.aio.AioRpcError():
            return _build_stream_error(error.code(), error.details(), error.trailing_metadata())
        case asyncio.InvalidStateError():
            return StreamError("the other end is gone")
        case _:
            return StreamError(repr(error))


def _build_stream_error(code: grpc.StatusCode, details: str | None, metadata: grpc.aio.Metadata | None) -> StreamError:
    reason = metadata.get(REFUSAL_KEY) if metadata is not None else None
    refusal = RefusalReason(reason) if isinstance(reason, str) and reason in set(RefusalReason) else None
    if refusal is not None:
        return StreamError(str(details), refusal)
    if code is grpc.StatusCode.UNIMPLEMENTED:
        return UnsupportedRequestError(f"{code.name}: {details}")
    return StreamError(f"{code.name}: {str(details).rpartition(_CONNECT_ERROR_PREFIX)[2]}")
