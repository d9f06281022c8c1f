"""The entries of one user or one session, read like a log of their own."""

from bisect import bisect_right
from collections.abc import Sequence
from contextlib import aclosing
from functools import partial
from typing import Protocol

from engram.disk import batches
from engram.disk.database import Connection
from engram.projections.entries import LogEntry, ReadableLog, read_entries_at
from engram.projections.primary.store import PrimaryStore


class ExportSourceLog(ReadableLog, Protocol):
    """The log that some entries are exported from."""

    @property
    def applied_index(self) -> int:
        """The last index that both the log and the read models have applied."""

    @property
    def rewrite_count(self) -> int:
        """How often rows were rewritten."""


class IndexQuery(Protocol):
    """A query of the read models."""

    def __call__(self, connection: Connection, *, after: int) -> Sequence[int]:
        """Return the log indexes of some entries after the index `after`, ascending."""


class FilteredLog:
    """The entries of a log that a query lists. No others are read, so their number costs nothing."""

    def __init__(self, log: ExportSourceLog, store: PrimaryStore, find_indexes: IndexQuery) -> None:
        self._log = log
        self._find_indexes = find_indexes
        self._store = store
        self._indexes: Sequence[int] = ()

    @property
    def applied_index(self) -> int:
        """The last index of the whole log that is applied."""
        return self._log.applied_index

    @property
    def rewrite_count(self) -> int:
        """How often rows of the whole log were rewritten."""
        return self._log.rewrite_count

    async def read(self, after: int, limit: int) -> Sequence[LogEntry]:
        """Return the first listed entries after the index `after`, `limit` of them and one batch at most."""
        position = bisect_right(self._indexes, after)
        if position == len(self._indexes):
            self._indexes, position = await self._store.run_query(partial(self._find_indexes, after=after)), 0
        entries: list[LogEntry] = []
        size_bytes = 0
        async with aclosing(read_entries_at(self._log, self._indexes[position : position + limit])) as candidates:
            async for entry in candidates:
                entries.append(entry)
                size_bytes += len(entry.data)
                if batches.is_full(size_bytes):
                    break
        return entries
