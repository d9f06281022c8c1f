"""Checks, from their introductions and before anything is changed, whether nodes may form or join a cluster.

Logs cannot be merged. Two nodes that each have their own entries can never be members of one cluster: neither could take over
the other's entries without losing its own. So at most one node brings a log, and that node forms the cluster.
"""

from collections.abc import Collection, Sequence

from engram.errors import ConflictError
from engram.log.wire.codec import Introduction
from engram.log.wire.handshake import FORMING_CLUSTER_ID

HAS_MEMORIES = "has_memories"
"""Code of the refusal of a node that has entries of its own."""


class FormationInProgressError(ConflictError):
    """Another node is forming a cluster, or has just done so: this one may become a member of it shortly."""


def has_log(node: Introduction) -> bool:
    """Return whether `node` has entries."""
    return node.last_index > 0


def can_join_any_cluster(node: Introduction) -> bool:
    """Return whether `node` can become a member of any cluster: it is in none, has no entries, and no cluster claims it."""
    return not (node.cluster_id or node.claimed_by or has_log(node))


def check_can_form(own: Introduction, others: Sequence[Introduction]) -> None:
    """Check that `own`, which is in no cluster, may form one with `others`.

    Raises:
        ConflictError: One of them belongs to a cluster already (`already_clustered`), or a node other than `own` has memories
            (`has_memories`); a `FormationInProgressError` if that may change by itself.
    """
    for node in (own, *others):
        if node.claimed_by:
            raise ConflictError(
                f"node {node.node_id} is a member of cluster {node.claimed_by}, which expects it with another disk: a new "
                f"cluster would lack that cluster's data. Remove node {node.node_id} there and add it again; if too "
                "few of its nodes are left for that, run `engram cluster recover` on the one with the longest log. To abandon "
                "that cluster, stop its nodes, and try again half a minute later",
                code="already_clustered",
            )
    for node in others:
        if node.cluster_id == FORMING_CLUSTER_ID:
            raise FormationInProgressError(
                f"node {node.node_id} at {node.address} is forming a cluster just now: try again in a moment",
                code="already_clustered",
            )
        if node.cluster_id and not has_log(node):
            raise FormationInProgressError(
                f"node {node.node_id} at {node.address} is about to join cluster {node.cluster_id}, and has no log yet. If "
                "that cluster no longer exists, empty its data folder and start it",
                code="already_clustered",
            )
        if node.cluster_id:
            extra_steps = "move its data folder away, start it, and " if has_log(own) else ""
            error_type = ConflictError if has_log(own) else FormationInProgressError
            raise error_type(
                f"node {node.node_id} at {node.address} belongs to a cluster already: to bring node {own.node_id} into that "
                f"one, {extra_steps}run `engram cluster add {own.node_id} {own.address}` there",
                code="already_clustered",
            )
    _check_single_log(own, others)


def _check_single_log(own: Introduction, others: Sequence[Introduction]) -> None:
    nodes_with_log = [node for node in (own, *others) if has_log(node)]
    if len(nodes_with_log) > 1:
        node_list = _format_node_ids([node.node_id for node in nodes_with_log])
        longest = max(nodes_with_log, key=lambda node: (node.last_index, -node.node_id))
        raise ConflictError(
            f"nodes {node_list} have memories of their own, and a cluster has one history: keep the data folder of one of them (that "
            f"of node {longest.node_id} has the longest log, up to entry {longest.last_index}), move those of the others away, start "
            "them, and send the request to the one with the memories",
            code=HAS_MEMORIES,
        )
    if nodes_with_log and nodes_with_log[0] is not own:
        [node_with_log] = nodes_with_log
        location = f" at http://{node_with_log.http_address}" if node_with_log.http_address else ""
        raise ConflictError(
            f"node {node_with_log.node_id} has memories: ask it{location} to form the cluster, and the others get them",
            code=HAS_MEMORIES,
        )


def check_can_join(node: Introduction, cluster_id: str) -> None:
    """Check that `node` may become a member of `cluster_id`, or is one.

    Raises:
        ConflictError: It belongs to another cluster (`already_clustered`), or has memories of its own (`has_memories`).
    """
    if node.cluster_id == cluster_id:
        return
    if node.cluster_id:
        raise ConflictError(
            f"node {node.node_id} belongs to cluster {node.cluster_id}, this node to {cluster_id}: to bring it here, move its "
            "data folder away, start it, and add it again",
            code="already_clustered",
        )
    if has_log(node):
        raise ConflictError(
            f"node {node.node_id} has memories of its own, which would be lost here: move its data folder away, start it, and add "
            "it again",
            code=HAS_MEMORIES,
        )


def check_same_disk(node: Introduction, store_id: str, connected_at: str = "") -> None:
    """Check that `node` has the disk `store_id`, which the cluster has on record for this member; empty: none is on record.

    `connected_at` is the address where the member with that disk responds; empty: it does not.

    Raises:
        ConflictError: It has another disk: `member_conflict`.
    """
    if store_id in {"", node.store_id}:
        return
    if connected_at:
        raise ConflictError(
            f"node {node.node_id} is a member already, which answers at {connected_at}: start the node at {node.address} with "
            "a NODE_ID that no member has, and add it with that one",
            code="member_conflict",
        )
    extra_steps = "move its data folder away, start it, and add it again" if has_log(node) else "then add it again"
    raise ConflictError(
        f"node {node.node_id} is a member, but the node at {node.address} has another disk: its votes and acknowledgements are lost. "
        f"Remove node {node.node_id} first, {extra_steps}",
        code="member_conflict",
    )


def has_lost_disk(node: Introduction, cluster_id: str, store_id: str) -> bool:
    """Return whether `node` is a member of `cluster_id` that had the disk `store_id`, and comes back with an empty one."""
    is_claimed = node.claimed_by == cluster_id and node.store_id not in {"", store_id}
    return is_claimed and not node.cluster_id and not has_log(node)


def _format_node_ids(node_ids: Collection[int]) -> str:
    *leading, last = map(str, sorted(node_ids))
    return f"{', '.join(leading)} and {last}"
