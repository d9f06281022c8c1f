"""HTTP requests from commands to a running node, and their errors."""

import asyncio
import os
import ssl
from collections.abc import AsyncGenerator, AsyncIterator, Mapping
from contextlib import aclosing, asynccontextmanager
from contextvars import ContextVar
from typing import TypeVar

import aiohttp
import msgspec

from engram.api.auth.authenticator import KEY_HEADER, TENANT_HEADER
from engram.api.http.common_schemas import Problem
from engram.errors import ConfigError, EngramError

CONNECT_TIMEOUT_S = 5.0
CA_FILE_VARIABLE = "ENGRAM_CA_FILE"
TLS_SHUTDOWN_S = 0.25
"""Time for TLS connections to shut down, as aiohttp's manual recommends."""

READ_TIMEOUT_S = 60.0
"""Timeout for the next bytes of a response."""

# OpenSSL's X509_V_ERR_* codes, from x509_vfy.h; the ssl module has no names for them.
_NAME_MISMATCH_CODES = frozenset({62, 64})
_VALIDITY_PROBLEMS = {9: "is not valid yet", 10: "has expired"}
_UNKNOWN_AUTHORITY_CODES = frozenset({2, 7, 18, 19, 20, 21})

ResponseT = TypeVar("ResponseT")


_headers: ContextVar[Mapping[str, str]] = ContextVar("headers", default={})  # noqa: B039 - nobody changes it


class RemoteError(EngramError):
    """A node rejected a request, or is unreachable."""


def set_credentials(key: str | None, tenant: str | None) -> None:
    """Send a key, and name a tenant, with every request of this command.

    Not as `Authorization`: the client drops that header when it is redirected to the leader.
    """
    headers = {KEY_HEADER: key, TENANT_HEADER: tenant}
    _headers.set({name: value for name, value in headers.items() if value})


def current_api_key() -> str | None:
    """Return the API key of this command; None if it has none."""
    return _headers.get().get(KEY_HEADER)


@asynccontextmanager
async def open_client(
    url: str,
    client_timeout: aiohttp.ClientTimeout,
    *,
    keep_alive: bool = True,
    headers: Mapping[str, str] | None = None,
) -> AsyncIterator[aiohttp.ClientSession]:
    """Open an HTTP client for the node at `url`, with `headers`, else with the key of this command. `keep_alive`: connections are reused.

    Over TLS it trusts the authorities in ENGRAM_CA_FILE, else those of this machine.

    Raises:
        ConfigError: That file has no certificates.
    """
    headers = _headers.get() if headers is None else headers
    has_tls = url.startswith("https:")
    connector = aiohttp.TCPConnector(ssl=_build_ssl_context() if has_tls else True, force_close=not keep_alive)
    try:
        async with aiohttp.ClientSession(timeout=client_timeout, connector=connector, headers=headers) as client:
            yield client
    finally:
        if has_tls:  # aiohttp does not wait for the TLS shutdown, and a loop that ends before it fails
            await asyncio.sleep(TLS_SHUTDOWN_S)


def _build_ssl_context() -> ssl.SSLContext | bool:
    path = os.environ.get(CA_FILE_VARIABLE)
    if not path:
        return True
    try:
        return ssl.create_default_context(cafile=path)
    except OSError as error:  # ssl.SSLError is one
        raise ConfigError(
            f"{CA_FILE_VARIABLE} is {path!r}, which has no certificates: {error.strerror or error}"
        ) from None


@asynccontextmanager
async def stream_get(
    url: str, path: str, headers: Mapping[str, str] | None = None
) -> AsyncIterator[AsyncGenerator[bytes]]:
    """GET a path of the node at `url`, and stream the response.

    Raises:
        RemoteError: It does not answer, refuses, or breaks off.
    """
    timeout = aiohttp.ClientTimeout(total=None, connect=CONNECT_TIMEOUT_S, sock_read=READ_TIMEOUT_S)
    try:
        async with open_client(url, timeout, headers=headers) as client, client.get(url + path) as response:
            if not response.ok:
                raise error_from_response(
                    url, response.status, await response.read(), has_own_headers=headers is not None
                )
            async with aclosing(_iter_response_chunks(response, url)) as parts:
                yield parts
    except (aiohttp.ClientError, OSError) as error:
        raise unreachable_error(url + path, error) from None


def unreachable_error(url: str, error: Exception) -> RemoteError:
    """Return the error for a request to `url` that got no response, with the reason in plain words."""
    return RemoteError(f"no node answers at {url}: {describe_connection_error(error)}{connection_hint(error)}")


def connection_hint(error: Exception) -> str:
    """Return the advice for an address where nothing listens, as the end of a sentence."""
    is_refused = isinstance(error, aiohttp.ClientConnectorError) and isinstance(error.os_error, ConnectionRefusedError)
    return format_address_hint("--url") if is_refused else ""


def format_address_hint(option: str) -> str:
    """Return that advice for a command that takes the address in `option`."""
    return f"; start the node, or name another with {option}"


def describe_connection_error(error: Exception) -> str:
    """Return why a connection failed."""
    match error:
        case TimeoutError():
            return "it takes too long"
        case aiohttp.ClientConnectorCertificateError():
            return _describe_certificate_error(error.certificate_error, error.host)
        case aiohttp.ClientConnectorSSLError():
            return "it does not speak TLS; try http://"
        case aiohttp.ClientConnectorError():
            errno, message = error.os_error.errno, error.os_error.strerror
            return os.strerror(errno) if errno is not None and errno > 0 else message or str(error)
        case aiohttp.ServerDisconnectedError():
            return "it closed the connection"
        case _:
            return str(error) or type(error).__name__


def _describe_certificate_error(error: Exception, host: str) -> str:
    code, message = getattr(error, "verify_code", None), getattr(error, "verify_message", None) or str(error)
    if code in _NAME_MISMATCH_CODES:
        return (
            f"its certificate is for another name than {host!r}; use a name that is in it, or issue one for this name"
        )
    if code in _VALIDITY_PROBLEMS:
        return f"its certificate, or that of its authority, {_VALIDITY_PROBLEMS[code]}; check this machine's clock, too"
    if code not in _UNKNOWN_AUTHORITY_CODES:
        return f"its certificate is not accepted: {message}"
    if path := os.environ.get(CA_FILE_VARIABLE):
        return f"its certificate is not from an authority in {path}, which {CA_FILE_VARIABLE} names ({message})"
    return f"its certificate is not one that this machine trusts; {CA_FILE_VARIABLE} can name the file of its authority ({message})"


def error_from_response(url: str, status: int, data: bytes, *, has_own_headers: bool = False) -> RemoteError:
    """Return the error for a response with an error status. `has_own_headers`: the request did not have the key of this command."""
    try:
        problem = msgspec.json.decode(data, type=Problem)
    except msgspec.MsgspecError:
        return RemoteError(f"the server at {url} is not an engram node (status {status})")
    if problem.code == "unauthenticated" and current_api_key() is None and not has_own_headers:
        # The node's own text is about headers.
        return RemoteError(f"this node requires a key: set ENGRAM_KEY, or name a file with --key-file ({problem.code})")
    return RemoteError(f"{problem.detail} ({problem.code})")


def decode_response(url: str, data: bytes, response_type: type[ResponseT]) -> ResponseT:
    """Decode a response of the node at `url` as one of the API's types.

    Raises:
        RemoteError: It does not have that type: another program listens there.
    """
    try:
        return msgspec.json.decode(data, type=response_type)
    except msgspec.MsgspecError:
        raise RemoteError(f"the server at {url} is not an engram node") from None


async def request_json(
    client: aiohttp.ClientSession, method: str, url: str, path: str, response_type: type[ResponseT], body: object = None
) -> ResponseT:
    """Send a request to the node at `url`, and decode the response with `decode_response`.

    Raises:
        RemoteError: The server rejects the request, or is not an engram node.
    """
    async with client.request(method, url + path, json=body) as response:
        data = await response.read()
        if not response.ok:
            raise error_from_response(url, response.status, data)
    return decode_response(url, data, response_type)


async def _iter_response_chunks(response: aiohttp.ClientResponse, url: str) -> AsyncGenerator[bytes]:
    try:
        async for part in response.content.iter_any():
            yield part
    except (aiohttp.ClientError, TimeoutError) as error:
        raise RemoteError(f"the answer of {url} broke off: {describe_connection_error(error)}") from None
