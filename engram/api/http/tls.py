"""TLS for HTTP: a listener of its own, beside the plain one."""

import asyncio
import ssl
from typing import Final, NamedTuple

from aiohttp import web

from engram.api.http.connection_limits import BACKLOG

HANDSHAKE_S: Final = 10.0
"""How long a client may take for the handshake."""


class TlsAddress(NamedTuple):
    """The address of the TLS listener, and its SSL context."""

    host: str
    port: int
    context: ssl.SSLContext


class TlsSite(web.BaseSite):
    """The listener on a `TlsAddress`, for the server of a runner. It has no address before `start`."""

    def __init__(self, runner: web.BaseRunner, address: TlsAddress) -> None:
        super().__init__(runner, ssl_context=address.context, backlog=BACKLOG)
        self._server_runner = runner
        self._address = address
        self._listener: asyncio.Server | None = None
        self.port = address.port
        """The port it listens on."""

    @property
    def name(self) -> str:
        """Its URL."""
        host = f"[{self._address.host}]" if ":" in self._address.host else self._address.host
        return f"https://{host}:{self.port}"

    async def start(self) -> None:
        """Listen; raises OSError where that is not possible."""
        await super().start()
        assert self._server_runner.server is not None, "the runner is set up"
        self._listener = await asyncio.get_running_loop().create_server(
            self._server_runner.server,
            self._address.host,
            self._address.port,
            ssl=self._address.context,
            backlog=BACKLOG,
            ssl_handshake_timeout=HANDSHAKE_S,
        )
        self.port = self._listener.sockets[0].getsockname()[1]

    async def stop(self) -> None:
        """Stop listening."""
        await super().stop()
        if self._listener is not None:
            self._listener.close()
