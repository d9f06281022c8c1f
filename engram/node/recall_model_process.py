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
from engram.inference.pretrained.download import STOP_DOWNLOADS, NoRoomForModelError, count_downloaded_bytes
from engram.inference.pretrained.recall_model import (
    RECALL_MODELS,
    download_recall_model,
    embed_compactly,
    load_recall_model,
)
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
    get_model = cache(partial(load_recall_model, downloads=False))

    def load(model: RecallModelName, keep_free_bytes: int) -> ModelStatus:
        try:
            download_recall_model(model, keep_free_bytes)
            get_model(model)
        except ConfigError as error:
            reason = str(error).partition(". Where there is no network")[0]
            return ModelStatus(is_done=True, error=reason, lacks_room=isinstance(error, NoRoomForModelError))
        return ModelStatus(is_done=True)

    loads: dict[RecallModelName, asyncio.Future[ModelStatus]] = {}

    def prepare(request: ModelRequest) -> ModelStatus:
        model = request.model
        if model not in loads:
            coming_bytes = sum(_count_missing_bytes(other) for other, each in loads.items() if not each.done())
            keep_free_bytes = request.keep_free_bytes + coming_bytes
            loads[model] = asyncio.get_running_loop().run_in_executor(None, load, model, keep_free_bytes)
        if not loads[model].done():
            return ModelStatus(is_done=False, downloaded_bytes=count_downloaded_bytes(RECALL_MODELS[model].hub_name))
        if (status := loads[model].result()).error:
            del loads[model]
        return status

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


def _count_missing_bytes(model: RecallModelName) -> int:
    spec = RECALL_MODELS[model]
    return max(0, spec.download_mb * 10**6 - count_downloaded_bytes(spec.hub_name))
