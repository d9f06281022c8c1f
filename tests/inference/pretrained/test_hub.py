"""Real models of the hub that are not laid out as the default ones."""

from pathlib import Path

import pytest
from huggingface_hub import constants

from engram.errors import ConfigError
from engram.inference.pretrained.sentence_model import SentenceModel
from tests.inference.pretrained.hub import minilm, require_model

pytestmark = pytest.mark.slow


def test_another_architecture_is_refused_before_its_weights_are_downloaded(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    name = "sentence-transformers/all-mpnet-base-v2"
    monkeypatch.setattr(constants, "HF_HUB_CACHE", str(tmp_path))
    require_model(name)

    with pytest.raises(ConfigError, match=r"'mpnet'.* BERT, RoBERTa, XLM-RoBERTa and DistilBERT.* EMBEDDER=openai"):
        SentenceModel.load(name)

    files = {path.name for path in tmp_path.glob("*/snapshots/**/*") if path.is_file()}
    assert "tokenizer_config.json" in files
    assert all(file.endswith(".json") for file in files)


def test_an_onnx_export_without_modules_gives_the_vectors_of_its_model() -> None:
    name, text = "Xenova/all-MiniLM-L6-v2", "My sister Ana is allergic to nuts."
    require_model(name)

    assert SentenceModel.load(name).embed([text])[0] @ minilm().embed([text])[0] > 0.98
