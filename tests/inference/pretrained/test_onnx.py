"""An ONNX file gives the tensors of the same model's safetensors file, also a quantized one."""

from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import numpy as np
import pytest
from numpy.typing import NDArray

from engram.errors import ConfigError
from engram.inference.pretrained.onnx import OnnxTensors
from engram.inference.pretrained.sentence_model import SentenceModel
from tests.inference.pretrained.tiny import weights, write_model

KINDS = {"float32": 1, "uint8": 2, "int8": 3, "int64": 7}


def varint(number: int) -> bytes:
    """Return a number as protobuf has it."""
    parts = []
    while number >= 0x80:
        parts.append(number & 0x7F | 0x80)
        number >>= 7
    return bytes([*parts, number])


def field(number: int, content: bytes | str | int) -> bytes:
    if isinstance(content, int):
        return varint(number << 3) + varint(content)
    data = content.encode() if isinstance(content, str) else content
    return varint(number << 3 | 2) + varint(len(data)) + data


def tensor(name: str, numbers: NDArray[Any]) -> bytes:
    shape = b"".join(field(1, size) for size in numbers.shape)
    kind = field(2, KINDS[str(numbers.dtype)])
    if numbers.ndim == 0 and numbers.dtype == np.float32:  # a scale
        return shape + kind + field(4, numbers.tobytes()) + field(8, name)
    if numbers.ndim == 0:  # a zero
        return shape + kind + field(5, varint(int(numbers) % 2**64)) + field(8, name)
    return shape + kind + field(8, name) + field(9, numbers.tobytes())


def product(matrix: str, node: str, operation: str) -> bytes:
    return field(1, "rows") + field(1, matrix) + field(2, "product") + field(3, node) + field(4, operation)


def quantized(name: str, numbers: NDArray[np.float32]) -> Iterator[bytes]:
    low, high = float(numbers.min()), float(numbers.max())
    scale = (high - low) / 255
    zero = round(-low / scale)
    yield tensor(f"{name}_quantized", np.clip(np.rint(numbers / scale) + zero, 0, 255).astype(np.uint8))
    yield tensor(f"{name}_scale", np.array(scale, np.float32))
    yield tensor(f"{name}_zero_point", np.array(zero, np.uint8))


def write_onnx(path: Path, tensors: Mapping[str, NDArray[np.float32]], *, is_quantized: bool) -> None:
    """Write a model as exporters do: matrices are turned, and numbered instead of named."""
    graph = field(5, tensor("embeddings.position_ids", np.arange(4)))
    for number, (name, numbers) in enumerate(tensors.items()):
        is_matrix = numbers.ndim == 2 and not name.startswith("embeddings")
        stored = f"onnx::MatMul_{number}" if is_matrix else name
        turned = np.ascontiguousarray(numbers.T) if is_matrix else numbers
        is_small = is_quantized and numbers.ndim == 2
        for part in quantized(stored, turned) if is_small else [tensor(stored, turned)]:
            graph += field(5, part)
        if is_matrix:
            node = f"/{name.removesuffix('.weight').replace('.', '/')}/MatMul"
            operation, ending = ("MatMulInteger", "_quant") if is_small else ("MatMul", "")
            graph += field(1, product(f"{stored}_quantized" if is_small else stored, f"{node}{ending}", operation))
    path.write_bytes(field(1, 8) + field(2, "a test") + field(7, graph))


@pytest.mark.parametrize(("is_quantized", "least"), [(False, 0.99999), (True, 0.99)])
def test_onnx_vectors_match_those_of_the_safetensors_file(tmp_path: Path, is_quantized: bool, least: float) -> None:  # noqa: FBT001
    for name in ("plain", "onnx"):
        (tmp_path / name).mkdir()
    expected = SentenceModel.load(write_model(tmp_path / "plain")).embed(["boat on a lake", "query"])
    folder = write_model(tmp_path / "onnx")
    (tmp_path / "onnx" / "model.safetensors").unlink()
    write_onnx(tmp_path / "onnx" / "model.onnx", weights(), is_quantized=is_quantized)

    model = SentenceModel.load(folder)

    assert (model.embed(["boat on a lake", "query"]) * expected).sum(axis=1).min() > least
    assert model.name.startswith("bert-")


def test_a_tensor_that_is_missing_or_of_another_shape_is_named(tmp_path: Path) -> None:
    write_onnx(tmp_path / "model.onnx", weights(), is_quantized=False)
    tensors = OnnxTensors(tmp_path / "model.onnx")

    with pytest.raises(ConfigError, match=r"model\.onnx has no tensor pooler\.dense\.weight"):
        tensors.get_tensor("pooler.dense.weight", 12, 12)
    with pytest.raises(
        ConfigError, match=r"encoder\.layer\.0\.output\.dense\.weight in .* is \[12, 20\]; it must be \[20, 12\]"
    ):
        tensors.get_tensor("encoder.layer.0.output.dense.weight", 20, 12)


@pytest.mark.parametrize(
    "content", [None, b"", b"\x0b", b"\x3a\xff\xff\x03short", b"version https://git-lfs.github.com/spec/v1\n"]
)
def test_invalid_onnx_file_is_refused(tmp_path: Path, content: bytes | None) -> None:
    if content is not None:
        (tmp_path / "model.onnx").write_bytes(content)

    with pytest.raises(ConfigError, match=r"cannot read the tensors in .*model\.onnx"):
        OnnxTensors(tmp_path / "model.onnx")
