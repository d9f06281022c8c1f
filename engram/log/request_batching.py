"""Proposals and linearizable reads, batched before they reach the Raft core.

Each append to a follower, and each answer, costs the same however many entries it carries: entries proposed in the same turn of
the loop share one. Reads that arrive while the core is busy share one ReadIndex request.
"""

import asyncio
from collections import deque
from collections.abc import Callable
from itertools import count
from typing import TYPE_CHECKING, NamedTuple

from engram.log.consensus.rawnode import RawNode
from engram.log.consensus.types import NO_NODE, DropReason, InvariantViolation, ProposalDroppedError, ReadState, Role
from engram.log.options import UNCOMMITTED_BYTES_MAX
from engram.util.clock import Clock

if TYPE_CHECKING:
    from engram.observability.metrics import Metrics

CONTEXT_BYTES = 16


class LogPosition(NamedTuple):
    """A proposal counts only if the entry applied at `log_index` has this term."""

    log_index: int
    term: int


class ProposalQueue:
    """Proposals that are not known to be committed yet. `flush` comes before every other call of the core."""

    def __init__(self, clock: Clock, metrics: Metrics) -> None:
        self._clock = clock
        self._metrics = metrics
        self._payloads: list[bytes] = []
        self._bytes = 0
        self._uncommitted: deque[tuple[int, float]] = deque()  # index, and when

    def add(self, raw: RawNode, data: bytes) -> LogPosition:
        """Queue `data` for the leader's log, and return its position.

        Raises:
            ProposalDroppedError: It cannot be appended.
        """
        raft = raw.raft
        reason = self._find_drop_reason(raw, data)
        if reason is not None:
            raise ProposalDroppedError(reason)
        self._payloads.append(data)
        self._bytes += len(data)
        log_index = self.last_index(raw)
        self._uncommitted.append((log_index, self._clock.monotonic_s()))
        return LogPosition(log_index, raft.term)

    def last_index(self, raw: RawNode) -> int:
        """Return the index that the log will end with once the queued proposals are appended."""
        return raw.last_index + len(self._payloads)

    def flush(self, raw: RawNode) -> None:
        """Append the queued proposals. The core cannot refuse them: `add` checked that."""
        if not self._payloads:
            return
        payloads, self._payloads, self._bytes = self._payloads, [], 0
        last_index = raw.last_index + len(payloads)
        try:
            raw.propose(*payloads)
        except ProposalDroppedError as error:
            raise InvariantViolation(
                f"entries up to {last_index} were already assigned their indexes: {error}"
            ) from error
        if raw.last_index != last_index:
            raise InvariantViolation(f"entries up to {last_index} were expected, but the log ends at {raw.last_index}")

    def record_commit_latency(self, applied_index: int) -> None:
        """Record the commit latency of the proposals up to `applied_index`."""
        if self._uncommitted and self._uncommitted[0][0] <= applied_index:
            now_s = self._clock.monotonic_s()
            while self._uncommitted and self._uncommitted[0][0] <= applied_index:
                self._metrics.observe_commit(now_s - self._uncommitted.popleft()[1])

    def _find_drop_reason(self, raw: RawNode, data: bytes) -> DropReason | None:
        raft = raw.raft
        if raft.role is not Role.LEADER:
            return DropReason.NOT_LEADER if raft.leader_id != NO_NODE else DropReason.NO_LEADER
        if raft.id not in raft.tracker.progress:
            return DropReason.NOT_MEMBER
        if raft.transferee != NO_NODE:
            return DropReason.TRANSFERRING
        waiting_bytes = raft.uncommitted_bytes + self._bytes
        if waiting_bytes and waiting_bytes + len(data) > UNCOMMITTED_BYTES_MAX:
            return DropReason.LOG_FULL
        return None


class PendingReads:
    """ReadIndex requests under way. `prefix` is unique to this start of this node."""

    def __init__(self, prefix: bytes) -> None:
        assert len(prefix) == CONTEXT_BYTES - 8
        self._prefix = prefix
        self._numbers = count(1)
        self._waiting: list[asyncio.Future[int]] = []
        self._in_flight: dict[bytes, list[asyncio.Future[int]]] = {}

    def add_waiter(self) -> asyncio.Future[int]:
        """Return a future of the index; the caller cancels it after its timeout."""
        waiter: asyncio.Future[int] = asyncio.get_running_loop().create_future()
        self._waiting.append(waiter)
        return waiter

    def send_request(self, request_read_index: Callable[[bytes], None]) -> None:
        """Send one request for all waiting reads."""
        if not self._waiting:
            return
        self._drop_abandoned_requests()
        context = self._prefix + next(self._numbers).to_bytes(8)
        self._in_flight[context], self._waiting = self._waiting, []
        request_read_index(context)

    def resolve(self, state: ReadState) -> None:
        """Resolve the reads that shared the request."""
        for waiter in self._in_flight.pop(state.context, ()):
            if not waiter.done():
                waiter.set_result(state.index)

    def fail_all(self, error: Exception) -> None:
        """Fail all waiting reads with `error`."""
        for waiter in [*self._waiting, *(waiter for waiters in self._in_flight.values() for waiter in waiters)]:
            if not waiter.done():
                waiter.set_exception(error)
        self._waiting.clear()
        self._in_flight.clear()

    def _drop_abandoned_requests(self) -> None:
        for context in [
            context for context, waiters in self._in_flight.items() if all(waiter.done() for waiter in waiters)
        ]:
            del self._in_flight[context]
