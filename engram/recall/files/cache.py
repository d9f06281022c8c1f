"""Keeps the indexes of files in memory, and has them brought up to date. Only the event loop may use it.

Indexing takes about a second for each MB of text. The default cache holds the indexes of 30 to 55 MB, and others are
opened from disk.
"""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from typing import Final, NamedTuple

from engram.events import FILES_COLLECTION, record_name
from engram.files.names import normalize_name
from engram.projections.as_of.reads import PastReads
from engram.projections.primary import record_queries
from engram.projections.primary.reads import PrimaryReads
from engram.projections.primary.rows import SessionRow
from engram.recall.files.builder import FileIndexBuilder
from engram.recall.files.index import FileIndex, PassageBlock, build_model_rows, remove_files
from engram.recall.files.selection import FileScope
from engram.recall.files.turns import finish_steps
from engram.recall.index.recall_cache import Build, SessionCache
from engram.recall.models.recall_model import COVERAGE_MIN
from engram.recall.models.record_vectors import VectorSource
from engram.util.cache_sizes import CACHE_SIZES

CONTEXT_WAIT_S: Final = 2.0
"""How long a context waits for an index: enough to build that of 1 000 pages."""

SEARCH_WAIT_S: Final = 20.0
"""The same for a search, an upload and a read of the past: enough for all that an owner may have."""

SAVE_WAIT_S: Final = 0.5
"""How long an update that a deletion has overtaken waits for its files to be saved, so that the next need not build them again."""


class _Update(NamedTuple):
    """An index that is being brought up to date. That goes on when no request waits any more."""

    task: asyncio.Task[FileIndex]
    build: Build


class FileIndexCache(SessionCache[FileIndex]):
    """The indexes of the owners whose files were written or searched lately."""

    def __init__(self, reads: PrimaryReads, builder: FileIndexBuilder, cache_bytes_max: int) -> None:
        self._reads = reads
        self._size = CACHE_SIZES["files"].lower_minimum(cache_bytes_max)
        super().__init__(cache_bytes_max)
        self.builder: Final = builder
        """Public for the node, which waits for its saves before it stops."""
        self._updates: dict[int, _Update] = {}
        """By session key."""

    def close(self) -> None:
        """End all updates. Does not block the loop."""
        for update in self._updates.values():
            update.task.cancel()
        self.builder.close()

    def _compute_size_limit(self, cache_bytes_max: int) -> int:
        return self._size.compute_bytes(cache_bytes_max)

    async def _remove_deleted(self, key: int, value: FileIndex) -> bool:
        """Remove deleted and replaced files."""
        build = self._begin_build(key)
        changes = await self.builder.read_changes(key, value)
        stale = value.slots.keys() & {*changes.deleted_names, *(row.name for row in changes.added)}
        if not stale:
            return True
        index = await asyncio.to_thread(finish_steps, remove_files(value, stale))
        return bool(index.slots) and self._keep(key, build, index, index.size_bytes)

    async def load(
        self,
        sessions: Sequence[SessionRow],
        wait_s: float,
        past: PastReads | None = None,
        sources: Sequence[VectorSource] = (),
    ) -> FileScope:
        """Return the files of these sessions, at least as recent as their rows, or as of `past`.

        An index that is not ready within `wait_s` is left out. Its building goes on, unless it is of the past.
        The scope has the vectors of the first source that has enough, else of the one that has most. Those of an embedder count if all
        files have them; those of a recall model if all of one owner's have.
        """
        indexes = {session.session_key: self._get_if_current(session, past) for session in sessions}
        if None in indexes.values():
            await self._load_missing(sessions, indexes, wait_s, past)
        ready = [(session, index) for session in sessions if (index := indexes[session.session_key]) is not None]
        degraded = len(ready) < len(sessions) or any(index.unreadable for _, index in ready)
        best = FileScope([(session, block) for session, index in ready for block in index.blocks], degraded)
        best_count = 0
        for source in sources:
            blocks = [
                (session, block)
                for session, index in ready
                for block in await self._add_model_rows(session, index, source)
            ]
            counts = [block.model_rows.embedded_count for _, block in blocks if block.model_rows]
            if sum(counts) > best_count and (source.recall_model or len(counts) == len(blocks)):
                best, best_count = FileScope(blocks, degraded, source.space), sum(counts)
            if best_count >= COVERAGE_MIN * best.count_passages():
                break
        return best

    async def find_spellings(self, session_key: int, normalized_name: str) -> list[str]:
        """Return the stored names of a session's files that have this normal form but differ from it; perhaps deleted ones, too."""
        index = self.get(session_key) or FileIndex()
        query = partial(
            record_queries.non_ascii_keys, session_key=session_key, collection=FILES_COLLECTION, after=index.last_slot
        )
        later_names = await self._reads.run_query(query, is_small=bool(index.last_slot))
        return [
            *index.spellings.get(normalized_name, ()),
            *(name for name in later_names if normalize_name(name) == normalized_name != name),
        ]

    async def _load_missing(
        self,
        sessions: Sequence[SessionRow],
        indexes: dict[int, FileIndex | None],
        wait_s: float,
        past: PastReads | None,
    ) -> None:
        """Fill the gaps in `indexes`, all at the same time: an owner's small files do not wait for the large ones of another."""

        async def load_one(session: SessionRow) -> None:
            with suppress(TimeoutError):
                async with asyncio.timeout(wait_s):
                    indexes[session.session_key] = await self._load_index(session, past)

        await asyncio.gather(*(load_one(session) for session in sessions if indexes[session.session_key] is None))

    async def _add_model_rows(
        self, session: SessionRow, index: FileIndex, source: VectorSource
    ) -> Sequence[PassageBlock]:
        """Return the blocks of an index, with the stored vectors of `source` in all, or in none."""
        key = session.session_key
        for position, block in enumerate(index.blocks):
            if (rows := block.rows_by_model.get(source.space)) and source.accepts(rows.space, rows.log_index):
                continue
            firsts = [block.passages[span.start] for span in block.file_spans.values()]
            versions = [(key, record_name(FILES_COLLECTION, each.file), each.log_index) for each in firsts]
            stored = await source.read(self._reads, versions)
            rows = await asyncio.to_thread(build_model_rows, block, source.space, *stored) if stored else None
            if rows is None:
                return index.blocks
            is_cached = self.get(key) is index  # else it is of the past, or may have what was deleted meanwhile
            blocks = list(index.blocks)
            blocks[position] = block._replace(rows_by_model={**block.rows_by_model, source.space: rows})
            index = index._replace(blocks=blocks)
            if is_cached:
                self._values.put(key, index, index.size_bytes, owner=session.tenant)
        return [block._replace(model_rows=block.rows_by_model[source.space]) for block in index.blocks]

    def _get_if_current(self, session: SessionRow, past: PastReads | None) -> FileIndex | None:
        index = self.get(session.session_key)
        if index is None or index.applied_index < session.updated_index:
            return None
        return index if past is None or index.applied_index <= past.horizon else None

    async def _load_index(self, session: SessionRow, past: PastReads | None) -> FileIndex:
        index = self._get_if_current(session, None)
        while index is None:
            update = await self._start_update(session)
            is_valid = self._is_valid(session.session_key, update.build)  # else it may have what was deleted by now
            built = await asyncio.shield(update.task)
            index = built if is_valid and built.applied_index >= session.updated_index else None
        if past is None or index.applied_index <= past.horizon:
            return index
        return await self.builder.rewind(session.session_key, index, past)

    async def _start_update(self, session: SessionRow) -> _Update:
        """Return the update of a session's index that is running, or a new one. So an owner never gets two turns in a round."""
        key = session.session_key
        async with self._lock(key):
            if key not in self._updates:
                build = self._begin_build(key)
                update = self._update(session, self.get(key) or FileIndex(), build)
                self._updates[key] = _Update(asyncio.get_running_loop().create_task(update), build)
            return self._updates[key]

    async def _update(self, session: SessionRow, index: FileIndex, build: Build) -> FileIndex:
        try:
            index = await self.builder.update(session, index)
            if not self._keep(session.session_key, build, index, index.size_bytes, session.tenant):
                await self.builder.wait_saved(SAVE_WAIT_S)
        finally:
            del self._updates[session.session_key]
        return index
