"""Validates the handshake of each stream. Ports and host names are reused, identities are not: every hello names both nodes.

A node that is in no cluster yet, whose cluster id is empty, joins the first cluster whose hello names its store id, unless it has
its own log, which would conflict with that cluster's.
"""

from collections.abc import Callable
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import NamedTuple

from engram.log.consensus.types import MessageType
from engram.log.status import EMPTY_STATE_DIGEST, StateDigest
from engram.log.wire.codec import Hello, Introduction, MessageBatch, Welcome

_FORWARDED_TYPES = frozenset({MessageType.PROPOSE, MessageType.READ_INDEX, MessageType.TRANSFER_LEADER})
"""A follower forwards these to its leader with the original sender."""


FORMING_CLUSTER_ID = "forming"
"""Stands for the id of a cluster while one is being formed: of two nodes that form one, at most one succeeds."""


class RefusalReason(StrEnum):
    """Why the receiver refused or ended a stream. Stable: for metrics."""

    WRONG_CLUSTER = "wrong_cluster"
    WRONG_NODE = "wrong_node"
    """The address belongs to another node than the sender believed."""
    WRONG_STORE = "wrong_store"
    """The node has another disk than the cluster knows: its votes and acknowledgements are lost."""
    FORMER_STORE = "former_store"
    """The sender has a disk that was replaced by another one since."""
    HAS_MEMORIES = "has_memories"
    """The node has entries that are not the cluster's."""
    WRONG_CERTIFICATE = "wrong_certificate"
    """The certificate of the sender is not that of the node that it claims to be."""
    COPY = "copy"
    """The node runs elsewhere, with the disk that the sender has a copy of."""
    STALE = "stale"
    """A newer start of the same node, or a newer stream of the same start, is known."""
    STRANGER = "stranger"
    """The sender is not a peer."""
    MALFORMED = "malformed"
    """It sent a message that this version does not understand, or for another node."""


class StreamRefusedError(Exception):
    """A stream was refused; the message states what was expected and what was received."""

    def __init__(self, refusal: RefusalReason, detail: str) -> None:
        super().__init__(detail)
        self.refusal = refusal


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeIdentity:
    """What a node states about itself."""

    cluster_id: str
    """Empty: in no cluster yet."""
    node_id: int
    boot_epoch: int
    """Higher at each start of the node, from 1."""
    address: str
    """host:port where other nodes reach it."""
    store_id: str
    """Of its disk."""
    http_address: str
    """host:port where clients reach it; empty: not known."""

    def build_introduction(
        self,
        *,
        settled_index: int = 0,
        last_index: int = 0,
        claimed_by: str = "",
        clock_ms: int = 0,
        level: int = 0,
        read_index: int = 0,
        state_digest: StateDigest = EMPTY_STATE_DIGEST,
    ) -> Introduction:
        """Return the answer to a request for an introduction."""
        return Introduction(
            node_id=self.node_id,
            store_id=self.store_id,
            cluster_id=self.cluster_id,
            address=self.address,
            http_address=self.http_address,
            settled_index=settled_index,
            last_index=last_index,
            claimed_by=claimed_by,
            clock_ms=clock_ms,
            level=level,
            read_index=read_index,
            digest_index=state_digest.log_index,
            digest=state_digest.digest,
        )

    def build_welcome(self, *, stranger_index: int = 0) -> Welcome:
        """Return the answer to a hello that was accepted."""
        return Welcome(
            cluster_id=self.cluster_id,
            node_id=self.node_id,
            boot_epoch=self.boot_epoch,
            store_id=self.store_id,
            http_address=self.http_address,
            stranger_index=stranger_index,
        )


class HandshakeValidator:
    """Admission of streams: remembers the newest start and stream of each peer, and refuses older ones.

    Args:
        identity: Of this node.
        expected_store_id: Returns the store id that the cluster knows of a node; empty if it knows none.
        store_id_log_index: Returns the log index that this is based on.
        last_index: Returns the last index of the node's own log.
    """

    def __init__(
        self,
        identity: NodeIdentity,
        expected_store_id: Callable[[int], str],
        store_id_log_index: Callable[[int], int],
        last_index: Callable[[], int],
    ) -> None:
        self.identity = identity
        self._expected_store_id = expected_store_id
        self._store_id_log_index = store_id_log_index
        self._last_index = last_index
        self._boots: dict[int, _NodeBoot] = {}
        self._streams: dict[int, Hello] = {}

    def join_cluster(self, cluster_id: str) -> None:
        """Belong to cluster `cluster_id` from now on: FORMING, or empty again, until it is known which.

        Raises:
            ValueError: It belongs to another.
        """
        if self.identity.cluster_id not in {"", FORMING_CLUSTER_ID, cluster_id}:
            raise ValueError(f"in cluster {self.identity.cluster_id!r} already, not in {cluster_id!r}")
        self.identity = replace(self.identity, cluster_id=cluster_id)

    def forget_peer(self, node_id: int) -> None:
        """Forget what is known of `node_id`, which is no peer any more."""
        self._boots.pop(node_id, None)
        self._streams.pop(node_id, None)

    def check_hello(self, hello: Hello) -> None:
        """Check that `hello` is for this node, and that cluster, node and disk of its sender are right; changes nothing.

        Raises:
            RefusedError: One of these is wrong.
        """
        own = self.identity
        if hello.to != own.node_id:
            raise StreamRefusedError(
                RefusalReason.WRONG_NODE, f"this is node {own.node_id}; node {hello.sender} wants node {hello.to}"
            )
        if hello.sender == own.node_id:
            raise StreamRefusedError(RefusalReason.WRONG_NODE, f"node {hello.sender} is this node itself")
        if own.cluster_id or not hello.cluster_id:
            self._check_cluster(hello.cluster_id, hello.sender)
        elif not hello.to_store_id:
            raise StreamRefusedError(
                RefusalReason.WRONG_STORE,
                f"this node is in no cluster, and node {hello.sender} does not name its store",
            )
        if hello.to_store_id not in {"", own.store_id}:
            raise StreamRefusedError(
                RefusalReason.WRONG_STORE,
                f"node {hello.sender} wants store {hello.to_store_id!r} of node {own.node_id}, which has "
                f"{own.store_id!r}: a disk was lost or exchanged; remove the node and add it again",
            )
        if not own.cluster_id and self._last_index():
            raise StreamRefusedError(
                RefusalReason.HAS_MEMORIES,
                f"node {own.node_id} has memories of its own, which are not those of cluster {hello.cluster_id!r}: move its "
                "data folder away; then remove it and add it again",
            )
        # A node with a shorter log may not know yet that the leader was added again with a new disk: it learns that from an
        # entry that the same leader sends. So a sender that has applied more of the log is believed.
        if not (hello.store_id and hello.applied_index > self._store_id_log_index(hello.sender)):
            self._check_sender_store_id(hello)
        self._check_boot_not_stale(hello.sender, _NodeBoot(hello.store_id, hello.boot_epoch))

    def register_stream(self, hello: Hello) -> None:
        """Make the stream that `hello` opens, which was checked, the only one of its sender.

        Raises:
            RefusedError: There is a newer one.
        """
        self.record_sender_boot(hello)
        latest = self._streams.get(hello.sender)
        if latest is not None and is_stale_hello(hello, latest):
            raise StreamRefusedError(
                RefusalReason.STALE, f"node {hello.sender}: stream {hello.stream} comes after stream {latest.stream}"
            )
        self._streams[hello.sender] = hello

    def record_sender_boot(self, hello: Hello) -> None:
        """Record the boot epoch of the sender of a validated `hello`.

        Raises:
            RefusedError: A newer one is known by now.
        """
        self._record_boot(hello.sender, _NodeBoot(hello.store_id, hello.boot_epoch))

    def check_stream_is_current(self, hello: Hello) -> None:
        """Check that no newer stream replaced the one that `hello` opened: its messages would be out of order.

        Raises:
            RefusedError: One did, or its sender was removed.
        """
        if self._streams.get(hello.sender) is not hello:
            raise StreamRefusedError(
                RefusalReason.STALE, f"node {hello.sender}: stream {hello.stream} was replaced, or the node removed"
            )

    def check_welcome(self, node_id: int, welcome: Welcome) -> None:
        """Check that `welcome` comes from `node_id`, from its disk, and from its newest start.

        Raises:
            RefusedError: It does not.
        """
        self._check_cluster(welcome.cluster_id, node_id)
        if welcome.node_id != node_id:
            raise StreamRefusedError(
                RefusalReason.WRONG_NODE, f"node {welcome.node_id} answers at the address of node {node_id}"
            )
        self._check_responder_store_id(node_id, welcome.store_id)
        self._record_boot(node_id, _NodeBoot(welcome.store_id, welcome.boot_epoch))

    def _check_cluster(self, cluster_id: str, node_id: int) -> None:
        if cluster_id != self.identity.cluster_id or not cluster_id:
            raise StreamRefusedError(
                RefusalReason.WRONG_CLUSTER,
                f"node {node_id} belongs to cluster {cluster_id!r}, this node to {self.identity.cluster_id!r}",
            )

    def _check_sender_store_id(self, hello: Hello) -> None:
        expected = self._expected_store_id(hello.sender)
        if expected not in {"", hello.store_id}:
            raise StreamRefusedError(
                RefusalReason.FORMER_STORE,
                f"node {hello.sender} has store {hello.store_id!r}, and is known with {expected!r}: its disk was replaced since. Put "
                "the new one back, or move the data folder away, and start it",
            )

    def _check_responder_store_id(self, node_id: int, store_id: str) -> None:
        expected = self._expected_store_id(node_id)
        if expected not in {"", store_id}:
            raise StreamRefusedError(
                RefusalReason.WRONG_STORE,
                f"node {node_id} has store {store_id!r}, and is known with {expected!r}: "
                "a disk was lost or exchanged; remove the node and add it again",
            )

    def _record_boot(self, node_id: int, boot: _NodeBoot) -> None:
        self._check_boot_not_stale(node_id, boot)
        self._boots[node_id] = boot

    def _check_boot_not_stale(self, node_id: int, boot: _NodeBoot) -> None:
        latest = self._boots.get(node_id)
        if latest is not None and latest.store_id == boot.store_id and boot.boot_epoch < latest.boot_epoch:
            raise StreamRefusedError(
                RefusalReason.STALE, f"node {node_id}: start {boot.boot_epoch} comes after start {latest.boot_epoch}"
            )


class _NodeBoot(NamedTuple):
    """One boot of a node. Epochs are counted on its disk, so boots from different disks cannot be compared."""

    store_id: str
    boot_epoch: int


def check_certificate(certificate_node_ids: frozenset[int] | None, node_id: int | None = None) -> None:
    """Check that the node ids in a caller's certificate include `node_id`; if that is None, any node id is enough.

    `certificate_node_ids` is None for a caller without TLS, which gets here only if the server accepts plaintext.

    Raises:
        RefusedError: They do not. The cluster's CA may have signed certificates for other purposes, too.
    """
    if certificate_node_ids is None or (certificate_node_ids and node_id is None) or node_id in certificate_node_ids:
        return
    subjects = " and ".join(f"node {subject_id}" for subject_id in sorted(certificate_node_ids)) or "no node"
    caller = "the caller" if node_id is None else f"node {node_id}"
    raise StreamRefusedError(RefusalReason.WRONG_CERTIFICATE, f"{caller} shows a certificate for {subjects}")


def is_stale_hello(hello: Hello, latest: Hello) -> bool:
    """Return whether `hello` is no newer than `latest`, which is from the same sender."""
    if hello.store_id != latest.store_id:
        return False
    return (hello.boot_epoch, hello.stream) <= (latest.boot_epoch, latest.stream)


def check_batch(hello: Hello, batch: MessageBatch) -> None:
    """Check that `batch` may come over the stream that `hello` opened, after it.

    Raises:
        RefusedError: It greets again, or a message is for another node, in the name of another node, or a snapshot,
            which has its own channel.
    """
    if batch.hello is not None:
        raise StreamRefusedError(RefusalReason.MALFORMED, f"node {hello.sender} sends a second hello")
    for message in batch.messages:
        if message.type is MessageType.SNAPSHOT:
            raise StreamRefusedError(
                RefusalReason.MALFORMED, f"node {hello.sender} sends a snapshot among its messages"
            )
        is_own = message.sender == hello.sender or message.type in _FORWARDED_TYPES
        if message.to != hello.to or not is_own:
            raise StreamRefusedError(
                RefusalReason.MALFORMED,
                f"node {hello.sender} sends {message.type.name} from node {message.sender} to node {message.to}",
            )
