"""Sends calls to nodes on this machine with the standard library's `http.client`, which takes far less processor time than httpx2.

The transport sees no difference: it gets httpx2's responses and errors, and what is unusual is left to httpx2.
"""

import http.client
import io
import re
import select
import socket
import threading
from collections.abc import Mapping
from functools import cached_property, lru_cache
from http import HTTPStatus
from typing import Any, Final, NamedTuple

import httpx2

from engram_client.clock import monotonic_s
from engram_client.http.call import ApiCall
from engram_client.http.node_pool import LOOPBACK

URL_CHARACTERS_MAX: Final = 16_000
"""Longer URLs are left to httpx2, which has a limit of its own. No node accepts one."""

JOINED_BODY_BYTES_MAX: Final = 64 * 1024
"""A body up to this size is sent together with the headers, so that the node wakes once. A larger one is not worth copying."""

_PLAIN_VALUE_PATTERN: Final = re.compile(r"[!-~]+( [!-~]+)*")


class _Address(NamedTuple):
    host: str
    port: int
    host_header: str
    path_prefix: str


class _Request(NamedTuple):
    method: str
    node: str
    target: str
    headers: dict[str, str]
    body: bytes | None

    def to_httpx(self) -> httpx2.Request:
        return httpx2.Request(self.method, self.node + self.target, headers=self.headers, content=self.body)


class _Response(httpx2.Response):
    """A complete response. It builds its `request` only on demand: parsing the URL is slow, and only errors need it."""

    def __init__(self, received: http.client.HTTPResponse, body: bytes, request: _Request) -> None:
        headers = [
            (name.encode("latin-1"), value.encode("latin-1").rstrip()) for name, value in received.headers.raw_items()
        ]
        super().__init__(
            received.status,
            headers=headers,
            stream=httpx2.ByteStream(body),
            extensions={"reason_phrase": received.reason.encode("latin-1")},
        )
        self._sent = request
        # A proxy may compress although it was asked not to.
        self._body = self.read() if "content-encoding" in self.headers else body

    @property
    def content(self) -> bytes:
        return self._body

    @cached_property
    def request(self) -> httpx2.Request:
        return self._sent.to_httpx()


class _WholeLineReader(io.BufferedReader):
    """Raises EOFError for a line that is cut off: `http.client` would take the end of the connection for the end of the headers."""

    def readline(self, size: int | None = -1, /) -> bytes:
        line = super().readline(size)
        if line[-1:] != b"\n" and len(line) != size:
            raise EOFError
        return line


class _FinalResponse(http.client.HTTPResponse):
    """Reads the final response to a request, with complete headers."""

    def begin(self) -> None:
        self.fp = _WholeLineReader(self.fp.detach())
        super().begin()
        while HTTPStatus.SWITCHING_PROTOCOLS < self.status < HTTPStatus.OK:  # `http.client` skips only status 100
            self.headers = None  # type: ignore[assignment]
            super().begin()


class _Connection(http.client.HTTPConnection):
    """One connection, used by one thread at a time. Its methods raise the errors of httpx2, with the same texts."""

    response_class = _FinalResponse

    def __init__(self, address: _Address) -> None:
        super().__init__(address.host, address.port)
        self.address = address
        self.idle_since_s = 0.0
        self._unsent: list[bytes] = []

    def is_stale(self) -> bool:
        """Return whether the other end has closed this idle connection, or has sent something unasked."""
        if not hasattr(select, "poll"):  # Windows; elsewhere `select` fails for descriptors from 1024 on
            return bool(select.select([self.sock], [], [], 0)[0])
        poller = select.poll()
        poller.register(self.sock, select.POLLIN)  # type: ignore[attr-defined]  # not on Windows
        return bool(poller.poll(0))

    def exchange(self, request: _Request, timeout: httpx2.Timeout) -> _Response:
        """Send a request and return its response. Afterwards `sock` is None unless the connection can be used again."""
        if self.sock is None:
            self._open(timeout.connect)
        is_sent = self._write_request(request, timeout.write)
        response = self._read_response(request, timeout.read)
        if not is_sent:
            self.close()
        return response

    def send(self, data: Any) -> None:
        """Keep what `http.client` sends for `_write_request`: `sendall` would apply the timeout to the whole body, not to each wait."""
        self._unsent.append(data)

    def _open(self, timeout_s: float | None) -> None:
        self.timeout = timeout_s
        try:
            self.connect()
        except TimeoutError as error:
            raise httpx2.ConnectTimeout(str(error)) from error
        except OSError as error:
            raise httpx2.ConnectError(str(error)) from error

    def _write_request(self, request: _Request, timeout_s: float | None) -> bool:
        """Return False if the other end stopped reading. It may have responded all the same, for example with 413."""
        self.request(request.method, self.address.path_prefix + request.target, request.body, request.headers)
        parts, self._unsent = self._unsent, []
        if len(request.body or b"") <= JOINED_BODY_BYTES_MAX:
            parts = [b"".join(parts)]
        try:
            _set_timeout(self.sock, timeout_s)
            for part in parts:
                remaining = memoryview(part)
                while remaining:
                    remaining = remaining[self.sock.send(remaining) :]
        except TimeoutError as error:
            raise httpx2.WriteTimeout(str(error)) from error
        except OSError:
            return False
        return True

    def _read_response(self, request: _Request, timeout_s: float | None) -> _Response:
        received = None
        try:
            _set_timeout(self.sock, timeout_s)
            with self.getresponse() as received:
                body = received.read()
        except TimeoutError as error:
            raise httpx2.ReadTimeout(str(error)) from error
        except OSError as error:
            raise httpx2.ReadError(str(error)) from error
        except (EOFError, http.client.IncompleteRead) as error:
            if received is None:
                raise httpx2.RemoteProtocolError("Server disconnected without sending a response.") from error
            raise httpx2.RemoteProtocolError("peer closed connection without sending complete message body") from error
        except (http.client.HTTPException, ValueError) as error:
            raise httpx2.RemoteProtocolError(f"illegal response: {error!r:.200}") from error
        return _Response(received, body, request)


class LoopbackPool:
    """The connections of one process to nodes on this machine. Threads may share it."""

    def __init__(self, headers: Mapping[str, str], limits: httpx2.Limits) -> None:
        """`headers` are valid, and are sent with every request. `limits` has a number of connections, and an expiry."""
        assert limits.max_connections is not None
        assert limits.keepalive_expiry is not None
        self._headers = {name.lower(): (name, value) for name, value in {"Accept": "*/*", **headers}.items()}
        self._cookies: httpx2.Cookies | None = None
        self._idle_s_max = limits.keepalive_expiry
        self._free_slots = threading.Semaphore(limits.max_connections)
        self._idle: list[_Connection] = []
        """The one that was used last comes last."""
        self._is_closed = False
        self._lock = threading.Lock()

    def send(
        self, call: ApiCall[Any], node: str, headers: Mapping[str, str], timeout: httpx2.Timeout
    ) -> httpx2.Response | None:
        """Send a call once and return its complete response; None: nothing was sent, because this call needs httpx2.

        Raises:
            httpx2.RequestError: No response arrived.
            RuntimeError: The pool is closed.
        """
        if self._is_closed:
            raise RuntimeError("Cannot send a request, as the client has been closed.")
        address = _parse_address(node)
        if address is None or call.is_stream or not all(map(_is_plain_value, headers.values())):
            return None
        request = _Request(call.route.method, node, call.target, self._merge_headers(address, headers), call.body)
        if len(node) + len(request.target) > URL_CHARACTERS_MAX:
            return None
        self._add_cookies(request)
        if not self._free_slots.acquire(timeout=timeout.pool):
            raise httpx2.PoolTimeout("")
        try:
            response = self._exchange(address, request, timeout)
        finally:
            self._free_slots.release()
        self._keep_cookies(response)
        return response

    def close(self) -> None:
        """Close the idle connections now, and each of the others when its call ends."""
        with self._lock:
            self._is_closed = True
            while self._idle:
                self._idle.pop().close()

    def _merge_headers(self, address: _Address, headers: Mapping[str, str]) -> dict[str, str]:
        merged = {"host": ("Host", address.host_header), **self._headers}
        for name, value in headers.items():
            merged[name.lower()] = (name, value)
        return dict(merged.values())

    def _add_cookies(self, request: _Request) -> None:
        if self._cookies is not None and "cookie" not in self._headers:
            with_cookies = request.to_httpx()
            self._cookies.set_cookie_header(with_cookies)
            if "cookie" in with_cookies.headers:
                request.headers["Cookie"] = with_cookies.headers["cookie"]

    def _keep_cookies(self, response: httpx2.Response) -> None:
        """Keep cookies as httpx2 does: a proxy may route by them."""
        if "set-cookie" in response.headers:
            with self._lock:
                if self._cookies is None:
                    self._cookies = httpx2.Cookies()
                self._cookies.extract_cookies(response)

    def _exchange(self, address: _Address, request: _Request, timeout: httpx2.Timeout) -> httpx2.Response:
        connection = self._take_idle(address) or _Connection(address)
        response = None
        try:
            response = connection.exchange(request, timeout)
        finally:
            if response is None:  # also after Ctrl-C: the next call would read the response to this one
                connection.close()
        self._put_back(connection)
        return response

    def _take_idle(self, address: _Address) -> _Connection | None:
        """Return an open connection to `address`, if there is one.

        A closed one must be noticed before it is used: once a write is sent, its outcome counts as unknown.
        """
        with self._lock:
            expired_s = monotonic_s() - self._idle_s_max
            while self._idle and self._idle[0].idle_since_s <= expired_s:
                self._idle.pop(0).close()
            for position in reversed(range(len(self._idle))):
                if self._idle[position].address == address:
                    connection = self._idle.pop(position)
                    if not connection.is_stale():
                        return connection
                    connection.close()
        return None

    def _put_back(self, connection: _Connection) -> None:
        with self._lock:
            if self._is_closed or connection.sock is None:
                connection.close()
            else:
                connection.idle_since_s = monotonic_s()
                self._idle.append(connection)


@lru_cache(maxsize=64)
def _parse_address(node: str) -> _Address | None:
    """Return where a node's requests go, normalized as by httpx2; None for TLS, another machine, or a URL with credentials."""
    url = httpx2.URL(f"{node}/")
    if url.scheme != "http" or url.host not in LOOPBACK or url.userinfo:
        return None
    port = http.client.HTTP_PORT if url.port is None else url.port
    return _Address(url.host, port, url.netloc.decode(), url.raw_path.decode().removesuffix("/"))


def _is_plain_value(value: object) -> bool:
    """Return whether every HTTP library sends this header value as it is. They differ in what else they refuse, and how."""
    return isinstance(value, str) and _PLAIN_VALUE_PATTERN.fullmatch(value) is not None


def _set_timeout(connected: socket.socket, timeout_s: float | None) -> None:
    if connected.gettimeout() != timeout_s:  # setting it is a system call
        connected.settimeout(timeout_s)
