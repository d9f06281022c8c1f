"""Who may form a cluster with whom, and who may join one."""

import pytest

from engram.errors import ConflictError
from engram.log.members.join_checks import check_disk, check_forming, check_joining, is_free
from engram.log.wire.codec import Introduction
from engram.log.wire.handshake import FORMING


def node(node_id: int, **said: str | int) -> Introduction:
    known = {"store_id": f"s{node_id}", "cluster_id": "", "address": f"node-{node_id}:9001", "http_address": "", **said}
    return Introduction(node_id=node_id, **known)  # type: ignore[arg-type]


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
        (node(1), [EMPTY, node(3, settled_index=9)], "has_memories", "node 3 has memories"),  # an older version
        (node(1), [node(3, cluster_id=FORMING)], "already_clustered", "is forming a cluster just now"),
        (node(1), [node(3, cluster_id="c")], "already_clustered", "about to join cluster c"),
        (
            node(1),
            [node(3, cluster_id="c", last_index=9)],
            "already_clustered",
            "run `engram cluster add 1 node-1:9001`",
        ),
        (node(1, last_index=1), [node(3, cluster_id="c", last_index=9)], "already_clustered", "empty its data folder"),
        (node(1), [node(3, claimed_by="c")], "already_clustered", "node 3 is a member of cluster c"),
        (node(1, claimed_by="c"), [EMPTY], "already_clustered", "node 1 is a member of cluster c"),
    ],
)
def test_a_cluster_is_not_formed_at_the_cost_of_what_a_node_holds(
    own: Introduction, others: list[Introduction], code: str, why: str
) -> None:
    with pytest.raises(ConflictError, match=why) as raised:
        check_forming(own, others)

    assert raised.value.code == code


@pytest.mark.parametrize("own", [node(1), node(1, last_index=9)])
def test_one_node_may_bring_a_log(own: Introduction) -> None:
    check_forming(own, [EMPTY, node(3)])


def test_who_joins_is_empty_or_was_a_member() -> None:
    check_joining(EMPTY, "c")
    check_joining(node(2, cluster_id="c", last_index=9), "c")

    for stranger, code in [(node(2, last_index=1), "has_memories"), (node(2, cluster_id="d"), "already_clustered")]:
        with pytest.raises(ConflictError, match="empty its data folder") as raised:
            check_joining(stranger, "c")
        assert raised.value.code == code


def test_a_member_has_the_disk_that_it_had() -> None:
    check_disk(EMPTY, "s2")
    check_disk(EMPTY, "")

    with pytest.raises(ConflictError, match="Remove node 2 first, then add it again"):
        check_disk(EMPTY, "another")
    with pytest.raises(ConflictError, match="Remove node 2 first, empty its data folder"):
        check_disk(node(2, last_index=1), "another")


def test_only_an_empty_node_that_nobody_misses_is_free() -> None:
    assert is_free(EMPTY)
    assert not any(map(is_free, [node(2, last_index=1), node(2, cluster_id="c"), node(2, claimed_by="c")]))


def test_a_second_node_with_the_id_of_a_member_that_answers_gets_another_id() -> None:
    with pytest.raises(ConflictError, match=r"answers at 10\.0\.0\.2:9001: start the node at .* with a NODE_ID"):
        check_disk(node(2), "another", "10.0.0.2:9001")
