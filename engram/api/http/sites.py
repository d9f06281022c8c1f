"""The addresses on which the HTTP server listens, as sites of aiohttp."""

import asyncio
import socket
import ssl

from aiohttp import web

from engram.api.http.connection_limits import BACKLOG
from engram.api.http.tls import HANDSHAKE_S
from engram.util.addresses import Address
from engram.util.listeners import create_listeners


class ListeningSite(web.BaseSite):
    """Listens, but does not accept connections itself. `tls` is None for plain HTTP."""

    def __init__(self, runner: web.BaseRunner, host: str, port: int, tls: ssl.SSLContext | None) -> None:
        super().__init__(runner, ssl_context=tls, backlog=BACKLOG)
        self.tls = tls
        self.port = port
        """The port it listens on."""
        self.listeners: list[socket.socket] = []
        self._host = host

    @property
    def name(self) -> str:
        """URL of this address."""
        return f"http{'' if self.tls is None else 's'}://{Address(self._host, self.port)}"

    async def start(self) -> None:
        """Listen; raises OSError where that is not possible."""
        await super().start()
        self.listeners = await asyncio.to_thread(create_listeners, self._host, self.port, BACKLOG)
        self.port = self.listeners[0].getsockname()[1]

    async def stop(self) -> None:
        """Stop listening."""
        await super().stop()
        for listener in self.listeners:
            listener.close()


class AcceptingSite(ListeningSite):
    """Gives each connection to the server of its runner."""

    def __init__(self, runner: web.BaseRunner, host: str, port: int, tls: ssl.SSLContext | None) -> None:
        super().__init__(runner, host, port, tls)
        assert runner.server is not None, "the runner is set up"
        self._make_connection = runner.server
        self._acceptors: list[asyncio.Server] = []

    async def start(self) -> None:
        """Listen and accept; raises OSError where that is not possible."""
        await super().start()
        handshake_s = None if self.tls is None else HANDSHAKE_S
        while self.listeners:  # an acceptor owns its socket, and closes it
            acceptor = await asyncio.get_running_loop().create_server(
                self._make_connection,
                sock=self.listeners.pop(),
                ssl=self.tls,
                backlog=BACKLOG,
                ssl_handshake_timeout=handshake_s,
            )
            self._acceptors.append(acceptor)

    async def stop(self) -> None:
        """Stop listening."""
        for acceptor in self._acceptors:
            acceptor.close()
        await super().stop()
