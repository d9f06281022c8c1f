"""Raft's log in memory."""

from collections.abc import Sequence

from engram.log.consensus.storage import CompactedError, EntryUnavailableError, limit_entries_by_size
from engram.log.consensus.types import ConfState, Entry, HardState, InvariantViolation, Snapshot, SnapshotMeta


class SnapshotOutOfDateError(Exception):
    """The snapshot is not newer than the existing one."""


class MemoryStorage:
    """A log in memory: the model that implementations on disk are compared with, and the disk of simulated nodes."""

    def __init__(self, *, conf_state: ConfState | None = None) -> None:
        self._hard_state = HardState()
        self._snapshot = Snapshot(SnapshotMeta(conf_state=conf_state or ConfState()))
        self._entries = [Entry(0, 0)]
        """The first stands for what was compacted: it has a term and an index, and no payload."""

    def initial_state(self) -> tuple[HardState, ConfState]:
        return self._hard_state, self._snapshot.meta.conf_state

    def first_index(self) -> int:
        return self._entries[0].index + 1

    def last_index(self) -> int:
        return self._entries[-1].index

    def term(self, index: int) -> int:
        offset = self._entries[0].index
        if index < offset:
            raise CompactedError
        if index > self._entries[-1].index:
            raise EntryUnavailableError
        return self._entries[index - offset].term

    def entries(self, low: int, high: int, max_bytes: int | None = None) -> Sequence[Entry]:
        offset = self._entries[0].index
        if low <= offset:
            raise CompactedError
        if high > self._entries[-1].index + 1:
            raise EntryUnavailableError
        return limit_entries_by_size(self._entries[low - offset : high - offset], max_bytes)

    def snapshot(self) -> Snapshot:
        return self._snapshot

    def set_hard_state(self, state: HardState) -> None:
        """Record term, vote and commit index."""
        self._hard_state = state

    def append(self, entries: Sequence[Entry]) -> None:
        """Append `entries`, replacing existing entries from their first index on. Skip those already compacted.

        Raises:
            InvariantViolation: The entries would leave a gap.
        """
        if not entries or entries[-1].index < self.first_index():
            return
        uncompacted = entries[max(self.first_index() - entries[0].index, 0) :]
        position = uncompacted[0].index - self._entries[0].index
        if position > len(self._entries):
            raise InvariantViolation(
                f"entry {uncompacted[0].index} appended after {self.last_index()} would leave a gap"
            )
        self._entries[position:] = uncompacted

    def apply_snapshot(self, snapshot: Snapshot) -> None:
        """Replace the whole log with `snapshot`.

        Raises:
            SnapshotOutOfDateError: The existing snapshot is at least as new.
        """
        if snapshot.meta.index <= self._snapshot.meta.index:
            raise SnapshotOutOfDateError
        self._snapshot = snapshot
        self._entries = [Entry(snapshot.meta.term, snapshot.meta.index)]

    def create_snapshot(self, index: int, data: bytes, conf_state: ConfState | None = None) -> Snapshot:
        """Create a snapshot at `index` and keep the entries. Without `conf_state` the membership is unchanged.

        Raises:
            SnapshotOutOfDateError: The existing snapshot is at least as new.
            EntryUnavailableError: `index` is beyond the last entry.
        """
        if index <= self._snapshot.meta.index:
            raise SnapshotOutOfDateError
        members = conf_state or self._snapshot.meta.conf_state
        self._snapshot = Snapshot(SnapshotMeta(index, self.term(index), members), data)
        return self._snapshot

    def compact(self, index: int) -> None:
        """Discard the entries up to `index`, including the payload of that entry.

        Raises:
            CompactedError: The entries are already compacted.
            EntryUnavailableError: `index` is beyond the last entry.
        """
        offset = self._entries[0].index
        if index <= offset:
            raise CompactedError
        term = self.term(index)
        self._entries[: index - offset + 1] = [Entry(term, index)]

    def copy(self) -> MemoryStorage:
        """Return an independent copy of the log: what a simulated disk holds after a crash."""
        other = MemoryStorage()
        other._hard_state, other._snapshot, other._entries = self._hard_state, self._snapshot, self._entries.copy()
        return other
