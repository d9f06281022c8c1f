"""The payload level of each member is in the address book, so a leader knows it for members that it cannot ask."""

from pathlib import Path

import pytest

from tests.log.clusters import Node, Nodes, formed, nodes
from tests.log.nodes import until

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("channels_end_here")]


def recorded_levels(node: Node) -> dict[int, int]:
    return {node_id: member.level for node_id, member in node.replica.membership.address_book.items()}


async def restart_with_level(cluster: Nodes, node_id: int, level: int) -> None:
    await cluster[node_id].stop()
    cluster[node_id].level = level
    await cluster[node_id].start()
    await until(lambda: all(recorded_levels(node)[node_id] == level for node in cluster.running))
    await cluster.until_led()


async def restart_without(cluster: Nodes, absent_id: int) -> Node:
    """Cut the power of all nodes, start all but one, and return their leader."""
    everyone = cluster.running
    await cluster.until_equal()
    for node in everyone:
        await node.crash()
    for node in everyone:
        if node.id != absent_id:
            await node.start()
    leader = await cluster.until_led()
    await leader.commit(b"after the restart")
    return leader


async def test_a_restarted_majority_knows_the_level_of_the_absent_member(tmp_path: Path) -> None:
    async with nodes(tmp_path) as cluster:
        for node_id in (1, 2, 3):
            cluster.make(node_id).level = 8
            await cluster[node_id].start()
        cluster.know_each_other()
        await cluster[1].cluster.initialize()
        await cluster.until_led()

        leader = await restart_without(cluster, 3)

        assert leader.cluster.find_members_below_level(8) == []


async def test_an_absent_member_that_is_too_old_stays_protected(tmp_path: Path) -> None:
    async with formed(tmp_path) as cluster:
        for node_id, level in ((1, 8), (2, 8), (3, 8), (3, 5)):  # an upgrade, and a downgrade of one
            await restart_with_level(cluster, node_id, level)

        leader = await restart_without(cluster, 3)

        assert (leader.cluster.find_members_below_level(5), leader.cluster.find_members_below_level(6)) == ([], [3])


async def test_a_new_node_does_not_inherit_the_level_of_its_id(tmp_path: Path) -> None:
    async with formed(tmp_path) as cluster:
        await restart_with_level(cluster, 3, 8)
        leader = cluster[await cluster.leader.cluster.transfer_leadership(1)]
        await until(lambda: 3 not in leader.cluster.find_members_below_level(8))
        await leader.cluster.change_membership([1, 2], retain=False)
        await cluster[3].stop()
        cluster[3].wipe()
        cluster[3].level = 5
        await cluster[3].start()

        await leader.cluster.add_learner(3, cluster[3].address, None)

        assert 3 in leader.cluster.find_members_below_level(8)
