"""Divides the recall cache among a node's processes, by where the latest searches ran.

Equal parts would leave most of it unused whenever one process does the work: the main process for a single client or
for documents, or one frontend for a client that opens a connection for each request.

Connections are not tied to users, so each frontend that serves a user loads that user's indexes. Passing requests on
to one frontend for each user would avoid these copies, but would add a hop, and limit a busy agent to one core.
"""

import asyncio
import logging
from collections.abc import Sequence
from typing import Final

from engram.recall.index.recall_cache import RecallCaches
from engram.util.allocator import trim_memory

REBALANCE_INTERVAL_S: Final = 0.5

RECENT_SEARCHES: Final = 200
"""Roughly so many of the latest searches count. Time does not: an idle node keeps its caches as they are."""

RESERVED_SHARE: Final = 1 / 8
"""This much is divided equally: for a process's first searches, and for the indexes that the main process saves."""

CHANGE_SHARE_MIN: Final = 1 / 32
"""A smaller change is chance, and would only drop indexes that are needed again."""

_log = logging.getLogger(__name__)


class CacheShares:
    """The size of each process's cache."""

    def __init__(self, process_count: int, *, total_bytes: int, process_bytes_max: int) -> None:
        self._total_bytes = total_bytes
        self.process_bytes_max = process_bytes_max
        self._search_counts: Sequence[int] = [0] * process_count
        self._weights = [0.0] * process_count
        self.sizes_bytes: Sequence[int] = [self._compute_size_bytes(1 / process_count)] * process_count

    def update(self, search_counts: Sequence[int]) -> bool:
        """Take each process's number of searches since the node started; return whether the sizes changed."""
        added = [now - before for now, before in zip(search_counts, self._search_counts, strict=True)]
        self._search_counts = search_counts
        if not any(added):
            return False
        decay = (1 - 1 / RECENT_SEARCHES) ** sum(added)
        self._weights = [
            decay * weight + (1 - decay) * count / sum(added)
            for weight, count in zip(self._weights, added, strict=True)
        ]
        sizes_bytes = [self._compute_size_bytes(weight / sum(self._weights)) for weight in self._weights]
        change_bytes = max(abs(new - old) for new, old in zip(sizes_bytes, self.sizes_bytes, strict=True))
        if change_bytes < CHANGE_SHARE_MIN * self._total_bytes:
            return False
        self.sizes_bytes = sizes_bytes
        return True

    def _compute_size_bytes(self, search_share: float) -> int:
        share = RESERVED_SHARE / len(self._weights) + (1 - RESERVED_SHARE) * search_share
        return min(int(share * self._total_bytes), self.process_bytes_max)


async def resize_caches(caches: RecallCaches, process: str, size_bytes: int) -> None:
    """Resize the caches of this process, and return the freed memory to the system, so that another can use it."""
    caches.resize(size_bytes)
    _log.debug("recall cache resized", extra={"of": process, "size_bytes": size_bytes})
    await asyncio.to_thread(trim_memory)
