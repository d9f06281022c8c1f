"""The vectors of a query: of each embedder in use, those of MiniLM by the weights of its words."""

import asyncio
import random
from collections.abc import AsyncIterator, Sequence

import numpy as np
import pytest

from engram.inference.builtin_embedder import BuiltinEmbedder
from engram.inference.embedder import PROBE_TEXT, Matrix
from engram.inference.pretrained.embedder import PretrainedEmbedder
from engram.inference.remote.embedder import OpenAIEmbedder
from engram.inference.remote.limit_probing import Vector
from engram.projections.primary.rows import EmbeddingSpace
from engram.recall.hits.search_types import SearchRequest
from engram.recall.ranking import query_vectors
from engram.recall.ranking.query_vectors import QueryEmbedder, embedder_space
from engram.recall.search.searcher import NO_DEPENDENCIES, Searcher
from tests.fake_openai import FakeOpenAI, Fault, hangs, refuses, resets
from tests.inference.pretrained.hub import minilm
from tests.recall.conversation import MemoryReads
from tests.recall.test_search import CompassEmbedder, RemoteCompassEmbedder, StageRecorder
from tests.workers.memory import Clock, Naps


class WideEmbedder(RemoteCompassEmbedder):
    model = "wide"
    dimension = 3

    async def embed(self, texts: Sequence[str]) -> Matrix:
        rows = await super().embed(texts)
        return np.hstack([rows, np.zeros((len(rows), 1), np.float32)])


@pytest.fixture
async def minilm_embedder() -> AsyncIterator[PretrainedEmbedder]:
    embedder = PretrainedEmbedder(await asyncio.to_thread(minilm))
    yield embedder
    await embedder.close()


async def test_every_embedder_in_use_gives_a_vector() -> None:
    queries = QueryEmbedder([CompassEmbedder(), WideEmbedder()])

    vectors = queries.build_vector_function("to the east", await queries.embed_remotely("to the east", "default"))(
        {"east": 1.0}
    )

    assert {space: vector.tolist() for space, vector in vectors.items()} == {
        EmbeddingSpace("compass", 2): [1.0, 0.0],
        EmbeddingSpace("wide", 3): [1.0, 0.0, 0.0],
    }


async def test_a_failing_embedder_degrades_the_result_but_keeps_the_others() -> None:
    queries = QueryEmbedder([CompassEmbedder(), WideEmbedder(fails=True)])

    embeddings = await queries.embed_remotely("to the east", "default")

    assert embeddings.degraded
    assert list(queries.build_vector_function("to the east", embeddings)({"east": 1.0})) == [
        EmbeddingSpace("compass", 2)
    ]


@pytest.fixture
async def server() -> AsyncIterator[FakeOpenAI]:
    async with FakeOpenAI() as running:
        yield running


@pytest.fixture
async def http_embedder(server: FakeOpenAI) -> AsyncIterator[OpenAIEmbedder]:
    embedder = OpenAIEmbedder(
        model="fake-model", dimension=8, sends_dimension=False, base_url=server.url, api_key=None, clock=Clock(),
        rng=random.Random(1), sleep=Naps(),
    )  # fmt: skip
    yield embedder
    await embedder.close()


@pytest.mark.parametrize("fault", [resets, refuses(503), refuses(401), refuses(429, "86400")])
async def test_an_unreachable_server_is_waited_for_once(
    fault: Fault, server: FakeOpenAI, http_embedder: OpenAIEmbedder
) -> None:
    server.always = fault
    queries = QueryEmbedder([http_embedder])

    first, request_count = await queries.embed_remotely("one", "default"), len(server.requests)
    second = await queries.embed_remotely("two", "default")

    assert first.degraded
    assert second.degraded
    assert request_count <= 2
    assert len(server.requests) == request_count
    assert queries.outage() is not None


@pytest.mark.slow
async def test_a_server_that_does_not_answer_is_waited_for_once(
    server: FakeOpenAI, http_embedder: OpenAIEmbedder, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(query_vectors, "QUERY_EMBEDDING_TIMEOUT_S", 0.2)
    await http_embedder.embed(["client and server have met"])
    server.always = hangs
    queries = QueryEmbedder([http_embedder])

    for query in ("one", "two", "three"):
        assert (await queries.embed_remotely(query, "default")).degraded

    assert server.texts[1:] == ["one"]
    assert str(queries.outage()) == "the embedder did not answer within 0.2 s"


@pytest.mark.slow
async def test_a_server_that_is_back_is_asked_again(server: FakeOpenAI, http_embedder: OpenAIEmbedder) -> None:
    server.always = resets
    queries = QueryEmbedder([http_embedder])
    rounds = 0

    async def sleep(seconds: float) -> None:
        nonlocal rounds
        rounds += 1
        if rounds == 2:
            assert queries.outage() is not None
            server.always = None
        if rounds == 4:
            raise asyncio.CancelledError

    with pytest.raises(asyncio.CancelledError):
        await queries.run_health_checks(sleep)

    assert queries.outage() is None
    assert (
        server.texts.count(PROBE_TEXT) == 5
    )  # two in each of two rounds without an answer, one with it, none after it
    assert not (await queries.embed_remotely("one", "default")).degraded


async def test_a_query_that_is_refused_is_no_outage(server: FakeOpenAI, http_embedder: OpenAIEmbedder) -> None:
    server.poison = "poison"
    queries = QueryEmbedder([http_embedder])

    refused, fine = await queries.embed_remotely("poison", "default"), await queries.embed_remotely("tea", "default")

    assert refused.degraded
    assert not fine.degraded


class SlowLoadingEmbedder(OpenAIEmbedder):
    """Has something to load, which takes more than no time."""

    def __init__(self) -> None:
        self.model, self.dimension = "compass", 2
        self.is_loaded = False

    async def check_reachable(self) -> None:
        """Find the server there."""

    async def load_client(self) -> None:
        await asyncio.sleep(0)
        self.is_loaded = True

    async def embed_with_deadline(self, text: str, deadline_s: float) -> Vector:
        assert self.is_loaded
        return np.array([1, 0], np.float32)


async def test_embedder_loading_does_not_count_against_the_query_timeout(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(query_vectors, "QUERY_EMBEDDING_TIMEOUT_S", 0)

    embeddings = await QueryEmbedder([SlowLoadingEmbedder()]).embed_remotely("to the east", "default")

    assert not embeddings.degraded


async def test_an_embedder_that_stays_in_use_keeps_its_cache() -> None:
    old, new = RemoteCompassEmbedder(), WideEmbedder()
    queries = QueryEmbedder([old])
    await queries.embed_remotely("east", "default")

    queries.set_embedders([new, old])
    await queries.embed_remotely("east", "default")
    queries.set_embedders([new])
    await queries.embed_remotely("east", "default")

    assert (old.embedded_texts, new.embedded_texts) == (["east"], ["east"])


async def test_a_new_embedder_of_the_same_name_has_an_empty_cache() -> None:
    queries = QueryEmbedder([RemoteCompassEmbedder()])
    await queries.embed_remotely("east", "default")
    other = RemoteCompassEmbedder()

    queries.set_embedders([other])
    await queries.embed_remotely("east", "default")

    assert other.embedded_texts == ["east"]


async def test_a_search_uses_both_embedders_and_is_degraded_when_one_fails() -> None:
    reads = MemoryReads()
    for number in range(6):
        reads.add_message(f"alpha{number}", numbers=[0, 1])
    reads.add_message("beta", numbers=[1, 0])
    reads.embed(2, [1, 0, 0], model="wide")
    away = WideEmbedder(fails=True)
    searcher = Searcher(
        reads, CompassEmbedder(), dependencies=NO_DEPENDENCIES, cache_bytes_max=1_000_000, metrics=StageRecorder()
    )
    searcher.set_embedders([WideEmbedder(), CompassEmbedder()])

    both = await searcher.search([reads.row()], SearchRequest("eastwards", top_k=2, now_ms=None))
    searcher.set_embedders([away, CompassEmbedder()])
    one = await searcher.search([reads.row()], SearchRequest("east side", top_k=1, now_ms=None))
    searcher.set_embedders([CompassEmbedder()], is_embedder_missing=True)
    lacking = await searcher.search([reads.row()], SearchRequest("east side", top_k=1, now_ms=None))
    searcher.close()

    assert {hit.message.text for hit in both.hits} == {"beta", "alpha2"}
    assert not both.degraded
    assert one.degraded
    assert lacking.degraded
    assert [hit.message.text for hit in one.hits] == ["beta"]


@pytest.mark.slow
async def test_minilm_reads_a_query_by_the_weights_of_its_words(minilm_embedder: PretrainedEmbedder) -> None:
    queries = QueryEmbedder([minilm_embedder])
    query = "Did the doctor take the train?"
    vectors = queries.build_vector_function(query, await queries.embed_remotely(query, "default"))
    space = embedder_space(minilm_embedder)
    doctor, train = await minilm_embedder.embed(["a physician", "a railway"])

    of_doctor, of_train = vectors({"doctor": 5.0})[space], vectors({"train": 5.0})[space]

    assert queries.has_remote_embedders
    assert float(of_doctor @ doctor) > float(of_train @ doctor)
    assert float(of_train @ train) > float(of_doctor @ train)


@pytest.mark.slow
async def test_a_searcher_finds_by_minilm_and_the_builtin_one_at_once(minilm_embedder: PretrainedEmbedder) -> None:
    builtin = await asyncio.to_thread(BuiltinEmbedder)
    sentences = ["The physician gave her medication", "We sailed across the lake", "Quarterly taxes are due in May"]
    reads = MemoryReads()
    rows = [builtin.embed(sentences[:2])[0], *(await minilm_embedder.embed(sentences[1:]))]
    for text in sentences:
        reads.add_message(text)
    reads.embed(0, rows[0].tolist(), model=builtin.model)
    for ordinal in (1, 2):
        reads.embed(ordinal, rows[ordinal].tolist(), model=minilm_embedder.model)
    searcher = Searcher(
        reads, builtin, dependencies=NO_DEPENDENCIES, cache_bytes_max=1_000_000, metrics=StageRecorder()
    )
    searcher.set_embedders([minilm_embedder, builtin])

    doctor = await searcher.search([reads.row()], SearchRequest("a doctor prescribing pills", top_k=1, now_ms=None))
    boat = await searcher.search([reads.row()], SearchRequest("boating", top_k=1, now_ms=None))
    searcher.close()

    assert [hit.message.text for hit in doctor.hits] == [sentences[0]]
    assert [hit.message.text for hit in boat.hits] == [sentences[1]]
    assert all(hit.similarity is not None for hit in (*doctor.hits, *boat.hits))
