"""Checks of the host name and the origin of requests without a valid key.

A foreign web page can reach a node that only its user can reach, in two ways: it resolves its own name to the node's address (DNS
rebinding; `HostAllowlist` refuses that), or it sends a request to the address (CSRF): a browser lets any page do so, but says by which one it
was sent, in `Origin` and `Sec-Fetch-Site`. Programs send neither, and no page can leave them out or choose them. Besides, a request
can name an embedding server, which would get all texts: `OriginGuard.check_embedder` allows only known ones.
"""

import logging
import re
from collections.abc import Callable, Collection, Iterable, Mapping
from typing import Final
from urllib.parse import urlsplit

from aiohttp import hdrs, web

from engram.api.auth.hosts import HostAllowlist, split_authority
from engram.api.http.errors import CrossOriginError, UnknownHostError
from engram.api.http.responses import NO_HEADERS
from engram.api.http.router import target_authority
from engram.api.http.validation_errors import quote_text
from engram.errors import InvalidError

FETCH_SITE_HEADER: Final = "Sec-Fetch-Site"
FORWARDED_HOST_HEADER: Final = "X-Forwarded-Host"
"""The original `Host`, where a proxy has replaced it. A foreign page cannot send it without a CORS preflight."""

OWN_FETCH_SITES: Final = frozenset({"same-origin", "none"})
"""Values of `Sec-Fetch-Site` for requests from pages of this node, and for addresses that the user typed."""

PRIVATE_NETWORK_HEADER: Final = "Access-Control-Request-Private-Network"
"""Sent by some browsers when a public page sends a request to a private address."""

PREFLIGHT_MAX_AGE_S: Final = 600
"""How long a browser may cache the response to a preflight."""

ALLOWED_METHODS: Final = "GET, HEAD, POST, PUT, PATCH, DELETE"
EXPOSED_HEADERS: Final = "Engram-Index, Engram-Cluster, Engram-Message-Id, Engram-Fact-Id, Engram-Deleted, Engram-Leader, Engram-Leader-Url, Location, Retry-After, X-Request-ID"

WARNINGS_MAX: Final = 20
"""Unknown host names that are logged, once each: clients can invent any number."""

LOOPBACK_HOSTS: Final = ("localhost", "127.0.0.1", "::1")
"""Host names of this machine in the address of a server on it."""

HSTS_HEADERS: Final = {"Strict-Transport-Security": "max-age=31536000"}
"""HSTS: a browser uses only TLS for this host name from then on, on every port."""

_DEFAULT_PORTS: Final = {"http": 80, "https": 443}

_UNAMBIGUOUS_URL_PATTERN = re.compile(r"[!-\[\]-~]+")
"""No space, no backslash: libraries differ on where the host of such an address ends."""

_log = logging.getLogger(__name__)


class OriginGuard:
    """Refuses requests by unknown host names and from foreign pages, and embedding servers that no setting names."""

    def __init__(
        self,
        hosts: Iterable[str] = (),
        cors_origins: Iterable[str] = (),
        members: Callable[[], Iterable[str]] = lambda: (),
        embedder_hosts: Iterable[str] = LOOPBACK_HOSTS,
        *,
        is_tls_only: bool = False,
    ) -> None:
        """`hosts` and `members` are as for `HostAllowlist`; `cors_origins` are the allowed foreign origins, as browsers send them.

        `embedder_hosts` are `host` or `host:port` of servers that may be sent texts. `is_tls_only`: other machines reach this
        node over TLS alone.
        """
        self.is_tls_only = is_tls_only
        self._hosts = HostAllowlist(hosts, members)
        self._embedder_hosts = frozenset(embedder_hosts)
        self._cors_origins = frozenset(cors_origins)
        self._warned: set[str] = set()

    @property
    def hosts(self) -> Collection[str]:
        """Accepted host names, without those of the cluster's members."""
        return self._hosts.names

    def cors_headers(self, headers: Mapping[str, str]) -> Mapping[str, str]:
        """Return the CORS headers that let the requesting page read the response; none if its origin is not allowed."""
        if not self._cors_origins or (origin := headers.get(hdrs.ORIGIN)) not in self._cors_origins:
            return NO_HEADERS
        return {
            hdrs.ACCESS_CONTROL_ALLOW_ORIGIN: origin,
            hdrs.ACCESS_CONTROL_EXPOSE_HEADERS: EXPOSED_HEADERS,
            hdrs.VARY: hdrs.ORIGIN,
        }

    def response_headers(self, request: web.BaseRequest) -> Mapping[str, str]:
        """Return the headers that every response to `request` gets."""
        cors_headers = self.cors_headers(request.headers)
        if not (self.is_tls_only and request.secure):
            return cors_headers
        host, _ = split_authority(request.headers.get(hdrs.HOST, ""))
        is_localhost = f".{host}".endswith(".localhost")  # with everything else that is developed on that machine
        return cors_headers if is_localhost else {**cors_headers, **HSTS_HEADERS}

    def trusts(self, request: web.BaseRequest) -> bool:
        """Return whether `check` lets a request through."""
        return self._find_violation(request) is None

    def check(self, request: web.BaseRequest) -> None:
        """Check the host name and the origin of a request.

        Raises:
            UnknownHostError: Its `Host` may be the name of a foreign page.
            CrossOriginError: A foreign page sent it.
        """
        violation = self._find_violation(request)
        if violation is None:
            return
        message = str(violation)
        if isinstance(violation, UnknownHostError) and message not in self._warned and len(self._warned) < WARNINGS_MAX:
            self._warned.add(message)
            _log.warning("refused a request: %s", message)
        raise violation

    def check_embedder(self, base_url: str) -> None:
        """Check that texts may be sent to the embedding server at `base_url`.

        Raises:
            InvalidError: It is on another machine, and no setting names it; or this is no http or https URL.
        """
        server = parse_host_and_port(base_url)
        if server is None:
            raise InvalidError("base_url must start with http:// or https://")
        host, port = server
        if self._embedder_hosts.isdisjoint({host, f"{host}:{port}", f"[{host}]:{port}"}):
            raise InvalidError(
                f"base_url names the server {quote_text(f'{host}:{port}')}; texts are sent to this machine, to the server of "
                "OPENAI_BASE_URL, and to those that ENGRAM_EMBEDDER_HOSTS names"
            )

    def _find_violation(self, request: web.BaseRequest) -> UnknownHostError | CrossOriginError | None:
        headers, target = request.headers, request.raw_path
        host = headers.get(hdrs.HOST, "")
        if not target.startswith("/") and self._hosts.allows(host):
            host = target_authority(target)
        if not self._hosts.allows(host):
            return UnknownHostError(
                f"the host is {quote_text(host)}, which is not known to be this node: name it in ENGRAM_HOSTS, or ask by IP "
                "address"
            )
        if is_cross_origin(headers) and not self.cors_headers(headers):
            return CrossOriginError(
                f"the request came from a page of {quote_text(headers.get(hdrs.ORIGIN, 'another site'))}; pages of other origins than the "
                "node's own are allowed if ENGRAM_CORS_ORIGINS names them"
            )
        return None


def is_cross_origin(headers: Mapping[str, str]) -> bool:
    """Return whether a page of another origin sent the request."""
    site = headers.get(FETCH_SITE_HEADER)
    if site is not None:
        return site not in OWN_FETCH_SITES
    origin = headers.get(hdrs.ORIGIN)
    if origin is None:
        return False
    scheme, _, authority = origin.partition("://")
    page = _parse_origin(scheme, authority)
    own_hosts = (headers.get(hdrs.HOST, ""), headers.get(FORWARDED_HOST_HEADER, "").partition(",")[0].strip())
    return page is None or page not in {_parse_origin(scheme, name) for name in own_hosts}


def build_preflight_headers(headers: Mapping[str, str]) -> Mapping[str, str]:
    """Return the headers that answer a CORS preflight of an allowed page.

    All headers that it names are allowed: the API ignores those it does not know.
    """
    response_headers: dict[str, str] = {
        hdrs.ACCESS_CONTROL_ALLOW_METHODS: ALLOWED_METHODS,
        hdrs.ACCESS_CONTROL_ALLOW_HEADERS: headers.get(hdrs.ACCESS_CONTROL_REQUEST_HEADERS, ""),
        hdrs.ACCESS_CONTROL_MAX_AGE: str(PREFLIGHT_MAX_AGE_S),
    }
    if PRIVATE_NETWORK_HEADER in headers:
        response_headers["Access-Control-Allow-Private-Network"] = "true"
    return response_headers


def _parse_origin(scheme: str, authority: str) -> tuple[str, str] | None:
    """Return host and port of a page. Its scheme is left out: a proxy may change it."""
    host, port = split_authority(authority)
    default_port = _DEFAULT_PORTS.get(scheme)
    return (host, port or str(default_port)) if host and default_port else None


def parse_host_and_port(url: str) -> tuple[str, int] | None:
    """Return host and port of a URL; None when it has none, or when libraries may parse it differently."""
    try:
        parts = urlsplit(url)
        port = parts.port or _DEFAULT_PORTS[parts.scheme]
    except ValueError, KeyError:
        return None
    return (parts.hostname, port) if parts.hostname and _UNAMBIGUOUS_URL_PATTERN.fullmatch(url) else None
