"""Runs the layers of `bert.py` in onnxruntime, in float32: the same outputs but for rounding.

A single text takes two thirds of the time; many short ones take a tenth longer than in a batch of numpy.

The matrices are inputs of the graph, and the left factor of each product, which onnxruntime reads in place. So they
stay in the mapped file, which all processes share. As constants it would pack them into a copy for each process:
42 MB of MiniLM, to save a seventh of the time.
"""

import os
from collections.abc import Sequence
from typing import Any

import numpy as np

from engram.inference.pretrained.architectures import ModelConfig
from engram.inference.pretrained.bert import BertEncoder, LayerNorm, Linear, TransformerLayer
from engram.inference.pretrained.onnx_graph import OnnxGraph
from engram.inference.pretrained.tensors import Tensor


def import_onnxruntime() -> Any:
    """Return the library, with its telemetry off.

    Raises:
        ImportError: It is not installed, or does not work on this machine.
    """
    # By its Privacy.md, only this prevents all events, the uploader and the stored device id, and only if it is set
    # before the library initializes. `disable_telemetry_events` comes too late for the first event.
    os.environ["ORT_DISABLE_TELEMETRY"] = "1"
    import onnxruntime  # noqa: PLC0415

    onnxruntime.disable_telemetry_events()  # builds that trace through Windows ignore the variable
    return onnxruntime


class OnnxRuntimeEncoder:
    """An encoder that reads each text alone, so that no bit of its outputs depends on its batch. Thread-safe."""

    def __init__(self, bert: BertEncoder, config: ModelConfig) -> None:
        """Build a graph of the layers of `bert`.

        Raises:
            ImportError: onnxruntime is not installed, or does not work on this machine.
        """
        onnxruntime = import_onnxruntime()
        self._bert = bert
        graph = _BertGraph(config)
        self._input = graph.add_input()
        rows = graph.add_norm(self._input, bert.embedding_norm)
        for layer in bert.layers:
            rows = graph.add_layer(rows, layer)
        options = onnxruntime.SessionOptions()
        options.intra_op_num_threads = 1
        # Each of these would keep memory: that of the longest text, and a plan for each length.
        options.enable_cpu_mem_arena = False
        options.enable_mem_pattern = False
        # It would fuse Add and LayerNormalization into an operator that takes three times as long.
        options.graph_optimization_level = onnxruntime.GraphOptimizationLevel.ORT_DISABLE_ALL
        self._session = onnxruntime.InferenceSession(graph.serialize(rows), options, ["CPUExecutionProvider"])
        self._matrices = {name: onnxruntime.OrtValue.ortvalue_from_numpy(each) for name, each in graph.matrices.items()}

    def encode(self, texts: Sequence[Sequence[int]]) -> list[Tensor]:
        """Return the outputs for the tokens of each text, one row a token; no text may be empty."""
        outputs: list[Tensor] = []
        for text in texts:
            outputs += self._session.run(None, {self._input: self._bert.look_up_tokens([text]), **self._matrices})
        return outputs


class _BertGraph(OnnxGraph):
    """Products take a column for each token, and normalizations a row."""

    def __init__(self, config: ModelConfig) -> None:
        super().__init__()
        self.matrices: dict[str, Tensor] = {}
        """By the name of their input."""
        head_size = config.hidden_size // config.num_attention_heads
        self._epsilon = float(config.layer_norm_eps)
        self._score_scale = head_size**-0.5
        self._heads_shape = self.add_constant(np.array([config.num_attention_heads, head_size, -1], np.int64))
        self._columns_shape = self.add_constant(np.array([config.hidden_size, -1], np.int64))

    def add_layer(self, rows: str, layer: TransformerLayer) -> str:
        attention = self._add_attention(self.add_node("Transpose", rows), layer)
        rows = self.add_norm(self._add_residual(rows, attention, layer.attended), layer.attended_norm)
        inner = self._add_linear(self.add_node("Transpose", rows), layer.inner)
        inner = self.add_node("com.microsoft.FastGelu", inner)  # the approximation of `bert.gelu`
        return self.add_norm(self._add_residual(rows, inner, layer.output), layer.output_norm)

    def add_norm(self, rows: str, norm: LayerNorm) -> str:
        weight = self.add_constant(norm.weight.ravel())
        bias = self.add_constant(norm.bias.ravel())
        return self.add_node("LayerNormalization", rows, weight, bias, epsilon=self._epsilon)

    def _add_attention(self, columns: str, layer: TransformerLayer) -> str:
        queries = self._split_heads(self._add_linear(columns, layer.queries))
        # The keys' bias adds the same to all scores of a query, which softmax ignores.
        keys = self._split_heads(self.add_node("MatMul", self._add_matrix(layer.keys), columns))
        values = self._split_heads(self._add_linear(columns, layer.values))
        scores = self.add_node("com.microsoft.FusedMatMul", queries, keys, transA=1, alpha=self._score_scale)
        heads = self.add_node("com.microsoft.FusedMatMul", values, self.add_node("Softmax", scores), transB=1)
        return self.add_node("Reshape", heads, self._columns_shape)

    def _split_heads(self, columns: str) -> str:
        return self.add_node("Reshape", columns, self._heads_shape)

    def _add_residual(self, rows: str, columns: str, linear: Linear) -> str:
        """Add the sum of `rows` and of what `linear` makes of `columns`, as rows."""
        product = self.add_node("Transpose", self.add_node("MatMul", self._add_matrix(linear), columns))
        output = self.add_node("Add", product, self.add_constant(linear.bias.ravel()))
        return self.add_node("Add", output, rows)

    def _add_linear(self, columns: str, linear: Linear) -> str:
        return self.add_node("Gemm", self._add_matrix(linear), columns, self.add_constant(linear.bias))

    def _add_matrix(self, linear: Linear) -> str:
        name = self.add_input()
        self.matrices[name] = linear.weight
        return name
