"""Cross-encoders: models that read a query together with a text, and say how well the text answers it."""

import logging
from collections.abc import Sequence
from functools import cache
from pathlib import Path
from typing import Final, Self

import numpy as np

from engram.errors import ConfigError
from engram.inference.pretrained.architectures import ARCHITECTURES, NAMES
from engram.inference.pretrained.bert import Linear
from engram.inference.pretrained.files import UnsupportedModelError
from engram.inference.pretrained.loader import Loaded
from engram.inference.pretrained.tensors import Tensor

MINILM: Final = "cross-encoder/ms-marco-MiniLM-L6-v2"

TOKENS_MAX: Final = 80
"""Of query and text together. More of the text does not help, and takes longer."""

QUERY_TOKENS_MAX: Final = 40

_log = logging.getLogger(__name__)


class CrossEncoder:
    """A cross-encoder. Thread-safe."""

    def __init__(self, model: Loaded) -> None:
        """Wrap a loaded model.

        Raises:
            ConfigError: The model does not output a single score.
        """
        self._bert, self._encode = model.bert, model.encode
        self._first, self._last = model.encode("")
        self._between = [self._last] * NAMES[model.shape.model_type].marks_between
        self._tokens_max = min(TOKENS_MAX, model.shape.tokens_max)
        size, tensors = model.shape.hidden_size, model.tensors
        inner, outer = next((pair for pair in HEADS if all(f"{name}.weight" in tensors for name in pair)), ("", ""))
        if not outer:
            raise ConfigError(f"{model.weights} is no cross-encoder: it has no layers like {' and '.join(HEADS[0])}")
        self._inner = Linear(tensors, inner, size, size)
        self._outer = Linear(tensors, outer, 1, size)
        self._is_rectified = inner == PRE_CLASSIFIER

    @classmethod
    def loaded(cls, place: str) -> Self:
        """Load a model from a folder or, by its name, from the hub.

        Raises:
            ConfigError: It cannot be loaded, or is no cross-encoder that is supported. The message names the file.
        """
        return cls(Loaded.of(place))

    def logits(self, query: str, texts: Sequence[str]) -> list[float]:
        """Return a relevance score for each text; above 0 means that it probably answers the query."""
        if not texts:
            return []
        asked = [self._first, *self._encode(query)[1:-1][:QUERY_TOKENS_MAX], *self._between]
        room = self._tokens_max - len(asked) - 1
        pairs = [[*asked, *self._encode(text)[1:-1][:room], self._last] for text in texts]
        inner = self._inner(self._bert.read_firsts(pairs, [len(asked)] * len(pairs)))
        found: Tensor = self._outer(np.maximum(inner, 0) if self._is_rectified else np.tanh(inner))
        return [float(number) for number in found[:, 0]]


PRE_CLASSIFIER: Final = "pre_classifier"
HEADS: Final = (
    ("bert.pooler.dense", "classifier"),
    ("classifier.dense", "classifier.out_proj"),
    (PRE_CLASSIFIER, "classifier"),
)
"""The two layers after the encoder, as BERT, RoBERTa and DistilBERT name them."""


@cache
def pair_model(place: str) -> CrossEncoder:
    """Return the model of this name or folder, loaded when it is first needed.

    Raises:
        ConfigError: It cannot be loaded; the next call tries again.
    """
    try:
        model = CrossEncoder.loaded(place)
    except UnsupportedModelError as error:
        raise ConfigError(f"RERANKER is {place}: {error}. The supported architectures are {ARCHITECTURES}") from error
    except ConfigError as error:
        raise ConfigError(f"RERANKER is {place}: {error}") from error
    _log.info("reranker", extra={"from": Path(place).name})
    return model
