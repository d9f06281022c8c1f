"""Lets writes that no leader has accepted wait for the next one, so that a planned restart refuses none."""

import asyncio
from collections.abc import AsyncGenerator
from typing import Final

from engram.errors import OverloadedError
from engram.log.consensus.types import NO_NODE
from engram.log.replica import Replica

WAITING_WRITES_MAX: Final = 512
"""Writes that wait on one node; further ones are refused."""


class LeaderWait:
    """The writes of one node that wait for a leader, each for up to `timeout_s`."""

    def __init__(self, replica: Replica, timeout_s: float) -> None:
        self._replica = replica
        self._timeout_s = timeout_s
        self._waiting_count = 0

    async def iter_leaders(self, leaderless_s: float) -> AsyncGenerator[None]:
        """Yield once for the leader of each term, beginning with the present one, until the time is up.

        The node has been without a leader for `leaderless_s`. That counts, too: the client should soon try another node.

        Raises:
            OverloadedError: Too many writes wait.
            NotReadyError: The node has stopped.
        """
        if self._waiting_count >= WAITING_WRITES_MAX:
            raise OverloadedError(f"{WAITING_WRITES_MAX} writes wait for a leader, which is the limit")
        deadline_s = asyncio.get_running_loop().time() + max(self._timeout_s - leaderless_s, 0.0)
        self._waiting_count += 1
        try:
            term = 0
            while term := await self._wait_for_leader_after(term, deadline_s):
                yield
        finally:
            self._waiting_count -= 1

    async def _wait_for_leader_after(self, term: int, deadline_s: float) -> int:
        """Return the term of a leader that is later than `term`; 0 if there is none by the deadline."""
        replica = self._replica
        try:
            async with asyncio.timeout_at(deadline_s):
                while replica.leader_id == NO_NODE or replica.term <= term:
                    if self._has_lost_majority():
                        return 0
                    await replica.wait_state_change()
        except TimeoutError:
            return 0
        return replica.term

    def _has_lost_majority(self) -> bool:
        """Whether this node gave up leading without a successor. It is probably cut off, and the others elect a leader."""
        replica = self._replica
        elections = replica.elections
        if replica.is_leader or not elections:
            return False
        last = elections[-1]
        return last.term == replica.term and last.leader_id == replica.node_id
