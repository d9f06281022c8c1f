"""Authentication in a frontend. Requests that it cannot decide on go to the main process."""

import asyncio
from collections.abc import Mapping
from functools import partial
from typing import Final

from aiohttp import hdrs

from engram.api.auth.authenticator import NO_KEYS, NOBODY, TENANT_HEADER, Authenticator, Principal
from engram.node.frontends.main_client import SharedReads
from engram.node.frontends.shared_state import SharedState
from engram.projections.primary import keyring
from engram.projections.primary.keyring import Keyring
from engram.util.clock import Clock

_NONE: Final[Mapping[str, str]] = {}


class FrontEntrance(Authenticator):
    """Authenticates with the keys in the read models, and reloads them when the main process reports a change."""

    def __init__(self, reads: SharedReads, board: SharedState, clock: Clock) -> None:
        super().__init__(self._current, clock=clock)
        self._reads = reads
        self._board = board
        self._keys: Keyring = NO_KEYS
        self._reading = asyncio.Lock()
        self._last: tuple[Mapping[str, str], Principal] = (_NONE, NOBODY)

    @property
    def is_current(self) -> bool:
        """Whether the loaded keys are up to date, or not needed."""
        return self._board.is_open or self._keys.keys_index >= self._board.keys_index

    async def catch_up(self) -> None:
        """Reload the keys if some have changed; all requests that wait for it share one reload."""
        async with self._reading:
            if not self.is_current:
                await self.renew()

    async def renew(self) -> None:
        """Load the valid keys only: the number of ended ones keeps growing, and the main process decides on requests with them."""
        self._keys = await self._reads.ask(partial(keyring.read, good_at_ms=self._clock.now_ms()))

    def visitor(self, headers: Mapping[str, str], method: str = hdrs.METH_GET) -> Principal:
        """Return who sent a request. The last result is cached: it is needed to choose the process, and again to check rights."""
        if self._last[0] is not headers:
            self._last = headers, super().visitor(headers, method)
        return self._last[1]

    def counts(self, visitor: Principal, headers: Mapping[str, str]) -> bool:
        """Return whether the tenant of a request has a rate limit: the main process counts its requests for all frontends."""
        if visitor.access is None:
            return False
        tenant = self._keys.tenants.get(headers.get(TENANT_HEADER, visitor.access.tenant))
        return tenant is not None and tenant.limits.requests_per_s is not None

    def _current(self) -> Keyring:
        return NO_KEYS if self._board.is_open else self._keys
