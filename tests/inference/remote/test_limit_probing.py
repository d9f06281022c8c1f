"""Servers that take less than others: every text gets its vector, and they are asked why they refuse once only."""

import random
from collections.abc import AsyncIterator

import numpy as np
import pytest

from engram.inference.embedder import PROBE_TEXT, EmbedderError
from engram.inference.remote.embedder import OpenAIEmbedder
from tests.fake_openai import FakeOpenAI, Limits, refuses, token_count, vector
from tests.workers.memory import Clock, Naps

CHINESE = "我的妹妹住在波尔图。她对坚果过敏。所以我们总是自己做饭。"
LOG_LINE = "GET /orders/4711 took 38 ms; "
ENGLISH = "My sister lives in Porto and is allergic to nuts. "


@pytest.fixture
async def server() -> AsyncIterator[FakeOpenAI]:
    async with FakeOpenAI() as running:
        yield running


@pytest.fixture
async def embedder(server: FakeOpenAI) -> AsyncIterator[OpenAIEmbedder]:
    instance = OpenAIEmbedder(
        model="fake-model", dimension=8, sends_dimension=True, base_url=server.url, api_key=None, clock=Clock(),
        rng=random.Random(1), sleep=Naps(),
    )  # fmt: skip
    yield instance
    await instance.close()


def chunks(sentence: str, count: int, *, size: int = 2000) -> list[str]:
    """Return different texts of about `size` bytes each."""
    return [f"{number}: " + sentence * (size // len(sentence.encode())) for number in range(count)]


async def test_unsupported_dimension_parameter_is_left_out(server: FakeOpenAI, embedder: OpenAIEmbedder) -> None:
    server.limits = Limits(takes_dimensions=False)

    await embedder.embed(["one"])
    request_count = len(server.requests)
    await embedder.embed(["two"])

    assert request_count <= 4
    assert len(server.requests) == request_count + 1
    assert "dimensions" not in server.requests[-1].body


async def test_wrong_dimension_error_states_both_numbers(server: FakeOpenAI, embedder: OpenAIEmbedder) -> None:
    server.limits = Limits(takes_dimensions=False)
    server.dimension = 9

    with pytest.raises(EmbedderError, match="9 numbers; the dimension is set to 8") as caught:
        await embedder.embed(["one"])

    assert caught.value.is_outage


@pytest.mark.slow
@pytest.mark.parametrize("texts_max", [100, 32, 25, 10, 1])
async def test_a_server_gets_as_many_texts_as_it_takes(
    texts_max: int, server: FakeOpenAI, embedder: OpenAIEmbedder
) -> None:
    server.limits = Limits(texts=texts_max)
    texts = [str(number) for number in range(128)]

    vectors = await embedder.embed(texts)
    probing_requests = len(server.requests)
    await embedder.embed(texts)

    expected = np.stack([vector(text, 8) for text in texts])
    np.testing.assert_allclose(vectors, expected / np.linalg.norm(expected, axis=1, keepdims=True), atol=1e-6)
    later_batch_sizes = [len(request.texts) for request in server.requests[probing_requests:]]
    assert max(later_batch_sizes) >= 0.6 * texts_max
    assert probing_requests <= len(later_batch_sizes) + 10


@pytest.mark.slow
@pytest.mark.parametrize(
    ("tokens_max", "sentence", "status"),
    [(512, CHINESE, 413), (512, LOG_LINE, 500), (256, ENGLISH, 400), (256, CHINESE, 422), (256, LOG_LINE, 400)],
)
async def test_a_text_that_is_too_long_for_the_model_is_embedded_in_pieces(
    tokens_max: int, sentence: str, status: int, server: FakeOpenAI, embedder: OpenAIEmbedder
) -> None:
    server.limits = Limits(tokens=tokens_max, status=status)
    texts = chunks(sentence, 40)

    vectors = await embedder.embed(texts)
    probing_requests = len(server.requests)
    await embedder.embed(texts)

    assert np.isfinite(vectors).all()
    np.testing.assert_allclose(np.linalg.norm(vectors, axis=1), 1.0, atol=1e-5)
    assert probing_requests <= 12
    assert len(server.requests) - probing_requests <= 2
    assert all(token_count(text) <= tokens_max for text in server.requests[-1].texts)


async def test_the_vector_of_a_text_in_pieces_is_their_mean(server: FakeOpenAI, embedder: OpenAIEmbedder) -> None:
    server.limits = Limits(tokens=512)
    (text,) = chunks(CHINESE, 1)

    (actual,) = await embedder.embed([text])

    halves = server.requests[-1].texts
    assert "".join(halves) == text
    rows = np.stack([vector(half, 8) / np.linalg.norm(vector(half, 8)) for half in halves])
    mean = np.average(rows, axis=0, weights=[len(half) for half in halves])
    np.testing.assert_allclose(actual, mean / np.linalg.norm(mean), atol=1e-5)


@pytest.mark.slow
async def test_several_limits_are_detected_together(server: FakeOpenAI, embedder: OpenAIEmbedder) -> None:
    server.limits = Limits(texts=10, tokens=512, takes_dimensions=False, status=400)
    texts = chunks(CHINESE, 48)

    vectors = await embedder.embed(texts)
    probing_requests = len(server.requests)
    await embedder.embed(texts)

    assert vectors.shape == (48, 8)
    assert len(server.requests) - probing_requests <= 15
    assert probing_requests <= 30


async def test_a_request_that_is_too_large_as_a_whole_is_made_smaller(
    server: FakeOpenAI, embedder: OpenAIEmbedder
) -> None:
    server.limits = Limits(request_bytes=70_000)
    texts = chunks(ENGLISH, 100)

    await embedder.embed(texts)
    probing_requests = len(server.requests)
    await embedder.embed(texts)

    assert probing_requests <= 12
    assert len(server.requests) - probing_requests <= 5


@pytest.mark.slow
async def test_mixed_texts_fit_the_detected_limits(server: FakeOpenAI, embedder: OpenAIEmbedder) -> None:
    server.limits = Limits(texts=10, tokens=256, status=500)
    mixed = [*chunks(ENGLISH, 8), *chunks(CHINESE, 8), *chunks(LOG_LINE, 8), *chunks("=-/.,;: ", 8), *chunks("é", 4)]

    for text in mixed:
        await embedder.embed([text])
    probing_requests = len(server.requests)
    vectors = await embedder.embed(mixed)

    assert vectors.shape == (len(mixed), 8)
    assert len(server.requests) - probing_requests <= 50


async def test_transient_failure_lowers_no_limit(server: FakeOpenAI, embedder: OpenAIEmbedder) -> None:
    server.faults.extend([refuses(500)] * 2)
    texts = chunks(ENGLISH, 3)

    await embedder.embed(texts)
    await embedder.embed(texts)

    assert server.requests[-1].texts == texts


async def test_a_long_query_costs_a_few_requests(server: FakeOpenAI, embedder: OpenAIEmbedder) -> None:
    server.limits = Limits(tokens=512)
    (query,) = chunks(ENGLISH, 1, size=8000)

    await embedder.embed([query])

    assert len(server.requests) <= 6


async def test_text_refused_for_its_content_lowers_no_limit(server: FakeOpenAI, embedder: OpenAIEmbedder) -> None:
    texts = chunks(ENGLISH, 100)
    server.poison = "57: "

    with pytest.raises(EmbedderError) as caught:
        await embedder.embed(texts)
    server.poison = None
    request_count = len(server.requests)
    await embedder.embed(texts)

    assert not caught.value.is_outage
    assert request_count <= 16
    assert len(server.requests) == request_count + 1


async def test_server_that_refuses_everything_gets_few_requests(server: FakeOpenAI, embedder: OpenAIEmbedder) -> None:
    server.poison, server.poison_status = "", 400

    with pytest.raises(EmbedderError) as caught:
        await embedder.embed(chunks(ENGLISH, 100))

    assert caught.value.is_outage
    assert [request.texts for request in server.requests[1:]] == [[PROBE_TEXT], [PROBE_TEXT]]
