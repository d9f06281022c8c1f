"""A pretrained model of BERT's family, loaded from its files: encoder, tokenizer, and what identifies it."""

import hashlib
import json
from collections.abc import Callable
from pathlib import Path
from typing import Final, NamedTuple, Self

from engram.errors import ConfigError
from engram.inference.pretrained.architectures import Shape, shape_of
from engram.inference.pretrained.bert import Bert
from engram.inference.pretrained.files import folder_of
from engram.inference.pretrained.onnx import OnnxTensors
from engram.inference.pretrained.tensors import TensorFile, Tensors
from engram.inference.subword_tokenizer import encoder

SAFETENSORS: Final = "model.safetensors"

WEIGHTS: Final = (SAFETENSORS, "onnx/model_quantized.onnx", "onnx/model.onnx", "model_quantized.onnx", "model.onnx")
"""Files with weights; the first that is there is used, so that all nodes use the same."""

MARKS: Final = 2
"""Tokens that stand around a text: [CLS] and [SEP], or what a model has in their place."""

Encode = Callable[[str], list[int]]


class Loaded(NamedTuple):
    """A loaded model. Thread-safe."""

    folder: Path
    shape: Shape
    bert: Bert
    tensors: TensorFile
    """For the layers after the encoder."""
    encode: Encode
    """Returns the tokens of a text, with a special one at each end."""
    weights: Path

    @classmethod
    def of(cls, place: str, check: Callable[[Path], object] = lambda _: None) -> Self:
        """Load a model from a folder or, by its name, from the hub. `check` may refuse its files before the weights are downloaded.

        Raises:
            ConfigError: It cannot be loaded, or is of a kind that is not supported. The message names the file.
        """

        def check_files(folder: Path) -> None:
            shape_of(folder / "config.json")
            check(folder)

        folder = folder_of(place, ["config.json", "tokenizer.json"], WEIGHTS, check_files)
        shape = shape_of(folder / "config.json")
        weights = next((folder / name for name in WEIGHTS if (folder / name).exists()), folder / SAFETENSORS)
        tensors: TensorFile = OnnxTensors(weights) if weights.suffix == ".onnx" else Tensors(weights)
        return cls(folder, shape, Bert(tensors, shape), tensors, _encoder(folder / "tokenizer.json"), weights)

    def hasher(self) -> Callable[[object], str]:
        """Read the weights, and return a function that hashes them with settings: equal for equal models, wherever their files are from."""
        with self.weights.open("rb") as file:
            of_weights = hashlib.file_digest(file, "sha256")

        def digest(settings: object) -> str:
            of_both = of_weights.copy()
            of_both.update(repr(settings).encode())
            return of_both.hexdigest()

        return digest


def _encoder(path: Path) -> Encode:
    """Return the tokenizer of a `tokenizer.json`, as a function; names of special tokens in a text are ordinary text."""
    try:
        encode = encoder(json.dumps({**json.loads(path.read_text("utf-8")), "added_tokens": []}), with_marks=True)
        marks = len(encode(""))
    except Exception as error:  # tokenizers raises nothing narrower
        raise ConfigError(f"this pretrained model cannot be used: {path}: {error}") from error
    if marks != MARKS:
        raise ConfigError(
            f"this pretrained model cannot be used: {path} puts {marks} tokens around a text, not {MARKS}"
        )
    return encode
