"""The encoder of BERT's family in numpy, which is fast enough for small models.

Texts are not padded: the tokens of all of them are the rows of one matrix, and only the attention looks at each text by itself.
"""

from collections.abc import Sequence
from itertools import accumulate, pairwise

import numpy as np
from numpy.typing import NDArray

from engram.inference.pretrained.architectures import TENSOR_NAMES, ModelConfig, TensorNames
from engram.inference.pretrained.tensors import Tensor, TensorFile

RowIndexes = NDArray[np.intp]

FEW_ROWS_MAX = 128
"""With the weights as the left factor, BLAS multiplies so few rows up to twice as fast."""


class Linear:
    """A linear layer: weights and bias."""

    def __init__(self, tensors: TensorFile, name: str, out_features: int, in_features: int) -> None:
        self._weight = tensors.get_tensor(f"{name}.weight", out_features, in_features).to_array()
        self._bias = tensors.get_tensor(f"{name}.bias", out_features).to_array()

    def __call__(self, rows: Tensor) -> Tensor:
        if len(rows) <= FEW_ROWS_MAX:
            return np.add((self._weight @ rows.T).T, self._bias, order="C")  # type: ignore[no-any-return]
        result = rows @ self._weight.T
        result += self._bias
        return result


class LayerNorm:
    """Layer normalization: each row with mean 0 and deviation 1, then scaled and shifted."""

    def __init__(self, tensors: TensorFile, name: str, config: ModelConfig) -> None:
        self._weight = tensors.get_tensor(f"{name}.weight", config.hidden_size).to_array()
        self._bias = tensors.get_tensor(f"{name}.bias", config.hidden_size).to_array()
        self._eps = np.float32(config.layer_norm_eps)

    def __call__(self, rows: Tensor) -> Tensor:
        """Change the rows in place, and return them."""
        rows -= rows.mean(axis=1, keepdims=True)
        variance = np.einsum("ij,ij->i", rows, rows)[:, None] / np.float32(rows.shape[1])
        rows /= np.sqrt(variance + self._eps)
        rows *= self._weight
        rows += self._bias
        return rows


class TransformerLayer:
    """A transformer layer: self-attention, then a feed-forward network, each with a residual connection and a normalization."""

    def __init__(self, tensors: TensorFile, name: str, config: ModelConfig, names: TensorNames) -> None:
        size = config.hidden_size
        self._heads = config.num_attention_heads
        self._queries, self._keys, self._values = (
            Linear(tensors, f"{name}.{part}", size, size) for part in (names.queries, names.keys, names.values)
        )
        self._attended = Linear(tensors, f"{name}.{names.attended}", size, size)
        self._attended_norm = LayerNorm(tensors, f"{name}.{names.attended_norm}", config)
        self._inner = Linear(tensors, f"{name}.{names.inner}", config.intermediate_size, size)
        self._output = Linear(tensors, f"{name}.{names.output}", size, config.intermediate_size)
        self._output_norm = LayerNorm(tensors, f"{name}.{names.output_norm}", config)

    def __call__(self, rows: Tensor, texts: Sequence[slice], first_rows: RowIndexes | None = None) -> Tensor:
        """Return the output for `rows`, of which each text has a slice; with `first_rows`, only for the first row of each text."""
        query_rows = rows if first_rows is None else rows[first_rows]
        attended = self._attended(self._attention(rows, texts, query_rows, is_whole=first_rows is None))
        attended += query_rows
        query_rows = self._attended_norm(attended)
        output = self._output(gelu(self._inner(query_rows)))
        output += query_rows
        return self._output_norm(output)

    def _attention(self, rows: Tensor, texts: Sequence[slice], query_rows: Tensor, *, is_whole: bool) -> Tensor:
        query, key, value = (
            self._split_heads(self._queries(query_rows)),
            self._split_heads(self._keys(rows)),
            self._split_heads(self._values(rows)),
        )
        query /= np.sqrt(np.float32(query.shape[2]))
        result = np.empty_like(query_rows)
        for index, text in enumerate(texts):
            query_slice = text if is_whole else slice(index, index + 1)
            weights = query[:, query_slice] @ key[:, text].swapaxes(1, 2)
            weights -= weights.max(axis=2, keepdims=True)
            np.exp(weights, out=weights)
            weights /= weights.sum(axis=2, keepdims=True)
            result[query_slice] = (weights @ value[:, text]).swapaxes(0, 1).reshape(-1, rows.shape[1])
        return result

    def _split_heads(self, rows: Tensor) -> Tensor:
        """Return the part of each head."""
        return rows.reshape(len(rows), self._heads, -1).swapaxes(0, 1)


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
        self._norm = LayerNorm(tensors, f"{embeddings}.LayerNorm", config)
        self._layers = [
            TransformerLayer(tensors, f"{prefix}{names.layers}.{number}", config, names)
            for number in range(config.num_hidden_layers)
        ]

    def encode(self, texts: Sequence[Sequence[int]]) -> list[Tensor]:
        """Return the outputs for the tokens of each text, one row a token; no text may be empty."""
        if not texts:
            return []
        rows, slices = self._embed_tokens(texts)
        for layer in self._layers:
            rows = layer(rows, slices)
        return [rows[text] for text in slices]

    def encode_first_tokens(self, texts: Sequence[Sequence[int]], second_starts: Sequence[int] | None = None) -> Tensor:
        """Return the output for the first token of each text, of which there is one at least.

        `second_starts`: where in each text a second one begins.
        """
        rows, slices = self._embed_tokens(texts, second_starts)
        *layers, last = self._layers
        for layer in layers:
            rows = layer(rows, slices)
        return last(rows, slices, np.array([text.start for text in slices], np.intp))

    def _embed_tokens(
        self, texts: Sequence[Sequence[int]], second_starts: Sequence[int] | None = None
    ) -> tuple[Tensor, Sequence[slice]]:
        slices = [slice(*ends) for ends in pairwise(accumulate(map(len, texts), initial=0))]
        rows = self._word_embeddings.read_rows(np.concatenate([np.asarray(text) for text in texts]))
        rows += np.concatenate([self._position_embeddings[: len(text)] for text in texts])
        if second_starts is not None:
            for text, second in zip(slices, second_starts, strict=True):
                rows[text.start + second : text.stop] += self._second_segment_embedding
        return self._norm(rows), slices


def gelu(rows: Tensor) -> Tensor:
    """Apply GELU in place, and return the rows: each number times the normal CDF at that number.

    numpy has no error function, so the CDF is approximated by the logistic function of a polynomial. That is off by .0005 at most, which
    changes the cosine of two texts by a millionth.
    """
    power = rows * rows
    power *= np.float32(-0.0713548)
    power -= np.float32(1.5957691)
    power *= rows
    with np.errstate(over="ignore"):  # of numbers far below 0 it is infinite, and the result is 0
        np.exp(power, out=power)
    power += np.float32(1)
    rows /= power
    return rows
