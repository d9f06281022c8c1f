"""The callbacks through which the transport reaches its owner, without importing it."""

from collections.abc import Sequence
from typing import Protocol

from engram.log.consensus.types import Entry, Message
from engram.log.wire.codec import Hello, Introduction, Welcome
from engram.log.wire.handshake import NodeIdentity, RefusalReason


class TransportHandler(Protocol):
    """Receives the events of a `Transport`, and supplies the data for its handshakes and snapshots.

    A method that raises stops the transport, whose `run` raises the same error. Methods that receive a snapshot are awaited for
    one transfer at a time, and to completion even if the sender disconnects.
    """

    # Messages.

    async def on_messages(self, messages: Sequence[Message]) -> None:
        """Handle messages from one node, in the order they were sent. Cancelled if the stream breaks meanwhile."""

    def on_stream_broken(self, node_id: int) -> None:
        """Handle the end of the stream to a node; messages may have been lost."""

    def on_messages_dropped(self, node_id: int) -> None:
        """Handle the loss of messages to a node, which were dropped."""

    # Handshakes.

    def expected_store_id(self, node_id: int) -> str:
        """Return the store id that a node must have; empty if any is accepted."""

    def store_id_log_index(self, node_id: int) -> int:
        """Return the log index that the expected store id of a node is based on."""

    def applied_index_if_member(self) -> int:
        """Return the applied index if this node, with its disk, is a member as of that index; else 0."""

    def last_index(self) -> int:
        """Return the index of the last entry of this node's log; 0 if it is empty."""

    def build_introduction(self, identity: NodeIdentity) -> Introduction:
        """Return the response to an Introduce request."""

    async def detect_duplicate_node(self, hello: Hello) -> str:
        """Return an error message if the sender of a validated `hello` is a copy of a running node; else an empty string."""

    async def accept_hello(self, hello: Hello) -> bool:
        """Return whether the sender of a validated `hello` may send. Never called concurrently."""

    def build_welcome(self, identity: NodeIdentity, hello: Hello) -> Welcome:
        """Return the response to an accepted `hello`."""

    def on_hello_refused(self, hello: Hello, refusal: RefusalReason) -> None:
        """Handle the refusal of the sender of `hello` by this node."""

    def on_welcome(self, node_id: int, welcome: Welcome) -> None:
        """Handle the response of a node that accepted a stream from this one."""

    # Receiving a snapshot.

    async def on_snapshot_offered(self, message: Message) -> int:
        """Return the index after which this node wants the rows; it has those up to there."""

    async def stage_snapshot_rows(self, entries: Sequence[Entry]) -> None:
        """Stage rows durably. They continue, without a gap, the rows that this node already has."""

    async def install_snapshot(self, message: Message) -> None:
        """Install the snapshot, whose rows are all staged."""

    # Sending a snapshot.

    async def read_snapshot_rows(self, after: int, up_to: int) -> Sequence[Entry]:
        """Return the next rows in (after, up_to], at least one. May be cancelled."""

    def on_snapshot_sent(self, node_id: int, *, ok: bool) -> None:
        """Handle the outcome of a snapshot transfer to a node."""
