"""The disks that have ever been members of this cluster, as the log's changes of the membership tell.

A backup has those entries, too, so a restored log begins with the members of another cluster, which may still run. A disk enters a
cluster only as a learner, or as the replacement of a lost one. An entry that brings one in otherwise founds a cluster, and
what came before it is another's. A recovery writes no such entry: its cluster continues the old one.
"""

import asyncio
from collections.abc import Collection, Sequence
from typing import Final, NamedTuple

from engram.errors import NotReadyError
from engram.log.address_book import decode_address_book
from engram.log.consensus.types import ChangeKind, ConfChange, decode_conf_change
from engram.log.disk.rows import CHUNK_ENTRIES_MAX
from engram.log.disk.sqlite import SqliteLog
from engram.log.replica import Replica

CONFIRM_TIMEOUT_S: Final = 5.0


class NonMembers(NamedTuple):
    """Store ids that no member has now."""

    former: Sequence[str] = ()
    """Those of members that were removed, replaced or lost."""
    foreign: Sequence[str] = ()
    """Those that this cluster has never had."""


class MemberHistory:
    """Reads each entry of `log` once, and only when it is asked about a disk that is no member."""

    def __init__(self, log: SqliteLog) -> None:
        self._log = log
        self._read_index = 0
        self._store_ids: set[str] = set()

    async def sort_non_members(self, store_ids: Collection[str], members: Collection[str], up_to: int) -> NonMembers:
        """Tell former members from strangers. `members` has the store ids of the members at the committed index `up_to`."""
        others = {*store_ids} - {*members}
        if not others:
            return NonMembers()
        await self._read_up_to(up_to)
        is_own_history = self._store_ids.issuperset(members)  # not so in a restored log that has founded no cluster
        former = others & self._store_ids if is_own_history else set()
        return NonMembers(sorted(former), sorted(others - former))

    async def find_foreign(self, store_ids: Collection[str]) -> NonMembers:
        """Return only those that this cluster has never had: a stopped node cannot know who is a member now."""
        state = self._log.state
        return NonMembers(foreign=(await self.sort_non_members(store_ids, {state.store_id}, state.last_index)).foreign)

    async def _read_up_to(self, index: int) -> None:
        while (after := self._read_index) < index:
            end = min(index, after + CHUNK_ENTRIES_MAX)  # an append waits for each read
            for entry in await self._log.read_membership_changes(end, after=after):
                self._apply(decode_conf_change(entry))
            self._read_index = end

    def _apply(self, change: ConfChange) -> None:
        joining = {each.node_id for each in change.changes if each.kind in {ChangeKind.ADD_LEARNER, ChangeKind.REMOVE}}
        disks = {
            node_id: each.store_id for node_id, each in decode_address_book(change.context).items() if each.store_id
        }
        founders = {store_id for node_id, store_id in disks.items() if node_id not in joining} - self._store_ids
        if founders:
            self._store_ids.clear()
        self._store_ids.update(disks.values())


class LiveMembers:
    """The members of a running node's cluster."""

    def __init__(self, replica: Replica, log: SqliteLog) -> None:
        self._replica = replica
        self._log = log
        self._history = MemberHistory(log)
        self._history_lock = asyncio.Lock()

    def list_store_ids(self) -> frozenset[str]:
        """Return the store ids of this node, and of the members that it knows."""
        members = self._replica.membership.snapshot_address_book.values()
        return frozenset({self._log.state.store_id, *(each.store_id for each in members if each.store_id)})

    async def sort_non_members(self, store_ids: Collection[str]) -> NonMembers:
        """Tell former members from strangers, once this node has all committed changes: a removed node can be added again.

        Raises:
            NoLeaderError, NotReadyError: No leader confirms how far the log is committed, or this node is behind.
        """
        if self.list_store_ids().issuperset(store_ids):
            return NonMembers()
        commit_index = await self._replica.read_index(CONFIRM_TIMEOUT_S)
        try:
            async with asyncio.timeout(CONFIRM_TIMEOUT_S):
                while self._replica.applied_index < commit_index:
                    await self._replica.wait_state_change()
        except TimeoutError:
            raise NotReadyError(f"this node lacks the log up to entry {commit_index}") from None
        async with self._history_lock:
            return await self._history.sort_non_members(store_ids, self.list_store_ids(), self._replica.applied_index)
