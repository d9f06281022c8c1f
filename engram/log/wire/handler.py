"""The callbacks through which the transport reaches its owner, without importing it."""

from collections.abc import Sequence
from typing import Protocol

from engram.log.consensus.types import Entry, Message
from engram.log.wire.codec import Hello, Introduction, Welcome
from engram.log.wire.handshake import Identity, Refusal


class TransportHandler(Protocol):
    """Receives the events of a `Transport`, and supplies the data for its handshakes and snapshots.

    A method that raises stops the transport, whose `run` raises the same error. Methods that receive a snapshot are awaited for
    one transfer at a time, and to completion even if the sender disconnects.
    """

    # Messages.

    async def received(self, messages: Sequence[Message]) -> None:
        """Handle messages from one node, in the order they were sent. Cancelled if the stream breaks meanwhile."""

    def broken(self, node_id: int) -> None:
        """Handle the end of the stream to a node; messages may have been lost."""

    def unreachable(self, node_id: int) -> None:
        """Handle the loss of messages to a node, which were dropped."""

    # Handshakes.

    def store_of(self, node_id: int) -> str:
        """Return the store id that a node must have; empty if any is accepted."""

    def known_up_to(self, node_id: int) -> int:
        """Return the log index that the expected store id of a node is based on."""

    def member_index(self) -> int:
        """Return the applied index if this node, with its disk, is a member as of that index; else 0."""

    def last_index(self) -> int:
        """Return the index of the last entry of this node's log; 0 if it is empty."""

    def introduction(self, identity: Identity) -> Introduction:
        """Return the response to an Introduce request."""

    async def copied(self, hello: Hello) -> str:
        """Return an error message if the sender of a validated `hello` is a copy of a running node; else an empty string."""

    async def greeted(self, hello: Hello) -> bool:
        """Return whether the sender of a validated `hello` may send. Never called concurrently."""

    def welcome(self, identity: Identity, hello: Hello) -> Welcome:
        """Return the response to an accepted `hello`."""

    def hello_refused(self, hello: Hello, refusal: Refusal) -> None:
        """Handle the refusal of the sender of `hello` by this node."""

    def welcomed(self, node_id: int, welcome: Welcome) -> None:
        """Handle the response of a node that accepted a stream from this one."""

    # Receiving a snapshot.

    async def snapshot_offered(self, message: Message) -> int:
        """Return the index up to which this node has committed rows, staged ones included."""

    async def snapshot_rows(self, entries: Sequence[Entry]) -> None:
        """Stage rows durably. They continue, without a gap, the rows that this node already has."""

    async def snapshot_arrived(self, message: Message) -> None:
        """Install the snapshot, whose rows are all staged."""

    # Sending a snapshot.

    async def snapshot_read(self, after: int, up_to: int) -> Sequence[Entry]:
        """Return the next rows in (after, up_to], at least one. May be cancelled."""

    def snapshot_sent(self, node_id: int, *, ok: bool) -> None:
        """Handle the outcome of a snapshot transfer to a node."""
