"""The nodes of one cluster, and the order in which a call tries them. Pure."""

import random
from collections.abc import Iterable, Sequence
from ipaddress import ip_address
from typing import Final
from urllib.parse import urlsplit

from engram_client.errors import InvalidError
from engram_hooks.folder_key import split_console_url

LOOPBACK: Final = frozenset({"localhost", "127.0.0.1", "::1"})

BUSY_S: Final = 30.0
"""So long after it has refused a call as overloaded, a node counts as busy. That is longer than a call's pause."""


class NodePool:
    """The addresses, and which node to read from and which one leads. Threads may share it: each change is one assignment.

    Reads stay with one node, chosen at random at first to balance the load; writes go to the last known leader.
    """

    def __init__(self, urls: Sequence[str], rng: random.Random) -> None:
        """Raises InvalidError for an invalid URL, or if there is none."""
        self.urls = tuple(dict.fromkeys(map(check_node_url, urls)))
        if not self.urls:
            raise InvalidError("url is empty; it takes one address of a node, or several")
        self.given_urls = self.urls
        """Those that the program gave. The others were learned from a node."""
        self._read_node = self._leader = rng.choice(self.urls)
        self._has_responded = False
        self._busy_until_s: dict[str, float] = {}

    @property
    def may_be_unstarted(self) -> bool:
        """Whether the only node is on this machine, and has never answered."""
        return not self._has_responded and len(self.urls) == 1 and urlsplit(self.urls[0]).hostname in LOOPBACK

    def __len__(self) -> int:
        return len(self.urls)

    def __contains__(self, url: str) -> bool:
        return url in self.urls

    def first_to_try(self, *, is_write: bool) -> str:
        """Return the node to try first."""
        return self._leader if is_write else self._read_node

    def fallbacks_after(self, url: str) -> Sequence[str]:
        """Return the others, in the order in which they are asked when `url` has failed."""
        urls = self.urls
        if url not in urls:  # another thread has learned meanwhile that the node moved
            return urls
        position = urls.index(url)
        return (*urls[position + 1 :], *urls[:position])

    def record_success(self, url: str, *, is_write: bool) -> None:
        """Remember which node answered."""
        self._has_responded = True
        if is_write:
            self._leader = url
        else:
            self._read_node = url

    def record_overload(self, url: str, *, is_write: bool, now_s: float) -> None:
        """Remember that a node is up, but slow. If it has refused a write, it is also the one that takes them."""
        self._busy_until_s[url] = now_s + BUSY_S
        if is_write:
            self._leader = url

    def is_busy(self, url: str, now_s: float) -> bool:
        """Return whether a node has lately refused a call as overloaded."""
        return now_s < self._busy_until_s.get(url, now_s)

    def record_silence(self, url: str) -> None:
        """Let later calls begin at another node than one that gave no answer."""
        following = next(iter(self.fallbacks_after(url)), url)
        if self._leader == url:
            self._leader = following
        if self._read_node == url:
            self._read_node = following

    def record_leader(self, advertised_urls: str, forwarded_by: str) -> None:
        """Send writes to the leader that a forwarded response names, if its address is known, and has the same scheme."""
        origins = set(map(_normalize_origin, advertised_urls.split(",")))
        scheme = urlsplit(forwarded_by).scheme
        for url in self.urls:
            if (origin := _normalize_origin(url)) is not None and origin in origins and origin[0] == scheme:
                self._leader = url
                return

    def replace_urls(self, url: str) -> None:
        """Replace all addresses: the one node that was known has moved to `url`."""
        self.urls = self.given_urls = (url,)
        self._read_node = self._leader = url

    def add_members(self, urls: Iterable[str], listed_by: str) -> None:
        """Add the members that a node listed, except those at an address that only that node's machine can use."""
        usable = [url for url in urls if not is_foreign_loopback(url, listed_by)]
        self.urls = tuple(dict.fromkeys((*self.urls, *usable)))

    def return_to_given(self) -> None:
        """Forget the members that were learned: another program has answered at one's address."""
        self.urls = self.given_urls
        if self._leader not in self.urls:
            self._leader = self.urls[0]
        if self._read_node not in self.urls:
            self._read_node = self.urls[0]


def is_foreign_loopback(url: str, named_by: str) -> bool:
    """Return whether a node that was reached over a network names a loopback address. In a container, that is the app's own."""
    return _is_loopback(url) and not _is_loopback(named_by)


def _is_loopback(url: str) -> bool:
    host = urlsplit(url).hostname or ""
    try:
        address = ip_address(host)
    except ValueError:
        return host == "localhost" or host.endswith(".localhost")
    return address.is_loopback or address.is_unspecified


def split_node_urls(urls: str | Sequence[str]) -> tuple[list[str], str]:
    """Return the URLs of a list or of a text with commas, and the key that the address of a local node has; that may be empty."""
    pairs = [split_console_url(url) for url in (urls.split(",") if isinstance(urls, str) else urls)]
    return [url for url, _ in pairs], next((key for _, key in pairs if key), "")


def check_node_url(url: str) -> str:
    """Return the URL of a node without a trailing slash.

    Raises:
        InvalidError: It is not an http or https URL with a host, or it has a query or fragment.
    """
    parts = urlsplit(url.strip())
    if parts.scheme not in {"http", "https"} or not parts.hostname or parts.query or parts.fragment:
        raise InvalidError(f"url is {url[:200]!r}; it takes http://HOST:PORT, or https://")
    return url.strip().rstrip("/")


def url_origin(location: str) -> str:
    """Return the scheme, host and port of a URL."""
    parts = urlsplit(location)
    return f"{parts.scheme}://{parts.netloc}"


def _normalize_origin(url: str) -> tuple[str, str | None, int] | None:
    """Return the scheme, host and port of a URL in a form that can be compared; None if it is malformed."""
    try:
        parts = urlsplit(url.strip())
        port = parts.port or (443 if parts.scheme == "https" else 80)
    except ValueError:
        return None
    return parts.scheme, "127.0.0.1" if parts.hostname == "localhost" else parts.hostname, port


def strip_credentials(url: str) -> str:
    """Return a URL without the user name and password that it may have."""
    parts = urlsplit(url)
    return parts._replace(netloc=parts.netloc.rpartition("@")[2]).geturl()
