"""The embedders of `recall_quality` give what a node would store and ask with; wrong options are said in a line."""

import asyncio
from argparse import ArgumentParser
from collections.abc import Sequence
from pathlib import Path

import numpy as np
import pytest
from aiohttp.test_utils import TestServer

from benchmarks.recall import embedders, search_quality
from benchmarks.recall.embedders import AnyEmbedder, MiniLmEmbedder, QueryEmbedder, RemoteEmbedder
from engram.inference.builtin_embedder import BuiltinEmbedder
from engram.inference.pretrained.sentence_model import CHUNK_BYTES_MAX, MINILM
from tests.inference.pretrained.hub import require_model
from tools.local_embed_server import EmbeddingServer

pytestmark = pytest.mark.slow

TEXTS = ["My sister plays the viola.", " ", "The train was late. " * 50]


@pytest.fixture(scope="module")
def builtin() -> BuiltinEmbedder:
    return BuiltinEmbedder()


def chosen(*arguments: str) -> AnyEmbedder:
    parser = ArgumentParser()
    embedders.add_embedder_options(parser)
    return embedders.create_embedder(parser.parse_args(arguments))


def vectors(embedder: AnyEmbedder, texts: Sequence[str]) -> np.ndarray:
    return np.stack([np.frombuffer(row.vector, "<f2") for row in embedders.build_vector_rows(embedder, texts)])


def test_the_built_in_embedder_gives_each_message_one_vector_and_a_blank_one_none() -> None:
    embedder = chosen()

    rows = embedders.build_vector_rows(embedder, TEXTS)

    assert [(row.ordinal, row.start, row.end) for row in rows] == [(0, 0, 26), (2, 0, 1000)]
    assert isinstance(embedder, BuiltinEmbedder)
    assert np.array_equal(vectors(embedder, TEXTS), embedder.embed([TEXTS[0], TEXTS[2]]).astype("<f2"))


@pytest.mark.slow
def test_minilm_gets_long_messages_in_the_chunks_of_a_node_and_reads_a_query_with_its_weights() -> None:
    require_model(MINILM)
    embedder = chosen("--embedder", "minilm")

    rows = embedders.build_vector_rows(embedder, TEXTS)

    assert isinstance(embedder, MiniLmEmbedder)
    assert [row.ordinal for row in rows] == [0, 2, 2]
    assert all(row.end - row.start <= CHUNK_BYTES_MAX for row in rows)
    viola, train = (embedders.make_query_pooler(embedder, "viola train")({word: 1.0}) for word in ("viola", "train"))
    assert viola @ vectors(embedder, TEXTS[:1])[0] > train @ vectors(embedder, TEXTS[:1])[0]


async def test_a_servers_vectors_are_the_models_and_those_of_a_query_do_not_depend_on_weights(
    builtin: BuiltinEmbedder,
) -> None:
    texts = [TEXTS[0], "The train was late."]
    async with TestServer(
        EmbeddingServer(builtin, name="b", dimension=256, normalizes=False).build_application()
    ) as server:
        address = f"http://127.0.0.1:{server.port}"

        def embed_all() -> tuple[np.ndarray, np.ndarray]:
            embedder = chosen("--embedder", address, "--embedding-dimension", "256")
            assert isinstance(embedder, RemoteEmbedder)
            try:
                return vectors(embedder, texts), embedders.make_query_pooler(embedder, texts[1])({"train": 9.0})
            finally:
                embedder.close()

        stored, query = await asyncio.to_thread(embed_all)

    assert np.allclose(stored, builtin.embed(texts), atol=1e-3)
    assert np.allclose(query, builtin.embed(texts)[1], atol=1e-6)


def test_only_whole_query_embedders_are_query_embedders(builtin: BuiltinEmbedder) -> None:
    assert not isinstance(builtin, QueryEmbedder)
    assert (embedders.make_query_pooler(builtin, "any")({"tea": 1.0}) == builtin.embed_query({"tea": 1.0})).all()


@pytest.mark.parametrize(
    ("arguments", "expected_error"),
    [
        (["--embedder", "mine"], "it must be builtin, minilm, multilingual or an address"),
        (["--embedder", "http://127.0.0.1:9/v1"], "needs --embedding-dimension"),
    ],
    ids=["name", "width"],
)
def test_invalid_embedder_options_are_reported_in_one_line(
    arguments: list[str], expected_error: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert search_quality.main([*arguments, "--data", str(tmp_path)]) == 2
    assert expected_error in capsys.readouterr().err
