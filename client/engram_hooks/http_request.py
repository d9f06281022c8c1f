"""One HTTP request on a connection of its own. Importing `http.client` would take as long as all the rest of a hook."""

import os
import socket
from collections.abc import Callable, Mapping
from functools import cache
from io import BufferedReader
from typing import Any, NamedTuple
from urllib.parse import urlsplit


class Response(NamedTuple):
    """A whole response."""

    status: int
    is_json: bool
    body: bytes


def send_request(method: str, url: str, headers: Mapping[str, str], body: bytes, timeout_s: float) -> Response:
    """Return the response; `timeout_s` applies to each wait. Over TLS the authorities in ENGRAM_CA_FILE are trusted, if it is set.

    Raises:
        OSError: The connection failed.
        ValueError: `url` is not valid, or the response is not HTTP.
    """
    parts = urlsplit(url)
    target = f"{parts.path}?{parts.query}".removesuffix("?")
    fields = {"Host": parts.netloc, "Connection": "close", "Content-Length": len(body), **headers}
    head = "".join([f"{method} {target} HTTP/1.1\r\n", *(f"{name}: {value}\r\n" for name, value in fields.items())])
    with _connect(parts.hostname or "", parts.port, timeout_s, is_tls=parts.scheme == "https") as connection:
        connection.sendall(f"{head}\r\n".encode("ascii") + body)
        with connection.makefile("rb") as stream:
            return _read_response(stream)


def _connect(host: str, port: int | None, timeout_s: float, *, is_tls: bool) -> socket.socket:
    if not is_tls:
        address: Any = (host.encode() if host.isascii() else host, port or 80)  # a text would load the IDNA codec
        return socket.create_connection(address, timeout_s)
    wrap = _load_tls(os.environ.get("ENGRAM_CA_FILE") or None)
    return wrap(socket.create_connection((host, port or 443), timeout_s), server_hostname=host)


@cache
def _load_tls(authorities: str | None) -> Callable[..., socket.socket]:
    import ssl  # noqa: PLC0415 - slow to import, and a local node has no TLS

    try:
        return ssl.create_default_context(cafile=authorities).wrap_socket
    except OSError as error:
        raise ValueError(f"ENGRAM_CA_FILE is {authorities!r}, which has no certificates: {error}") from None


def _read_response(stream: BufferedReader) -> Response:
    version, _, status = stream.readline().partition(b" ")
    if not version.startswith(b"HTTP/"):
        raise ValueError("the response is not HTTP")
    fields = {}
    while line := stream.readline().strip().lower():
        name, _, value = line.partition(b":")
        fields[name] = value.strip()
    if fields.get(b"transfer-encoding") == b"chunked":
        body = b""
        while size := int(stream.readline().partition(b";")[0], 16):
            body += stream.read(size + len(b"\r\n"))[:size]
    else:
        body = stream.read(int(fields.get(b"content-length", -1)))
    return Response(int(status[:3]), b"json" in fields.get(b"content-type", b""), body)
