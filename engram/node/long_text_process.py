"""The separate process that counts tokens of long texts and embeds them. It keeps none of the texts."""

import os
import random
import socket
from collections.abc import Sequence
from typing import Final

from engram import ingest
from engram.inference.builtin import BuiltinEmbedder
from engram.inference.tokens import TokenCounter
from engram.processes.on_demand import READY, OnDemandProcess
from engram.processes.rpc import connected
from engram.util.allocator import bound_memory
from engram.util.clock import Clock, SystemClock

TARGET: Final = "engram.node.long_text_process:serve"

NICENESS: Final = 5
"""Lower priority than requests, but high enough to make progress when other programs keep the machine busy."""


def aside(clock: Clock) -> OnDemandProcess:
    """Return the handle with which another process runs this one and sends texts to it."""
    return OnDemandProcess("long texts", TARGET, clock=clock, rng=random.SystemRandom())


async def serve(sockets: Sequence[socket.socket]) -> None:
    """Prepare texts for the process at the other end of the socket, one request at a time, until that process ends."""
    os.nice(NICENESS)
    bound_memory()
    [end] = sockets
    clock, tokens, embedder = SystemClock(), TokenCounter(), BuiltinEmbedder()

    def prepare(long: ingest.Long) -> ingest.Prepared:
        prepared = ingest.prepare_here(long, tokens, embedder, clock)
        tokens.forget()
        return prepared

    async with connected(end, [READY.by(lambda: None), ingest.PREPARE.by(prepare)]) as channel:
        await channel.ended.wait()
