"""Host names by which a node may be reached: those that cannot be registered outside its network.

A page can resolve its own name to 127.0.0.1 or to a private address; the browser then treats the node's answers as part of
that page (DNS rebinding). But it sends the page's name as `Host`. So a public name is accepted only if a setting has it.
Addresses, names of containers and names of machines in the same network need no setting.
"""

import re
import socket
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Final

PRIVATE_SUFFIXES: Final = (
    "localhost",
    "localdomain",
    "local",
    "internal",
    "intranet",
    "private",
    "corp",
    "home",
    "lan",
    "home.arpa",
    "svc",
)
"""Endings of names that no public DNS server resolves: RFC 6761, 6762 (with its appendix G) and 8375, ICANN's `internal`,
and the `svc` of Kubernetes."""

RESOLV_CONF: Final = Path("/etc/resolv.conf")

HOST_CACHE_SIZE: Final = 1000
"""Values of `Host` that are remembered. Each client has one or two."""

_AUTHORITY_PATTERN = re.compile(
    r"(?:[^@]*@)?(?:\[([0-9a-f:.]+(?:%[^\]]*)?)\]|([^:/\\@\[\]]+))(?::([0-9]*))?", re.IGNORECASE
)
_NUMERIC_HOST_PATTERN = re.compile(r"(?:.*\.)?(?:[0-9]+|0x[0-9a-f]*)")
_SEARCH_DOMAINS_PATTERN = re.compile(r"^[ \t]*(?:search|domain)[ \t]+(.*)$", re.MULTILINE)


def split_authority(authority: str) -> tuple[str, str]:
    """Return host and port of `host:port`, the host normalized; both are empty when the text is malformed.

    A normalized host is in lower case, without the brackets of an IPv6 address and the trailing dot of a fully qualified name.
    """
    match = _AUTHORITY_PATTERN.fullmatch(authority)
    if match is None:
        return "", ""
    address, name, port = match.groups("")
    return (address or name.removesuffix(".")).lower(), port


def is_private_host(host: str) -> bool:
    """Return whether `host` is an address, or a name that no public DNS server resolves.

    Browsers parse a name whose last label is a number as an IPv4 address. The last label of a container's name in Docker can have
    an underscore, as in `engram.project_default`; no public top-level domain has one.
    """
    last_label = host.rpartition(".")[2]
    is_name = (
        "." in host and ":" not in host and "_" not in last_label and _NUMERIC_HOST_PATTERN.fullmatch(host) is None
    )
    return not is_name or _has_domain_suffix(host, PRIVATE_SUFFIXES)


def derive_host_names(hostname: str, resolv_conf: str) -> frozenset[str]:
    """Return the names that a machine has in its own network; one that begins with a dot means all names with that ending.

    `resolv_conf` is the text of its `/etc/resolv.conf`. Names in the search domains are as private as
    names without a dot: who controls the one controls the other. In Kubernetes the list has the namespace, and a service
    there has the name of its pods without their suffixes.
    """
    domains = [
        domain.strip(".").lower()
        for line in _SEARCH_DOMAINS_PATTERN.findall(resolv_conf)[-1:]
        for domain in line.split()
    ]
    parts = hostname.lower().split("-")
    services = ["-".join(parts[:count]) for count in range(1, len(parts) + 1)]
    namespaces = [domain.partition(".svc.")[0] for domain in domains if ".svc." in domain]
    in_cluster = [f"{service}.{namespace}" for namespace in namespaces for service in services]
    suffixes = [f".{domain}" for domain in [*domains, *in_cluster] if "." in domain]
    return frozenset({hostname.lower(), *in_cluster, *suffixes})


def local_host_names() -> frozenset[str]:
    """Return `derive_host_names` of the machine that this runs on."""
    try:
        resolv_conf = RESOLV_CONF.read_text(encoding="utf-8", errors="replace")
    except OSError:  # not every system has one
        resolv_conf = ""
    return derive_host_names(socket.gethostname(), resolv_conf)


class HostAllowlist:
    """The host names that a node accepts."""

    def __init__(self, names: Iterable[str] = (), members: Callable[[], Iterable[str]] = lambda: ()) -> None:
        """Take `names`, hosts as `split_authority` returns them; one that begins with a dot means all names with that ending.

        `members` returns `host:port` of the cluster's nodes: clients are redirected there, and members can change.
        """
        self.names = frozenset(names)
        self._suffixes = tuple(name[1:] for name in self.names if name.startswith("."))
        self._members = members
        self._accepted_cache = {""}

    def allows(self, authority: str) -> bool:
        """Return whether `authority`, a `Host` or that of a whole URL, names this node. An empty one does."""
        if authority in self._accepted_cache:
            return True
        host, _ = split_authority(authority)
        if not host or not self._is_allowed_host(host):
            return False
        if len(self._accepted_cache) < HOST_CACHE_SIZE:
            self._accepted_cache.add(authority)
        return True

    def _is_allowed_host(self, host: str) -> bool:
        return (
            is_private_host(host)
            or host in self.names
            or _has_domain_suffix(host, self._suffixes)
            or any(host == split_authority(member)[0] for member in self._members())
        )


def _has_domain_suffix(host: str, suffixes: Iterable[str]) -> bool:
    return any(host.endswith(f".{suffix}") for suffix in suffixes)
