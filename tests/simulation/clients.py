"""Simulated clients. Each has one request in flight, and retries it with the same id until it knows the outcome."""

from collections.abc import Sequence
from typing import TYPE_CHECKING

from engram.log.consensus.types import NO_NODE, Entry, ReadState
from tests.simulation.invariants import InvariantViolation

if TYPE_CHECKING:
    from tests.simulation.node import Node
    from tests.simulation.world import World

THINK_US = 60_000
REDIRECTS_MAX = 8


class RequestAttempt:
    """One attempt to send a request, a command or a read, to one node."""

    __slots__ = ("client", "floor", "index", "number")

    def __init__(self, client: Client, number: int, floor: int) -> None:
        self.client = client
        self.number = number
        """The request's number, shared by all attempts at that request."""
        self.floor = floor
        """The commit index when the attempt began. A read must not return an older state."""
        self.index = 0

    def on_applied(self, node: Node, entry: Entry, *, proposed_in: int) -> None:
        """Handle the response to a command: the node has applied the entry at the index where the command was proposed."""
        client = self.client
        if entry.term != proposed_in:  # another leader's entry: nothing was written, and nothing will be
            client.on_refusal(self)
            return
        counted_at = client.world.model.counted_at(self.number)
        if not 0 < counted_at <= entry.index:
            raise InvariantViolation(
                f"node {node.id} acknowledges command {self.number} by {entry}; it counts at {counted_at}"
            )
        client.on_success(self)

    def on_read_index(self, index: int) -> None:
        """Record the index that a read must wait for, and check that it is not stale."""
        self.index = index
        if index < self.floor:
            raise InvariantViolation(
                f"a read would see {index}, and {self.floor} was committed before it was asked for"
            )

    def on_read_served(self, node: Node) -> None:
        """Handle the response to a read, and check that it is not stale."""
        if node.applied_index < self.floor:
            raise InvariantViolation(
                f"node {node.id} answers a read by {node.applied_index}; {self.floor} was committed before"
            )
        self.client.on_success(self)


class PendingRequests:
    """The attempts that await a response from one process. They are lost when it exits."""

    def __init__(self) -> None:
        self._writes_by_index: dict[int, list[tuple[int, RequestAttempt]]] = {}
        """The waiting writes by log index, each with the term in which it was proposed."""
        self._reads_by_context: dict[bytes, RequestAttempt] = {}
        self._confirmed_reads: list[RequestAttempt] = []

    def add_write(self, index: int, term: int, attempt: RequestAttempt) -> None:
        """Register a command that waits for its entry to be applied."""
        self._writes_by_index.setdefault(index, []).append((term, attempt))

    def on_applied(self, node: Node, entry: Entry) -> None:
        """Respond to the commands that wait for the index of `entry`."""
        if entry.index in self._writes_by_index:
            for term, attempt in self._writes_by_index.pop(entry.index):
                attempt.on_applied(node, entry, proposed_in=term)

    def add_read(self, context: bytes, attempt: RequestAttempt) -> None:
        """Register a read that waits for its read index."""
        self._reads_by_context[context] = attempt

    def on_read_states(self, states: Sequence[ReadState]) -> None:
        """Give reads their read index; they then wait until it is applied."""
        for state in states:
            attempt = self._reads_by_context.pop(state.context, None)
            if attempt is not None:
                attempt.on_read_index(state.index)
                self._confirmed_reads.append(attempt)

    def serve_reads(self, node: Node) -> None:
        """Respond to the reads whose read index has been applied."""
        if not self._confirmed_reads:
            return
        for attempt in self._confirmed_reads:
            if attempt.index <= node.applied_index:
                attempt.on_read_served(node)
        self._confirmed_reads = [attempt for attempt in self._confirmed_reads if attempt.index > node.applied_index]


class Client:
    """Sends one request at a time."""

    def __init__(self, world: World) -> None:
        self.world = world
        self._number = 0
        self._data: bytes | None = None
        """The command in flight; None for a read."""
        self._attempt: RequestAttempt | None = None
        self._target = 0
        self._redirects = 0
        self.acknowledged = 0
        self.is_stopped = False

    def start_request(self, _: object = None) -> None:
        """Start a new request, randomly a read or a command."""
        if self.is_stopped:
            return
        world = self.world
        self._number = world.next_number()
        self._data = (
            None if world.rng.chance(world.scenario.read_share) else world.model.build_command(self._number, world.rng)
        )
        self._redirects = 0
        self._send_request()

    def stop(self) -> None:
        """Abandon the current request and send no more."""
        self.is_stopped = True
        self._attempt = None
        self._number = 0

    def write_once(self) -> None:
        """Send one more write."""
        self.is_stopped = False
        self._number = self.world.next_number()
        self._data = self.world.model.build_command(self._number, self.world.rng)
        self._send_request()

    def on_success(self, attempt: RequestAttempt) -> None:
        """Record that the current request succeeded, through any of its attempts."""
        if attempt.number != self._number or self._attempt is None:
            return
        self._attempt = None
        self._number = 0  # whatever else was tried for it comes to nothing
        self.acknowledged += 1
        world = self.world
        if world.network.is_calm:
            return
        world.schedule(1 + world.rng.below(THINK_US), self.start_request)

    def on_refusal(self, attempt: RequestAttempt) -> None:
        """Schedule a retry if the refused attempt is the current one."""
        if attempt is self._attempt:
            self._schedule_retry(self.world.rng.below(THINK_US))

    def _schedule_retry(self, delay_us: int) -> None:
        self._attempt = None
        self.world.schedule(1 + delay_us, self._retry, self._number)

    def _retry(self, number: int) -> None:
        if number == self._number and self._attempt is None and not self.is_stopped:
            self._send_request()

    def _send_request(self) -> None:
        world = self.world
        node = world.nodes.get(self._target)
        if node is None or not node.is_up or node.paused_until_us > world.now_us:
            self._target = world.rng.pick(world.ids)
            self._schedule_retry(world.rng.below(THINK_US))
            return
        attempt = self._attempt = RequestAttempt(self, self._number, len(world.checker.committed))
        world.schedule(world.scenario.client_timeout_us, self._on_timeout, attempt)
        if self._data is None:
            node.read(b"%d" % world.next_number(), attempt)
        elif not node.propose(self._data, attempt):
            self._redirect(node)

    def _redirect(self, node: Node) -> None:
        """Retry at the leader that `node` reports, or at a random node if it knows none."""
        world = self.world
        leader_id = node.raw.raft.leader_id if node.is_up else NO_NODE
        self._redirects += 1
        is_lost = leader_id in {NO_NODE, node.id} or self._redirects % REDIRECTS_MAX == 0
        self._target = world.rng.pick(world.ids) if is_lost else leader_id
        self._schedule_retry(world.rng.below(THINK_US) if is_lost else 1000)

    def _on_timeout(self, attempt: RequestAttempt) -> None:
        """Retry at a random node with the same id, because the outcome of the attempt is unknown."""
        if attempt is self._attempt and not self.is_stopped:
            self._target = self.world.rng.pick(self.world.ids)
            self._schedule_retry(0)
