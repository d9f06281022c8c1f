"""The HTTP/1.1 server, and its graceful shutdown."""

import asyncio
import logging
import math
import os
import socket
import ssl
from collections.abc import Callable
from functools import partial
from operator import itemgetter
from typing import Never

from aiohttp import StreamReader, web
from aiohttp.abc import AbstractStreamWriter
from aiohttp.http import RawRequestMessage

from engram.api.app import Application
from engram.api.connection import ClientConnection
from engram.api.http.body_rate_limit import BodyRateLimiter
from engram.api.http.connection_limits import ConnectionLimits, abort_connection, default_connection_limits
from engram.api.http.sites import AcceptingSite, ListeningSite
from engram.api.http.tls import HANDSHAKE_S, TlsAddress
from engram.util.addresses import Address, choose_local_host

_log = logging.getLogger(__name__)

EXCESS_CONNECTIONS_MAX = 100
"""Connections beyond the limit that still get a response saying so; further ones are closed."""


class ConnectionServer(web.Server):
    """Makes a `ClientConnection` for each client, and closes those of slow clients."""

    def __init__(self, application: Application, limits: ConnectionLimits, on_closed: Callable[[], None]) -> None:
        super().__init__(self._handle_request, request_factory=_make_request)
        self._application = application
        self._limits = limits
        self._on_closed = on_closed
        self._rate_limiter = BodyRateLimiter()
        self._excess_connections: set[web.RequestHandler] = set()
        """Connections beyond the limit, which get a response saying so."""
        self._check_timer: asyncio.TimerHandle | None = None
        self.close_stalled_connections()

    def __call__(self, *, is_secure: bool = False) -> ClientConnection:
        """Return the protocol of a new connection; `is_secure` is as for `ClientConnection`."""
        return ClientConnection(self._application, self, self._limits, self._rate_limiter, is_secure=is_secure)

    def connection_made(self, handler: web.RequestHandler, transport: asyncio.Transport) -> None:
        """Accept a connection; beyond the limit it replaces an idle one, or is refused."""
        super().connection_made(handler, transport)
        count, limit = len(self.connections), self._limits.connections
        if count <= limit or self._close_longest_idle():
            return
        if count > limit + EXCESS_CONNECTIONS_MAX:
            abort_connection(transport)
        else:
            self._excess_connections.add(handler)

    def connection_lost(self, handler: web.RequestHandler, exc: BaseException | None = None) -> None:
        """Forget a connection that has ended."""
        super().connection_lost(handler, exc)
        self._excess_connections.discard(handler)
        self._on_closed()

    async def _handle_request(self, request: web.BaseRequest) -> web.StreamResponse:
        """Answer a request.

        An error that ended the response or the body would form a reference cycle with the frames of its traceback: the whole response
        would stay in memory until the next garbage collection.
        """
        try:
            if self._excess_connections and request.protocol in self._excess_connections:
                return await self._application.reject_excess_connection(request)
            with self._application.activity:
                return await self._application(request)
        except ConnectionError:
            return _AbortedResponse()
        finally:
            error = request.content.exception()
            if error is not None:
                error.__traceback__ = None

    def hand_over_idle_connections(self, hand_over: Callable[[socket.socket], bool], *, close_tls: bool) -> None:
        """Hand over all connections that are between two requests to `hand_over`, until it returns False.

        A TLS connection cannot be handed over: only this process has its session keys. With `close_tls` it is closed after its
        next response.
        """
        for connection in self.connections:
            if not (isinstance(connection, ClientConnection) and connection.is_between_requests):
                continue
            transport = connection.transport
            assert transport is not None, "it waits for a request"
            if transport.get_extra_info("sslcontext") is not None:
                if close_tls:
                    connection.close_after_next_response()
                continue
            transport.pause_reading()  # what comes now is for the new owner
            copy = socket.socket(fileno=os.dup(transport.get_extra_info("socket").fileno()))
            if not hand_over(copy):
                copy.close()
                transport.resume_reading()
                return
            transport.abort()  # closes this process's copy only: the client notices nothing

    def close_stalled_connections(self) -> None:
        """Close the connections of clients that are too slow; repeated every `check_interval_s`."""
        loop = asyncio.get_running_loop()
        now_s = loop.time()
        for connection in self.connections:
            if isinstance(connection, ClientConnection) and (
                reason := connection.find_stall_reason(self._limits, now_s)
            ):
                _log.info("closed the connection of a client", extra={"reason": reason})
                connection.abort()
        self._check_timer = loop.call_later(self._limits.check_interval_s, self.close_stalled_connections)

    def pre_shutdown(self) -> None:
        """Close idle connections, and stop checking the others."""
        if self._check_timer is not None:
            self._check_timer.cancel()
        super().pre_shutdown()

    def _close_longest_idle(self) -> bool:
        """Close the connection that has been idle for longest; return whether there is one."""
        idle = [
            (connection.idle_until_s, connection)
            for connection in self.connections
            if isinstance(connection, ClientConnection) and connection.is_awaiting_request
        ]
        until_s, connection = min(idle, default=(math.inf, None), key=itemgetter(0))
        now_s = asyncio.get_running_loop().time()
        if connection is None or until_s > now_s + self._limits.keep_alive_s - self._limits.idle_s:
            return False
        connection.force_close()
        return True


class _AbortedResponse(web.StreamResponse):
    """Sends nothing more and closes the connection, for a client that is gone, or whose answer broke off."""

    async def prepare(self, request: web.BaseRequest) -> Never:  # noqa: ARG002
        """Send nothing."""
        raise ConnectionError("the client is gone, or its answer broke off")


def _make_request(
    message: RawRequestMessage,
    payload: StreamReader,
    protocol: web.RequestHandler,
    writer: AbstractStreamWriter,
    task: asyncio.Task[None],
) -> web.BaseRequest:
    assert isinstance(protocol, ClientConnection)
    return protocol.make_request(message, payload, writer, task)


class HttpConnectionRunner:
    """Serves the application on connections that were accepted elsewhere."""

    def __init__(
        self,
        application: Application,
        *,
        stop_s: float = 10.0,
        limits: ConnectionLimits | None = None,
        on_closed: Callable[[], None] = lambda: None,
    ) -> None:
        """`stop_s` is how long requests in flight may take once the server is stopping.

        Without `limits` it has the limits that suit the process. `on_closed` is called for each connection that has ended.
        """
        self._limits = limits or default_connection_limits()
        self._application = application
        self._stop_timeout_s = stop_s
        self._on_closed = on_closed
        self._runner: web.ServerRunner | None = None

    @property
    def _server(self) -> ConnectionServer | None:
        """None before `open` and after `stop`."""
        server = None if self._runner is None else self._runner.server
        return server if isinstance(server, ConnectionServer) else None

    @property
    def connection_count(self) -> int:
        """The number of open connections."""
        server = self._server
        return 0 if server is None else len(server.connections)

    def count_active_connections(self, since_s: float) -> int:
        """Return how many open connections have begun a request since that time of the event loop.

        Under load a read takes longer than that, so it is at least the number of reads under way.
        """
        server = self._server
        connections = () if server is None else server.connections
        count = sum(isinstance(each, ClientConnection) and each.active_at_s >= since_s for each in connections)
        return max(count, self._application.read_queue.read_count)

    async def run(self) -> None:
        """Run background work while the server is up. There is none here; a server with frontend processes overrides this."""

    async def open(self) -> web.ServerRunner:
        """Begin to accept connections."""
        server = ConnectionServer(self._application, self._limits, self._on_closed)
        self._runner = web.ServerRunner(server, shutdown_timeout=self._stop_timeout_s)
        await self._runner.setup()
        return self._runner

    async def serve_socket(
        self, client_socket: socket.socket, tls: ssl.SSLContext | None = None, *, is_secure: bool = False
    ) -> None:
        """Serve a connection, over TLS if `tls` is given. `is_secure`: another process terminates TLS for it."""
        server = self._server
        if server is None:  # it has stopped
            client_socket.close()
            return
        loop, deadline_s = asyncio.get_running_loop(), None if tls is None else HANDSHAKE_S
        try:
            _ = await loop.connect_accepted_socket(
                partial(server, is_secure=is_secure), client_socket, ssl=tls, ssl_handshake_timeout=deadline_s
            )
        except OSError:  # the client has gone meanwhile, or does not speak TLS
            self._on_closed()

    def hand_over_idle_connections(self, hand_over: Callable[[socket.socket], bool], *, close_tls: bool) -> None:
        """Hand over the connections that are between two requests to `hand_over`, as `ConnectionServer.hand_over_idle_connections` does."""
        if (server := self._server) is not None:
            server.hand_over_idle_connections(hand_over, close_tls=close_tls)

    async def drain(self, seconds: float) -> None:
        """Send `Connection: close` with each response for that long; return at once without connections.

        So clients move to other nodes before this one closes their connections.
        """
        self._application.start_draining()
        if self.connection_count:
            await asyncio.sleep(seconds)

    async def stop(self) -> None:
        """Stop accepting, let requests in flight finish within the deadline, then close every connection."""
        self._application.end_streams()
        if self._runner is not None:
            await self._runner.cleanup()


type SiteFactory = Callable[[web.BaseRunner, str, int, ssl.SSLContext | None], ListeningSite]


class HttpServer(HttpConnectionRunner):
    """Serves the application on one address, and optionally over TLS on a second one."""

    def __init__(
        self,
        application: Application,
        *,
        host: str,
        port: int,
        stop_s: float = 10.0,
        limits: ConnectionLimits | None = None,
        tls: TlsAddress | None = None,
        make_site: SiteFactory = AcceptingSite,
    ) -> None:
        """Prepare to serve on `host`, a name or an address of either family, brackets allowed; port 0: any free one.

        `stop_s` is how long requests in flight may take once the server is stopping. Without `limits` it has the
        limits that suit the process. `tls` is a second address, which it serves over TLS. `make_site`
        returns the listener on each address.
        """
        super().__init__(application, stop_s=stop_s, limits=limits)
        self._host = host.removeprefix("[").removesuffix("]")
        self._port = port
        self._make_site = make_site
        self._site: ListeningSite | None = None
        self._tls = tls
        self._tls_site: ListeningSite | None = None

    @property
    def port(self) -> int:
        """The port it listens on."""
        return self._port if self._site is None else self._site.port

    @property
    def is_listening(self) -> bool:
        """Whether the plain address is bound."""
        return self._site is not None

    @property
    def url(self) -> str:
        """Its URL."""
        return f"http://{Address(self._host, self.port)}"

    @property
    def local_url(self) -> str:
        """The URL at which this machine reaches it."""
        return f"http://{Address(choose_local_host(self._host), self.port)}"

    @property
    def tls_url(self) -> str | None:
        """Its URL for TLS; None: it serves no TLS, or has not started."""
        return None if self._tls_site is None else self._tls_site.name

    async def start(self) -> None:
        """Listen.

        Raises:
            OSError: An address cannot be bound.
        """
        runner = await self.open()
        site = self._make_site(runner, self._host, self._port, None)
        await site.start()
        self._site = site
        if self._tls is not None:
            tls_site = self._make_site(runner, *self._tls)
            await tls_site.start()
            self._tls_site = tls_site
