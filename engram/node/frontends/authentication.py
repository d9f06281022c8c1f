"""Authentication in a frontend. Requests that it cannot decide on go to the main process."""

import asyncio
from collections.abc import Mapping
from functools import partial
from typing import Final

from aiohttp import hdrs

from engram.api.auth.authenticator import ANONYMOUS, EMPTY_KEYRING, TENANT_HEADER, Authenticator, Principal
from engram.node.frontends.main_client import FrontendReads
from engram.node.frontends.shared_state import SharedState
from engram.projections.primary import keyring
from engram.projections.primary.keyring import Keyring
from engram.util.clock import Clock

_NO_HEADERS: Final[Mapping[str, str]] = {}


class FrontendAuthenticator(Authenticator):
    """Authenticates with the keys in the read models, and reloads them when the main process reports a change."""

    def __init__(self, reads: FrontendReads, shared_state: SharedState, clock: Clock) -> None:
        super().__init__(self._current_keyring, clock=clock)
        self._reads = reads
        self._shared_state = shared_state
        self._keys: Keyring = EMPTY_KEYRING
        self._reload_lock = asyncio.Lock()
        self._last_result: tuple[Mapping[str, str], Principal] = (_NO_HEADERS, ANONYMOUS)

    @property
    def has_current_keys(self) -> bool:
        """Whether the loaded keys are up to date, or not needed."""
        return self._shared_state.is_open_to_all or self._keys.keys_index >= self._shared_state.keys_index

    async def reload_keys_if_stale(self) -> None:
        """Reload the keys if some have changed; all requests that wait for it share one reload."""
        async with self._reload_lock:
            if not self.has_current_keys:
                await self.reload_keys()

    async def reload_keys(self) -> None:
        """Load the valid keys only: the number of ended ones keeps growing, and the main process decides on requests with them."""
        self._keys = await self._reads.run_query(partial(keyring.read_keyring, valid_at_ms=self._clock.now_ms()))

    def authenticate_cached(self, headers: Mapping[str, str], method: str = hdrs.METH_GET) -> Principal:
        """Return who sent a request. The last result is cached: it is needed to choose the process, and again to check rights."""
        if self._last_result[0] is not headers:
            self._last_result = headers, super().authenticate_cached(headers, method)
        return self._last_result[1]

    def has_rate_limit(self, principal: Principal, headers: Mapping[str, str]) -> bool:
        """Return whether the tenant of a request has a rate limit: the main process counts its requests for all frontends."""
        if principal.access is None:
            return False
        tenant = self._keys.tenants.get(headers.get(TENANT_HEADER, principal.access.tenant))
        return tenant is not None and tenant.limits.requests_per_s is not None

    def _current_keyring(self) -> Keyring:
        return EMPTY_KEYRING if self._shared_state.is_open_to_all else self._keys
