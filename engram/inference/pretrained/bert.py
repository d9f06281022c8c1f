"""The encoder of BERT's family in numpy, which is fast enough for small models.

Texts are not padded: the tokens of all of them are the rows of one matrix, and only the attention looks at each text by itself.
"""

from collections.abc import Sequence
from itertools import accumulate, pairwise

import numpy as np
from numpy.typing import NDArray

from engram.inference.pretrained.architectures import NAMES, Names, Shape
from engram.inference.pretrained.tensors import Tensor, TensorFile

Places = NDArray[np.intp]


class Linear:
    """A linear layer: weights and bias."""

    def __init__(self, tensors: TensorFile, name: str, wide: int, narrow: int) -> None:
        self._weight = tensors.find(f"{name}.weight", wide, narrow).all().T
        self._bias = tensors.find(f"{name}.bias", wide).all()

    def __call__(self, rows: Tensor) -> Tensor:
        result = rows @ self._weight
        result += self._bias
        return result


class Norm:
    """Layer normalization: each row with mean 0 and deviation 1, then scaled and shifted."""

    def __init__(self, tensors: TensorFile, name: str, shape: Shape) -> None:
        self._weight = tensors.find(f"{name}.weight", shape.hidden_size).all()
        self._bias = tensors.find(f"{name}.bias", shape.hidden_size).all()
        self._eps = np.float32(shape.layer_norm_eps)

    def __call__(self, rows: Tensor) -> Tensor:
        """Change the rows in place, and return them."""
        rows -= rows.mean(axis=1, keepdims=True)
        variance = np.einsum("ij,ij->i", rows, rows)[:, None] / np.float32(rows.shape[1])
        rows /= np.sqrt(variance + self._eps)
        rows *= self._weight
        rows += self._bias
        return rows


class Layer:
    """A transformer layer: self-attention, then a feed-forward network, each with a residual connection and a normalization."""

    def __init__(self, tensors: TensorFile, name: str, shape: Shape, names: Names) -> None:
        size = shape.hidden_size
        self._heads = shape.num_attention_heads
        self._queries, self._keys, self._values = (
            Linear(tensors, f"{name}.{part}", size, size) for part in (names.queries, names.keys, names.values)
        )
        self._attended = Linear(tensors, f"{name}.{names.attended}", size, size)
        self._attended_norm = Norm(tensors, f"{name}.{names.attended_norm}", shape)
        self._inner = Linear(tensors, f"{name}.{names.inner}", shape.intermediate_size, size)
        self._output = Linear(tensors, f"{name}.{names.output}", size, shape.intermediate_size)
        self._output_norm = Norm(tensors, f"{name}.{names.output_norm}", shape)

    def __call__(self, rows: Tensor, texts: Sequence[slice], firsts: Places | None = None) -> Tensor:
        """Return the output for `rows`, of which each text has a slice; with `firsts`, only for the first row of each text."""
        asked = rows if firsts is None else rows[firsts]
        attended = self._attended(self._attention(rows, texts, asked, is_whole=firsts is None))
        attended += asked
        asked = self._attended_norm(attended)
        output = self._output(gelu(self._inner(asked)))
        output += asked
        return self._output_norm(output)

    def _attention(self, rows: Tensor, texts: Sequence[slice], asked: Tensor, *, is_whole: bool) -> Tensor:
        query, key, value = (
            self._parted(self._queries(asked)),
            self._parted(self._keys(rows)),
            self._parted(self._values(rows)),
        )
        query /= np.sqrt(np.float32(query.shape[2]))
        result = np.empty_like(asked)
        for number, text in enumerate(texts):
            own = text if is_whole else slice(number, number + 1)
            weights = query[:, own] @ key[:, text].swapaxes(1, 2)
            weights -= weights.max(axis=2, keepdims=True)
            np.exp(weights, out=weights)
            weights /= weights.sum(axis=2, keepdims=True)
            result[own] = (weights @ value[:, text]).swapaxes(0, 1).reshape(-1, rows.shape[1])
        return result

    def _parted(self, rows: Tensor) -> Tensor:
        """Return the part of each head."""
        return rows.reshape(len(rows), self._heads, -1).swapaxes(0, 1)


class Bert:
    """The encoder. Any thread may call it."""

    def __init__(self, tensors: TensorFile, shape: Shape) -> None:
        size = shape.hidden_size
        names = NAMES[shape.model_type]
        prefix = f"{names.model}." if f"{names.model}.embeddings.LayerNorm.weight" in tensors else ""
        embeddings = f"{prefix}embeddings"
        self._words = tensors.find(f"{embeddings}.word_embeddings.weight", shape.vocab_size, size)
        positions = tensors.find(f"{embeddings}.position_embeddings.weight", shape.max_position_embeddings, size)
        self._places = positions.all()[names.first_place :]
        self._second = np.zeros(size, np.float32)
        """What is added to a second text's tokens."""
        if shape.type_vocab_size:
            kinds = tensors.find(f"{embeddings}.token_type_embeddings.weight", shape.type_vocab_size, size).all()
            self._places = self._places + kinds[0]
            self._second = kinds[-1] - kinds[0]
        self._norm = Norm(tensors, f"{embeddings}.LayerNorm", shape)
        self._layers = [
            Layer(tensors, f"{prefix}{names.layers}.{number}", shape, names)
            for number in range(shape.num_hidden_layers)
        ]

    def read(self, texts: Sequence[Sequence[int]]) -> list[Tensor]:
        """Return the outputs for the tokens of each text, one row a token; no text may be empty."""
        if not texts:
            return []
        rows, slices = self._embedded(texts)
        for layer in self._layers:
            rows = layer(rows, slices)
        return [rows[text] for text in slices]

    def read_firsts(self, texts: Sequence[Sequence[int]], seconds: Sequence[int] | None = None) -> Tensor:
        """Return the output for the first token of each text, of which there is one at least.

        `seconds`: where in each text a second one begins.
        """
        rows, slices = self._embedded(texts, seconds)
        *layers, last = self._layers
        for layer in layers:
            rows = layer(rows, slices)
        return last(rows, slices, np.array([text.start for text in slices], np.intp))

    def _embedded(
        self, texts: Sequence[Sequence[int]], seconds: Sequence[int] | None = None
    ) -> tuple[Tensor, Sequence[slice]]:
        slices = [slice(*ends) for ends in pairwise(accumulate(map(len, texts), initial=0))]
        rows = self._words.rows(np.concatenate([np.asarray(text) for text in texts]))
        rows += np.concatenate([self._places[: len(text)] for text in texts])
        if seconds is not None:
            for text, second in zip(slices, seconds, strict=True):
                rows[text.start + second : text.stop] += self._second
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
