"""The simulated network, which drops, delays, duplicates, reorders, shortens and blocks messages, and transfers snapshots."""

from collections import Counter, deque
from typing import TYPE_CHECKING, NamedTuple

import msgspec

from engram.log.consensus.types import Message, MessageType
from tests.simulation.scenario import TICK_US

if TYPE_CHECKING:
    from tests.simulation.node import Node
    from tests.simulation.world import World

STRAGGLER_US = 3_000_000
PAUSE_AFTER_FAILURE_US = 4 * TICK_US
PART_ROWS = 8
"""Rows of a snapshot that are sent at once."""

_SESSION_CHECKED_TYPES = frozenset({MessageType.APPEND_RESPONSE, MessageType.HEARTBEAT_RESPONSE})
"""Responses that may be accepted just before their sender is known to have a new disk. The Raft core must tell them apart."""


class NewerDisk(NamedTuple):
    """The store id that a member reported for itself, and the log index as of which it is valid."""

    store_id: str
    log_index: int


class Envelope(NamedTuple):
    """A message in flight, with the store ids of both ends."""

    message: Message
    sender_id: int
    """The node that sent it. `message.sender` differs if this node forwards another's leadership transfer to the leader."""
    sender_store: str
    sender_index: int
    """The sender's applied index if its address book at that index lists its current disk; otherwise 0."""
    to_store: str
    """The store id that the sender expects the receiver to have; empty if unknown."""


class SnapshotTransfer:
    """A snapshot in transit: the message, preceded by the rows that the receiver lacks."""

    def __init__(self, envelope: Envelope, sender_incarnation: int) -> None:
        self.envelope = envelope
        self.sender_incarnation = sender_incarnation
        self.receiver_incarnation = 0

    @property
    def message(self) -> Message:
        return self.envelope.message

    @property
    def index(self) -> int:
        """The log index of the snapshot."""
        assert self.message.snapshot is not None
        return self.message.snapshot.meta.index


class Network:
    """The one-way links between the nodes."""

    def __init__(self, world: World) -> None:
        self._world = world
        self.cut: set[tuple[int, int]] = set()
        """The (from, to) pairs of the links that drop every message."""
        self.is_calm = False
        """Whether messages are no longer dropped, duplicated or delayed."""
        self.sent: Counter[int] = Counter()
        """The number of messages sent, by sender."""
        self._arrivals: dict[tuple[int, int], int] = {}
        self._sending: dict[int, SnapshotTransfer] = {}
        self._queued: dict[int, deque[SnapshotTransfer]] = {}
        self._receiving: dict[int, SnapshotTransfer] = {}

    def send(self, sender: Node, message: Message) -> None:
        """Send `message`, subject to the scenario's faults."""
        world = self._world
        self.sent[sender.id] += 1
        envelope = Envelope(
            message,
            sender.id,
            sender.disk.state.store_id,
            self._member_index(sender),
            self._expected_store_id(sender, message.to),
        )
        if message.type is MessageType.SNAPSHOT:
            self._queued.setdefault(sender.id, deque()).append(SnapshotTransfer(envelope, sender.incarnation))
            self._send_next(sender.id)
            return
        if (sender.id, message.to) in self.cut:
            return
        scenario = world.scenario
        if self.is_calm:
            world.schedule(self._in_order_us(message, 300 + world.rng.below(700)), self.deliver, envelope)
            return
        if scenario.loss and world.rng.chance(scenario.loss):
            return
        world.schedule(self._delay_us(message), self.deliver, self._maybe_shorten(envelope))
        if scenario.duplication and world.rng.chance(scenario.duplication):
            world.schedule(self._delay_us(message), self.deliver, envelope)

    def _maybe_shorten(self, envelope: Envelope) -> Envelope:
        """Return the envelope, at times with only the first entries of its append, or with none.

        Raft lets a leader send any such part. Ours finds the last common entry exactly and sends at least the next one, so a
        follower would otherwise hardly ever accept an append that ends before the entries of an old term in its log.
        """
        message, rng, shortening = envelope.message, self._world.rng, self._world.scenario.shortening
        if (
            not shortening
            or message.type is not MessageType.APPEND
            or not message.entries
            or not rng.chance(shortening)
        ):
            return envelope
        entries = message.entries[: rng.pick((0, rng.below(len(message.entries))))]
        return envelope._replace(message=msgspec.structs.replace(message, entries=entries))

    def messages_in_flight(self) -> list[Message]:
        """Return the messages that have not arrived yet, except snapshots."""
        return [argument.message for argument in self._world.pending_arguments() if isinstance(argument, Envelope)]

    def _delay_us(self, message: Message) -> int:
        world = self._world
        scenario, rng = world.scenario, world.rng
        delay_us = scenario.latency_us + rng.below(scenario.jitter_us)
        if scenario.straggling and rng.chance(scenario.straggling):
            return delay_us + rng.below(STRAGGLER_US)
        return self._in_order_us(message, delay_us) if scenario.is_ordered else delay_us

    def _in_order_us(self, message: Message, delay_us: int) -> int:
        """Return the delay, extended so that the message does not overtake earlier ones on its link."""
        link, now_us = (message.sender, message.to), self._world.now_us
        at_us = self._arrivals[link] = max(now_us + delay_us, self._arrivals.get(link, 0) + 1)
        return at_us - now_us

    def deliver(self, envelope: Envelope) -> None:
        """Deliver a message if its receiver is running and reachable."""
        message = envelope.message
        node = self._world.nodes[message.to]
        if not node.is_up or (envelope.sender_id, message.to) in self.cut or not self._passes_handshake(node, envelope):
            return
        world = self._world
        if node.paused_until_us > world.now_us:  # it waits in the socket
            world.schedule(node.paused_until_us - world.now_us, self.deliver, envelope)
            return
        node.receive(message)

    def _passes_handshake(self, node: Node, envelope: Envelope) -> bool:
        """Return whether each end has the disk that the other expects, which the product's handshake ensures."""
        if envelope.to_store not in {"", node.disk.state.store_id}:
            return False
        if envelope.message.type in _SESSION_CHECKED_TYPES:
            return True
        sender_id = envelope.sender_id
        if self._expected_store_id(node, sender_id) in {"", envelope.sender_store}:
            return True
        newer = node.newer_disks.get(sender_id, NewerDisk("", 0))
        if envelope.sender_index <= max(node.applied_index, newer.log_index):
            return False
        node.newer_disks[sender_id] = NewerDisk(envelope.sender_store, envelope.sender_index)
        return True

    @staticmethod
    def _member_index(node: Node) -> int:
        member = node.membership.address_book.get(node.id)
        return node.applied_index if member is not None and member.store_id == node.disk.state.store_id else 0

    @staticmethod
    def _expected_store_id(node: Node, other_id: int) -> str:
        newer = node.newer_disks.get(other_id)
        if newer is not None and newer.log_index > node.applied_index:
            return newer.store_id
        member = node.membership.address_book.get(other_id)
        return "" if member is None else member.store_id

    # Snapshots: one is sent by a node at a time, and one is taken by a node at a time, the newer one.

    def _send_next(self, sender_id: int) -> None:
        queued = self._queued.get(sender_id)
        if sender_id in self._sending or not queued:
            return
        transfer = self._sending[sender_id] = queued.popleft()
        self._world.schedule(self._hop_us(), self._offer_snapshot, transfer)

    def _hop_us(self) -> int:
        return 300 if self.is_calm else self._world.scenario.latency_us + self._world.rng.below(20_000)

    def _is_broken(self, transfer: SnapshotTransfer) -> bool:
        message = transfer.message
        nodes = self._world.nodes
        sender, receiver = nodes[message.sender], nodes[message.to]
        if (
            sender.incarnation != transfer.sender_incarnation
            or not receiver.is_up
            or receiver.paused_until_us > self._world.now_us
        ):
            return True
        link = (message.sender, message.to)
        return link in self.cut or link[::-1] in self.cut or not self._passes_handshake(receiver, transfer.envelope)

    def _offer_snapshot(self, transfer: SnapshotTransfer) -> None:
        if self._is_broken(transfer):
            self._finish_transfer(transfer, is_ok=False)
            return
        receiver = self._world.nodes[transfer.message.to]
        if receiver.raw.raft.log.unstable.snapshot is not None:
            # One is being installed. That empties the table of staged rows, so none may be added meanwhile.
            self._world.schedule(TICK_US, self._offer_snapshot, transfer)
            return
        current = self._receiving.get(receiver.id)
        if current is not None and transfer.message.term < current.message.term:
            self._finish_transfer(transfer, is_ok=False)
            return
        self._receiving[receiver.id] = transfer
        transfer.receiver_incarnation = receiver.incarnation
        receiver.disk.record_commit(receiver.applied_index)
        self._send_part(transfer, max(receiver.disk.staged_index - 1, 0))

    def _send_part(self, transfer: SnapshotTransfer, after: int) -> None:
        """Send the next rows or, after the last ones, the snapshot message itself."""
        if self._is_aborted(transfer):
            self._finish_transfer(transfer, is_ok=False)
            return
        nodes = self._world.nodes
        message = transfer.message
        rows = nodes[message.sender].disk.rows[after : min(after + PART_ROWS, transfer.index)]
        if not rows:
            self._deliver_snapshot(transfer)
            return
        after = rows[-1].index
        nodes[message.to].disk.stage(
            rows, lambda: self._world.schedule(self._hop_us(), lambda _: self._send_part(transfer, after))
        )
        self._world.schedule(self._world.scenario.client_timeout_us * 4, self._time_out_transfer, transfer)

    def _is_aborted(self, transfer: SnapshotTransfer) -> bool:
        receiver_id = transfer.message.to
        receiver = self._world.nodes[receiver_id]
        is_torn_off = not self.is_calm and self._world.rng.chance(self._world.scenario.loss)
        return (
            is_torn_off
            or self._receiving.get(receiver_id) is not transfer
            or receiver.incarnation != transfer.receiver_incarnation
            or self._is_broken(transfer)
        )

    def _deliver_snapshot(self, transfer: SnapshotTransfer) -> None:
        self._world.nodes[transfer.message.to].receive(transfer.message)
        if not self.is_calm and self._world.rng.chance(0.3):
            self._world.schedule(self._world.rng.below(STRAGGLER_US), self._redeliver_snapshot, transfer)
        is_response_lost = not self.is_calm and self._world.rng.chance(self._world.scenario.loss)
        self._finish_transfer(transfer, is_ok=not is_response_lost)

    def _redeliver_snapshot(self, transfer: SnapshotTransfer) -> None:
        """Deliver a late duplicate of a snapshot. A node that has advanced since must not roll back."""
        node = self._world.nodes[transfer.message.to]
        if node.is_up and node.incarnation == transfer.receiver_incarnation and node.raw.committed >= transfer.index:
            node.receive(transfer.message)

    def _time_out_transfer(self, transfer: SnapshotTransfer) -> None:
        if self._sending.get(transfer.message.sender) is transfer:
            self._finish_transfer(transfer, is_ok=False)

    def _finish_transfer(self, transfer: SnapshotTransfer, *, is_ok: bool) -> None:
        message = transfer.message
        if self._receiving.get(message.to) is transfer:
            del self._receiving[message.to]
        if self._sending.get(message.sender) is transfer:
            delay_us = self._hop_us() if is_ok else PAUSE_AFTER_FAILURE_US
            self._world.schedule(delay_us, lambda _: self._report_to_sender(transfer, is_ok=is_ok))

    def _report_to_sender(self, transfer: SnapshotTransfer, *, is_ok: bool) -> None:
        message = transfer.message
        if self._sending.get(message.sender) is not transfer:
            return
        del self._sending[message.sender]
        sender = self._world.nodes[message.sender]
        if sender.incarnation == transfer.sender_incarnation and sender.is_up:
            sender.run_action(lambda raw: raw.report_snapshot(message.to, ok=is_ok))
        self._send_next(message.sender)
