"""The entries of one user's sessions, read like a log of their own."""

from array import array
from bisect import bisect_right
from collections.abc import Sequence
from functools import partial
from typing import Final, Protocol

from engram.projections.entries import Log, LogEntry
from engram.projections.primary.store import PrimaryStore
from engram.projections.primary.users import entries

GAP_ENTRIES_MAX: Final = 8
"""Gaps up to this size are read along: cheaper than another read."""


class Copied(Log, Protocol):
    """The log that a user's entries are exported from."""

    @property
    def applied_index(self) -> int:
        """The last index that both the log and the read models have applied."""

    @property
    def rewrites(self) -> int:
        """How often rows were rewritten."""


class EntriesOfUser:
    """The part of a log that had an effect on the sessions of a user, as they are now."""

    def __init__(self, log: Copied, ledger: PrimaryStore, tenant: str, user_id: str) -> None:
        self._log = log
        self._find = partial(entries, tenant=tenant, user_id=user_id)
        self._ledger = ledger
        self._indexes: array[int] = array("q")

    @property
    def applied_index(self) -> int:
        """The last index of the whole log that is applied."""
        return self._log.applied_index

    @property
    def rewrites(self) -> int:
        """How often rows of the whole log were rewritten."""
        return self._log.rewrites

    async def read(self, after: int, limit: int) -> Sequence[LogEntry]:
        """Return the user's first entries after the index `after`, `limit` of them at most."""
        place = bisect_right(self._indexes, after)
        if place == len(self._indexes):
            self._indexes, place = await self._ledger.ask(partial(self._find, after=after)), 0
        wanted = self._indexes[place : place + limit]
        found: list[LogEntry] = []
        while len(found) < len(wanted):
            run = _run(wanted[len(found) :])
            read = await self._log.read(run[0] - 1, run[-1] - run[0] + 1)
            held = [entry for entry in read if entry.index in frozenset(run)]
            if not held:  # the log ends before
                break
            found += held
        return found


def _run(indexes: "array[int]") -> Sequence[int]:
    """Return the leading indexes of an ascending array, up to the first gap wider than `GAP_ENTRIES_MAX`."""
    end = next(
        (place for place in range(1, len(indexes)) if indexes[place] - indexes[place - 1] > GAP_ENTRIES_MAX),
        len(indexes),
    )
    return indexes[:end]
