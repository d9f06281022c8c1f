"""A cross-encoder reads query and text together. The tiny one has random weights; the real one's marks are those of its model card."""

import asyncio
import threading
from pathlib import Path
from types import SimpleNamespace

import numpy as np
import pytest

from engram.errors import ConfigError, UnavailableError
from engram.inference.pretrained.cross_encoder import MINILM, QUERY_TOKENS_MAX, CrossEncoder
from engram.inference.pretrained.reranker import SEARCHES_MAX, PretrainedReranker
from tests.inference.pretrained.hub import require_model
from tests.inference.pretrained.tiny import CONFIG, WIDTH, Weights, weights, write_model


def with_head(inner: str = "bert.pooler.dense", outer: str = "classifier", labels: int = 1) -> Weights:
    """Return the tiny encoder's tensors, and those of the two layers after it."""
    random = np.random.default_rng(2)
    shapes = {f"{inner}.weight": (WIDTH, WIDTH), f"{inner}.bias": (WIDTH,)}
    shapes |= {f"{outer}.weight": (labels, WIDTH), f"{outer}.bias": (labels,)}
    return weights() | {name: random.normal(size=shape).astype(np.float32) for name, shape in shapes.items()}


def test_logits_do_not_depend_on_the_batch(tmp_path: Path) -> None:
    model = CrossEncoder.load(write_model(tmp_path, with_head(), modules=None))

    alone = [model.logits("lake", [text])[0] for text in ("boat", "a query", "")]

    assert len(set(alone)) == 3
    np.testing.assert_allclose(model.logits("lake", ["boat", "a query", ""]), alone, atol=1e-4)
    assert model.logits("lake", []) == []
    assert model.logits("boat", ["lake"]) != model.logits("lake", ["boat"])


def test_a_long_query_leaves_room_for_the_text(tmp_path: Path) -> None:
    config = dict(CONFIG) | {"max_position_embeddings": 100}
    tensors = with_head()
    positions = np.random.default_rng(3).normal(size=(100, WIDTH)).astype(np.float32)
    model = CrossEncoder.load(
        write_model(tmp_path, tensors | {"embeddings.position_embeddings.weight": positions}, config=config)
    )
    query = "lake " * QUERY_TOKENS_MAX

    assert model.logits(query, ["boat"]) == model.logits(query + "query", ["boat"])
    assert model.logits(query, ["boat"]) != model.logits(query, ["query"])


@pytest.mark.parametrize(
    ("inner", "outer"), [("classifier.dense", "classifier.out_proj"), ("pre_classifier", "classifier")]
)
def test_classifier_layers_are_found_under_other_names(tmp_path: Path, inner: str, outer: str) -> None:
    model = CrossEncoder.load(write_model(tmp_path, with_head(inner, outer)))

    assert len(model.logits("lake", ["boat", "query"])) == 2


def test_model_that_is_not_a_cross_encoder_is_refused(tmp_path: Path) -> None:
    with pytest.raises(
        ConfigError, match=r"model\.safetensors is no cross-encoder: it has no layers like bert\.pooler\.dense"
    ):
        CrossEncoder.load(write_model(tmp_path))
    with pytest.raises(
        ConfigError, match=r"classifier\.weight in .* is F32 \[3, 12\]; it must be F32 or F16 or BF16 \[1, 12\]"
    ):
        CrossEncoder.load(write_model(tmp_path, with_head(labels=3)))


@pytest.mark.slow
def test_logits_match_the_model_card() -> None:
    require_model(MINILM)
    texts = [
        "Berlin had a population of 3,520,031 registered inhabitants in an area of 891.82 square kilometers.",
        "Berlin is well known for its museums.",
    ]

    marks = CrossEncoder.load(MINILM).logits("How many people live in Berlin?", texts)

    np.testing.assert_allclose(marks, [8.607, -4.320], atol=0.01)


async def test_reranker_threads_share_the_texts_and_keep_their_order(tmp_path: Path) -> None:
    model = await asyncio.to_thread(lambda: CrossEncoder.load(write_model(tmp_path, with_head())))
    reranker = PretrainedReranker(model)
    texts = ["boat", "a query", "lake", "", "passage"]

    marks = await reranker.logits("lake", texts)

    np.testing.assert_allclose(marks, model.logits("lake", texts), atol=1e-4)
    assert await reranker.logits("lake", []) == []
    reranker.close()


async def test_reranker_refuses_searches_over_its_limit_at_once(tmp_path: Path) -> None:
    model = await asyncio.to_thread(lambda: CrossEncoder.load(write_model(tmp_path, with_head())))
    may_finish = threading.Event()  # a search that ended early would make room for another
    reranker = PretrainedReranker(SimpleNamespace(logits=lambda *pair: may_finish.wait() and model.logits(*pair)))

    searches = asyncio.gather(
        *(reranker.logits("lake", ["boat"]) for _ in range(SEARCHES_MAX + 2)), return_exceptions=True
    )
    asyncio.get_running_loop().call_soon(may_finish.set)
    outcomes = await searches

    assert sum(isinstance(each, UnavailableError) for each in outcomes) == 2
    assert await reranker.logits("lake", ["boat"]) == outcomes[0]
    reranker.close()
