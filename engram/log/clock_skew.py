"""Measures the clock skew between this node and the others.

Memories are timestamped by the leader's clock, so any error of that clock ends up in the data. Skew is measured to within one
round trip.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Collection, Mapping
from contextlib import suppress

from engram.log.replica import Replica
from engram.log.status import StateDigest
from engram.log.transport_adapter import TransportAdapter
from engram.log.wire.grpc_io import StreamError
from engram.log.wire.peer import PeerStatus
from engram.util.clock import Clock

OFF_MS = 1_000
"""Smaller differences are ignored; synchronized clocks differ by far less."""

AGAIN_S = 30.0
"""How often a clock is checked while all agree."""

SOON_S = 1.0
"""How often a clock that differs is checked."""

ANSWER_S = 1.0

PATIENCE = 5
"""Election timeouts that a node with a wrong clock waits longer. The others start an election within two."""

_log = logging.getLogger(__name__)


class ClockSkewMonitor:
    """Compares this node's clock with those of the members that it is connected to.

    A node whose clock is far off leads only if no other node can.
    """

    def __init__(self, replica: Replica, exchange: TransportAdapter, clock: Clock) -> None:
        self._replica = replica
        self._exchange = exchange
        self._clock = clock
        self._asked: dict[int, tuple[int, float]] = {}
        """Number of the stream, and time, of each member's last check."""
        self.ahead_ms: dict[int, int] = {}
        """How far each member's clock is ahead of this one's; negative: it is slow; 0: below OFF_MS."""
        self.is_off = False
        """Whether a majority of voters agree on a time that differs from this node's."""
        self._telling: set[int] = set()
        """Members that report their time, which the first released version does not."""
        self.folded: dict[int, StateDigest] = {}
        """Digest of the state that each member built from the log, as last reported."""
        self.levels: dict[int, int] = {}
        """Payload level that each member can read, for those that were asked."""
        replica.may_have_older = True  # until all have answered

    async def run(self, on_off: Callable[[], Awaitable[None]]) -> None:
        """Compare until cancelled: after each new stream, and every AGAIN_S. `on_off` is called while this clock is off."""
        while True:
            with suppress(TimeoutError):
                async with asyncio.timeout(SOON_S):
                    await self._exchange.has_news.wait()
            self._exchange.has_news.clear()
            roster = self._replica.roster
            await self._compare(roster.ids - {self._replica.node_id})
            self._replica.may_have_older = not roster.ids - {self._replica.node_id} <= self._telling
            self._judge(roster.voters)
            if self.is_off:
                await on_off()

    def _judge(self, voters: Collection[int]) -> None:
        was_off, self.is_off = self.is_off, is_off(self.ahead_ms, voters)
        self._replica.delay_elections(PATIENCE if self.is_off else 0)
        if self.is_off and not was_off:
            _log.warning(
                "the clock of this node is skewed: it leads only if no other node can",
                extra={"ahead_ms": self.ahead_ms},
            )
        elif was_off and not self.is_off:
            _log.info("the clock of this node is in sync again")

    async def _compare(self, members: Collection[int]) -> None:
        """Ask the time of the members whose last check is old, or whose clock differed."""
        peers, now_s = self._exchange.transport.status(), self._clock.monotonic_s()
        due: list[int] = []
        for node_id in sorted(set(members) & peers.keys()):
            streams, at_s = self._asked.get(node_id, (0, 0.0))
            is_new = peers[node_id].streams != streams or now_s - at_s >= AGAIN_S
            if peers[node_id].is_connected and (is_new or self.ahead_ms.get(node_id)):
                due.append(node_id)
        await asyncio.gather(*(self._ask(node_id, peers[node_id]) for node_id in due))

    async def _ask(self, node_id: int, peer: PeerStatus) -> None:
        before_ms = self._clock.now_ms()
        try:
            answer = await self._exchange.transport.introduce(node_id, peer.address, ANSWER_S)
        except StreamError:
            return
        if answer.node_id != node_id:
            return
        (self._telling.add if answer.clock_ms else self._telling.discard)(node_id)
        self.levels[node_id] = answer.level
        self.folded[node_id] = StateDigest(answer.digest_index, answer.digest)
        ahead_ms = difference_ms(answer.clock_ms, before_ms, self._clock.now_ms()) if answer.clock_ms else 0
        if ahead_ms and not self.ahead_ms.get(node_id):
            _log.warning("the clocks of two nodes differ", extra={"member_id": node_id, "ahead_ms": ahead_ms})
        self.ahead_ms[node_id] = ahead_ms
        self._asked[node_id] = (peer.streams, self._clock.monotonic_s())


def difference_ms(clock_ms: int, before_ms: int, after_ms: int) -> int:
    """Return how far a remote `clock_ms` lies outside the local interval in which it was read; 0 if below SKEW_THRESHOLD_MS."""
    outside_ms = max(clock_ms - after_ms, 0) or min(clock_ms - before_ms, 0)
    return outside_ms if abs(outside_ms) >= OFF_MS else 0


def is_off(ahead_ms: Mapping[int, int], voters: Collection[int]) -> bool:
    """Return whether a majority of `voters` agree with one another on the time, and not with this node.

    Then one of them should lead. Of two nodes that differ, neither is known to be right.
    """
    far = sorted(ahead_ms[node_id] for node_id in voters if ahead_ms.get(node_id, 0))
    agreeing = max((sum(0 <= other - one < OFF_MS for other in far) for one in far), default=0)
    return 2 * agreeing > len(voters)
