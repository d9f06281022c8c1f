"""The entries of one user's sessions, read like a log of their own."""

from array import array
from bisect import bisect_right
from collections.abc import Sequence
from contextlib import aclosing
from functools import partial
from typing import Protocol

from engram.disk import batches
from engram.projections.entries import LogEntry, ReadableLog, read_entries_at
from engram.projections.primary.store import PrimaryStore
from engram.projections.primary.users import user_entry_indexes


class ExportSourceLog(ReadableLog, Protocol):
    """The log that a user's entries are exported from."""

    @property
    def applied_index(self) -> int:
        """The last index that both the log and the read models have applied."""

    @property
    def rewrite_count(self) -> int:
        """How often rows were rewritten."""


class UserFilteredLog:
    """The part of a log that had an effect on the sessions of a user, as they are now."""

    def __init__(self, log: ExportSourceLog, store: PrimaryStore, tenant: str, user_id: str) -> None:
        self._log = log
        self._find_indexes = partial(user_entry_indexes, tenant=tenant, user_id=user_id)
        self._store = store
        self._indexes: array[int] = array("q")

    @property
    def applied_index(self) -> int:
        """The last index of the whole log that is applied."""
        return self._log.applied_index

    @property
    def rewrite_count(self) -> int:
        """How often rows of the whole log were rewritten."""
        return self._log.rewrite_count

    async def read(self, after: int, limit: int) -> Sequence[LogEntry]:
        """Return the user's first entries after the index `after`, `limit` of them and one batch at most."""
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
