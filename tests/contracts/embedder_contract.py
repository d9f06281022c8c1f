"""Contract tests that every embedder must pass, wherever it runs."""

import asyncio
from collections.abc import Sequence

import numpy as np
import pytest

from engram.inference.embedder import Matrix, RemoteEmbedder
from engram.limits import TEXT_BYTES_MAX
from engram.projections.primary.rows import EmbeddingSpace
from engram.recall.ranking.query_vectors import Embedder, QueryEmbedder

TEXTS = [
    "We painted the lake at sunset",
    "lake",
    "Der Zug nach Hamburg war verspätet",
    "湖のほとりで絵を描いた",
    "שלום עולם",
    "😀😀",
    "line one\nline two\ttab",
    "a\x00b",
    "ﬁ Å e\u0301",
]


def lengths(vectors: Matrix) -> list[float]:
    return [float(length) for length in np.linalg.norm(vectors.astype(np.float64), axis=1)]


class EmbedderContract:
    """Subclasses provide the fixture `embedder`, and override `query_embedder` if queries use a synchronous embedder."""

    @pytest.fixture
    def query_embedder(self, embedder: RemoteEmbedder) -> Embedder:
        return embedder

    def test_model_name_and_dimension_fit_an_event(self, embedder: RemoteEmbedder) -> None:
        assert 0 < len(embedder.model) <= 200
        assert 0 < embedder.dimension <= 65_536
        assert embedder.chunk_bytes_max is None or embedder.chunk_bytes_max >= 100

    async def test_empty_input_gives_no_rows(self, embedder: RemoteEmbedder) -> None:
        assert (await embedder.embed([])).shape == (0, embedder.dimension)

    async def test_vectors_have_unit_length(self, embedder: RemoteEmbedder) -> None:
        vectors = await embedder.embed(TEXTS)

        assert vectors.shape == (len(TEXTS), embedder.dimension)
        assert vectors.dtype == np.float32
        assert lengths(vectors) == pytest.approx([1.0] * len(TEXTS), abs=1e-5)

    async def test_vector_does_not_depend_on_the_batch(self, embedder: RemoteEmbedder) -> None:
        together, backwards = await embedder.embed(TEXTS), await embedder.embed(TEXTS[::-1])
        alone = np.concatenate([await embedder.embed([text]) for text in TEXTS])

        np.testing.assert_allclose(together, alone, atol=1e-5)
        np.testing.assert_allclose(backwards[::-1], alone, atol=1e-5)

    async def test_texts_that_differ_have_rows_that_differ(self, embedder: RemoteEmbedder) -> None:
        first, second, third = await embedder.embed(TEXTS[:3])

        assert max(float(first @ second), float(first @ third), float(second @ third)) < 0.99

    async def test_calls_at_the_same_time_do_not_mix(self, embedder: RemoteEmbedder) -> None:
        parts: Sequence[Sequence[str]] = [TEXTS[start : start + 2] for start in range(len(TEXTS) - 1)]

        results = await asyncio.gather(*map(embedder.embed, parts))

        for part, rows in zip(parts, results, strict=True):
            np.testing.assert_allclose(rows, await embedder.embed(part), atol=1e-5)

    async def test_vectors_keep_unit_length_in_float16(self, embedder: RemoteEmbedder) -> None:
        halves = (await embedder.embed(TEXTS)).astype("<f2")

        assert np.isfinite(halves).all()
        assert lengths(halves.astype(np.float32)) == pytest.approx([1.0] * len(TEXTS), abs=0.01)

    async def test_the_longest_message_has_a_row(self, embedder: RemoteEmbedder) -> None:
        text = ("lake sunset " * (TEXT_BYTES_MAX // 12 + 1))[:TEXT_BYTES_MAX]

        assert lengths(await embedder.embed([text])) == pytest.approx([1.0], abs=1e-4)

    async def test_a_query_has_a_vector_of_the_same_space(
        self, embedder: RemoteEmbedder, query_embedder: Embedder
    ) -> None:
        query = "the lake at sunset"
        queries = QueryEmbedder([query_embedder])
        vectors = queries.build_vector_function(query, await queries.embed_remotely(query, "default"))
        space = EmbeddingSpace(embedder.model, embedder.dimension)
        first, second, plain = (vectors(weights)[space] for weights in ({"lake": 3.0, "sunset": 1.0},) * 2 + ({},))

        assert first.shape == plain.shape == (embedder.dimension,)
        assert lengths(np.stack([first, plain])) == pytest.approx([1.0, 1.0], abs=1e-4)
        np.testing.assert_array_equal(first, second)
        near, far = await embedder.embed([query, "quarterly tax report"])
        assert float(first @ near) > float(first @ far)
        assert float(plain @ near) > float(plain @ far)
