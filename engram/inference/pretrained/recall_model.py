"""The recall models, whose vectors rank broad contexts beside the built-in ones: one for English, and one for other languages."""

import logging
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final, NamedTuple

import numpy as np

from engram.errors import ConfigError
from engram.events import RecallModelName
from engram.inference.embedder import Matrix
from engram.inference.pretrained.loader import SAFETENSORS
from engram.inference.pretrained.model_files import resolve_model_folder
from engram.inference.pretrained.sentence_model import (
    CHUNK_BYTES_MAX,
    MINILM,
    MINILM_NAME,
    MULTILINGUAL,
    MULTILINGUAL_NAME,
    QUERY_TOKENS_MAX,
    QueryTokens,
    SentenceModel,
)
from engram.inference.unigram_tokenizer import UnigramTokenizer
from engram.util.allocator import trim_memory

_log = logging.getLogger(__name__)


class RecallModelSpec(NamedTuple):
    """What is known of a model before it is downloaded."""

    hub_name: str
    vector_name: str
    download_mb: int
    chunk_bytes_max: int


RECALL_MODELS: Final[Mapping[RecallModelName, RecallModelSpec]] = {
    "minilm": RecallModelSpec(MINILM, MINILM_NAME, download_mb=91, chunk_bytes_max=CHUNK_BYTES_MAX),
    "multilingual": RecallModelSpec(
        MULTILINGUAL, MULTILINGUAL_NAME, download_mb=480, chunk_bytes_max=CHUNK_BYTES_MAX // 2
    ),
}


def load_recall_model(name: RecallModelName = "minilm", *, downloads: bool) -> SentenceModel:
    """Load a model from the cache of the hub's client; with `downloads`, fill that first if need be.

    Raises:
        ConfigError: It cannot be had.
    """
    spec = RECALL_MODELS[name]
    folder = resolve_model_folder(spec.hub_name, ["config.json", "tokenizer.json"], [SAFETENSORS], downloads=downloads)
    encode = _load_unigram_tokenizer(folder).encode if name == "multilingual" else None
    model = SentenceModel.load(str(folder), encode)
    if model.name != spec.vector_name:
        raise ConfigError(f"{folder} has other weights than {spec.hub_name} should: delete that folder")
    try:
        model.use_onnxruntime()
    except ImportError as error:
        _log.info("the recall model %s runs in numpy, which is slower than onnxruntime: %s", name, error)
    else:
        _log.info("the recall model %s runs in onnxruntime", name)
    trim_memory()
    return model


def _load_unigram_tokenizer(folder: Path) -> UnigramTokenizer:
    try:
        return UnigramTokenizer((folder / "tokenizer.json").read_bytes())
    except Exception as error:  # tokenizers raises nothing narrower
        raise ConfigError(f"the tokenizer in {folder} cannot be read ({error}): delete that folder") from error


def embed_compactly(model: SentenceModel, texts: Sequence[str]) -> list[bytes]:
    """Return each text's vector as signed bytes. They need no scale: the vector has length 1, or is zero."""
    return _quantize(model.embed(texts))


def pool_compactly(query: QueryTokens) -> bytes | None:
    """Return the vector that the text of a query gets as a message; None if the query may have been cut."""
    return _quantize(query.weighted_pool({})[None])[0] if len(query.words) < QUERY_TOKENS_MAX else None


def _quantize(vectors: Matrix) -> list[bytes]:
    vectors *= np.iinfo(np.int8).max / np.abs(vectors).max(axis=1, keepdims=True, initial=1e-9)
    return [vector.tobytes() for vector in np.rint(vectors).astype(np.int8)]
