"""The last node that is left of a cluster."""

from pathlib import Path

import pytest

from engram.errors import ConfigError
from engram.log.address_book import Member
from engram.log.consensus.types import ConfState, Entry
from engram.log.disk.sqlite import SqliteLog
from engram.log.members.disaster_recovery import check_no_survivors, check_recoverable, recover_cluster
from engram.log.wire.codec import Introduction
from tests.log.clusters import formed

pytestmark = pytest.mark.usefixtures("channels_end_here")

NOBODY: dict[int, str] = {}


def member(node_id: int) -> Introduction:
    return Introduction(
        node_id=node_id, store_id="s", cluster_id="c", address=f"node-{node_id}:9001", http_address="", last_index=7
    )


@pytest.mark.slow
async def test_the_last_node_leads_again_with_all_it_has_and_takes_others_in(tmp_path: Path) -> None:
    async with formed(tmp_path) as cluster:
        last, *lost = cluster.running
        await cluster.leader.commit(b"one", b"two")
        await cluster.until_equal()
        before = last.log.state.cluster_id
        for node in (*lost, last):
            await node.stop()

        log = await SqliteLog.open(tmp_path / f"{last.id}.db", node_id=last.id, members=ConfState())
        done = await recover_cluster(log, Member(address=last.address, store_id=log.state.store_id), NOBODY)
        await log.close()
        await last.start()
        await cluster.until_led()
        await last.commit(b"three")
        for node in lost:
            node.wipe()
            await node.start()
            await last.cluster.add_learner(node.id, node.address, None)
        await last.cluster.change_membership([1, 2, 3], retain=False)
        await cluster.until_equal()

        assert done.former_members.keys() == {node.id for node in lost}
        assert last.log.state.cluster_id == done.cluster_id != before
        assert await lost[0].payloads() == [b"one", b"two", b"three"]


async def test_recovery_drops_staged_entries_of_the_old_cluster(tmp_path: Path) -> None:
    async with formed(tmp_path, 1) as cluster:
        last = cluster[1]
        await last.stop()
        log = await SqliteLog.open(tmp_path / "1.db", members=ConfState())
        await log.stage_snapshot_entries([Entry(term=9, index=log.last_index() + 1, data=b"of another history")])

        await recover_cluster(log, Member(address=last.address), NOBODY)

        assert log.staged_index == log.last_index()
        await log.close()


@pytest.mark.slow
async def test_while_another_node_of_the_cluster_answers_nothing_is_recovered(tmp_path: Path) -> None:
    async with formed(tmp_path) as cluster:
        last, lost, alive = cluster.running
        await last.stop()
        await lost.stop()
        log = await SqliteLog.open(tmp_path / f"{last.id}.db", node_id=last.id, members=ConfState())
        before = log.state

        with pytest.raises(
            ConfigError, match=f"node {alive.id} at .* answers, and with node {last.id} that is a majority"
        ):
            await recover_cluster(log, Member(address=last.address), NOBODY)

        assert log.state == before
        await log.close()


def test_recovery_error_points_to_the_node_with_the_longest_log() -> None:
    with pytest.raises(ConfigError, match=r"node 2 .* up to entry 7 answers; node 1 has the log up to entry 9"):
        check_no_survivors(1, 9, [member(2)], cluster_size=5)

    check_no_survivors(1, 9, [], cluster_size=5)


def test_a_node_that_lost_no_cluster_or_has_nothing_is_not_recovered() -> None:
    with pytest.raises(ConfigError, match="belongs to no cluster"):
        check_recoverable(1, "", 5)
    with pytest.raises(ConfigError, match="has no entries"):
        check_recoverable(1, "c", 0)
