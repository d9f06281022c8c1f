"""Connects a replica to the transport: addresses of members, incoming messages, lost connections.

A node learns the addresses of the others from the address book that is replicated with the membership. The address that a node
announces in its hello takes precedence: it may have moved while this one was down.
"""

import asyncio
import random
from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple

from engram.errors import ConfigError
from engram.log.address_book import Member
from engram.log.consensus.types import Entry, Message
from engram.log.disk.sqlite import SqliteLog
from engram.log.driver import MessageSender
from engram.log.duplicate_node import check_not_duplicate, explain_duplicate_node, is_original_running
from engram.log.replica import Replica
from engram.log.status import EMPTY_STATE_DIGEST, StateDigest
from engram.log.wire.codec import Hello, Introduction, Welcome
from engram.log.wire.handler import TransportHandler
from engram.log.wire.handshake import NodeIdentity, RefusalReason
from engram.log.wire.transport import Transport
from engram.tls.nodes import NodeTls
from engram.util.clock import Clock

DISCONNECT_DELAY_S = 1.0
"""How long a removed node is still sent what is queued for it, the entry that removes it included."""

CLAIM_TTL_S = 30.0
"""A claim expires after this long without an attempt to connect; a refused member retries every 0.2 s."""


class ClusterClaim(NamedTuple):
    """A cluster that expects this node with another disk: that disk was lost, or a backup restored in its place.

    The cluster's data then takes precedence over this node's.
    """

    cluster_id: str
    member_id: int
    """The member that last tried to connect."""
    http_address: str
    """Where clients reach that member; empty: not known."""


class ClaimTracker:
    """Remembers the last claim, for as long as it holds."""

    def __init__(self) -> None:
        self._last: ClusterClaim | None = None
        self._at_s = 0.0

    def record_refusal(self, hello: Hello, refusal: RefusalReason, now_s: float) -> None:
        """Note that the sender of `hello` was refused."""
        if refusal is RefusalReason.WRONG_STORE and hello.cluster_id and hello.to_store_id:
            self._last, self._at_s = ClusterClaim(hello.cluster_id, hello.sender, hello.http_address), now_s

    def current(self, now_s: float) -> ClusterClaim | None:
        """Return the claim that holds now; None if there is none."""
        return self._last if now_s - self._at_s < CLAIM_TTL_S else None


class _NewerDisk(NamedTuple):
    """The disk id that a member stated, and its applied index at that time."""

    store_id: str
    log_index: int


class TransportAdapter(MessageSender, TransportHandler):
    """Sends what a replica has for other nodes, and hands it what its transport receives.

    A method that raises stops the transport, whose `run` raises the same. The transport awaits the `snapshot_` methods for one
    transfer at a time, and to their end even when the sender is gone.

    Args:
        replica: Sends and receives the messages.
        log: Its log, which snapshots are read from and written to.
        address: host:port where other nodes reach this one.
        http_address: host:port where clients do.
        listen: host:port that the transport binds.
        peers: host:port to try for nodes that are not at their last known address, by node id.
        clock: The time that other nodes compare with theirs.
        level: The highest payload level that this node can read.
        read_index: Returns the log index that its readers see; None: the applied index.
        rng: For the jitter of the transport's backoff.
        tls: The certificate that this node presents to the others; None: they talk without TLS.
    """

    def __init__(
        self,
        replica: Replica,
        log: SqliteLog,
        *,
        address: str,
        http_address: str,
        listen: str,
        peers: Mapping[int, str],
        clock: Clock,
        rng: random.Random,
        tls: NodeTls | None = None,
        level: int = 0,
        read_index: Callable[[], int] | None = None,
    ) -> None:
        state = log.state
        self.own_member = Member(address=address, http_address=http_address, store_id=state.store_id, level=level)
        """This node's addresses, disk id and payload level."""
        self._replica = replica
        self._log = log
        self._peers = peers
        self._clock = clock
        self._read_index = read_index
        self.get_state_digest: Callable[[], StateDigest] = lambda: EMPTY_STATE_DIGEST
        """Returns the digest of the state that this node built from the log; set once that state exists."""
        self._announced: dict[int, Member] = {}
        self._newer_disks: dict[int, _NewerDisk] = {}
        self._disconnect_timers: dict[int, asyncio.TimerHandle] = {}
        self._claims = ClaimTracker()
        self.stream_opened = asyncio.Event()
        """Set when a stream to another node was opened."""
        self._non_member_index = 0
        """Applied index of another node whose log does not have this one as a member; 0: there is none."""
        identity = NodeIdentity(
            cluster_id=state.cluster_id,
            node_id=state.node_id,
            boot_epoch=state.boot_epoch,
            address=address,
            store_id=state.store_id,
            http_address=http_address,
        )
        self.transport = Transport(identity, listen=listen, handler=self, rng=rng, tls=tls)
        replica.set_sender(self)

    async def wait_ready(self) -> None:
        """Return when other nodes reach this one.

        Raises:
            ConfigError: It runs on a copy of the disk of a node that runs.
        """
        await self.transport.wait_ready()
        await check_not_duplicate(self._log, self.own_member, self.transport)

    @property
    def announced_members(self) -> Mapping[int, Member]:
        """What other nodes have stated about themselves since this one started."""
        return self._announced

    @property
    def claim(self) -> ClusterClaim | None:
        """The cluster that expects this node with another disk; None while this node is in a cluster."""
        return None if self._log.state.cluster_id else self._claims.current(asyncio.get_running_loop().time())

    @property
    def is_unknown_to_peers(self) -> bool:
        """Whether another node, which has applied more of the log, does not know this one as a member."""
        return self._non_member_index > self._replica.applied_index

    def get_member(self, node_id: int) -> Member | None:
        """Return a node's addresses and disk id: as it announced them, else from the address book."""
        if node_id == self._replica.node_id:
            return self.own_member
        return self._announced.get(node_id) or self._replica.membership.address_book.get(node_id)

    # What the replica calls.

    def send(self, messages: Sequence[Message]) -> None:
        """Queue messages for other nodes; never waits."""
        self.transport.send(messages)

    def members_changed(self) -> None:
        """Connect to new members; disconnect removed ones after a delay."""
        membership = self._replica.membership
        for node_id in sorted(membership.ids - {self._replica.node_id}):
            if (timer := self._disconnect_timers.pop(node_id, None)) is not None:
                timer.cancel()
            self._drop_peer_with_old_disk(node_id)
            if (member := self.get_member(node_id)) is not None:
                self.transport.add_peer(node_id, member.address, self._peers.get(node_id, ""))
        if membership.ids:  # else the node that connected is about to add this one
            for node_id in self.transport.status().keys() - membership.ids - self._disconnect_timers.keys():
                self._disconnect_timers[node_id] = asyncio.get_running_loop().call_later(
                    DISCONNECT_DELAY_S, self._disconnect_if_removed, node_id
                )

    def _drop_peer_with_old_disk(self, node_id: int) -> None:
        """Forget what a node stated with its former disk: it was removed, and added again with a new one."""
        announced, store_id = self._announced.get(node_id), self.expected_store_id(node_id)
        if announced is not None and store_id and announced.store_id != store_id:
            del self._announced[node_id]
            self.transport.remove_peer(node_id)

    def _disconnect_if_removed(self, node_id: int) -> None:
        self._disconnect_timers.pop(node_id, None)
        if node_id not in self._replica.membership.ids:
            self._announced.pop(node_id, None)
            self.transport.remove_peer(node_id)

    # What the transport calls.

    async def on_messages(self, messages: Sequence[Message]) -> None:
        """Hand messages of one node to the replica, in the order they were sent. Cancelled if the stream breaks meanwhile."""
        self._replica.receive(messages)

    def on_stream_broken(self, node_id: int) -> None:
        """Note that the stream to a node ended, and messages may be lost: if it led, it may be dead."""
        self._replica.report_unreachable(node_id)
        self._replica.connection_lost(node_id)

    def on_messages_dropped(self, node_id: int) -> None:
        """Note that messages to a node were dropped."""
        self._replica.report_unreachable(node_id)

    async def detect_duplicate_node(self, hello: Hello) -> str:
        """Return an error message if the sender of a validated `hello` is a copy of a running node; else an empty string."""
        recorded = self.get_member(hello.sender)
        if recorded is None or recorded.store_id != hello.store_id or recorded.address == hello.address:
            return ""
        peer = self.transport.status().get(hello.sender)
        is_connected = peer is not None and peer.is_connected and peer.address == recorded.address
        if is_connected or await is_original_running(self.transport, hello.sender, recorded, hello.address):
            return explain_duplicate_node(hello.sender, recorded.address, hello.address)
        return ""

    async def accept_hello(self, hello: Hello) -> bool:
        """Return whether the sender of `hello`, which was checked, may send; join its cluster if this node is in none.

        Never called concurrently. The cluster is durable when this returns True.
        """
        if not self._log.state.cluster_id:
            try:
                await self._log.join_cluster(hello.cluster_id)
            except ConfigError:  # it joined another one meanwhile
                return False
        self._announced[hello.sender] = Member(
            address=hello.address, http_address=hello.http_address, store_id=hello.store_id
        )
        if self.expected_store_id(hello.sender) not in {
            "",
            hello.store_id,
        }:  # checked: it has applied more than this node
            self._newer_disks[hello.sender] = _NewerDisk(hello.store_id, hello.applied_index)
            self.transport.remove_peer(hello.sender)  # what is queued is for the other disk
        # Also one that is no member here: it may be one by an entry that this node lacks, and need its vote.
        self.transport.add_peer(hello.sender, hello.address)
        return True

    def on_welcome(self, node_id: int, welcome: Welcome) -> None:
        """Note what a node that accepted a stream states about itself and about this one."""
        self.stream_opened.set()
        self._non_member_index = max(self._non_member_index, welcome.stranger_index)
        member = self.get_member(node_id)
        if member is not None:
            self._announced[node_id] = Member(
                address=self.transport.get_peer_address(node_id) or member.address,
                http_address=welcome.http_address or member.http_address,
                store_id=welcome.store_id or member.store_id,
            )

    def expected_store_id(self, node_id: int) -> str:
        """Return the store id that a node must have; empty if any will do."""
        newer = self._get_newer_disk(node_id)
        if newer is not None:
            return newer.store_id
        recorded = self._replica.membership.address_book.get(node_id)
        return recorded.store_id if recorded is not None else ""

    def store_id_log_index(self, node_id: int) -> int:
        """Return the log index that the result of `expected_store_id` is based on."""
        newer = self._get_newer_disk(node_id)
        return self._replica.applied_index if newer is None else newer.log_index

    def applied_index_if_member(self) -> int:
        """Return the applied index if this node, with its disk, is a member as of that index; else 0."""
        recorded = self._replica.membership.address_book.get(self._replica.node_id)
        is_member = recorded is not None and recorded.store_id == self.own_member.store_id
        return self._replica.applied_index if is_member else 0

    def durable_config_index(self) -> int:
        """Return the index of the configuration on this node's disk; 0 while that is a joint one."""
        state = self._log.state
        return 0 if state.base_members.voters_outgoing else state.base_index

    def last_index(self) -> int:
        """Return the index of the last entry of this node's log; 0: it is empty.

        An empty log counts as 1 if this node votes for itself alone: it is about to append its first entry.
        """
        return self._log.last_index() or int(bool(self._replica.membership.ids))

    def build_introduction(self, identity: NodeIdentity) -> Introduction:
        """Return the answer to a request for an introduction."""
        claim = self.claim
        return identity.build_introduction(
            settled_index=self.durable_config_index(),
            last_index=self.last_index(),
            claimed_by="" if claim is None else claim.cluster_id,
            clock_ms=self._clock.now_ms(),
            level=self.own_member.level,
            read_index=self._replica.applied_index if self._read_index is None else self._read_index(),
            state_digest=self.get_state_digest(),
        )

    def build_welcome(self, identity: NodeIdentity, hello: Hello) -> Welcome:
        """Return the answer to `hello`, whose sender may send."""
        membership = self._replica.membership
        is_non_member = bool(membership.ids) and hello.sender not in membership.ids
        return identity.build_welcome(stranger_index=self._replica.applied_index if is_non_member else 0)

    def on_hello_refused(self, hello: Hello, refusal: RefusalReason) -> None:
        """Note that the sender of `hello` was refused."""
        self._claims.record_refusal(hello, refusal, asyncio.get_running_loop().time())

    def _get_newer_disk(self, node_id: int) -> _NewerDisk | None:
        """Return the disk that a node was added with by an entry which is not applied here yet."""
        newer = self._newer_disks.get(node_id)
        return newer if newer is not None and newer.log_index > self._replica.applied_index else None

    async def on_snapshot_offered(self, message: Message) -> int:  # noqa: ARG002 - committed rows are the same from every sender
        """Return the index after which this node wants the rows."""
        await self._replica.wait_snapshot_installed()
        await self._log.record_commit(self._replica.applied_index)
        # Its last committed row comes again, to show that the sender has the same history.
        return max(self._log.staged_index - 1, 0)

    async def stage_snapshot_rows(self, entries: Sequence[Entry]) -> None:
        """Stage rows durably. They follow the index that `on_snapshot_offered` returned, and the rows before them, without a gap."""
        await self._log.stage_snapshot_entries(entries)

    async def install_snapshot(self, message: Message) -> None:
        """Install the snapshot, whose rows are all staged; return when it is the log."""
        self._replica.receive([message])
        await self._replica.wait_snapshot_installed()

    async def read_snapshot_rows(self, after: int, up_to: int) -> Sequence[Entry]:
        """Return the next rows in (after, up_to] for another node, at least one. May be cancelled."""
        return await self._log.read(after, up_to)

    def on_snapshot_sent(self, node_id: int, *, ok: bool) -> None:
        """Report to the replica whether a node has installed its snapshot."""
        self._replica.report_snapshot(node_id, ok=ok)
