"""Downloads by the hub's real client, from a stand-in for the hub whose weights never end."""

import json
import os
import shutil
import signal
import subprocess
import sys
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Event, Thread

import pytest
from huggingface_hub import constants

from engram.errors import ConfigError
from engram.inference.pretrained import download
from engram.inference.pretrained.model_files import PINNED_REVISIONS, resolve_model_folder
from engram.inference.pretrained.sentence_model import MINILM
from tests.deadlines import DEADLINE_S, wait_until
from tests.inference.pretrained.tiny import write_model
from tests.server_process import ServerProcess, find_free_port, local_node_environ
from tests.test_recall_model_node import CHORES, call, write

pytestmark = [pytest.mark.node, pytest.mark.long]

WEIGHTS = "model.safetensors"


class Hub(ThreadingHTTPServer):
    def __init__(self, folder: Path) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        model = Path(write_model(folder / "model"))
        self.files = {name: (model / name).read_bytes() for name in ("config.json", "tokenizer.json")}
        self.files[WEIGHTS] = bytes(4 * download.CHUNK_BYTES)
        self.cache = folder / "home" / "hub"
        self.environ = {"HF_HOME": str(folder / "home"), "HF_ENDPOINT": f"http://127.0.0.1:{self.server_port}"}
        self.authorizations = set()
        self.is_silent = False
        self.error_status = None
        self.hung_up = Event()

    def list_partial_files(self) -> list[Path]:
        return list(self.cache.glob("*/blobs/model*.incomplete"))

    def wait_for_half(self) -> None:
        wait_until(lambda: any(path.stat().st_size for path in self.list_partial_files()))


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        hub, commit = self.server, PINNED_REVISIONS[MINILM]
        hub.authorizations.add(self.headers["Authorization"])
        if hub.is_silent:
            self.wait_for_hang_up()
            return
        if hub.error_status:
            self.send_error(hub.error_status)
            return
        name = self.path.rpartition("/")[2]
        listing = [{"type": "file", "path": path, "size": len(data), "oid": path} for path, data in hub.files.items()]
        about = listing if "/tree/" in self.path else {"id": "model", "sha": commit}
        body = hub.files.get(name, json.dumps(about).encode())
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("ETag", name.replace(".", ""))
        self.send_header("X-Repo-Commit", commit)
        self.end_headers()
        if self.command == "GET" and name == WEIGHTS:
            self.wait_for_hang_up(body[: len(body) // 2])
        elif self.command == "GET":
            self.wfile.write(body)

    def do_HEAD(self) -> None:
        self.do_GET()

    def wait_for_hang_up(self, data: bytes = b"") -> None:
        with suppress(OSError):
            self.wfile.write(data)
            self.rfile.read()
        self.server.hung_up.set()

    def log_message(self, *_: object) -> None:
        pass


@pytest.fixture
def hub(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    with Hub(tmp_path) as hub:
        for name in [name for name in os.environ if name.startswith(("HF_", "HUGGING"))]:
            monkeypatch.delenv(name)
        hub.environ["HF_HUB_DOWNLOAD_TIMEOUT"] = "600"  # only engram hangs up
        monkeypatch.setenv("HF_HOME", hub.environ["HF_HOME"])
        monkeypatch.setattr(constants, "HF_HUB_CACHE", str(hub.cache))
        monkeypatch.setattr(constants, "HF_HUB_OFFLINE", False)
        monkeypatch.setattr(constants, "ENDPOINT", hub.environ["HF_ENDPOINT"])
        Thread(target=hub.serve_forever, args=[0.01]).start()
        yield hub
        hub.shutdown()


@pytest.fixture
def starting_node(hub: Hub, tmp_path: Path):
    """A node that has half of its embedder."""
    command = [sys.executable, "-m", "engram", "serve", "--port", "0"]
    with subprocess.Popen(
        command,
        cwd=tmp_path,
        env=local_node_environ() | hub.environ | {"EMBEDDER": "minilm", "ENGRAM_DATA_DIR": "data"},
    ) as node:
        try:
            hub.wait_for_half()
            yield node
        finally:
            node.kill()


@pytest.mark.parametrize(
    ("name", "token", "expected"),
    [(MINILM, "", None), (MINILM, "hf_set", "Bearer hf_set"), ("someone/private", "", "Bearer hf_saved")],
)
def test_a_default_model_gets_no_saved_login(
    hub: Hub, monkeypatch: pytest.MonkeyPatch, name: str, token: str, expected: str | None
) -> None:
    hub.cache.mkdir(parents=True)
    hub.cache.with_name("token").write_text("hf_saved")
    monkeypatch.setenv("HF_TOKEN", token)

    folder = resolve_model_folder(name, ["config.json"])

    assert (folder / "config.json").read_bytes() == hub.files["config.json"]
    assert hub.authorizations == {expected}


@pytest.mark.parametrize("name", ["HF_HUB_ETAG_TIMEOUT", "HF_HUB_DOWNLOAD_TIMEOUT"])
def test_a_timeout_of_many_years_does_not_fail_the_download(
    hub: Hub, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv(name, str(10**13))
    monkeypatch.setattr(constants, name, 10**13)

    folder = resolve_model_folder(MINILM, ["config.json"])

    assert (folder / "config.json").read_bytes() == hub.files["config.json"]


def test_a_silent_hub_fails_the_download(hub: Hub, monkeypatch: pytest.MonkeyPatch) -> None:
    hub.is_silent = True
    monkeypatch.setattr(download, "STALL_S", 0.3)
    monkeypatch.setattr(constants, "HF_HUB_DOWNLOAD_TIMEOUT", 0)
    monkeypatch.setattr(constants, "HF_HUB_ETAG_TIMEOUT", 0)

    with pytest.raises(ConfigError, match=f"no progress for 0.3 s.* --revision {PINNED_REVISIONS[MINILM]}"):
        resolve_model_folder(MINILM, ["config.json"])


def test_a_node_stops_during_the_download_of_its_embedder(hub: Hub, starting_node: subprocess.Popen) -> None:
    starting_node.send_signal(signal.SIGTERM)

    assert starting_node.wait(DEADLINE_S) == 0
    assert hub.hung_up.wait(DEADLINE_S)
    assert hub.list_partial_files() == []


@pytest.mark.long
def test_a_partial_file_is_removed_only_after_its_node_was_killed(hub: Hub, starting_node: subprocess.Popen) -> None:
    def look_for_model() -> list[Path]:
        resolve_model_folder(MINILM, ["config.json"])
        return hub.list_partial_files()

    assert look_for_model()

    starting_node.kill()

    assert hub.hung_up.wait(DEADLINE_S)
    wait_until(lambda: not look_for_model())


def test_the_download_of_the_recall_model_leaves_nothing_even_if_its_node_is_killed(hub: Hub, tmp_path: Path) -> None:
    with ServerProcess(tmp_path, find_free_port(), hub.environ | {"ENGRAM_RECALL_MODEL": "minilm"}) as node:
        write(node, "past", CHORES)
        hub.wait_for_half()

        node.kill()

        assert hub.hung_up.wait(DEADLINE_S)
        wait_until(lambda: not hub.list_partial_files())
        assert "Traceback" not in node.log


@pytest.mark.parametrize(
    ("setting", "status", "exit_code"),
    [("RERANKER", 521, 1), ("EMBEDDER", 521, 1), ("RERANKER", 404, 2), ("RERANKER", 401, 2)],
)
def test_a_hub_that_is_down_is_no_wrong_setting(
    hub: Hub, tmp_path: Path, setting: str, status: int, exit_code: int
) -> None:
    """After 2, systemd's unit leaves the node down. 521 is a CDN's status for a server that is down; a 503 is retried for 25 s."""
    hub.error_status = status
    environ = local_node_environ() | hub.environ | {setting: "minilm", "ENGRAM_DATA_DIR": "data"}
    command = [sys.executable, "-m", "engram", "serve", "--port", "0"]

    result = subprocess.run(command, cwd=tmp_path, env=environ, capture_output=True, text=True, check=False)

    assert result.returncode == exit_code, result.stderr
    assert "the model hub did not provide" in result.stderr


def test_a_hub_that_refuses_connections_is_unavailable(hub: Hub, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(constants, "ENDPOINT", f"http://127.0.0.1:{find_free_port()}")

    with pytest.raises(download.HubUnavailableError):
        resolve_model_folder("someone/a-model", ["config.json"])


def test_a_hub_that_goes_down_before_the_weights_is_unavailable(hub: Hub) -> None:
    resolve_model_folder("someone/a-model", ["config.json"])
    hub.error_status = 503

    with pytest.raises(download.HubUnavailableError):
        resolve_model_folder("someone/a-model", ["config.json"], [WEIGHTS])


@pytest.mark.parametrize("name", ["a b/c", "someone/a-model"], ids=["name", "cache"])
def test_a_wrong_name_or_cache_is_a_wrong_setting(hub: Hub, name: str) -> None:
    hub.cache.parent.mkdir()
    hub.cache.touch()

    with pytest.raises(download.DownloadError) as refused:
        resolve_model_folder(name, ["config.json"])

    assert not isinstance(refused.value, download.HubUnavailableError)


def test_a_model_on_this_machine_needs_no_free_space(hub: Hub) -> None:
    folder = resolve_model_folder(MINILM, ["config.json"])

    assert resolve_model_folder(MINILM, ["config.json"], free_bytes_min=2**62) == folder


def test_the_recall_model_is_not_downloaded_near_the_reserve(hub: Hub, tmp_path: Path) -> None:
    reserve_mb = shutil.disk_usage(tmp_path).free // 2**20 * 3 // 4
    settings = {"ENGRAM_RECALL_MODEL": "minilm", "ENGRAM_DISK_RESERVE_MB": str(reserve_mb)}

    with ServerProcess(tmp_path, find_free_port(), hub.environ | settings) as node:
        write(node, "past", CHORES)

        wait_until(lambda: "minilm: cannot be downloaded: the disk of HF_HOME has" in str(call(node, "GET", "/ready")))
        write(node, "later", CHORES[:1])
        assert "MB are needed for the download and for later writes" in node.log
        assert hub.authorizations == set()
