"""The eraser: removes what was deleted from the log, the projections' file, and the long-term store.

Pending erasures are a table of the primary store, written in the transaction that hid the data from readers. Every step is
idempotent, so after a crash the eraser resumes from that table:

1. Log entries that contain the data are rewritten, and long texts blanked in the projections' file: in parts, since the disk may be full.
2. The texts of facts, which identified those entries, are dropped. The projections' file and its write-ahead log are
   scrubbed. Then the deletion is acknowledged.
3. The long-term store forgets it. It may be slow or unavailable; nothing else waits for it.
"""

import asyncio
import logging
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from typing import Protocol

from engram.events import decode
from engram.projections.entries import LogEntry, ReadableLog
from engram.projections.lance.feed import LongTermStore
from engram.projections.primary.queries import EntryTrace
from engram.projections.primary.store import PrimaryStore
from engram.projections.state_machine.erasures import MESSAGE_ERASING_KINDS, Erasure, ErasureKind
from engram.projections.state_machine.redaction import redact_payloads
from engram.session_ids import is_client_session

_logger = logging.getLogger(__name__)

_SESSION_ENDING_KINDS = frozenset({ErasureKind.SESSION, ErasureKind.STALE})
"""Erasures after which nothing else may name their session."""

BATCH_ERASURES: int = 256
"""Erasures taken at a time: they share one rewriting of the log, which costs a flush."""

ENTRIES_MAX: int = 4_096
"""Entries rewritten at a time: each may have 4 MiB, though few have."""


class RewritableLog(ReadableLog, Protocol):
    """A log from which deleted data can be erased."""

    def entries(self, after: int) -> AsyncIterator[Sequence[LogEntry]]:
        """Yield committed entries after the index `after`, and wait for more at the end."""

    async def rewrite(self, payloads: Mapping[int, bytes]) -> None:
        """Replace payloads of committed entries, by log index, so that the old bytes are gone from disk."""


class Eraser:
    """Carries out erasures, in the order of their deletions."""

    def __init__(
        self,
        log: RewritableLog,
        store: PrimaryStore,
        long_term: LongTermStore | None,
        free_disk_space: Callable[[], Awaitable[None]] | None = None,
    ) -> None:
        """`free_disk_space` is called before each batch: erasing takes some disk space, and may be requested because there is none."""
        self._log = log
        self._store = store
        self._long_term = long_term
        self._waiters: dict[int, list[asyncio.Future[None]]] = {}
        """Log index of a deletion -> futures to resolve when the log and the projections are clean of it."""
        self._log_cleaned = asyncio.Event()
        """Set when there may be something new for the long-term store."""
        self.wait_for_other_processes: Callable[[], Awaitable[None]] = _do_nothing
        """Returns when no other process has deleted data in memory, or reads an old state of the projections' file."""
        self._free_disk_space = free_disk_space or _do_nothing
        self.rewrite_lock = asyncio.Lock()
        """Held while entries of the log are read and rewritten: an erased text must not come back with an old copy."""

    async def run(self) -> None:
        """Erase until cancelled, first what an earlier run left.

        Raises:
            CorruptionError: An entry that must be rewritten cannot be read.
            StorageError: The disk failed.
        """
        await self._wait_for_applied_to_commit()
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._run_log_erasure_loop())
            tasks.create_task(self._run_long_term_erasure_loop())

    async def wait_erased(self, index: int) -> None:
        """Return when the data deleted by the entry at `index` is gone from the files of the log and the projections.

        Returns at once if there was nothing to erase. The entry must have been applied on this node.
        """
        while not await self._check_erased_or_wait(
            index
        ):  # an entry that deletes many messages is erased in several batches
            pass

    async def _check_erased_or_wait(self, index: int) -> bool:
        """Return True if everything is erased; else wait for the next batch with a part of it, and return False."""
        done = asyncio.get_running_loop().create_future()
        self._waiters.setdefault(index, []).append(done)
        try:
            if await self._store.is_log_clean(index):
                return True
            await done
            return False
        finally:
            self._remove_waiter(index, done)

    async def erase_log_batch(self) -> int:
        """Erase one batch from the log and the projections' file; return the number of erasures in it."""
        async with self.rewrite_lock:
            erasures = await self._store.pending_erasures(limit=BATCH_ERASURES, log_is_clean=False)
            if erasures:
                await self._erase_from_log(erasures)
                self._log_cleaned.set()
        return len(erasures)

    async def _wait_for_applied_to_commit(self) -> None:
        """Wait until the log has learnt, after a start, that all applied entries are committed; it may be rewritten only then."""
        applied_index = self._store.applied_index
        if applied_index:
            await anext(self._log.entries(applied_index - 1), None)

    async def _erase_from_log(self, erasures: Sequence[Erasure]) -> None:
        await self._free_disk_space()
        await self._store.erase_leftover_messages(
            [each.session_key for each in erasures if each.kind is ErasureKind.SESSION]
        )
        payloads: dict[int, bytes] = {}
        message_entry_indexes: set[int] = set()
        for erasure in erasures:
            while len(traces := await self._store.erasure_traces(erasure, ENTRIES_MAX)) == ENTRIES_MAX:
                await self._store.blank_leftover_contents([trace.log_index for trace in traces])
                payloads |= await self._redact_traced_entries(erasure, traces, payloads)
                await self._log.rewrite(payloads)
                payloads = {}
                await self._store.drop_traces(erasure, [trace.log_index for trace in traces])
            if erasure.kind in MESSAGE_ERASING_KINDS:
                message_entry_indexes.update(trace.log_index for trace in traces)
            payloads |= await self._redact_traced_entries(erasure, traces, payloads)
            if len(payloads) >= ENTRIES_MAX:
                await self._log.rewrite(payloads)
                payloads = {}
        if payloads:
            await self._log.rewrite(payloads)
        if message_entry_indexes:
            await self._store.blank_leftover_contents(message_entry_indexes)
        await self._store.blank_erased_items(erasures)
        await self.wait_for_other_processes()
        while not await self._store.scrub_deleted_data():
            _logger.warning("a long read keeps deleted pages on disk; trying again")
        await self._store.complete_erasures(erasures, log_only=True)
        self._notify_waiters(erasures)

    async def _redact_traced_entries(
        self, erasure: Erasure, traces: Sequence[EntryTrace], changed: Mapping[int, bytes]
    ) -> dict[int, bytes]:
        effective = {trace.log_index for trace in traces if trace.is_effective}
        payloads = await self._read_payloads(erasure, traces, changed)
        if erasure.kind is ErasureKind.DELETIONS:
            payloads = {
                index: data for index, data in payloads.items() if not await self._is_session_id_reused(data, erasure)
            }
        return redact_payloads(payloads, erasure, effective)

    async def _is_session_id_reused(self, deletion: bytes, erasure: Erasure) -> bool:
        """Return whether a session's id was taken by another owner before its user was forgotten.

        Then the deletion stays: a node that lags would still have the old session, and refuse the new one.
        """
        for event in decode(deletion) if deletion else ():
            session = await self._store.session(event.session_id, event.tenant)
            if session is not None and session.session_key < erasure.log_index:
                return True
        return False

    async def _read_payloads(
        self, erasure: Erasure, traces: Sequence[EntryTrace], changed: Mapping[int, bytes]
    ) -> dict[int, bytes]:
        """Return the payloads of the traced entries as they are now; `changed` ones are not written yet."""
        if erasure.kind in {ErasureKind.SESSION, ErasureKind.ENTRY}:
            return {trace.log_index: _UNREAD_PAYLOAD for trace in traces}
        payloads: dict[int, bytes] = {}
        for log_index, _ in traces:
            if log_index in changed:
                payloads[log_index] = changed[log_index]
                continue
            for entry in await self._log.read(log_index - 1, 1):
                if entry.index == log_index:  # else the whole entry was erased
                    payloads[log_index] = entry.data
        return payloads

    async def _run_log_erasure_loop(self) -> None:
        while True:
            self._store.erasure_requested.clear()
            self._log_cleaned.set()
            if not await self.erase_log_batch():
                await self._store.erasure_requested.wait()

    async def erase_long_term_batch(self) -> int:
        """Erase one batch, which is gone from the log, from the long-term store; return the number of erasures in it."""
        erasures = await self._store.pending_erasures(limit=BATCH_ERASURES, log_is_clean=True)
        if self._long_term is not None:
            await self._erase_from_long_term(self._long_term, erasures)
        if erasures:
            await self._store.complete_erasures(erasures, log_only=False)
            # Those rows had the id of a session or the labels of a namespace, which can be the name of a user.
            if any(
                erasure.kind in _SESSION_ENDING_KINDS or not is_client_session(erasure.session_id)
                for erasure in erasures
            ):
                await self._store.scrub_deleted_data()
        return len(erasures)

    async def _erase_from_long_term(self, long_term: LongTermStore, erasures: Sequence[Erasure]) -> None:
        async with asyncio.TaskGroup() as tasks:  # together, so that one sweep of the disk can serve them all
            for erasure in erasures:
                message_id = erasure.subject if erasure.kind is ErasureKind.MESSAGE else None
                record = erasure.subject if erasure.kind is ErasureKind.RECORD else None
                tasks.create_task(
                    long_term.forget(erasure.session_id, erasure.tenant, message_id, erasure.log_index, record)
                )

    async def _run_long_term_erasure_loop(self) -> None:
        while True:
            self._log_cleaned.clear()
            if not await self.erase_long_term_batch():
                await self._log_cleaned.wait()

    def _notify_waiters(self, erasures: Sequence[Erasure]) -> None:
        for erasure in erasures:
            for done in self._waiters.get(erasure.log_index, ()):
                if not done.done():
                    done.set_result(None)

    def _remove_waiter(self, index: int, done: asyncio.Future[None]) -> None:
        waiters = self._waiters[index]
        waiters.remove(done)
        if not waiters:
            del self._waiters[index]


async def _do_nothing() -> None:
    """Return at once: there are no other processes, or there is nothing to do."""


_UNREAD_PAYLOAD = b"\x00"
"""Placeholder for a payload that is not read, because the whole entry is erased."""
