"""The events of one tenant, read from the log, without erased ones. Those that the state machine refused are included only on request."""

import asyncio
from collections.abc import AsyncIterator, Mapping, Sequence
from typing import NamedTuple

from engram.api.auth.rights import Access
from engram.api.schemas.events import LoggedEvent, Place
from engram.api.services import Services
from engram.errors import NotReadyError
from engram.events import UserForgotten
from engram.projections.entries import LogEntry, decoded, has_events
from engram.projections.primary.rows import SessionRow
from engram.projections.state_machine.fold import Decoded
from engram.session_ids import is_home

BATCH_ENTRIES = 128
"""Entries read at a time: one call of a thread for some 250 events, short enough not to delay other requests."""

FIRST_ENTRIES = 1
"""Entries that a page reads at first; then twice as many each time. One can have more events than a page holds."""

GAP_ENTRIES_MAX = 8
"""Gaps up to this size are read along: cheaper than another read."""

ERASURES_MAX = 256


class EventFilter(NamedTuple):
    """Which events, and how much of them."""

    session_id: str | None
    with_refused: bool
    with_vectors: bool
    types: frozenset[str] | None = None
    """Names of events; None: all."""


class EventsBatch(NamedTuple):
    """The matching events of some entries, and the index of the last entry read."""

    reached: int
    events: Sequence[LoggedEvent]
    entries: int = 0
    """How many were read for it."""


class Events:
    """Reads the events of one tenant, in log order."""

    def __init__(self, services: Services, access: Access) -> None:
        self._services = services
        self._access = access

    async def wait_clean(self) -> None:
        """Return when everything deleted so far is erased from the log.

        Raises:
            NotReadyError: It was not, in time.
        """
        services = self._services
        erasures = await services.reads.erasures(limit=ERASURES_MAX, log_is_clean=False)
        try:
            async with asyncio.timeout(services.wait_s):
                for erasure in erasures:
                    await services.erased.wait_erased(erasure.log_index)
        except TimeoutError:
            raise NotReadyError(
                f"what was deleted up to index {erasures[-1].log_index} was not erased from the log within {services.wait_s:g} s; "
                "until it is, the log cannot be read"
            ) from None

    async def read(self, wanted: EventFilter, after: int, up_to: int, entries_max: int = BATCH_ENTRIES) -> EventsBatch:
        """Return the matching events of some entries after the index `after`, up to `up_to`, which is applied."""
        entries = await self._services.log.read(after, min(entries_max, up_to - after))
        held = [entry for entry in entries if entry.index <= up_to]
        return EventsBatch(held[-1].index if held else up_to, await self._happened(wanted, held))

    async def of_session(
        self, session: SessionRow, after: int, wanted: EventFilter, *, descending: bool = False
    ) -> AsyncIterator[EventsBatch]:
        """Yield the events of a session after the index `after`, or, the latest first, those before it."""
        reads = self._services.reads
        look = reads.named if wanted.with_refused else reads.timeline
        limit = FIRST_ENTRIES
        while indexes := await look(session.session_key, after=after, limit=limit, descending=descending):
            runs = _runs(sorted(indexes))
            for run in reversed(runs) if descending else runs:
                batches = self._of_run(run, wanted)
                if descending:
                    events = [each async for batch in batches for each in batch.events]
                    yield EventsBatch(run[0], events[::-1], len(run))
                    continue
                async for batch in batches:
                    yield batch
            after, limit = indexes[-1], min(2 * limit, BATCH_ENTRIES)

    async def _of_run(self, run: Sequence[int], wanted: EventFilter) -> AsyncIterator[EventsBatch]:
        """Yield the events of entries that are near each other, given by their ascending indexes."""
        reached, inside = run[0] - 1, frozenset(run)
        while reached < run[-1]:
            entries = await self._services.log.read(reached, run[-1] - reached)
            held = [entry for entry in entries if entry.index in inside]
            reached = entries[-1].index if entries else run[-1]
            yield EventsBatch(reached, await self._happened(wanted, held), len(held))

    async def _happened(self, wanted: EventFilter, entries: Sequence[LogEntry]) -> list[LoggedEvent]:
        named = None if wanted.session_id is None else wanted.session_id.encode()
        read = [decoded(entry) for entry in entries if has_events(entry) and (named is None or named in entry.data)]
        read = [entry for entry in read if self._is_wanted(entry, wanted)]
        if self._access.is_limited:
            read = await self._seen(read)
        if not read:
            return []
        users = await self._users(read)
        return [
            LoggedEvent(Place(entry.log_index, position, len(entry.events)), event, counts, users.get(event.session_id))
            for entry, verdicts in zip(read, await self._services.reads.effective(read), strict=True)
            for position, (event, counts) in enumerate(zip(entry.events, verdicts, strict=True))
            if (counts or wanted.with_refused) and (wanted.types is None or type(event).__name__ in wanted.types)
        ]

    async def _users(self, entries: Sequence[Decoded]) -> Mapping[str, str | None]:
        """Return the users of the homes that entries are about, by session id."""
        homes = {entry.events[0].session_id for entry in entries if is_home(entry.events[0].session_id)}
        rows = [await self._services.reads.session(home, self._access.tenant) for home in sorted(homes)]
        return {row.session_id: row.user_id for row in rows if row is not None}

    async def _seen(self, entries: Sequence[Decoded]) -> list[Decoded]:
        """Return the entries about sessions that the key may see; not those of deleted sessions, whose owner is no longer known."""
        reads, tenant = self._services.reads, self._access.tenant
        names = {entry.events[0].session_id for entry in entries}
        sessions = [await reads.session(name, tenant) for name in sorted(names)]
        seen = {
            row.session_id
            for row in sessions
            if row is not None and self._access.sees(row.session_id, row.user_id, row.agent_id)
        }
        return [entry for entry in entries if entry.events[0].session_id in seen]

    def _is_wanted(self, entry: Decoded, wanted: EventFilter) -> bool:
        first = entry.events[0]
        if wanted.types is not None and not any(type(event).__name__ in wanted.types for event in entry.events):
            return False
        # Keys and tenants have routes of their own.
        is_memory = bool(first.session_id) or isinstance(first, UserForgotten)
        return is_memory and first.tenant == self._access.tenant and wanted.session_id in {None, first.session_id}


def _runs(indexes: Sequence[int]) -> list[list[int]]:
    """Split ascending indexes at gaps wider than GAP_ENTRIES_MAX."""
    runs: list[list[int]] = []
    for index in indexes:
        if runs and index - runs[-1][-1] <= GAP_ENTRIES_MAX:
            runs[-1].append(index)
        else:
            runs.append([index])
    return runs
