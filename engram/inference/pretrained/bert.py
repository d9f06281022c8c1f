"""The encoder of BERT's family in numpy, which is fast enough for small models.

The tokens of all texts are the columns of one matrix, and only the attention looks at each text by itself. So the weights
are the left factor of each product, as their file has them, and BLAS multiplies a few tokens up to twice as fast as rows.
"""

from collections.abc import Sequence
from itertools import accumulate, pairwise
from typing import Final

import numpy as np
from numpy.typing import NDArray

from engram.inference.pretrained.architectures import TENSOR_NAMES, ModelConfig, TensorNames
from engram.inference.pretrained.tensors import Tensor, TensorFile

type ColumnIndexes = NDArray[np.intp]

COLUMN_MULTIPLE: Final = 8
"""The matrix is padded to a multiple of this: BLAS takes extra passes for a remainder, so 13 columns cost more than 16."""

GELU_BLOCK_NUMBERS: Final = 32_768
"""So many numbers stay in the processor's cache through all steps of GELU."""


class Linear:
    """A linear layer: weights and bias."""

    def __init__(self, tensors: TensorFile, name: str, out_features: int, in_features: int) -> None:
        self.weight = tensors.get_tensor(f"{name}.weight", out_features, in_features).to_array()
        self.bias = tensors.get_tensor(f"{name}.bias", out_features).to_array()[:, None]

    def __call__(self, columns: Tensor) -> Tensor:
        result: Tensor = self.weight @ columns
        result += self.bias
        return result


class LayerNorm:
    """Layer normalization: each column with mean 0 and deviation 1, then scaled and shifted."""

    def __init__(self, tensors: TensorFile, name: str, config: ModelConfig) -> None:
        self.weight = tensors.get_tensor(f"{name}.weight", config.hidden_size).to_array()[:, None]
        self.bias = tensors.get_tensor(f"{name}.bias", config.hidden_size).to_array()[:, None]
        self._eps = np.float32(config.layer_norm_eps)

    def __call__(self, columns: Tensor) -> Tensor:
        """Change the columns in place, and return them."""
        size = np.float32(len(columns))
        columns -= _sum_columns(columns) / size
        variance = _sum_columns(columns * columns) / size
        columns *= 1 / np.sqrt(variance + self._eps)
        columns *= self.weight
        columns += self.bias
        return columns


class TransformerLayer:
    """A transformer layer: self-attention, then a feed-forward network, each with a residual connection and a normalization."""

    def __init__(self, tensors: TensorFile, name: str, config: ModelConfig, names: TensorNames) -> None:
        size = config.hidden_size
        self._heads = config.num_attention_heads
        self.queries, self.keys, self.values = (
            Linear(tensors, f"{name}.{part}", size, size) for part in (names.queries, names.keys, names.values)
        )
        self.attended = Linear(tensors, f"{name}.{names.attended}", size, size)
        self.attended_norm = LayerNorm(tensors, f"{name}.{names.attended_norm}", config)
        self.inner = Linear(tensors, f"{name}.{names.inner}", config.intermediate_size, size)
        self.output = Linear(tensors, f"{name}.{names.output}", size, config.intermediate_size)
        self.output_norm = LayerNorm(tensors, f"{name}.{names.output_norm}", config)

    def __call__(self, columns: Tensor, texts: Sequence[slice], first_columns: ColumnIndexes | None = None) -> Tensor:
        """Return the output for `columns`, of which each text has a slice; with `first_columns`, only for each text's first."""
        query_columns = columns if first_columns is None else columns[:, first_columns]
        attended = self.attended(self._attention(columns, texts, query_columns, is_whole=first_columns is None))
        attended += query_columns
        query_columns = self.attended_norm(attended)
        output = self.output(gelu(self.inner(query_columns)))
        output += query_columns
        return self.output_norm(output)

    def _attention(self, columns: Tensor, texts: Sequence[slice], query_columns: Tensor, *, is_whole: bool) -> Tensor:
        query = self._split_heads(self.queries(query_columns))
        key = self._split_heads(self.keys(columns))
        value = self._split_heads(self.values(columns))
        query *= 1 / np.sqrt(np.float32(query.shape[1]))
        result = np.zeros_like(query)  # the padding is in no text, and must stay finite
        for index, text in enumerate(texts):
            query_slice = text if is_whole else slice(index, index + 1)
            weights = key[:, :, text].swapaxes(1, 2) @ query[:, :, query_slice]
            weights -= weights.max(axis=1, keepdims=True)
            np.exp(weights, out=weights)
            # Softmax divides last, when there are fewer numbers.
            np.divide(value[:, :, text] @ weights, _sum_columns(weights), out=result[:, :, query_slice])
        return result.reshape(query_columns.shape)

    def _split_heads(self, columns: Tensor) -> Tensor:
        """Return a view by head, feature and token."""
        return columns.reshape(self._heads, -1, columns.shape[1])


class BertEncoder:
    """The encoder. Any thread may call it."""

    def __init__(self, tensors: TensorFile, config: ModelConfig) -> None:
        size = config.hidden_size
        names = TENSOR_NAMES[config.model_type]
        prefix = f"{names.model}." if f"{names.model}.embeddings.LayerNorm.weight" in tensors else ""
        embeddings = f"{prefix}embeddings"
        self._word_embeddings = tensors.get_tensor(f"{embeddings}.word_embeddings.weight", config.vocab_size, size)
        positions = tensors.get_tensor(f"{embeddings}.position_embeddings.weight", config.max_position_embeddings, size)
        self._position_embeddings = positions.to_array()[names.first_position :]
        self._second_segment_embedding = np.zeros(size, np.float32)
        """What is added to a second text's tokens."""
        if config.type_vocab_size:
            token_types = tensors.get_tensor(
                f"{embeddings}.token_type_embeddings.weight", config.type_vocab_size, size
            ).to_array()
            self._position_embeddings = self._position_embeddings + token_types[0]
            self._second_segment_embedding = token_types[-1] - token_types[0]
        self.embedding_norm = LayerNorm(tensors, f"{embeddings}.LayerNorm", config)
        self.layers = [
            TransformerLayer(tensors, f"{prefix}{names.layers}.{number}", config, names)
            for number in range(config.num_hidden_layers)
        ]

    def encode(self, texts: Sequence[Sequence[int]]) -> list[Tensor]:
        """Return the outputs for the tokens of each text, one row a token; no text may be empty."""
        if not texts:
            return []
        columns, slices = self._embed_tokens(texts)
        for layer in self.layers:
            columns = layer(columns, slices)
        rows = np.ascontiguousarray(columns.T)
        return [rows[text] for text in slices]

    def encode_first_tokens(self, texts: Sequence[Sequence[int]], second_starts: Sequence[int] | None = None) -> Tensor:
        """Return the output for the first token of each text, of which there is one at least.

        `second_starts`: where in each text a second one begins.
        """
        columns, slices = self._embed_tokens(texts, second_starts)
        *layers, last = self.layers
        for layer in layers:
            columns = layer(columns, slices)
        return last(columns, slices, np.array([text.start for text in slices], np.intp)).T

    def look_up_tokens(self, texts: Sequence[Sequence[int]]) -> Tensor:
        """Return a row for each token of the texts: the sum of its embedding and that of its position."""
        rows = self._word_embeddings.read_rows(np.concatenate([np.asarray(text) for text in texts]))
        rows += np.concatenate([self._position_embeddings[: len(text)] for text in texts])
        return rows

    def _embed_tokens(
        self, texts: Sequence[Sequence[int]], second_starts: Sequence[int] | None = None
    ) -> tuple[Tensor, Sequence[slice]]:
        slices = [slice(*ends) for ends in pairwise(accumulate(map(len, texts), initial=0))]
        rows = self.look_up_tokens(texts)
        if second_starts is not None:
            for text, second in zip(slices, second_starts, strict=True):
                rows[text.start + second : text.stop] += self._second_segment_embedding
        padding = -len(rows) % COLUMN_MULTIPLE
        columns = np.zeros((rows.shape[1], len(rows) + padding), np.float32)
        columns[:, : len(rows)] = rows.T
        return self.embedding_norm(columns), slices


def _sum_columns(matrices: Tensor) -> Tensor:
    """Return a row with the sum of each column. For short rows BLAS is several times as fast as `sum`."""
    sums: Tensor = np.ones((1, matrices.shape[-2]), np.float32) @ matrices
    return sums


def gelu(numbers: Tensor) -> Tensor:
    """Apply GELU in place, and return the numbers: each times the normal CDF at that number.

    numpy has no error function, so the CDF is approximated by the logistic function of a polynomial. That is off by .0005 at most, which
    changes the cosine of two texts by a millionth.
    """
    block_rows = max(1, GELU_BLOCK_NUMBERS // numbers[0].size)
    for start in range(0, len(numbers), block_rows):
        block = numbers[start : start + block_rows]
        power = block * block
        power *= np.float32(-0.0713548)
        power -= np.float32(1.5957691)
        power *= block
        with np.errstate(over="ignore"):  # of numbers far below 0 it is infinite, and the result is 0
            np.exp(power, out=power)
        power += np.float32(1)
        block /= power
    return numbers
