"""The real MiniLM, from the hub: without a network and a copy from before, what needs it is skipped, and says so."""

import pytest

from engram.errors import ConfigError
from engram.inference.pretrained.model_files import resolve_model_folder
from engram.inference.pretrained.sentence_model import MINILM, SentenceModel, get_sentence_model


def minilm() -> SentenceModel:
    """Return the model."""
    require_model(MINILM)
    return get_sentence_model(MINILM)


def require_model(name: str) -> None:
    """Skip the test unless the hub gives the model."""
    try:
        resolve_model_folder(name, ())
    except ConfigError as error:
        pytest.skip(f"NOT CHECKED: {error}")
