"""A view of a log from which everything deleted is erased; the log itself is not changed.

Between a deletion and its erasure, which a stopped node may have left undone, the log still holds the text, and a fold up
to an index before the deletion would bring it back. Only a fold can tell which entries contain it (an id may have named
several texts, and a text may have had several ids). So the whole log is folded, and the eraser writes to an overlay in
memory. No entry can be skipped: whether a write is accepted also depends on keys and tenants.
"""

from collections.abc import AsyncIterator, Callable, Iterable, Mapping, Sequence

import msgspec

from engram.events import ERASING_EVENTS, Event
from engram.projections.entries import LogEntry, ReadableLog, decode_entry, read_in_batches
from engram.projections.eraser import Eraser
from engram.projections.primary.store import PrimaryStore


def filter_deletions(events: Iterable[Event]) -> list[Event]:
    """Return those of `events` that delete or replace something."""
    return [event for event in events if isinstance(event, ERASING_EVENTS)]


class RedactedEntry(msgspec.Struct, frozen=True):
    """An entry of which parts were erased."""

    index: int
    term: int
    kind: int
    data: bytes


class RedactedLog:
    """A log with an overlay in memory, which takes the erasures: nothing is written to the log."""

    def __init__(self, log: ReadableLog) -> None:
        self._log = log
        self._payloads: dict[int, bytes] = {}

    async def read(self, after: int, limit: int) -> Sequence[LogEntry]:
        """Return the first entries after the index `after`, `limit` of them at most."""
        return [self._apply_overlay(entry) for entry in await self._log.read(after, limit)]

    def entries(self, after: int) -> AsyncIterator[Sequence[LogEntry]]:
        """Yield the entries after the index `after`, and do not wait for more."""
        return read_in_batches(self.read, after)

    async def rewrite(self, payloads: Mapping[int, bytes]) -> None:
        """Replace payloads in the overlay, by log index."""
        self._payloads |= payloads

    def _apply_overlay(self, entry: LogEntry) -> LogEntry:
        data = self._payloads.get(entry.index)
        return entry if data is None else RedactedEntry(entry.index, entry.term, entry.kind, data)


async def has_deletions(log: ReadableLog, after: int, advance: Callable[[int], None]) -> bool:
    """Return whether an entry after the index `after` deletes something.

    Raises:
        CorruptionError: An entry cannot be decoded.
    """
    async for batch in read_in_batches(log.read, after):
        if any(filter_deletions(decode_entry(entry).events) for entry in batch):
            return True
        advance(len(batch))
    return False


async def erase_deleted(log: RedactedLog, store: PrimaryStore, advance: Callable[[int], None]) -> None:
    """Fold `log` into the empty `store`, and erase from `log` what was deleted.

    Raises:
        CorruptionError: An entry cannot be decoded.
    """
    async for batch in log.entries(0):
        await store.apply(batch)
        advance(len(batch))
    eraser = Eraser.offline(log, store)
    while await eraser.erase_log_batch():
        pass
