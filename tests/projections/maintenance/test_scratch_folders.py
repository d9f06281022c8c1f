"""Scratch folders hold what agents said: none outlives its use."""

import subprocess
import sys
from pathlib import Path

import pytest

from engram.errors import StorageError
from engram.projections.maintenance.scratch_folders import (
    REPLAY_PREFIX,
    VERIFY_PREFIX,
    remove_abandoned_folders,
    scratch_folder,
)

HOLDER = """
import asyncio, sys
from pathlib import Path
from engram.projections.maintenance.scratch_folders import VERIFY_PREFIX, scratch_folder

async def hold():
    async with scratch_folder(Path(sys.argv[1]), VERIFY_PREFIX) as folder:
        (folder / "copy").write_text("somebody's text")
        print(folder, flush=True)
        await asyncio.Event().wait()

asyncio.run(hold())
"""


def list_folder(folder: Path) -> list[Path]:
    return list(folder.iterdir())


async def test_a_folder_is_gone_after_its_use(tmp_path: Path) -> None:
    async with scratch_folder(tmp_path, REPLAY_PREFIX) as folder:
        (folder / "copy").write_text("somebody's text")

    assert list_folder(tmp_path) == []


async def test_a_folder_is_gone_after_a_failure(tmp_path: Path) -> None:
    with pytest.raises(ValueError, match="in the middle"):
        async with scratch_folder(tmp_path, REPLAY_PREFIX):
            raise ValueError("in the middle")

    assert list_folder(tmp_path) == []


@pytest.mark.slow
def test_only_abandoned_scratch_folders_are_removed(tmp_path: Path) -> None:
    with subprocess.Popen([sys.executable, "-c", HOLDER, str(tmp_path)], stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        folder = Path(process.stdout.readline().strip())
        while_used = remove_abandoned_folders(tmp_path)
        process.kill()

    afterwards = remove_abandoned_folders(tmp_path)

    assert while_used == []
    assert afterwards == [folder]
    assert list_folder(tmp_path) == []


async def test_new_scratch_folder_removes_abandoned_ones(tmp_path: Path) -> None:
    left = tmp_path / ".verify-without-a-lock"
    left.mkdir()

    async with scratch_folder(tmp_path, VERIFY_PREFIX):
        assert not left.exists()


async def test_error_names_the_folder_if_it_cannot_be_created(tmp_path: Path) -> None:
    with pytest.raises(StorageError, match="no scratch folder can be made in /"):
        async with scratch_folder(tmp_path / "nowhere", VERIFY_PREFIX):
            pass
