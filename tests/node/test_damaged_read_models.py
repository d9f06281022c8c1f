"""A start rebuilds read models that it cannot trust, and keeps the others."""

import asyncio
import shutil
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest

from engram.errors import unwrap_exception_group
from engram.node import damaged_read_models
from engram.node.running_file import mark_running
from engram.node.storage import open_node_storage
from engram.observability.metrics import Metrics
from engram.util.clock import SystemClock
from tests.cli.data_folder import DataFolder, conversation
from tests.node.test_lost_entries import config, count_messages

pytestmark = pytest.mark.slow


@pytest.fixture
async def folder(tmp_path: Path) -> DataFolder:
    folder = DataFolder(tmp_path / "data")
    await folder.write(conversation())
    return folder


def zero_table(path: Path, table: str) -> None:
    with closing(sqlite3.connect(path)) as connection:
        (page,) = connection.execute("SELECT rootpage FROM sqlite_schema WHERE name = ?", (table,)).fetchone()
        (page_bytes,) = connection.execute("PRAGMA page_size").fetchone()
    with path.open("r+b") as file:
        file.seek((page - 1) * page_bytes)
        file.write(bytes(page_bytes))


def copy_while_running(folder: DataFolder) -> Path:
    copy = folder.path.with_name("copy")
    with mark_running(folder.path, folder.log_path):
        shutil.copytree(folder.path, copy)
    shutil.copy(copy / "running", folder.path)  # as a killed node leaves it
    return copy


async def test_malformed_read_models_are_rebuilt(folder: DataFolder, caplog: pytest.LogCaptureFixture) -> None:
    zero_table(folder.projections_path, "messages")

    assert await count_messages(folder.path) == 3
    assert "the read models are rebuilt from the log" in caplog.text


@pytest.mark.parametrize("is_copied", [False, True])
async def test_only_a_copy_of_a_running_folder_is_rebuilt(
    folder: DataFolder, caplog: pytest.LogCaptureFixture, *, is_copied: bool
) -> None:
    copy = await asyncio.to_thread(copy_while_running, folder)

    assert await count_messages(copy if is_copied else folder.path) == 3
    assert ("the read models are rebuilt from the log" in caplog.text) is is_copied


async def test_damage_that_stops_a_node_is_mended_by_the_next_start(
    folder: DataFolder, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(damaged_read_models, "CHECK_BYTES_MAX", 0)
    zero_table(folder.projections_path, "messages")
    settings = config(folder.path)

    with pytest.raises(ExceptionGroup) as raised:
        async with open_node_storage(settings, clock=SystemClock(), metrics=Metrics(version="t")) as storage:
            await storage.store.digest()

    error = await asyncio.to_thread(damaged_read_models.add_advice, unwrap_exception_group(raised.value), settings)
    assert str(error).endswith("start the node again, and it rebuilds it from the log")
    assert await count_messages(folder.path) == 3
