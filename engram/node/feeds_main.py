"""Entry point of the child process for LanceDB, digests and verification; passes it the function that embeds lines."""

import socket
from collections.abc import Sequence

from engram.inference.builtin_embedder import map_token_matrix, use_token_matrix
from engram.projections.feeds import process
from engram.recall.lines.lance_rows import LINE_EMBEDDER


async def serve(sockets: Sequence[socket.socket]) -> None:
    """Serve the node at the other end of the socket until that closes."""
    use_token_matrix(map_token_matrix().numbers)  # it embeds too little to be worth a copy in float32
    await process.serve(sockets, LINE_EMBEDDER)
