"""The tenants: looked up, made, limited and deleted."""

from collections import Counter
from collections.abc import Sequence
from functools import partial
from typing import Final, NamedTuple

from engram.api.memory.replicated_writes import ReplicatedWriter
from engram.errors import ConflictError, InvalidError, NotFoundError
from engram.events import KEYS_LEVEL, LIMITS_LEVEL, TENANT_DEFAULT, TenantDeleted, TenantLimits, TenantSet
from engram.projections.primary.keyring import NOTHING, find_held, find_unfinished
from engram.projections.state_machine.key_state import Tenant, TenantUsage
from engram.projections.state_machine.state import Outcome

_DEFAULT: Final = Tenant(TENANT_DEFAULT, 0, 0)
"""The default tenant. It exists from the start, so it is the first in lists."""


class TenantWithUsage(NamedTuple):
    """A tenant and its usage."""

    tenant: Tenant
    held: TenantUsage
    keys: int
    """The number of its valid keys."""


class Tenants(ReplicatedWriter):
    """Looks up, creates, changes and deletes tenants."""

    async def find(self, name: str) -> TenantWithUsage:
        """Return a tenant.

        Raises:
            NotFoundError: There is none with this name, or it is completely deleted.
        """
        tenant = self._known().get(name)
        there = [] if tenant is None else await self._there([tenant])
        if not there:
            raise NotFoundError("tenant", name)
        return there[0]

    async def page(self, after: int | None, limit: int) -> Sequence[TenantWithUsage]:
        """Return tenants in order of creation, after the log index `after`."""
        ordered = sorted(self._known().values(), key=lambda tenant: tenant.made_index)
        later = [tenant for tenant in ordered if after is None or tenant.made_index > after]
        found: list[TenantWithUsage] = []
        while later and len(found) < limit:  # completely deleted ones are left out
            found += await self._there(later[:limit])
            later = later[limit:]
        return found[:limit]

    async def set(self, name: str, limits: TenantLimits | None) -> None:
        """Create a tenant, or change the limits of one; None: they stay as they are.

        Raises:
            ConflictError: A member of the cluster could not read it (`nodes_too_old`), or one of that name is being deleted.
        """
        self._check_level(KEYS_LEVEL if limits is None else LIMITS_LEVEL)
        tenant = self._known().get(name)
        is_left = tenant is not None and tenant.deleted_index > 0 and bool(await self._there([tenant]))
        if not is_left:
            event = TenantSet(session_id="", tenant=name, at_ms=self._services.recorder.stamp_ms(), limits=limits)
            receipt = await self._record([event])
            is_left = receipt.verdicts[0].outcome is Outcome.CONFLICT
        if is_left:
            raise ConflictError(
                f"the tenant {name!r} is being deleted: it can be created again when all of its data is deleted",
                code="tenant_deleted",
            )

    async def delete(self, name: str) -> TenantWithUsage:
        """Close a tenant and its keys; return it with the amount of data that is yet to be deleted. Idempotent.

        Raises:
            InvalidError: It is the default one.
            NotFoundError: There is none with this name.
            ConflictError: A member of the cluster could not read it: `nodes_too_old`.
        """
        if name == TENANT_DEFAULT:
            raise InvalidError(f"the tenant {name!r} is built in and cannot be deleted: delete its sessions")
        there = await self.find(name)
        if there.tenant.deleted_index:
            return there
        self._check_level(LIMITS_LEVEL)
        event = TenantDeleted(session_id="", tenant=name, at_ms=self._services.recorder.stamp_ms())
        receipt = await self._record([event])
        return there._replace(tenant=there.tenant._replace(deleted_index=receipt.log_index), keys=0)

    def _known(self) -> dict[str, Tenant]:
        tenants = self._services.entrance.keyring.tenants
        default = tenants.get(TENANT_DEFAULT, _DEFAULT)
        return {**tenants, TENANT_DEFAULT: default._replace(made_index=0)}

    async def _there(self, tenants: Sequence[Tenant]) -> list[TenantWithUsage]:
        """Return the usage of those of `tenants` that are not deleted, or that still have data."""
        reads, now_ms = self._services.reads, self._services.clock.now_ms()
        unfinished = {tenant.tenant for tenant in tenants if tenant.deleted_index}
        if unfinished:
            unfinished = await reads.ask(partial(find_unfinished, tenants=sorted(unfinished)))
        there = [tenant for tenant in tenants if not tenant.deleted_index or tenant.tenant in unfinished]
        held = await reads.ask(partial(find_held, tenants=[tenant.tenant for tenant in there]))
        keys = Counter(key.tenant for key in self._services.entrance.keyring.keys.values() if key.is_good(now_ms))
        return [TenantWithUsage(tenant, held.get(tenant.tenant, NOTHING), keys[tenant.tenant]) for tenant in there]
