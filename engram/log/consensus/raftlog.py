"""The log as the core sees it: the entries in storage, followed by those that are not yet durable."""

from collections.abc import Iterator, Sequence

from engram.errors import LostEntriesError
from engram.log.consensus.storage import CompactedError, EntryUnavailableError, Storage, limit_entries_by_size
from engram.log.consensus.types import UNLIMITED, Entry, InvariantViolation, Snapshot, entry_bytes


class UnstableLog:
    """A snapshot, entries, or both, that storage does not hold yet; some of it is being written.

    `entries[i]` has index `offset + i`. Below `offset_in_progress` entries were handed out to be written. An entry here
    may replace one with the same index in storage.
    """

    def __init__(self, offset: int) -> None:
        self.offset = offset
        self.offset_in_progress = offset
        self.entries: list[Entry] = []
        self.snapshot: Snapshot | None = None
        self.snapshot_in_progress = False

    @property
    def has_next(self) -> bool:
        """Whether anything was not handed out to be written."""
        if self.snapshot is not None and not self.snapshot_in_progress:
            return True
        return self.offset_in_progress < self.offset + len(self.entries)

    def term(self, index: int) -> int | None:
        """Return the term of entry `index` if it is here."""
        if index >= self.offset:
            position = index - self.offset
            return self.entries[position].term if position < len(self.entries) else None
        if self.snapshot is not None and self.snapshot.meta.index == index:
            return self.snapshot.meta.term
        return None

    def next_entries(self) -> Sequence[Entry]:
        """Return the entries that were not handed out to be written."""
        return self.entries[self.offset_in_progress - self.offset :]

    def next_snapshot(self) -> Snapshot | None:
        """Return the snapshot if it was not handed out to be written."""
        return None if self.snapshot_in_progress else self.snapshot

    def accept_in_progress(self) -> None:
        """Note that everything here was handed out to be written."""
        self.offset_in_progress = self.offset + len(self.entries)
        self.snapshot_in_progress = self.snapshot is not None

    def stable_to(self, index: int, term: int) -> None:
        """Forget the entries up to `index`, which are durable; unless the one there has another term by now.

        Such a late answer is about entries that were replaced: those in their place are not durable.
        """
        if index < self.offset or self.term(index) != term:
            return
        del self.entries[: index + 1 - self.offset]
        self.offset = index + 1
        self.offset_in_progress = max(self.offset_in_progress, self.offset)

    def stable_snapshot_to(self, index: int) -> None:
        """Forget the snapshot at `index`, which is durable."""
        if self.snapshot is not None and self.snapshot.meta.index == index:
            self.snapshot = None
            self.snapshot_in_progress = False

    def restore(self, snapshot: Snapshot) -> None:
        """Replace the whole log by `snapshot`."""
        self.offset = self.offset_in_progress = snapshot.meta.index + 1
        self.entries = []
        self.snapshot = snapshot
        self.snapshot_in_progress = False

    def truncate_and_append(self, entries: Sequence[Entry]) -> None:
        """Replace everything from their first index on by `entries`."""
        first = entries[0].index
        if first > self.offset + len(self.entries):
            raise InvariantViolation(f"entries from {first} leave a gap after {self.offset + len(self.entries) - 1}")
        if first <= self.offset:
            self.entries = list(entries)
            self.offset = self.offset_in_progress = first
            return
        del self.entries[first - self.offset :]  # none when they only append
        self.entries.extend(entries)
        self.offset_in_progress = min(self.offset_in_progress, first)

    def slice(self, low: int, high: int) -> list[Entry]:
        """Return the entries in [low, high), all of which are here."""
        if not self.offset <= low <= high <= self.offset + len(self.entries):
            raise InvariantViolation(f"entries [{low}, {high}) are not all among the unstable ones")
        return self.entries[low - self.offset : high - self.offset]


class RaftLog:
    """All entries, and the progress through them: applied <= applying <= committed <= last_index.

    `max_applying_bytes` bounds what was handed out to be applied and is not applied yet.
    """

    def __init__(self, storage: Storage, *, max_applying_bytes: int = UNLIMITED) -> None:
        first_index, last_index = storage.first_index(), storage.last_index()
        self.storage = storage
        self.unstable = UnstableLog(last_index + 1)
        self.committed = first_index - 1
        self.applying = first_index - 1
        """Up to here entries were handed out to be applied."""
        self.applied = first_index - 1
        self._max_applying_bytes = max_applying_bytes
        self._applying_bytes = 0
        self._paused = False

    @property
    def first_index(self) -> int:
        """The index of the first entry; the term of the one before is known too."""
        snapshot = self.unstable.snapshot
        return self.storage.first_index() if snapshot is None else snapshot.meta.index + 1

    @property
    def last_index(self) -> int:
        """The index of the last entry. Whatever storage holds from the unstable part's offset on is superseded."""
        unstable = self.unstable
        return unstable.offset + len(unstable.entries) - 1

    @property
    def last_term(self) -> int:
        """The term of the last entry."""
        return self.term(self.last_index)

    def term(self, index: int) -> int:
        """Return the term of entry `index`, from first_index - 1 to last_index.

        Raises:
            CompactedError: It is older.
            EntryUnavailableError: It is newer.
        """
        term = self.unstable.term(index)
        if term is not None:
            return term
        if index >= self.unstable.offset:
            raise EntryUnavailableError
        if self.unstable.snapshot is not None and index + 1 < self.first_index:
            raise CompactedError
        return self.storage.term(index)

    def matches_term(self, index: int, term: int) -> bool:
        """Return whether the entry at `index` is known, and of `term`."""
        try:
            return self.term(index) == term
        except CompactedError, EntryUnavailableError:
            return False

    def is_up_to_date(self, last_index: int, last_term: int) -> bool:
        """Return whether a log with this last entry is at least as new as this one: the term decides, then the length."""
        own_term = self.last_term
        return last_term > own_term or (last_term == own_term and last_index >= self.last_index)

    def entries(self, low: int, max_bytes: int) -> Sequence[Entry]:
        """Return the entries from `low` on that fit `max_bytes`, but at least one if there is any.

        Raises:
            CompactedError: `low` is older than the first.
        """
        if low > self.last_index:
            return ()
        return self.slice(low, self.last_index + 1, max_bytes)

    def slice(self, low: int, high: int, max_bytes: int) -> Sequence[Entry]:
        """Return the first entries of [low, high), at least one, that fit `max_bytes`.

        Raises:
            CompactedError: `low` is older than the first.
        """
        offset = self.unstable.offset
        if low >= offset:
            return limit_entries_by_size(self.unstable.slice(low, high), max_bytes)
        if low < self.first_index:
            raise CompactedError
        cut = min(high, offset)
        stored = self.storage.entries(low, cut, max_bytes)
        if high <= offset or len(stored) < cut - low:
            return stored
        remaining_bytes = max_bytes - sum(map(entry_bytes, stored))
        more = limit_entries_by_size(self.unstable.slice(offset, high), remaining_bytes) if remaining_bytes > 0 else ()
        if len(more) == 1 and entry_bytes(more[0]) > remaining_bytes:  # too large: a limited read returns at least one
            return stored
        return [*stored, *more]

    def iter_pages(self, low: int, high: int, page_bytes: int) -> Iterator[Sequence[Entry]]:
        """Yield the entries in [low, high) in pages of about `page_bytes`."""
        while low < high:
            page = self.slice(low, high, page_bytes)
            yield page
            low += len(page)

    def append(self, entries: Sequence[Entry]) -> int:
        """Replace everything from their first index on by `entries`; return the new last index."""
        if entries:
            if entries[0].index <= self.committed:
                raise InvariantViolation(f"entry {entries[0].index} would replace a committed one ({self.committed})")
            self.unstable.truncate_and_append(entries)
        return self.last_index

    def maybe_append(
        self, previous_index: int, previous_term: int, entries: Sequence[Entry], commit: int
    ) -> int | None:
        """Append what a leader sent after the entry (previous_index, previous_term); None when that one is not here.

        Return the index of the last entry that is known to match the leader's log. The commit index is raised no further than
        that: later entries here may be another leader's. Matching entries are kept, and so are those after them: a delayed append
        may just be shorter than the log.
        """
        if not self.matches_term(previous_index, previous_term):
            return None
        last_new_index = previous_index + len(entries)
        for position, entry in enumerate(entries):
            if not self.matches_term(entry.index, entry.term):
                self.append(entries[position:])
                break
        self.commit_to(min(commit, last_new_index))
        return last_new_index

    def find_conflict_by_term(self, index: int, term: int) -> tuple[int, int]:
        """Return the last (index, term) at or below `index` whose term is at most `term`: logs may agree from there.

        The term is 0 where it is not known. A whole term is skipped at each step, so a follower is probed at most once
        for each term.
        """
        while index > 0:
            try:
                own_term = self.term(index)
            except CompactedError, EntryUnavailableError:
                return index, 0
            if own_term <= term:
                return index, own_term
            index -= 1
        return 0, 0

    def maybe_commit(self, index: int, term: int) -> bool:
        """Raise the commit index to `index` if the entry there is of `term`; return whether it rose.

        A leader counts replicas only for entries of its own term. An older entry may be on a majority and still be replaced by
        a leader without it (raft paper, 5.4.2).
        """
        if index <= self.committed or not self.matches_term(index, term):
            return False
        self.commit_to(index)
        return True

    def commit_to(self, index: int) -> None:
        """Raise the commit index to `index`; it never goes back."""
        if index <= self.committed:
            return
        if index > self.last_index:
            raise LostEntriesError(
                f"this member has acknowledged entry {index}, but its log ends at {self.last_index}: its disk was set back to an older "
                "copy, or has lost writes. Move its data folder away, and start it with an empty one: the leader replaces it"
            )
        self.committed = index

    def has_unstable(self) -> bool:
        """Return whether any entry is not durable, being written or not."""
        return bool(self.unstable.entries)

    def next_committed(self, *, allow_unstable: bool) -> Sequence[Entry]:
        """Return the entries to apply next; with `allow_unstable`, also those that are not known to be durable here."""
        if not self.has_next_committed(allow_unstable=allow_unstable):
            return ()
        remaining_bytes = self._max_applying_bytes - self._applying_bytes
        return self.slice(self.applying + 1, self._max_appliable(allow_unstable=allow_unstable) + 1, remaining_bytes)

    def has_next_committed(self, *, allow_unstable: bool) -> bool:
        """Return whether there are entries to apply, and the limit on bytes being applied allows more."""
        if self._paused or self.unstable.snapshot is not None:  # the snapshot must be installed first
            return False
        # That is `applying < _max_appliable(...)`, without the call: this is asked 21 times a proposal, and costs 5 % less.
        return self.applying < self.committed and (allow_unstable or self.applying < self.unstable.offset - 1)

    def accept_applying(self, index: int, size_bytes: int, *, allow_unstable: bool) -> None:
        """Note that entries up to `index`, of `size_bytes`, were handed out to be applied."""
        if index > self.committed:
            raise InvariantViolation(f"entry {index} applied, though only {self.committed} are committed")
        self.applying = index
        self._applying_bytes += size_bytes
        # Also when more entries are ready: then the limit kept them back.
        self._paused = self._applying_bytes >= self._max_applying_bytes or index < self._max_appliable(
            allow_unstable=allow_unstable
        )

    def applied_to(self, index: int, size_bytes: int) -> None:
        """Note that entries up to `index` are applied, which frees `size_bytes`."""
        if not self.applied <= index <= self.committed:
            raise InvariantViolation(f"applied {index} is not in [{self.applied}, {self.committed}]")
        self.applied = index
        self.applying = max(self.applying, index)
        self._applying_bytes = max(self._applying_bytes - size_bytes, 0)
        self._paused = self._applying_bytes >= self._max_applying_bytes

    def snapshot(self) -> Snapshot:
        """Return the newest snapshot.

        Raises:
            SnapshotTemporarilyUnavailableError: Ask again later.
        """
        return self.storage.snapshot() if self.unstable.snapshot is None else self.unstable.snapshot

    def restore(self, snapshot: Snapshot) -> None:
        """Replace the whole log by `snapshot`."""
        self.committed = snapshot.meta.index
        self.unstable.restore(snapshot)

    def _max_appliable(self, *, allow_unstable: bool) -> int:
        return self.committed if allow_unstable else min(self.committed, self.unstable.offset - 1)
