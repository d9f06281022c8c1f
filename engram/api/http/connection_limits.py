"""Limits on slow clients, and on the number of connections."""

import asyncio
import resource
import socket
import struct
import termios
from collections.abc import Hashable
from contextlib import suppress
from fcntl import ioctl
from typing import Final, NamedTuple

CONNECTIONS_MAX: Final = 1000

BACKLOG: Final = 1024
"""Connections that wait to be accepted."""

FILES_SPARE: Final = 256
"""File descriptors reserved for the log and the stores."""

_count = struct.Struct("i")
_linger = struct.Struct("ii")


class ConnectionLimits(NamedTuple):
    """The limits of a server."""

    stalled_s: float = 60.0
    """A connection whose client reads nothing of its response for this long is closed."""
    head_s: float = 75.0
    """From the first byte of a request to the end of its head; a new connection has as long for its first request."""
    keep_alive_s: float = 3630.0
    """An idle connection is closed after this: longer than proxies keep one, so that they never send into a closed one."""
    look_s: float = 5.0
    """How often connections are checked."""
    connections: int = CONNECTIONS_MAX
    """Most connections; beyond, a new one replaces the one that has been idle for longest."""
    idle_s: float = 1.0
    """A connection idle for less is not replaced: it is likely to be used again at once."""


class StallTimer:
    """Measures for how long a value has not changed."""

    __slots__ = ("_mark", "_since_s")

    def __init__(self) -> None:
        self._mark: Hashable = None
        self._since_s = 0.0

    def seconds(self, mark: Hashable, now_s: float) -> float:
        """Return for how long `progress` has been the same; 0 for None."""
        if mark is None or mark != self._mark:
            self._mark, self._since_s = mark, now_s
        return now_s - self._since_s


def limits_of_process() -> ConnectionLimits:
    """Return the limits that fit the process's limit on open files."""
    files, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    if files == resource.RLIM_INFINITY:
        return ConnectionLimits()
    return ConnectionLimits(connections=min(CONNECTIONS_MAX, max(files - FILES_SPARE, files // 2)))


def cut(transport: asyncio.Transport) -> None:
    """End a connection at once; unsent data is dropped, by the system too."""
    connected: socket.socket | None = transport.get_extra_info("socket")
    if connected is not None:
        with suppress(OSError):
            connected.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _linger.pack(1, 0))
    transport.abort()


def unsent_bytes(transport: asyncio.Transport) -> int:
    """Return how many written bytes the other side has not acknowledged."""
    connected: socket.socket | None = transport.get_extra_info("socket")
    held = transport.get_write_buffer_size()
    if connected is None:
        return held
    try:
        return held + int(_count.unpack(ioctl(connected.fileno(), termios.TIOCOUTQ, bytes(_count.size)))[0])
    except (OSError, ValueError):  # it is closed, or the system does not count them
        return held
