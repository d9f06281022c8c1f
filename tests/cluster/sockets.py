"""Find the process at the other end of a local connection, using Linux's /proc."""

import os
import re
import threading
import time
from collections.abc import Iterable
from pathlib import Path


class _SocketTable:
    """A table of /proc. Reading it takes some ten milliseconds, so threads that ask at the same time share one read.

    Else on a busy machine the lookups queue up until every handshake times out, and each retry adds another.
    """

    def __init__(self, path: str) -> None:
        self._path = Path(path)
        self._lock = threading.Lock()
        self._text, self._read_at_s = "", 0.0

    def read(self, since_s: float) -> str:
        """Return the table as it was at some time after `since_s`; empty if the system lacks it."""
        with self._lock:
            if self._read_at_s <= since_s and self._path.exists():
                self._read_at_s = time.perf_counter()
                self._text = self._path.read_text()
            return self._text


_TABLES = (_SocketTable("/proc/net/tcp6"), _SocketTable("/proc/net/tcp"))
"""gRPC dials 127.0.0.1 from a socket of either family, and prefers IPv6."""


def find_dialler(pids: Iterable[tuple[int, int]], *, from_port: int, to_port: int) -> int | None:
    """Return which of the nodes, given as (node id, process id), owns the connection between two local ports.

    Return None if none does: another process owns the connection, or its owner has already exited.
    """
    inode = _find_socket_inode(from_port, to_port)
    if inode in {None, "0"}:  # a closed socket has no inode
        return None
    return next((node_id for node_id, pid in pids if _owns_socket(pid, f"socket:[{inode}]")), None)


def _find_socket_inode(from_port: int, to_port: int) -> str | None:
    """Return the inode of the socket whose local port is `from_port` and whose remote port is `to_port`."""
    # The tables have thousands of lines, of connections that have ended, and taking each apart would take too long.
    line = re.compile(rf":{from_port:04X} [0-9A-F]+:{to_port:04X} (?:\S+ +){{6}}(\d+)")
    asked_s = time.perf_counter()
    for table in _TABLES:
        if match := line.search(table.read(asked_s)):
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
        return os.readlink(descriptor)  # noqa: PTH115 - much faster
    except OSError:  # closed meanwhile
        return ""
