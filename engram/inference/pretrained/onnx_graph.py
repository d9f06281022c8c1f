"""Writes a graph in the ONNX format, which is protobuf. The `onnx` package would be a large dependency for these few fields.

The numbers of the fields are those of `onnx.proto`.
"""

import struct
from typing import Any, Final

from numpy.typing import NDArray

from engram.inference.pretrained.onnx import BYTES, FIXED_32, VARINT

IR_VERSION: Final = 8
OPERATOR_SETS: Final = {"": 17, "com.microsoft": 1}
"""The version of each domain of operators: the standard's, and onnxruntime's own."""

ELEMENT_TYPES: Final = {"float32": 1, "int64": 7}

FIELD_NUMBERS: Final = {
    "Model": {"ir_version": 1, "graph": 7, "opset_import": 8},
    "OperatorSetId": {"domain": 1, "version": 2},
    "Graph": {"node": 1, "name": 2, "initializer": 5, "input": 11, "output": 12},
    "Node": {"input": 1, "output": 2, "op_type": 4, "attribute": 5, "domain": 7},
    "Attribute": {"name": 1, "f": 2, "i": 3, "type": 20},
    "Tensor": {"dims": 1, "data_type": 2, "name": 8, "raw_data": 9},
    "ValueInfo": {"name": 1, "type": 2},
    "Type": {"tensor_type": 1},
    "TensorType": {"elem_type": 1},
}

FLOAT_ATTRIBUTE: Final = 1
INTEGER_ATTRIBUTE: Final = 2

type _Value = bytes | str | int | float


class OnnxGraph:
    """A graph under construction. Each `add_` method returns the name of the new value."""

    def __init__(self) -> None:
        self._inputs: list[bytes] = []
        self._constants: list[bytes] = []
        self._nodes: list[bytes] = []

    def add_input(self) -> str:
        """Add a float32 tensor of any shape that each run is given."""
        name = f"input{len(self._inputs)}"
        self._inputs.append(_encode_value_info(name))
        return name

    def add_constant(self, array: NDArray[Any]) -> str:
        """Add a copy of an array."""
        name = f"constant{len(self._constants)}"
        data_type = ELEMENT_TYPES[array.dtype.name]
        tensor = _encode("Tensor", dims=list(array.shape), data_type=data_type, name=name, raw_data=array.tobytes())
        self._constants.append(tensor)
        return name

    def add_node(self, operator: str, *inputs: str, **attributes: float) -> str:
        """Add an operation with one output. `operator` may begin with a domain; no integer may be negative."""
        name = f"node{len(self._nodes)}"
        domain, _, op_type = operator.rpartition(".")
        encoded = [_encode_attribute(*each) for each in attributes.items()]
        node = _encode("Node", input=list(inputs), output=name, op_type=op_type, attribute=encoded, domain=domain)
        self._nodes.append(node)
        return name

    def serialize(self, output: str) -> bytes:
        """Return a model that computes the float32 tensor `output`."""
        graph = _encode(
            "Graph",
            node=self._nodes,
            name="graph",
            initializer=self._constants,
            input=self._inputs,
            output=_encode_value_info(output),
        )
        sets = [_encode("OperatorSetId", domain=domain, version=version) for domain, version in OPERATOR_SETS.items()]
        return _encode("Model", ir_version=IR_VERSION, graph=graph, opset_import=sets)


def _encode_value_info(name: str) -> bytes:
    tensor_type = _encode("TensorType", elem_type=ELEMENT_TYPES["float32"])
    return _encode("ValueInfo", name=name, type=_encode("Type", tensor_type=tensor_type))


def _encode_attribute(name: str, value: float) -> bytes:
    if isinstance(value, int):
        return _encode("Attribute", name=name, i=value, type=INTEGER_ATTRIBUTE)
    return _encode("Attribute", name=name, f=value, type=FLOAT_ATTRIBUTE)


def _encode(message: str, **fields: _Value | list[Any]) -> bytes:
    """Return a message of this type. A list is a repeated field."""
    parts = []
    for name, value in fields.items():
        values = value if isinstance(value, list) else [value]
        parts += [_encode_field(FIELD_NUMBERS[message][name], each) for each in values]
    return b"".join(parts)


def _encode_field(number: int, value: _Value) -> bytes:
    if isinstance(value, int):
        return _encode_varint(number << 3 | VARINT) + _encode_varint(value)
    if isinstance(value, float):
        return _encode_varint(number << 3 | FIXED_32) + struct.pack("<f", value)
    data = value.encode() if isinstance(value, str) else value
    return _encode_varint(number << 3 | BYTES) + _encode_varint(len(data)) + data


def _encode_varint(value: int) -> bytes:
    rest, low_bits = divmod(value, 128)
    if rest:
        return bytes([low_bits | 128]) + _encode_varint(rest)
    return bytes([low_bits])
