"""What a frontend asks the main process for, over a socket as between the real processes."""

import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import numpy as np
import pytest

from engram.api.fair_queue import AT_WORK_MAX, FairQueue
from engram.inference.pretrained.sentence_model import QueryTokens
from engram.node.frontends.main_client import QueryVectorsStub, RerankerStub
from engram.node.frontends.main_handlers import MainHandlers
from engram.node.frontends.rpc_methods import VECTORS
from engram.processes.rpc import connected
from engram.projections.primary.rows import Space
from engram.recall.ranking.query_vectors import Pools
from engram.recorder import Recorder
from tests.api.node import Node, running_node
from tests.recall.test_rereading import Marking
from tests.recall.test_search import RemoteCompass

COMPASS = Space(RemoteCompass.model, RemoteCompass.dimension)


@pytest.fixture
async def core(tmp_path: Path) -> AsyncIterator[Node]:
    async with running_node(tmp_path) as node:
        yield node


@asynccontextmanager
async def front_of(core: Node) -> AsyncIterator[QueryVectorsStub]:
    """Yield what a frontend of this node gets the vectors of queries from."""
    services = core.services()
    assert isinstance(services.recorder, Recorder)
    ours, theirs = socket.socketpair()
    answering = MainHandlers(services, services.recorder, core.feed)
    async with connected(ours) as asking, connected(theirs, answering.answers()):
        yield QueryVectorsStub(asking)


async def test_a_front_has_the_vectors_of_the_core_which_remembers_them(core: Node) -> None:
    embedder = RemoteCompass()
    core.searcher.use([embedder])

    async with front_of(core) as vectors:
        early = await vectors.ask("to the east", "default")
        again = await vectors.ask("to the east", "default")
        made = vectors.of("to the east", again)({"east": 1.0})

    assert {space: vector.tolist() for space, vector in made.items()} == {COMPASS: [1.0, 0.0]}
    assert not early.degraded
    assert embedder.asked == ["to the east"]


async def test_an_embedder_that_is_away_is_told_to_the_front(core: Node) -> None:
    core.searcher.use([RemoteCompass(fails=True)])

    async with front_of(core) as vectors:
        asked = await vectors.ask("to the east", "default")

    assert asked == Pools({}, {}, degraded=True)


async def test_queries_of_fronts_wait_for_a_turn_of_their_tenant_and_go_without_vectors_if_none_comes(
    core: Node,
) -> None:
    embedder = RemoteCompass()
    core.searcher.use([embedder])
    core.turns = FairQueue(wait_s=0.05)
    for _ in range(AT_WORK_MAX):
        core.turns.short.take()

    async with front_of(core) as vectors:
        crowded = await vectors.ask("to the east", "default")
        core.turns.short.leave()
        free = await vectors.ask("to the east", "default")
        is_left = core.turns.short.take()

    assert (crowded.degraded, free.degraded) == (True, False)
    assert is_left
    assert embedder.asked == ["to the east"]


async def test_a_front_has_its_hits_read_by_the_core(core: Node) -> None:
    core.searcher.reranker = Marking("lake")

    async with front_of(core) as vectors:
        marks = await RerankerStub(vectors.channel).logits("boats", ["a lake", "tea"])

    assert marks == [8.0, -8.0]


def test_a_pretrained_models_reading_of_a_query_arrives_whole() -> None:
    read = QueryTokens(["", "the", "boat", ""], np.random.default_rng(1).normal(size=(4, 8)).astype(np.float16))

    told = VECTORS.told.decode(VECTORS.told.encode(Pools({}, {COMPASS: read}, degraded=False)))

    for weights in ({"boat": 2.0, "the": 0.1}, {}):
        np.testing.assert_array_equal(told.tokens[COMPASS].pooled(weights), read.pooled(weights))
