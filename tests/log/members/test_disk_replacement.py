"""A member whose disk was lost is taken in again by the leader."""

from collections.abc import Callable
from pathlib import Path

import pytest

from engram.errors import TimedOutError
from engram.log.members.changes import MembershipChanges
from engram.log.members.join_checks import has_lost_disk
from engram.log.wire.codec import Introduction
from tests.log.clusters import Node, Nodes, formed
from tests.log.nodes import until

pytestmark = pytest.mark.usefixtures("channels_end_here")


def healing(cluster: Nodes) -> None:
    """Let the nodes replace lost disks from their next start on."""
    for node in cluster.running:
        node.heals = True


async def restarted(cluster: Nodes) -> None:
    for node in cluster.running:
        await node.stop()
        await node.start()
    await cluster.until_led()


@pytest.mark.slow
async def test_a_voter_that_comes_back_with_an_empty_disk_gets_the_log_and_its_vote(tmp_path: Path) -> None:
    async with formed(tmp_path) as cluster:
        healing(cluster)
        await restarted(cluster)
        await cluster.leader.commit(b"one")
        lost = next(node for node in cluster.running if not node.replica.is_leader)

        await lost.crash()
        lost.wipe()
        await lost.start()
        await until(lambda: lost.replica.membership.voters == {1, 2, 3}, within_s=60)
        await cluster.until_equal()

        assert await lost.payloads() == [b"one"]
        assert lost.replica.membership.address_book[lost.id].store_id == lost.log.state.store_id
        assert not cluster.leader.replica.membership.address_book[lost.id].is_due


@pytest.fixture
def interrupted(monkeypatch: pytest.MonkeyPatch) -> Callable[[], None]:
    """Let no member be added again until this is called: the leader dies between the two entries."""
    adds = MembershipChanges.add_pending_rejoins

    async def dies(_: MembershipChanges) -> None:
        raise TimedOutError("killed between the two entries")

    monkeypatch.setattr(MembershipChanges, "add_pending_rejoins", dies)
    return lambda: monkeypatch.setattr(MembershipChanges, "add_pending_rejoins", adds)


async def removed(cluster: Nodes) -> Node:
    """Let the leader remove a member that lost its disk, and only that; return the member."""
    healing(cluster)
    await restarted(cluster)
    lost = next(node for node in cluster.running if not node.replica.is_leader)
    await lost.crash()
    lost.wipe()
    lost.heals = False
    await lost.start()
    others = [node for node in cluster.running if node is not lost]
    await until(lambda: all(lost.id in node.replica.membership.pending_rejoins for node in others), within_s=60)
    return lost


@pytest.mark.slow
async def test_next_leader_completes_an_interrupted_replacement(
    tmp_path: Path, interrupted: Callable[[], None]
) -> None:
    async with formed(tmp_path, 1, 2, 3, 4, 5) as cluster:
        lost = await removed(cluster)
        first = cluster.leader
        interrupted()
        await first.crash()

        await until(lambda: lost.replica.membership.voters == {1, 2, 3, 4, 5}, within_s=60)


@pytest.mark.slow
async def test_a_member_returns_though_all_nodes_restart_after_its_removal(
    tmp_path: Path, interrupted: Callable[[], None]
) -> None:
    async with formed(tmp_path) as cluster:
        lost = await removed(cluster)
        others = [node for node in cluster.running if node is not lost]
        await until(lambda: all(node.log.state.base_index >= node.replica.last_conf_change_index for node in others))
        for node in cluster.running:
            await node.crash()
        interrupted()
        for node in (*others, lost):
            await node.start()

        await until(lambda: lost.replica.membership.voters == {1, 2, 3}, within_s=60)


@pytest.mark.slow
async def test_a_member_that_an_operator_removes_meanwhile_stays_out(
    tmp_path: Path, interrupted: Callable[[], None]
) -> None:
    async with formed(tmp_path) as cluster:
        lost = await removed(cluster)
        leader = cluster.leader
        voters = sorted(leader.replica.membership.voters)

        await leader.cluster.change_membership(voters, retain=False, remove=[lost.id])
        interrupted()
        await MembershipChanges(leader.replica, leader.exchange).add_pending_rejoins()

        assert leader.replica.membership.ids == set(voters)
        assert not leader.replica.membership.pending_rejoins


async def test_node_with_memories_or_non_member_is_not_replaced() -> None:
    def node(**overrides: str | int) -> Introduction:
        fields = {
            "store_id": "new",
            "cluster_id": "",
            "address": "",
            "http_address": "",
            "claimed_by": "c",
            **overrides,
        }
        return Introduction(node_id=2, **fields)  # type: ignore[arg-type]

    assert has_lost_disk(node(), "c", "old")
    assert not has_lost_disk(node(), "c", "new")
    assert not has_lost_disk(node(last_index=1), "c", "old")
    assert not has_lost_disk(node(claimed_by="d"), "c", "old")
    assert not has_lost_disk(node(cluster_id="c"), "c", "old")
