"""Cache of the labels of messages (role, name, metadata), which are read once for the filters that need them.

Labels never change, so what was read stays valid until the message is deleted. The cache is bounded in bytes, and drops the least
recently used session first. Only the event loop may use it.
"""

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple, get_args

import numpy as np

from engram.events import MetadataValue, Role
from engram.projections.primary.reads import PrimaryReads
from engram.projections.primary.rows import LabelRow, SessionRow
from engram.recall.index.recall_cache import SessionCache
from engram.recall.ranking.filters import MessageLabels
from engram.util.cache_sizes import CACHE_SIZES

PAGE_ROWS: Final = 4096
"""Messages that are read at once: some 20 ms in which other reads wait."""

SESSION_BYTES: Final = 768
ROW_BYTES: Final = 48
KEY_BYTES: Final = 110
"""Roughly what a session, a message and each of its keys take."""

EMPTY_LABELS: Final = MessageLabels(np.empty(0, np.uint32), (), (), ())

# Shared by all rows: a string and an empty dictionary for each would take three times ROW_BYTES.
_ROLES: Final[Mapping[Role, Role]] = {role: role for role in get_args(Role)}
_NO_METADATA: Final[Mapping[str, MetadataValue]] = {}


class _CachedLabels(NamedTuple):
    labels: MessageLabels
    next_ordinal: int
    deletions: int
    size_bytes: int


class LabelCache(SessionCache[_CachedLabels]):
    """Labels by session key."""

    def __init__(self, reads: PrimaryReads, *, bytes_max: int = CACHE_SIZES["labels"].bytes_max) -> None:
        self._reads = reads
        self._bytes_max = bytes_max
        super().__init__(bytes_max)

    async def get_labels(self, session: SessionRow) -> MessageLabels:
        """Return the labels of all messages that the session row covers, and possibly of later ones."""
        cached = self.get(session.session_key)
        if cached is None or cached.deletions < session.deletions:
            cached = _CachedLabels(EMPTY_LABELS, 0, session.deletions, SESSION_BYTES)
        if cached.next_ordinal < session.next_ordinal:
            build = self._begin_build(session.session_key)
            cached = await self._read_new_labels(cached, session)
            self._keep(session.session_key, build, cached, cached.size_bytes)
        return cached.labels

    def _compute_size_limit(self, cache_bytes_max: int) -> int:  # noqa: ARG002 - it is the same in each process
        return self._bytes_max

    async def _read_new_labels(self, cached: _CachedLabels, session: SessionRow) -> _CachedLabels:
        added: list[LabelRow] = []
        first = cached.next_ordinal
        while first < session.next_ordinal:
            page = await self._reads.message_labels(session.session_key, first=first, limit=PAGE_ROWS)
            added += page
            if len(page) < PAGE_ROWS:
                break
            first = page[-1].ordinal + 1
        next_ordinal = added[-1].ordinal + 1 if added else 0
        return _CachedLabels(
            _append_labels(cached.labels, added),
            max(session.next_ordinal, next_ordinal),
            cached.deletions,
            cached.size_bytes + sum(map(_size_bytes, added)),
        )


def _append_labels(labels: MessageLabels, added: Sequence[LabelRow]) -> MessageLabels:
    """Return new labels: a search may still be looking at the old ones, in its own thread."""
    metadata: Sequence[Mapping[str, MetadataValue]] = [row.metadata or _NO_METADATA for row in added]
    return MessageLabels(
        np.concatenate([labels.ordinals, np.array([row.ordinal for row in added], np.uint32)]),
        [*labels.roles, *(_ROLES[row.role] for row in added)],
        [*labels.names, *(row.name for row in added)],
        [*labels.metadata, *metadata],
    )


def _size_bytes(row: LabelRow) -> int:
    values = [each for value in row.metadata.values() for each in (value if isinstance(value, tuple) else (value,))]
    return ROW_BYTES + KEY_BYTES * len(values) + sum(len(value) for value in values if isinstance(value, str))
