"""All embedders keep the contract: the built-in one, MiniLM where the hub can be reached, and a server's."""

import asyncio
import random
from collections.abc import AsyncIterator

import pytest

from engram.inference.builtin_embedder import BuiltinEmbedder
from engram.inference.embedder import RemoteEmbedder
from engram.inference.pretrained.embedder import PretrainedEmbedder
from engram.inference.remote.embedder import OpenAIEmbedder
from engram.recall.ranking.query_vectors import Embedder
from engram.workers.embedding.reembedding import ThreadedEmbedder
from tests.contracts.embedder_contract import EmbedderContract
from tests.fake_openai import FakeOpenAI
from tests.inference.pretrained.hub import minilm
from tests.workers.memory import Clock


class TestBuiltin(EmbedderContract):
    @pytest.fixture
    async def local(self) -> BuiltinEmbedder:
        return await asyncio.to_thread(BuiltinEmbedder)

    @pytest.fixture
    def embedder(self, local: BuiltinEmbedder) -> RemoteEmbedder:
        return ThreadedEmbedder(local)

    @pytest.fixture
    def query_embedder(self, local: BuiltinEmbedder) -> Embedder:
        return local


@pytest.mark.slow
class TestMiniLm(EmbedderContract):
    @pytest.fixture
    async def embedder(self) -> AsyncIterator[RemoteEmbedder]:
        embedder = PretrainedEmbedder(await asyncio.to_thread(minilm))
        yield embedder
        await embedder.close()


class TestServer(EmbedderContract):
    @pytest.fixture
    async def embedder(self) -> AsyncIterator[RemoteEmbedder]:
        async with FakeOpenAI(64) as server:
            embedder = OpenAIEmbedder(
                model="fake-model", dimension=64, sends_dimension=True, base_url=server.url, api_key=None,
                clock=Clock(), rng=random.Random(1), tries_max=1,
            )  # fmt: skip
            yield embedder
            await embedder.close()
