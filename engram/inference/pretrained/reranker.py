"""A cross-encoder as a node's reranker: in threads of its own, so that neither requests nor embedding wait for it."""

import asyncio
import os
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Final

from engram.errors import UnavailableError
from engram.inference.pretrained.cross_encoder import CrossEncoder

THREADS_MAX: Final = 2
"""Threads that share one search, if there are enough CPU cores: two take little more than half the time."""


SEARCHES_MAX: Final = 8
"""Limit on concurrent searches. Further ones are not reranked: they would only wait until their deadline."""


class PretrainedReranker:
    """Compares queries with texts."""

    def __init__(self, model: CrossEncoder) -> None:
        self._model = model
        self._thread_count = min(THREADS_MAX, os.process_cpu_count() or 1)
        self._executor = ThreadPoolExecutor(self._thread_count, "reranker")
        self._active_searches = 0

    async def logits(self, query: str, texts: Sequence[str]) -> Sequence[float]:
        """Return for each text how well it answers the query.

        Raises:
            UnavailableError: Too many searches are being read.
        """
        if self._active_searches >= SEARCHES_MAX:
            raise UnavailableError(f"the reranker is busy with {SEARCHES_MAX} searches")
        self._active_searches += 1
        try:
            return await self._score_in_parallel(query, texts)
        finally:
            self._active_searches -= 1

    async def _score_in_parallel(self, query: str, texts: Sequence[str]) -> Sequence[float]:
        loop = asyncio.get_running_loop()
        shards = [texts[index :: self._thread_count] for index in range(self._thread_count)]
        shard_logits = await asyncio.gather(
            *(loop.run_in_executor(self._executor, self._model.logits, query, shard) for shard in shards if shard)
        )
        logits = [0.0] * len(texts)
        for index, shard in enumerate(shard_logits):
            logits[index :: self._thread_count] = shard
        return logits

    def close(self) -> None:
        """Cancel queued work and let running work finish, without waiting for it."""
        self._executor.shutdown(wait=False, cancel_futures=True)
