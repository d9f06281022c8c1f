"""Find the process at the other end of a local connection, using Linux's /proc."""

import re
from collections.abc import Iterable
from pathlib import Path

_TABLES = (Path("/proc/net/tcp"), Path("/proc/net/tcp6"))  # gRPC dials 127.0.0.1 from a socket of either family


def find_dialler(pids: Iterable[tuple[int, int]], *, from_port: int, to_port: int) -> int | None:
    """Return which of the nodes, given as (node id, process id), owns the connection between two local ports.

    Return None if none does: another process owns the connection, or its owner has already exited.
    """
    inode = _find_socket_inode(from_port, to_port)
    if inode is None:
        return None
    return next((node_id for node_id, pid in pids if _owns_socket(pid, f"socket:[{inode}]")), None)


def _find_socket_inode(from_port: int, to_port: int) -> str | None:
    """Return the inode of the socket whose local port is `from_port` and whose remote port is `to_port`."""
    # The tables have thousands of lines, of connections that have ended, and taking each apart would take too long.
    line = re.compile(rf":{from_port:04X} [0-9A-F]+:{to_port:04X} (?:\S+ +){{6}}(\d+)")
    for table in _TABLES:
        if table.exists() and (match := line.search(table.read_text())):  # the system may have no IPv6
            return match[1]
    return None


def _owns_socket(pid: int, name: str) -> bool:
    folder = Path(f"/proc/{pid}/fd")
    try:
        descriptors = list(folder.iterdir())
    except OSError:  # it has ended
        return False
    return any(_read_link(descriptor) == name for descriptor in descriptors)


def _read_link(descriptor: Path) -> str:
    try:
        return str(descriptor.readlink())
    except OSError:  # closed meanwhile
        return ""
