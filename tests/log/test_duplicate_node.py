"""A copy of a member's data folder never takes part beside the member."""

import shutil
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from engram.errors import ConfigError
from engram.log.disk.sqlite import TAIL_CACHE_BYTES_MAX
from engram.log.duplicate_node import check_not_duplicate
from tests.log.clusters import OPTIONS, Node, Nodes, formed
from tests.log.nodes import until

pytestmark = pytest.mark.usefixtures("channels_end_here")


@asynccontextmanager
async def copied(folder: Path) -> AsyncIterator[tuple[Nodes, Node, Node]]:
    """Give a test a cluster, a member that is stopped, and a node that was not started yet, on a copy of its disk."""
    async with formed(folder) as cluster:
        first = next(node for node in cluster.running if not node.replica.is_leader)
        await first.stop()
        shutil.copytree(folder, folder / "copy")
        copy = Node(first.id, folder / "copy", options=OPTIONS, window_bytes_max=TAIL_CACHE_BYTES_MAX)
        try:
            yield cluster, first, copy
        finally:
            await copy.crash()


@pytest.mark.slow
async def test_a_copy_is_refused_while_the_member_runs(tmp_path: Path) -> None:
    async with copied(tmp_path) as (cluster, first, copy):
        await first.start()
        await cluster.until_led()
        await copy.start()

        with pytest.raises(ConfigError, match=f"node {first.id} runs at {first.address} already"):
            await check_not_duplicate(copy.log, copy.exchange.own_member, copy.exchange.transport)
        await until(lambda: "with a NODE_ID that no member has" in copy.cluster.status().trouble)
        await cluster.leader.commit(b"one")
        await cluster.until_equal()

        assert copy.replica.leader_id == 0


@pytest.mark.slow
async def test_moved_member_is_accepted_and_its_old_folder_is_refused_as_a_copy(tmp_path: Path) -> None:
    async with copied(tmp_path) as (cluster, first, moved):
        await moved.start()
        await check_not_duplicate(moved.log, moved.exchange.own_member, moved.exchange.transport)
        await cluster.leader.commit(b"one")
        await until(lambda: moved.replica.applied_index >= cluster.leader.replica.commit_index)

        await first.start()
        await until(lambda: f"runs at {moved.address} already" in first.cluster.status().trouble)
