"""A cross-encoder as a node's reranker: in threads of its own, so that neither requests nor embedding wait for it."""

import asyncio
import os
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Final

from engram.errors import UnavailableError
from engram.inference.pretrained.cross_encoder import CrossEncoder

THREADS_MAX: Final = 2
"""A search is read by so many threads at once, if there are as many cores: it takes little more than half the time."""


SEARCHES_MAX: Final = 8
"""So many searches are read at a time. Further ones do without: each would only wait until its time is up."""


class PretrainedReranker:
    """Compares queries with texts."""

    def __init__(self, model: CrossEncoder) -> None:
        self._model = model
        self._count = min(THREADS_MAX, os.cpu_count() or 1)
        self._threads = ThreadPoolExecutor(self._count, "reranker")
        self._searches = 0

    async def logits(self, query: str, texts: Sequence[str]) -> Sequence[float]:
        """Return for each text how well it answers the query.

        Raises:
            UnavailableError: Too many searches are being read.
        """
        if self._searches >= SEARCHES_MAX:
            raise UnavailableError(f"the reranker reads {SEARCHES_MAX} searches at a time")
        self._searches += 1
        try:
            return await self._shared(query, texts)
        finally:
            self._searches -= 1

    async def _shared(self, query: str, texts: Sequence[str]) -> Sequence[float]:
        loop = asyncio.get_running_loop()
        shares = [texts[number :: self._count] for number in range(self._count)]
        found = await asyncio.gather(
            *(loop.run_in_executor(self._threads, self._model.logits, query, share) for share in shares if share)
        )
        marks = [0.0] * len(texts)
        for number, share in enumerate(found):
            marks[number :: self._count] = share
        return marks

    def close(self) -> None:
        """Let what runs end, and start nothing more. Does not wait."""
        self._threads.shutdown(wait=False, cancel_futures=True)
