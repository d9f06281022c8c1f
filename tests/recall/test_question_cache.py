"""A question is read once, and gives the very vector that its message gets otherwise. These tests need the hub."""

import asyncio

import pytest

from engram.events import RECALL_VECTOR_BYTES
from engram.inference.pretrained.recall_model import RECALL_MODELS, load_recall_model
from engram.observability.metrics import Metrics
from engram.recall.models import question_cache
from engram.recall.models.question_cache import QuestionCache, build_question_key
from engram.recall.models.recall_model import RecallModel
from engram.recall.ranking import query_vectors
from tests.deadlines import DEADLINE_S
from tests.inference.pretrained.hub import require_model

pytestmark = pytest.mark.slow

STATEMENT = "I can\u2019t find my 2nd-best kettle (the blue one)."
QUESTION = f"{STATEMENT}\nWhere did I put it?"
KEY = build_question_key("minilm", "a", QUESTION)


@pytest.fixture(autouse=True)
def _wait_patiently(monkeypatch) -> None:
    monkeypatch.setattr(query_vectors, "QUERY_EMBEDDING_TIMEOUT_S", DEADLINE_S)
    monkeypatch.setattr(question_cache, "CLAIM_S", DEADLINE_S)


async def load_model(name="minilm") -> tuple[RecallModel, QuestionCache]:
    await asyncio.to_thread(require_model, RECALL_MODELS[name].hub_name)
    await asyncio.to_thread(load_recall_model, name, downloads=True)
    cache = QuestionCache()
    model = RecallModel(name, None, cache, Metrics(version="test"))
    await model.load()
    return model, cache


def count_passes(model: RecallModel) -> float:
    return model.passes.collect()[0].samples[0].value


@pytest.mark.parametrize(("name", "shared_count"), [("minilm", 3), ("multilingual", 2)])
async def test_a_query_gives_the_exact_vector_of_its_message_or_none(name, shared_count) -> None:
    model, cache = await load_model(name)
    texts = ["", STATEMENT, QUESTION, 7 * QUESTION]
    expected = await model.embed_messages(texts)

    for text in texts:
        await model.embed_query(text, "a")

    vectors = [await cache.find_vector(build_question_key(name, "a", text)) for text in texts]
    assert list(filter(None, vectors)) == expected[:shared_count]
    assert vectors[0] == bytes(RECALL_VECTOR_BYTES)


async def test_prompts_and_the_worker_that_come_at_once_share_a_pass_within_their_tenant() -> None:
    model, cache = await load_model()

    first, second, _, vector = await asyncio.gather(
        model.embed_query(QUESTION, "a"),
        model.embed_query(QUESTION, "a"),
        model.read_ahead(QUESTION, "a"),
        cache.find_vector(KEY),
    )

    assert (count_passes(model), first.degraded, second.degraded) == (1, False, False)
    assert any(vector)
    await model.embed_query(QUESTION, "b")
    assert count_passes(model) == 2


async def test_the_worker_spends_no_pass_on_a_query_that_is_cut() -> None:
    model, _ = await load_model()

    await model.read_ahead(7 * QUESTION, "a")

    assert count_passes(model) == 0


async def test_a_question_that_is_being_read_during_a_deletion_is_not_kept() -> None:
    model, cache = await load_model()
    asyncio.get_running_loop().call_soon(cache.clear)

    embeddings = await model.embed_query(QUESTION, "a")

    assert not embeddings.degraded
    assert await cache.find_vector(KEY) is (await cache.claim(KEY)).tokens is None


async def test_the_claim_of_a_frontend_that_has_ended_lapses(monkeypatch) -> None:
    model, cache = await load_model()
    monkeypatch.setattr(question_cache, "CLAIM_S", 0)
    await cache.claim(KEY)

    await model.embed_query(QUESTION, "a")

    assert any(await cache.find_vector(KEY))
