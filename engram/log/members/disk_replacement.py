"""Replaces a member that comes back with an empty disk, as an operator would.

It has lost its acknowledgements and votes, so it must not continue as the same member: it is removed, added as a learner with its
new disk, and becomes a voter again once it has the log. The others must be a majority without it.
"""

import asyncio
import logging

from engram.errors import RequestError, TimedOutError, UnavailableError
from engram.log.address_book import Member
from engram.log.disk.sqlite import SqliteLog
from engram.log.members.bootstrap import introduced, member_of
from engram.log.members.changes import MembershipChanges, is_majority
from engram.log.members.join_checks import is_emptied
from engram.log.replica import Replica
from engram.log.transport_adapter import TransportAdapter
from engram.log.wire.handshake import Refusal

LOOK_S = 1.0

_log = logging.getLogger(__name__)


class DiskReplacement:
    """Replaces lost disks, while this node leads."""

    def __init__(
        self, replica: Replica, log: SqliteLog, exchange: TransportAdapter, membership: MembershipChanges
    ) -> None:
        self._replica = replica
        self._disk = log
        self._exchange = exchange
        self._membership = membership

    async def run(self) -> None:
        """Replace members that lost their disks, until cancelled."""
        while True:
            await asyncio.sleep(LOOK_S)
            if self._replica.is_leader:
                try:
                    await self._look()
                except (RequestError, UnavailableError, TimedOutError):
                    continue  # another change is under way, or too few nodes are alive: it is tried again

    async def _look(self) -> None:
        roster, peers = self._replica.roster, self._exchange.transport.status()
        if roster.returning:  # an earlier leader removed them, and did not get to add them again
            await self._membership.add_returning()
        for node_id, known in sorted(roster.book.items()):
            peer = peers.get(node_id)
            if peer is not None and peer.refusal is Refusal.WRONG_STORE:
                await self._renew(node_id, known, peer.address)
            elif known.is_due and node_id not in roster.voters:
                await self._membership.set_voters(sorted({*roster.voters, node_id}), retain=False)

    async def _renew(self, node_id: int, known: Member, address: str) -> None:
        voters = self._replica.roster.voters
        introduction = await introduced(self._exchange, node_id, address)
        is_lost = is_emptied(introduction, self._disk.state.cluster_id, known.store_id)
        if is_lost and is_majority(voters - {node_id}, voters):
            _log.warning("a member came back with an empty disk and is replaced", extra={"member_id": node_id})
            await self._membership.renew(node_id, member_of(introduction, address, None))
