"""Replaces a member that comes back with an empty disk, as an operator would.

It has lost its acknowledgements and votes, so it must not continue as the same member: it is removed, added as a learner with its
new disk, and becomes a voter again once it has the log. The others must be a majority without it.
"""

import asyncio
import logging

from engram.errors import RequestError, TimedOutError, UnavailableError
from engram.log.address_book import Member
from engram.log.disk.sqlite import SqliteLog
from engram.log.members.bootstrap import build_member, fetch_introduction
from engram.log.members.changes import MembershipChanges, is_majority
from engram.log.members.join_checks import has_lost_disk
from engram.log.replica import Replica
from engram.log.transport_adapter import TransportAdapter
from engram.log.wire.handshake import RefusalReason

CHECK_INTERVAL_S = 1.0

_log = logging.getLogger(__name__)


class DiskReplacement:
    """Replaces lost disks, while this node leads."""

    def __init__(self, replica: Replica, log: SqliteLog, adapter: TransportAdapter, changes: MembershipChanges) -> None:
        self._replica = replica
        self._log_store = log
        self._adapter = adapter
        self._changes = changes

    async def run(self) -> None:
        """Replace members that lost their disks, until cancelled."""
        while True:
            await asyncio.sleep(CHECK_INTERVAL_S)
            if self._replica.is_leader:
                try:
                    await self._check_members()
                except RequestError, UnavailableError, TimedOutError:
                    continue  # another change is under way, or too few nodes are alive: it is tried again

    async def _check_members(self) -> None:
        membership, peers = self._replica.membership, self._adapter.transport.status()
        if membership.pending_rejoins:  # an earlier leader removed them, and did not get to add them again
            await self._changes.add_pending_rejoins()
        for node_id, member in sorted(membership.address_book.items()):
            peer = peers.get(node_id)
            if peer is not None and peer.refusal is RefusalReason.WRONG_STORE:
                await self._replace_if_disk_lost(node_id, member, peer.address)
            elif member.is_due and node_id not in membership.voters:
                await self._changes.set_voters(sorted({*membership.voters, node_id}), retain=False)

    async def _replace_if_disk_lost(self, node_id: int, member: Member, address: str) -> None:
        voters = self._replica.membership.voters
        introduction = await fetch_introduction(self._adapter, node_id, address)
        is_lost = has_lost_disk(introduction, self._log_store.state.cluster_id, member.store_id)
        if is_lost and is_majority(voters - {node_id}, voters):
            _log.warning("a member came back with an empty disk and is replaced", extra={"member_id": node_id})
            await self._changes.replace_member(node_id, build_member(introduction, address, None))
