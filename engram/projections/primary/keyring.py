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

from engram.disk.bulk import look_up
from engram.disk.database import Connection
from engram.events import TENANT_DEFAULT, TenantLimits
from engram.projections.state_machine.key_state import NO_LIMITS, Key, Tenant, TenantUsage
from engram.projections.state_machine.state import BatchState

NOT_KNOWN: Final = -1
"""`keys_index` of a new file, before its first key: the log may have some. In a file that replaces one without keys
it is 0."""

_COLUMNS: Final = ", ".join(Key._fields)
_KEY: Final = f"WITH wanted (key_id) AS (VALUES (?)) SELECT {_COLUMNS} FROM wanted CROSS JOIN keys USING (key_id)"  # noqa: S608
_IS_GOOD: Final = "revoked_index = 0 AND ifnull(expires_at_ms > ?, 1)"
_LIMITS: Final = TenantLimits.__struct_fields__
_TENANT_COLUMNS: Final = ", ".join(
    ["tenant", "made_index", "made_at_ms", "deleted_index", *(f"{name}_max" for name in _LIMITS)]
)
_TENANTS: Final = f"SELECT {_TENANT_COLUMNS} FROM tenants"  # noqa: S608
_WRITE_TENANT: Final = f"INSERT OR REPLACE INTO tenants VALUES (?,?,?,?,{','.join('?' * len(_LIMITS))})"  # noqa: S608
_WRITE: Final = f"INSERT OR REPLACE INTO keys VALUES ({', '.join('?' for _ in Key._fields)})"  # noqa: S608
_HELD: Final = """
WITH wanted (tenant) AS (VALUES (?)) SELECT tenant, sessions, messages, text_bytes FROM wanted CROSS JOIN holdings USING (tenant)
"""
_HOLD: Final = """
INSERT INTO holdings VALUES (?,?,?,?) ON CONFLICT (tenant) DO UPDATE SET
  sessions = sessions + excluded.sessions, messages = messages + excluded.messages, text_bytes = text_bytes + excluded.text_bytes
"""

NOTHING: Final = TenantUsage()


class Keyring(NamedTuple):
    """All keys, expired and revoked ones included, and all tenants that were created explicitly or have limits."""

    keys: dict[str, Key]
    tenants: dict[str, Tenant]
    keys_index: int
    """The last entry that changed any of it; 0: none has; KEYS_INDEX_UNKNOWN."""
    held: dict[str, TenantUsage]
    """The usage of each tenant that has any data."""

    @property
    def has_tenants(self) -> bool:
        """Whether there is another tenant than the default one."""
        return len(self.tenants) > (TENANT_DEFAULT in self.tenants)

    def has(self, tenant: str) -> bool:
        """Return whether a tenant can be used."""
        return tenant == TENANT_DEFAULT or (tenant in self.tenants and not self.is_deleted(tenant))

    def is_deleted(self, tenant: str) -> bool:
        """Return whether a tenant was deleted; what it still has must be deleted, too."""
        known = self.tenants.get(tenant)
        return known is not None and known.deleted_index > 0

    def limits(self, tenant: str) -> TenantLimits:
        """Return the limits of a tenant."""
        known = self.tenants.get(tenant)
        return NO_LIMITS if known is None else known.limits

    def changed(self, keys: Iterable[Key], tenants: Iterable[Tenant], log_index: int) -> "Keyring":
        """Return the keyring with the changes of a batch. The dictionaries are shared: this one changes, too."""
        self.keys.update((key.key_id, key) for key in keys)
        self.tenants.update((tenant.tenant, tenant) for tenant in tenants)
        return self._replace(keys_index=log_index)

    def largest(self, count: int) -> AbstractSet[str]:
        """Return the tenants with the most messages."""
        names = sorted({TENANT_DEFAULT, *self.tenants})
        return frozenset(nlargest(count, names, key=lambda name: self.held.get(name, NOTHING).messages))

    def hold(self, changes: Mapping[str, TenantUsage]) -> None:
        """Add `changes` to the usage of tenants."""
        for tenant, change in changes.items():
            held = TenantUsage(*map(add, self.held.pop(tenant, NOTHING), change))
            if held.sessions:
                self.held[tenant] = held


def read(connection: Connection, *, good_at_ms: int | None = None) -> Keyring:
    """Return all keys and tenants; with `valid_at_ms`, only the keys that are valid at that time."""
    if good_at_ms is None:
        rows = connection.execute(f"SELECT {_COLUMNS} FROM keys")  # noqa: S608
    else:
        rows = connection.execute(f"SELECT {_COLUMNS} FROM keys WHERE {_IS_GOOD}", (good_at_ms,))  # noqa: S608
    keys = [_key(row) for row in rows]
    tenants = map(_tenant, connection.execute(_TENANTS))
    held = {row[0]: TenantUsage(*row[1:]) for row in connection.execute("SELECT * FROM holdings")}
    (keys_index,) = connection.execute("SELECT keys_index FROM state").fetchone()
    return Keyring({key.key_id: key for key in keys}, {each.tenant: each for each in tenants}, keys_index, held)


def find_held(connection: Connection, tenants: Iterable[str]) -> dict[str, TenantUsage]:
    """Return the usage of tenants; those without data are omitted."""
    return {row[0]: TenantUsage(*row[1:]) for row in look_up(connection, _HELD, [(tenant,) for tenant in tenants])}


def hold(connection: Connection, changes: Mapping[str, TenantUsage]) -> None:
    """Add `changes` to the stored usage of tenants, in the caller's transaction."""
    connection.executemany(_HOLD, [(tenant, *change) for tenant, change in changes.items()])
    if smaller := [(tenant,) for tenant, change in changes.items() if change.sessions < 0]:
        connection.executemany("DELETE FROM holdings WHERE tenant = ? AND sessions = 0", smaller)


def find(connection: Connection, key_ids: Collection[str]) -> dict[str, Key]:
    """Return the existing keys among `key_ids`."""
    return {row[0]: _key(row) for row in look_up(connection, _KEY, [(key_id,) for key_id in key_ids])}


def find_of_tenant(connection: Connection, tenant: str) -> dict[str, Key]:
    """Return all keys of a tenant."""
    return {row[0]: _key(row) for row in connection.execute(f"SELECT {_COLUMNS} FROM keys WHERE tenant = ?", (tenant,))}  # noqa: S608


def find_unfinished(connection: Connection, tenants: Iterable[str]) -> set[str]:
    """Return those of some tenants that have sessions, or text that waits to be erased from the log."""
    erasing = {tenant for (tenant,) in connection.execute("SELECT tenant FROM erasures WHERE log_is_clean = 0")}
    return {*find_held(connection, tenants), *erasing.intersection(tenants)}


def some_sessions(connection: Connection, tenant: str, limit: int) -> list[str]:
    """Return the ids of sessions of a tenant, whichever are found first."""
    rows = connection.execute("SELECT session_id FROM sessions WHERE tenant = ? LIMIT ?", (tenant, limit))
    return [session_id for (session_id,) in rows]


def find_tenants(connection: Connection, names: Collection[str]) -> dict[str, Tenant]:
    """Return the existing tenants among `names`."""
    rows = (connection.execute(f"{_TENANTS} WHERE tenant = ?", (name,)).fetchone() for name in names)
    return {row[0]: _tenant(row) for row in rows if row is not None}


def write(connection: Connection, view: BatchState) -> None:
    """Write what a batch did to keys and tenants, in the caller's transaction."""
    if not (view.keys.changed or view.keys.changed_tenants):
        return
    connection.executemany(
        _WRITE,
        [key._replace(rights=" ".join(key.rights)) for key in view.keys.changed.values()],  # type: ignore[arg-type]
    )
    tenants = view.keys.changed_tenants.values()
    connection.executemany(_WRITE_TENANT, [(*each[:3], each.deleted_index, *astuple(each.limits)) for each in tenants])
    connection.execute("UPDATE state SET keys_index = ?", (view.log_index,))


def _key(row: tuple[object, ...]) -> Key:
    key = Key(*row)  # type: ignore[arg-type]
    return key._replace(rights=tuple(str(key.rights).split()))  # type: ignore[arg-type]


def _tenant(row: tuple[Any, ...]) -> Tenant:
    tenant, made_index, made_at_ms, deleted_index, *limits = row
    return Tenant(
        tenant, made_index, made_at_ms, TenantLimits(**dict(zip(_LIMITS, limits, strict=True))), deleted_index
    )
