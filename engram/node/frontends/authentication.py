"""Authentication in a frontend. Requests that it cannot decide on go to the main process."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from functools import partial
from typing import Final, NamedTuple

from aiohttp import hdrs

from engram.api.auth.authenticator import ANONYMOUS, EMPTY_KEYRING, TENANT_HEADER, Authenticator, AuthSetting, Principal
from engram.api.auth.claims import IssuerPolicy
from engram.api.auth.oidc import LoadedKeys, OidcIssuer
from engram.api.auth.own_machine import LOOPBACK_ONLY, OwnMachine
from engram.node.frontends.main_client import FrontendReads
from engram.node.frontends.shared_state import SharedState
from engram.projections.primary import keyring
from engram.projections.primary.keyring import Keyring
from engram.util.clock import Clock

_NO_HEADERS: Final[Mapping[str, str]] = {}


class IssuerSource(NamedTuple):
    """The issuer whose tokens are accepted, and the call that gets its keys from the main process."""

    policy: IssuerPolicy
    fetch_keys: Callable[[], Awaitable[LoadedKeys]]


class FrontendAuthenticator(Authenticator):
    """Authenticates with the keys in the read models and those of the issuer, and reloads them when the main process reports a change."""

    def __init__(
        self,
        reads: FrontendReads,
        shared_state: SharedState,
        clock: Clock,
        *,
        auth_setting: AuthSetting = "auto",
        own_machine: OwnMachine = LOOPBACK_ONLY,
        issuer_source: IssuerSource | None = None,
        floor_index: int = 0,
    ) -> None:
        super().__init__(
            self._current_keyring,
            is_log_applied=lambda: shared_state.applied_index >= floor_index,
            issuer=None if issuer_source is None else OidcIssuer(issuer_source.policy, None, clock),
            cluster_tag=lambda: shared_state.cluster_tag,
            auth_setting=auth_setting,
            own_machine=own_machine,
            clock=clock,
        )
        self._issuer_source = issuer_source
        self._reads = reads
        self._shared_state = shared_state
        self._keys: Keyring = EMPTY_KEYRING
        self._reload_lock = asyncio.Lock()
        self._last_result: tuple[Mapping[str, str], Principal] = (_NO_HEADERS, ANONYMOUS)

    @property
    def has_current_keys(self) -> bool:
        """Whether the loaded keys are up to date, or not needed."""
        return self._shared_state.is_open_to_all or not (self._is_keyring_stale or self._are_issuer_keys_stale)

    @property
    def _is_keyring_stale(self) -> bool:
        return self._keys.keys_index < self._shared_state.keys_index

    @property
    def _are_issuer_keys_stale(self) -> bool:
        return self.issuer is not None and self.issuer.loaded_keys.version < self._shared_state.issuer_keys_version

    async def reload_keys_if_stale(self) -> None:
        """Reload the keys if some have changed; all requests that wait for it share one reload."""
        async with self._reload_lock:
            if self._is_keyring_stale:
                await self.reload_keys()
            if self.issuer is not None and self._issuer_source is not None and self._are_issuer_keys_stale:
                self.issuer.adopt_keys(await self._issuer_source.fetch_keys())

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

    def _credentials_to_try(self, headers: Mapping[str, str], method: str) -> Sequence[str]:
        """Return only the first: the main process knows more keys, and may accept it where a frontend would go on to the second."""
        return super()._credentials_to_try(headers, method)[:1]

    def _current_keyring(self) -> Keyring:
        return EMPTY_KEYRING if self._shared_state.is_open_to_all else self._keys
