"""Shared memory of all processes of a node: applied index, leadership, versions of the keys, cluster tag, connections and requests.

An acknowledged write must be visible to the next read on every frontend. SQLite makes the rows visible; the index that an answer
reports is here, written after the commit and before the acknowledgement. Reading it costs no system call and no query.
"""

import socket
from mmap import mmap
from typing import Final, Self

from engram.api.request_activity import COUNTERS, RequestActivity
from engram.node.frontends.fd_passing import send_fd
from engram.processes.shared_memory import create_shared_memory

FRONTENDS_MAX: Final = 64

_APPLIED: Final = 0
_IS_LEADER: Final = 1
_IS_OPEN: Final = 2
_KEYS: Final = 3
_ISSUER_KEYS: Final = 4
_CLUSTER_TAG: Final = 5
_CLOSED: Final = 6
_REQUESTS: Final = _CLOSED + FRONTENDS_MAX
_VALUES: Final = _REQUESTS + COUNTERS * FRONTENDS_MAX
_VALUE_BYTES: Final = 8


class SharedState:
    """64-bit integers, each written by one process. The CPU reads and writes each atomically."""

    def __init__(self, fd: int) -> None:
        """Map the file with the descriptor `fd`, which stays open."""
        self._fd = fd
        self._values = memoryview(mmap(fd, _VALUES * _VALUE_BYTES)).cast("q")

    @classmethod
    def create(cls) -> Self:
        """Create new shared state, filled with zeros."""
        return cls(create_shared_memory(_VALUES * _VALUE_BYTES))

    def send_to_process(self, sock: socket.socket) -> None:
        """Send this state's file descriptor to the process at the other end of a socket."""
        send_fd(sock, self._fd)

    @property
    def applied_index(self) -> int:
        """Index of the last log entry that every new read sees."""
        return self._values[_APPLIED]

    @applied_index.setter
    def applied_index(self, index: int) -> None:
        self._values[_APPLIED] = index

    @property
    def is_leader(self) -> bool:
        """Whether the node leads, as far as it knows."""
        return bool(self._values[_IS_LEADER])

    @is_leader.setter
    def is_leader(self, is_leader: bool) -> None:
        self._values[_IS_LEADER] = is_leader

    @property
    def is_open_to_all(self) -> bool:
        """Whether all requests have the same rights. Else a frontend serves only valid keys, and leaves the rest to the main process."""
        return bool(self._values[_IS_OPEN])

    @is_open_to_all.setter
    def is_open_to_all(self, is_open: bool) -> None:
        self._values[_IS_OPEN] = is_open

    @property
    def keys_index(self) -> int:
        """The last log entry that changed any key or tenant."""
        return self._values[_KEYS]

    @keys_index.setter
    def keys_index(self, index: int) -> None:
        self._values[_KEYS] = index

    @property
    def issuer_keys_version(self) -> int:
        """The version of the issuer's key set that the main process has; 0: it has none."""
        return self._values[_ISSUER_KEYS]

    @issuer_keys_version.setter
    def issuer_keys_version(self, version: int) -> None:
        self._values[_ISSUER_KEYS] = version

    @property
    def cluster_tag(self) -> str:
        """The short id of the node's cluster: up to eight ASCII characters."""
        return self._values[_CLUSTER_TAG].to_bytes(_VALUE_BYTES).lstrip(b"\0").decode()

    @cluster_tag.setter
    def cluster_tag(self, tag: str) -> None:
        self._values[_CLUSTER_TAG] = int.from_bytes(tag.encode("ascii"))

    def request_activity(self, frontend: int) -> RequestActivity:
        """Return the request counters of a frontend."""
        start = _REQUESTS + COUNTERS * frontend
        return RequestActivity(self._values[start : start + COUNTERS])

    def closed_connections(self, frontend: int) -> int:
        """Return how many connections that were handed to a frontend have ended."""
        return self._values[_CLOSED + frontend]

    def reset_closed_connections(self, frontend: int) -> None:
        """Reset the count of a frontend that is restarted."""
        self._values[_CLOSED + frontend] = 0

    def count_closed_connection(self, frontend: int) -> None:
        """Count one more closed connection; called only by the frontend itself."""
        self._values[_CLOSED + frontend] += 1
