"""Opens the listening sockets of an address, for HTTP and for the port between nodes."""

import errno
import socket
from contextlib import ExitStack
from typing import Final

from engram.util.addresses import ANY_HOST

_MISSING_FAMILY_ERRORS: Final = frozenset({errno.EAFNOSUPPORT, errno.EPROTONOSUPPORT, errno.EADDRNOTAVAIL})
"""What a machine answers that has no IPv6, or has it switched off."""


def create_listeners(host: str, port: int, backlog: int | None = None) -> list[socket.socket]:
    """Return a non-blocking listener for each address of `host` that this machine has. It resolves names, so it may block.

    `::` stands for all addresses of IPv4 and IPv6. Each family gets a socket of its own: one for both would show IPv4's
    clients as `::ffff:127.0.0.1`. With port 0, all get the same free port.

    Raises:
        OSError: The port is taken at one of the addresses, or the machine has none of them.
    """
    found = socket.getaddrinfo(
        None if host == ANY_HOST else host, port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE
    )
    listeners: list[socket.socket] = []
    errors: list[OSError] = []
    with ExitStack() as opened:
        for family, address in dict.fromkeys((family, address) for family, _, _, _, address in found):
            try:
                listener = socket.create_server((address[0], port, *address[2:]), family=family, backlog=backlog)
            except OSError as error:
                if error.errno not in _MISSING_FAMILY_ERRORS:
                    raise
                errors.append(error)
                continue
            listeners.append(opened.enter_context(listener))
            listener.settimeout(0)
            port = listener.getsockname()[1]
        if not listeners:
            raise errors[0]
        opened.pop_all()
    return listeners
