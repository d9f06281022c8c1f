"""A model's files are found in a folder, or in what the hub's client keeps; else the message says what to do."""

from collections.abc import Sequence
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread

import pytest
from huggingface_hub import constants

from engram.errors import ConfigError
from engram.inference.pretrained.files import folder_of
from engram.inference.pretrained.sentence_model import MINILM

REVISION = "1110a243fdf4706b3f48f1d95db1a4f5529b4d41"


@pytest.fixture(autouse=True)
def kept(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A machine without a network; where the hub's client keeps models on it."""
    monkeypatch.setattr(constants, "HF_HUB_CACHE", str(tmp_path / "kept"))
    monkeypatch.setattr(constants, "HF_HUB_OFFLINE", True)
    return tmp_path / "kept"


def keep(kept: Path, name: str, files: Sequence[str], revision: str = REVISION) -> Path:
    """Put a model where a download would have."""
    model = kept / f"models--{name.replace('/', '--')}"
    folder = model / "snapshots" / revision
    folder.mkdir(parents=True)
    (model / "refs").mkdir()
    (model / "refs" / "main").write_text(revision)
    for file in files:
        (folder / file).write_text("{}")
    return folder


def test_a_folder_is_taken_as_it_is(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "models" / "mine").mkdir(parents=True)
    monkeypatch.chdir(tmp_path)

    assert folder_of(str(tmp_path / "models" / "mine"), ["config.json"]) == tmp_path / "models" / "mine"
    assert folder_of("models/mine", ()) == Path("models/mine")


@pytest.mark.parametrize("place", ["/nowhere/mine", "./mine", "../mine"])
def test_a_folder_that_is_not_there_is_not_looked_for_on_the_hub(place: str) -> None:
    with pytest.raises(ConfigError, match=f"there is no folder {place}"):
        folder_of(place, ())


def test_a_model_that_was_downloaded_needs_no_network(kept: Path) -> None:
    folder = keep(kept, "someone/a-model", ["config.json", "model.safetensors"])

    assert folder_of("someone/a-model", ["config.json", "model.safetensors"]) == folder


def test_a_model_that_is_there_is_used_without_a_word_to_the_hub(kept: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Left to itself, the hub's client tells it once a day who asks, whether a file is there or not."""
    folder = keep(kept, "someone/a-model", ["config.json"])
    asked = []

    class Hub(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            asked.append(self.path)
            self.send_error(HTTPStatus.SERVICE_UNAVAILABLE)

        def log_message(self, *_: object) -> None:
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Hub) as hub:
        Thread(target=hub.serve_forever).start()
        monkeypatch.setattr(constants, "HF_HUB_OFFLINE", False)
        monkeypatch.setattr(constants, "HF_HOME", str(kept))
        monkeypatch.setattr(constants, "ENDPOINT", f"http://127.0.0.1:{hub.server_port}")
        found = folder_of("someone/a-model", ["config.json"])
        before = list(asked)
        with pytest.raises(ConfigError, match="503 Service Unavailable"):
            folder_of("someone/another", ())
        hub.shutdown()

    assert (found, before) == (folder, [])
    assert asked == ["/api/models/someone/another/revision/main"]


def test_without_a_network_the_message_says_how_to_bring_the_model() -> None:
    with pytest.raises(ConfigError) as refused:
        folder_of("someone/a-model", ())

    assert "the model hub did not provide 'someone/a-model'" in str(refused.value)
    assert "hf download someone/a-model --include '*.json' --include model.safetensors --local-dir" in str(
        refused.value
    )
    assert "ENGRAM_EMBEDDER_MODEL" in str(refused.value)


def test_a_name_that_no_model_can_have_is_refused_with_what_is_wrong() -> None:
    with pytest.raises(ConfigError, match="did not provide 'a b/c': Repo id must use alphanumeric chars"):
        folder_of("a b/c", ())


def test_the_rest_of_a_model_that_is_there_in_part_is_asked_for(kept: Path) -> None:
    keep(kept, "someone/a-model", ["config.json"])

    with pytest.raises(ConfigError, match="the model hub did not provide 'someone/a-model'"):
        folder_of("someone/a-model", ["config.json", "model.safetensors"])


def test_a_revision_can_be_named(kept: Path) -> None:
    folder = keep(kept, "someone/a-model", ["config.json"])

    assert folder_of(f"someone/a-model@{REVISION}", ["config.json"]) == folder
    with pytest.raises(ConfigError, match="hf download someone/a-model --revision v2 "):
        folder_of("someone/a-model@v2", ["config.json"])


def test_a_default_model_is_of_its_pinned_revision_unless_only_another_was_downloaded(kept: Path) -> None:
    other = keep(kept, MINILM, ["config.json"], "a" * 40)
    before = folder_of(MINILM, ["config.json"])
    pinned = other.with_name(REVISION)
    pinned.mkdir()
    (pinned / "config.json").write_text("{}")

    assert (before, folder_of(MINILM, ["config.json"])) == (other, pinned)
