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

PRIVATE_ENDINGS: Final = (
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

SEARCH_LIST: Final = Path("/etc/resolv.conf")

KNOWN_MAX: Final = 1000
"""Values of `Host` that are remembered. Each client has one or two."""

_authority = re.compile(r"(?:[^@]*@)?(?:\[([0-9a-f:.]+(?:%[^\]]*)?)\]|([^:/\\@\[\]]+))(?::([0-9]*))?", re.IGNORECASE)
_address = re.compile(r"(?:.*\.)?(?:[0-9]+|0x[0-9a-f]*)")
_searched = re.compile(r"^[ \t]*(?:search|domain)[ \t]+(.*)$", re.MULTILINE)


def split_authority(authority: str) -> tuple[str, str]:
    """Return host and port of `host:port`, the host normalized; both are empty when the text is malformed.

    A normalized host is in lower case, without the brackets of an IPv6 address and the trailing dot of a fully qualified name.
    """
    match = _authority.fullmatch(authority)
    if match is None:
        return "", ""
    address, name, port = match.groups("")
    return (address or name.removesuffix(".")).lower(), port


def is_private(host: str) -> bool:
    """Return whether `host` is an address, or a name that no public DNS server resolves.

    Browsers parse a name whose last label is a number as an IPv4 address. The last label of a container's name in Docker can have
    an underscore, as in `engram.project_default`; no public top-level domain has one.
    """
    last = host.rpartition(".")[2]
    is_name = "." in host and ":" not in host and "_" not in last and _address.fullmatch(host) is None
    return not is_name or _is_within(host, PRIVATE_ENDINGS)


def names_of_machine(machine: str, search_list: str) -> frozenset[str]:
    """Return the names that a machine has in its own network; one that begins with a dot means all names with that ending.

    `search_list` is the text of its `/etc/resolv.conf`. Names in the search domains are as private as
    names without a dot: who controls the one controls the other. In Kubernetes the list has the namespace, and a service
    there has the name of its pods without their suffixes.
    """
    domains = [domain.strip(".").lower() for line in _searched.findall(search_list)[-1:] for domain in line.split()]
    parts = machine.lower().split("-")
    services = ["-".join(parts[:count]) for count in range(1, len(parts) + 1)]
    namespaces = [domain.partition(".svc.")[0] for domain in domains if ".svc." in domain]
    in_cluster = [f"{service}.{namespace}" for namespace in namespaces for service in services]
    within = [f".{domain}" for domain in [*domains, *in_cluster] if "." in domain]
    return frozenset({machine.lower(), *in_cluster, *within})


def own_names() -> frozenset[str]:
    """Return `names_of_machine` of the machine that this runs on."""
    try:
        search_list = SEARCH_LIST.read_text(encoding="utf-8", errors="replace")
    except OSError:  # not every system has one
        search_list = ""
    return names_of_machine(socket.gethostname(), search_list)


class Hosts:
    """The host names that a node accepts."""

    def __init__(self, named: Iterable[str] = (), members: Callable[[], Iterable[str]] = lambda: ()) -> None:
        """Take `named`, hosts as `split_authority` returns them; one that begins with a dot means all names with that ending.

        `members` returns `host:port` of the cluster's nodes: clients are redirected there, and members can change.
        """
        self.names = frozenset(named)
        self._endings = tuple(name[1:] for name in self.names if name.startswith("."))
        self._members = members
        self._known = {""}

    def know(self, authority: str) -> bool:
        """Return whether `authority`, a `Host` or that of a whole URL, names this node. An empty one does."""
        if authority in self._known:
            return True
        host, _ = split_authority(authority)
        if not host or not self._have(host):
            return False
        if len(self._known) < KNOWN_MAX:
            self._known.add(authority)
        return True

    def _have(self, host: str) -> bool:
        return (
            is_private(host)
            or host in self.names
            or _is_within(host, self._endings)
            or any(host == split_authority(member)[0] for member in self._members())
        )


def _is_within(host: str, endings: Iterable[str]) -> bool:
    return any(host.endswith(f".{ending}") for ending in endings)
