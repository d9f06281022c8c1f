"""Vectors are made of texts as a model's files want it. Its weights are random: what it has to say is for `test_minilm.py`."""

from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

import msgspec
import numpy as np
import pytest

from engram.errors import ConfigError
from engram.inference.embedder import Matrix
from engram.inference.pretrained.architectures import ModelConfig
from engram.inference.pretrained.bert import BertEncoder
from engram.inference.pretrained.sentence_model import HASHED_NAME_PATTERN, MULTILINGUAL_NAME, SentenceModel
from engram.inference.pretrained.tensors import SafetensorsFile
from tests.inference.pretrained.tiny import CONFIG, PIECES, WIDTH, weights, write_model

FIRST, LAST = PIECES.index("[CLS]"), PIECES.index("[SEP]")
OF_FIRST = {"1_Pooling__config": {"pooling_mode": "cls"}}
PREFIXES = {"config_sentence_transformers": {"prompts": {"query": "query: ", "passage": "passage: "}}}

Make = Callable[..., SentenceModel]


@pytest.fixture
def make(tmp_path: Path) -> Make:
    return lambda **files: SentenceModel.load(write_model(tmp_path, **files))


def outputs(folder: Path, pieces: Sequence[str]) -> Matrix:
    """Return what the encoder says of these pieces and the marks around them."""
    bert = BertEncoder(SafetensorsFile(folder / "model.safetensors"), msgspec.convert(CONFIG, ModelConfig))
    (rows,) = bert.encode([[FIRST, *map(PIECES.index, pieces), LAST]])
    return rows


def normalized(vector: Matrix) -> Matrix:
    result: Matrix = vector / np.linalg.norm(vector)
    return result


def test_mean_pooling_averages_the_token_outputs(make: Make, tmp_path: Path) -> None:
    (vector,) = make().embed(["A boat"])

    np.testing.assert_allclose(vector, normalized(outputs(tmp_path, ["a", "boat"]).mean(axis=0)), atol=1e-5)


def test_weights_in_bfloat16_give_the_vectors_of_the_same_numbers_in_float32(tmp_path: Path) -> None:
    bits = {name: tensor.view(np.uint32) & np.uint32(0xFFFF_0000) for name, tensor in weights().items()}
    halves: dict[str, Any] = {name: (each >> 16).astype(np.uint16) for name, each in bits.items()}
    narrow = SentenceModel.load(write_model(tmp_path / "narrow", halves))
    wide = SentenceModel.load(
        write_model(tmp_path / "wide", {name: each.view(np.float32) for name, each in bits.items()})
    )

    np.testing.assert_allclose(narrow.embed(["A boat"]), wide.embed(["A boat"]), atol=1e-6)


def test_only_the_multilingual_model_strips_question_marks(make: Make) -> None:
    model = make()
    assert len(model.encode_query("A boat?").words) == len(model.encode_query("A boat").words) + 1

    model.name = MULTILINGUAL_NAME
    np.testing.assert_array_equal(model.encode_query("\u00bfA boat?").outputs, model.encode_query("A boat").outputs)


def test_cls_pooling_uses_the_first_token_and_ignores_word_weights(make: Make, tmp_path: Path) -> None:
    model = make(**OF_FIRST)

    (vector,) = model.embed(["a boat"])

    np.testing.assert_allclose(vector, normalized(outputs(tmp_path, ["a", "boat"])[0]), atol=1e-5)
    np.testing.assert_allclose(model.encode_query("a boat").weighted_pool({"boat": 3.0}), vector, atol=2e-3)


def test_messages_and_queries_have_their_prefixes(make: Make, tmp_path: Path) -> None:
    model = make(**PREFIXES)

    (message,) = model.embed(["boat"])
    query = model.encode_query("boat")

    of_message, of_query = (outputs(tmp_path, [before, ":", "boat"]) for before in ("passage", "query"))
    np.testing.assert_allclose(message, normalized(of_message.mean(axis=0)), atol=1e-5)
    assert query.words == ["", "", "", "boat", ""]
    np.testing.assert_allclose(query.weighted_pool({"boat": 2.0}), normalized(of_query[3]), atol=2e-3)
    np.testing.assert_allclose(query.weighted_pool({}), normalized(of_query.mean(axis=0)), atol=2e-3)
    assert not model.embed([" "]).any()


def test_text_is_truncated_to_the_model_limit(make: Make, tmp_path: Path) -> None:
    model = make()

    (vector,) = model.embed(["a " * 50])

    np.testing.assert_allclose(vector, normalized(outputs(tmp_path, ["a"] * 14).mean(axis=0)), atol=1e-5)
    assert len(model.encode_query("a " * 50).words) == 16
    assert model.chunk_bytes_max == 50


@pytest.mark.slow
def test_vector_does_not_depend_on_the_batch(make: Make) -> None:
    model = make()
    texts = [f"{'a ' * (number % 13)}boat {'xyz'[number % 3]}" for number in range(300)]  # more than one run

    together = model.embed([*texts, ""])

    np.testing.assert_allclose(together[:-1], np.concatenate([model.embed([text]) for text in texts]), atol=1e-5)
    assert not together[-1].any()
    assert model.embed([]).shape == (0, WIDTH)


def test_special_token_names_in_a_text_are_ordinary_text(make: Make) -> None:
    model = make()

    assert not np.allclose(model.embed(["a [PAD] b"]), model.embed(["a b"]), atol=1e-3)
    assert len(model.encode_query("[SEP]").words) > 3


def test_vector_model_name_depends_on_the_model_and_not_its_location(tmp_path: Path) -> None:
    def name(folder: str, **files: Any) -> str:
        return SentenceModel.load(write_model(tmp_path / folder, **files)).name

    usual = name("here")

    assert HASHED_NAME_PATTERN.fullmatch(usual)
    assert name("there", sentence_bert_config=None) == usual
    assert len({usual, name("a", tensors=weights(2)), name("b", **OF_FIRST), name("c", **PREFIXES)}) == 4


def test_a_cut_off_download_is_refused(tmp_path: Path) -> None:
    location = write_model(tmp_path)
    (tmp_path / "tokenizer.json").write_text('{"version": "1.0", ')

    with pytest.raises(ConfigError, match=r"cannot be used: .*tokenizer\.json"):
        SentenceModel.load(location)


def test_every_token_is_mapped_to_its_word(make: Make) -> None:
    tokens = make(sentence_bert_config=None).encode_query("What's O’Brien's house, Zoë?")  # noqa: RUF001 - typographic

    assert [word for index, word in enumerate(tokens.words) if word not in tokens.words[:index]] == [
        "",
        "what's",
        "o'brien's",
        "house",
        "zoë",
    ]
    assert len(tokens.words) == len(tokens.outputs)


def test_query_words_contribute_by_their_weights(make: Make) -> None:
    query = make().encode_query("lake or boat")
    lake, _, _, boat = query.outputs[1:5].astype(np.float32)

    np.testing.assert_allclose(query.weighted_pool({"lake": 2.0}), normalized(lake), atol=1e-5)
    np.testing.assert_allclose(query.weighted_pool({"lake": 2.0, "boat": 1.0}), normalized(2 * lake + boat), atol=1e-5)


@pytest.mark.parametrize(("text", "weighted_part"), [("O'Brien's boat", "obrien"), ("東京はどこ", "東京")])
def test_word_gets_the_weight_of_its_part(make: Make, text: str, weighted_part: str) -> None:
    query = make(sentence_bert_config=None).encode_query(text)

    assert not np.allclose(query.weighted_pool({weighted_part: 1.0}), query.weighted_pool({}), atol=1e-3)


def test_plain_word_does_not_get_the_weight_of_its_part(make: Make) -> None:
    query = make().encode_query("the party")

    np.testing.assert_array_equal(query.weighted_pool({"art": 1.0}), query.weighted_pool({}))


def test_a_query_whose_words_weigh_nothing_still_has_a_vector(make: Make) -> None:
    query = make().encode_query("who are you")

    assert np.linalg.norm(query.weighted_pool({})) == pytest.approx(1.0, abs=1e-5)
    np.testing.assert_array_equal(query.weighted_pool({}), query.weighted_pool({"who": 0.0}))
