"""The entry point of the process for LanceDB, digests and verification, with what documents are found by."""

import socket
from collections.abc import Sequence

from engram.projections.feeds import process
from engram.recall.documents.lance_fields import describe


async def serve(sockets: Sequence[socket.socket]) -> None:
    """Work for the node at the other end of the socket until that ends."""
    await process.serve(sockets, describe)
