"""Sends file descriptors and connections to another process over a Unix socket, with one byte for each."""

import asyncio
import os
import socket
from collections.abc import AsyncIterator
from typing import Final, NamedTuple

PLAIN: Final = b"."
SECURE: Final = b"s"
"""For a connection over TLS, or one that passes on a request that came over TLS."""


class Handed(NamedTuple):
    """A connection that was handed over."""

    connection: socket.socket
    is_secure: bool


def send(end: socket.socket, number: int, *, is_secure: bool = False) -> None:
    """Send a duplicate of the file descriptor `number`.

    Raises:
        OSError: The other process is gone, or takes none now (BlockingIOError).
    """
    socket.send_fds(end, [SECURE if is_secure else PLAIN], [number])


def receive(end: socket.socket) -> tuple[list[int], bool]:
    """Return the file descriptor that was sent, and whether it `is_secure`; no descriptor when the other process is gone.

    Raises:
        BlockingIOError: There is none now.
    """
    mark, numbers, _, _ = socket.recv_fds(end, len(PLAIN), 1)
    for number in numbers:
        os.set_inheritable(number, False)  # noqa: FBT003 - it takes no name
    return numbers, mark == SECURE


async def handed_over(end: socket.socket) -> AsyncIterator[Handed]:
    """Yield the connections that come over `end`, which does not block."""
    loop, is_readable = asyncio.get_running_loop(), asyncio.Event()
    loop.add_reader(end, is_readable.set)
    try:
        while True:
            await is_readable.wait()
            is_readable.clear()
            for handed in _waiting(end):
                yield handed
    finally:
        loop.remove_reader(end)


def _waiting(end: socket.socket) -> list[Handed]:
    found: list[Handed] = []
    try:
        while (received := receive(end))[0]:
            numbers, is_secure = received
            found += [Handed(socket.socket(fileno=number), is_secure) for number in numbers]
    except OSError:  # there are no more, or the other process is gone
        pass
    return found
