"""What a node, and the leader, say of who is out of the cluster."""

import logging
from pathlib import Path

import pytest

from engram.errors import ConflictError
from engram.log import cluster_overview
from engram.log.cluster_overview import AbsenceTracker, ParticipationState, explain_non_participation
from tests.log.clusters import formed, nodes
from tests.log.nodes import until

pytestmark = pytest.mark.usefixtures("channels_end_here")


@pytest.mark.slow
async def test_member_with_an_empty_disk_reports_the_claiming_cluster_and_forms_none(tmp_path: Path) -> None:
    async with formed(tmp_path) as cluster:
        holder, *wiped = cluster.running
        for node in wiped:
            await node.crash()
            node.wipe()
            node.peers = {other.id: other.address for other in wiped if other is not node}
        for node in wiped:
            await node.start()
        await until(lambda: all(node.exchange.claim is not None for node in wiped))

        for node in wiped:
            trouble = node.cluster.status().trouble
            assert f"cluster {holder.log.state.cluster_id} knows node {node.id} with another disk" in trouble
            assert f"`engram cluster remove {node.id}`" in trouble
            with pytest.raises(ConflictError, match="a new cluster would lack that cluster's data") as raised:
                await node.cluster.initialize()
            assert raised.value.code == "already_clustered"


@pytest.mark.slow
async def test_a_member_restored_from_a_backup_takes_no_writes_of_its_own(tmp_path: Path) -> None:
    async with formed(tmp_path) as cluster:
        restored = cluster[3]
        await restored.crash()
        restored.wipe()
        restored.is_standalone = True
        await restored.start()
        await until(lambda: restored.replica.is_leader)

        await until(lambda: restored.exchange.claim is not None)

        assert not restored.cluster.is_leader

        assert (
            "move the data folder here away, start this node, and `engram cluster add 3"
            in restored.cluster.status().trouble
        )


@pytest.mark.slow
async def test_a_removed_node_says_so_even_if_it_was_away_when_it_was_removed(tmp_path: Path) -> None:
    async with formed(tmp_path) as cluster:
        removed = next(node for node in cluster.running if not node.replica.is_leader)
        await removed.crash()
        await cluster.leader.cluster.change_membership(sorted({1, 2, 3} - {removed.id}), retain=False)

        await removed.start()

        await until(lambda: "was removed from cluster" in removed.cluster.status().trouble)


@pytest.mark.slow
async def test_last_of_three_nodes_reports_the_unreachable_addresses(tmp_path: Path) -> None:
    async with formed(tmp_path) as cluster:
        last, *others = cluster.running
        for node in others:
            await node.crash()

        await until(lambda: "2 of 3 voters are away" in last.cluster.status().trouble)

        for node in others:
            assert f"node {node.id}: no answer from {node.address}: " in last.cluster.status().trouble


async def test_a_node_that_waits_for_an_election_is_in_no_trouble(tmp_path: Path) -> None:
    async with nodes(tmp_path) as cluster:
        await cluster.start(1, 2)

        assert "POST /cluster/init on one of them" in cluster[1].cluster.status().trouble
        await cluster[1].cluster.initialize()

        assert cluster[1].cluster.status().trouble == ""


@pytest.mark.slow
async def test_leader_logs_the_absence_and_return_of_a_member(
    tmp_path: Path, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(cluster_overview, "ABSENCE_LOG_DELAY_S", 0)
    caplog.set_level(logging.INFO, cluster_overview.__name__)
    async with formed(tmp_path) as cluster:
        crashed = next(node for node in cluster.running if not node.replica.is_leader)
        await crashed.crash()
        await until(lambda: cluster.leader.cluster.absent_member_count == 1)
        await crashed.start()
        await until(lambda: cluster.leader.cluster.absent_member_count == 0)

    logged = [(record.levelname, record.message, record.member_id) for record in caplog.records]  # type: ignore[attr-defined]
    assert ("WARNING", "a member is away", crashed.id) in logged
    assert ("INFO", "a member is back", crashed.id) in logged


def test_absence_is_logged_at_most_once(
    caplog: pytest.LogCaptureFixture,
) -> None:
    caplog.set_level(logging.INFO, cluster_overview.__name__)
    tracker = AbsenceTracker()

    for now_s, missing in [(0, {2}), (1, set()), (2, {2}), (3, {2}), (4, {2}), (9, {2}), (10, set()), (11, set())]:
        tracker.update(dict.fromkeys(missing, "why"), {1, 2}, now_s)

    assert [record.message for record in caplog.records] == ["a member is away", "a member is back"]


def test_member_that_returns_without_its_disk_is_logged_again(caplog: pytest.LogCaptureFixture) -> None:
    tracker = AbsenceTracker()

    for now_s, refused in enumerate([(), (), (), (2,), (2,), (), (2,)]):
        tracker.update({2: f"why {now_s}"}, {1, 2}, now_s, refused)

    assert [record.reason for record in caplog.records] == ["why 2", "why 3"]  # type: ignore[attr-defined]


def test_each_half_of_a_joint_configuration_needs_a_majority_of_its_own() -> None:
    standing = ParticipationState(
        node_id=1,
        address="node-1:9001",
        cluster_id="c",
        has_log=True,
        members={1, 2, 3},
        voters=[(3,), (1, 2, 3)],
        leader_id=0,
        is_unknown_to_peers=False,
        claim=None,
        disconnected={3: "no answer"},
    )

    assert "no majority, since 1 of 1 voters are away: node 3: no answer" in explain_non_participation(standing)
    assert explain_non_participation(standing._replace(voters=[(1, 2, 3)])) == ""
