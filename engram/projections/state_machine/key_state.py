"""The state of API keys and tenants that results from the log."""

from collections.abc import Sequence
from typing import Final, NamedTuple

from engram.events import Right, SessionRestriction, TenantLimits

NO_LIMITS: Final = TenantLimits()
"""Limits of a tenant for which none were set."""


class TenantUsage(NamedTuple):
    """A tenant's usage of limited resources, or a change to it. The field names are those of `TenantLimits`."""

    sessions: int = 0
    messages: int = 0
    bytes: int = 0


class Tenant(NamedTuple):
    """A tenant that was created explicitly. The default tenant always exists, and has such a row only once it has limits."""

    tenant: str
    made_index: int
    made_at_ms: int
    limits: TenantLimits = NO_LIMITS
    deleted_index: int = 0
    """The entry that deleted it; 0: it is not deleted. The row is kept, so that writes in flight are refused."""


class ApiKey(NamedTuple):
    """An API key without its secret. The fields are the columns of the table `keys`."""

    key_id: str
    tenant: str
    name: str
    public_key: bytes
    rights: Sequence[Right]
    user_id: str | None
    agent_id: str | None
    session_prefix: str | None
    expires_at_ms: int | None
    made_index: int
    made_at_ms: int
    revoked_index: int = 0
    """The entry that revoked it; 0: it is not revoked."""
    used_at_ms: int = 0
    """A time on the last day on which it was used; 0: never used."""

    @property
    def reach(self) -> SessionRestriction:
        """The sessions of its tenant that it is restricted to."""
        return SessionRestriction(user_id=self.user_id, agent_id=self.agent_id, session_prefix=self.session_prefix)

    def allows_tenant(self, tenant: str) -> bool:
        """Return whether the key can access a tenant's memory."""
        return tenant == self.tenant or "operator" in self.rights

    def is_valid_at(self, at_ms: int) -> bool:
        """Return whether the key is neither revoked nor expired at `at_ms`."""
        return not self.revoked_index and (self.expires_at_ms is None or at_ms < self.expires_at_ms)


class KeyState:
    """The existing keys that a batch names, and its changes to keys and tenants."""

    def __init__(self) -> None:
        self.by_id: dict[str, ApiKey] = {}
        self.changed_keys: dict[str, ApiKey] = {}
        self.tenants: dict[str, Tenant] = {}
        """The existing tenants that the batch is about."""
        self.session_counts: dict[str, int] = {}
        """Number of sessions, before the batch, of each tenant that it creates, changes or deletes."""
        self.changed_tenants: dict[str, Tenant] = {}

    def put_key(self, key: ApiKey) -> None:
        """Note that a key was created or changed."""
        self.by_id[key.key_id] = self.changed_keys[key.key_id] = key

    def put_tenant(self, tenant: Tenant) -> None:
        """Note that a tenant was created or changed."""
        self.tenants[tenant.tenant] = self.changed_tenants[tenant.tenant] = tenant
