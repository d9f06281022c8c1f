"""Keeps the indexes of files up to date, in memory only. Only the event loop may use it."""

import asyncio
from collections.abc import Sequence
from concurrent.futures import CancelledError, ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from typing import Final, NamedTuple

from engram.events import FILES_COLLECTION
from engram.inference.tokens import TokenCounter
from engram.projections.as_of.reads import PastReads
from engram.projections.primary.queries import NO_LIMIT
from engram.projections.primary.reads import PrimaryReads
from engram.projections.primary.rows import EmbeddingSpace, RecordChanges, SessionRow
from engram.recall.caches import Build, SessionCache
from engram.recall.files.index import FileIndex, IndexTools, apply_changes, build_model_rows, remove_files
from engram.recall.files.selection import FileScope
from engram.recall.index.builtin_vectors import LazyBuiltinEmbedder

CACHE_BYTES_MIN: Final = 128 * 1024 * 1024
"""Room for the largest indexes of a user and an agent. With less, each context could push out the one to build the other."""

CONTEXT_WAIT_S: Final = 2.0
"""How long a context waits for an index: enough to build that of 1 000 pages."""

SEARCH_WAIT_S: Final = 20.0
"""The same for a search, an upload and a read of the past: enough for all that an owner may have."""

BUILDER_THREADS: Final = 2
"""So that a small file does not wait for another owner's large one. More would only take the interpreter from requests."""


class _Update(NamedTuple):
    """An index that a thread is building."""

    result: asyncio.Future[FileIndex]
    applied_index: int
    build: Build


class FileIndexCache(SessionCache[FileIndex]):
    """The indexes of the owners whose files were written or searched lately."""

    def __init__(
        self, reads: PrimaryReads, embedder: LazyBuiltinEmbedder, tokens: TokenCounter | None, cache_bytes_max: int
    ) -> None:
        """`tokens`: the counter of contexts, which then knows the passages already. None: one of its own."""
        self._tokens = tokens
        self._reads = reads
        self._embedder = embedder
        super().__init__(cache_bytes_max)
        self._updates: dict[int, _Update] = {}
        """By session key."""
        self._threads = ThreadPoolExecutor(BUILDER_THREADS, thread_name_prefix="engram-files")
        self._is_closed = False

    def close(self) -> None:
        """End the threads after their current step. Does not block the loop."""
        self._is_closed = True
        self._threads.shutdown(wait=False, cancel_futures=True)

    def _compute_size_limit(self, cache_bytes_max: int) -> int:
        return max(cache_bytes_max, CACHE_BYTES_MIN)

    async def _remove_deleted(self, key: int, value: FileIndex) -> bool:
        """Remove deleted and replaced files."""
        build = self._begin_build(key)
        changes = await self._read_changes(key, value)
        stale = value.slots.keys() & {*changes.deleted_names, *(row.name for row in changes.added)}
        if not stale:
            return True
        index = await asyncio.to_thread(remove_files, value, stale)
        return bool(index.slots) and self._keep(key, build, index, index.size_bytes)

    async def load(
        self,
        sessions: Sequence[SessionRow],
        wait_s: float,
        past: PastReads | None = None,
        space: EmbeddingSpace | None = None,
    ) -> FileScope:
        """Return the files of these sessions, at least as recent as their rows, or as of `past`.

        An index that is not ready within `wait_s` is left out. Its building goes on, unless it is of the past.
        The scope has the vectors of `space` if all its files have them.
        """
        indexes = {session.session_key: self._get_if_current(session, past) for session in sessions}
        if None in indexes.values():
            with suppress(TimeoutError):
                async with asyncio.timeout(wait_s):
                    for session in sessions:
                        indexes[session.session_key] = await self._load_index(session, past)
        ready = [(session, index) for session in sessions if (index := indexes[session.session_key]) is not None]
        degraded = len(ready) < len(sessions) or any(index.unreadable for _, index in ready)
        if space is not None:
            ready = [(session, await self._add_model_rows(session, index, space)) for session, index in ready]
        blocks = [(session, block) for session, index in ready for block in index.blocks]
        is_complete = blocks and all(block.model_rows and block.model_rows.space == space for _, block in blocks)
        return FileScope(blocks, degraded, space if is_complete else None)

    async def _add_model_rows(self, session: SessionRow, index: FileIndex, space: EmbeddingSpace) -> FileIndex:
        """Return the index with the stored vectors of `space`, up to the first block that lacks some."""
        key = session.session_key
        for position, block in enumerate(index.blocks):
            if block.model_rows is not None and block.model_rows.space == space:
                continue
            heads = await self._reads.embedded_records(
                space, FILES_COLLECTION, [(key, name) for name in block.file_spans]
            )
            rows = None if heads is None else await asyncio.to_thread(build_model_rows, block, space, heads)
            if rows is None:
                break
            is_cached = self.get(key) is index  # else it is of the past, or may have what was deleted meanwhile
            blocks = list(index.blocks)
            blocks[position] = block._replace(model_rows=rows)
            index = index._replace(blocks=blocks)
            if is_cached:
                self._values.put(key, index, index.size_bytes, owner=session.tenant)
        return index

    def _get_if_current(self, session: SessionRow, past: PastReads | None) -> FileIndex | None:
        index = self.get(session.session_key)
        if index is None or index.applied_index < session.updated_index:
            return None
        return index if past is None or index.applied_index <= past.horizon else None

    async def _load_index(self, session: SessionRow, past: PastReads | None) -> FileIndex:
        index = self._get_if_current(session, None)
        while index is None:
            update = await self._start_update(session)
            built = await asyncio.shield(update.result)
            index = built if update.applied_index >= session.updated_index else None
        if past is None or index.applied_index <= past.horizon:
            return index
        rows = await past.record_rows(session.session_key, limit=NO_LIMIT)
        changes = RecordChanges(
            [row for row in rows if index.slots.get(row.name) != row.slot],
            index.slots.keys() - {row.name for row in rows},
        )
        return await self._build(index, changes, await self._load_tools())

    async def _start_update(self, session: SessionRow) -> _Update:
        """Return the update of a session's index that is running, or a new one."""
        key = session.session_key
        async with self._lock(key):
            if key not in self._updates or not self._is_valid(key, self._updates[key].build):
                build = self._begin_build(key)
                tools = await self._load_tools()
                index = self.get(key) or FileIndex()
                changes = await self._read_changes(key, index)
                changed_indexes = (row.log_index for row in changes.added[-1:])
                index = index._replace(applied_index=max(index.applied_index, session.updated_index, *changed_indexes))
                update = self._updates[key] = _Update(self._build(index, changes, tools), index.applied_index, build)
                update.result.add_done_callback(partial(self._finish_update, session))
            return self._updates[key]

    def _finish_update(self, session: SessionRow, result: asyncio.Future[FileIndex]) -> None:
        update = self._updates.get(session.session_key)
        if update is None or update.result is not result:
            return
        del self._updates[session.session_key]
        if not result.cancelled() and result.exception() is None:
            self._keep(session.session_key, update.build, result.result(), result.result().size_bytes, session.tenant)

    async def _read_changes(self, session_key: int, index: FileIndex) -> RecordChanges:
        last_slot = max(index.slots.values(), default=0)
        return await self._reads.record_changes(session_key, after=last_slot, previous_names=index.slots.keys())

    async def _load_tools(self) -> IndexTools:
        if self._tokens is None:
            self._tokens = await asyncio.to_thread(TokenCounter)
        return IndexTools(await self._embedder.load(), self._tokens, self._check_running)

    def _build(self, index: FileIndex, changes: RecordChanges, tools: IndexTools) -> asyncio.Future[FileIndex]:
        return asyncio.get_running_loop().run_in_executor(self._threads, apply_changes, index, changes, tools)

    def _check_running(self) -> None:
        if self._is_closed:
            raise CancelledError
