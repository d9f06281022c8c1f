"""`make data` keeps only downloads that have their checksum, continues after an interruption, and cuts the subsets."""

import hashlib
import json
import lzma
import os
import re
import shutil
import subprocess
import sys
import threading
from collections.abc import Iterator
from functools import partial
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest

from benchmarks.recall.agent_runs import RUNS_FILE
from benchmarks.recall.datasets import AUDIT_FILE, FILES, MORE_FILES
from benchmarks.recall.public_histories import PUBLISHED_FILES
from engram.settings.config import Config
from tests.server_process import PROJECT
from tools.public_data import DATASETS, Dataset, cut_list, cut_questions, fetch_missing, join_chats

FILES_SERVED = {
    "list.json": b'["one", "two", "thr\\u00e9e", "four"]',
    "questions.json": b'[{"question_id": "c"}, {"question_id": "b"}, {"question_id": "a", "answer": 3}]',
    "1/chat.json": b'["hello"]',
    "1/questions.json": b'{"abstention": []}',
}


class FileServer(HTTPServer):
    """Serves `FILES_SERVED`, and notes the path and range of each request."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), FileHandler)
        self.requests: list[tuple[str, str | None]] = []
        self.has_ranges = True
        self.hangs_up_in: str | None = None

    def dataset(self, target: str, files: list[str], build) -> Dataset:
        sha256 = hashlib.sha256(b"".join(FILES_SERVED.get(name, b"") for name in files)).hexdigest()
        return Dataset(target, f"http://127.0.0.1:{self.server_port}", files, sha256, build)


class FileHandler(BaseHTTPRequestHandler):
    server: FileServer

    def do_GET(self) -> None:
        name, byte_range = self.path[1:], self.headers["Range"]
        self.server.requests.append((name, byte_range))
        if name not in FILES_SERVED:
            self.send_error(404)
            return
        offset = int(byte_range[len("bytes=") : -1]) if byte_range and self.server.has_ranges else 0
        body = FILES_SERVED[name][offset:]
        self.send_response(416 if not body else 206 if offset else 200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body[:5] if name == self.server.hangs_up_in else body)

    def log_message(self, *_: object) -> None:
        pass


@pytest.fixture
def server() -> Iterator[FileServer]:
    with FileServer() as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        yield server
        server.shutdown()
        thread.join()


@pytest.fixture
def scripts(server: FileServer) -> Dataset:
    return server.dataset("scripts", ["1/chat.json", "list.json"], shutil.copytree)


def read_files(folder: Path) -> dict[str, bytes]:
    return {path.relative_to(folder).as_posix(): path.read_bytes() for path in folder.rglob("*") if path.is_file()}


def test_subsets_are_cut_and_the_downloads_removed(server: FileServer, tmp_path: Path) -> None:
    chat = ("1/chat.json", "1/questions.json")
    datasets = [
        server.dataset("data/list.xz", ["list.json"], partial(cut_list, "list.json", 3)),
        server.dataset("data/questions.xz", ["questions.json"], partial(cut_questions, "questions.json", ("c", "a"))),
        server.dataset("data/chats.xz", list(chat), partial(join_chats, {"500K-1": chat})),
    ]

    code = fetch_missing(datasets, tmp_path)

    assert code == 0
    assert {name: json.loads(lzma.decompress(packed)) for name, packed in read_files(tmp_path).items()} == {
        "data/list.xz": ["one", "two", "thrée"],
        "data/questions.xz": [{"question_id": "a", "answer": 3}, {"question_id": "c"}],
        "data/chats.xz": {"500K-1": {"chat": ["hello"], "probing_questions": {"abstention": []}}},
    }


def test_two_subsets_of_a_file_download_it_once(server: FileServer, tmp_path: Path) -> None:
    datasets = [server.dataset(f"{stop}.xz", ["list.json"], partial(cut_list, "list.json", stop)) for stop in (1, 2)]

    code = fetch_missing(datasets, tmp_path)

    assert (code, sorted(read_files(tmp_path))) == (0, ["1.xz", "2.xz"])
    assert server.requests == [("list.json", None), ("list.json", "bytes=36-")]


def test_a_second_run_downloads_nothing(server: FileServer, scripts: Dataset, tmp_path: Path) -> None:
    fetch_missing([scripts], tmp_path)
    server.requests.clear()

    code = fetch_missing([scripts], tmp_path)

    assert (code, server.requests) == (0, [])


def test_files_with_another_checksum_are_refused_and_deleted(
    scripts: Dataset, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    code = fetch_missing([scripts._replace(sha256="0" * 64)], tmp_path)

    assert (code, read_files(tmp_path)) == (1, {})
    assert f"have the SHA-256 {scripts.sha256}, not {'0' * 64}" in capsys.readouterr().err


@pytest.mark.parametrize("has_ranges", [True, False])
def test_an_interrupted_download_is_continued(
    server: FileServer, scripts: Dataset, tmp_path: Path, capsys: pytest.CaptureFixture[str], *, has_ranges: bool
) -> None:
    server.hangs_up_in, server.has_ranges = "list.json", has_ranges
    assert fetch_missing([scripts], tmp_path) == 1
    assert "the connection closed after 5 of 36 bytes; run `make data` again" in capsys.readouterr().err
    assert not (tmp_path / "scripts").exists()
    server.hangs_up_in = None

    code = fetch_missing([scripts], tmp_path)

    assert (code, server.requests[-1]) == (0, ("list.json", "bytes=5-"))
    assert read_files(tmp_path) == {f"scripts/{name}": FILES_SERVED[name] for name in scripts.files}


def test_an_interrupted_build_is_repeated(scripts: Dataset, tmp_path: Path) -> None:
    def interrupt(_: Path, output: Path) -> None:
        output.mkdir()
        raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        fetch_missing([scripts._replace(build=interrupt)], tmp_path)

    code = fetch_missing([scripts], tmp_path)

    assert (code, sorted(read_files(tmp_path))) == (0, ["scripts/1/chat.json", "scripts/list.json"])


def test_a_source_that_fails_does_not_stop_the_others(
    server: FileServer, scripts: Dataset, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    gone = server.dataset("gone", ["gone.json"], shutil.copytree)
    lacking = server.dataset("lacking.xz", ["questions.json"], partial(cut_questions, "questions.json", ("a", "z")))

    code = fetch_missing([gone, lacking, scripts], tmp_path)

    errors = capsys.readouterr().err
    assert (code, [path.name for path in tmp_path.glob("[!.]*")]) == (1, ["scripts"])
    assert "/gone.json: HTTP Error 404" in errors
    assert "questions.json lacks the questions z" in errors


def test_every_file_that_the_benchmarks_read_is_downloaded() -> None:
    in_makefile = re.findall(r"\$\(PUBLIC_DATA\)/(\S+)", (PROJECT / "Makefile").read_text())
    names = (*FILES.values(), *MORE_FILES.values(), *PUBLISHED_FILES.values(), AUDIT_FILE, RUNS_FILE, *in_makefile)
    needed = {f"data/{name}" for name in names}

    assert {dataset.target for dataset in DATASETS} == {*needed, "raft-testdata"}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("value", "folder"), [("", "downloads"), ("../elsewhere", "../elsewhere"), ("/srv/x", "/srv/x")]
)
def test_data_dir_names_the_folder_whatever_the_current_one_is(value: str, folder: str, tmp_path: Path) -> None:
    program = "from tools import public_data as data; print(data.CONVERSATIONS_DIR); print(data.RAFT_SCRIPTS_DIR)"
    environ = {**os.environ, "DATA_DIR": value, "PYTHONPATH": str(PROJECT)}

    output = subprocess.check_output([sys.executable, "-c", program], cwd=tmp_path, env=environ, text=True)

    assert output.splitlines() == [str(PROJECT / folder / "data"), str(PROJECT / folder / "raft-testdata")]


def test_a_node_ignores_data_dir() -> None:
    config = Config.from_env({"DATA_DIR": "/srv/public"})

    assert (config.data_dir, config.warnings) == (Path("data"), ())
