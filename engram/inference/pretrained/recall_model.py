"""The recall model: MiniLM, whose vectors rank broad contexts beside the built-in ones."""

from collections.abc import Sequence

import numpy as np

from engram.errors import ConfigError
from engram.inference.embedder import Matrix
from engram.inference.pretrained.loader import SAFETENSORS
from engram.inference.pretrained.model_files import resolve_model_folder
from engram.inference.pretrained.sentence_model import MINILM, MINILM_NAME, QUERY_TOKENS_MAX, QueryTokens, SentenceModel


def load_recall_model(*, downloads: bool) -> SentenceModel:
    """Load the model from the cache of the hub's client; with `downloads`, fill that first if need be.

    Raises:
        ConfigError: It cannot be had.
    """
    folder = resolve_model_folder(MINILM, ["config.json", "tokenizer.json"], [SAFETENSORS], downloads=downloads)
    model = SentenceModel.load(str(folder))
    if model.name != MINILM_NAME:
        raise ConfigError(f"{folder} has other weights than {MINILM} should: delete that folder")
    return model


def embed_compactly(model: SentenceModel, texts: Sequence[str]) -> list[bytes]:
    """Return each text's vector as signed bytes. They need no scale: the vector has length 1, or is zero."""
    return _quantize(model.embed(texts))


def pool_compactly(query: QueryTokens) -> bytes | None:
    """Return the vector that the text of a query gets as a message; None if the query may have been cut."""
    return _quantize(query.weighted_pool({})[None])[0] if len(query.words) < QUERY_TOKENS_MAX else None


def _quantize(vectors: Matrix) -> list[bytes]:
    vectors *= np.iinfo(np.int8).max / np.abs(vectors).max(axis=1, keepdims=True, initial=1e-9)
    return [vector.tobytes() for vector in np.rint(vectors).astype(np.int8)]
