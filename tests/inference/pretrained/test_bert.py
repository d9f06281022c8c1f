"""The encoder gives what its definition says, written here once more and as plainly as can be."""

import math
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import msgspec
import numpy as np
import pytest
from numpy.typing import NDArray

from engram.errors import ConfigError
from engram.inference.pretrained.architectures import ModelConfig
from engram.inference.pretrained.bert import BertEncoder, gelu
from engram.inference.pretrained.tensors import SafetensorsFile
from tests.inference.pretrained.tiny import CONFIG, HEADS, LAYERS, WIDTH, Weights, weights, write_tensors

SHAPE = msgspec.convert(CONFIG, ModelConfig)

Rows = NDArray[np.floating[Any]]


def loaded(folder: Path, tensors: Weights) -> BertEncoder:
    write_tensors(folder / "model.safetensors", tensors)
    return BertEncoder(SafetensorsFile(folder / "model.safetensors"), SHAPE)


def reference_outputs(tensors: Weights, tokens: Sequence[int]) -> Rows:
    """Return the outputs for one text, number by number where that is plainer."""

    def linear(rows: Rows, name: str) -> Rows:
        return np.array([tensors[f"{name}.weight"] @ row + tensors[f"{name}.bias"] for row in rows])

    def norm(rows: Rows, name: str) -> Rows:
        scaled = [(row - row.mean()) / row.std() for row in rows]
        return np.array(scaled) * tensors[f"{name}.weight"] + tensors[f"{name}.bias"]

    def attention(rows: Rows, name: str) -> Rows:
        query, key, value = (linear(rows, f"{name}.self.{part}") for part in ("query", "key", "value"))
        result = np.zeros_like(rows)
        for head in np.split(np.arange(WIDTH), HEADS):
            for position in range(len(rows)):
                shares = np.exp([query[position, head] @ other / math.sqrt(len(head)) for other in key[:, head]])
                result[position, head] = shares / shares.sum() @ value[:, head]
        return linear(result, f"{name}.output.dense")

    words, positions, kinds = (
        tensors[f"embeddings.{name}_embeddings.weight"] for name in ("word", "position", "token_type")
    )
    rows = norm(
        np.array([words[token] + positions[position] + kinds[0] for position, token in enumerate(tokens)]),
        "embeddings.LayerNorm",
    )
    for layer in range(LAYERS):
        name = f"encoder.layer.{layer}"
        rows = norm(rows + attention(rows, f"{name}.attention"), f"{name}.attention.output.LayerNorm")
        inner = np.vectorize(lambda x: x * (1 + math.erf(x / math.sqrt(2))) / 2)(
            linear(rows, f"{name}.intermediate.dense")
        )
        rows = norm(rows + linear(inner, f"{name}.output.dense"), f"{name}.output.LayerNorm")
    return rows


@pytest.mark.parametrize("prefix", ["", "bert."])
def test_encoder_matches_the_reference_implementation(tmp_path: Path, prefix: str) -> None:
    tensors = weights()
    bert = loaded(tmp_path, {f"{prefix}{name}": tensor for name, tensor in tensors.items()})
    texts = [[2, 7, 8, 3], [2, 3], [2, *range(9, 25), 3]]

    outputs = bert.encode(texts)

    assert bert.encode([]) == []
    for text, rows in zip(texts, outputs, strict=True):
        np.testing.assert_allclose(rows, reference_outputs(tensors, text), atol=3e-3)


@pytest.mark.parametrize("other_tokens", range(1, 10))
def test_neither_padding_nor_another_text_changes_an_output(tmp_path: Path, other_tokens: int) -> None:
    bert = loaded(tmp_path, weights())
    text = [2, *range(9, 15), 3]

    _, rows = bert.encode([[7] * other_tokens, text])

    np.testing.assert_allclose(rows, bert.encode([text])[0], atol=1e-4)


def test_gelu_is_near_its_definition_everywhere() -> None:
    numbers = np.linspace(-200, 200, 100_001, dtype=np.float32)

    exact = [x * (1 + math.erf(x / math.sqrt(2))) / 2 for x in numbers.tolist()]

    np.testing.assert_allclose(gelu(numbers.copy()), exact, atol=5e-4)


def test_float16_weights_are_supported(tmp_path: Path) -> None:
    halves = {name: tensor.astype(np.float16) for name, tensor in weights().items()}
    same = {name: tensor.astype(np.float32) for name, tensor in halves.items()}

    (of_halves,) = loaded(tmp_path, halves).encode([[2, 7, 3]])  # type: ignore[arg-type]

    np.testing.assert_array_equal(of_halves, loaded(tmp_path, same).encode([[2, 7, 3]])[0])


def test_error_names_a_tensor_that_does_not_fit(tmp_path: Path) -> None:
    name = "encoder.layer.1.output.dense.weight"
    tensors = weights()
    path = tmp_path / "model.safetensors"

    with pytest.raises(ConfigError, match=rf"model\.safetensors has no tensor {name}"):
        loaded(tmp_path, {each: tensor for each, tensor in tensors.items() if each != name})
    with pytest.raises(ConfigError, match=rf"{name} in .* is F32 \[20, 12\]; it must be F32 or F16 or BF16 \[12, 20\]"):
        loaded(tmp_path, tensors | {name: tensors[name].T.copy()})
    with pytest.raises(ConfigError, match=rf"{name} in .* is I64"):
        loaded(tmp_path, tensors | {name: np.zeros((12, 20), np.int64)})
    write_tensors(path, tensors)
    path.write_bytes(path.read_bytes()[:-4])
    with pytest.raises(ConfigError, match="is cut off"):
        BertEncoder(SafetensorsFile(path), SHAPE)


@pytest.mark.parametrize(
    "content", [None, b"", b"\x04\0\0\0\0\0\0\0{,,}", b"version https://git-lfs.github.com/spec/v1\n"]
)
def test_invalid_safetensors_file_is_refused(tmp_path: Path, content: bytes | None) -> None:
    path = tmp_path / "model.safetensors"
    if content is not None:
        path.write_bytes(content)

    with pytest.raises(ConfigError, match=r"cannot read the tensors in .*model\.safetensors"):
        SafetensorsFile(path)
