"""Vectors are made of texts as a model's files want it. Its weights are random: what it has to say is for `test_minilm.py`."""

from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

import msgspec
import numpy as np
import pytest

from engram.errors import ConfigError
from engram.inference.embedder import Matrix
from engram.inference.pretrained.architectures import Shape
from engram.inference.pretrained.bert import Bert
from engram.inference.pretrained.sentence_model import MULTILINGUAL_NAME, NAME, SentenceModel
from engram.inference.pretrained.tensors import Tensors
from tests.inference.pretrained.tiny import CONFIG, PIECES, WIDTH, weights, write_model

FIRST, LAST = PIECES.index("[CLS]"), PIECES.index("[SEP]")
OF_FIRST = {"1_Pooling__config": {"pooling_mode": "cls"}}
PREFIXES = {"config_sentence_transformers": {"prompts": {"query": "query: ", "passage": "passage: "}}}

Make = Callable[..., SentenceModel]


@pytest.fixture
def make(tmp_path: Path) -> Make:
    return lambda **files: SentenceModel.loaded(write_model(tmp_path, **files))


def outputs(folder: Path, pieces: Sequence[str]) -> Matrix:
    """Return what the encoder says of these pieces and the marks around them."""
    bert = Bert(Tensors(folder / "model.safetensors"), msgspec.convert(CONFIG, Shape))
    (rows,) = bert.read([[FIRST, *map(PIECES.index, pieces), LAST]])
    return rows


def normalized(vector: Matrix) -> Matrix:
    result: Matrix = vector / np.linalg.norm(vector)
    return result


def test_a_text_is_described_by_the_mean_of_its_tokens(make: Make, tmp_path: Path) -> None:
    (vector,) = make().embed(["A boat"])

    np.testing.assert_allclose(vector, normalized(outputs(tmp_path, ["a", "boat"]).mean(axis=0)), atol=1e-5)


def test_weights_in_bfloat16_give_the_vectors_of_the_same_numbers_in_float32(tmp_path: Path) -> None:
    bits = {name: tensor.view(np.uint32) & np.uint32(0xFFFF_0000) for name, tensor in weights().items()}
    halves: dict[str, Any] = {name: (each >> 16).astype(np.uint16) for name, each in bits.items()}
    narrow = SentenceModel.loaded(write_model(tmp_path / "narrow", halves))
    wide = SentenceModel.loaded(
        write_model(tmp_path / "wide", {name: each.view(np.float32) for name, each in bits.items()})
    )

    np.testing.assert_allclose(narrow.embed(["A boat"]), wide.embed(["A boat"]), atol=1e-6)


def test_only_the_multilingual_model_reads_a_question_without_its_marks(make: Make) -> None:
    model = make()
    assert len(model.read("A boat?").words) == len(model.read("A boat").words) + 1

    model.name = MULTILINGUAL_NAME
    np.testing.assert_array_equal(model.read("\u00bfA boat?").outputs, model.read("A boat").outputs)


def test_or_by_its_first_token_and_so_is_a_query_whatever_its_words_weigh(make: Make, tmp_path: Path) -> None:
    model = make(**OF_FIRST)

    (vector,) = model.embed(["a boat"])

    np.testing.assert_allclose(vector, normalized(outputs(tmp_path, ["a", "boat"])[0]), atol=1e-5)
    np.testing.assert_allclose(model.read("a boat").pooled({"boat": 3.0}), vector, atol=2e-3)


def test_messages_and_queries_have_their_prefixes(make: Make, tmp_path: Path) -> None:
    model = make(**PREFIXES)

    (message,) = model.embed(["boat"])
    query = model.read("boat")

    of_message, of_query = (outputs(tmp_path, [before, ":", "boat"]) for before in ("passage", "query"))
    np.testing.assert_allclose(message, normalized(of_message.mean(axis=0)), atol=1e-5)
    assert query.words == ["", "", "", "boat", ""]
    np.testing.assert_allclose(query.pooled({"boat": 2.0}), normalized(of_query[3]), atol=2e-3)
    np.testing.assert_allclose(query.pooled({}), normalized(of_query.mean(axis=0)), atol=2e-3)
    assert not model.embed([" "]).any()


def test_no_more_is_read_than_the_model_takes(make: Make, tmp_path: Path) -> None:
    model = make()

    (vector,) = model.embed(["a " * 50])

    np.testing.assert_allclose(vector, normalized(outputs(tmp_path, ["a"] * 14).mean(axis=0)), atol=1e-5)
    assert len(model.read("a " * 50).words) == 16
    assert model.chunk_bytes_max == 50


def test_a_text_has_the_same_vector_in_any_company(make: Make) -> None:
    model = make()
    texts = [f"{'a ' * (number % 13)}boat {'xyz'[number % 3]}" for number in range(300)]  # more than one run

    together = model.embed([*texts, ""])

    np.testing.assert_allclose(together[:-1], np.concatenate([model.embed([text]) for text in texts]), atol=1e-5)
    assert not together[-1].any()
    assert model.embed([]).shape == (0, WIDTH)


def test_a_text_cannot_name_a_token_of_the_model(make: Make) -> None:
    model = make()

    assert not np.allclose(model.embed(["a [PAD] b"]), model.embed(["a b"]), atol=1e-3)
    assert len(model.read("[SEP]").words) > 3


def test_vectors_are_called_after_what_makes_them_and_not_after_its_place(tmp_path: Path) -> None:
    def name(folder: str, **files: Any) -> str:
        return SentenceModel.loaded(write_model(tmp_path / folder, **files)).name

    usual = name("here")

    assert NAME.fullmatch(usual)
    assert name("there", sentence_bert_config=None) == usual
    assert len({usual, name("a", tensors=weights(2)), name("b", **OF_FIRST), name("c", **PREFIXES)}) == 4


def test_a_cut_off_download_is_refused(tmp_path: Path) -> None:
    place = write_model(tmp_path)
    (tmp_path / "tokenizer.json").write_text('{"version": "1.0", ')

    with pytest.raises(ConfigError, match=r"cannot be used: .*tokenizer\.json"):
        SentenceModel.loaded(place)


def test_every_token_knows_its_word(make: Make) -> None:
    tokens = make(sentence_bert_config=None).read("What's O’Brien's house, Zoë?")  # noqa: RUF001 - typographic

    assert [word for place, word in enumerate(tokens.words) if word not in tokens.words[:place]] == [
        "",
        "what's",
        "o'brien's",
        "house",
        "zoë",
    ]
    assert len(tokens.words) == len(tokens.outputs)


def test_a_word_counts_as_much_as_it_weighs(make: Make) -> None:
    query = make().read("lake or boat")
    lake, _, _, boat = query.outputs[1:5].astype(np.float32)

    np.testing.assert_allclose(query.pooled({"lake": 2.0}), normalized(lake), atol=1e-5)
    np.testing.assert_allclose(query.pooled({"lake": 2.0, "boat": 1.0}), normalized(2 * lake + boat), atol=1e-5)


@pytest.mark.parametrize(("text", "known"), [("O'Brien's boat", "obrien"), ("東京はどこ", "東京")])
def test_a_word_is_known_by_a_part_of_it_too(make: Make, text: str, known: str) -> None:
    query = make(sentence_bert_config=None).read(text)

    assert not np.allclose(query.pooled({known: 1.0}), query.pooled({}), atol=1e-3)


def test_a_word_of_letters_is_not_known_by_a_part_of_it(make: Make) -> None:
    query = make().read("the party")

    np.testing.assert_array_equal(query.pooled({"art": 1.0}), query.pooled({}))


def test_a_query_whose_words_weigh_nothing_still_has_a_vector(make: Make) -> None:
    query = make().read("who are you")

    assert np.linalg.norm(query.pooled({})) == pytest.approx(1.0, abs=1e-5)
    np.testing.assert_array_equal(query.pooled({}), query.pooled({"who": 0.0}))
