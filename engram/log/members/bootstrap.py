"""How a node and its configured peers form a cluster, and how an interrupted attempt continues."""

import asyncio
import uuid
from collections.abc import Iterable, Mapping, Sequence

from engram.errors import ConflictError, EngramError, InvalidError, NotReadyError
from engram.log.address_book import AddressBook, Member
from engram.log.consensus.types import NO_NODE, ConfState
from engram.log.disk.sqlite import SqliteLog
from engram.log.members.changes import CHANGE_S, MembershipChanges, wait
from engram.log.members.join_checks import UnsettledError, check_forming, has_log, is_free
from engram.log.replica import Replica
from engram.log.transport_adapter import TransportAdapter
from engram.log.wire.codec import Introduction
from engram.log.wire.grpc_io import StreamError
from engram.log.wire.handshake import FORMING

INTRODUCE_S = 3.0
"""Timeout of a request for a node's introduction."""

AT_ONCE_S = 2.0
"""How long a node retries while others seem to form a cluster, too: several may get the request at once."""

AGAIN_S = 0.1
"""How long the node with the lowest id waits between two attempts; the next one twice as long, and so on."""


async def introduced(exchange: TransportAdapter, node_id: int, address: str) -> Introduction:
    """Return the introduction of node `node_id` at `address`.

    Raises:
        InvalidError: Another node answers there.
        NotReadyError: No node does.
    """
    try:
        introduction = await exchange.transport.introduce(node_id, address, INTRODUCE_S)
    except StreamError as error:
        raise NotReadyError(
            f"node {node_id} does not answer at {address}: {error}. Start it, or correct its address"
        ) from None
    if introduction.node_id != node_id:
        raise InvalidError(
            f"node {introduction.node_id} answers at {address}, not node {node_id}: correct the address or the id"
        )
    return introduction


def member_of(introduction: Introduction, address: str, http_address: str | None) -> Member:
    """Return the entry in the address book for a node that was reached at `address`."""
    return Member(
        address=address, http_address=http_address or introduction.http_address, store_id=introduction.store_id
    )


class ClusterBootstrap:
    """Forms the cluster of this node and `peers`, which are host:port by node id."""

    def __init__(
        self,
        replica: Replica,
        log: SqliteLog,
        exchange: TransportAdapter,
        membership: MembershipChanges,
        peers: Mapping[int, str],
    ) -> None:
        self._replica = replica
        self._log = log
        self._exchange = exchange
        self._membership = membership
        self._peers = peers
        self._turn = asyncio.Lock()

    async def form(self) -> None:
        """Form the cluster, or continue an interrupted attempt; raises what `Cluster.initialize` does.

        Several nodes may be asked at once: one forms the cluster, and the others become members of it.
        """
        async with self._turn:  # two requests at once would found two clusters
            loop = asyncio.get_running_loop()
            until_s = loop.time() + AT_ONCE_S
            turn = 1 + sum(node_id < self._replica.node_id for node_id in self._peers)
            while True:
                try:
                    await self._form()
                except UnsettledError:
                    if loop.time() >= until_s:
                        raise
                else:
                    return
                await asyncio.sleep(AGAIN_S * turn)

    async def _form(self) -> None:
        if self._log.state.cluster_id:
            await self._go_on()
            return
        transport = self._exchange.transport
        transport.join(FORMING)
        try:
            answers = await self._ask(self._peers)
            introductions = [answer for answer in answers if isinstance(answer, Introduction)]
            check_forming(transport.introduction(), introductions)
            for answer in answers:
                if isinstance(answer, EngramError):
                    raise answer
            book = {self._replica.node_id: self._exchange.own, **self._book(introductions)}
            await self._found(book)
        finally:
            transport.join(self._log.state.cluster_id)
        await wait(self._is_settled, CHANGE_S, "no leader was elected")
        if self._replica.roster.ids != frozenset(book) or self._replica.node_id not in self._replica.roster.book:
            await self._bring_in(book)

    async def contradiction(self) -> str:
        """Return why this standalone leader and its peers cannot form a cluster; empty if they can, or already have.

        Writes to such a node could be lost: only one of several logs can become that of a cluster.
        """
        if self._log.state.cluster_id or not (self._peers and self._replica.roster.ids):
            return ""
        answers = await self._ask(self._peers)
        others = [one for one in answers if isinstance(one, Introduction) and one.cluster_id != FORMING]
        own = self._exchange.transport.introduction()
        if not any(map(has_log, others)):
            return ""
        try:
            check_forming(own, others)
        except ConflictError as error:
            return "" if own.cluster_id else str(error)  # it may be forming one meanwhile
        return ""

    async def _found(self, book: AddressBook) -> None:
        cluster_id = uuid.uuid4().hex
        if self._replica.roster.ids:  # it ran alone, and keeps its log
            await self._log.adopt_cluster(cluster_id)
        else:
            await self._replica.initialize(cluster_id, ConfState(voters=tuple(sorted(book))), book)

    async def _bring_in(self, book: AddressBook) -> None:
        """Replicate an existing log to all in `book`: they become learners first, and voters once they have it."""
        roster = self._replica.roster
        await self._membership.add_learners({node_id: book[node_id] for node_id in book.keys() - roster.ids})
        voters = sorted(book.keys() | roster.voters)
        if frozenset(voters) != roster.voters:
            await self._membership.set_voters(voters, retain=False)

    async def _go_on(self) -> None:
        """Add and promote the peers that are not voters yet, if this node is still the only voter.

        This completes a formation that was interrupted while the log was replicated to the others.
        """
        own_id, roster = self._replica.node_id, self._replica.roster
        cluster_id = self._log.state.cluster_id
        if not roster.ids:
            raise UnsettledError(
                f"node {own_id} is about to join cluster {cluster_id}, and waits for its log: try again in a moment. If that "
                "cluster no longer exists, empty its data folder",
                code="already_clustered",
            )
        if own_id not in roster.ids or self._exchange.is_stranger:
            raise ConflictError(
                f"node {own_id} was removed from cluster {cluster_id}: add it again there, or empty its data folder",
                code="already_clustered",
            )
        if roster.voters != {own_id} or not self._replica.is_leader:
            return
        answers = await self._ask({one: address for one, address in self._peers.items() if one not in roster.ids})
        free = [answer for answer in answers if isinstance(answer, Introduction) and is_free(answer)]
        learners = {node_id: roster.book[node_id] for node_id in self._peers.keys() & roster.book.keys()}
        await self._bring_in({**learners, **(self._book(free) if len(free) == len(answers) else {})})

    async def _ask(self, peers: Mapping[int, str]) -> Sequence[Introduction | EngramError]:
        """Return the introduction of each of `peers`, or the error."""

        async def answer(node_id: int, address: str) -> Introduction | EngramError:
            try:
                return await introduced(self._exchange, node_id, address)
            except (InvalidError, NotReadyError) as error:
                return error

        return await asyncio.gather(*(answer(node_id, peers[node_id]) for node_id in sorted(peers)))

    def _book(self, introductions: Iterable[Introduction]) -> AddressBook:
        return {one.node_id: member_of(one, self._peers[one.node_id], None) for one in introductions}

    def _is_settled(self) -> bool:
        """Whether a leader is known, and, if it is this node, has committed all that it has."""
        status = self._replica.status()
        return status.leader_id != NO_NODE and status.applied_index == status.last_index
