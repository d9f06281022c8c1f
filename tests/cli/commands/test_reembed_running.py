"""`engram reembed --url`: a running node moved from the command line, which may stop and look again."""

import asyncio
import os
import signal
import subprocess
import sys
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from engram.inference.builtin_embedder import MODEL
from tests.cli.conftest import Run
from tests.fake_openai import FakeOpenAI
from tests.server_process import ServerProcess
from tests.test_reembed_node import BATCH, NEW, Gate, wait_until_reembedded, write

pytestmark = [pytest.mark.node, pytest.mark.long]

PROJECT = Path(__file__).parents[3]


@pytest.fixture
async def server(tmp_path: Path, free_port: int) -> AsyncIterator[ServerProcess]:
    node = ServerProcess(tmp_path, free_port)
    await asyncio.to_thread(node.start)
    await write(free_port, range(200))
    yield node
    node.kill()


@pytest.fixture
async def openai() -> AsyncIterator[FakeOpenAI]:
    async with FakeOpenAI(8) as running:
        yield running


def command(folder: Path, *arguments: str) -> subprocess.Popen[str]:
    return subprocess.Popen(
        [sys.executable, "-m", "engram", "reembed", *arguments],
        cwd=folder,
        env={"PATH": os.environ["PATH"], "PYTHONPATH": str(PROJECT)},
        stderr=subprocess.PIPE,
        text=True,
    )


async def wait_for_exit(process: subprocess.Popen[str]) -> tuple[int, str]:
    _, stderr = await asyncio.to_thread(process.communicate)
    return process.returncode, stderr


def arguments(server: ServerProcess, openai: FakeOpenAI) -> list[str]:
    return ["--url", server.url, "--embedder", "openai", "--model", NEW, "--dimension", "8", "--base-url", openai.url]


async def test_command_shows_the_migration_and_reattaches_after_a_stop(
    server: ServerProcess, openai: FakeOpenAI, tmp_path: Path
) -> None:
    openai.always = gate = Gate(batches=1)
    first = command(tmp_path, *arguments(server, openai))
    assert first.stderr is not None
    line = await asyncio.to_thread(first.stderr.readline)
    first.send_signal(signal.SIGINT)
    stopped, stderr = await wait_for_exit(first)

    second = command(tmp_path, *arguments(server, openai))
    assert second.stderr is not None
    first_line = await asyncio.to_thread(second.stderr.readline)
    gate.opened.set()
    done, finished = await wait_for_exit(second)
    watching, watch_output = await wait_for_exit(command(tmp_path, "--url", server.url))

    assert line == f"moving to {NEW}: 200 messages\n"
    assert stopped == 130, stderr
    assert first_line == "that move is under way\n"
    assert done == 0, finished
    assert f"200 of 200 messages embedded with {NEW}, 0 refused" in finished
    assert (watching, watch_output) == (0, f"200 of 200 messages embedded with {NEW}, 0 refused\n")


@pytest.mark.node
async def test_refused_messages_are_counted_and_set_the_exit_code(
    server: ServerProcess, openai: FakeOpenAI, tmp_path: Path
) -> None:
    openai.poison = "note 77 "

    code, stderr = await wait_for_exit(command(tmp_path, *arguments(server, openai)))

    assert code == 1
    assert stderr.endswith(f"199 of 200 messages embedded with {NEW}, 1 refused\n")


@pytest.mark.node
async def test_different_migration_is_rejected_while_one_runs(
    server: ServerProcess, openai: FakeOpenAI, tmp_path: Path
) -> None:
    openai.always = gate = Gate(batches=1)
    first = command(tmp_path, *arguments(server, openai))
    assert first.stderr is not None
    await asyncio.to_thread(first.stderr.readline)

    code, stderr = await wait_for_exit(command(tmp_path, "--url", server.url, "--embedder", "builtin"))
    gate.opened.set()
    await wait_for_exit(first)
    done = await wait_until_reembedded(server.port)

    assert code == 1
    assert f"{BATCH} of 200 messages are; wait until it is done (reembedding_running)" in stderr
    assert (done["model"], done["done"]) == (NEW, 200)


@pytest.mark.node
async def test_rejection_by_the_node_is_reported(server: ServerProcess, tmp_path: Path, closed_port: int) -> None:
    url = ["--url", server.url]
    away = ["--embedder", "openai", "--model", NEW, "--dimension", "8", "--base-url", f"http://127.0.0.1:{closed_port}"]

    same = await wait_for_exit(command(tmp_path, *url, "--embedder", "builtin"))
    silent = await wait_for_exit(command(tmp_path, *url, *away))
    nothing = await wait_for_exit(command(tmp_path, *url))

    assert (same[0], "is in use already (embedder_in_use)" in same[1]) == (1, True)
    assert (silent[0], "the embedder cannot be reached (embedder_unavailable)" in silent[1]) == (1, True)
    assert nothing == (0, f"nothing is being moved: {MODEL} is in use\n")


def test_unreachable_node_is_reported(run: Run, closed_port: int) -> None:
    result = run("reembed", "--url", f"127.0.0.1:{closed_port}")

    assert result.code == 1
    assert f"no node answers at http://127.0.0.1:{closed_port}/admin/reembed" in result.err


def test_embedder_option_requires_a_url(run: Run) -> None:
    result = run("reembed", "--embedder", "minilm")

    assert result.code == 2
    assert "need --url" in result.err
