"""A view of a log from which everything deleted is erased; the log itself is not changed.

Between a deletion and its erasure, which a stopped node may have left undone, the log still holds the text, and a fold up
to an index before the deletion would bring it back. Only a fold can tell which entries contain it (an id may have named
several texts, and a text may have had several ids). So the sessions with deletions are folded to the end of the log, and the
eraser writes to an overlay in memory.
"""

from collections.abc import AsyncIterator, Callable, Collection, Iterable, Mapping, Sequence

import msgspec

from engram.events import DELETION_EVENTS, TENANT_DEFAULT, Event, UserForgotten
from engram.projections.entries import LogEntry, ReadableLog, has_events, read_in_batches
from engram.projections.eraser import Eraser
from engram.projections.primary.store import PrimaryStore


def filter_deletions(events: Iterable[Event]) -> list[Event]:
    """Return those of `events` that delete something."""
    return [event for event in events if isinstance(event, DELETION_EVENTS)]


class RedactedEntry(msgspec.Struct, frozen=True):
    """An entry of which parts were erased."""

    index: int
    term: int
    kind: int
    data: bytes


class RedactedLog:
    """A log with an overlay in memory, which takes the erasures: nothing is written to the log."""

    def __init__(self, log: ReadableLog) -> None:
        self._log = log
        self._payloads: dict[int, bytes] = {}

    async def read(self, after: int, limit: int) -> Sequence[LogEntry]:
        """Return the first entries after the index `after`, `limit` of them at most."""
        return [self._apply_overlay(entry) for entry in await self._log.read(after, limit)]

    def entries(self, after: int) -> AsyncIterator[Sequence[LogEntry]]:
        """Yield the entries after the index `after`, and do not wait for more."""
        return read_in_batches(self.read, after)

    async def rewrite(self, payloads: Mapping[int, bytes]) -> None:
        """Replace payloads in the overlay, by log index."""
        self._payloads |= payloads

    def _apply_overlay(self, entry: LogEntry) -> LogEntry:
        data = self._payloads.get(entry.index)
        return entry if data is None else RedactedEntry(entry.index, entry.term, entry.kind, data)


class LogRedactor:
    """Collects the ids of sessions with deletions, and erases what was deleted from them."""

    def __init__(self) -> None:
        self._sessions: set[tuple[str, str]] = set()
        self._affects_all_sessions = False
        """Whether a user was forgotten: only the fold knows which sessions that deleted."""

    def collect_deletions(self, events: Collection[Event]) -> None:
        """Note the sessions that `events` delete something from. Pass all events after the log index to look back to."""
        self._affects_all_sessions |= any(isinstance(event, UserForgotten) for event in events)
        self._sessions.update(
            (event.tenant, event.session_id) for event in events if isinstance(event, DELETION_EVENTS)
        )

    def __bool__(self) -> bool:
        return bool(self._sessions)

    async def erase(self, log: RedactedLog, store: PrimaryStore, advance: Callable[[int], None]) -> None:
        """Fold the noted sessions into the empty `store`, and erase from `log` what was deleted from them.

        Raises:
            CorruptionError: An entry cannot be decoded.
        """
        async for batch in log.entries(0):
            await store.apply([self._blank_if_unaffected(entry) for entry in batch])
            advance(len(batch))
        eraser = Eraser.offline(log, store)
        while await eraser.erase_log_batch():
            pass

    def _blank_if_unaffected(self, entry: LogEntry) -> LogEntry:
        if self._affects_all_sessions or not has_events(entry) or _decode_session_name(entry.data) in self._sessions:
            return entry
        return RedactedEntry(entry.index, entry.term, entry.kind, b"")


class _EventSession(msgspec.Struct):
    """The fields of an event that name its session; the others are skipped."""

    session_id: str
    tenant: str = TENANT_DEFAULT


_event_sessions_decoder = msgspec.msgpack.Decoder(list[_EventSession])


def _decode_session_name(payload: bytes) -> tuple[str, str] | None:
    """Return the session of an entry; None if it cannot be decoded, which the fold reports."""
    try:
        first, *_ = _event_sessions_decoder.decode(payload)
    except (msgspec.MsgspecError, ValueError):
        return None
    return (first.tenant, first.session_id)
