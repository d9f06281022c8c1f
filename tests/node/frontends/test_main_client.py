"""What a frontend asks the main process for, over a socket as between the real processes."""

import asyncio
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import aiohttp
import numpy as np
import pytest

from engram.api.app import build_application
from engram.api.fair_queue import ACTIVE_REQUESTS_MAX, FairQueue
from engram.api.server import HttpServer
from engram.inference.pretrained.sentence_model import QueryTokens
from engram.node.frontends.main_client import FrontendReads, QueryVectorsStub, RerankerStub
from engram.node.frontends.main_handlers import MainHandlers
from engram.node.frontends.rpc_methods import EMBED_QUERY
from engram.node.frontends.shared_state import SharedState
from engram.processes.rpc import open_channel
from engram.projections.primary.db_file import open_reader
from engram.projections.primary.rows import EmbeddingSpace
from engram.recall.ranking.query_vectors import RemoteEmbeddings
from engram.writes.recorder import Recorder
from tests.api.node import Node, running_node
from tests.recall.test_rereading import KeywordReranker
from tests.recall.test_search import RemoteCompassEmbedder

COMPASS = EmbeddingSpace(RemoteCompassEmbedder.model, RemoteCompassEmbedder.dimension)


@pytest.fixture
async def main_node(tmp_path: Path) -> AsyncIterator[Node]:
    async with running_node(tmp_path) as node:
        yield node


@asynccontextmanager
async def query_vectors_stub(main_node: Node) -> AsyncIterator[QueryVectorsStub]:
    """Yield what a frontend of this node gets the vectors of queries from."""
    services = main_node.services()
    assert isinstance(services.recorder, Recorder)
    ours, theirs = socket.socketpair()
    handlers = MainHandlers(services, services.recorder, main_node.feed, None)
    async with open_channel(ours) as channel, open_channel(theirs, handlers.rpc_handlers()):
        yield QueryVectorsStub(channel)


async def test_frontend_gets_query_vectors_that_the_main_process_caches(main_node: Node) -> None:
    embedder = RemoteCompassEmbedder()
    main_node.searcher.set_embedders([embedder])

    async with query_vectors_stub(main_node) as vectors:
        early = await vectors.embed_remotely("to the east", "default")
        cached = await vectors.embed_remotely("to the east", "default")
        vectors_by_space = vectors.build_vector_function("to the east", cached)({"east": 1.0})

    assert {space: vector.tolist() for space, vector in vectors_by_space.items()} == {COMPASS: [1.0, 0.0]}
    assert not early.degraded
    assert embedder.embedded_texts == ["to the east"]


async def test_embedder_outage_is_reported_to_the_frontend(main_node: Node) -> None:
    main_node.searcher.set_embedders([RemoteCompassEmbedder(fails=True)])

    async with query_vectors_stub(main_node) as vectors:
        pools = await vectors.embed_remotely("to the east", "default")

    assert pools == RemoteEmbeddings({}, {}, degraded=True)


@pytest.mark.slow
async def test_frontend_queries_wait_in_the_fair_queue_and_degrade_on_timeout(
    main_node: Node,
) -> None:
    embedder = RemoteCompassEmbedder()
    main_node.searcher.set_embedders([embedder])
    main_node.turns = FairQueue(wait_s=0.05)
    for _ in range(ACTIVE_REQUESTS_MAX):
        main_node.turns.short_slots.try_acquire()

    async with query_vectors_stub(main_node) as vectors:
        crowded = await vectors.embed_remotely("to the east", "default")
        main_node.turns.short_slots.release()
        free = await vectors.embed_remotely("to the east", "default")
        is_left = main_node.turns.short_slots.try_acquire()

    assert (crowded.degraded, free.degraded) == (True, False)
    assert is_left
    assert embedder.embedded_texts == ["to the east"]


async def test_main_process_reranks_for_a_frontend(tmp_path: Path) -> None:
    async with running_node(tmp_path, reranker=KeywordReranker("lake")) as node, query_vectors_stub(node) as vectors:
        marks = await RerankerStub(vectors.channel).logits("boats", ["a lake", "tea"])

    assert marks == [8.0, -8.0]


def test_query_token_embeddings_survive_serialization() -> None:
    read = QueryTokens(["", "the", "boat", ""], np.random.default_rng(1).normal(size=(4, 8)).astype(np.float16))

    decoded = EMBED_QUERY.response_codec.decode(
        EMBED_QUERY.response_codec.encode(RemoteEmbeddings({}, {COMPASS: read}, degraded=False))
    )

    for weights in ({"boat": 2.0, "the": 0.1}, {}):
        np.testing.assert_array_equal(decoded.tokens[COMPASS].weighted_pool(weights), read.weighted_pool(weights))


@pytest.mark.linux("frontends run only there")
async def test_a_deletion_keeps_what_a_frontend_derived_from_other_sessions(main_node: Node) -> None:
    derived: list[str] = []

    def derive(messages) -> list[str]:
        derived.extend(message.text for message in messages)
        return ["outline"]

    server = HttpServer(build_application(main_node.services()), host="127.0.0.1", port=0, stop_s=1)
    await server.start()
    async with aiohttp.ClientSession(server.url, raise_for_status=True) as http:
        for name in ("shrunk", "other"):
            await http.post(f"/sessions/{name}/messages", json={"role": "user", "content": name})
    await server.stop()
    await main_node.store.commit_open_batch()
    reader = await open_reader(main_node.store.path)
    reads = FrontendReads(reader, await asyncio.to_thread(SharedState.create))
    sessions = await reads.owner_sessions("default")

    for _ in range(2):
        for session in sessions:
            await reads.derive_from_messages(session, range(1), derive)
        await reads.drop_caches([sessions[0].session_key])

    await reader.close()
    assert derived == ["shrunk", "other", "shrunk"]
