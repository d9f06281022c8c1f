"""The HTTP client of all commands: requests to a running node, redirects to its leader, retries, and errors in plain words."""

import asyncio
import os
import ssl
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Mapping
from contextlib import aclosing, asynccontextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from http import HTTPStatus
from math import inf
from typing import NamedTuple
from urllib.parse import urljoin
from uuid import uuid4

import aiohttp
import msgspec
from yarl import URL

from engram.api.auth.authenticator import FOLDER_KEY_MESSAGE, KEY_HEADER, TENANT_HEADER, TENANT_REQUIRED_MESSAGE
from engram.api.http.common_schemas import Problem
from engram.api.http.request_age import AGE_HEADER
from engram.errors import ConfigError, EngramError, NoLeaderError
from engram.util.clock import SystemClock

CONNECT_TIMEOUT_S = 5.0
CA_FILE_VARIABLE = "ENGRAM_CA_FILE"
TLS_SHUTDOWN_S = 0.25
"""Time for TLS connections to shut down, as aiohttp's manual recommends."""

READ_TIMEOUT_S = 60.0
"""Timeout for the next bytes of a response."""

RETRY_S = 0.25
RETRY_MAX_S = 2.0
"""The wait before a retry doubles from the first value up to the second."""

REDIRECTS_MAX = 5
"""More redirects are a loop: an election is under way."""

_REDIRECT_STATUSES = frozenset({307, 308})
"""Those that keep the method and the body. A follower sends 307; a proxy may send 308."""

_TRANSIENT_STATUSES = frozenset({429, 502, 503, 504})

# OpenSSL's X509_V_ERR_* codes, from x509_vfy.h; the ssl module has no names for them.
_NAME_MISMATCH_CODES = frozenset({62, 64})
_VALIDITY_PROBLEMS = {9: "is not valid yet", 10: "has expired"}
_UNKNOWN_AUTHORITY_CODES = frozenset({2, 7, 18, 19, 20, 21})


_headers: ContextVar[Mapping[str, str]] = ContextVar("headers", default={})  # noqa: B039 - nobody changes it
_folder_keys: ContextVar[Mapping[str, str]] = ContextVar("folder_keys", default={})  # noqa: B039 - nobody changes it
_started_s: ContextVar[float | None] = ContextVar("started_s", default=None)


class RemoteError(EngramError):
    """A node rejected a request, or is unreachable."""


class UnreachableError(RemoteError):
    """There was no response. Unless `was_connected` is false, the node may have carried out the request."""

    def __init__(self, text: str, *, was_connected: bool) -> None:
        super().__init__(text)
        self.was_connected = was_connected


class RefusedError(RemoteError):
    """The response has an error status. `problem_code` and `detail` are empty if it is not from an engram node."""

    def __init__(self, text: str, status: int, problem_code: str = "", detail: str = "", reason: str = "") -> None:
        super().__init__(text)
        self.status = status
        self.problem_code = problem_code
        self.detail = detail
        self.reason = reason


def is_transient(error: RemoteError) -> bool:
    """Return whether a restart, an election or overload can be the cause of `error`."""
    return isinstance(error, UnreachableError) or (
        isinstance(error, RefusedError) and error.status in _TRANSIENT_STATUSES
    )


def has_problem_code(error: RemoteError, code: str) -> bool:
    """Return whether `error` is a node's refusal with this code."""
    return isinstance(error, RefusedError) and error.problem_code == code


@dataclass(frozen=True, kw_only=True)
class RetryPolicy:
    """Which failures are retried, and for how long. The limit that is reached first ends the retries."""

    is_retryable: Callable[[RemoteError], bool] = is_transient
    duration_s: float = inf
    """Counted from the first failure."""
    attempts_max: float = inf
    on_retry: Callable[[RemoteError, int], None] | None = None
    """Called before each retry, with the error and the number of failures so far."""

    async def run[ResponseT](self, attempt: Callable[[], Awaitable[ResponseT]]) -> ResponseT:
        """Return the result of the first `attempt` that succeeds; raise the error of the last one if none does."""
        loop = asyncio.get_running_loop()
        failures, deadline_s, wait_s = 0, inf, RETRY_S
        while True:
            try:
                return await attempt()
            except RemoteError as error:
                failures += 1
                deadline_s = min(deadline_s, loop.time() + self.duration_s)
                if not self.is_retryable(error) or failures >= self.attempts_max or loop.time() >= deadline_s:
                    raise
                if self.on_retry is not None:
                    self.on_retry(error, failures)
            await asyncio.sleep(min(wait_s, deadline_s - loop.time()))
            wait_s = min(RETRY_MAX_S, 2 * wait_s)


NO_RETRY = RetryPolicy(attempts_max=1)


def set_credentials(key: str | None, tenant: str | None, host: str | None = None) -> None:
    """Send a key, and name a tenant, with every request of this command. `host` replaces the URL's host in the header `Host`.

    The key is not sent as `Authorization`: the client drops that header when it is redirected to the leader.
    """
    headers = {KEY_HEADER: key, TENANT_HEADER: tenant, "Host": host}
    _headers.set({name: value for name, value in headers.items() if value})


def set_folder_key(url: str, key: str) -> None:
    """Send the key of a node that a program started with every request to `url`, besides the command's own key. It may be empty."""
    if key:
        _folder_keys.set({**_folder_keys.get(), url: key})


def mark_command_start() -> None:
    """Let every write of this command count as begun now, so that none brings back what is deleted while the command runs."""
    _started_s.set(SystemClock().monotonic_s())


def current_api_key() -> str | None:
    """Return the API key of this command; None if it has none."""
    return _headers.get().get(KEY_HEADER)


class RawBody(NamedTuple):
    """A request body that is not JSON."""

    content_type: str
    data: bytes


class NodeClient:
    """Sends requests to one node, and follows its redirects. Later writes go straight to the leader, until one of them fails.

    A `path` is sent as it is, so ids in it must be percent-encoded. All methods raise RemoteError.
    """

    def __init__(
        self, session: aiohttp.ClientSession, url: str, *, url_option: str | None, names_path: bool, has_own_key: bool
    ) -> None:
        self.url = url
        self.leader_url = url
        """Where the last write was sent."""
        self.has_answered = False
        self._session = session
        self._url_option = url_option
        self._names_path = names_path
        self._has_own_key = has_own_key

    def at(self, url: str) -> NodeClient:
        """Return a client for another node of the cluster, with the same connections and key."""
        return NodeClient(
            self._session, url, url_option=self._url_option, names_path=self._names_path, has_own_key=self._has_own_key
        )

    async def request_json[ResponseT](
        self,
        method: str,
        path: str,
        response_type: type[ResponseT],
        body: object = None,
        *,
        query: Mapping[str, str] | None = None,
        retry: RetryPolicy = NO_RETRY,
    ) -> ResponseT:
        """Like `request_bytes`, but decode the response with `decode_response`."""
        data = await self.request_bytes(method, path, body, query=query, retry=retry)
        return decode_response(self._format_target(self.url, path), data, response_type)

    async def request_bytes(
        self,
        method: str,
        path: str,
        body: object = None,
        *,
        query: Mapping[str, str] | None = None,
        retry: RetryPolicy = NO_RETRY,
    ) -> bytes:
        """Send a request, and return the body of its successful response. `body` is sent as JSON, unless it is a `RawBody`."""
        if body is not None and not isinstance(body, RawBody):
            body = RawBody("application/json", msgspec.json.encode(body))
        headers = {} if body is None else {"Content-Type": body.content_type}
        if method in {"PUT", "DELETE"}:  # an attempt that arrives after its retry must not count again
            headers["Idempotency-Key"] = uuid4().hex
        return await retry.run(lambda: self._follow_redirects(method, path, query or {}, body, headers))

    @asynccontextmanager
    async def stream(self, path: str) -> AsyncIterator[AsyncGenerator[bytes]]:
        """GET a percent-encoded path, which may have a query, and stream the response. It is never retried."""
        try:
            async with self._session.get(URL(f"{URL(self.url)}{path}", encoded=True)) as response:
                if not response.ok:
                    raise self._refusal(self.url, response.status, await response.read())
                async with aclosing(_iter_response_chunks(response, self.url)) as parts:
                    yield parts
        except (aiohttp.ClientError, OSError) as error:
            raise self._connection_failure(self.url, path, error) from None

    async def _follow_redirects(
        self, method: str, path: str, query: Mapping[str, str], body: RawBody | None, headers: dict[str, str]
    ) -> bytes:
        is_write = method != "GET"
        url = self.leader_url if is_write else self.url
        try:
            for _ in range(REDIRECTS_MAX):
                if is_write:
                    self.leader_url = url
                status, data, location = await self._send_once(url, method, path, query, body, headers)
                if status < HTTPStatus.MULTIPLE_CHOICES:
                    return data
                if status not in _REDIRECT_STATUSES or not location:
                    raise self._refusal(self._format_target(url, path), status, data)
                url = _parse_node_url(urljoin(url, location), path)
            text = f"{self.url} and other nodes redirect to one another: there is no leader yet, try again"
            raise RefusedError(text, HTTPStatus.SERVICE_UNAVAILABLE, NoLeaderError.code)
        except RemoteError as error:
            if is_transient(error):
                self.leader_url = self.url  # the node that was named may know the new leader
            raise

    async def _send_once(
        self, url: str, method: str, path: str, query: Mapping[str, str], body: RawBody | None, headers: dict[str, str]
    ) -> tuple[int, bytes, str]:
        """Return the status, the body and the `Location` of the response."""
        if self._session.closed:  # another thread still asks after Ctrl-C
            raise RemoteError("the command was stopped")
        if (started_s := _started_s.get()) is not None:
            headers[AGE_HEADER] = str(int(1000 * (SystemClock().monotonic_s() - started_s)))
        try:
            async with self._session.request(
                method,
                URL(f"{URL(url)}{path}", encoded=True).with_query(query),
                data=body and body.data,
                headers=headers,
                allow_redirects=False,
            ) as response:
                self.has_answered = True
                return response.status, await response.read(), response.headers.get("Location", "")
        except (aiohttp.ClientError, OSError, ValueError) as error:
            raise self._connection_failure(url, path, error) from None

    def _format_target(self, url: str, path: str) -> str:
        return url + path if self._names_path else url

    def _connection_failure(self, url: str, path: str, error: Exception) -> RemoteError:
        text = f"no node answers at {self._format_target(url, path)}: {_describe_connection_error(error)}"
        if isinstance(error, aiohttp.ClientConnectorCertificateError):  # waiting does not change that
            return RemoteError(text)
        if not isinstance(error, aiohttp.ClientConnectorError):
            return UnreachableError(text, was_connected=True)
        if self._url_option and isinstance(error.os_error, ConnectionRefusedError):
            text += f"; start the node, or name another with {self._url_option}"
        return UnreachableError(text, was_connected=False)

    def _refusal(self, url: str, status: int, data: bytes) -> RefusedError:
        try:
            problem = msgspec.json.decode(data, type=Problem)
        except msgspec.MsgspecError:
            return RefusedError(f"the server at {url} is not an engram node (status {status})", status)
        text = problem.detail
        if problem.code == "unauthenticated" and problem.detail == FOLDER_KEY_MESSAGE:
            text += "; --key-file takes that file, and --url that address"
        elif problem.code == "unauthenticated" and current_api_key() is None and not self._has_own_key:
            # The node's own text is about headers.
            text = (
                "this node requires a key: set ENGRAM_KEY, or name a file with --key-file. ENGRAM_OPERATOR_KEY is sent "
                "only to this machine, and to hosts that the settings name"
            )
        elif problem.detail == TENANT_REQUIRED_MESSAGE:
            text = "there are several tenants: name one with --tenant, as in --tenant default; `engram tenant list` shows them"
        return RefusedError(f"{text} ({problem.code})", status, problem.code, problem.detail, problem.reason)


@asynccontextmanager
async def open_client(
    url: str,
    timeout_s: float = READ_TIMEOUT_S,
    *,
    keep_alive: bool = True,
    headers: Mapping[str, str] | None = None,
    url_option: str | None = "--url",
    names_path: bool = True,
) -> AsyncIterator[NodeClient]:
    """Open a client for the node at `url`. Over TLS it trusts the authorities in ENGRAM_CA_FILE, else those of this machine.

    Args:
        url: The node's address, without a trailing slash.
        timeout_s: How long to wait for the next bytes of a response.
        keep_alive: Whether connections are reused. If so, a load balancer chooses the same node each time.
        headers: Sent with every request; None: the key and the tenant of this command.
        url_option: The option that an error recommends when nothing listens at `url`; None: it gives no advice.
        names_path: Whether errors name the request's path after the address.

    Raises:
        ConfigError: That file has no certificates.
    """
    has_tls, has_own_key = url.startswith("https:"), headers is not None
    connector = aiohttp.TCPConnector(ssl=_build_ssl_context() if has_tls else True, force_close=not keep_alive)
    timeout = aiohttp.ClientTimeout(total=None, connect=CONNECT_TIMEOUT_S, sock_read=timeout_s)
    headers = _headers.get() if headers is None else headers
    if folder_key := _folder_keys.get().get(url):
        headers = {**headers, "Authorization": f"Bearer {folder_key}"}
    try:
        async with aiohttp.ClientSession(timeout=timeout, connector=connector, headers=headers) as session:
            yield NodeClient(session, url, url_option=url_option, names_path=names_path, has_own_key=has_own_key)
    finally:
        if has_tls:  # aiohttp does not wait for the TLS shutdown, and a loop that ends before it fails
            await asyncio.sleep(TLS_SHUTDOWN_S)


def _parse_node_url(location: str, path: str) -> str:
    """Return the address of the node that a redirect of `path` names: what stands before that path, else only scheme and host."""
    target = location.partition("?")[0]
    return target.removesuffix(path) if target.endswith(path) else urljoin(target, "/").rstrip("/")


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


def _describe_connection_error(error: Exception) -> str:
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


def decode_response[ResponseT](url: str, data: bytes, response_type: type[ResponseT]) -> ResponseT:
    """Decode a response of the node at `url` as one of the API's types.

    Raises:
        RemoteError: It does not have that type: another program listens there.
    """
    try:
        return msgspec.json.decode(data, type=response_type)
    except msgspec.MsgspecError:
        raise RemoteError(f"the server at {url} is not an engram node") from None


async def _iter_response_chunks(response: aiohttp.ClientResponse, url: str) -> AsyncGenerator[bytes]:
    try:
        async for part in response.content.iter_any():
            yield part
    except (aiohttp.ClientError, TimeoutError) as error:
        raise RemoteError(f"the answer of {url} broke off: {_describe_connection_error(error)}") from None
