"""The real MiniLM, from the hub: without a network and a copy from before, what needs it is skipped, and says so."""

import pytest

from engram.errors import ConfigError
from engram.inference.pretrained.files import folder_of
from engram.inference.pretrained.sentence_model import MINILM, SentenceModel, sentence_model


def minilm() -> SentenceModel:
    """Return the model."""
    need(MINILM)
    return sentence_model(MINILM)


def need(name: str) -> None:
    """Skip the test unless the hub gives the model."""
    try:
        folder_of(name, ())
    except ConfigError as error:
        pytest.skip(f"NOT CHECKED: {error}")
