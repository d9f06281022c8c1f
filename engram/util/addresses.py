"""Where a node listens, or is reached: a host and a TCP port, as people write them."""

from dataclasses import dataclass
from ipaddress import ip_address

PORT_MAX = 65535

ANY_HOST = "::"
"""Listens on all addresses, of IPv4 and of IPv6."""

WILDCARD_HOSTS = frozenset({"0.0.0.0", ANY_HOST})  # noqa: S104 - compared with, not bound to
"""Addresses that bind all interfaces; a peer cannot connect to them."""


@dataclass(frozen=True, slots=True)
class Address:
    """A TCP address; `host` is a name, an IPv4 or a bare IPv6 address."""

    host: str
    port: int

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


def parse_address(value: str, *, port_min: int = 0) -> Address:
    """Return the address that `host:port` or `[v6]:port` names.

    Raises:
        ValueError: It is neither, or the port is not between `port_min` and 65535.
    """
    host, colon, port = value.rpartition(":")
    bracketed = host.startswith("[") and host.endswith("]")
    if not colon or not host.strip("[]") or (":" in host and not bracketed) or any(map(str.isspace, value)):
        raise ValueError("it takes host:port; an IPv6 host goes in brackets, as in [::1]:3000")
    if not (port.isascii() and port.isdigit()) or not port_min <= int(port) <= PORT_MAX:
        raise ValueError(f"its port must be from {port_min} to {PORT_MAX}")
    return Address(host[1:-1] if bracketed else host, int(port))


def choose_local_host(bind_host: str) -> str:
    """Return where this machine reaches a listener on `bind_host`. Both wildcards include 127.0.0.1, and many containers lack ::1."""
    return "127.0.0.1" if bind_host in WILDCARD_HOSTS else bind_host


def is_loopback(host: str) -> bool:
    """Return whether a host's name or address is this machine's own."""
    if host == "localhost" or host.endswith(".localhost"):
        return True
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return False
