"""The interface by which Raft reads its log.

The rules below are the contract; every implementation passes the same test suite, including the tests' in-memory one.

* The entries are contiguous, from `first_index()` to `last_index()`, which is `first_index() - 1` when there are none.
* The entry before the first is compacted, but its term is known. It is the last entry of the snapshot, or an earlier one; in a
  new log it has index 0.
* The snapshot's index is from `first_index() - 1` to the commit index. Entries at or below it may still be there.
* No method blocks. Entries are durable or about to be: one may be read as soon as the core was notified that it is written.
"""

from bisect import bisect_left
from collections.abc import Sequence
from itertools import accumulate
from typing import Protocol

from engram.log.consensus.types import ConfState, Entry, HardState, Snapshot, entry_bytes


class CompactedError(Exception):
    """The entry is older than the first that is kept: a follower that needs it gets a snapshot."""


class EntryUnavailableError(Exception):
    """The entry is newer than the last."""


class SnapshotTemporarilyUnavailableError(Exception):
    """A snapshot is being made; ask again later."""


class Storage(Protocol):
    """The readable side of the log on disk. One node owns it, and reads it from one task."""

    def initial_state(self) -> tuple[HardState, ConfState]:
        """Return what a node starts from: its durable state, and the members at the snapshot.

        The commit index never exceeds the last index and is never below the snapshot's.
        """

    def first_index(self) -> int:
        """Return the index of the first entry that may be read; 1 for a new log."""

    def last_index(self) -> int:
        """Return the index of the last entry; 0 for a new log."""

    def term(self, index: int) -> int:
        """Return the term of entry `index`, from first_index() - 1 to last_index().

        Raises:
            CompactedError: It is older.
            EntryUnavailableError: It is newer.
        """

    def entries(self, low: int, high: int, max_bytes: int | None = None) -> Sequence[Entry]:
        """Return the first entries of [low, high), at least one, and no more than fit about `max_bytes`.

        An implementation may count payloads alone or add a few bytes for each entry.

        Raises:
            CompactedError: `low` is older than the first entry.
            EntryUnavailableError: `high` is beyond the last entry + 1.
        """

    def snapshot(self) -> Snapshot:
        """Return the newest snapshot.

        Raises:
            SnapshotTemporarilyUnavailableError: Ask again later.
        """


def limit_entries_by_size(entries: Sequence[Entry], max_bytes: int | None) -> Sequence[Entry]:
    """Return the first of `entries`, at least one if there is any, that together fit `max_bytes`."""
    if max_bytes is None or len(entries) <= 1:
        return entries
    sizes = list(accumulate(map(entry_bytes, entries)))
    return entries[: max(bisect_left(sizes, max_bytes + 1), 1)]
