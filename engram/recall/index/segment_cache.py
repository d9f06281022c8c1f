"""Loads the indexes of a scope, with its short sessions merged into segments.

Segments exist only in memory, and are built from the saved indexes of their sessions. So a deletion just drops the
segment with its session. A session that differs from its copy in a segment is searched by its own index.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence
from itertools import groupby, pairwise
from operator import attrgetter
from typing import Final, NamedTuple
from weakref import WeakKeyDictionary

from engram.projections.primary.rows import SessionRow
from engram.recall.index.cache import CachedIndex, IndexCache, IndexCursors
from engram.recall.index.recall_cache import RecallCache
from engram.recall.index.segment import Segment, SegmentSlice
from engram.recall.index.session import SessionIndex

SESSIONS_MIN: Final = 8
"""Fewer sessions are searched one by one."""

SESSIONS_MEAN: Final = 128
SESSIONS_MAX: Final = 256
"""Sessions of a segment: building it again takes some hundredths of a second."""

SESSION_MESSAGES_MAX: Final = 256
"""A longer session is worth a step of its own."""

REBUILD_STEPS: Final = 2
"""Putting a session into a segment takes as long as searching it so many times by its own index."""

SESSION_BYTES: Final = 300

SegmentKey = tuple[int, ...]
"""The keys of the first sessions. One would not do: the scopes of a user and of an agent can begin with the same."""

_get_version: Final = attrgetter("session_key", *IndexCursors._fields)


class IndexedSessions(NamedTuple):
    """One session with its index, or several with their slice of a segment."""

    sessions: Sequence[SessionRow]
    rows: SessionIndex | SegmentSlice


class _Span(NamedTuple):
    """Consecutive sessions of a scope, and where a segment has them."""

    sessions: Sequence[SessionRow]
    positions: range | None


class _CachedSegment:
    """The segment of some sessions; without any until it is built."""

    def __init__(self, sessions: Sequence[SessionRow]) -> None:
        self.session_keys = frozenset(session.session_key for session in sessions)
        self.extra_steps = 0
        """How many steps searches have taken because it is out of date."""
        self._segment: Segment | None = None
        self._positions: dict[tuple[int, ...], int] = {}
        self._slices: dict[range, SegmentSlice] = {}
        """Those of the last search, with what they have computed."""

    @property
    def size_bytes(self) -> int:
        return SESSION_BYTES * len(self.session_keys) + (self._segment.size_bytes if self._segment else 0)

    def build(self, sessions: Sequence[SessionRow], indexes: Sequence[CachedIndex]) -> None:
        by_version = {
            (session.session_key, *each.cursors): each.index
            for session, each in zip(sessions, indexes, strict=True)
            if len(each.index)
        }
        self._positions = {version: position for position, version in enumerate(by_version)}
        self._segment = Segment(list(by_version.values())) if by_version else None

    def find_spans(self, sessions: Sequence[SessionRow], unmerged: Collection[int]) -> Iterator[_Span]:
        """Yield the longest spans that it has as they are, and each of the other sessions alone."""
        positions = [None if each[0] in unmerged else self._positions.get(each) for each in map(_get_version, sessions)]
        shifts = [None if position is None else position - place for place, position in enumerate(positions)]
        start = 0
        for shift, group in groupby(shifts):
            end = start + len(list(group))
            if shift is None:
                yield from (_Span([session], None) for session in sessions[start:end])
            else:
                yield _Span(sessions[start:end], range(start + shift, end + shift))
            start = end

    def take_slices(self, spans: Sequence[_Span]) -> dict[range, SegmentSlice]:
        if self._segment is not None:
            self._slices = {
                positions: self._slices.get(positions) or SegmentSlice(self._segment, positions)
                for _, positions in spans
                if positions
            }
        return self._slices


class SegmentCache(RecallCache[SegmentKey, _CachedSegment]):
    """The segments of all scopes. They take the place of their sessions' indexes, and so share the room of these."""

    def __init__(self, indexes: IndexCache) -> None:
        super().__init__(0)
        self._share_room(indexes)
        self._indexes = indexes
        self._keys: WeakKeyDictionary[_CachedSegment, SegmentKey] = WeakKeyDictionary()
        """Also of those that are being built."""

    async def load(self, sessions: Sequence[SessionRow], unmerged: Collection[int] = ()) -> list[IndexedSessions]:
        """Return the indexes of sessions, in their order. Those with keys in `unmerged` get their own.

        A slice has exactly the messages of its session rows; a session's own index may have later ones.
        """
        if len(sessions) <= SESSIONS_MIN:
            return await self.load_separately(sessions)
        # The chat under way would be out of date at once, and each regenerated answer would drop its segment.
        unmerged = {*unmerged, max(sessions, key=attrgetter("updated_index")).session_key}
        unmerged.update([each.session_key for each in sessions if each.message_count > SESSION_MESSAGES_MAX])
        groups = _split_into_groups([session for session in sessions if session.message_count])
        # All are taken first: in a scope larger than the cache, each one that is built would evict the next.
        cached = [self.get(_build_key(group)) for group in groups]
        parts: list[IndexedSessions] = []
        for group, segment in zip(groups, cached, strict=True):
            parts += await self._load_group(group, segment, unmerged)
        return parts

    async def load_separately(self, sessions: Sequence[SessionRow]) -> list[IndexedSessions]:
        """Return each session with its own index."""
        return [IndexedSessions([each], (await self._indexes.get_current(each)).index) for each in sessions]

    async def _load_group(
        self, group: Sequence[SessionRow], segment: _CachedSegment | None, unmerged: Collection[int]
    ) -> list[IndexedSessions]:
        mergeable = [session for session in group if session.session_key not in unmerged]
        if len(mergeable) < SESSIONS_MIN:
            return await self.load_separately(group)
        spans = [] if segment is None else list(segment.find_spans(group, unmerged))
        # Each unmerged session takes a step, and splits a slice in two.
        extra_steps = len(spans) - 2 * (len(group) - len(mergeable)) - 1
        if segment is not None and extra_steps >= SESSIONS_MIN:
            segment.extra_steps += extra_steps
        if segment is None or segment.extra_steps >= REBUILD_STEPS * len(mergeable):
            segment = await self._build(_build_key(group), mergeable, segment)
            spans = list(segment.find_spans(group, unmerged))
        slices = segment.take_slices(spans)
        parts: list[IndexedSessions] = []
        for sessions, positions in spans:
            if positions:
                parts.append(IndexedSessions(sessions, slices[positions]))
            else:
                parts += await self.load_separately(sessions)
        return parts

    async def _build(
        self, key: SegmentKey, sessions: Sequence[SessionRow], outdated: _CachedSegment | None
    ) -> _CachedSegment:
        async with self._lock(key):
            if (segment := self.get(key)) is not None and segment is not outdated:
                return segment
            self._drop(key)  # or a deletion would wait for the lock
            build = self._begin_build(key)
            segment = _CachedSegment(sessions)
            self._keys[segment] = key
            await self._indexes.run([], segment.build, sessions, await self._indexes.load_uncached(sessions))
            for session in sessions:
                self._indexes.evict(session.session_key)
            self._keep(key, build, segment, segment.size_bytes, sessions[0].tenant)
            return segment

    def _find_keys(self, session_keys: Collection[int]) -> Iterable[SegmentKey]:
        return sorted({key for each, key in self._keys.items() if not each.session_keys.isdisjoint(session_keys)})


def _split_into_groups(sessions: Sequence[SessionRow]) -> list[Sequence[SessionRow]]:
    """Cut by a hash of the keys, not by position: then a new or deleted session changes only its own group."""
    threshold = 2**32 // SESSIONS_MEAN
    starts = [place for place, each in enumerate(sessions) if each.session_key**2 * 0x9E3779B1 % 2**32 < threshold]
    return [
        sessions[first : min(first + SESSIONS_MAX, end)]
        for start, end in pairwise([0, *starts, len(sessions)])
        for first in range(start, end, SESSIONS_MAX)
    ]


def _build_key(group: Sequence[SessionRow]) -> SegmentKey:
    return tuple(session.session_key for session in group[:SESSIONS_MIN])
