"""Reading the entries of a log and the events in them: the log of a running node, of a stopped one, or an erased copy."""

from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Sequence
from typing import Final, Protocol

from engram.errors import CorruptionError
from engram.events import decode
from engram.projections.state_machine.fold import DecodedEntry

NORMAL_ENTRY_KIND: Final = 0
"""The kind of an entry that holds events; others are the log's own."""

READ_BATCH_ENTRIES: Final = 1_024
"""Entries that are read at a time."""

GAP_ENTRIES_MAX: Final = 8
"""Unneeded entries that are read between two requested ones: cheaper than another call to the log's thread."""

RUN_ENTRIES_MAX: Final = 256
"""The longest span of entries that one read covers."""


class LogEntry(Protocol):
    """An entry of the replicated log, which does not know events."""

    @property
    def index(self) -> int:
        """Its position in the log."""

    @property
    def term(self) -> int:
        """The term it was proposed in."""

    @property
    def kind(self) -> int:
        """NORMAL_ENTRY_KIND when `data` holds events."""

    @property
    def data(self) -> bytes:
        """Events; empty when they were erased."""


class ReadableLog(Protocol):
    """A log that can be read."""

    async def read(self, after: int, limit: int) -> Sequence[LogEntry]:
        """Return the first committed entries after the index `after`, `limit` at most; none only at the end."""


class ReadEntries[EntryT: LogEntry](Protocol):
    """The `read` method of a log."""

    def __call__(self, after: int, limit: int) -> Awaitable[Sequence[EntryT]]:
        """Return the first entries after the index `after`, `limit` at most; none only at the end."""


def has_events(entry: LogEntry) -> bool:
    """Return whether there are events in an entry: it is of the right kind, and was not erased."""
    return entry.kind == NORMAL_ENTRY_KIND and bool(entry.data)


def decode_entry(entry: LogEntry) -> DecodedEntry:
    """Return an entry with its events; without any when it was erased, or is one of the log's own.

    Raises:
        CorruptionError: The payload cannot be decoded.
    """
    if entry.kind != NORMAL_ENTRY_KIND or not entry.data:
        return DecodedEntry(entry.index, ())
    try:
        return DecodedEntry(entry.index, decode(entry.data))
    except CorruptionError as error:
        raise CorruptionError(f"log entry {entry.index}: {error}") from error


async def read_in_batches[EntryT: "LogEntry"](read: ReadEntries[EntryT], after: int) -> AsyncIterator[Sequence[EntryT]]:
    """Yield all entries after the index `after`, in order."""
    while batch := await read(after, READ_BATCH_ENTRIES):
        yield batch
        after = batch[-1].index


async def read_entries_at(log: ReadableLog, indexes: Sequence[int]) -> AsyncGenerator[LogEntry]:
    """Yield the entries at the ascending indexes `indexes`; those that the log has not kept are left out."""
    start = 0
    while start < len(indexes):
        end = _find_run_end(indexes, start)
        after, last = indexes[start] - 1, indexes[end - 1]
        run_indexes = set(indexes[start:end])
        while after < last:
            entries = await log.read(after, last - after)
            for entry in entries:
                if entry.index in run_indexes:
                    yield entry
            after = entries[-1].index if entries else last
        start = end


def _find_run_end(indexes: Sequence[int], start: int) -> int:
    """Return the end, exclusive, of the run of `indexes` from `start` on that is read together."""
    end = start + 1
    while (
        end < len(indexes)
        and indexes[end] - indexes[end - 1] <= GAP_ENTRIES_MAX + 1
        and indexes[end] - indexes[start] < RUN_ENTRIES_MAX
    ):
        end += 1
    return end
