"""The size of every cache of a node. Each cache takes its limit from here, and `node/memory_plan.py` adds them up.

Sizes follow ENGRAM_RECALL_CACHE_MB, which is that of the indexes, or what a memory limit leaves of it. Caches that last only
for one request, one file or one job are not here: the plan counts them with their process.
"""

import sys
from enum import Enum, auto
from typing import Final, NamedTuple

_MIB: Final = 1024 * 1024


class Holder(Enum):
    """The processes that have a cache."""

    SEARCHERS = auto()
    """The main process and the frontends, which divide it by where the searches run."""
    EACH = auto()
    """The same processes, each with one of the full size."""
    MAIN = auto()
    EMBEDDER = auto()
    """The main process, if it runs a pretrained embedder."""
    FEEDS = auto()


class CacheSize(NamedTuple):
    """The limit of a cache: a share of that of the indexes, within bounds."""

    holder: Holder
    share: float = 0
    bytes_min: int = 0
    bytes_max: int = sys.maxsize

    def compute_bytes(self, index_bytes: int) -> int:
        """Return the limit in a process that has `index_bytes` for the indexes of sessions."""
        return min(max(int(self.share * index_bytes), self.bytes_min), self.bytes_max)

    def lower_minimum(self, index_bytes_max: int) -> CacheSize:
        """Return the limit for a process that never has more for its indexes: on a small node, up to half the minimum goes."""
        return self._replace(bytes_min=min(self.bytes_min, max(index_bytes_max, self.bytes_min // 2)))


def _fixed(holder: Holder, size_mib: int) -> CacheSize:
    return CacheSize(holder, bytes_min=size_mib * _MIB, bytes_max=size_mib * _MIB)


CACHE_SIZES: Final = {
    "indexes": CacheSize(Holder.SEARCHERS, 1),
    "model_vectors": CacheSize(Holder.SEARCHERS, 1 / 2),
    "documents": CacheSize(Holder.SEARCHERS, 1 / 4),
    "lines": CacheSize(Holder.SEARCHERS, 1 / 8),
    "keys": CacheSize(Holder.SEARCHERS, 1 / 8),
    "rankings": CacheSize(Holder.SEARCHERS, 1 / 8),  # some 12 KB each
    "texts": CacheSize(Holder.SEARCHERS, 1 / 8),
    # Room for the largest indexes of a user and an agent. With half, each context could push out the one to build the other.
    "files": CacheSize(Holder.SEARCHERS, 1, bytes_min=128 * _MIB),
    "reads": CacheSize(Holder.EACH, 3 / 4, bytes_max=96 * _MIB),
    # About 60 000 messages with two keys each. Reading them again takes some 5 us a message.
    "labels": CacheSize(Holder.EACH, 1 / 8, bytes_max=16 * _MIB),
    "floats": _fixed(Holder.EACH, 8),
    # What does not fit into this queue is saved later, by `IndexPersister`.
    "unsaved_indexes": _fixed(Holder.MAIN, 16),
    "question_tokens": _fixed(Holder.MAIN, 12),  # about 400 questions
    "lance_indexes": _fixed(Holder.FEEDS, 64),  # only searches fill it
    "lance_metadata": _fixed(Holder.FEEDS, 16),
    # The others have their limits in their own modules, in pages or entries.
    "reader_pages": _fixed(Holder.EACH, 16),
    "words": _fixed(Holder.EACH, 28),  # their tokens, stems, meanings and classes; also dates and parsed sentences
    "credentials": _fixed(Holder.EACH, 4),
    "writer_pages": _fixed(Holder.MAIN, 16),
    "log_pages": _fixed(Holder.MAIN, 16),
    "log_tail": _fixed(Holder.MAIN, 8),
    "question_vectors": _fixed(Holder.MAIN, 5),  # of the recall model and of a remote embedder
    "query_tokens": _fixed(Holder.EMBEDDER, 25),
    "feeds_pages": _fixed(Holder.FEEDS, 20),
}


def sum_cache_bytes(holder: Holder, index_bytes: int) -> int:
    """Return the limits of all caches of a holder, in one process that has `index_bytes` for the indexes of sessions."""
    return sum(size.compute_bytes(index_bytes) for size in CACHE_SIZES.values() if size.holder is holder)


def sum_divided_bytes(process_count: int, *, index_bytes: int, total_index_bytes: int) -> int:
    """Return the most that the caches of `Holder.SEARCHERS` hold in all processes, of which none has over `index_bytes`."""
    sizes = [size.lower_minimum(index_bytes) for size in CACHE_SIZES.values() if size.holder is Holder.SEARCHERS]
    return sum(
        min(
            int(size.share * total_index_bytes) + process_count * size.bytes_min,
            process_count * size.compute_bytes(index_bytes),
        )
        for size in sizes
    )
