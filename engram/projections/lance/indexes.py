"""The indexes of the table `memories`, and the searches that use them.

An index keeps the words and vectors of deleted rows in its files, and cannot be changed in place. So each index is made of segments, one
for each *part*: a few fragments. When a fragment is rewritten, the segments of its part are dropped, and built again later. Lance searches
fragments without a segment by reading them.
"""

from collections.abc import Mapping, Sequence
from typing import Any, Final, NamedTuple

import numpy as np
import numpy.typing as npt

from engram.projections.lance.lazy_import import import_lancedb
from engram.projections.lance.table import Fragment, LanceTable

PART_BYTES: Final = 9 * 1024 * 1024
"""Data of a part: some 8 000 short messages. Building its segments takes 0.25 s and writes 2.5 MB; a larger part makes forgetting dearer, a
smaller one searching."""

UNINDEXED_ROWS_MAX: Final = 250_000
"""Rows without a segment that a search reads, at 5 us each. If there are more, it uses the indexes alone."""

REFINE_FACTOR: Final = 3
"""The vector index has one bit for each dimension. So many times the rows that are asked for are compared exactly."""

QUERY_LENGTH: Final = 32.0
"""The index measures Euclidean distance, which is what other tools get by default. From a long query that orders rows as the cosine does.
From one of length 1, the zero vector of a text without words would be nearer than most matches."""

COUNTED_WORDS_MAX: Final = 16
COUNTED_ROWS_MAX: Final = 2_000_000
"""Words of one search, the longest first, and their number times the rows of the table: counting takes 20 ms a word in 120 000 rows."""

WORD_COUNT_MAX: Final = 5_000

TEXT_INDEX: Final = "engram_text"
VECTOR_INDEX: Final = "engram_vector"
VECTOR_DIMENSION_STEP: Final = 8
"""Lance quantizes only vectors whose dimension is a multiple of this; others stay without an index."""

_INDEXES: Final[Mapping[str, Mapping[str, object]]] = {
    TEXT_INDEX: {"column": "text", "index_type": "INVERTED", "with_position": False},
    "engram_tenant": {"column": "tenant", "index_type": "BITMAP"},
    "engram_agent": {"column": "agent_id", "index_type": "BITMAP"},
    VECTOR_INDEX: {"column": "vector", "index_type": "IVF_RQ", "metric": "l2", "num_partitions": 1, "num_bits": 1},
}

INDEX_NAMES: Final = tuple(_INDEXES)

_HIT_COLUMNS: Final = ("session_id", "message_id", "chunk", "log_index")


class LanceHit(NamedTuple):
    """A chunk that a search found."""

    session_id: str
    message_id: str
    chunk: int
    log_index: int
    similarity: float
    """By vector: the cosine, -1 to 1. By words: BM25."""


class IndexBacklog(NamedTuple):
    """What the indexes lack."""

    parts: Sequence[Sequence[Fragment]] = ()
    """Those that wait for their segments. Rows that do not fill a part yet are in none."""
    unindexed_rows: int = 0
    has_segments: bool = False

    @property
    def waiting_rows(self) -> int:
        """The rows of `parts`."""
        return sum(fragment.rows for part in self.parts for fragment in part)

    @property
    def is_too_large_to_read(self) -> bool:
        """Whether searches leave out the rows without a segment."""
        return self.unindexed_rows > UNINDEXED_ROWS_MAX


def find_backlog(table: LanceTable) -> IndexBacklog:
    """Return what the indexes of a table lack. Reads no file."""
    unindexed = table.list_unindexed_fragments()
    parts: list[list[Fragment]] = [[]]
    for fragment in unindexed:
        if not (fragment.is_small or fragment.needs_rewriting):
            parts[-1].append(fragment)
            if sum(each.size_bytes for each in parts[-1]) >= PART_BYTES:
                parts.append([])
    has_segments = len(unindexed) < len(table.dataset.fragment_ids())
    return IndexBacklog(parts[:-1], sum(fragment.rows for fragment in unindexed), has_segments)


def index_part(table: LanceTable, part: Sequence[Fragment]) -> None:
    """Build a segment of each index for some fragments, and commit them together."""
    fragment_ids = [fragment.fragment_id for fragment in part]
    can_quantize = table.schema.field("vector").type.list_size % VECTOR_DIMENSION_STEP == 0
    segments = [
        table.dataset.create_index_uncommitted(name=name, fragment_ids=fragment_ids, replace=True, **options)
        for name, options in _INDEXES.items()
        if name != VECTOR_INDEX or can_quantize
    ]
    [text_segment] = [segment for segment in segments if segment.name == TEXT_INDEX]
    table.dataset.merge_index_metadata(text_segment.uuid, "INVERTED")  # until then its files are only staged
    table.add_segments(segments)


def search_vectors(
    table: LanceTable, vector: npt.NDArray[np.float32], where: str, k: int, *, indexed_only: bool
) -> list[LanceHit]:
    """Return the `k` rows nearest to `vector` that match a filter, best first; none for the zero vector."""
    if not vector.any():
        return []
    query = vector * (QUERY_LENGTH / np.linalg.norm(vector))
    search = table.open_for_search().search(query, "vector").distance_type("l2").refine_factor(REFINE_FACTOR)
    rows = _run_search(search, "_distance", where, k, indexed_only=indexed_only)
    return [LanceHit(*row[:4], (1 + QUERY_LENGTH**2 - row[4]) / (2 * QUERY_LENGTH)) for row in rows]  # type: ignore[call-arg]


def search_words(table: LanceTable, text: str, where: str, k: int, *, indexed_only: bool) -> list[LanceHit]:
    """Return the `k` rows that match a filter and the words of `text` best, best first."""
    if not text.strip():
        return []
    search = table.open_for_search().search(import_lancedb().query.MatchQuery(text, "text"))
    return [LanceHit(*row) for row in _run_search(search, "_score", where, k, indexed_only=indexed_only)]


def count_words(table: LanceTable, words: Sequence[str], where: str, backlog: IndexBacklog) -> dict[str, float]:
    """Return how many rows that match a filter have a word, going by the indexed ones. Very common words get no count."""
    row_count, counts = sum(fragment.rows for fragment in table.list_fragments()), {}
    for word in sorted(words, key=len, reverse=True)[: min(COUNTED_WORDS_MAX, COUNTED_ROWS_MAX // row_count)]:
        search = table.open_for_search().search(import_lancedb().query.MatchQuery(word, "text")).fast_search()
        count = len(search.where(where, prefilter=True).select(["_score"]).limit(WORD_COUNT_MAX).to_arrow())
        if 0 < count < WORD_COUNT_MAX:  # the index has no stop words
            counts[word] = count * row_count / (row_count - backlog.unindexed_rows)
    return counts


def _run_search(search: Any, score_column: str, where: str, k: int, *, indexed_only: bool) -> list[tuple[Any, ...]]:
    columns = [*_HIT_COLUMNS, score_column]
    search = search.where(where, prefilter=True).select(columns).limit(k)
    rows = (search.fast_search() if indexed_only else search).to_arrow()
    return list(zip(*(rows[name].to_pylist() for name in columns), strict=True))
