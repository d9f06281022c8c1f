"""A pretrained model as a node's embedder. It is too slow to run while a message is written, so it works as a remote one."""

import asyncio
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from engram.inference.embedder import Matrix
from engram.inference.pretrained.sentence_model import QueryTokens, SentenceModel


class PretrainedEmbedder:
    """A RemoteEmbedder that weighs each word of a query. Messages and queries have a thread each, so queries do not wait for messages."""

    def __init__(self, sentence_model: SentenceModel) -> None:
        self._sentence_model = sentence_model
        self.release_memory = sentence_model.release_memory
        self._message_executor = ThreadPoolExecutor(1, "pretrained")
        self._query_executor = ThreadPoolExecutor(1, "pretrained-query")

    @property
    def model(self) -> str:
        return self._sentence_model.name

    @property
    def dimension(self) -> int:
        return self._sentence_model.dimension

    @property
    def chunk_bytes_max(self) -> int:
        return self._sentence_model.chunk_bytes_max

    async def embed(self, texts: Sequence[str]) -> Matrix:
        matrix: Matrix = await self._run_in_executor(self._message_executor, self._sentence_model.embed, texts)
        return matrix

    async def encode_query(self, query: str) -> QueryTokens:
        """Return the token embeddings of `query`, to be pooled by word weights later. Does not wait for messages."""
        tokens: QueryTokens = await self._run_in_executor(
            self._query_executor, self._sentence_model.encode_query, query
        )
        return tokens

    async def close(self) -> None:
        """Cancel queued work and let running work finish, without waiting for it."""
        for executor in (self._message_executor, self._query_executor):
            executor.shutdown(wait=False, cancel_futures=True)

    async def _run_in_executor(
        self, executor: ThreadPoolExecutor, function: Callable[..., Any], argument: object
    ) -> Any:
        return await asyncio.get_running_loop().run_in_executor(executor, function, argument)
