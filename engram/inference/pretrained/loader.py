"""A pretrained model of BERT's family, loaded from its files: encoder, tokenizer, and what identifies it."""

import hashlib
import json
from collections.abc import Callable
from pathlib import Path
from typing import Final, NamedTuple, Self

from engram.errors import ConfigError
from engram.inference.pretrained.architectures import ModelConfig, read_model_config
from engram.inference.pretrained.bert import BertEncoder
from engram.inference.pretrained.model_files import resolve_model_folder
from engram.inference.pretrained.onnx import OnnxTensors
from engram.inference.pretrained.tensors import SafetensorsFile, TensorFile
from engram.inference.subword_tokenizer import create_encoder

SAFETENSORS: Final = "model.safetensors"

WEIGHT_FILES: Final = (
    SAFETENSORS,
    "onnx/model_quantized.onnx",
    "onnx/model.onnx",
    "model_quantized.onnx",
    "model.onnx",
)
"""Files with weights; the first that is there is used, so that all nodes use the same."""

SPECIAL_TOKEN_COUNT: Final = 2
"""Tokens that stand around a text: [CLS] and [SEP], or what a model has in their place."""

type Encode = Callable[[str], list[int]]


class PretrainedModel(NamedTuple):
    """A loaded model. Thread-safe."""

    folder: Path
    config: ModelConfig
    bert: BertEncoder
    tensors: TensorFile
    """For the layers after the encoder."""
    encode: Encode
    """Returns the tokens of a text, with a special one at each end."""
    weights_path: Path

    @classmethod
    def load(
        cls, location: str, check: Callable[[Path], object] = lambda _: None, encode: Encode | None = None
    ) -> Self:
        """Load a model from a folder or, by its name, from the hub. `check` may refuse its files before the weights are downloaded.

        `encode` takes the place of its tokenizer.

        Raises:
            ConfigError: It cannot be loaded, or is of a kind that is not supported. The message names the file.
        """

        def check_files(folder: Path) -> None:
            read_model_config(folder / "config.json")
            check(folder)

        folder = resolve_model_folder(location, ["config.json", "tokenizer.json"], WEIGHT_FILES, check_files)
        config = read_model_config(folder / "config.json")
        weights_path = next((folder / name for name in WEIGHT_FILES if (folder / name).exists()), folder / SAFETENSORS)
        tensors: TensorFile = (
            OnnxTensors(weights_path) if weights_path.suffix == ".onnx" else SafetensorsFile(weights_path)
        )
        return cls(
            folder,
            config,
            BertEncoder(tensors, config),
            tensors,
            encode or _load_tokenizer(folder / "tokenizer.json"),
            weights_path,
        )

    def make_hasher(self) -> Callable[[object], str]:
        """Read the weights, and return a function that hashes them with settings: equal for equal models, wherever their files are from."""
        with self.weights_path.open("rb") as file:
            weights_hash = hashlib.file_digest(file, "sha256")

        def digest(settings: object) -> str:
            combined_hash = weights_hash.copy()
            combined_hash.update(repr(settings).encode())
            return combined_hash.hexdigest()

        return digest


def _load_tokenizer(path: Path) -> Encode:
    """Return the tokenizer of a `tokenizer.json`, as a function; names of special tokens in a text are ordinary text."""
    try:
        encode = create_encoder(
            json.dumps({**json.loads(path.read_text("utf-8")), "added_tokens": []}), add_special_tokens=True
        )
        special_tokens = len(encode(""))
    except Exception as error:  # tokenizers raises nothing narrower
        raise ConfigError(f"this pretrained model cannot be used: {path}: {error}") from error
    if special_tokens != SPECIAL_TOKEN_COUNT:
        raise ConfigError(
            f"this pretrained model cannot be used: {path} puts {special_tokens} tokens around a text, not {SPECIAL_TOKEN_COUNT}"
        )
    return encode
