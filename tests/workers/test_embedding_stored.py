"""Worker, store, search and context together: what is written is embedded afterwards, found, and shown."""

import random
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from engram.commands import delete_message
from engram.events import TENANT_DEFAULT, SessionRestriction
from engram.inference.remote.embedder import OpenAIEmbedder
from engram.observability.metrics import Metrics
from engram.projections.primary.rows import EmbeddingSpace
from engram.projections.primary.store import PrimaryStore
from engram.recall.context.packing.response import Context
from engram.recall.context.reader import ContextReader
from engram.recall.context.request import ContextRequest
from engram.recall.search.searcher import NO_DEPENDENCIES, Searcher
from engram.workers.embedding.reembedding import ReembedResult, reembed
from engram.workers.embedding.worker import EmbeddingWorker
from tests.fake_openai import FakeOpenAI
from tests.recall.rows import TOKENS
from tests.recall.stored import AT_MS, ImmediateRecorder
from tests.workers.memory import Clock, Notes

pytestmark = pytest.mark.slow

DIMENSION = 8


class Node:
    """The parts of a node that remember and recall."""

    def __init__(self, store: PrimaryStore, server: FakeOpenAI) -> None:
        self.store = store
        self.server = server
        self.log = ImmediateRecorder(store, TOKENS)
        self.clock = Clock()
        self.embedder = self.connect("fake-model")
        self.searcher = Searcher(
            store,
            self.embedder,
            dependencies=NO_DEPENDENCIES,
            cache_bytes_max=1 << 20,
            metrics=Metrics(version="0"),
            clock=self.clock,
        )
        self.worker = EmbeddingWorker(
            store,
            self.log,
            self.embedder,
            self.clock,
            random.Random(1),
            max_concurrency=2,
            claim_max=1000,
            metrics=Notes(),
        )
        self.contexts = ContextReader(store, self.searcher, TOKENS, short_term_count=2)

    def connect(self, model: str) -> OpenAIEmbedder:
        return OpenAIEmbedder(
            model=model,
            dimension=DIMENSION,
            sends_dimension=False,
            base_url=self.server.url,
            api_key=None,
            clock=self.clock,
            rng=random.Random(1),
            tries_max=1,
        )

    async def read(self, query: str, *, threshold: float | None = None) -> Context:
        return await self.contexts.read(
            ContextRequest(
                "s1",
                max_tokens=8000,
                similarity_threshold=threshold,
                long_term_top_k=3,
                query=query,
                now_ms=AT_MS,
                scope="session",
                format="text",
            ),
            "default",
            SessionRestriction(),
        )


@pytest.fixture
async def node(tmp_path: Path) -> AsyncIterator[Node]:
    async with FakeOpenAI(DIMENSION) as server:
        store = await PrimaryStore.open(tmp_path / "projections.db")
        instance = Node(store, server)
        yield instance
        instance.searcher.close()
        await instance.embedder.close()
        await store.close()


async def fill(node: Node) -> None:
    await node.log.pin("f1", "Lives in Oslo")
    for index in range(10):
        await node.log.add_message(f"m{index}", f"Saying number {index} is about the {index * 7}th house.")


@pytest.mark.slow
async def test_pending_messages_are_embedded_and_then_found(node: Node) -> None:
    await fill(node)
    before = await node.read("Saying number 3 is about the 21th house.")

    assert await node.worker.embed_pending()
    assert not await node.worker.embed_pending()

    after = await node.read("Saying number 3 is about the 21th house.", threshold=0.9)
    assert {item.similarity for item in before.sections[1].items} == {None}
    (memory,) = after.sections[1].items
    assert (memory.id, memory.index) == ("m3", 5)
    assert memory.similarity == pytest.approx(1.0, abs=0.02)
    assert after.tokens == TOKENS.count(after.context)
    assert after.index == node.store.applied_index


async def test_vectors_are_not_given_to_a_message_that_was_forgotten(node: Node) -> None:
    await fill(node)
    (waiting, *_) = await node.store.pending_embeddings(limit=1)
    await node.log.record(
        delete_message(tenant=TENANT_DEFAULT, session_id="s1", message_id=waiting.message_id, at_ms=AT_MS)
    )

    await node.worker.embed_pending()

    session = await node.store.session("s1", TENANT_DEFAULT)
    assert session is not None
    assert (session.pending_embeddings, session.message_count) == (0, 9)


async def test_a_refused_message_is_given_up_visibly(node: Node) -> None:
    node.server.poison = "number 4"
    await fill(node)

    await node.worker.embed_pending()

    session = await node.store.session("s1", TENANT_DEFAULT)
    assert session is not None
    assert (session.pending_embeddings, session.abandoned_embeddings) == (0, 1)


async def test_everything_can_be_embedded_again_by_another_model(node: Node) -> None:
    node.server.poison = "number 4"
    await fill(node)
    await node.worker.embed_pending()
    node.server.poison = None
    other = node.connect("other-model")

    done = await reembed(node.store, node.log, other, lambda _: None, clock=node.clock, metrics=Notes())

    assert done == ReembedResult(embedded=10, refused=0)
    assert (await node.store.count_by_space(after=0, limit=100)).messages == {
        EmbeddingSpace("other-model", other.dimension): 10
    }
    await other.close()
