"""The keys and tenants of the read models.

Each request needs them, so a process that answers requests keeps them in memory. `keys_index` in `state` is the last entry that changed
them: another process that reads the file reads them again when it has grown.
"""

from collections.abc import Collection, Iterable, Mapping
from collections.abc import Set as AbstractSet
from heapq import nlargest
from operator import add
from typing import Any, Final, NamedTuple

from msgspec.structs import astuple

from engram.disk.bulk import select_by_keys
from engram.disk.database import Connection
from engram.events import TENANT_DEFAULT, TenantLimits, user_digest
from engram.projections.state_machine.key_state import NO_LIMITS, ApiKey, Tenant, TenantUsage
from engram.projections.state_machine.state import BatchState
from engram.session_ids import INTERNAL_ID_MARK

KEYS_INDEX_UNKNOWN: Final = -1
"""`keys_index` of a new file, before its first key: the log may have some. In a file that replaces one without keys
it is 0."""

_COLUMNS: Final = ", ".join(ApiKey._fields)
_KEY: Final = f"WITH wanted (key_id) AS (VALUES (?)) SELECT {_COLUMNS} FROM wanted CROSS JOIN keys USING (key_id)"  # noqa: S608
_IS_VALID: Final = "revoked_index = 0 AND ifnull(expires_at_ms > ?, 1)"
_LIMITS: Final = TenantLimits.__struct_fields__
_TENANT_COLUMNS: Final = ", ".join(
    ["tenant", "made_index", "made_at_ms", "deleted_index", *(f"{name}_max" for name in _LIMITS)]
)
_TENANTS: Final = f"SELECT {_TENANT_COLUMNS} FROM tenants"  # noqa: S608
_WRITE_TENANT: Final = f"INSERT OR REPLACE INTO tenants VALUES (?,?,?,?,{','.join('?' * len(_LIMITS))})"  # noqa: S608
_WRITE_KEY: Final = f"INSERT OR REPLACE INTO keys VALUES ({'?, ' * len(ApiKey._fields)}?)"  # noqa: S608
_USAGE: Final = """
WITH wanted (tenant) AS (VALUES (?)) SELECT tenant, sessions, messages, text_bytes FROM wanted CROSS JOIN holdings USING (tenant)
"""
_ADD_USAGE: Final = """
INSERT INTO holdings VALUES (?,?,?,?) ON CONFLICT (tenant) DO UPDATE SET
  sessions = sessions + excluded.sessions, messages = messages + excluded.messages, text_bytes = text_bytes + excluded.text_bytes
"""

NO_USAGE: Final = TenantUsage()


class Keyring(NamedTuple):
    """All keys, expired and revoked ones included, and all tenants that were created explicitly or have limits."""

    keys: dict[str, ApiKey]
    tenants: dict[str, Tenant]
    keys_index: int
    """The last entry that changed any of it; 0: none has; KEYS_INDEX_UNKNOWN."""
    usage: dict[str, TenantUsage]
    """The usage of each tenant that has any data."""

    @property
    def has_tenants(self) -> bool:
        """Whether there is another tenant than the default one."""
        return len(self.tenants) > (TENANT_DEFAULT in self.tenants)

    def has_tenant(self, tenant: str) -> bool:
        """Return whether a tenant can be used."""
        return tenant == TENANT_DEFAULT or (tenant in self.tenants and not self.is_deleted(tenant))

    def is_deleted(self, tenant: str) -> bool:
        """Return whether a tenant was deleted; what it still has must be deleted, too."""
        existing = self.tenants.get(tenant)
        return existing is not None and existing.deleted_index > 0

    def created_index(self, tenant: str) -> int:
        """Return the entry that created a tenant, which tells it from a deleted one of the same name; 0 for the default tenant."""
        existing = self.tenants.get(tenant)
        return 0 if existing is None or tenant == TENANT_DEFAULT else existing.made_index

    def limits(self, tenant: str) -> TenantLimits:
        """Return the limits of a tenant."""
        existing = self.tenants.get(tenant)
        return NO_LIMITS if existing is None else existing.limits

    def with_changes(self, keys: Iterable[ApiKey], tenants: Iterable[Tenant], log_index: int) -> Keyring:
        """Return the keyring with the changes of a batch. The dictionaries are shared: this one changes, too."""
        self.keys.update((key.key_id, key) for key in keys)
        self.tenants.update((tenant.tenant, tenant) for tenant in tenants)
        return self._replace(keys_index=log_index)

    def largest_tenants(self, count: int) -> AbstractSet[str]:
        """Return the tenants with the most messages."""
        names = sorted({TENANT_DEFAULT, *self.tenants})
        return frozenset(nlargest(count, names, key=lambda name: self.usage.get(name, NO_USAGE).messages))

    def add_usage(self, changes: Mapping[str, TenantUsage]) -> None:
        """Add `changes` to the usage of tenants."""
        for tenant, change in changes.items():
            usage = TenantUsage(*map(add, self.usage.pop(tenant, NO_USAGE), change, strict=True))
            if usage.sessions:
                self.usage[tenant] = usage


def read_keyring(connection: Connection, *, valid_at_ms: int | None = None) -> Keyring:
    """Return all keys and tenants; with `valid_at_ms`, only the keys that are valid at that time."""
    if valid_at_ms is None:
        rows = connection.execute(f"SELECT {_COLUMNS} FROM keys")  # noqa: S608
    else:
        rows = connection.execute(f"SELECT {_COLUMNS} FROM keys WHERE {_IS_VALID}", (valid_at_ms,))  # noqa: S608
    keys = [_parse_key_row(row) for row in rows]
    tenants = map(_parse_tenant_row, connection.execute(_TENANTS))
    usage = {row[0]: TenantUsage(*row[1:]) for row in connection.execute("SELECT * FROM holdings")}
    (keys_index,) = connection.execute("SELECT keys_index FROM state").fetchone()
    return Keyring({key.key_id: key for key in keys}, {tenant.tenant: tenant for tenant in tenants}, keys_index, usage)


def find_usage(connection: Connection, tenants: Iterable[str]) -> dict[str, TenantUsage]:
    """Return the usage of tenants; those without data are omitted."""
    return {
        row[0]: TenantUsage(*row[1:]) for row in select_by_keys(connection, _USAGE, [(tenant,) for tenant in tenants])
    }


def add_usage(connection: Connection, changes: Mapping[str, TenantUsage]) -> None:
    """Add `changes` to the stored usage of tenants, in the caller's transaction."""
    connection.executemany(_ADD_USAGE, [(tenant, *change) for tenant, change in changes.items()])
    if shrunk_tenants := [(tenant,) for tenant, change in changes.items() if change.sessions < 0]:
        connection.executemany("DELETE FROM holdings WHERE tenant = ? AND sessions = 0", shrunk_tenants)


def find_keys(connection: Connection, key_ids: Collection[str]) -> dict[str, ApiKey]:
    """Return the existing keys among `key_ids`."""
    return {row[0]: _parse_key_row(row) for row in select_by_keys(connection, _KEY, [(key_id,) for key_id in key_ids])}


def find_tenant_keys(connection: Connection, tenant: str) -> dict[str, ApiKey]:
    """Return all keys of a tenant."""
    return {
        row[0]: _parse_key_row(row)
        for row in connection.execute(f"SELECT {_COLUMNS} FROM keys WHERE tenant = ?", (tenant,))  # noqa: S608
    }


def find_user_keys(connection: Connection, tenant: str, digest: bytes) -> dict[str, ApiKey]:
    """Return the keys that are restricted to the user with this digest, or were until the user was forgotten."""
    query = f"SELECT {_COLUMNS} FROM keys WHERE tenant = ? AND user_digest = ?"  # noqa: S608
    return {row[0]: _parse_key_row(row) for row in connection.execute(query, (tenant, digest))}


def find_tenants_with_data(connection: Connection, tenants: Iterable[str]) -> set[str]:
    """Return those of some tenants that have sessions, or text that waits to be erased from the log."""
    erasing = {tenant for (tenant,) in connection.execute("SELECT tenant FROM erasures WHERE log_is_clean = 0")}
    return {*find_usage(connection, tenants), *erasing.intersection(tenants)}


def sample_session_ids(connection: Connection, tenant: str, limit: int) -> list[str]:
    """Return the ids of sessions of a tenant, whichever are found first."""
    rows = connection.execute("SELECT session_id FROM sessions WHERE tenant = ? LIMIT ?", (tenant, limit))
    return [session_id for (session_id,) in rows]


def find_tenants(connection: Connection, names: Collection[str]) -> dict[str, Tenant]:
    """Return the existing tenants among `names`."""
    rows = (connection.execute(f"{_TENANTS} WHERE tenant = ?", (name,)).fetchone() for name in names)
    return {row[0]: _parse_tenant_row(row) for row in rows if row is not None}


def write_changes(connection: Connection, batch: BatchState) -> None:
    """Write what a batch did to keys and tenants, in the caller's transaction."""
    if not (batch.keys.changed_keys or batch.keys.changed_tenants):
        return
    connection.executemany(_WRITE_KEY, [_build_key_row(key) for key in batch.keys.changed_keys.values()])
    tenants = batch.keys.changed_tenants.values()
    connection.executemany(
        _WRITE_TENANT, [(*tenant[:3], tenant.deleted_index, *astuple(tenant.limits)) for tenant in tenants]
    )
    connection.execute("UPDATE state SET keys_index = ?", (batch.log_index,))


def _build_key_row(key: ApiKey) -> tuple[object, ...]:
    if key.user_id is None:
        digest = None
    elif key.user_id.startswith(INTERNAL_ID_MARK):  # the placeholder of a forgotten user
        digest = bytes.fromhex(key.user_id.removeprefix(INTERNAL_ID_MARK))
    else:
        digest = user_digest(key.tenant, key.user_id)
    return (*key._replace(rights=" ".join(key.rights)), digest)  # type: ignore[arg-type]


def _parse_key_row(row: tuple[object, ...]) -> ApiKey:
    key = ApiKey(*row)  # type: ignore[arg-type]
    return key._replace(rights=tuple(str(key.rights).split()))  # type: ignore[arg-type]


def _parse_tenant_row(row: tuple[Any, ...]) -> Tenant:
    tenant, made_index, made_at_ms, deleted_index, *limits = row
    return Tenant(
        tenant, made_index, made_at_ms, TenantLimits(**dict(zip(_LIMITS, limits, strict=True))), deleted_index
    )
