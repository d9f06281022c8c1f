"""Memory goes to an embedding server only if the node was told so, or if its folder has that server's vectors. Texts are model-written."""

import asyncio
import json
import shutil
import subprocess
import sys
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import aiohttp
import pytest

from engram.node.settings_file import FILE_NAME
from tests.cluster.waiting import wait_until
from tests.fake_openai import FakeOpenAI
from tests.server_process import ServerDiedError, ServerProcess, find_free_port, local_node_environ

pytestmark = [pytest.mark.node, pytest.mark.long]

CHOSEN = {"EMBEDDER": "openai"}


@pytest.fixture
async def openai() -> AsyncIterator[FakeOpenAI]:
    async with FakeOpenAI(dimension=1536) as server:
        yield server


@pytest.fixture
def app(openai: FakeOpenAI) -> dict[str, str]:
    """Return the variables that an app has for its own chat model."""
    return {"OPENAI_API_KEY": "sk-of-the-app", "OPENAI_BASE_URL": openai.url}


@asynccontextmanager
async def serve(folder: Path, environ: Mapping[str, str]) -> AsyncIterator[ServerProcess]:
    node = ServerProcess(folder, find_free_port(), environ)
    try:
        await asyncio.to_thread(node.start)
        yield node
        assert await asyncio.to_thread(node.stop) == 0
    finally:
        await asyncio.to_thread(node.kill)


async def call(node: ServerProcess, method: str, path: str, body: object = None) -> Any:
    async with aiohttp.request(method, node.url + path, json=body, raise_for_status=True) as response:
        return json.loads(await response.read() or "null")


async def say(node: ServerProcess, word: str) -> None:
    """Add a message, and wait for its vectors."""
    await call(node, "POST", "/sessions/s/messages", {"id": word, "role": "user", "content": f"I have {word}."})

    async def is_embedded() -> bool:
        return (await call(node, "GET", f"/sessions/s/messages/{word}"))["embedding"] == "done"

    await wait_until(is_embedded, "the message is embedded", within_s=60)


async def run_command(folder: Path, *arguments: str) -> None:
    command = [sys.executable, "-m", "engram", *arguments]
    await asyncio.to_thread(subprocess.run, command, cwd=folder, env=local_node_environ(), check=True)


def published_embedder(node: ServerProcess) -> str:
    return json.loads((node.data / FILE_NAME).read_text())["EMBEDDER"]


async def test_an_apps_variables_send_nothing_from_a_new_or_an_older_folder(
    tmp_path: Path, openai: FakeOpenAI, app: dict[str, str]
) -> None:
    async with serve(tmp_path, app) as node:
        await say(node, "lupus")
    async with serve(tmp_path, {**app, "EMBEDDING_MODEL": "nomic", "EMBEDDING_DIMENSION": "768"}) as node:
        await say(node, "gout")
        assert published_embedder(node) == "'builtin'"

    assert openai.requests == []
    assert openai.url not in node.log


async def test_a_folder_with_a_servers_vectors_keeps_it_and_names_it(
    tmp_path: Path, openai: FakeOpenAI, app: dict[str, str]
) -> None:
    async with serve(tmp_path, app | CHOSEN) as node:
        await say(node, "lupus")

    async with serve(tmp_path, app) as node:
        await say(node, "gout")
        assert published_embedder(node) == "'openai'"

    assert [text for text in openai.texts if text.startswith("I have")] == ["I have lupus.", "I have gout."]
    assert f"{openai.url} gets all messages and queries, private ones too" in node.log
    assert "memory uses that model until `engram reembed`" in node.log


@pytest.mark.parametrize("batches", [0, 10], ids=["replayed before it listens", "replayed while it listens"])
async def test_a_restored_folder_keeps_the_server_until_it_is_emptied(
    tmp_path: Path, openai: FakeOpenAI, app: dict[str, str], batches: int
) -> None:
    async with serve(tmp_path, app | CHOSEN) as node:
        for batch in range(batches):
            many = [{"role": "user", "content": f"Line {batch} {number}"} for number in range(300)]
            await call(node, "POST", "/sessions/s/messages", {"messages": many})
        await say(node, "lupus")
    await run_command(tmp_path, "backup", "a.backup")
    shutil.rmtree(node.data)
    await run_command(tmp_path, "restore", "a.backup")

    async with serve(tmp_path, app) as node:
        await say(node, "gout")
        await run_command(tmp_path, "verify", "--url", node.url)
        await call(node, "DELETE", "/sessions/s")
    async with serve(tmp_path, app) as node:
        await say(node, "asthma")
    async with serve(tmp_path, {}) as node:
        await say(node, "migraine")

    assert [text for text in openai.texts if text.startswith("I have")] == ["I have lupus.", "I have gout."]


async def test_the_texts_of_one_model_do_not_go_to_the_server_of_another(
    tmp_path: Path, openai: FakeOpenAI, app: dict[str, str]
) -> None:
    async with FakeOpenAI() as own:
        settings = {"OPENAI_BASE_URL": own.url, "EMBEDDING_MODEL": "nomic", "EMBEDDING_DIMENSION": "8"}
        async with serve(tmp_path, settings | CHOSEN) as node:
            await say(node, "lupus")

    with pytest.raises(ServerDiedError, match=r'vectors are of model nomic .* set EMBEDDER="openai"'):
        async with serve(tmp_path, app):
            pass

    assert openai.requests == []


async def test_a_folder_that_was_moved_to_another_model_while_it_ran_stays_with_it(
    tmp_path: Path, openai: FakeOpenAI, app: dict[str, str]
) -> None:
    """Its stored override names the server's default model as that of the settings."""
    async with serve(tmp_path, app | CHOSEN) as node:
        await say(node, "lupus")
        await run_command(tmp_path, "reembed", "--url", node.url, "--embedder=openai", "--model=m", "--dimension=1536")

    async with serve(tmp_path, app) as node:
        await say(node, "gout")

    assert "I have gout." in openai.texts
    assert "to embed them with m " in node.log
