"""Whether a member has caught up with its cluster since it started, and keeps up with it.

Its own commit index does not tell, because that covers only the entries that it has received. So it asks the leader for a read index, as
a linearizable read does, and asks again once it has applied that.
"""

import asyncio
from contextlib import suppress
from typing import Final, NamedTuple

from engram.errors import UnavailableError
from engram.node.storage import NodeStorage
from engram.util.clock import Clock

STALL_S: Final = 10.0
"""A member that has neither reached the leader's commit index nor come closer to it for this long is stalled."""

LAG_S_MAX: Final = 60.0
"""So is one that lacks what was committed this long ago, although it takes entries."""

CHECK_INTERVAL_S: Final = 1.0

READ_INDEX_TIMEOUT_S: Final = 2.0

RETRY_S: Final = 0.05


class Target(NamedTuple):
    """A read index of the leader, and when it was asked for."""

    log_index: int
    asked_s: float


class ProgressWatch:
    """Judges a member by what it has applied, and when. It reads no clock."""

    def __init__(self, now_s: float) -> None:
        self.target: Target | None = None
        """What the member has yet to apply; None: the leader must be asked."""
        self._current_s: float | None = None
        """The member has everything that was acknowledged before this time; None: that is not known of any time since its start."""
        self._progress_s = now_s
        self._position = (0, 0)

    @property
    def has_caught_up(self) -> bool:
        """Whether the member has all that was acknowledged before its start."""
        return self._current_s is not None

    def observe(self, now_s: float, *, applied_index: int, staged_count: int) -> bool:
        """Note how far the member is, counting the entries of a snapshot that it is receiving. Return whether it has reached the target."""
        position, target = (applied_index, staged_count), self.target
        if position != self._position:
            self._position, self._progress_s = position, now_s
        if target is None or applied_index < target.log_index:
            return False
        self.target, self._current_s, self._progress_s = None, target.asked_s, now_s
        return True

    def explain_stall(self, now_s: float) -> str:
        """Return why the member's reads are outdated; empty if it keeps up, or is still making progress after its start."""
        if (stalled_s := now_s - self._progress_s) > STALL_S:
            return f"no progress towards the leader for {stalled_s:.0f} s"
        if self._current_s is not None and (lag_s := now_s - self._current_s) > LAG_S_MAX:
            return f"up to {lag_s:.0f} s behind the leader"
        return ""


class CatchUpMonitor:
    """Keeps a `ProgressWatch` up to date. Without a leader there is nobody to catch up with, and it reports nothing."""

    def __init__(self, storage: NodeStorage, clock: Clock) -> None:
        self._storage, self._clock = storage, clock
        self._watch = ProgressWatch(clock.monotonic_s())

    def explain_backlog(self) -> str:
        """Return why this member may lack acknowledged writes: it is stalled, or has just started. Empty if it keeps up."""
        is_catching_up = self._has_leader() and not self._watch.has_caught_up
        return self.explain_stall() or ("catching up with the leader since the start" if is_catching_up else "")

    def explain_stall(self) -> str:
        """Return why this member does not keep up with its leader; empty if it does."""
        return self._watch.explain_stall(self._clock.monotonic_s()) if self._has_leader() else ""

    async def run(self) -> None:
        """Watch a member until cancelled; return at once on a standalone node."""
        storage = self._storage
        while storage.cluster is not None:
            await storage.replica.wait_ready()
            with suppress(UnavailableError):
                await self._wait_for_target()
            has_reached_target = self._watch.observe(
                self._clock.monotonic_s(),
                applied_index=storage.store.applied_index,
                staged_count=storage.log.staged_index - storage.log.state.commit,
            )
            await asyncio.sleep(CHECK_INTERVAL_S if has_reached_target else RETRY_S)

    async def _wait_for_target(self) -> None:
        watch = self._watch
        if watch.target is None:
            asked_s = self._clock.monotonic_s()
            watch.target = Target(await self._storage.replica.read_index(READ_INDEX_TIMEOUT_S), asked_s)
        await self._storage.projector.wait_applied(watch.target.log_index, CHECK_INTERVAL_S)

    def _has_leader(self) -> bool:
        return self._storage.cluster is not None and bool(self._storage.replica.leader_id)
