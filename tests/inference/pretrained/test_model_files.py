"""A model's files are found in a folder, or in what the hub's client keeps; else the message says what to do."""

from collections.abc import Sequence
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread

import pytest
from huggingface_hub import constants

from engram.errors import ConfigError
from engram.inference.pretrained.model_files import resolve_model_folder
from engram.inference.pretrained.sentence_model import MINILM

REVISION = "1110a243fdf4706b3f48f1d95db1a4f5529b4d41"


@pytest.fixture(autouse=True)
def hub_cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A machine without a network; where the hub's client keeps models on it."""
    monkeypatch.setattr(constants, "HF_HUB_CACHE", str(tmp_path / "kept"))
    monkeypatch.setattr(constants, "HF_HUB_OFFLINE", True)
    return tmp_path / "kept"


def add_to_cache(hub_cache: Path, name: str, files: Sequence[str], revision: str = REVISION) -> Path:
    """Put a model where a download would have."""
    model = hub_cache / f"models--{name.replace('/', '--')}"
    folder = model / "snapshots" / revision
    folder.mkdir(parents=True)
    (model / "refs").mkdir()
    (model / "refs" / "main").write_text(revision)
    for file in files:
        (folder / file).write_text("{}")
    return folder


def test_local_model_folder_is_used_directly(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "models" / "mine").mkdir(parents=True)
    monkeypatch.chdir(tmp_path)

    assert resolve_model_folder(str(tmp_path / "models" / "mine"), ["config.json"]) == tmp_path / "models" / "mine"
    assert resolve_model_folder("models/mine", ()) == Path("models/mine")


@pytest.mark.parametrize("location", ["/nowhere/mine", "./mine", "../mine"])
def test_missing_folder_is_not_looked_up_on_the_hub(location: str) -> None:
    with pytest.raises(ConfigError, match=f"there is no folder {location}"):
        resolve_model_folder(location, ())


@pytest.mark.slow
def test_a_model_that_was_downloaded_needs_no_network(hub_cache: Path) -> None:
    folder = add_to_cache(hub_cache, "someone/a-model", ["config.json", "model.safetensors"])

    assert resolve_model_folder("someone/a-model", ["config.json", "model.safetensors"]) == folder


@pytest.mark.slow
def test_cached_model_is_used_without_contacting_the_hub(hub_cache: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Left to itself, the hub's client tells it once a day who asks, whether a file is there or not."""
    folder = add_to_cache(hub_cache, "someone/a-model", ["config.json"])
    requested_paths = []

    class Hub(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            requested_paths.append(self.path)
            self.send_error(HTTPStatus.SERVICE_UNAVAILABLE)

        def log_message(self, *_: object) -> None:
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Hub) as hub:
        Thread(target=hub.serve_forever).start()
        monkeypatch.setattr(constants, "HF_HUB_OFFLINE", False)
        monkeypatch.setattr(constants, "HF_HOME", str(hub_cache))
        monkeypatch.setattr(constants, "ENDPOINT", f"http://127.0.0.1:{hub.server_port}")
        resolved = resolve_model_folder("someone/a-model", ["config.json"])
        before = list(requested_paths)
        with pytest.raises(ConfigError, match="503 Service Unavailable"):
            resolve_model_folder("someone/another", ())
        hub.shutdown()

    assert (resolved, before) == (folder, [])
    assert requested_paths == ["/api/models/someone/another/revision/main"]


@pytest.mark.slow
def test_offline_error_explains_how_to_download_the_model() -> None:
    with pytest.raises(ConfigError) as refused:
        resolve_model_folder("someone/a-model", ())

    assert "the model hub did not provide 'someone/a-model'" in str(refused.value)
    assert "hf download someone/a-model --include '*.json' --include model.safetensors --local-dir" in str(
        refused.value
    )
    assert "ENGRAM_EMBEDDER_MODEL" in str(refused.value)


def test_invalid_model_name_is_refused_with_the_reason() -> None:
    with pytest.raises(ConfigError, match="did not provide 'a b/c': Repo id must use alphanumeric chars"):
        resolve_model_folder("a b/c", ())


def test_partly_cached_model_is_downloaded_again(hub_cache: Path) -> None:
    add_to_cache(hub_cache, "someone/a-model", ["config.json"])

    with pytest.raises(ConfigError, match="the model hub did not provide 'someone/a-model'"):
        resolve_model_folder("someone/a-model", ["config.json", "model.safetensors"])


def test_a_revision_can_be_named(hub_cache: Path) -> None:
    folder = add_to_cache(hub_cache, "someone/a-model", ["config.json"])

    assert resolve_model_folder(f"someone/a-model@{REVISION}", ["config.json"]) == folder
    with pytest.raises(ConfigError, match="hf download someone/a-model --revision v2 "):
        resolve_model_folder("someone/a-model@v2", ["config.json"])


def test_a_default_model_is_of_its_pinned_revision_also_if_another_was_downloaded(hub_cache: Path) -> None:
    other = add_to_cache(hub_cache, MINILM, ["config.json"], "a" * 40)
    with pytest.raises(ConfigError, match="is not on this machine"):
        resolve_model_folder(MINILM, ["config.json"], downloads=False)
    pinned = other.with_name(REVISION)
    pinned.mkdir()
    (pinned / "config.json").write_text("{}")

    assert resolve_model_folder(MINILM, ["config.json"]) == pinned
