"""Reading the entries of a log and the events in them: the log of a running node, of a stopped one, or an erased copy."""

from collections.abc import AsyncIterator, Awaitable, Sequence
from typing import Final, Protocol, TypeVar

from engram.errors import CorruptionError
from engram.events import decode
from engram.projections.state_machine.fold import Decoded

NORMAL: Final = 0
"""The kind of an entry that holds events; others are the log's own."""

BATCH: Final = 1_024
"""Entries that are read at a time."""

GAP_ENTRIES_MAX: Final = 8
"""Unneeded entries that are read between two requested ones: cheaper than another call to the log's thread."""

RUN_ENTRIES_MAX: Final = 256
"""The longest span of entries that one read covers."""

Entry_co = TypeVar("Entry_co", bound="LogEntry", covariant=True)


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


class Log(Protocol):
    """A log that can be read."""

    async def read(self, after: int, limit: int) -> Sequence[LogEntry]:
        """Return the first committed entries after the index `after`, `limit` at most; none only at the end."""


class Read(Protocol[Entry_co]):
    """The `read` method of a log."""

    def __call__(self, after: int, limit: int) -> Awaitable[Sequence[Entry_co]]:
        """Return the first entries after the index `after`, `limit` at most; none only at the end."""


def has_events(entry: LogEntry) -> bool:
    """Return whether there are events in an entry: it is of the right kind, and was not erased."""
    return entry.kind == NORMAL and bool(entry.data)


def decoded(entry: LogEntry) -> Decoded:
    """Return an entry with its events; without any when it was erased, or is one of the log's own.

    Raises:
        CorruptionError: The payload cannot be decoded.
    """
    if entry.kind != NORMAL or not entry.data:
        return Decoded(entry.index, ())
    try:
        return Decoded(entry.index, decode(entry.data))
    except CorruptionError as error:
        raise CorruptionError(f"log entry {entry.index}: {error}") from error


async def in_batches(read: Read[Entry_co], after: int) -> AsyncIterator[Sequence[Entry_co]]:
    """Yield all entries after the index `after`, in order."""
    while batch := await read(after, BATCH):
        yield batch
        after = batch[-1].index


async def entries_at(log: Log, wanted: Sequence[int]) -> AsyncIterator[LogEntry]:
    """Yield the entries at the ascending indexes `wanted`; those that the log has not kept are left out."""
    start = 0
    while start < len(wanted):
        end = _run_end(wanted, start)
        after, last = wanted[start] - 1, wanted[end - 1]
        inside = set(wanted[start:end])
        while after < last:
            entries = await log.read(after, last - after)
            for entry in entries:
                if entry.index in inside:
                    yield entry
            after = entries[-1].index if entries else last
        start = end


def _run_end(wanted: Sequence[int], start: int) -> int:
    """Return the end, exclusive, of the run of `wanted` from `start` on that is read together."""
    end = start + 1
    while (
        end < len(wanted)
        and wanted[end] - wanted[end - 1] <= GAP_ENTRIES_MAX + 1
        and wanted[end] - wanted[start] < RUN_ENTRIES_MAX
    ):
        end += 1
    return end
