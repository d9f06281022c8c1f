"""The models of BERT's family differ in the names of their parts, and in where positions begin; the computation is the same."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final, Literal, NamedTuple

import msgspec

from engram.inference.pretrained.model_files import read_json, unsupported_model_error

ModelType = Literal["bert", "roberta", "xlm-roberta", "distilbert"]

ARCHITECTURES: Final = "BERT, RoBERTa, XLM-RoBERTa and DistilBERT"
"""The supported architectures, for error messages."""


class ModelConfig(msgspec.Struct, frozen=True, kw_only=True):
    """Fields of a model's `config.json`. A model of another kind has other values, or lacks some."""

    model_type: ModelType
    hidden_act: Literal["gelu"]
    position_embedding_type: Literal["absolute"] = "absolute"
    hidden_size: int
    intermediate_size: int
    num_hidden_layers: int
    num_attention_heads: int
    max_position_embeddings: int
    vocab_size: int
    type_vocab_size: int = 0
    """Number of token types (segments); 0: the model has no token type embeddings."""
    layer_norm_eps: float = 1e-12

    @property
    def tokens_max(self) -> int:
        """Tokens that a text may have."""
        return self.max_position_embeddings - TENSOR_NAMES[self.model_type].first_position


class TensorNames(NamedTuple):
    """What the parts of a model are called in its file."""

    model: str
    """Prefix of all other names in a model that was fine-tuned for a task."""
    layers: str
    queries: str
    keys: str
    values: str
    attended: str
    attended_norm: str
    inner: str
    output: str
    output_norm: str
    first_position: int = 0
    """Row of the first token's position; those before it are for padding."""
    separator_count: int = 1
    """Tokens between two texts that are read together."""


_BERT: Final = TensorNames(
    model="bert",
    layers="encoder.layer",
    queries="attention.self.query",
    keys="attention.self.key",
    values="attention.self.value",
    attended="attention.output.dense",
    attended_norm="attention.output.LayerNorm",
    inner="intermediate.dense",
    output="output.dense",
    output_norm="output.LayerNorm",
)
_ROBERTA: Final = _BERT._replace(model="roberta", first_position=2, separator_count=2)

TENSOR_NAMES: Final[Mapping[ModelType, TensorNames]] = {
    "bert": _BERT,
    "roberta": _ROBERTA,
    "xlm-roberta": _ROBERTA,
    "distilbert": TensorNames(
        model="distilbert", layers="transformer.layer", queries="attention.q_lin", keys="attention.k_lin", values="attention.v_lin", attended="attention.out_lin",
        attended_norm="sa_layer_norm", inner="ffn.lin1", output="ffn.lin2", output_norm="output_layer_norm",
    ),
}  # fmt: skip

_DISTILBERT_FIELDS: Final = {
    "dim": "hidden_size",
    "hidden_dim": "intermediate_size",
    "n_layers": "num_hidden_layers",
    "n_heads": "num_attention_heads",
    "activation": "hidden_act",
}
"""Fields of DistilBERT's `config.json`, and what the others call them."""


def read_model_config(path: Path) -> ModelConfig:
    """Parse a model's `config.json`.

    Raises:
        ConfigError: The file is missing, or the architecture is not supported. The message names the field.
    """
    config = read_json(path, dict[str, Any])
    if config.get("model_type") not in list(TENSOR_NAMES):
        raise unsupported_model_error(f"{path} has the model_type {config.get('model_type')!r}")
    if config["model_type"] == "distilbert":
        config = {_DISTILBERT_FIELDS.get(name, name): value for name, value in config.items()}
    try:
        return msgspec.convert(config, ModelConfig)
    except msgspec.ValidationError as error:
        raise unsupported_model_error(f"{path}: {error}") from error
