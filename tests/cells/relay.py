"""A small HTTP proxy in a thread that routes by the header X-Cell, and lets a test act before and after each request."""

import http.client
import threading
from collections.abc import Callable, Mapping
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Self

Hook = Callable[[str], None]
"""Gets the cell, the method and the path, as in `a DELETE /users/ann`. If it raises CutOffError, the client gets a 418."""


class CutOffError(Exception):
    """The client is to fail here."""


class Relay:
    """Passes requests to the port in `ports` that their header names."""

    def __init__(self, ports: Mapping[str, int]) -> None:
        self.ports = dict(ports)
        self.before: Hook = lambda _: None
        self.after: Hook = lambda _: None
        relay = self

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                relay.pass_on(self)

            do_POST = do_PUT = do_DELETE = do_GET  # noqa: N815 - the base class looks for these names

            def log_message(self, *_: object, **__: object) -> None:
                pass

        self._server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self._server.server_port}"

    def __enter__(self) -> Self:
        threading.Thread(target=self._server.serve_forever, args=(0.01,), daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self._server.shutdown()
        self._server.server_close()

    def pass_on(self, handler: BaseHTTPRequestHandler) -> None:
        cell = handler.headers["X-Cell"]
        step = f"{cell} {handler.command} {handler.path.partition('?')[0]}"
        body = handler.rfile.read(int(handler.headers.get("Content-Length", 0)))
        try:
            self.before(step)
            with closing(http.client.HTTPConnection("127.0.0.1", self.ports[cell], timeout=60)) as node:
                node.request(handler.command, handler.path, body or None, dict(handler.headers))
                response = node.getresponse()
                status, headers, data = response.status, response.getheaders(), response.read()
            self.after(step)
        except CutOffError:
            status, headers, data = 418, [], b""
        handler.send_response_only(status)
        for name, value in headers:
            if name.lower() not in {"transfer-encoding", "content-length", "connection"}:
                handler.send_header(name, value)
        handler.send_header("Content-Length", str(len(data)))
        handler.end_headers()
        handler.wfile.write(data)
