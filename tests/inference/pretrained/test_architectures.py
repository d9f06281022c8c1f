"""Each kind of model gives the same outputs from the same numbers, however its file names them."""

import json
from pathlib import Path
from typing import Any

import numpy as np
import pytest

from engram.errors import ConfigError
from engram.inference.pretrained.architectures import read_model_config
from engram.inference.pretrained.bert import BertEncoder
from engram.inference.pretrained.tensors import SafetensorsFile
from tests.inference.pretrained.tiny import CONFIG, POSITIONS, WIDTH, Weights, weights, write_tensors

DISTILBERT = {
    "attention.self.query": "attention.q_lin",
    "attention.self.key": "attention.k_lin",
    "attention.self.value": "attention.v_lin",
    "attention.output.dense": "attention.out_lin",
    "attention.output.LayerNorm": "sa_layer_norm",
    "intermediate.dense": "ffn.lin1",
    "output.dense": "ffn.lin2",
    "output.LayerNorm": "output_layer_norm",
    "encoder.layer": "transformer.layer",
}
DISTILBERT_CONFIG = {
    "hidden_size": "dim",
    "intermediate_size": "hidden_dim",
    "num_hidden_layers": "n_layers",
    "num_attention_heads": "n_heads",
    "hidden_act": "activation",
}
TEXTS = [[2, 7, 8, 3], [2, *range(9, 25), 3]]


def encoder(folder: Path, tensors: Weights, config: dict[str, Any]) -> BertEncoder:
    folder.mkdir()
    write_tensors(folder / "model.safetensors", tensors)
    (folder / "config.json").write_text(json.dumps(config))
    return BertEncoder(SafetensorsFile(folder / "model.safetensors"), read_model_config(folder / "config.json"))


def assert_same_outputs(first: BertEncoder, second: BertEncoder) -> None:
    for one, other in zip(first.encode(TEXTS), second.encode(TEXTS), strict=True):
        np.testing.assert_allclose(one, other, atol=1e-5)


def test_distilbert_matches_bert_with_other_names_and_no_token_types(tmp_path: Path) -> None:
    tensors = weights()
    tensors["embeddings.token_type_embeddings.weight"] = np.zeros((2, WIDTH), np.float32)
    renamed = {}
    for name, tensor in tensors.items():
        for ours, theirs in DISTILBERT.items():
            name = name.replace(ours, theirs)  # noqa: PLW2901
        renamed[f"distilbert.{name}"] = tensor
    del renamed["distilbert.embeddings.token_type_embeddings.weight"]
    config = {DISTILBERT_CONFIG.get(name, name): value for name, value in CONFIG.items()}
    del config["type_vocab_size"], config["layer_norm_eps"]

    model = encoder(tmp_path / "distilbert", renamed, config | {"model_type": "distilbert"})

    assert_same_outputs(model, encoder(tmp_path / "bert", tensors, dict(CONFIG)))


@pytest.mark.parametrize("kind", ["roberta", "xlm-roberta"])
def test_roberta_keeps_two_positions_for_padding(tmp_path: Path, kind: str) -> None:
    tensors, name = weights(), "embeddings.position_embeddings.weight"
    padded = {f"roberta.{each}": tensor for each, tensor in tensors.items()}
    padded[f"roberta.{name}"] = np.concatenate([np.full((2, WIDTH), 9, np.float32), tensors[name]])
    config = dict(CONFIG) | {"model_type": kind, "max_position_embeddings": POSITIONS + 2}

    model = encoder(tmp_path / "roberta", padded, config)

    assert read_model_config(tmp_path / "roberta" / "config.json").tokens_max == POSITIONS
    assert_same_outputs(model, encoder(tmp_path / "bert", tensors, dict(CONFIG)))


@pytest.mark.parametrize(
    ("changed", "message"),
    [
        ({"model_type": "gpt2"}, "has the model_type 'gpt2'"),
        ({"hidden_act": "relu"}, r"'relu' - at `\$.hidden_act`"),
        ({"position_embedding_type": "relative_key"}, r"relative_key"),
    ],
)
def test_unsupported_model_config_is_refused(tmp_path: Path, changed: dict[str, Any], message: str) -> None:
    with pytest.raises(ConfigError, match=rf"cannot be used: .*config\.json.*{message}"):
        encoder(tmp_path / "other", weights(), dict(CONFIG) | changed)


def test_first_token_outputs_match_the_full_encoding(tmp_path: Path) -> None:
    bert = encoder(tmp_path / "bert", weights(), dict(CONFIG))

    np.testing.assert_allclose(bert.encode_first_tokens(TEXTS), [rows[0] for rows in bert.encode(TEXTS)], atol=1e-5)


def test_second_text_gets_the_second_token_type(tmp_path: Path) -> None:
    tensors = weights()
    name = "embeddings.token_type_embeddings.weight"
    swapped = tensors | {name: tensors[name][::-1].copy()}
    bert, other = (encoder(tmp_path / each, t, dict(CONFIG)) for each, t in (("one", tensors), ("two", swapped)))

    np.testing.assert_allclose(bert.encode_first_tokens(TEXTS, [0, 0]), other.encode_first_tokens(TEXTS), atol=1e-5)
    assert np.abs(bert.encode_first_tokens(TEXTS, [2, 2]) - bert.encode_first_tokens(TEXTS)).max() > 0.01
