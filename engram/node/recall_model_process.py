"""The separate process that downloads the recall model and embeds texts with it. It keeps none of them, and ends when it is idle."""

import asyncio
import os
import socket
import time
from collections.abc import Sequence
from functools import cache, partial
from typing import Final

from engram.errors import ConfigError
from engram.inference.pretrained.download import STOP_DOWNLOADS, count_downloaded_bytes
from engram.inference.pretrained.recall_model import embed_compactly, load_recall_model
from engram.inference.pretrained.sentence_model import MINILM
from engram.processes.on_demand import READY
from engram.processes.rpc import open_channel
from engram.util import system
from engram.util.allocator import configure_malloc
from engram.workers.embedding.recall_vectors import EMBED, PREPARE, EmbeddedBatch, ModelStatus

NICENESS: Final = 10


async def serve(sockets: Sequence[socket.socket]) -> None:
    """Answer the process at the other end of the socket, one request at a time, until that process ends."""
    system.lower_priority(NICENESS)
    configure_malloc()
    os.environ.update(HF_HUB_DISABLE_PROGRESS_BARS="1", HF_HUB_VERBOSITY="critical")  # the node reports both
    get_model = cache(partial(load_recall_model, downloads=True))

    def load() -> str:
        """Return why the model cannot be had; empty if it is loaded."""
        try:
            get_model()
        except ConfigError as error:
            return str(error).partition(". Where there is no network")[0]
        return ""

    start_loading = cache(lambda: asyncio.get_running_loop().run_in_executor(None, load))

    def prepare() -> ModelStatus:
        if not (loading := start_loading()).done():
            return ModelStatus(is_done=False, downloaded_bytes=count_downloaded_bytes(MINILM))
        if error := loading.result():
            start_loading.cache_clear()
        return ModelStatus(is_done=True, error=error)

    def embed(texts: list[str]) -> EmbeddedBatch:
        began_s = time.perf_counter()
        began_processor_s = time.process_time()
        vectors = embed_compactly(get_model(), texts)
        return EmbeddedBatch(vectors, time.perf_counter() - began_s, time.process_time() - began_processor_s)

    handlers = [READY.bind_handler(lambda: None), PREPARE.bind_handler(prepare), EMBED.bind_handler(embed)]
    try:
        async with open_channel(sockets[0], handlers) as channel:
            await channel.ended.wait()
    finally:
        STOP_DOWNLOADS.set()
