"""A pretrained model as a node's embedder. It is too slow to run while a message is written, so it works as a remote one."""

import asyncio
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from engram.inference.embedder import Matrix
from engram.inference.pretrained.sentence_model import QueryTokens, SentenceModel


class PretrainedEmbedder:
    """A RemoteEmbedder that weighs each word of a query. Messages and queries have a thread each, so queries do not wait for messages."""

    def __init__(self, sentences: SentenceModel) -> None:
        self._sentences = sentences
        self._messages = ThreadPoolExecutor(1, "pretrained")
        self._queries = ThreadPoolExecutor(1, "pretrained-query")

    @property
    def model(self) -> str:
        return self._sentences.name

    @property
    def dimension(self) -> int:
        return self._sentences.dimension

    @property
    def chunk_bytes_max(self) -> int:
        return self._sentences.chunk_bytes_max

    async def embed(self, texts: Sequence[str]) -> Matrix:
        matrix: Matrix = await self._in(self._messages, self._sentences.embed, texts)
        return matrix

    async def read_query(self, query: str) -> QueryTokens:
        """Return the token embeddings of `query`, to be pooled by word weights later. Does not wait for messages."""
        tokens: QueryTokens = await self._in(self._queries, self._sentences.read, query)
        return tokens

    async def close(self) -> None:
        """Cancel queued work and let running work finish, without waiting for it."""
        for threads in (self._messages, self._queries):
            threads.shutdown(wait=False, cancel_futures=True)

    async def _in(self, threads: ThreadPoolExecutor, work: Callable[..., Any], given: object) -> Any:
        return await asyncio.get_running_loop().run_in_executor(threads, work, given)
