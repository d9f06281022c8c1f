"""The recall indexes of lines. They are kept in memory only, and found by their content, so none is ever out of date."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from itertools import product
from typing import Final, NamedTuple, get_args

import numpy as np

from engram.inference.embedder import LocalEmbedder
from engram.projections.primary.rows import RecallDelta, SessionRow
from engram.recall.hits.line_rows import seal_line_index, view_as_message
from engram.recall.hits.search_types import Line, LineKind, SessionLines
from engram.recall.index.builtin_vectors import LazyBuiltinEmbedder, embed_rows
from engram.recall.index.index_thread import IndexThread
from engram.recall.index.recall_cache import RecallCache
from engram.recall.index.session import SessionIndex
from engram.recall.ranking.filters import MessageLabels
from engram.util.cache_sizes import CACHE_SIZES

BLOCK_LINES: Final = 256
"""Lines of one index. A new line then rebuilds only the last block, and other searches get their turn between two blocks."""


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


class LineIndexCache(RecallCache[tuple[int, LineKind], Mapping[int, SessionIndex]]):
    """By session key and kind: the indexes of the latest search, by the hash of their lines. Any thread may read an index."""

    def __init__(self, thread: IndexThread, embedder: LazyBuiltinEmbedder, cache_bytes_max: int) -> None:
        self._thread = thread
        self._embedder = embedder
        super().__init__(cache_bytes_max)

    async def load_blocks(self, groups: Sequence[SessionLines]) -> list[LineBlock]:
        """Return the lines with their indexes; no group may be empty."""
        blocks: list[LineBlock] = []
        builds = [self._begin_build((session.session_key, lines[0].kind)) for session, lines, _, _ in groups]
        for (session, lines, rows, _), build in zip(groups, builds, strict=True):
            if rows is not None:
                blocks.append(LineBlock(session, lines, rows))
                continue
            key = (session.session_key, lines[0].kind)
            cached = self.get(key) or {}
            indexes: dict[int, SessionIndex] = {}
            for start in range(0, len(lines), BLOCK_LINES):
                block = lines[start : start + BLOCK_LINES]
                content = hash(tuple((line.line_id, line.text, line.when_ms) for line in block))
                indexes[content] = cached[content] if content in cached else await self._build(session, block)
                blocks.append(LineBlock(session, block, indexes[content]))
            if indexes.keys() != cached.keys():
                self._keep(key, build, indexes, sum(each.size_bytes for each in indexes.values()), session.tenant)
        return blocks

    def _compute_size_limit(self, cache_bytes_max: int) -> int:
        return CACHE_SIZES["lines"].compute_bytes(cache_bytes_max)

    def _find_keys(self, session_keys: Collection[int]) -> Iterable[tuple[int, LineKind]]:
        return product(session_keys, get_args(LineKind))

    async def _build(self, session: SessionRow, lines: Sequence[Line]) -> SessionIndex:
        return await self._thread.run([], _build_index, session.session_key, lines, await self._embedder.load())


def _build_index(session_key: int, lines: Sequence[Line], embedder: LocalEmbedder) -> SessionIndex:
    index = SessionIndex.empty()
    messages = [view_as_message(line, session_key, ordinal) for ordinal, line in enumerate(lines)]
    index.fold(RecallDelta(messages, embed_rows({row.ordinal: [row.text] for row in messages}, embedder)))
    return seal_line_index(index, lines, session_key)
