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

from engram.disk.database import Connection
from engram.errors import NotReadyError, OverloadedError
from engram.events import Event, MessageEdited, OwnerChanged, RecallVectorsAdded, UserForgotten
from engram.import_export.backup_format import BackupHeader, BackupWriter
from engram.import_export.export_format import ExportHeader, ExportWriter, filter_deletions_and_revocations
from engram.import_export.filtered_log import FilteredLog, IndexQuery
from engram.import_export.learning_plan import is_state_reset
from engram.import_export.present_owners import apply_present_owners
from engram.projections.entries import LogEntry, ReadableLog, decode_entry, has_events
from engram.projections.primary.event_effects import find_entries_without_effect, list_entries_of_session_id
from engram.projections.primary.store import PrimaryStore
from engram.projections.primary.users import user_entry_indexes
from engram.projections.state_machine.fold import RULES, DecodedEntry

CHUNK_ROWS = 512
"""Rows read at a time: an append waits for a few milliseconds at most."""

ROUNDS_MAX = 1000
"""Each round continues the one before, and is short after the first. Continuous deletions could make it endless."""


class DumpableLog(ReadableLog, Protocol):
    """A log that may be rewritten while it is copied."""

    @property
    def applied_index(self) -> int:
        """The last index that is known to be committed."""

    @property
    def rewrite_count(self) -> int:
        """How often rows were rewritten; increased before the rows change."""


async def read_consistent_rows(log: DumpableLog, after: int = 0) -> AsyncGenerator[Sequence[LogEntry]]:
    """Yield the committed rows above `after`; at the end, all of them together are the log as of the last one.

    Raises:
        OverloadedError: Rows were erased in each of ROUNDS_MAX rounds.
    """
    for _ in range(ROUNDS_MAX):
        rewrites, up_to = log.rewrite_count, log.applied_index
        while after < up_to:
            rows = [row for row in await log.read(after, CHUNK_ROWS) if row.index <= up_to]
            if not rows:
                break
            yield rows
            after = rows[-1].index
        if log.rewrite_count == rewrites:
            return
    raise OverloadedError("rows keep being erased during the copy: try again when fewer deletions are under way")


class ErasureWaiter(Protocol):
    """Waits for erasures: the eraser, alone or with Redis."""

    async def wait_erased(self, index: int) -> None:
        """Return when the deletions up to `index` are erased from the files of the log and the projections."""


async def stream_backup(log: DumpableLog, head: BackupHeader) -> AsyncGenerator[bytes]:
    """Yield the bytes of a backup of `log`, up to its applied index at the start or later, in parts of a MiB or less.

    Appends continue meanwhile. Data that was erased from the log before is not in it.
    """
    writer = BackupWriter()
    yield writer.encode_header(head)
    async with aclosing(read_consistent_rows(log)) as batches:
        async for rows in batches:
            for part in writer.encode_entries(rows):
                yield part
    yield writer.encode_trailer()


PART_BYTES = 256 * 1024
"""Lines are handed out in parts of about this size."""


class _AppliedLog:
    """A log up to the index that the read models have applied."""

    def __init__(self, log: DumpableLog, store: PrimaryStore) -> None:
        self._log = log
        self._store = store
        self.read = log.read

    @property
    def applied_index(self) -> int:
        """The last index that both the log and the read models have applied."""
        return min(self._log.applied_index, self._store.applied_index)

    @property
    def rewrite_count(self) -> int:
        """How often rows were rewritten."""
        return self._log.rewrite_count


async def stream_export(
    log: DumpableLog, store: PrimaryStore, head: ExportHeader, tenant: str | None, *, only_deletions: bool = False
) -> AsyncGenerator[bytes]:
    """Yield the bytes of an export of one tenant's events in `log` as selected by `head`, up to the applied index at the start or later.

    `only_deletions`: only what was deleted or revoked, without any content. Only then may `tenant` be None, for all tenants.
    Entries without events are left out (the log's own, and erased ones), and entries that had no effect: an import would
    refuse them again, line by line.

    Raises:
        CorruptionError: An entry cannot be decoded.
    """
    assert tenant is not None or only_deletions, "an import would merge the memory of all tenants"
    writer = ExportWriter()
    part = bytearray(writer.encode_header(head))
    applied_log = _AppliedLog(log, store)
    source: DumpableLog = applied_log
    index = head.after
    if (find_indexes := _choose_index_query(head, tenant)) is not None:
        source = FilteredLog(applied_log, store, find_indexes)
        index = max(index, applied_log.applied_index)
    async with aclosing(read_consistent_rows(source, head.after)) as batches:
        async for rows in batches:
            entries = _select_entries(rows, tenant, head.session_id)
            if entries:
                entries = await store.run_query(
                    partial(_prepare_entries, entries=entries, head=head, only_deletions=only_deletions)
                )
            for entry in entries:
                part += writer.encode_entry(entry.log_index, entry.events)
                if len(part) >= PART_BYTES:
                    yield bytes(part)
                    part.clear()
            index = max(index, rows[-1].index)
    yield bytes(part) + writer.encode_trailer(index)


def _prepare_entries(
    connection: Connection, entries: Sequence[DecodedEntry], head: ExportHeader, *, only_deletions: bool
) -> list[DecodedEntry]:
    """Return those of the entries that an export has, in the form that it has them."""
    select = _keep_deletions if only_deletions else _keep_memory
    entries = [
        DecodedEntry(entry.log_index, strip_api_key(events)) for entry in entries if (events := select(entry.events))
    ]
    no_op_indexes = find_entries_without_effect(connection, entries)
    entries = [entry for entry in entries if entry.log_index not in no_op_indexes]
    # What continues a whole export goes to a store that still has the former owners, until it gets the same change.
    return apply_present_owners(connection, entries, head.after if head.user_id is head.session_id is None else 0)


def _choose_index_query(head: ExportHeader, tenant: str | None) -> IndexQuery | None:
    """Return the query for the entries that an export may have; None if it needs the whole log."""
    if head.user_id is not None:
        assert tenant is not None, "a user belongs to one tenant"
        return partial(user_entry_indexes, tenant=tenant, user_id=head.user_id)
    if head.session_id is not None and tenant is not None:
        return partial(list_entries_of_session_id, tenant=tenant, session_id=head.session_id)
    return None


def stream_deletion_list(log: DumpableLog, store: PrimaryStore, origin: BackupHeader) -> AsyncGenerator[bytes]:
    """Return the bytes of the list that goes with a backup: an export of the deletions and revocations of all tenants."""
    head = msgspec.structs.replace(_build_export_header(origin), all_tenants=True)
    return stream_export(log, store, head, None, only_deletions=True)


def _build_export_header(origin: BackupHeader) -> ExportHeader:
    return ExportHeader(
        engram=origin.engram,
        created_at_ms=origin.created_at_ms,
        store_id=origin.store_id,
        cluster_id=origin.cluster_id,
        after=0,
        session_id=None,
    )


def strip_api_key(events: Sequence[Event]) -> Sequence[Event]:
    """Return the events of an entry without the API key and the request that wrote it: they do not exist elsewhere."""
    first = events[0]
    return (
        events
        if first.by is None and first.reach is None and first.request is None
        else [msgspec.structs.replace(first, by=None, reach=None, request=None), *events[1:]]
    )


def _select_entries(rows: Sequence[LogEntry], tenant: str | None, session_id: str | None) -> list[DecodedEntry]:
    session_id_bytes = b"" if session_id is None else session_id.encode("utf-8", "surrogatepass")
    entries = [decode_entry(row) for row in rows if has_events(row) and session_id_bytes in row.data]
    events = ((entry, entry.events[0]) for entry in entries)
    return [
        entry for entry, first in events if tenant in {None, first.tenant} and session_id in {None, first.session_id}
    ]


def _keep_deletions(events: Sequence[Event]) -> Sequence[Event]:
    """A list of deletions has no content, so an edit in it leaves its message blank."""
    return [
        msgspec.structs.replace(RULES[MessageEdited].blank(event), tokens=0)
        if isinstance(event, MessageEdited)
        else event
        for event in filter_deletions_and_revocations(events)
    ]


def _keep_memory(events: Sequence[Event]) -> Sequence[Event]:
    """A blank edit is left out: the edit or the deletion that has blanked it follows."""
    first = events[0]
    if not (first.session_id or isinstance(first, UserForgotten | OwnerChanged)):
        return ()
    if is_state_reset(first) or isinstance(first, RecallVectorsAdded):
        return ()
    return [event for event in events if not (isinstance(event, MessageEdited) and event.blank)]


CONCURRENT_DUMPS_MAX = 2
"""Concurrent copies: each reads the whole log, and holds a few MiB of it."""

ERASURE_TIMEOUT_S = 10.0
"""How long a copy waits until earlier deletions are erased from the log."""


class LogDumper:
    """Copies one node's log.

    Args:
        log: The log to copy.
        store, erasure_waiter: Pending erasures, and when they are done.
        make_header: Makes the first frame of a backup: where it comes from.
    """

    def __init__(
        self,
        log: DumpableLog,
        store: PrimaryStore,
        erasure_waiter: ErasureWaiter,
        make_header: Callable[[], BackupHeader],
    ) -> None:
        self._log = log
        self._store = store
        self._erasure_waiter = erasure_waiter
        self._make_header = make_header
        self._active_dumps = 0

    def backup(self) -> AsyncGenerator[bytes]:
        """Return the bytes of a backup, up to the index that is applied now or later.

        Reading the first part raises OverloadedError when too many copies are under way, and NotReadyError when earlier
        deletions are not erased in time.
        """
        return self._run_with_limit(lambda: stream_backup(self._log, self._make_header()))

    def list_deletions(self) -> AsyncGenerator[bytes]:
        """Return the bytes of the list of deletions and revocations of all tenants; raises like `backup`."""
        return self._run_with_limit(lambda: stream_deletion_list(self._log, self._store, self._make_header()))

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

        Raises like `stream_backup`.
        """

        def begin() -> AsyncGenerator[bytes]:
            head = _build_export_header(self._make_header())
            head = msgspec.structs.replace(head, after=after, session_id=session_id, user_id=user_id)
            return stream_export(self._log, self._store, head, tenant, only_deletions=only_deletions)

        return self._run_with_limit(begin)

    async def _run_with_limit(self, begin: Callable[[], AsyncGenerator[bytes]]) -> AsyncGenerator[bytes]:
        if self._active_dumps >= CONCURRENT_DUMPS_MAX:
            raise OverloadedError(
                f"{CONCURRENT_DUMPS_MAX} copies of the log are under way, which is the limit: try again later"
            )
        self._active_dumps += 1
        try:
            await self._wait_for_erasures()
            async with aclosing(begin()) as parts:
                async for part in parts:
                    yield part
        finally:
            self._active_dumps -= 1

    async def _wait_for_erasures(self) -> None:
        try:
            async with asyncio.timeout(ERASURE_TIMEOUT_S):
                await self._erasure_waiter.wait_erased(self._log.applied_index)
        except TimeoutError:
            raise NotReadyError(
                f"what was deleted is not erased from the log within {ERASURE_TIMEOUT_S:g} s: try again"
            ) from None
