"""The real MiniLM from the model hub. Without a network or a cached copy, tests that need it are skipped with a reason."""

import pytest

from engram.errors import ConfigError
from engram.inference.pretrained.model_files import resolve_model_folder
from engram.inference.pretrained.sentence_model import MINILM, SentenceModel, get_sentence_model


def minilm() -> SentenceModel:
    """Return the model."""
    require_model(MINILM)
    return get_sentence_model(MINILM)


def require_model(name: str) -> None:
    """Skip the test unless the model is available from the hub."""
    try:
        resolve_model_folder(name, ())
    except ConfigError as error:
        pytest.skip(f"NOT CHECKED: {error}; with a network, `.venv/bin/hf download {name}` gets the model")
