"""Who may open a stream to whom."""

import pytest

from engram.log.wire.codec import Hello, MessageBatch, Welcome
from engram.log.wire.handshake import HandshakeValidator, NodeIdentity, RefusalReason, StreamRefusedError, check_batch
from tests.log.nodes import CLUSTER_ID, make_hello, vote


def make_validator(
    *, cluster_id: str = CLUSTER_ID, expected_store_id: str = "", store_id_log_index: int = 0, last_index: int = 0
) -> HandshakeValidator:
    """Return the door of node 2, which knows `expected_store_id` of every other node."""
    identity = NodeIdentity(
        cluster_id=cluster_id, node_id=2, boot_epoch=1, address="here:1", store_id="store-2", http_address="here:2"
    )
    return HandshakeValidator(identity, lambda _: expected_store_id, lambda _: store_id_log_index, lambda: last_index)


def welcome(
    *, cluster_id: str = CLUSTER_ID, node_id: int = 1, boot_epoch: int = 1, store_id: str = "store-1"
) -> Welcome:
    return Welcome(
        cluster_id=cluster_id, node_id=node_id, boot_epoch=boot_epoch, store_id=store_id, http_address="there:2"
    )


def test_a_later_start_replaces_an_earlier_one_and_counts_its_streams_anew() -> None:
    keeper = make_validator()
    old, new = make_hello(boot_epoch=1, stream=9), make_hello(boot_epoch=2, stream=1)
    keeper.register_stream(old)

    keeper.register_stream(new)

    keeper.check_stream_is_current(new)
    with pytest.raises(StreamRefusedError, match="stream 9 was replaced"):
        keeper.check_stream_is_current(old)


@pytest.mark.parametrize(("boot_epoch", "stream"), [(3, 4), (3, 3), (2, 5)])
def test_hello_that_is_not_newer_is_stale(boot_epoch: int, stream: int) -> None:
    keeper = make_validator()
    keeper.register_stream(make_hello(boot_epoch=3, stream=4))

    with pytest.raises(StreamRefusedError) as refused:
        keeper.register_stream(make_hello(boot_epoch=boot_epoch, stream=stream))

    assert refused.value.refusal is RefusalReason.STALE


@pytest.mark.parametrize(
    ("response", "refusal"),
    [
        (welcome(cluster_id="d"), RefusalReason.WRONG_CLUSTER),
        (welcome(cluster_id=""), RefusalReason.WRONG_CLUSTER),
        (welcome(node_id=3), RefusalReason.WRONG_NODE),
        (welcome(boot_epoch=4), RefusalReason.STALE),
    ],
)
def test_welcome_from_the_wrong_node_is_refused(response: Welcome, refusal: RefusalReason) -> None:
    keeper = make_validator()
    keeper.check_welcome(1, welcome(boot_epoch=5))

    with pytest.raises(StreamRefusedError) as refused:
        keeper.check_welcome(1, response)

    assert refused.value.refusal is refusal


@pytest.mark.parametrize(
    ("greeting", "refusal"),
    [
        (make_hello(cluster_id="d"), RefusalReason.WRONG_CLUSTER),
        (make_hello(cluster_id=""), RefusalReason.WRONG_CLUSTER),
        (make_hello(to_store_id="store-9"), RefusalReason.WRONG_STORE),
        (make_hello(store_id="store-9"), RefusalReason.FORMER_STORE),
        (make_hello(store_id=""), RefusalReason.FORMER_STORE),
        (make_hello(sender=2), RefusalReason.WRONG_NODE),
    ],
)
def test_hello_from_or_for_the_wrong_node_is_refused(greeting: Hello, refusal: RefusalReason) -> None:
    keeper = make_validator(expected_store_id="store-1")
    keeper.check_hello(make_hello(to_store_id="store-2"))

    with pytest.raises(StreamRefusedError) as refused:
        keeper.check_hello(greeting)

    assert refused.value.refusal is refusal


def test_new_disk_is_accepted_from_a_sender_with_a_higher_applied_index() -> None:
    keeper = make_validator(expected_store_id="store-1", store_id_log_index=7)

    keeper.check_hello(make_hello(store_id="store-9", applied_index=8))
    for applied_index in (0, 6, 7):
        with pytest.raises(StreamRefusedError) as refused:
            keeper.check_hello(make_hello(store_id="store-9", applied_index=applied_index))
        assert refused.value.refusal is RefusalReason.FORMER_STORE


def test_dialer_refuses_a_node_with_another_disk() -> None:
    keeper = make_validator(expected_store_id="store-1")
    keeper.check_welcome(1, welcome())

    with pytest.raises(StreamRefusedError, match="a disk was lost or exchanged") as refused:
        keeper.check_welcome(1, welcome(store_id="store-9"))

    assert refused.value.refusal is RefusalReason.WRONG_STORE


def test_boot_epochs_restart_on_another_disk() -> None:
    keeper = make_validator()
    keeper.register_stream(make_hello(boot_epoch=5, stream=7))
    keeper.register_stream(make_hello(boot_epoch=1, stream=1, store_id="store-9"))

    with pytest.raises(StreamRefusedError, match="stream 1 comes after stream 1"):
        keeper.register_stream(make_hello(boot_epoch=1, stream=1, store_id="store-9"))


def test_unclustered_node_accepts_a_hello_that_names_its_disk_and_a_cluster() -> None:
    keeper = make_validator(cluster_id="")
    keeper.check_hello(make_hello(cluster_id="d", to_store_id="store-2"))

    for greeting, refusal in (
        (make_hello(cluster_id="", to_store_id="store-2"), RefusalReason.WRONG_CLUSTER),
        (make_hello(cluster_id="d", to_store_id=""), RefusalReason.WRONG_STORE),
        (make_hello(cluster_id="d", to_store_id="store-9"), RefusalReason.WRONG_STORE),
    ):
        with pytest.raises(StreamRefusedError) as refused:
            keeper.check_hello(greeting)
        assert refused.value.refusal is refusal


def test_a_node_joins_one_cluster_and_no_other() -> None:
    keeper = make_validator(cluster_id="")
    keeper.join_cluster("c")
    keeper.join_cluster("c")

    with pytest.raises(ValueError, match="in cluster 'c' already, not in 'd'"):
        keeper.join_cluster("d")

    assert keeper.identity.cluster_id == "c"
    with pytest.raises(StreamRefusedError, match="belongs to cluster 'd'"):
        keeper.check_hello(make_hello(cluster_id="d", to_store_id="store-2"))


def test_hello_of_an_earlier_boot_is_refused_by_the_check() -> None:
    keeper = make_validator()
    keeper.register_stream(make_hello(boot_epoch=5))

    with pytest.raises(StreamRefusedError, match="start 4 comes after start 5"):
        keeper.check_hello(make_hello(boot_epoch=4, stream=2))


def test_checking_a_hello_changes_no_state() -> None:
    keeper = make_validator()
    keeper.check_hello(make_hello(boot_epoch=5))

    keeper.register_stream(make_hello(boot_epoch=1))


def test_a_node_that_was_forgotten_starts_anew() -> None:
    keeper = make_validator()
    first = make_hello(boot_epoch=5)
    keeper.register_stream(first)

    keeper.forget_peer(1)

    with pytest.raises(StreamRefusedError, match="or the node removed"):
        keeper.check_stream_is_current(first)
    keeper.register_stream(make_hello(boot_epoch=1))


def test_batch_of_the_senders_own_messages_is_accepted() -> None:
    check_batch(make_hello(), MessageBatch(None, [vote(2, 1), vote(2, 2)]))
