"""Entry point of the child process for LanceDB, digests and verification; passes it the function that describes documents for search."""

import socket
from collections.abc import Sequence

from engram.projections.feeds import process
from engram.recall.documents.lance_fields import build_search_fields


async def serve(sockets: Sequence[socket.socket]) -> None:
    """Serve the node at the other end of the socket until that closes."""
    await process.serve(sockets, build_search_fields)
