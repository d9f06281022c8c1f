"""The feed of facts, statements and notes: copies them into the table `lines`, which has the columns and indexes of `memories`."""

import asyncio
from collections.abc import Callable, Sequence
from functools import partial
from typing import Final, NamedTuple

from engram.disk.batches import Batch
from engram.projections.lance.rows import LINES_TABLE, LanceErasure, sessions_filter
from engram.projections.lance.store import LanceStore
from engram.projections.primary.line_queries import read_line_versions, read_lines_after
from engram.projections.primary.reads import PrimaryReads
from engram.projections.primary.rows import EmbeddedRow, EmbeddingSpace

BATCH_ROWS: Final = 2048


class LineEmbedder(NamedTuple):
    """Gives the rows of `read_lines_after` the texts that are searched, and their vectors."""

    space: EmbeddingSpace
    embed: Callable[[Sequence[EmbeddedRow]], Sequence[EmbeddedRow]]
    """It may be called from any thread."""


class LineFeed:
    """Copies lines from `source` into a table beside that of `messages`. Its calls are made one after the other."""

    def __init__(self, messages: LanceStore, source: PrimaryReads, embedder: LineEmbedder) -> None:
        self.store: Final = messages.create_sibling(LINES_TABLE, embedder.space)
        self._source = source
        self._space, self._embed = embedder
        self.cursor = 0
        """The table has every line that was written up to this log index."""

    async def open(self, *, log_last_index: int) -> None:
        """Open or create the table."""
        await self.store.open(log_last_index=max(log_last_index, self.cursor))
        if self.store.space != self._space:
            await self.store.switch_space(self._space)
        self.cursor = self.store.cursor

    async def clear(self) -> None:
        """Drop the table, and create it again."""
        self.cursor = 0
        await self.store.clear()

    async def read_rows(self, after: int, limit: int) -> Batch[EmbeddedRow]:
        """Return the rows that the table should have after a log index; an entry is never cut."""
        rows = await self._source.run_query(partial(read_lines_after, cursor=after, limit=limit))
        return Batch(await asyncio.to_thread(self._embed, rows), is_full=rows.is_full) if rows else rows

    async def write_batch(self) -> Batch[EmbeddedRow]:
        """Copy new lines, and return them."""
        applied_index = self._source.applied_index
        if rows := await self.read_rows(self.cursor, BATCH_ROWS):
            await self.store.add(rows)
        self.cursor = max(self.cursor, self.store.cursor, 0 if rows.is_full else applied_index)
        return rows

    async def forget(self, erasures: Sequence[LanceErasure]) -> None:
        """Remove from the sessions of `erasures` every line that no longer exists: a message takes its notes along."""
        names = {(erasure.tenant, erasure.session_id) for erasure in erasures}
        stored = await self.store.list_rows(sessions_filter(erasures)) if names else ()
        up_to_index = max((erasure.up_to_index for erasure in erasures), default=0)
        existing = set()
        for tenant, session_id in names & {(row.tenant, row.session_id) for row in stored}:
            if (session := await self._source.session(session_id, tenant)) is not None:
                versions = await self._source.run_query(partial(read_line_versions, session_key=session.session_key))
                existing |= {(tenant, session_id, *version) for version in versions}
        await self.store.remove_rows(
            [
                row.row_id
                for row in stored
                if row[:2] in names and row.log_index <= up_to_index and row[:4] not in existing
            ]
        )
