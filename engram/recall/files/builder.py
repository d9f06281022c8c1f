"""Brings the index of an owner's files up to date: opens the saved index of each file, or else builds it and has it saved.

All owners take turns in one thread. Small updates have a thread of their own, so they wait for no large one, however many there are.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from functools import partial
from typing import Final

from engram.errors import EngramError
from engram.files.records import parse_file
from engram.inference.tokens import TokenCounter
from engram.projections.as_of.reads import PastReads
from engram.projections.primary import file_indexes
from engram.projections.primary.file_indexes import FileIndexBlob
from engram.projections.primary.queries import NO_LIMIT
from engram.projections.primary.reads import PrimaryReads
from engram.projections.primary.rows import RecordChanges, RecordRow, SessionRow
from engram.recall.files.index import (
    FileIndex,
    IndexTools,
    PassageBlock,
    add_files,
    apply_changes,
    index_files,
    remove_files,
)
from engram.recall.files.serialization import deserialize_file, serialize_file
from engram.recall.files.turns import RoundRobinThread, Steps
from engram.recall.index.builtin_vectors import LazyBuiltinEmbedder
from engram.recall.index.serialization import BlobError

FILE_OVERHEAD_BYTES: Final = 1024
"""Indexing a file takes as long as so much text besides its own."""

SMALL_BYTES: Final = 64 * 1024
"""An update of up to so much text is small: it takes some 50 ms."""

BATCH_BYTES: Final = 512 * 1024
"""Files are read, and their indexes saved, in batches that end after so much text."""

SAVES_MAX: Final = 256
"""Batches that may wait to be saved. Further ones are not saved, but built again when needed."""

type SaveCallback = Callable[[Sequence[FileIndexBlob]], Awaitable[None]]

_log = logging.getLogger(__name__)


class FileIndexBuilder:
    """Builds the indexes of any number of owners at a time. Only the event loop may use it."""

    def __init__(
        self, reads: PrimaryReads, embedder: LazyBuiltinEmbedder, tokens: TokenCounter | None, save: SaveCallback | None
    ) -> None:
        """`tokens`: the counter of contexts, which then knows the passages already. None: one of its own.

        `save` stores the indexes that had to be built. No request waits for it.
        """
        self._reads = reads
        self._embedder = embedder
        self._tokens = tokens
        self._save = save
        self._saves: set[asyncio.Task[None]] = set()
        self._small_thread = RoundRobinThread("engram-small-files")
        self._large_thread = RoundRobinThread("engram-files")

    def close(self) -> None:
        """Stop saving, and end the threads after their current turn. Does not block the loop."""
        for task in self._saves:
            task.cancel()
        self._small_thread.close()
        self._large_thread.close()

    async def wait_saved(self, timeout_s: float) -> None:
        """Return when the indexes that were built so far are saved, or after `timeout_s`."""
        if self._saves:
            await asyncio.wait(self._saves, timeout=timeout_s)

    async def read_changes(self, session_key: int, index: FileIndex) -> RecordChanges:
        """Return the heads that an index lacks, and the names of those that it should not have."""
        return await self._reads.file_head_changes(session_key, index.last_slot, index.slots.keys())

    async def update(self, session: SessionRow, index: FileIndex) -> FileIndex:
        """Return an index with the present files of a session, at least as recent as its row."""
        changes = await self.read_changes(session.session_key, index)
        while changes.added or changes.deleted_names:
            index = await self._apply(session.session_key, index, changes)
            if not index.unreadable:
                break
            # A file that is replaced between the reading of its head and of its text looks unreadable.
            changes = await self.read_changes(session.session_key, index)
        return index._replace(applied_index=max(index.applied_index, session.updated_index))

    async def rewind(self, session_key: int, index: FileIndex, past: PastReads) -> FileIndex:
        """Return an index with the files as of `past`. Nothing of it is saved."""
        rows = await past.record_rows(session_key, limit=NO_LIMIT)
        changed = [row for row in rows if index.slots.get(row.name) != row.slot]
        changes = RecordChanges(changed, index.slots.keys() - {row.name for row in rows})
        return await self._large_thread.run(apply_changes(index, changes, await self._load_tools()))

    async def _apply(self, session_key: int, index: FileIndex, changes: RecordChanges) -> FileIndex:
        is_small = len(changes.added) <= SMALL_BYTES // FILE_OVERHEAD_BYTES
        is_small = is_small and sum(map(_estimate_work_bytes, changes.added)) <= SMALL_BYTES
        thread = self._small_thread if is_small else self._large_thread
        if stale := [*changes.deleted_names, *(head.name for head in changes.added if head.name in index.slots)]:
            index = await thread.run(remove_files(index, stale))
        for heads in _split_into_batches(changes.added):
            query = partial(file_indexes.read_blobs, slots=[head.slot for head in heads])
            blobs = await self._reads.run_query(query, is_small=is_small)
            opened = await thread.run(_open_files(heads, blobs)) if blobs else {}
            missing = [head for head in heads if head.name not in opened]
            built = await self._build_files(session_key, missing, thread) if missing else {}
            index = await thread.run(add_files(index, heads, opened | built))
            self._start_saving([(head, built[head.name]) for head in missing if head.name in built], thread)
        return index

    async def _build_files(
        self, session_key: int, heads: Sequence[RecordRow], thread: RoundRobinThread
    ) -> dict[str, PassageBlock]:
        names = [name for file in map(parse_file, heads) if file is not None for name in file.part_names]
        query = partial(file_indexes.read_parts, session_key=session_key, names=names)
        parts = await self._reads.run_query(query, is_small=thread is self._small_thread)
        return await thread.run(index_files(heads, parts, await self._load_tools()))

    def _start_saving(self, files: Sequence[tuple[RecordRow, PassageBlock]], thread: RoundRobinThread) -> None:
        if files and self._save is not None and len(self._saves) < SAVES_MAX:
            task = asyncio.get_running_loop().create_task(_save_files(files, thread, self._save))
            self._saves.add(task)
            task.add_done_callback(self._saves.discard)

    async def _load_tools(self) -> IndexTools:
        if self._tokens is None:
            self._tokens = await asyncio.to_thread(TokenCounter)
        return IndexTools(await self._embedder.load(), self._tokens)


async def _save_files(
    files: Sequence[tuple[RecordRow, PassageBlock]], thread: RoundRobinThread, save: SaveCallback
) -> None:
    try:
        await save(await thread.run(_serialize_files(files)))
    except EngramError as error:
        _log.warning("the indexes of %d files are not saved: %s", len(files), error)


def _serialize_files(files: Sequence[tuple[RecordRow, PassageBlock]]) -> Steps[list[FileIndexBlob]]:
    blobs = []
    for head, block in files:
        yield
        blobs.append(serialize_file(head, block))
    return blobs


def _open_files(heads: Sequence[RecordRow], blobs: Mapping[int, bytes]) -> Steps[dict[str, PassageBlock]]:
    """Return the usable ones of saved indexes, by the name of the head."""
    blocks = {}
    for head in heads:
        if head.slot in blobs:
            yield
            try:
                blocks[head.name] = deserialize_file(head, blobs[head.slot])
            except BlobError as error:
                _log.warning("rebuilding the index of a file: %s", error, extra={"session_key": head.session_key})
    return blocks


def _estimate_work_bytes(head: RecordRow) -> int:
    file = parse_file(head)
    return FILE_OVERHEAD_BYTES + (0 if file is None else file.head.text_bytes)


def _split_into_batches(heads: Sequence[RecordRow]) -> Iterator[Sequence[RecordRow]]:
    start = size_bytes = 0
    for end, head in enumerate(heads, 1):
        size_bytes += _estimate_work_bytes(head)
        if size_bytes >= BATCH_BYTES or end == len(heads):
            yield heads[start:end]
            start, size_bytes = end, 0
