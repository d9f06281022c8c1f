"""The roster: members and their addresses move together."""

import pytest

from engram.errors import CorruptionError
from engram.log.address_book import ClusterMembership, Member, decode_address_book, encode_address_book
from engram.log.consensus.types import Change, ChangeKind, ConfChange, ConfState

ONE, TWO, THREE = (
    Member(address=f"10.0.0.{number}:9001", http_address=f"10.0.0.{number}:3000", store_id=f"disk-{number}")
    for number in (1, 2, 3)
)


def test_address_book_encoding_round_trips_in_any_order() -> None:
    assert decode_address_book(encode_address_book({1: ONE, 2: TWO})) == {1: ONE, 2: TWO}
    assert encode_address_book({2: TWO, 1: ONE}) == encode_address_book({1: ONE, 2: TWO})
    assert (encode_address_book({}), decode_address_book(b"")) == (b"", {})


@pytest.mark.parametrize("data", [b"\xc1", b"\x90", encode_address_book({1: ONE})[:-3]])
def test_undecodable_address_book_is_corruption(data: bytes) -> None:
    with pytest.raises(CorruptionError, match=f"address book of {len(data)} bytes"):
        decode_address_book(data)


def test_addresses_come_and_go_with_members() -> None:
    roster = ClusterMembership(ConfState(voters=(1, 2)), {1: ONE, 2: TWO})
    added = ConfChange(changes=(Change(ChangeKind.ADD_LEARNER, 3),), context=encode_address_book({3: THREE}))

    roster.apply(added, ConfState(voters=(1, 2), learners=(3,)))
    assert (set(roster.ids), set(roster.voters), roster.address_book[3]) == ({1, 2, 3}, {1, 2}, THREE)

    roster.apply(ConfChange(changes=(Change(ChangeKind.REMOVE, 2),)), ConfState(voters=(1,), learners=(3,)))
    assert (set(roster.ids), roster.address_book) == ({1, 3}, {1: ONE, 3: THREE})


def test_member_removed_by_a_joint_change_stays_until_the_joint_configuration_is_left() -> None:
    roster = ClusterMembership(ConfState(voters=(1, 2)), {1: ONE, 2: TWO})
    change = ConfChange(
        changes=(Change(ChangeKind.REMOVE, 2), Change(ChangeKind.ADD_VOTER, 3)), context=encode_address_book({3: THREE})
    )

    roster.apply(change, ConfState(voters=(1, 3), voters_outgoing=(1, 2), auto_leave=True))
    assert (set(roster.voters), set(roster.address_book)) == ({1, 2, 3}, {1, 2, 3})

    roster.apply(ConfChange(), ConfState(voters=(1, 3)))
    assert (set(roster.voters), set(roster.address_book)) == ({1, 3}, {1, 3})


def test_a_member_moves() -> None:
    roster = ClusterMembership(ConfState(voters=(1,)), {1: ONE})

    roster.apply(
        ConfChange(changes=(Change(ChangeKind.UPDATE, 1),), context=encode_address_book({1: TWO})), roster.members
    )

    assert roster.address_book == {1: TWO}


def test_pending_rejoins_are_kept_in_snapshots_until_resolved() -> None:
    roster = ClusterMembership(ConfState(voters=(1, 2)), {1: ONE, 2: TWO})
    removal = ConfChange(changes=(Change(ChangeKind.REMOVE, 2),), context=encode_address_book({2: THREE}))

    roster.apply(removal, ConfState(voters=(1,)))
    restored = ClusterMembership(
        ConfState(voters=(1,)), decode_address_book(encode_address_book(roster.snapshot_address_book))
    )
    assert (
        (restored.address_book, restored.pending_rejoins)
        == (roster.address_book, roster.pending_rejoins)
        == ({1: ONE}, {2: THREE})
    )

    restored.apply(ConfChange(changes=(Change(ChangeKind.REMOVE, 2),)), ConfState(voters=(1,)))
    assert restored.snapshot_address_book == {1: ONE}
    restored.apply(removal, ConfState(voters=(1,)))  # that of a leader which did not know yet
    assert restored.snapshot_address_book == {1: ONE}
