"""What happened last in one tenant's memory, of those sessions that the caller sees."""

from collections.abc import Mapping, Sequence
from functools import partial

from engram.api.access.rights import Access
from engram.api.services import Services
from engram.events import Reach
from engram.projections.primary import latest
from engram.projections.primary.latest import ActiveSession, Ends, OwnedFact


class Latest:
    """Answers questions about the present, the latest first."""

    def __init__(self, services: Services, access: Access) -> None:
        self._reads = services.reads
        self._access = access

    async def sessions(self, of: Reach, *, before: int | None, limit: int) -> Sequence[ActiveSession]:
        """Return sessions by their latest message; only those whose latest one is before a log index."""
        seen = of.within(self._access.reach)
        if seen is None:
            return ()
        asked = partial(latest.active_sessions, tenant=self._access.tenant, of=seen, before=before, limit=limit)
        return await self._reads.ask(asked)

    async def ends(self, session_keys: Sequence[int]) -> Mapping[int, Ends]:
        """Return by its key how each session begins and ends."""
        return await self._reads.ask(partial(latest.ends, session_keys=session_keys))

    async def facts(self, of: Reach, *, limit: int) -> Sequence[OwnedFact]:
        """Return the facts that were pinned last."""
        seen = of.within(self._access.reach)
        if seen is None:
            return ()
        return await self._reads.ask(partial(latest.latest_facts, tenant=self._access.tenant, of=seen, limit=limit))
