"""The events of one tenant, read from the log, without erased ones. Those that the state machine refused are included only on request."""

import asyncio
from collections.abc import AsyncIterator, Mapping, Sequence
from functools import partial
from typing import NamedTuple

from engram.api.auth.rights import Access
from engram.api.schemas.events import EventPosition, LoggedEvent
from engram.api.services import NodeServices
from engram.errors import NotReadyError
from engram.events import OwnerChanged, RecallVectorsAdded, UserForgotten
from engram.projections.entries import LogEntry, decode_entry, has_events
from engram.projections.primary.queries import session_by_key
from engram.projections.primary.rows import SessionRow
from engram.projections.state_machine.fold import DecodedEntry
from engram.session_ids import is_named_after_owner

BATCH_ENTRIES = 128
"""Entries read at a time: one call of a thread for some 250 events, short enough not to delay other requests."""

FIRST_BATCH_ENTRIES = 1
"""Entries that a page reads at first; then twice as many each time. One can have more events than a page holds."""

GAP_ENTRIES_MAX = 8
"""Gaps up to this size are read along: cheaper than another read."""


class EventFilter(NamedTuple):
    """Which events, and how much of them."""

    session_id: str | None
    with_refused: bool
    with_vectors: bool
    types: frozenset[str] | None = None
    """Names of events; None: all."""


class EventsBatch(NamedTuple):
    """The matching events of some entries, and the index of the last entry read."""

    last_index: int
    events: Sequence[LoggedEvent]
    entry_count: int = 0
    """How many were read for it."""


class TenantEvents:
    """Reads the events of one tenant, in log order."""

    def __init__(self, services: NodeServices, access: Access) -> None:
        self._services = services
        self._access = access

    async def wait_for_erasures(self) -> None:
        """Return when everything deleted so far is erased from the log.

        Raises:
            NotReadyError: It was not, in time.
        """
        services = self._services
        log_index = services.reads.applied_index
        if await services.reads.is_log_clean(log_index):
            return
        try:
            async with asyncio.timeout(services.wait_s):
                await services.erased.wait_erased(log_index)
        except TimeoutError:
            raise NotReadyError(
                f"what was deleted up to index {log_index} was not erased from the log within {services.wait_s:g} s; "
                "until it is, the log cannot be read"
            ) from None

    async def read(
        self, event_filter: EventFilter, after: int, up_to: int, entries_max: int = BATCH_ENTRIES
    ) -> EventsBatch:
        """Return the matching events of some entries after the index `after`, up to `up_to`, which is applied."""
        entries = await self._services.log.read(after, min(entries_max, up_to - after))
        selected = [entry for entry in entries if entry.index <= up_to]
        return EventsBatch(selected[-1].index if selected else up_to, await self._decode_events(event_filter, selected))

    async def read_session(
        self, session: SessionRow, after: int, event_filter: EventFilter, *, descending: bool = False
    ) -> AsyncIterator[EventsBatch]:
        """Yield the events of a session after the index `after`, or, the latest first, those before it."""
        reads = self._services.reads
        find_indexes = reads.session_entry_indexes if event_filter.with_refused else reads.timeline
        limit = FIRST_BATCH_ENTRIES
        while indexes := await find_indexes(session.session_key, after=after, limit=limit, descending=descending):
            runs = _split_into_runs(sorted(indexes))
            for run in reversed(runs) if descending else runs:
                batches = self._read_run(run, event_filter)
                if descending:
                    events = [event async for batch in batches for event in batch.events]
                    yield EventsBatch(run[0], events[::-1], len(run))
                    continue
                async for batch in batches:
                    yield batch
            after, limit = indexes[-1], min(2 * limit, BATCH_ENTRIES)

    async def _read_run(self, run: Sequence[int], event_filter: EventFilter) -> AsyncIterator[EventsBatch]:
        """Yield the events of entries that are near each other, given by their ascending indexes."""
        reached, run_indexes = run[0] - 1, frozenset(run)
        while reached < run[-1]:
            entries = await self._services.log.read(reached, run[-1] - reached)
            selected = [entry for entry in entries if entry.index in run_indexes]
            reached = entries[-1].index if entries else run[-1]
            yield EventsBatch(reached, await self._decode_events(event_filter, selected), len(selected))

    async def _decode_events(self, event_filter: EventFilter, entries: Sequence[LogEntry]) -> list[LoggedEvent]:
        session_id_bytes = None if event_filter.session_id is None else event_filter.session_id.encode()
        matching = [
            decode_entry(entry)
            for entry in entries
            if has_events(entry) and (session_id_bytes is None or session_id_bytes in entry.data)
        ]
        matching = [entry for entry in matching if self._matches_filter(entry, event_filter)]
        if self._access.is_limited:
            matching = await self._filter_visible(matching)
        if not matching:
            return []
        sessions = await self._read_unnamed_sessions(matching)
        return [
            LoggedEvent(
                EventPosition(entry.log_index, position, len(entry.events)),
                event,
                is_effective,
                sessions.get(entry.log_index),
            )
            for entry, verdicts in zip(
                matching, await self._services.reads.effective_event_flags(matching), strict=True
            )
            for position, (event, is_effective) in enumerate(zip(entry.events, verdicts, strict=True))
            if (is_effective or event_filter.with_refused)
            and (event_filter.types is None or type(event).__name__ in event_filter.types)
        ]

    async def _read_unnamed_sessions(self, entries: Sequence[DecodedEntry]) -> Mapping[int, SessionRow | None]:
        """Return, by log index, the sessions that entries name only by a hash or a key."""
        reads = self._services.reads
        named_ids = {
            entry.events[0].session_id for entry in entries if is_named_after_owner(entry.events[0].session_id)
        }
        named = {session_id: await reads.session(session_id, self._access.tenant) for session_id in sorted(named_ids)}
        sessions: dict[int, SessionRow | None] = {}
        for log_index, [first, *_] in entries:
            if first.session_id in named:
                sessions[log_index] = named[first.session_id]
            elif isinstance(first, OwnerChanged) and first.session_key:
                sessions[log_index] = await reads.run_query(
                    partial(session_by_key, session_key=first.session_key), is_small=True
                )
        return sessions

    async def _filter_visible(self, entries: Sequence[DecodedEntry]) -> list[DecodedEntry]:
        """Return the entries about sessions that the key may see; not those of deleted sessions, whose owner is no longer known."""
        reads, tenant = self._services.reads, self._access.tenant
        names = {entry.events[0].session_id for entry in entries}
        sessions = [await reads.session(name, tenant) for name in sorted(names)]
        visible_ids = {
            row.session_id
            for row in sessions
            if row is not None and self._access.can_see_session(row.session_id, row.user_id, row.agent_id)
        }
        return [entry for entry in entries if entry.events[0].session_id in visible_ids]

    def _matches_filter(self, entry: DecodedEntry, event_filter: EventFilter) -> bool:
        first = entry.events[0]
        if event_filter.types is not None and not any(
            type(event).__name__ in event_filter.types for event in entry.events
        ):
            return False
        if isinstance(first, RecallVectorsAdded):  # it changes no memory, and the API has no such type
            return False
        # Keys and tenants have routes of their own.
        is_memory = bool(first.session_id) or isinstance(first, UserForgotten | OwnerChanged)
        return is_memory and first.tenant == self._access.tenant and event_filter.session_id in {None, first.session_id}


def _split_into_runs(indexes: Sequence[int]) -> list[list[int]]:
    """Split ascending indexes at gaps wider than GAP_ENTRIES_MAX."""
    runs: list[list[int]] = []
    for index in indexes:
        if runs and index - runs[-1][-1] <= GAP_ENTRIES_MAX:
            runs[-1].append(index)
        else:
            runs.append([index])
    return runs
