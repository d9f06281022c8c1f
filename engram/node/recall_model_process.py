"""The separate process that downloads the recall models and embeds texts with them. It keeps no text, and ends when it is idle."""

import asyncio
import os
import socket
import time
from collections.abc import Sequence
from functools import cache, partial
from typing import Final

from engram.errors import ConfigError
from engram.events import RecallModelName
from engram.inference.pretrained.download import STOP_DOWNLOADS, count_downloaded_bytes
from engram.inference.pretrained.recall_model import RECALL_MODELS, embed_compactly, load_recall_model
from engram.processes.on_demand import READY
from engram.processes.rpc import open_channel
from engram.util import system
from engram.util.allocator import configure_malloc
from engram.workers.embedding.recall_rpc_methods import EMBED, PREPARE, EmbeddedBatch, ModelRequest, ModelStatus

NICENESS: Final = 10


async def serve(sockets: Sequence[socket.socket]) -> None:
    """Answer the process at the other end of the socket, one request at a time, until that process ends."""
    system.lower_priority(NICENESS)
    configure_malloc()
    os.environ.update(HF_HUB_DISABLE_PROGRESS_BARS="1", HF_HUB_VERBOSITY="critical")  # the node reports both
    get_model = cache(partial(load_recall_model, downloads=True))

    def load(model: RecallModelName) -> str:
        """Return why the model cannot be had; empty if it is loaded."""
        try:
            get_model(model)
        except ConfigError as error:
            return str(error).partition(". Where there is no network")[0]
        return ""

    loads: dict[RecallModelName, asyncio.Future[str]] = {}

    def prepare(request: ModelRequest) -> ModelStatus:
        model = request.model
        if model not in loads:
            loads[model] = asyncio.get_running_loop().run_in_executor(None, load, model)
        if not loads[model].done():
            return ModelStatus(is_done=False, downloaded_bytes=count_downloaded_bytes(RECALL_MODELS[model].hub_name))
        if error := loads[model].result():
            del loads[model]
        return ModelStatus(is_done=True, error=error)

    def embed(request: ModelRequest) -> EmbeddedBatch:
        began_s = time.perf_counter()
        began_processor_s = time.process_time()
        vectors = embed_compactly(get_model(request.model), request.texts)
        return EmbeddedBatch(vectors, time.perf_counter() - began_s, time.process_time() - began_processor_s)

    handlers = [READY.bind_handler(lambda: None), PREPARE.bind_handler(prepare), EMBED.bind_handler(embed)]
    try:
        async with open_channel(sockets[0], handlers) as channel:
            await channel.ended.wait()
    finally:
        STOP_DOWNLOADS.set()
