"""Backups and exports of a log: a few rows are read at a time, so that a running node can write meanwhile.

A copy is the log as of one index. Its rows change only when deleted data is erased from them. If that happens during a copy to a row
that was not read yet, the copy must hold the deletion, too, so it continues up to there.
"""

import asyncio
from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import aclosing
from functools import partial
from typing import Protocol

import msgspec

from engram.errors import NotReadyError, OverloadedError
from engram.events import Event, UserForgotten
from engram.import_export.backup_format import BackupWriter, Head
from engram.import_export.export_format import ExportHead, ExportWriter
from engram.import_export.user_export import EntriesOfUser
from engram.projections.entries import Log, LogEntry, decoded, has_events
from engram.projections.primary.event_effects import without_effect
from engram.projections.primary.store import PrimaryStore
from engram.projections.redacted_log import deletions_in
from engram.projections.state_machine.fold import Decoded

CHUNK_ROWS = 512
"""Rows read at a time: an append waits for a few milliseconds at most."""

ROUNDS_MAX = 1000
"""Each round continues the one before, and is short after the first. Continuous deletions could make it endless."""


class CopiedLog(Log, Protocol):
    """A log that may be rewritten while it is copied."""

    @property
    def applied_index(self) -> int:
        """The last index that is known to be committed."""

    @property
    def rewrites(self) -> int:
        """How often rows were rewritten; increased before the rows change."""


async def rows_at_one_index(log: CopiedLog, after: int = 0) -> AsyncGenerator[Sequence[LogEntry]]:
    """Yield the committed rows above `after`; at the end, all of them together are the log as of the last one.

    Raises:
        OverloadedError: Rows were erased in each of ROUNDS_MAX rounds.
    """
    for _ in range(ROUNDS_MAX):
        rewrites, up_to = log.rewrites, log.applied_index
        while after < up_to:
            rows = [row for row in await log.read(after, CHUNK_ROWS) if row.index <= up_to]
            if not rows:
                break
            yield rows
            after = rows[-1].index
        if log.rewrites == rewrites:
            return
    raise OverloadedError("rows keep being erased during the copy: try again when fewer deletions are under way")


class Erased(Protocol):
    """Waits for erasures: the eraser, alone or with Redis."""

    async def wait_erased(self, index: int) -> None:
        """Return when the deletion at `index` is erased from the files of the log and the projections."""


async def wait_clean(store: PrimaryStore, erased: Erased, up_to: int) -> None:
    """Return when all deletions up to the applied index `up_to` are erased from the log."""
    while oldest := await store.erasures(limit=1, log_is_clean=False):
        if oldest[0].log_index > up_to:
            return
        await erased.wait_erased(oldest[0].log_index)


async def backup(log: CopiedLog, head: Head) -> AsyncGenerator[bytes]:
    """Yield the bytes of a backup of `log`, up to its applied index at the start or later, in parts of a MiB or less.

    Appends continue meanwhile. Data that was erased from the log before is not in it.
    """
    writer = BackupWriter()
    yield writer.begin(head)
    async with aclosing(rows_at_one_index(log)) as batches:
        async for rows in batches:
            for part in writer.add(rows):
                yield part
    yield writer.end()


PART_BYTES = 256 * 1024
"""Lines are handed out in parts of about this size."""


class _Folded:
    """A log up to the index that the read models have applied."""

    def __init__(self, log: CopiedLog, ledger: PrimaryStore) -> None:
        self._log = log
        self._ledger = ledger
        self.read = log.read

    @property
    def applied_index(self) -> int:
        """The last index that both the log and the read models have applied."""
        return min(self._log.applied_index, self._ledger.applied_index)

    @property
    def rewrites(self) -> int:
        """How often rows were rewritten."""
        return self._log.rewrites


async def export(
    log: CopiedLog, ledger: PrimaryStore, head: ExportHead, tenant: str, *, only_deletions: bool = False
) -> AsyncGenerator[bytes]:
    """Yield the bytes of an export of one tenant's events in `log` as selected by `head`, up to the applied index at the start or later.

    `only_deletions`: only what was deleted, without any content.
    Entries without events are left out (the log's own, and erased ones), and entries that had no effect: an import would
    refuse them again, line by line.

    Raises:
        CorruptionError: An entry cannot be decoded.
    """
    writer = ExportWriter()
    part = bytearray(writer.begin(head))
    folded = _Folded(log, ledger)
    copied = folded if head.user_id is None else EntriesOfUser(folded, ledger, tenant, head.user_id)
    index = head.after if head.user_id is None else max(head.after, folded.applied_index)
    async with aclosing(rows_at_one_index(copied, head.after)) as batches:
        async for rows in batches:
            entries = _wanted(rows, tenant, head.session_id)
            idle = await ledger.ask(partial(without_effect, entries=entries)) if entries else ()
            for entry in entries:
                events = deletions_in(entry.events) if only_deletions else entry.events
                if events and entry.log_index not in idle:
                    part += writer.add(entry.log_index, without_key(events))
                if len(part) >= PART_BYTES:
                    yield bytes(part)
                    part.clear()
            index = max(index, rows[-1].index)
    yield bytes(part) + writer.end(index)


def without_key(events: Sequence[Event]) -> Sequence[Event]:
    """Return the events of an entry without the API key that wrote it: that key does not exist elsewhere."""
    first = events[0]
    return (
        events
        if first.by is None and first.reach is None
        else [msgspec.structs.replace(first, by=None, reach=None), *events[1:]]
    )


def _wanted(rows: Sequence[LogEntry], tenant: str, session_id: str | None) -> list[Decoded]:
    named = b"" if session_id is None else session_id.encode("utf-8", "surrogatepass")
    entries = [decoded(row) for row in rows if has_events(row) and named in row.data]
    events = ((entry, entry.events[0]) for entry in entries)
    return [
        entry
        for entry, first in events
        if first.tenant == tenant
        and session_id in {None, first.session_id}
        and (first.session_id or isinstance(first, UserForgotten))
    ]


COPIES_MAX = 2
"""Concurrent copies: each reads the whole log, and holds a few MiB of it."""

CLEAN_S = 10.0
"""How long a copy waits until earlier deletions are erased from the log."""


class LogDumper:
    """Copies one node's log.

    Args:
        log: The log to copy.
        store, erased: Pending erasures, and when they are done.
        head: Makes the first frame of a backup: where it comes from.
    """

    def __init__(self, log: CopiedLog, store: PrimaryStore, erased: Erased, head: Callable[[], Head]) -> None:
        self._log = log
        self._store = store
        self._erased = erased
        self._head = head
        self._copies = 0

    def backup(self) -> AsyncGenerator[bytes]:
        """Return the bytes of a backup, up to the index that is applied now or later.

        Reading the first part raises OverloadedError when too many copies are under way, and NotReadyError when earlier
        deletions are not erased in time.
        """
        return self._one_of_few(lambda: backup(self._log, self._head()))

    def export(
        self,
        *,
        tenant: str,
        after: int,
        session_id: str | None = None,
        user_id: str | None = None,
        only_deletions: bool = False,
    ) -> AsyncGenerator[bytes]:
        """Return the bytes of an export of a tenant's entries above `after`: of one session, those of a user, or all.

        Raises like `backup`.
        """

        def begin() -> AsyncGenerator[bytes]:
            origin = self._head()
            head = ExportHead(
                engram=origin.engram,
                created_at_ms=origin.created_at_ms,
                store_id=origin.store_id,
                cluster_id=origin.cluster_id,
                after=after,
                session_id=session_id,
                user_id=user_id,
            )
            return export(self._log, self._store, head, tenant, only_deletions=only_deletions)

        return self._one_of_few(begin)

    async def _one_of_few(self, begin: Callable[[], AsyncGenerator[bytes]]) -> AsyncGenerator[bytes]:
        if self._copies >= COPIES_MAX:
            raise OverloadedError(f"{COPIES_MAX} copies of the log are under way, which is the limit: try again later")
        self._copies += 1
        try:
            await self._wait_clean()
            async with aclosing(begin()) as parts:
                async for part in parts:
                    yield part
        finally:
            self._copies -= 1

    async def _wait_clean(self) -> None:
        try:
            async with asyncio.timeout(CLEAN_S):
                await wait_clean(self._store, self._erased, self._log.applied_index)
        except TimeoutError:
            raise NotReadyError(
                f"what was deleted is not erased from the log within {CLEAN_S:g} s: try again"
            ) from None
