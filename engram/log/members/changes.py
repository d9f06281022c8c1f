"""Membership changes: appended one after the other, each awaited until it has taken effect."""

import asyncio
from collections.abc import Callable, Collection, Sequence
from contextlib import suppress

from msgspec.structs import replace

from engram.errors import CatchUpError, ConflictError, InvalidError, NoLeaderError, NotReadyError, TimedOutError
from engram.log.address_book import AddressBook, Member, encode_address_book
from engram.log.consensus.types import Change, ChangeKind, ConfChange
from engram.log.replica import Replica
from engram.log.transport_adapter import TransportAdapter
from engram.log.wire.grpc_io import StreamError

CHANGE_TIMEOUT_S = 10.0
"""How long a change of the membership may take: two entries, and perhaps some elections."""

CATCH_UP_TIMEOUT_S = 30.0
"""How long a request waits for a new node to catch up. A repeated request continues to wait."""

CATCH_UP_ROUND_S = 1.0
"""A node has caught up when it takes no longer than this to get what was committed meanwhile (Ongaro 2014, 4.2.1)."""

LIVENESS_TIMEOUT_S = 2.0
"""How long a voter has to answer that it is alive."""

CONFIRMATION_TIMEOUT_S = 10.0
"""Time to wait until most voters have the new configuration on disk. A voter that missed it learns it from the next leader."""

CONFIRMATION_REQUEST_TIMEOUT_S = 3.0
"""Timeout of one request that asks a voter for its configuration."""

POLL_S = 0.02


class MembershipChanges:
    """Changes the membership of the cluster of `replica`; only on the leader."""

    def __init__(self, replica: Replica, adapter: TransportAdapter) -> None:
        self._replica = replica
        self._adapter = adapter

    async def add_learners(self, address_book: AddressBook) -> None:
        """Make the nodes in `address_book` learners, all at once.

        The log of a node that began standalone has no entry yet that makes it a voter. That entry is appended first, for nodes
        that replay the log from its start.
        """
        own_id = self._replica.node_id
        if own_id not in self._replica.membership.address_book:
            await self.commit_change([Change(ChangeKind.ADD_VOTER, own_id)], {own_id: self._adapter.own_member})
        if address_book:
            await self.commit_change(
                [Change(ChangeKind.ADD_LEARNER, node_id) for node_id in sorted(address_book)], address_book
            )

    async def set_voters(self, members: Sequence[int], *, retain: bool, remove: Sequence[int] = ()) -> None:
        """Make `members` the voters; return when those that were dropped may stop, because the others can do without them.

        A former voter is removed, or stays as a learner with `retain`. Learners stay, except those in `remove`. Ids in `remove`
        that are not members are ignored, and those that were to be added again (`ClusterMembership.pending_rejoins`) stay
        out.

        Raises:
            CatchUpError: One of `members` is too far behind to vote.
            ConflictError: Another change is under way: `membership_change_pending`.
            InvalidError: One of `members` is no member.
            NotReadyError: Too few of `members` are alive to decide on anything.
            TimedOutError: The change, or its confirmation by the voters, takes too long.
        """
        self._replica.check_is_leader()
        membership = self._replica.membership
        if non_members := sorted(set(members) - membership.ids):
            raise InvalidError(f"node {non_members[0]} is no member: add it as a learner first")
        for node_id in sorted(set(members) - membership.voters):
            await self.wait_caught_up(node_id)
        voters = set(membership.members.voters)
        demotion_kind = ChangeKind.ADD_LEARNER if retain else ChangeKind.REMOVE
        changes = [Change(ChangeKind.ADD_VOTER, node_id) for node_id in sorted(set(members) - voters)]
        changes += [Change(demotion_kind, node_id) for node_id in sorted(voters - set(members) - set(remove))]
        changes += [
            Change(ChangeKind.REMOVE, node_id)
            for node_id in sorted(set(remove) & {*membership.ids, *membership.pending_rejoins})
        ]
        if changes:
            await self._wait_no_pending_change()
            await self._check_majority_alive(frozenset(members))
            awaiting_vote = {
                node_id: member
                for node_id in members
                if (member := membership.address_book.get(node_id)) and member.is_due
            }
            await self.commit_change(
                changes, {node_id: replace(awaiting_vote[node_id], is_due=False) for node_id in awaiting_vote}
            )
        await wait_config_durable(self._replica, self._adapter, frozenset(members))

    async def replace_member(self, node_id: int, member: Member) -> None:
        """Replace a member that lost its disk by the new `member`: remove it, and add it again.

        The first entry announces the second, so that another leader can complete it.
        """
        membership = self._replica.membership
        await self._check_majority_alive(membership.voters - {node_id})
        await self._wait_no_pending_change()
        existing = membership.address_book.get(node_id)
        if existing is None or existing.store_id == member.store_id:
            return  # an operator was faster
        replacement = replace(member, is_due=node_id in membership.voters or existing.is_due)
        await self.commit_change([Change(ChangeKind.REMOVE, node_id)], {node_id: replacement})
        await self.add_pending_rejoins()

    async def add_pending_rejoins(self) -> None:
        """Add the members again that were removed only for that, unless an operator has removed them since."""
        await self.add_learners({})
        await (
            self._wait_no_pending_change()
        )  # so no other change can come between reading the roster and appending the entry
        if returning := dict(self._replica.membership.pending_rejoins):
            await self.commit_change(
                [Change(ChangeKind.ADD_LEARNER, node_id) for node_id in sorted(returning)], returning
            )

    async def commit_change(self, changes: Sequence[Change], address_book: AddressBook) -> None:
        """Append a change once none is under way, and wait until it has taken effect.

        Raises:
            ConflictError: Another change is under way: `membership_change_pending`.
            InvalidError: A node that is to vote, to learn or to move was removed meanwhile.
            NoLeaderError, NotLeaderError: This node does not lead, or no more.
            TimedOutError: It takes too long, and may yet take effect.
        """
        await self._wait_no_pending_change()
        member_ids = {
            *address_book,
            *self._replica.membership.ids,
        }  # one may have been removed while this change waited
        if non_members := sorted(
            change.node_id
            for change in changes
            if change.kind is not ChangeKind.REMOVE and change.node_id not in member_ids
        ):
            raise InvalidError(f"node {non_members[0]} is no member any more: add it again")
        position = self._replica.propose_change(
            ConfChange(changes=tuple(changes), context=encode_address_book(address_book))
        )

        def is_done() -> bool:
            return self._replica.applied_index >= position.log_index and not self._replica.status().is_joint

        await wait_until(is_done, CHANGE_TIMEOUT_S, "the change of the membership did not take effect")
        if not self._are_applied(changes):
            raise NoLeaderError("another leader's entry replaced the change; nothing was changed: try again")

    async def wait_caught_up(self, node_id: int) -> None:
        """Return when a member has the log, except for the latest entries.

        Raises:
            CatchUpError: It did not catch up in time.
            InvalidError: It is no member any more.
            NoLeaderError, NotLeaderError: This node does not lead, or no more.
        """
        loop = asyncio.get_running_loop()
        try:
            async with asyncio.timeout(CATCH_UP_TIMEOUT_S):
                round_s = CATCH_UP_TIMEOUT_S
                while round_s > CATCH_UP_ROUND_S:
                    started_s, goal = loop.time(), self._replica.commit_index
                    while self._get_match_index(node_id) < goal:  # noqa: ASYNC110  no event signals the progress of other nodes
                        await asyncio.sleep(POLL_S)
                    round_s = loop.time() - started_s
        except TimeoutError:
            raise CatchUpError(
                f"node {node_id} holds the log up to entry {self._get_match_index(node_id)} of {self._replica.commit_index} after "
                f"{CATCH_UP_TIMEOUT_S:g} s; repeat the request to keep waiting"
            ) from None

    async def _check_majority_alive(self, voters: frozenset[int]) -> None:
        """Raise unless a majority of `voters` respond: without it the cluster could no longer write or change anything."""
        alive: set[int] = set()

        async def probe(node_id: int) -> None:
            if node_id == self._replica.node_id or await self._is_alive(node_id):
                alive.add(node_id)

        async with asyncio.TaskGroup() as group:
            tasks = [group.create_task(probe(node_id)) for node_id in sorted(voters)]
            for finished in asyncio.as_completed(tasks):
                await finished
                if is_majority(alive, voters):
                    break
            for task in tasks:
                task.cancel()
        if is_majority(alive, voters):
            return
        raise NotReadyError(
            f"of the resulting voters {sorted(voters)}, only {sorted(alive)} answer: nothing could be written "
            "or changed any more. Start the others, or remove one of those first"
        )

    async def _is_alive(self, node_id: int) -> bool:
        member = self._adapter.get_member(node_id)
        if member is None:
            return False
        try:
            introduction = await self._adapter.transport.request_introduction(
                node_id, member.address, LIVENESS_TIMEOUT_S
            )
        except StreamError:
            return False
        return self._adapter.expected_store_id(node_id) in {
            "",
            introduction.store_id,
        }  # with another disk it has no vote

    def _are_applied(self, changes: Sequence[Change]) -> bool:
        membership = self._replica.membership
        return all((change.kind is ChangeKind.REMOVE) == (change.node_id not in membership.ids) for change in changes)

    async def _wait_no_pending_change(self) -> None:
        def has_no_pending_change() -> bool:
            self._replica.check_is_leader()
            status = self._replica.status()
            return not (status.is_joint or status.has_pending_change)

        try:
            await wait_until(has_no_pending_change, CATCH_UP_ROUND_S, "")
        except TimedOutError:
            raise ConflictError(
                "another change of the membership is under way; try again when it is done",
                code="membership_change_pending",
            ) from None

    def _get_match_index(self, node_id: int) -> int:
        self._replica.check_is_leader()
        progress = self._replica.status().progress.get(node_id)
        if progress is None:
            raise InvalidError(f"node {node_id} is no member any more: add it again")
        return progress.match


def is_majority(node_ids: Collection[int], voters: Collection[int]) -> bool:
    """Return whether `node_ids`, a subset of `voters`, are a majority of them."""
    return 2 * len(node_ids) > len(voters)


async def wait_until(condition: Callable[[], bool], timeout_s: float, message: str) -> None:
    """Poll until `condition` is true; raises TimedOutError with `message` after `timeout_s`."""
    try:
        async with asyncio.timeout(timeout_s):
            while not condition():  # noqa: ASYNC110  no event signals the progress of other nodes
                await asyncio.sleep(POLL_S)
    except TimeoutError:
        raise TimedOutError(
            f"{message} within {timeout_s:g} s; it still may: repeat the request to keep waiting"
        ) from None


async def wait_config_durable(replica: Replica, adapter: TransportAdapter, voters: frozenset[int]) -> None:
    """Wait until most of `voters` have the last change of the membership on disk: only then may removed voters stop.

    Until then an election also needs a majority of the old voters: if those had stopped, no leader could be elected again.

    Raises:
        TimedOutError: They have not confirmed it in time.
    """
    log_index, confirmed = replica.last_conf_change_index, set[int]()
    has_majority = asyncio.Event()

    async def wait_for_voter(node_id: int) -> None:
        while await _fetch_config_index(replica, adapter, node_id) < log_index:  # noqa: ASYNC110  it is in another process
            await asyncio.sleep(POLL_S)
        confirmed.add(node_id)
        if 2 * len(confirmed) > len(voters):
            has_majority.set()

    async with asyncio.TaskGroup() as group:
        tasks = [group.create_task(wait_for_voter(node_id)) for node_id in sorted(voters)]
        with suppress(TimeoutError):
            async with asyncio.timeout(CONFIRMATION_TIMEOUT_S):
                await has_majority.wait()
        for task in tasks:
            task.cancel()
    if not has_majority.is_set():
        raise TimedOutError(
            f"the membership has changed, but of the voters {sorted(voters)} only {sorted(confirmed)} confirmed it within "
            f"{CONFIRMATION_TIMEOUT_S:g} s: do not stop the removed nodes yet, and repeat the request to keep waiting"
        )


async def _fetch_config_index(replica: Replica, adapter: TransportAdapter, node_id: int) -> int:
    """Return up to which index a voter has the configuration on disk; 0 if it does not answer."""
    if node_id == replica.node_id:
        return adapter.durable_config_index()
    member = adapter.get_member(node_id)
    if member is None:
        return 0
    try:
        return (
            await adapter.transport.request_introduction(node_id, member.address, CONFIRMATION_REQUEST_TIMEOUT_S)
        ).settled_index
    except StreamError:
        return 0
