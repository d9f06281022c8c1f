"""A follower that has committed entries which its leader lacks, as after another member's disk was set back."""

import pytest

from engram.errors import DivergedLogError
from engram.log.consensus.types import ConfState, Entry, Message, MessageType, Snapshot, SnapshotMeta
from tests.log.consensus.cluster import Cluster

VOTERS = ConfState(voters=(1, 2, 3))


def follower_with_four_committed_entries() -> Cluster:
    """Node 1 has committed entry 1 of term 1, and 2 to 4 of term 2."""
    cluster = Cluster(3)
    entries = (Entry(1, 1), Entry(2, 2), Entry(2, 3), Entry(2, 4))
    cluster.deliver(Message(type=MessageType.APPEND, sender=2, to=1, term=2, entries=entries, commit=4))
    cluster.settle(only=[1])
    cluster.messages.clear()
    return cluster


@pytest.mark.parametrize(
    ("kind", "fields"),
    [
        (MessageType.APPEND, {"index": 1, "log_term": 1, "entries": (Entry(9, 2),)}),
        (MessageType.APPEND, {"index": 3, "log_term": 9}),
        (MessageType.APPEND, {"index": 4, "log_term": 9, "entries": (Entry(9, 5),)}),
        (MessageType.SNAPSHOT, {"snapshot": Snapshot(SnapshotMeta(3, 9, VOTERS))}),
        (MessageType.READ_INDEX_RESPONSE, {"index": 3, "entries": (Entry(0, 0),)}),
    ],
)
def test_a_follower_stops_when_the_leader_has_another_committed_entry(kind: MessageType, fields: dict) -> None:
    cluster = follower_with_four_committed_entries()

    with pytest.raises(DivergedLogError, match="Keep this data folder: it may hold the only copy"):
        cluster.deliver(Message(type=kind, sender=3, to=1, term=9, **fields))


def test_a_follower_stops_although_the_entry_is_below_its_snapshot() -> None:
    cluster = Cluster(3)
    snapshot = Snapshot(SnapshotMeta(5, 2, VOTERS))
    cluster.deliver(Message(type=MessageType.SNAPSHOT, sender=2, to=1, term=2, snapshot=snapshot))

    with pytest.raises(DivergedLogError, match="entry 5 of term 2"):
        cluster.deliver(Message(type=MessageType.APPEND, sender=3, to=1, term=9, index=3, log_term=9))


def test_a_follower_acknowledges_no_entries_of_an_earlier_leader_unseen() -> None:
    cluster = follower_with_four_committed_entries()

    cluster.deliver(Message(type=MessageType.APPEND, sender=3, to=1, term=9, index=1, log_term=1))
    cluster.settle(only=[1])

    assert [(message.index, message.reject) for message in cluster.messages] == [(1, False)]


@pytest.mark.parametrize(("size", "term"), [(3, 500), (1, 1)])
def test_only_a_node_with_other_members_campaigns_from_the_floor(size: int, term: int) -> None:
    cluster = Cluster(size)
    cluster[1].raw.set_term_floor(500)

    cluster.elect(1)

    assert cluster[1].raw.term == term


def test_after_a_clock_that_was_far_ahead_campaigns_of_different_times_get_different_terms() -> None:
    raft = Cluster(3)[1].raft
    raft.term, terms = 10**9, set()

    for raft.term_floor in range(5000, 5100):
        terms.add(raft.next_term)

    assert len(terms) == 100
    assert min(terms) > raft.term
