"""Linearizable reads without a log entry (ReadIndex): a round of heartbeats proves that this node still leads.

Reads are numbered. A heartbeat carries the number of the last waiting read, and its answer returns it: a node that answers n did
not follow a newer leader before, so it confirms reads 1 to n. A read is confirmed once a quorum has reached its number.
"""

from collections.abc import Sequence

from engram.log.consensus.quorum import joint_committed_index
from engram.log.consensus.tracker import MemberConfig
from engram.log.consensus.types import Message

_NUMBER_BYTES = 8


class ReadIndexQueue:
    """The reads that wait for one term's leader to be confirmed."""

    def __init__(self) -> None:
        self._confirmed = 0
        self._waiting: list[tuple[Message, int]] = []
        self._acknowledged: dict[int, int] = {}

    @property
    def has_pending(self) -> bool:
        """Whether any read is not confirmed."""
        return bool(self._waiting)

    def add(self, request: Message, commit_index: int) -> None:
        """Queue `request`, which will be answered with `commit_index`."""
        self._waiting.append((request, commit_index))

    def heartbeat_context(self) -> bytes:
        """Return what a heartbeat must carry to confirm all reads that wait; empty when none does."""
        if not self._waiting:
            return b""
        return (self._confirmed + len(self._waiting)).to_bytes(_NUMBER_BYTES, "big")

    def acknowledge(self, node_id: int, context: bytes) -> None:
        """Note that `node_id` answered a heartbeat that carried `context`; answers may come late or twice."""
        number = int.from_bytes(context, "big")
        self._acknowledged[node_id] = max(self._acknowledged.get(node_id, 0), number)

    def pop_confirmed(self, members: MemberConfig) -> Sequence[tuple[Message, int]]:
        """Return the reads, with their index, that enough voters have confirmed by now, and forget them."""
        number = joint_committed_index(members.incoming, members.outgoing, self._acknowledged)
        count = max(min(number - self._confirmed, len(self._waiting)), 0)
        confirmed = self._waiting[:count]
        del self._waiting[:count]
        self._confirmed += count
        return confirmed
