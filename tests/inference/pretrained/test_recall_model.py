"""The multilingual recall model in little memory. These tests need it from the hub."""

import re
from pathlib import Path

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from engram.inference.pretrained.loader import PretrainedModel
from engram.inference.pretrained.sentence_model import MULTILINGUAL
from engram.inference.unigram_tokenizer import UnigramTokenizer
from tests.inference.pretrained.hub import require_model

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]

PIECES = [
    *" \n.-0<>\0\u2581\u200b\u0301\ufb01\U00012345",
    "<s>",
    "<unk>",
    "<mask>",
    "ben",
    "odig",
    "ß",
    "过敏",
    "мама",
    "😀",
]


@pytest.fixture(scope="module")
def model() -> PretrainedModel:
    require_model(MULTILINGUAL)
    return PretrainedModel.load(MULTILINGUAL)


@pytest.fixture(scope="module")
def tokenizer(model: PretrainedModel) -> UnigramTokenizer:
    return UnigramTokenizer((model.folder / "tokenizer.json").read_bytes())


@settings(max_examples=300)
@given(st.text() | st.lists(st.sampled_from(PIECES)).map("".join))
@example("Ek benodig antwoorde. Donaudampfschifffahrt, 我对花生过敏。")
def test_the_tokens_are_those_of_the_library(model: PretrainedModel, tokenizer: UnigramTokenizer, text: str) -> None:
    assert tokenizer.encode(text) == model.encode(text)


@pytest.mark.linux("it reads /proc")
def test_the_table_of_the_vocabulary_stays_on_disk(model: PretrainedModel) -> None:
    def read_mapped_kb() -> int:
        return int(re.search(r"RssFile:\s*(\d+)", Path("/proc/self/status").read_text())[1])

    model.bert.encode([[0, 2]])
    before_kb = read_mapped_kb()

    model.bert.encode([list(range(0, 250_000, 500))])

    assert read_mapped_kb() - before_kb < 8_000
