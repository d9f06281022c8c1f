"""The recall indexes of lines. They are kept in memory only, and found by their content, so none is ever out of date."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Final, NamedTuple, get_args

import numpy as np

from engram.inference.embedder import LocalEmbedder
from engram.projections.primary.rows import RecallDelta, SessionRow
from engram.recall.index.builtin_vectors import LazyBuiltinEmbedder, embed_rows
from engram.recall.index.index_thread import IndexThread
from engram.recall.index.session import SessionIndex
from engram.recall.line_rows import seal_line_index, view_as_message
from engram.recall.ranking.filters import MessageLabels
from engram.recall.search_types import Line, LineKind, SessionLines
from engram.util.lru import LRU

BLOCK_LINES: Final = 256
"""Lines of one index. A new line then rebuilds only the last block, and other searches get their turn between two blocks."""

CACHE_SHARE: Final = 8
"""The limit of recall index memory divided by this is the limit for the indexes of lines."""


class LineBlock(NamedTuple):
    """Some lines of a session, and their index: the ordinal of a row is the position of its line."""

    session: SessionRow
    lines: Sequence[Line]
    rows: SessionIndex

    def select_labels(self, of_session: MessageLabels) -> MessageLabels:
        """Return the labels of the lines' messages, given those of the session. A line whose message is gone has none."""
        ordinals = of_session.ordinals
        positions = ordinals.searchsorted([line.message_ordinal or 0 for line in self.lines]).tolist()
        found = {
            row: position
            for row, (line, position) in enumerate(zip(self.lines, positions, strict=True))
            if position < len(ordinals) and ordinals[position] == line.message_ordinal
        }
        return MessageLabels(
            np.array(list(found), np.uint32),
            [of_session.roles[position] for position in found.values()],
            [of_session.names[position] for position in found.values()],
            [of_session.metadata[position] for position in found.values()],
        )


class LineIndexCache:
    """Builds and keeps the indexes of lines. Only the event loop may use it; an index never changes, so any thread may read that."""

    def __init__(self, thread: IndexThread, embedder: LazyBuiltinEmbedder, cache_bytes_max: int) -> None:
        self._thread = thread
        self._embedder = embedder
        self._indexes: LRU[tuple[int, LineKind], Mapping[int, SessionIndex]] = LRU(cache_bytes_max // CACHE_SHARE)
        """By session key and kind: the indexes of the latest search, by the hash of their lines."""
        self._drop_count = 0
        """An index that was being built while others were dropped may have what was deleted, so it is not kept."""

    def forget(self, session_keys: Iterable[int]) -> None:
        """Drop the indexes of these sessions."""
        self._drop_count += 1
        for session_key in session_keys:
            for kind in get_args(LineKind):
                self._indexes.drop((session_key, kind))

    def clear(self) -> None:
        """Drop all indexes."""
        self._drop_count += 1
        self._indexes.clear()

    async def load_blocks(self, groups: Sequence[SessionLines]) -> list[LineBlock]:
        """Return the lines with their indexes; no group may be empty."""
        blocks: list[LineBlock] = []
        drop_count = self._drop_count
        for session, lines, rows, _ in groups:
            if rows is not None:
                blocks.append(LineBlock(session, lines, rows))
                continue
            key = (session.session_key, lines[0].kind)
            cached = self._indexes.get(key) or {}
            indexes: dict[int, SessionIndex] = {}
            for start in range(0, len(lines), BLOCK_LINES):
                block = lines[start : start + BLOCK_LINES]
                content = hash(tuple((line.line_id, line.text, line.when_ms) for line in block))
                indexes[content] = cached[content] if content in cached else await self._build(session, block)
                blocks.append(LineBlock(session, block, indexes[content]))
            if indexes.keys() != cached.keys() and drop_count == self._drop_count:
                self._indexes.put(key, indexes, sum(each.size_bytes for each in indexes.values()), owner=session.tenant)
        return blocks

    async def _build(self, session: SessionRow, lines: Sequence[Line]) -> SessionIndex:
        return await self._thread.run([], _build_index, session.session_key, lines, await self._embedder.load())


def _build_index(session_key: int, lines: Sequence[Line], embedder: LocalEmbedder) -> SessionIndex:
    index = SessionIndex.empty()
    messages = [view_as_message(line, session_key, ordinal) for ordinal, line in enumerate(lines)]
    index.fold(RecallDelta(messages, embed_rows({row.ordinal: [row.text] for row in messages}, embedder)))
    return seal_line_index(index, lines, session_key)
