"""What a data folder is opened as."""

from pathlib import Path

import pytest

from engram.errors import ConfigError
from engram.log.disk.completeness import refuse_loss
from engram.node.storage import open_log, open_node_storage
from engram.observability.metrics import Metrics
from engram.settings.config import Config
from engram.util.clock import SystemClock


def config(folder: Path, **settings: str) -> Config:
    return Config.from_env({"ENGRAM_DATA_DIR": str(folder), "RAFT_DB_PATH": str(folder / "log.db"), **settings})


async def test_log_of_a_cluster_member_is_not_opened_standalone(tmp_path: Path) -> None:
    log = await open_log(config(tmp_path, NODE_ID="1", RAFT_ADDR="127.0.0.1:9001"), refuse_loss)
    await log.join_cluster("c1")
    await log.close()

    with pytest.raises(ConfigError, match="belongs to node 1 of cluster c1: set NODE_ID"):
        await open_log(config(tmp_path), refuse_loss)

    reopened = await open_log(config(tmp_path, NODE_ID="1", RAFT_ADDR="127.0.0.1:9001"), refuse_loss)
    await reopened.close()


async def test_the_log_of_another_node_is_not_opened(tmp_path: Path) -> None:
    log = await open_log(config(tmp_path, NODE_ID="1", RAFT_ADDR="127.0.0.1:9001"), refuse_loss)
    await log.close()

    with pytest.raises(ConfigError, match="node 1; this is node 2"):
        await open_log(config(tmp_path, NODE_ID="2", RAFT_ADDR="127.0.0.1:9001"), refuse_loss)


async def test_a_node_that_ran_alone_may_join(tmp_path: Path) -> None:
    alone = await open_log(config(tmp_path), refuse_loss)
    await alone.close()

    joining = await open_log(config(tmp_path, NODE_ID="1", RAFT_ADDR="127.0.0.1:9001"), refuse_loss)

    assert joining.state.base_members.voters == (1,)
    await joining.close()


async def test_a_start_removes_the_copies_that_a_killed_command_left(tmp_path: Path) -> None:
    left = tmp_path / ".verify-abc"
    left.mkdir()
    (left / "projections.db").write_text("somebody's text")

    async with open_node_storage(config(tmp_path), clock=SystemClock(), metrics=Metrics(version="test")):
        assert not left.exists()
