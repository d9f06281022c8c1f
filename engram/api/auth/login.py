"""The console's login: a token in an `HttpOnly` cookie. Nodes keep no sessions of logins, so every node accepts it.

Browsers also send cookies with the requests of foreign pages (CSRF), so a cookie counts only in requests from this node's own pages.
One with `Content-Type: application/json` is such a request: a foreign page needs a CORS preflight for it, which is refused.
"""

from collections.abc import Mapping, Sequence
from typing import Final

from aiohttp import hdrs, web

from engram.api.auth.origin_guard import FETCH_SITE_HEADER, is_cross_origin
from engram.api.http.errors import CrossOriginError, TooManyLoginsError
from engram.api.http.responses import JSON_TYPE
from engram.util.clock import Clock
from engram.util.lru import LRU

LOGIN_TTL_S: Final = 43_200
"""Half a day: a user who comes back the next morning logs in again."""

COOKIE_PREFIX: Final = "engram-"
"""Beginning of the cookie's name. The rest identifies the cluster: a browser sends the cookies of a host to all of its ports."""

SECURE_COOKIE_PREFIX: Final = "__Host-"
"""Prefix of the name over TLS: browsers accept such a cookie only from the host itself, not from another one of its domain."""

CLIENT_ADDRESS_HEADER: Final = "Engram-Client"
"""Header in which another process of the node says from which address a request came."""

FAILED_LOGINS_MAX: Final = 10
THROTTLE_WINDOW_S: Final = 60.0
ADDRESSES_MAX: Final = 10_000

_READ_METHODS: Final = frozenset({hdrs.METH_GET, hdrs.METH_HEAD})


def extract_cookie_tokens(headers: Mapping[str, str], method: str) -> Sequence[str]:
    """Return the tokens in a request's cookies, also those for other clusters; none if a foreign page may have sent the request."""
    cookie_header = headers.get(hdrs.COOKIE)
    if cookie_header is None or is_cross_origin(headers):
        return ()
    is_json = headers.get(hdrs.CONTENT_TYPE, "").partition(";")[0].strip().lower() == JSON_TYPE
    if not is_json and (method not in _READ_METHODS or headers.get(FETCH_SITE_HEADER) != "same-origin"):
        return ()
    pairs = (part.strip().partition("=") for part in cookie_header.split(";"))
    return [
        value for name, _, value in pairs if value and name.removeprefix(SECURE_COOKIE_PREFIX).startswith(COOKIE_PREFIX)
    ]


def build_cookie_header(request: web.BaseRequest, token: str, cluster_tag: str) -> Mapping[str, str]:
    """Return the `Set-Cookie` header that stores a token for the cluster `cluster_tag`; an empty token deletes the cookie.

    Raises:
        CrossOriginError: A page of another origin asks for it.
    """
    if is_cross_origin(request.headers):
        raise CrossOriginError("the request came from a page of another site; only the node's own console can log in")
    is_secure = request.secure or request.headers.get(hdrs.ORIGIN, "").startswith("https://")  # a proxy may speak TLS
    name, secure_attribute = (
        (SECURE_COOKIE_PREFIX + COOKIE_PREFIX + cluster_tag, "; Secure")
        if is_secure
        else (COOKIE_PREFIX + cluster_tag, "")
    )
    max_age_s = LOGIN_TTL_S if token else 0
    return {
        hdrs.SET_COOKIE: f"{name}={token}; Path=/; Max-Age={max_age_s}; HttpOnly; SameSite=Strict{secure_attribute}"
    }


def client_address(request: web.BaseRequest) -> str:
    """Return the address that a request came from."""
    return request.remote or str(request.headers.get(CLIENT_ADDRESS_HEADER, ""))


class LoginThrottle:
    """Counts wrong keys by the address that they came from."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._failures: LRU[str, tuple[float, int]] = LRU(ADDRESSES_MAX)
        """By address: the time of the first wrong key of the current window, and their count."""

    def check(self, address: str) -> None:
        """Check that an address may try a key.

        Raises:
            TooManyLoginsError: It tried too many wrong ones.
        """
        if self._current_window(address)[1] >= FAILED_LOGINS_MAX:
            raise TooManyLoginsError(
                f"{FAILED_LOGINS_MAX} wrong keys came from this address within {THROTTLE_WINDOW_S:g} s: wait as long before the next attempt"
            )

    def record_failure(self, address: str) -> None:
        """Count a wrong key."""
        first_s, count = self._current_window(address)
        self._failures.put(address, (first_s, count + 1))

    def _current_window(self, address: str) -> tuple[float, int]:
        now_s = self._clock.monotonic_s()
        first_s, count = self._failures.get(address) or (now_s, 0)
        return (first_s, count) if now_s - first_s < THROTTLE_WINDOW_S else (now_s, 0)
