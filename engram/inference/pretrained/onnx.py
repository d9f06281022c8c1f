"""Reads the tensors of an ONNX file, by the names that the same model has in a safetensors file.

Only the weights are read, not the graph: `bert.py` does the computation. Such files are often quantized to a quarter of the size: a
tensor then holds bytes, with a scale and a zero point for all of it or for each column.

The format is protobuf. Exporters keep the names of embeddings and biases, but number the matrices; the node that multiplies by one is
named after its layer, as in `/encoder/layer.0/output/dense/MatMul`.
"""

from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, Final, NamedTuple

import numpy as np
from numpy.typing import NDArray

from engram.errors import ConfigError
from engram.inference.pretrained.tensors import StoredTensor, mmap_file

GRAPH, NODE, INITIALIZER = 7, 1, 5
"""Numbers of fields: the graph of a model; nodes and tensors of a graph."""
INPUT, NODE_NAME, OPERATION = 1, 3, 4
DIMENSIONS, DATA_TYPE, FLOATS, INTEGERS, NAME, RAW = 1, 2, 4, 5, 8, 9

TYPES: Final[Mapping[int, type[np.generic]]] = {1: np.float32, 2: np.uint8, 3: np.int8, 10: np.float16}
MATMUL_SUFFIXES: Final = {"MatMul": "/MatMul", "MatMulInteger": "/MatMul_quant"}
"""Operations with a matrix of weights, and how the names of their nodes end."""

VARINT, FIXED_64, BYTES, FIXED_32 = 0, 1, 2, 5

View = memoryview


class _Entry(NamedTuple):
    """Where a tensor is."""

    name: str
    is_transposed: bool
    """Whether it is stored transposed, as the matrices of multiplications are."""


class OnnxTensors:
    """The tensors of one file, which is memory-mapped."""

    def __init__(self, path: Path) -> None:
        """Open a file that nobody changes while it is in use.

        Raises:
            ConfigError: It cannot be read, or is no such file.
        """
        self._path = path
        self._tensors: dict[str, NDArray[Any]] = {}
        self._entries: dict[str, _Entry] = {}
        try:
            for field, graph in _iter_protobuf_fields(View(mmap_file(path))):
                if field == GRAPH:
                    self._parse_graph(graph)
        except (OSError, ValueError, IndexError, KeyError, TypeError) as error:
            raise ConfigError(f"cannot read the tensors in {path}: {str(error) or type(error).__name__}") from error
        if not self._tensors:
            raise ConfigError(f"cannot read the tensors in {path}: it has none")

    def get_tensor(self, name: str, *shape: int) -> StoredTensor:
        entry = self._entries.get(name, _Entry(name, is_transposed=False))
        quantized = self._tensors.get(f"{entry.name}_quantized")
        if quantized is None:
            tensor = StoredTensor(self._tensors[entry.name]) if entry.name in self._tensors else None
        else:
            tensor = StoredTensor(
                quantized, self._tensors.get(f"{entry.name}_scale"), self._tensors.get(f"{entry.name}_zero_point")
            )
        if tensor is None:
            raise ConfigError(f"{self._path} has no tensor {name}")
        if entry.is_transposed:
            tensor = StoredTensor(tensor.to_array().T)
        if tensor.numbers.shape != shape:
            raise ConfigError(f"{name} in {self._path} is {[*tensor.numbers.shape]}; it must be {[*shape]}")
        return tensor

    def __contains__(self, name: str) -> bool:
        return name in self._entries or name in self._tensors or f"{name}_quantized" in self._tensors

    def _parse_graph(self, graph: View) -> None:
        for field, content in _iter_protobuf_fields(graph):
            if field == INITIALIZER:
                name, tensor = _parse_tensor(content)
                if tensor is not None:
                    self._tensors[name] = tensor
            elif field == NODE:
                inputs = [bytes(part).decode() for number, part in _iter_protobuf_fields(content) if number == INPUT]
                node_fields = {
                    number: bytes(part).decode()
                    for number, part in _iter_protobuf_fields(content)
                    if number in {NODE_NAME, OPERATION}
                }
                suffix = MATMUL_SUFFIXES.get(node_fields.get(OPERATION, ""))
                node = node_fields.get(NODE_NAME, "")
                if suffix is not None and node.endswith(suffix):
                    layer = node.removesuffix(suffix).strip("/").replace("/", ".")
                    self._entries[f"{layer}.weight"] = _Entry(inputs[1].removesuffix("_quantized"), is_transposed=True)


def _parse_tensor(content: View) -> tuple[str, NDArray[Any] | None]:
    """Return a tensor with its name; None: it holds something else than weights."""
    name, kind, shape, parts = "", 0, list[int](), dict[int, list[Any]]()
    for field, part in _iter_protobuf_fields(content):
        if field == DIMENSIONS:
            shape += [part] if isinstance(part, int) else _decode_varints(part)
        elif field == DATA_TYPE:
            kind = part
        elif field == NAME:
            name = bytes(part).decode()
        else:
            parts.setdefault(field, []).append(part)
    if kind not in TYPES:
        return name, None
    if RAW in parts:
        numbers = np.frombuffer(parts[RAW][0], TYPES[kind])
    elif FLOATS in parts:
        numbers = np.frombuffer(b"".join(parts[FLOATS]), np.float32)
    else:
        integer_fields = parts.get(INTEGERS, [])
        integers = [
            number for part in integer_fields for number in ([part] if isinstance(part, int) else _decode_varints(part))
        ]
        numbers = np.array(integers, np.uint64).astype(np.int64).astype(TYPES[kind])
    return name, numbers.reshape(shape)


def _iter_protobuf_fields(message: View) -> Iterator[tuple[int, Any]]:
    """Yield the number and the content of each field: an integer, or bytes."""
    offset = 0
    while offset < len(message):
        key, offset = _decode_varint(message, offset)
        kind = key & 7
        if kind == VARINT:
            content, offset = _decode_varint(message, offset)
            yield key >> 3, content
            continue
        if kind == BYTES:
            size, offset = _decode_varint(message, offset)
        elif kind in {FIXED_32, FIXED_64}:
            size = 4 if kind == FIXED_32 else 8
        else:
            raise ValueError(f"invalid protobuf at byte {offset}")
        if offset + size > len(message):
            raise ValueError(f"it is cut off: a field ends {offset + size - len(message)} bytes after the file's end")
        yield key >> 3, message[offset : offset + size]
        offset += size


def _decode_varints(packed: View) -> list[int]:
    numbers, offset = [], 0
    while offset < len(packed):
        number, offset = _decode_varint(packed, offset)
        numbers.append(number)
    return numbers


def _decode_varint(message: View, offset: int) -> tuple[int, int]:
    """Return the number that begins at `offset`, seven bits a byte, and where it ends."""
    number = shift = 0
    while True:
        byte = message[offset]
        number |= (byte & 0x7F) << shift
        offset += 1
        if byte < 0x80:  # noqa: PLR2004 - the last byte
            return number, offset
        shift += 7
