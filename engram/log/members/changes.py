"""Membership changes: appended one after the other, each awaited until it has taken effect."""

import asyncio
from collections.abc import Callable, Collection, Sequence
from contextlib import suppress

from msgspec.structs import replace

from engram.errors import CatchUpError, ConflictError, InvalidError, NoLeaderError, NotReadyError, TimedOutError
from engram.log.address_book import AddressBook, Member, encode_book
from engram.log.consensus.types import Change, ChangeKind, ConfChange
from engram.log.replica import Replica
from engram.log.transport_adapter import TransportAdapter
from engram.log.wire.grpc_io import StreamError

CHANGE_S = 10.0
"""How long a change of the membership may take: two entries, and perhaps some elections."""

CATCH_UP_S = 30.0
"""How long a request waits for a new node to catch up. A repeated request continues to wait."""

ROUND_S = 1.0
"""A node has caught up when it takes no longer than this to get what was committed meanwhile (Ongaro 2014, 4.2.1)."""

ANSWER_S = 2.0
"""How long a voter has to answer that it is alive."""

SETTLE_S = 10.0
"""Time to wait until most voters have the new configuration on disk. A voter that missed it learns it from the next leader."""

SETTLE_ANSWER_S = 3.0
"""Timeout of one request that asks a voter for its configuration."""

POLL_S = 0.02


class MembershipChanges:
    """Changes the membership of the cluster of `replica`; only on the leader."""

    def __init__(self, replica: Replica, exchange: TransportAdapter) -> None:
        self._replica = replica
        self._exchange = exchange

    async def add_learners(self, book: AddressBook) -> None:
        """Make the nodes in `book` learners, all at once.

        The log of a node that began standalone has no entry yet that makes it a voter. That entry is appended first, for nodes
        that replay the log from its start.
        """
        own_id = self._replica.node_id
        if own_id not in self._replica.roster.book:
            await self.change([Change(ChangeKind.ADD_VOTER, own_id)], {own_id: self._exchange.own})
        if book:
            await self.change([Change(ChangeKind.ADD_LEARNER, node_id) for node_id in sorted(book)], book)

    async def set_voters(self, members: Sequence[int], *, retain: bool, remove: Sequence[int] = ()) -> None:
        """Make `members` the voters; return when those that were dropped may stop, because the others can do without them.

        A former voter is removed, or stays as a learner with `retain`. Learners stay, except those in `remove`. Ids in `remove`
        that are not members are ignored, and those that were to be added again (`Roster.returning`) stay
        out.

        Raises:
            CatchUpError: One of `members` is too far behind to vote.
            ConflictError: Another change is under way: `membership_change_pending`.
            InvalidError: One of `members` is no member.
            NotReadyError: Too few of `members` are alive to decide on anything.
            TimedOutError: The change, or its confirmation by the voters, takes too long.
        """
        self._replica.check_leads()
        roster = self._replica.roster
        if strangers := sorted(set(members) - roster.ids):
            raise InvalidError(f"node {strangers[0]} is no member: add it as a learner first")
        for node_id in sorted(set(members) - roster.voters):
            await self.wait_caught_up(node_id)
        voters = set(roster.members.voters)
        dropped = ChangeKind.ADD_LEARNER if retain else ChangeKind.REMOVE
        changes = [Change(ChangeKind.ADD_VOTER, node_id) for node_id in sorted(set(members) - voters)]
        changes += [Change(dropped, node_id) for node_id in sorted(voters - set(members) - set(remove))]
        changes += [
            Change(ChangeKind.REMOVE, node_id) for node_id in sorted(set(remove) & {*roster.ids, *roster.returning})
        ]
        if changes:
            await self._wait_quiet()
            await self._check_alive(frozenset(members))
            due = {node_id: known for node_id in members if (known := roster.book.get(node_id)) and known.is_due}
            await self.change(changes, {node_id: replace(due[node_id], is_due=False) for node_id in due})
        await wait_settled(self._replica, self._exchange, frozenset(members))

    async def renew(self, node_id: int, member: Member) -> None:
        """Replace a member that lost its disk by the new `member`: remove it, and add it again.

        The first entry announces the second, so that another leader can complete it.
        """
        roster = self._replica.roster
        await self._check_alive(roster.voters - {node_id})
        await self._wait_quiet()
        known = roster.book.get(node_id)
        if known is None or known.store_id == member.store_id:
            return  # an operator was faster
        renewed = replace(member, is_due=node_id in roster.voters or known.is_due)
        await self.change([Change(ChangeKind.REMOVE, node_id)], {node_id: renewed})
        await self.add_returning()

    async def add_returning(self) -> None:
        """Add the members again that were removed only for that, unless an operator has removed them since."""
        await self.add_learners({})
        await self._wait_quiet()  # so no other change can come between reading the roster and appending the entry
        if returning := dict(self._replica.roster.returning):
            await self.change([Change(ChangeKind.ADD_LEARNER, node_id) for node_id in sorted(returning)], returning)

    async def change(self, changes: Sequence[Change], book: AddressBook) -> None:
        """Append a change once none is under way, and wait until it has taken effect.

        Raises:
            ConflictError: Another change is under way: `membership_change_pending`.
            InvalidError: A node that is to vote, to learn or to move was removed meanwhile.
            NoLeaderError, NotLeaderError: This node does not lead, or no more.
            TimedOutError: It takes too long, and may yet take effect.
        """
        await self._wait_quiet()
        known = {*book, *self._replica.roster.ids}  # one may have been removed while this change waited
        if strangers := sorted(
            one.node_id for one in changes if one.kind is not ChangeKind.REMOVE and one.node_id not in known
        ):
            raise InvalidError(f"node {strangers[0]} is no member any more: add it again")
        position = self._replica.propose_change(ConfChange(changes=tuple(changes), context=encode_book(book)))

        def is_done() -> bool:
            return self._replica.applied_index >= position.log_index and not self._replica.status().is_joint

        await wait(is_done, CHANGE_S, "the change of the membership did not take effect")
        if not self._holds(changes):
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
            async with asyncio.timeout(CATCH_UP_S):
                round_s = CATCH_UP_S
                while round_s > ROUND_S:
                    started_s, goal = loop.time(), self._replica.commit_index
                    while self._match(node_id) < goal:  # noqa: ASYNC110  no event signals the progress of other nodes
                        await asyncio.sleep(POLL_S)
                    round_s = loop.time() - started_s
        except TimeoutError:
            raise CatchUpError(
                f"node {node_id} holds the log up to entry {self._match(node_id)} of {self._replica.commit_index} after "
                f"{CATCH_UP_S:g} s; repeat the request to keep waiting"
            ) from None

    async def _check_alive(self, voters: frozenset[int]) -> None:
        """Raise unless a majority of `voters` respond: without it the cluster could no longer write or change anything."""
        answered: set[int] = set()

        async def ask(node_id: int) -> None:
            if node_id == self._replica.node_id or await self._answers(node_id):
                answered.add(node_id)

        async with asyncio.TaskGroup() as group:
            asking = [group.create_task(ask(node_id)) for node_id in sorted(voters)]
            for asked in asyncio.as_completed(asking):
                await asked
                if is_majority(answered, voters):
                    break
            for task in asking:
                task.cancel()
        if is_majority(answered, voters):
            return
        raise NotReadyError(
            f"of the resulting voters {sorted(voters)}, only {sorted(answered)} answer: nothing could be written "
            "or changed any more. Start the others, or remove one of those first"
        )

    async def _answers(self, node_id: int) -> bool:
        member = self._exchange.member(node_id)
        if member is None:
            return False
        try:
            introduction = await self._exchange.transport.introduce(node_id, member.address, ANSWER_S)
        except StreamError:
            return False
        return self._exchange.store_of(node_id) in {"", introduction.store_id}  # with another disk it has no vote

    def _holds(self, changes: Sequence[Change]) -> bool:
        roster = self._replica.roster
        return all((one.kind is ChangeKind.REMOVE) == (one.node_id not in roster.ids) for one in changes)

    async def _wait_quiet(self) -> None:
        def is_quiet() -> bool:
            self._replica.check_leads()
            status = self._replica.status()
            return not (status.is_joint or status.has_pending_change)

        try:
            await wait(is_quiet, ROUND_S, "")
        except TimedOutError:
            raise ConflictError(
                "another change of the membership is under way; try again when it is done",
                code="membership_change_pending",
            ) from None

    def _match(self, node_id: int) -> int:
        self._replica.check_leads()
        progress = self._replica.status().progress.get(node_id)
        if progress is None:
            raise InvalidError(f"node {node_id} is no member any more: add it again")
        return progress.match


def is_majority(some: Collection[int], voters: Collection[int]) -> bool:
    """Return whether `node_ids`, a subset of `voters`, are a majority of them."""
    return 2 * len(some) > len(voters)


async def wait(holds: Callable[[], bool], timeout_s: float, complaint: str) -> None:
    """Poll until `condition` is true; raises TimedOutError with `message` after `timeout_s`."""
    try:
        async with asyncio.timeout(timeout_s):
            while not holds():  # noqa: ASYNC110  no event signals the progress of other nodes
                await asyncio.sleep(POLL_S)
    except TimeoutError:
        raise TimedOutError(
            f"{complaint} within {timeout_s:g} s; it still may: repeat the request to keep waiting"
        ) from None


async def wait_settled(replica: Replica, exchange: TransportAdapter, voters: frozenset[int]) -> None:
    """Wait until most of `voters` have the last change of the membership on disk: only then may removed voters stop.

    Until then an election also needs a majority of the old voters: if those had stopped, no leader could be elected again.

    Raises:
        TimedOutError: They have not confirmed it in time.
    """
    log_index, settled = replica.changed_index, set[int]()
    is_known = asyncio.Event()

    async def ask(node_id: int) -> None:
        while await _settled_index(replica, exchange, node_id) < log_index:  # noqa: ASYNC110  it is in another process
            await asyncio.sleep(POLL_S)
        settled.add(node_id)
        if 2 * len(settled) > len(voters):
            is_known.set()

    async with asyncio.TaskGroup() as group:
        asking = [group.create_task(ask(node_id)) for node_id in sorted(voters)]
        with suppress(TimeoutError):
            async with asyncio.timeout(SETTLE_S):
                await is_known.wait()
        for task in asking:
            task.cancel()
    if not is_known.is_set():
        raise TimedOutError(
            f"the membership has changed, but of the voters {sorted(voters)} only {sorted(settled)} confirmed it within "
            f"{SETTLE_S:g} s: do not stop the removed nodes yet, and repeat the request to keep waiting"
        )


async def _settled_index(replica: Replica, exchange: TransportAdapter, node_id: int) -> int:
    """Return up to which index a voter has the configuration on disk; 0 if it does not answer."""
    if node_id == replica.node_id:
        return exchange.settled_index()
    member = exchange.member(node_id)
    if member is None:
        return 0
    try:
        return (await exchange.transport.introduce(node_id, member.address, SETTLE_ANSWER_S)).settled_index
    except StreamError:
        return 0
