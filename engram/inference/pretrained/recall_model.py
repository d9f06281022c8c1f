"""The recall models, whose vectors rank broad contexts beside the built-in ones: one for English, and one for other languages.

onnxruntime runs both; on Python 3.15, Intel Macs and before macOS 14, numpy does, more slowly. The second model takes about twice
the time for a text.
"""

import logging
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

import numpy as np

from engram.errors import ConfigError
from engram.events import RECALL_VECTOR_BYTES, RecallModelName
from engram.inference.pretrained.loader import SAFETENSORS, SPECIAL_TOKEN_COUNT
from engram.inference.pretrained.model_files import resolve_model_folder
from engram.inference.pretrained.sentence_model import (
    CHUNK_BYTES_MAX,
    MINILM,
    MINILM_NAME,
    MULTILINGUAL,
    MULTILINGUAL_NAME,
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


class EncodedQuestion(NamedTuple):
    """What one pass over a question gives."""

    tokens: QueryTokens
    message_vector: bytes | None
    """What `embed_compactly` gives for the same text; None unless it `is_read_alike`."""


RECALL_MODELS: Final[Mapping[RecallModelName, RecallModelSpec]] = {
    "minilm": RecallModelSpec(MINILM, MINILM_NAME, download_mb=91, chunk_bytes_max=CHUNK_BYTES_MAX),
    "multilingual": RecallModelSpec(
        MULTILINGUAL, MULTILINGUAL_NAME, download_mb=480, chunk_bytes_max=CHUNK_BYTES_MAX // 2
    ),
}


_REQUIRED_FILES: Final = ("config.json", "tokenizer.json")

_preloaded: Final[dict[RecallModelName, SentenceModel]] = {}


def preload_recall_model(name: RecallModelName) -> None:
    """Load a model now, if this machine has it, for later calls of `load_recall_model`."""
    with suppress(ConfigError):  # such a call reports it
        _preloaded[name] = load_recall_model(name, downloads=False)


def download_recall_model(name: RecallModelName, keep_free_bytes: int) -> None:
    """Download a model unless this machine has it, provided that `keep_free_bytes` stay free on the disk.

    The rule also holds if the data folder seems to be on another disk: volumes and subvolumes often share their space.

    Raises:
        NoRoomForModelError: Less would stay free.
        ConfigError: It cannot be had.
    """
    spec = RECALL_MODELS[name]
    free_bytes_min = spec.download_mb * 10**6 + keep_free_bytes
    resolve_model_folder(spec.hub_name, _REQUIRED_FILES, [SAFETENSORS], free_bytes_min=free_bytes_min)


def load_recall_model(name: RecallModelName = "minilm", *, downloads: bool) -> SentenceModel:
    """Load a model from the cache of the hub's client; with `downloads`, fill that first if need be.

    Raises:
        ConfigError: It cannot be had.
    """
    if name in _preloaded:
        return _preloaded[name]
    spec = RECALL_MODELS[name]
    folder = resolve_model_folder(spec.hub_name, _REQUIRED_FILES, [SAFETENSORS], downloads=downloads)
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
    """Return each text's vector as signed bytes. They need no scale: the vector has length 1, or is zero.

    Each text is pooled like a question, so with onnxruntime its bytes depend neither on its batch nor on who read it.
    """
    return list(map(_pool_compactly, model.encode_inputs([model.tokenize_message(text) for text in texts])))


def encode_question(model: SentenceModel, text: str) -> EncodedQuestion:
    """Read a text as a query."""
    query = model.tokenize_query(text)
    tokens = model.encode_input(query)
    is_alike = query.ids == model.tokenize_message(text).ids
    return EncodedQuestion(tokens, _pool_compactly(tokens) if is_alike else None)


def is_read_alike(model: SentenceModel, text: str) -> bool:
    """Return whether one pass serves a text as a query and as a message.

    It does not if the query is cut, or loses its question marks: the output for each token depends on all others.
    """
    return model.tokenize_query(text).ids == model.tokenize_message(text).ids


def _pool_compactly(tokens: QueryTokens) -> bytes:
    if len(tokens.words) == SPECIAL_TOKEN_COUNT:  # the text has nothing to read
        return bytes(RECALL_VECTOR_BYTES)
    vector = tokens.outputs.sum(axis=0, dtype=np.float32)
    vector *= np.iinfo(np.int8).max / np.abs(vector).max(initial=1e-9)
    return bytes(np.rint(vector).astype(np.int8))
