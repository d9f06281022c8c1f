"""Lengths, pooling and prefixes are those that a model's files name; what is not known here is refused by file and field."""

from pathlib import Path
from typing import Any

import pytest

from engram.errors import ConfigError
from engram.inference.pretrained.model_settings import PoolingConfig, read_pooling_config
from engram.inference.pretrained.sentence_model import SentenceModel
from tests.inference.pretrained.tiny import CONFIG, MODULES, TOKENIZER, write_model

E5 = {"query_prefix": "query: ", "message_prefix": "passage: "}


def read(folder: Path, name: str = "mine", **files: Any) -> PoolingConfig:
    write_model(folder, **files)
    return read_pooling_config(folder, name, 512)


@pytest.mark.parametrize(
    ("files", "differs"),
    [
        ({}, {}),
        ({"tokenizer_config": {"model_max_length": 128}}, {}),
        ({"sentence_bert_config": {}, "tokenizer_config": {"model_max_length": 128}}, {"tokens_max": 128}),
        ({"sentence_bert_config": None, "tokenizer_config": {"model_max_length": int(1e30)}}, {"tokens_max": 512}),
        ({"sentence_bert_config": {}, "tokenizer_config": {"model_max_length": float("inf")}}, {"tokens_max": 512}),
        ({"modules": None, "1_Pooling__config": None}, {}),
        ({"modules": None, "1_Pooling__config": {"pooling_mode": "cls"}}, {"uses_cls_pooling": True}),
        (
            {"config_sentence_transformers": {"prompts": {"query": "query: ", "document": "", "passage": "passage: "}}},
            E5,
        ),
        ({"sentence_bert_config": None}, {"tokens_max": 512}),
        ({"sentence_bert_config": {"max_seq_length": 1024}}, {"tokens_max": 512}),
        (
            {"1_Pooling__config": {"pooling_mode_cls_token": True, "pooling_mode_mean_tokens": False}},
            {"uses_cls_pooling": True},
        ),
        (
            {"1_Pooling__config": {"embedding_dimension": 12, "pooling_mode": "cls", "include_prompt": True}},
            {"uses_cls_pooling": True},
        ),
        ({"1_Pooling__config": {"embedding_dimension": 12, "pooling_mode": "mean"}}, {}),
        ({"config_sentence_transformers": {"__version__": {"pytorch": "1"}}}, {}),
        ({"config_sentence_transformers": {"prompts": {"query": "query: ", "passage": "passage: "}}}, E5),
        (
            {"config_sentence_transformers": {"prompts": {"query": "Ask: ", "document": ""}}},
            {"query_prefix": "Ask: "},
        ),
    ],
)
def test_pooling_config_is_read_from_the_model_files(
    tmp_path: Path, files: dict[str, Any], differs: dict[str, Any]
) -> None:
    usual = PoolingConfig(tokens_max=16, uses_cls_pooling=False, query_prefix="", message_prefix="")

    assert read(tmp_path, **files) == usual._replace(**differs)


@pytest.mark.parametrize(
    ("name", "before"),
    [
        ("e5-small-v2", "passage: "),
        ("multilingual-e5-base", "passage: "),
        ("E5-large", "passage: "),
        ("me5-x", ""),
        ("multilingual-e5-large-instruct", ""),
    ],
)
def test_the_prefixes_of_e5_are_known_by_its_name(tmp_path: Path, name: str, before: str) -> None:
    assert read(tmp_path, name).message_prefix == before
    saved = {"prompts": {"query": "", "document": ""}}
    assert read(tmp_path, name, config_sentence_transformers=saved).message_prefix == before
    assert read(tmp_path, name, config_sentence_transformers={"prompts": {"query": "q "}}).message_prefix == ""


@pytest.mark.parametrize(
    ("files", "why"),
    [
        ({"config": None}, "has no config.json"),
        ({"tokenizer": None}, "tokenizer.json"),
        ({"1_Pooling__config": None}, "has no config.json"),
        (
            {"config": {**CONFIG, "model_type": "mpnet"}},
            "model_type 'mpnet'.* BERT, RoBERTa, XLM-RoBERTa and DistilBERT.* EMBEDDER=openai",
        ),
        ({"config": {**CONFIG, "hidden_act": "relu"}}, r"config\.json: .*hidden_act"),
        ({"config": {**CONFIG, "position_embedding_type": "relative_key"}}, r"config\.json: .*position_embedding_type"),
        ({"config": {"model_type": "bert"}}, r"config\.json: Object missing required field `hidden_act`"),
        (
            {"modules": [*MODULES, {"type": "x.Dense", "path": "3_Dense"}]},
            "modules.json names Transformer, .*Dense; it must",
        ),
        ({"modules": MODULES[:1]}, "modules.json names Transformer; it must name Transformer and Pooling"),
        ({"1_Pooling__config": {"pooling_mode_max_tokens": True}}, "specifies the pooling 'pooling_mode_max_tokens'"),
        ({"1_Pooling__config": {"pooling_mode": "lasttoken"}}, "specifies the pooling 'lasttoken'.* EMBEDDER=openai"),
        ({"1_Pooling__config": {"pooling_mode": "mean", "include_prompt": False}}, "with include_prompt"),
        ({"tokenizer": {}}, r"tokenizer\.json"),
        ({"tokenizer": {**TOKENIZER, "post_processor": None}}, r"tokenizer\.json puts 0 tokens around a text, not 2"),
    ],
)
def test_error_names_the_unsupported_setting(tmp_path: Path, files: dict[str, Any], why: str) -> None:
    location = write_model(tmp_path, **files)

    with pytest.raises(ConfigError, match=why):
        SentenceModel.load(location)


def test_a_folder_in_the_hubs_cache_has_the_name_of_its_model(tmp_path: Path) -> None:
    snapshot = write_model(tmp_path / "models--intfloat--e5-small-v2" / "snapshots" / "ffb93f3b")

    assert SentenceModel.load(snapshot).name == SentenceModel.load(write_model(tmp_path / "e5-small-v2")).name
