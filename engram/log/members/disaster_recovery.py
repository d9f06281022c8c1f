"""Disaster recovery: turns the last surviving node of a cluster into a new cluster, keeping its whole log.

The new cluster has a new id: if a lost node comes back, the two refuse each other.
"""

import asyncio
import uuid
from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from engram.errors import ConfigError
from engram.log.address_book import AddressBook, ClusterMembership, Member, decode_address_book
from engram.log.consensus.types import ChangeKind, decode_conf_change
from engram.log.disk.sqlite import SqliteLog
from engram.log.wire.codec import Introduction
from engram.log.wire.grpc_io import StreamError
from engram.log.wire.transport import request_introduction
from engram.tls.nodes import NodeTls

LIVENESS_TIMEOUT_S = 3.0
"""How long a node has to answer that it is alive."""


class RecoveryResult(NamedTuple):
    """The result of a recovery."""

    cluster_id: str
    last_index: int
    committed_index: int
    """Last index known to be committed in the old cluster; later entries may never have been acknowledged, and are kept."""
    former_members: AddressBook
    """The former members, as far as this node knows."""


async def recover_cluster(
    log: SqliteLog, own_member: Member, peers: Mapping[int, str], tls: NodeTls | None = None
) -> RecoveryResult:
    """Turn the node of `log` into a single-node cluster, with the addresses of `own_member`.

    The other members are probed first, at their addresses in the log and in `peers`, using `tls` if given.

    Raises:
        ConfigError: It is in no cluster, or has no entries, or another member responds. Nothing was changed.
    """
    state = log.state
    others = await _read_other_members(log)
    check_recoverable(state.node_id, state.cluster_id, state.last_index)
    alive = await _find_live_members(state.cluster_id, others, peers, tls)
    check_no_survivors(state.node_id, state.last_index, alive, 1 + len(others))
    cluster_id = uuid.uuid4().hex
    await log.recover_as_single_node(cluster_id, own_member)
    return RecoveryResult(cluster_id, state.last_index, state.commit, others)


def check_recoverable(node_id: int, cluster_id: str, last_index: int) -> None:
    """Check that a node belongs to a cluster, and has entries.

    Raises:
        ConfigError: It does not, or has none.
    """
    if not cluster_id:
        raise ConfigError(f"node {node_id} belongs to no cluster, so it needs none of the others: start it")
    if not last_index:
        raise ConfigError(f"node {node_id} has no entries yet: recover a node that has")


def check_no_survivors(node_id: int, last_index: int, alive: Collection[Introduction], cluster_size: int) -> None:
    """Check that no other member of a cluster of `cluster_size` nodes is `alive`.

    Raises:
        ConfigError: One is. The message explains what to do.
    """
    if not alive:
        return
    description = ", ".join(
        f"node {node.node_id} at {node.address} with the log up to entry {node.last_index}" for node in alive
    )
    if 2 * (1 + len(alive)) > cluster_size:
        raise ConfigError(
            f"the cluster is not lost: {description} answers, and with node {node_id} that is a majority. Start it"
        )
    raise ConfigError(
        f"{description} answers; node {node_id} has the log up to entry {last_index}. Recover the node whose log is longest, once the "
        "others are stopped; then move their data folders away, and add them"
    )


async def _read_other_members(log: SqliteLog) -> AddressBook:
    """Return the other members of the cluster, according to this node's log."""
    address_book = ClusterMembership(log.state.base_members, log.state.base_book).address_book
    for entry in await log.read_membership_changes(log.state.last_index):
        change = decode_conf_change(entry)
        address_book.update(decode_address_book(change.context))
        for member_change in change.changes:
            if member_change.kind is ChangeKind.REMOVE:
                address_book.pop(member_change.node_id, None)
    address_book.pop(log.state.node_id, None)
    return address_book


async def _find_live_members(
    cluster_id: str, others: AddressBook, peers: Mapping[int, str], tls: NodeTls | None
) -> Sequence[Introduction]:
    """Return those of `others` that answer, and belong to the cluster."""
    endpoints = {(node_id, member.address) for node_id, member in others.items()}
    endpoints |= {(node_id, peers[node_id]) for node_id in others.keys() & peers.keys()}

    async def fetch(node_id: int, address: str) -> Introduction | None:
        try:
            return await request_introduction(node_id, address, LIVENESS_TIMEOUT_S, tls)
        except StreamError:
            return None

    introductions = await asyncio.gather(*(fetch(*endpoint) for endpoint in sorted(endpoints)))
    alive = {
        introduction.node_id: introduction
        for introduction in introductions
        if introduction is not None and introduction.cluster_id == cluster_id
    }
    return [alive[node_id] for node_id in sorted(alive.keys() & others.keys())]
