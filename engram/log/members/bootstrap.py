"""How a node and its configured peers form a cluster, and how an interrupted attempt continues."""

import asyncio
import uuid
from collections.abc import Iterable, Mapping, Sequence

from engram.errors import ConflictError, EngramError, InvalidError, NotReadyError
from engram.log.address_book import AddressBook, Member
from engram.log.consensus.types import NO_NODE, ConfState
from engram.log.disk.sqlite import SqliteLog
from engram.log.members.changes import CHANGE_TIMEOUT_S, MembershipChanges, wait_until
from engram.log.members.join_checks import FormationInProgressError, can_join_any_cluster, check_can_form, has_log
from engram.log.replica import Replica
from engram.log.transport_adapter import TransportAdapter
from engram.log.wire.codec import Introduction
from engram.log.wire.grpc_io import StreamError
from engram.log.wire.handshake import FORMING_CLUSTER_ID

INTRODUCTION_TIMEOUT_S = 3.0
"""Timeout of a request for a node's introduction."""

CONFLICT_RETRY_WINDOW_S = 2.0
"""How long a node retries while others seem to form a cluster, too: several may get the request at once."""

RETRY_DELAY_S = 0.1
"""How long the node with the lowest id waits between two attempts; the next one twice as long, and so on."""


async def fetch_introduction(adapter: TransportAdapter, node_id: int, address: str) -> Introduction:
    """Return the introduction of node `node_id` at `address`.

    Raises:
        InvalidError: Another node answers there.
        NotReadyError: No node does.
    """
    try:
        introduction = await adapter.transport.request_introduction(node_id, address, INTRODUCTION_TIMEOUT_S)
    except StreamError as error:
        raise NotReadyError(
            f"node {node_id} does not answer at {address}: {error}. Start it, or correct its address"
        ) from None
    if introduction.node_id != node_id:
        raise InvalidError(
            f"node {introduction.node_id} answers at {address}, not node {node_id}: correct the address or the id"
        )
    return introduction


def build_member(introduction: Introduction, address: str, http_address: str | None) -> Member:
    """Return the entry in the address book for a node that was reached at `address`."""
    return Member(
        address=address,
        http_address=http_address or introduction.http_address,
        store_id=introduction.store_id,
        level=introduction.level,
    )


class ClusterBootstrap:
    """Forms the cluster of this node and `peers`, which are host:port by node id."""

    def __init__(
        self,
        replica: Replica,
        log: SqliteLog,
        adapter: TransportAdapter,
        changes: MembershipChanges,
        peers: Mapping[int, str],
    ) -> None:
        self._replica = replica
        self._log = log
        self._adapter = adapter
        self._changes = changes
        self._peers = peers
        self._lock = asyncio.Lock()

    async def form_cluster(self) -> None:
        """Form the cluster, or continue an interrupted attempt; raises what `Cluster.initialize` does.

        Several nodes may be asked at once: one forms the cluster, and the others become members of it.
        """
        async with self._lock:  # two requests at once would found two clusters
            loop = asyncio.get_running_loop()
            deadline_s = loop.time() + CONFLICT_RETRY_WINDOW_S
            rank = 1 + sum(node_id < self._replica.node_id for node_id in self._peers)
            while True:
                try:
                    await self._try_form_cluster()
                except FormationInProgressError:
                    if loop.time() >= deadline_s:
                        raise
                else:
                    return
                await asyncio.sleep(RETRY_DELAY_S * rank)

    async def _try_form_cluster(self) -> None:
        if self._log.state.cluster_id:
            await self._resume_formation()
            return
        transport = self._adapter.transport
        transport.join_cluster(FORMING_CLUSTER_ID)
        try:
            responses = await self._fetch_introductions(self._peers)
            introductions = [response for response in responses if isinstance(response, Introduction)]
            check_can_form(transport.build_introduction(), introductions)
            for response in responses:
                if isinstance(response, EngramError):
                    raise response
            address_book = {self._replica.node_id: self._adapter.own_member, **self._build_address_book(introductions)}
            await self._create_cluster(address_book)
        finally:
            transport.join_cluster(self._log.state.cluster_id)
        await wait_until(self._is_leader_ready, CHANGE_TIMEOUT_S, "no leader was elected")
        if (
            self._replica.membership.ids != frozenset(address_book)
            or self._replica.node_id not in self._replica.membership.address_book
        ):
            await self._add_and_promote_peers(address_book)

    async def find_log_conflict(self) -> str:
        """Return why this standalone leader and its peers cannot form a cluster; empty if they can, or already have.

        Writes to such a node could be lost: only one of several logs can become that of a cluster.
        """
        if self._log.state.cluster_id or not (self._peers and self._replica.membership.ids):
            return ""
        responses = await self._fetch_introductions(self._peers)
        others = [
            response
            for response in responses
            if isinstance(response, Introduction) and response.cluster_id != FORMING_CLUSTER_ID
        ]
        own = self._adapter.transport.build_introduction()
        if not any(map(has_log, others)):
            return ""
        try:
            check_can_form(own, others)
        except ConflictError as error:
            return "" if own.cluster_id else str(error)  # it may be forming one meanwhile
        return ""

    async def _create_cluster(self, address_book: AddressBook) -> None:
        cluster_id = uuid.uuid4().hex
        if self._replica.membership.ids:  # it ran alone, and keeps its log
            await self._log.join_cluster(cluster_id)
        else:
            await self._replica.initialize(cluster_id, ConfState(voters=tuple(sorted(address_book))), address_book)

    async def _add_and_promote_peers(self, address_book: AddressBook) -> None:
        """Replicate an existing log to all in `address_book`: they become learners first, and voters once they have it."""
        membership = self._replica.membership
        await self._changes.add_learners(
            {node_id: address_book[node_id] for node_id in address_book.keys() - membership.ids}
        )
        voters = sorted(address_book.keys() | membership.voters)
        if frozenset(voters) != membership.voters:
            await self._changes.set_voters(voters, retain=False)

    async def _resume_formation(self) -> None:
        """Add and promote the peers that are not voters yet, if this node is still the only voter.

        This completes a formation that was interrupted while the log was replicated to the others.
        """
        own_id, membership = self._replica.node_id, self._replica.membership
        cluster_id = self._log.state.cluster_id
        if not membership.ids:
            raise FormationInProgressError(
                f"node {own_id} is about to join cluster {cluster_id}, and waits for its log: try again in a moment. If that "
                "cluster no longer exists, empty its data folder",
                code="already_clustered",
            )
        if own_id not in membership.ids or self._adapter.is_unknown_to_peers:
            raise ConflictError(
                f"node {own_id} was removed from cluster {cluster_id}: add it again there, or move its data folder away",
                code="already_clustered",
            )
        if membership.voters != {own_id} or not self._replica.is_leader:
            return
        responses = await self._fetch_introductions(
            {peer_id: address for peer_id, address in self._peers.items() if peer_id not in membership.ids}
        )
        unclaimed = [
            response for response in responses if isinstance(response, Introduction) and can_join_any_cluster(response)
        ]
        learners = {
            node_id: membership.address_book[node_id] for node_id in self._peers.keys() & membership.address_book.keys()
        }
        await self._add_and_promote_peers(
            {**learners, **(self._build_address_book(unclaimed) if len(unclaimed) == len(responses) else {})}
        )

    async def _fetch_introductions(self, peers: Mapping[int, str]) -> Sequence[Introduction | EngramError]:
        """Return the introduction of each of `peers`, or the error."""

        async def fetch(node_id: int, address: str) -> Introduction | EngramError:
            try:
                return await fetch_introduction(self._adapter, node_id, address)
            except (InvalidError, NotReadyError) as error:
                return error

        return await asyncio.gather(*(fetch(node_id, peers[node_id]) for node_id in sorted(peers)))

    def _build_address_book(self, introductions: Iterable[Introduction]) -> AddressBook:
        return {
            introduction.node_id: build_member(introduction, self._peers[introduction.node_id], None)
            for introduction in introductions
        }

    def _is_leader_ready(self) -> bool:
        """Whether a leader is known, and, if it is this node, has committed all that it has."""
        status = self._replica.status()
        return status.leader_id != NO_NODE and status.applied_index == status.last_index
