"""Tells the requests of a node's own machine from those of others. Without a key, a node serves only the former."""

from typing import Final

import msgspec
from aiohttp import web

from engram.api.auth.login import client_address
from engram.util.addresses import is_loopback

REMOTE_SENDER_HEADER: Final = "Engram-Remote-Sender"
"""Marks a request that a follower got from another machine: the leader gets it from itself. It takes rights away, so anyone may send it."""


class OwnMachine(msgspec.Struct, frozen=True, kw_only=True):
    """The senders that count as the node's own machine, besides loopback."""

    bound_addresses: frozenset[str] = frozenset()
    """The IP addresses that the node listens on. A node that listens on only one is reached from it, and never from loopback."""
    is_published_locally: bool = False
    """Whether it is a container whose port is published on its host's loopback. Requests then come from a gateway's address."""
    folder_key_digest: bytes | None = None
    """The SHA-256 of the key in the folder of a node that a program started. Senders then need it, too: they may be other accounts."""

    def has_sent(self, request: web.BaseRequest) -> bool:
        """Return whether a request came from this machine."""
        if REMOTE_SENDER_HEADER in request.headers:
            return False
        address = client_address(request)
        return self.is_published_locally or address in self.bound_addresses or is_loopback(address)


LOOPBACK_ONLY: Final = OwnMachine()
