"""A data folder whose log lacks entries: the start and `verify` refuse it, and their advice works."""

import shutil
from pathlib import Path

import pytest

from engram.cli.dispatch import main
from engram.errors import CorruptionError, LostEntriesError
from engram.events import encode
from engram.log.consensus.types import Entry, HardState
from engram.log.disk.completeness import refuse_loss
from engram.log.disk.write_plan import AppendRequest
from engram.node.lost_entries import LossGuard
from engram.node.storage import open_log, open_node_storage
from engram.observability.metrics import Metrics
from engram.projections.primary.store import PrimaryStore
from engram.settings.config import Config
from engram.util.clock import SystemClock
from tests.cli.data_folder import DataFolder, conversation, message

pytestmark = pytest.mark.slow

MEMBER = {"NODE_ID": "1", "RAFT_ADDR": "127.0.0.1:9001"}
LOSSES = {
    "wal": (["raft/engram.db-wal"], "after-5-of-6"),
    "wal and read models": (["raft/engram.db-wal", "projections.db*"], "after-5-of-6"),
    "all beside the log": (["raft/engram.db-*", "projections.db*"], "after-5"),
    "all but the databases": (["raft/engram.db-*", "running"], "after-5-of-6"),
    "log": (["raft/engram.db", "projections.db*"], "after-0-of-6"),
    "folder of the log": (["raft/*", "running"], "after-0-of-6"),
}
"""The files that are deleted, and the name of that loss."""


def config(folder: Path, **settings: str) -> Config:
    return Config.from_env({"ENGRAM_DATA_DIR": str(folder), **settings})


@pytest.fixture
async def killed(tmp_path: Path) -> Path:
    """The folder of a killed node. It had three messages at its last clean stop, and a fourth is in the write-ahead log."""
    running = DataFolder(tmp_path / "running")
    await running.write(conversation())
    late = Entry(term=1, index=6, data=encode(message("s1", "late", "the late one")))
    log = await open_log(config(running.path), refuse_loss)
    await log.append([AppendRequest(entries=[late], hard_state=HardState(term=1, vote=1, commit=5))])
    store = await PrimaryStore.open(running.projections_path)
    await store.apply([late])
    await store.close()
    (running.path / "running").touch()
    shutil.copytree(running.path, tmp_path / "killed")
    await log.close()
    return tmp_path / "killed"


def delete(folder: Path, patterns: list[str]) -> None:
    for path in [path for pattern in patterns for path in folder.glob(pattern)]:
        path.unlink()


def find_files_with(folder: Path, text: bytes) -> list[Path]:
    return [path for path in folder.rglob("*") if path.is_file() and text in path.read_bytes()]


async def count_messages(folder: Path, **settings: str) -> int:
    async with open_node_storage(
        config(folder, **settings), clock=SystemClock(), metrics=Metrics(version="t")
    ) as storage:
        await storage.wait_caught_up()
        return (await storage.store.counts()).messages


async def test_a_killed_node_with_all_its_files_starts(killed: Path) -> None:
    assert await count_messages(killed) == 4


@pytest.mark.parametrize("loss", LOSSES)
async def test_a_loss_is_refused_until_its_name_is_set(killed: Path, loss: str) -> None:
    patterns, name = LOSSES[loss]
    delete(killed, patterns)

    for settings in ({}, {}, {"ENGRAM_ACCEPT_LOSS": "after-5-of-99"}):
        with pytest.raises(LostEntriesError, match=f"may be missing.* set ENGRAM_ACCEPT_LOSS={name}$"):
            await count_messages(killed, **settings)

    remaining = 0 if name.startswith("after-0") else 3
    assert await count_messages(killed, ENGRAM_ACCEPT_LOSS=name) == remaining
    assert await count_messages(killed) == remaining
    assert not find_files_with(killed, b"the late one")


@pytest.mark.parametrize("loss", [loss for loss, (_, name) in LOSSES.items() if name.startswith("after-5")])
def test_verify_names_the_same_loss(killed: Path, loss: str, capsys: pytest.CaptureFixture[str]) -> None:
    patterns, name = LOSSES[loss]
    delete(killed, patterns)

    assert main(["verify", "--data-dir", str(killed)]) == 1
    assert f"ENGRAM_ACCEPT_LOSS={name}\n" in "".join(capsys.readouterr())


def test_a_refused_start_has_the_exit_code_that_systemd_does_not_restart(killed: Path) -> None:
    delete(killed, ["raft/engram.db-wal"])

    assert main(["serve", "--data-dir", str(killed)]) == 2


@pytest.mark.parametrize(("settings", "remedy"), [({}, "`engram restore`"), (MEMBER, "move this data folder away")])
async def test_a_damaged_log_names_the_way_on(tmp_path: Path, settings: dict[str, str], remedy: str) -> None:
    folder = DataFolder(tmp_path)
    await folder.write(conversation())
    folder.alter(folder.log_path, b"says number 1", b"says number 7")

    with pytest.raises(CorruptionError, match=f"log entry 3: fails its checksum.*{remedy}"):
        await count_messages(tmp_path, **settings)


async def test_a_member_is_told_to_keep_its_folder(killed: Path) -> None:
    delete(killed, ["raft/engram.db-wal"])

    with pytest.raises(LostEntriesError, match=r"move this data folder away .* Only if no member has those writes"):
        await count_messages(killed, **MEMBER)


async def test_read_models_of_another_log_are_refused(killed: Path) -> None:
    log = await open_log(config(killed), refuse_loss)
    await log.append([AppendRequest(entries=[Entry(term=9, index=6)], hard_state=HardState(term=9))])
    await log.close()

    with pytest.raises(LostEntriesError, match=r"has an entry of term 9 where .* has applied entry 6 of term 1"):
        await count_messages(killed)


async def test_what_the_read_models_have_applied_counts_as_committed(killed: Path) -> None:
    """Otherwise a leader with another history could replace the last acknowledged entry unnoticed."""
    log = await open_log(config(killed), refuse_loss)
    assert log.state.commit == 5

    await LossGuard(config(killed)).check_read_models(log)

    assert log.state.commit == 6
    await log.close()
