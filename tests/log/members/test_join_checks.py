"""Who may form a cluster with whom, and who may join one."""

import pytest

from engram.errors import ConflictError
from engram.log.members.join_checks import can_join_any_cluster, check_can_form, check_can_join, check_same_disk
from engram.log.wire.codec import Introduction
from engram.log.wire.handshake import FORMING_CLUSTER_ID


def node(node_id: int, **overrides: str | int) -> Introduction:
    fields = {
        "store_id": f"s{node_id}",
        "cluster_id": "",
        "address": f"node-{node_id}:9001",
        "http_address": "",
        **overrides,
    }
    return Introduction(node_id=node_id, **fields)  # type: ignore[arg-type]


EMPTY = node(2)


@pytest.mark.parametrize(
    ("own", "others", "code", "why"),
    [
        (node(1), [EMPTY, node(3, last_index=9)], "has_memories", "node 3 has memories: ask it"),
        (
            node(1, last_index=1),
            [EMPTY, node(3, last_index=9)],
            "has_memories",
            "that of node 3 has the longest log, up to entry 9",
        ),
        (node(1), [node(3, cluster_id=FORMING_CLUSTER_ID)], "already_clustered", "is forming a cluster just now"),
        (node(1), [node(3, cluster_id="c")], "already_clustered", "about to join cluster c"),
        (
            node(1),
            [node(3, cluster_id="c", last_index=9)],
            "already_clustered",
            "run `engram cluster add 1 node-1:9001`",
        ),
        (
            node(1, last_index=1),
            [node(3, cluster_id="c", last_index=9)],
            "already_clustered",
            "move its data folder away",
        ),
        (node(1), [node(3, claimed_by="c")], "already_clustered", "node 3 is a member of cluster c"),
        (node(1, claimed_by="c"), [EMPTY], "already_clustered", "node 1 is a member of cluster c"),
    ],
)
def test_forming_is_refused_if_it_would_lose_data(
    own: Introduction, others: list[Introduction], code: str, why: str
) -> None:
    with pytest.raises(ConflictError, match=why) as raised:
        check_can_form(own, others)

    assert raised.value.code == code


@pytest.mark.parametrize("own", [node(1), node(1, last_index=9)])
def test_one_node_may_bring_a_log(own: Introduction) -> None:
    check_can_form(own, [EMPTY, node(3)])


def test_joining_node_must_be_empty_or_a_former_member() -> None:
    check_can_join(EMPTY, "c")
    check_can_join(node(2, cluster_id="c", last_index=9), "c")

    for stranger, code in [(node(2, last_index=1), "has_memories"), (node(2, cluster_id="d"), "already_clustered")]:
        with pytest.raises(ConflictError, match="move its data folder away") as raised:
            check_can_join(stranger, "c")
        assert raised.value.code == code


def test_member_must_have_its_recorded_disk() -> None:
    check_same_disk(EMPTY, "s2")
    check_same_disk(EMPTY, "")

    with pytest.raises(ConflictError, match="Remove node 2 first, then add it again"):
        check_same_disk(EMPTY, "another")
    with pytest.raises(ConflictError, match="Remove node 2 first, move its data folder away"):
        check_same_disk(node(2, last_index=1), "another")


def test_only_an_empty_unclaimed_node_can_join_any_cluster() -> None:
    assert can_join_any_cluster(EMPTY)
    assert not any(map(can_join_any_cluster, [node(2, last_index=1), node(2, cluster_id="c"), node(2, claimed_by="c")]))


def test_a_second_node_with_the_id_of_a_member_that_answers_gets_another_id() -> None:
    with pytest.raises(ConflictError, match=r"answers at 10\.0\.0\.2:9001: start the node at .* with a NODE_ID"):
        check_same_disk(node(2), "another", "10.0.0.2:9001")
