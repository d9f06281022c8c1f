"""`-` as a file: it is a standard stream, or is refused."""

import asyncio
import json
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import IO

import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer

from engram.cli.files import CHUNK_BYTES
from tests.cli.conftest import Run
from tests.cli.data_folder import TEXT, DataFolder, conversation, deletion
from tests.server_process import PROJECT, ServerProcess, find_free_port

pytestmark = pytest.mark.long


def engram(
    *argv: str, stdin: bytes = b"", stdout: int | IO[bytes] = subprocess.PIPE
) -> subprocess.CompletedProcess[bytes]:
    environ = {**os.environ, "PYTHONPATH": str(PROJECT)}
    command = [sys.executable, "-m", "engram", *argv]
    return subprocess.run(command, input=stdin, stdout=stdout, stderr=subprocess.PIPE, env=environ, check=False)


@pytest.fixture(params=["stopped", "running"])
def source(request: pytest.FixtureRequest, folder: DataFolder) -> Iterator[list[str]]:
    """Yield the options that name a node with a conversation."""
    asyncio.run(folder.write(conversation()))
    if request.param == "stopped":
        yield []
        return
    with ServerProcess(folder.path.parent, find_free_port(), {"SUMMARIZER": "off"}) as node:
        yield ["--url", node.url]


@pytest.mark.node
def test_a_backup_in_a_pipe_is_restored_and_a_closed_pipe_fails(source: list[str], run: Run) -> None:
    Path("a.pub").write_text(run("key", "pair", "a.key").out)
    for name, encrypt, decrypt in (
        ("plain", [], []),
        ("sealed", ["--encrypt-to", "a.pub"], ["--decrypt-with", "a.key"]),
    ):
        result = engram("backup", *source, *encrypt, "-")
        reading, writing = os.pipe()
        os.close(reading)
        with os.fdopen(writing, "wb") as closed:
            failed = engram("backup", *source, *encrypt, "-", stdout=closed)

        assert result.returncode == 0, result.stderr
        assert result.stdout.startswith(b"age-encryption") == bool(encrypt)
        assert engram("restore", "-", *decrypt, "--data-dir", name, stdin=result.stdout).returncode == 0
        assert run("log", "show", "--text", "--data-dir", name).out.count(TEXT) >= 1
        assert failed.returncode == 1
        assert failed.stderr.endswith(b"closed before the end: what was written is incomplete\n")
    assert not Path("-").exists()


def list_files(folder: Path) -> list[Path]:
    return [path for path in folder.rglob("*") if path.is_file()]


@pytest.mark.node
@pytest.mark.parametrize("name", ["-", "/dev/stdin", "/dev/fd/0"])
def test_a_pipe_is_restored_only_if_it_is_whole_and_leaves_no_copy(folder: DataFolder, run: Run, name: str) -> None:
    asyncio.run(folder.write(conversation()))
    backup = engram("backup", "-").stdout

    cut = engram("restore", name, "--data-dir", "new", stdin=backup[:-20])
    files_after_cut = list_files(Path("new"))
    whole = engram("restore", name, "--data-dir", "new", stdin=backup)
    repeated = engram("restore", name, "--data-dir", "new", stdin=backup)

    assert (cut.returncode, files_after_cut) == (1, [])
    assert whole.returncode == 0, whole.stderr
    assert {path.parent.name for path in list_files(Path("new"))} == {"raft"}
    assert (repeated.returncode, b"there is data already" in repeated.stderr) == (2, True)


@pytest.mark.node
def test_a_restore_that_is_killed_during_its_copy_leaves_none(folder: DataFolder) -> None:
    command = [sys.executable, "-m", "engram", "restore", "-"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, env={**os.environ, "PYTHONPATH": str(PROJECT)}) as restore:
        restore.stdin.write(bytes(4 * CHUNK_BYTES))  # returns when most of it is copied
        restore.stdin.flush()
        restore.kill()

    assert folder.path.is_dir()
    assert list_files(folder.path) == []


@pytest.mark.node
def test_the_list_of_deletions_can_come_from_standard_input(folder: DataFolder, run: Run) -> None:
    asyncio.run(folder.write(conversation()))
    run("backup", "a.backup")
    asyncio.run(DataFolder(Path("later")).write([*conversation(), deletion("s1")]))
    deletions = run("export", "--only", "deletions", "--data-dir", "later", "-").out.encode()

    result = engram("restore", "a.backup", "--forgotten", "-", "--data-dir", "new", stdin=deletions)

    assert b"standard input has 1 deletion later than the backup" in result.stderr
    assert not any(TEXT.encode() in path.read_bytes() for path in list_files(Path("new")))


@pytest.mark.node
async def test_a_backup_that_breaks_off_fails(folder: DataFolder) -> None:
    await folder.write(conversation())
    whole = (await asyncio.to_thread(engram, "backup", "-")).stdout

    async def half(_: web.Request) -> web.Response:
        return web.Response(body=whole[: len(whole) // 2])

    app = web.Application()
    app.router.add_get("/backup", half)
    async with TestServer(app) as server:
        result = await asyncio.to_thread(engram, "backup", "--url", f"http://127.0.0.1:{server.port}", "-")

    assert (result.returncode, result.stdout) == (1, whole[: len(whole) // 2])


@pytest.mark.node
def test_messages_on_standard_input_are_detected_and_get_the_time_of_the_import(folder: DataFolder, run: Run) -> None:
    result = engram("import", "-", "--user", "ann", stdin=b'{"role": "user", "content": "Hi"}\n')

    assert result.returncode == 0, result.stderr
    created, appended = map(json.loads, run("log", "show", "--text", "--format", "json").out.splitlines())
    assert (created["user_id"], appended["text"]) == ("ann", "Hi")
    assert appended["at_ms"] > 1_700_000_000_000


@pytest.mark.parametrize(
    "argv",
    [
        "key pair -",
        "cluster certs - 1",
        "backup a.backup --encrypt-to -",
        "restore - --forgotten -",
        "restore a.backup --decrypt-with -",
        "restore a.backup --data-dir -",
        "replay --backup -",
        "key list --key-file -",
    ],
)
def test_dash_is_rejected_where_a_path_is_required(folder: DataFolder, run: Run, argv: str) -> None:
    result = run(*argv.split())

    assert result.code == 2
    assert "'-'" in result.err
    assert not Path("-").exists()
