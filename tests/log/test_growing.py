"""One node becomes a cluster and grows: in whatever order that is asked for, on nodes with and without memories."""

from pathlib import Path

import pytest

from engram.errors import ConflictError, InvalidError, NotClusteredError, NotReadyError
from engram.log.consensus.types import Change, ChangeKind
from engram.log.members.changes import MembershipChanges
from tests.log.clusters import formed, nodes
from tests.log.nodes import until

pytestmark = pytest.mark.usefixtures("channels_end_here")


@pytest.mark.slow
async def test_a_node_that_ran_alone_becomes_a_cluster_of_one_and_gets_a_second(tmp_path: Path) -> None:
    async with nodes(tmp_path) as cluster:
        alone = await cluster.with_memories(1, b"one", b"two")
        await cluster.start(2)

        await alone.cluster.initialize()
        await alone.cluster.add_learner(2, cluster[2].address, None)
        await alone.cluster.change_membership([1, 2], retain=False)
        await alone.commit(b"three")
        await cluster.until_equal()

        assert await cluster[2].payloads() == [b"one", b"two", b"three"]
        assert [member.address for member in cluster[2].cluster.status().members] == [alone.address, cluster[2].address]


@pytest.mark.slow
async def test_a_cluster_of_one_that_does_not_name_its_voter_yet_does_so_before_it_grows(tmp_path: Path) -> None:
    async with nodes(tmp_path) as cluster:
        alone = await cluster.with_memories(1, b"one")
        await alone.log.join_cluster("made by 0.1.0")  # which wrote nothing else
        alone.exchange.transport.join_cluster("made by 0.1.0")
        await cluster.start(2)

        await alone.cluster.add_learner(2, cluster[2].address, None)
        await alone.cluster.change_membership([1, 2], retain=False)
        await cluster.until_equal()

        assert await cluster[2].payloads() == [b"one"]


async def test_a_node_in_no_cluster_adds_nobody(tmp_path: Path) -> None:
    async with nodes(tmp_path) as cluster:
        alone = await cluster.with_memories(1, b"one")
        await cluster.start(2)

        with pytest.raises(NotClusteredError, match="node 1 belongs to no cluster yet: form one first"):
            await alone.cluster.add_learner(2, cluster[2].address, None)
        with pytest.raises(NotClusteredError):
            await alone.cluster.change_membership([1, 2], retain=False)

        assert cluster[2].log.state.cluster_id == ""


@pytest.mark.slow
async def test_only_the_node_with_memories_forms_the_cluster(tmp_path: Path) -> None:
    async with nodes(tmp_path) as cluster:
        alone = await cluster.with_memories(1, b"one")
        await cluster.start(2, 3)
        cluster.know_each_other()

        with pytest.raises(ConflictError, match=r"node 1 has memories: ask it at http://127\.0\.0\.1:3001") as raised:
            await cluster[2].cluster.initialize()
        await alone.cluster.initialize()
        await cluster.until_equal()

        assert raised.value.code == "has_memories"
        assert [await node.payloads() for node in cluster.running] == [[b"one"]] * 3


@pytest.mark.slow
async def test_of_several_nodes_with_memories_none_forms_a_cluster(tmp_path: Path) -> None:
    async with nodes(tmp_path) as cluster:
        for node_id in (1, 2, 3):
            await cluster.with_memories(node_id, b"of node %d" % node_id)
        cluster.know_each_other()

        for node_id in (1, 2, 3):
            with pytest.raises(ConflictError, match="nodes 1, 2 and 3 have memories of their own") as raised:
                await cluster[node_id].cluster.initialize()
            assert raised.value.code == "has_memories"

        assert [node.log.state.cluster_id for node in cluster.running] == ["", "", ""]


@pytest.mark.slow
async def test_several_nodes_that_lead_alone_take_no_writes_once_they_know_of_each_other(tmp_path: Path) -> None:
    async with nodes(tmp_path) as cluster:
        one, other = [await cluster.with_memories(node_id, b"mine") for node_id in (1, 2)]
        assert one.cluster.is_leader

        cluster.know_each_other()
        await until(lambda: not (one.cluster.is_leader or other.cluster.is_leader))
        assert "nodes 1 and 2 have memories of their own" in other.cluster.status().trouble
        await other.crash()
        other.wipe()
        await other.start()

        await until(lambda: one.cluster.is_leader)
        assert one.cluster.status().trouble == ""


@pytest.mark.slow
async def test_a_node_with_memories_is_not_added_until_its_folder_is_empty(tmp_path: Path) -> None:
    async with formed(tmp_path, 1, 2) as cluster:
        await cluster.leader.commit(b"ours")
        other = await cluster.with_memories(3, *(b"%d" % number for number in range(30)))

        with pytest.raises(
            ConflictError, match=r"node 3 has memories of its own.* move its data folder away"
        ) as raised:
            await cluster.leader.cluster.add_learner(3, other.address, None)
        assert raised.value.code == "has_memories"
        assert cluster.leader.replica.membership.ids == {1, 2}
        await other.crash()
        other.wipe()
        await other.start()
        await cluster.leader.cluster.add_learner(3, other.address, None)

        assert await other.payloads() == [b"ours"]


async def test_node_with_memories_refuses_a_cluster_that_believes_it_empty(tmp_path: Path) -> None:
    async with formed(tmp_path, 1) as cluster:
        other = await cluster.with_memories(3, b"mine")
        refused = cluster.leader.exchange.transport

        refused.add_peer(3, other.address)  # as a leader of an older version does
        cluster.leader.replica.membership.address_book[3] = other.exchange.own_member
        await until(lambda: refused.status()[3].refusal is not None)

        assert "node 3 has memories of its own" in refused.status()[3].last_error
        assert other.log.state.cluster_id == ""
        await other.commit(b"and more")


@pytest.mark.slow
async def test_interrupted_formation_is_resumed(tmp_path: Path) -> None:
    async with nodes(tmp_path) as cluster:
        alone = await cluster.with_memories(1, b"one")
        await cluster.start(2, 3)
        alone.peers.update({2: cluster[2].address, 3: cluster[3].address})
        await alone.log.join_cluster("c")  # and then it was killed
        await alone.crash()
        await alone.start()
        await alone.replica.wait_ready()

        await alone.cluster.initialize()
        await cluster.until_equal()

        assert alone.replica.membership.voters == {1, 2, 3}
        assert await cluster[3].payloads() == [b"one"]


@pytest.mark.slow
async def test_a_removed_node_forms_nothing_and_can_be_added_again(tmp_path: Path) -> None:
    async with formed(tmp_path) as cluster:
        removed = next(node for node in cluster.running if not node.replica.is_leader)
        staying = sorted({1, 2, 3} - {removed.id})
        await cluster.leader.cluster.change_membership(staying, retain=False)
        await until(lambda: removed.id not in removed.replica.membership.ids)

        with pytest.raises(ConflictError, match=f"node {removed.id} was removed from cluster"):
            await removed.cluster.initialize()
        await cluster.leader.cluster.add_learner(removed.id, removed.address, None)
        await cluster.leader.cluster.change_membership([1, 2, 3], retain=False)

        await cluster.until_equal()


@pytest.mark.slow
async def test_change_is_refused_without_a_live_majority_of_the_new_voters(tmp_path: Path) -> None:
    async with formed(tmp_path) as cluster:
        leader = cluster.leader
        dead, alive = (node for node in cluster.running if node is not leader)
        await dead.crash()

        with pytest.raises(NotReadyError, match=rf"only \[{leader.id}\] answer.* remove one of those first"):
            await leader.cluster.change_membership([leader.id, dead.id], retain=False)
        await leader.commit(b"one")
        await leader.cluster.change_membership([leader.id, alive.id], retain=False)

        await leader.commit(b"two")


@pytest.mark.slow
async def test_a_node_that_was_removed_while_a_change_waited_gets_no_vote(tmp_path: Path) -> None:
    async with formed(tmp_path) as cluster:
        leader = cluster.leader
        removed = next(node for node in cluster.running if node is not leader)
        await leader.cluster.change_membership(sorted({1, 2, 3} - {removed.id}), retain=False)

        with pytest.raises(InvalidError, match=f"node {removed.id} is no member any more: add it again"):
            await MembershipChanges(leader.replica, leader.exchange).commit_change(
                [Change(ChangeKind.ADD_VOTER, removed.id)], {}
            )

        assert removed.id not in leader.replica.membership.ids


@pytest.mark.slow
async def test_a_node_with_another_disk_counts_for_no_majority(tmp_path: Path) -> None:
    async with formed(tmp_path) as cluster:
        leader = cluster.leader
        wiped = next(node for node in cluster.running if node is not leader)
        await wiped.crash()
        wiped.wipe()
        await wiped.start()

        with pytest.raises(NotReadyError, match=rf"of the resulting voters \[{wiped.id}\], only \[\] answer"):
            await leader.cluster.change_membership([wiped.id], retain=True)
