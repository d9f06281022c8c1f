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
from engram.projections.entries import Log, LogEntry
from engram.projections.lance.feed import LongTerm
from engram.projections.primary.queries import EntryTrace
from engram.projections.primary.store import PrimaryStore
from engram.projections.state_machine.erasures import WITH_MESSAGES, Erasure, ErasureKind
from engram.projections.state_machine.redaction import rewrite
from engram.session_ids import is_of_client

_logger = logging.getLogger(__name__)

BATCH: int = 256
"""Erasures taken at a time: they share one rewriting of the log, which costs a flush."""

ENTRIES_MAX: int = 4_096
"""Entries rewritten at a time: each may have 4 MiB, though few have."""


class RewritableLog(Log, Protocol):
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
        long_term: LongTerm | None,
        make_room: Callable[[], Awaitable[None]] | None = None,
    ) -> None:
        """`make_room` is called before each batch: erasing takes some disk space, and may be requested because there is none."""
        self._log = log
        self._store = store
        self._long_term = long_term
        self._waiting: dict[int, list[asyncio.Future[None]]] = {}
        """Log index of a deletion -> futures to resolve when the log and the projections are clean of it."""
        self._log_cleaned = asyncio.Event()
        """Set when there may be something new for the long-term store."""
        self.let_go: Callable[[], Awaitable[None]] = _nobody_else
        """Returns when no other process has deleted data in memory, or reads an old state of the projections' file."""
        self._make_room = make_room or _nobody_else
        self.rewriting = asyncio.Lock()
        """Held while entries of the log are read and rewritten: an erased text must not come back with an old copy."""

    async def run(self) -> None:
        """Erase until cancelled, first what an earlier run left.

        Raises:
            CorruptionError: An entry that must be rewritten cannot be read.
            StorageError: The disk failed.
        """
        await self._wait_for_log()
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._clean_log_until_cancelled())
            tasks.create_task(self._clean_long_term_until_cancelled())

    async def wait_erased(self, index: int) -> None:
        """Return when the data deleted by the entry at `index` is gone from the files of the log and the projections.

        Returns at once if there was nothing to erase. The entry must have been applied on this node.
        """
        while not await self._waited(index):  # an entry that deletes many messages is erased in several batches
            pass

    async def _waited(self, index: int) -> bool:
        """Return True if everything is erased; else wait for the next batch with a part of it, and return False."""
        done = asyncio.get_running_loop().create_future()
        self._waiting.setdefault(index, []).append(done)
        try:
            if await self._store.is_log_clean(index):
                return True
            await done
            return False
        finally:
            self._leave(index, done)

    async def clean_log(self) -> int:
        """Erase one batch from the log and the projections' file; return the number of erasures in it."""
        async with self.rewriting:
            erasures = await self._store.erasures(limit=BATCH, log_is_clean=False)
            if erasures:
                await self._clean_log(erasures)
                self._log_cleaned.set()
        return len(erasures)

    async def _wait_for_log(self) -> None:
        """Wait until the log has learnt, after a start, that all applied entries are committed; it may be rewritten only then."""
        applied_index = self._store.applied_index
        if applied_index:
            await anext(self._log.entries(applied_index - 1), None)

    async def _clean_log(self, erasures: Sequence[Erasure]) -> None:
        await self._make_room()
        await self._store.forget_rest([each.session_key for each in erasures if each.kind is ErasureKind.SESSION])
        payloads: dict[int, bytes] = {}
        carriers: set[int] = set()
        for erasure in erasures:
            while len(traces := await self._store.traces(erasure, ENTRIES_MAX)) == ENTRIES_MAX:
                await self._store.blank_rest([trace.log_index for trace in traces])
                payloads |= await self._rewritten(erasure, traces, payloads)
                await self._log.rewrite(payloads)
                payloads = {}
                await self._store.drop_traces(erasure, [trace.log_index for trace in traces])
            if erasure.kind in WITH_MESSAGES:
                carriers.update(trace.log_index for trace in traces)
            payloads |= await self._rewritten(erasure, traces, payloads)
            if len(payloads) >= ENTRIES_MAX:
                await self._log.rewrite(payloads)
                payloads = {}
        if payloads:
            await self._log.rewrite(payloads)
        if carriers:
            await self._store.blank_rest(carriers)
        await self._store.drop_texts(erasures)
        await self.let_go()
        while not await self._store.scrub():
            _logger.warning("a long read keeps deleted pages on disk; trying again")
        await self._store.end_erasures(erasures, log_only=True)
        self._tell(erasures)

    async def _rewritten(
        self, erasure: Erasure, traces: Sequence[EntryTrace], changed: Mapping[int, bytes]
    ) -> dict[int, bytes]:
        effective = {trace.log_index for trace in traces if trace.is_effective}
        payloads = await self._payloads(erasure, traces, changed)
        if erasure.kind is ErasureKind.DELETIONS:
            payloads = {index: data for index, data in payloads.items() if not await self._frees_id(data, erasure)}
        return rewrite(payloads, erasure, effective)

    async def _frees_id(self, deletion: bytes, erasure: Erasure) -> bool:
        """Return whether a session's id was taken by another owner before its user was forgotten.

        Then the deletion stays: a node that lags would still have the old session, and refuse the new one.
        """
        for event in decode(deletion) if deletion else ():
            session = await self._store.session(event.session_id, event.tenant)
            if session is not None and session.session_key < erasure.log_index:
                return True
        return False

    async def _payloads(
        self, erasure: Erasure, traces: Sequence[EntryTrace], changed: Mapping[int, bytes]
    ) -> dict[int, bytes]:
        """Return the payloads of the traced entries as they are now; `changed` ones are not written yet."""
        if erasure.kind in {ErasureKind.SESSION, ErasureKind.ENTRY}:
            return {trace.log_index: _ANY for trace in traces}
        payloads: dict[int, bytes] = {}
        for log_index, _ in traces:
            if log_index in changed:
                payloads[log_index] = changed[log_index]
                continue
            for entry in await self._log.read(log_index - 1, 1):
                if entry.index == log_index:  # else the whole entry was erased
                    payloads[log_index] = entry.data
        return payloads

    async def _clean_log_until_cancelled(self) -> None:
        while True:
            self._store.erasure_wanted.clear()
            self._log_cleaned.set()
            if not await self.clean_log():
                await self._store.erasure_wanted.wait()

    async def clean_long_term(self) -> int:
        """Erase one batch, which is gone from the log, from the long-term store; return the number of erasures in it."""
        erasures = await self._store.erasures(limit=BATCH, log_is_clean=True)
        if self._long_term is not None:
            await self._forget(self._long_term, erasures)
        if erasures:
            await self._store.end_erasures(erasures, log_only=False)
            if not all(is_of_client(erasure.session_id) for erasure in erasures):
                await self._store.scrub()  # the labels of a namespace, which those rows had, can be the name of a user
        return len(erasures)

    async def _forget(self, long_term: LongTerm, erasures: Sequence[Erasure]) -> None:
        async with asyncio.TaskGroup() as tasks:  # together, so that one sweep of the disk can serve them all
            for erasure in erasures:
                message_id = erasure.subject if erasure.kind is ErasureKind.MESSAGE else None
                record = erasure.subject if erasure.kind is ErasureKind.RECORD else None
                tasks.create_task(
                    long_term.forget(erasure.session_id, erasure.tenant, message_id, erasure.log_index, record)
                )

    async def _clean_long_term_until_cancelled(self) -> None:
        while True:
            self._log_cleaned.clear()
            if not await self.clean_long_term():
                await self._log_cleaned.wait()

    def _tell(self, erasures: Sequence[Erasure]) -> None:
        for erasure in erasures:
            for done in self._waiting.get(erasure.log_index, ()):
                if not done.done():
                    done.set_result(None)

    def _leave(self, index: int, done: asyncio.Future[None]) -> None:
        left = self._waiting[index]
        left.remove(done)
        if not left:
            del self._waiting[index]


async def _nobody_else() -> None:
    """Return at once: there are no other processes, or there is nothing to do."""


_ANY = b"\x00"
"""Placeholder for a payload that is not read, because the whole entry is erased."""
