"""Cross-encoders: models that read a query together with a text, and say how well the text answers it."""

import logging
from collections.abc import Sequence
from functools import cache
from pathlib import Path
from typing import Final, Self

import numpy as np

from engram.errors import ConfigError
from engram.inference.pretrained.architectures import ARCHITECTURES, TENSOR_NAMES
from engram.inference.pretrained.bert import Linear
from engram.inference.pretrained.loader import PretrainedModel
from engram.inference.pretrained.model_files import UnsupportedModelError
from engram.inference.pretrained.tensors import Tensor

MINILM: Final = "cross-encoder/ms-marco-MiniLM-L6-v2"

TOKENS_MAX: Final = 80
"""Of query and text together. More of the text does not help, and takes longer."""

QUERY_TOKENS_MAX: Final = 40

_log = logging.getLogger(__name__)


class CrossEncoder:
    """A cross-encoder. Thread-safe."""

    def __init__(self, model: PretrainedModel) -> None:
        """Wrap a loaded model.

        Raises:
            ConfigError: The model does not output a single score.
        """
        self._bert, self._encode = model.bert, model.encode
        self._cls_id, self._sep_id = model.encode("")
        self._separator_ids = [self._sep_id] * TENSOR_NAMES[model.config.model_type].separator_count
        self._tokens_max = min(TOKENS_MAX, model.config.tokens_max)
        size, tensors = model.config.hidden_size, model.tensors
        inner, outer = next(
            (pair for pair in CLASSIFIER_LAYERS if all(f"{name}.weight" in tensors for name in pair)), ("", "")
        )
        if not outer:
            raise ConfigError(
                f"{model.weights_path} is no cross-encoder: it has no layers like {' and '.join(CLASSIFIER_LAYERS[0])}"
            )
        self._inner = Linear(tensors, inner, size, size)
        self._outer = Linear(tensors, outer, 1, size)
        self._uses_relu = inner == PRE_CLASSIFIER

    @classmethod
    def load(cls, location: str) -> Self:
        """Load a model from a folder or, by its name, from the hub.

        Raises:
            ConfigError: It cannot be loaded, or is no cross-encoder that is supported. The message names the file.
        """
        return cls(PretrainedModel.load(location))

    def logits(self, query: str, texts: Sequence[str]) -> list[float]:
        """Return a relevance score for each text; above 0 means that it probably answers the query."""
        if not texts:
            return []
        query_ids = [self._cls_id, *self._encode(query)[1:-1][:QUERY_TOKENS_MAX], *self._separator_ids]
        remaining_tokens = self._tokens_max - len(query_ids) - 1
        pairs = [[*query_ids, *self._encode(text)[1:-1][:remaining_tokens], self._sep_id] for text in texts]
        inner = self._inner(self._bert.encode_first_tokens(pairs, [len(query_ids)] * len(pairs)).T)
        logits: Tensor = self._outer(np.maximum(inner, 0) if self._uses_relu else np.tanh(inner))
        return [float(logit) for logit in logits[0]]


PRE_CLASSIFIER: Final = "pre_classifier"
CLASSIFIER_LAYERS: Final = (
    ("bert.pooler.dense", "classifier"),
    ("classifier.dense", "classifier.out_proj"),
    (PRE_CLASSIFIER, "classifier"),
)
"""The two layers after the encoder, as BERT, RoBERTa and DistilBERT name them."""


@cache
def get_cross_encoder(location: str) -> CrossEncoder:
    """Return the model of this name or folder, loaded when it is first needed.

    Raises:
        ConfigError: It cannot be loaded; the next call tries again.
    """
    try:
        model = CrossEncoder.load(location)
    except UnsupportedModelError as error:
        raise ConfigError(
            f"RERANKER is {location}: {error}. The supported architectures are {ARCHITECTURES}"
        ) from error
    except ConfigError as error:
        raise type(error)(f"RERANKER is {location}: {error}") from error
    _log.info("reranker", extra={"from": Path(location).name})
    return model
