"""The vectors of a query: of each embedder in use, those of MiniLM by the weights of its words."""

import asyncio
import random
from collections.abc import AsyncIterator, Sequence

import numpy as np
import pytest

from engram.inference.builtin import BuiltinEmbedder
from engram.inference.embedder import PROBE, Matrix
from engram.inference.pretrained.embedder import PretrainedEmbedder
from engram.inference.remote.embedder import OpenAIEmbedder
from engram.inference.remote.limit_probing import Vector
from engram.projections.primary.rows import Space
from engram.recall.ranking import query_vectors
from engram.recall.ranking.query_vectors import QueryVectors, space_of
from engram.recall.search import Searcher
from engram.recall.search_types import SearchRequest
from tests.fake_openai import FakeOpenAI, Fault, hangs, refuses, resets
from tests.inference.pretrained.hub import minilm
from tests.recall.conversation import MemoryReads
from tests.recall.test_search import Compass, RemoteCompass, Stages
from tests.workers.memory import Clock, Naps


class Wide(RemoteCompass):
    model = "wide"
    dimension = 3

    async def embed(self, texts: Sequence[str]) -> Matrix:
        rows = await super().embed(texts)
        return np.hstack([rows, np.zeros((len(rows), 1), np.float32)])


@pytest.fixture
async def minilm_embedder() -> AsyncIterator[PretrainedEmbedder]:
    made = PretrainedEmbedder(await asyncio.to_thread(minilm))
    yield made
    await made.close()


async def test_every_embedder_in_use_gives_a_vector() -> None:
    queries = QueryVectors([Compass(), Wide()])

    vectors = queries.of("to the east", await queries.ask("to the east", "default"))({"east": 1.0})

    assert {space: vector.tolist() for space, vector in vectors.items()} == {
        Space("compass", 2): [1.0, 0.0],
        Space("wide", 3): [1.0, 0.0, 0.0],
    }


async def test_one_that_fails_leaves_the_others_and_is_told() -> None:
    queries = QueryVectors([Compass(), Wide(fails=True)])

    asked = await queries.ask("to the east", "default")

    assert asked.degraded
    assert list(queries.of("to the east", asked)({"east": 1.0})) == [Space("compass", 2)]


@pytest.fixture
async def server() -> AsyncIterator[FakeOpenAI]:
    async with FakeOpenAI() as running:
        yield running


@pytest.fixture
async def distant(server: FakeOpenAI) -> AsyncIterator[OpenAIEmbedder]:
    made = OpenAIEmbedder(
        model="fake-model", dimension=8, sends_dimension=False, base_url=server.url, api_key=None, clock=Clock(),
        rng=random.Random(1), sleep=Naps(),
    )  # fmt: skip
    yield made
    await made.close()


@pytest.mark.parametrize("fault", [resets, refuses(503), refuses(401), refuses(429, "86400")])
async def test_a_server_that_is_away_is_waited_for_once(
    fault: Fault, server: FakeOpenAI, distant: OpenAIEmbedder
) -> None:
    server.always = fault
    queries = QueryVectors([distant])

    first, asked = await queries.ask("one", "default"), len(server.requests)
    second = await queries.ask("two", "default")

    assert first.degraded
    assert second.degraded
    assert asked <= 2
    assert len(server.requests) == asked
    assert queries.outage() is not None


async def test_a_server_that_does_not_answer_is_waited_for_once(
    server: FakeOpenAI, distant: OpenAIEmbedder, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(query_vectors, "QUERY_EMBEDDING_S", 0.2)
    await distant.embed(["client and server have met"])
    server.always = hangs
    queries = QueryVectors([distant])

    for query in ("one", "two", "three"):
        assert (await queries.ask(query, "default")).degraded

    assert server.texts[1:] == ["one"]
    assert str(queries.outage()) == "the embedder did not answer within 0.2 s"


async def test_a_server_that_is_back_is_asked_again(server: FakeOpenAI, distant: OpenAIEmbedder) -> None:
    server.always = resets
    queries = QueryVectors([distant])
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
        await queries.watch(sleep)

    assert queries.outage() is None
    assert server.texts.count(PROBE) == 5  # two in each of two rounds without an answer, one with it, none after it
    assert not (await queries.ask("one", "default")).degraded


async def test_a_query_that_is_refused_is_no_outage(server: FakeOpenAI, distant: OpenAIEmbedder) -> None:
    server.poison = "poison"
    queries = QueryVectors([distant])

    refused, fine = await queries.ask("poison", "default"), await queries.ask("tea", "default")

    assert refused.degraded
    assert not fine.degraded


class Unprepared(OpenAIEmbedder):
    """Has something to load, which takes more than no time."""

    def __init__(self) -> None:
        self.model, self.dimension = "compass", 2
        self.is_loaded = False

    async def look(self) -> None:
        """Find the server there."""

    async def prepare(self) -> None:
        await asyncio.sleep(0)
        self.is_loaded = True

    async def embed_soon(self, text: str, deadline_s: float) -> Vector:
        assert self.is_loaded
        return np.array([1, 0], np.float32)


async def test_what_an_embedder_has_to_load_takes_no_time_from_a_query(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(query_vectors, "QUERY_EMBEDDING_S", 0)

    asked = await QueryVectors([Unprepared()]).ask("to the east", "default")

    assert not asked.degraded


async def test_who_stays_in_use_remembers_what_it_was_asked() -> None:
    old, new = RemoteCompass(), Wide()
    queries = QueryVectors([old])
    await queries.ask("east", "default")

    queries.use([new, old])
    await queries.ask("east", "default")
    queries.use([new])
    await queries.ask("east", "default")

    assert (old.asked, new.asked) == (["east"], ["east"])


async def test_a_new_one_of_the_same_name_is_asked_anew() -> None:
    queries = QueryVectors([RemoteCompass()])
    await queries.ask("east", "default")
    other = RemoteCompass()

    queries.use([other])
    await queries.ask("east", "default")

    assert other.asked == ["east"]


async def test_a_searcher_finds_what_either_embedder_has_read_and_says_when_one_is_away() -> None:
    reads = MemoryReads()
    for number in range(6):
        reads.say(f"alpha{number}", numbers=[0, 1])
    reads.say("beta", numbers=[1, 0])
    reads.embed(2, [1, 0, 0], model="wide")
    away = Wide(fails=True)
    searcher = Searcher(reads, Compass(), cache_bytes_max=1_000_000, metrics=Stages())
    searcher.use([Wide(), Compass()])

    both = await searcher.search([reads.row()], SearchRequest("eastwards", top_k=2, now_ms=None))
    searcher.use([away, Compass()])
    one = await searcher.search([reads.row()], SearchRequest("east side", top_k=1, now_ms=None))
    searcher.use([Compass()], lacks=True)
    lacking = await searcher.search([reads.row()], SearchRequest("east side", top_k=1, now_ms=None))
    searcher.close()

    assert {hit.message.text for hit in both.hits} == {"beta", "alpha2"}
    assert not both.degraded
    assert one.degraded
    assert lacking.degraded
    assert [hit.message.text for hit in one.hits] == ["beta"]


@pytest.mark.thorough
async def test_minilm_reads_a_query_by_the_weights_of_its_words(minilm_embedder: PretrainedEmbedder) -> None:
    queries = QueryVectors([minilm_embedder])
    query = "Did the doctor take the train?"
    vectors = queries.of(query, await queries.ask(query, "default"))
    space = space_of(minilm_embedder)
    doctor, train = await minilm_embedder.embed(["a physician", "a railway"])

    of_doctor, of_train = vectors({"doctor": 5.0})[space], vectors({"train": 5.0})[space]

    assert queries.has_to_wait
    assert float(of_doctor @ doctor) > float(of_train @ doctor)
    assert float(of_train @ train) > float(of_doctor @ train)


@pytest.mark.thorough
async def test_a_searcher_finds_by_minilm_and_the_builtin_one_at_once(minilm_embedder: PretrainedEmbedder) -> None:
    builtin = await asyncio.to_thread(BuiltinEmbedder)
    said = ["The physician gave her medication", "We sailed across the lake", "Quarterly taxes are due in May"]
    reads = MemoryReads()
    rows = [builtin.embed(said[:2])[0], *(await minilm_embedder.embed(said[1:]))]
    for text in said:
        reads.say(text)
    reads.embed(0, rows[0].tolist(), model=builtin.model)
    for ordinal in (1, 2):
        reads.embed(ordinal, rows[ordinal].tolist(), model=minilm_embedder.model)
    searcher = Searcher(reads, builtin, cache_bytes_max=1_000_000, metrics=Stages())
    searcher.use([minilm_embedder, builtin])

    doctor = await searcher.search([reads.row()], SearchRequest("a doctor prescribing pills", top_k=1, now_ms=None))
    boat = await searcher.search([reads.row()], SearchRequest("boating", top_k=1, now_ms=None))
    searcher.close()

    assert [hit.message.text for hit in doctor.hits] == [said[0]]
    assert [hit.message.text for hit in boat.hits] == [said[1]]
    assert all(hit.similarity is not None for hit in (*doctor.hits, *boat.hits))
