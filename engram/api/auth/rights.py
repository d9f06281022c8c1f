"""What a request may do, and in whose memory."""

from collections.abc import Sequence
from collections.abc import Set as AbstractSet
from functools import cache
from typing import Final, Literal, NamedTuple, Self, get_args

from engram.errors import NotFoundError
from engram.events import TENANT_DEFAULT, Reach, Right
from engram.projections.state_machine.key_state import Key

Needs = Right | Literal["keys", "key", "nothing"]
"""The right that a route requires. `keys`: the right `tenant`, to manage the tenant's keys, not to read its memory. `key`: any valid
key. `nothing`: no key, as the route reveals nothing of memory."""

MEMORY: Final = frozenset[Right]({"read", "write", "forget"})
TENANT: Final = frozenset[Right]({*MEMORY, "tenant"})
DUTIES: Final = frozenset[Right]({"metrics", "backup"})
"""Rights for unattended programs: Prometheus, and a nightly backup."""

ALL: Final = frozenset[Right](get_args(Right))

OF_NODE: Final = frozenset[Needs]({"nothing", *DUTIES, "operator"})
"""Needs of routes about the node, not a tenant: neither the fair queue nor the rate limits of tenants apply to them."""


@cache
def granted(rights: Sequence[Right]) -> AbstractSet[Right]:
    """Return all rights that a key has with `rights`: `tenant` includes those of memory, `operator` includes all."""
    if "operator" in rights:
        return ALL
    return TENANT if "tenant" in rights else frozenset(rights)


def right_of(needs: Needs) -> str:
    """Return the right that a key must have for these needs, where they name one."""
    return "tenant" if needs == "keys" else needs


def suffices(rights: AbstractSet[Right], needs: Needs) -> bool:
    """Return whether a key with all these rights may use a route with these needs."""
    return needs in {"key", "nothing"} or right_of(needs) in rights


EVERYWHERE: Final = Reach()
"""All sessions of a tenant."""


class Access(NamedTuple):
    """The tenant of a request, and its rights there. Determined once per request; only writes are checked again, by the state machine."""

    tenant: str = TENANT_DEFAULT
    rights: AbstractSet[Right] = ALL
    key: Key | None = None
    """None: there was none, or it was one of the settings, or a token of an external issuer."""
    reach: Reach = EVERYWHERE
    """The sessions of the tenant that it can access: those of the key, or fewer if a token restricts them."""
    ends_at_ms: int | None = None
    """When the key or the token expires; None: never."""

    @classmethod
    def of(cls, key: Key) -> Self:
        """Return the access that a key grants."""
        return cls(key.tenant, granted(key.rights), key, key.reach, key.expires_at_ms)

    @property
    def by(self) -> str | None:
        """The key id that the log records with a write; None: no key of the log."""
        return None if self.key is None else self.key.key_id

    @property
    def is_limited(self) -> bool:
        """Whether it sees only some sessions of the tenant."""
        return self.reach.is_limited

    @property
    def narrowed(self) -> Reach | None:
        """The reach to record in the log with a write; None: it is that of the key."""
        known = EVERYWHERE if self.key is None else self.key.reach
        return None if self.reach == known else self.reach

    def may(self, right: Right) -> bool:
        """Return whether it has a right."""
        return right in self.rights

    def sees(self, session_id: str, user_id: str | None, agent_id: str | None) -> bool:
        """Return whether it sees a session of the tenant that has this owner."""
        return self.reach.has(session_id, user_id, agent_id)

    def check_name(self, session_id: str) -> None:
        """Check that the id of a session has the prefix that the key is limited to.

        Raises:
            NotFoundError: It lacks the prefix, whether or not the session exists.
        """
        prefix = self.reach.session_prefix
        if prefix is not None and not session_id.startswith(prefix):
            raise NotFoundError("session", session_id)

    def new_name(self, made: str) -> str:
        """Return the id for a new session: `generated_id`, after the prefix that the key is limited to."""
        prefix = self.reach.session_prefix
        return made if prefix is None else prefix + made


OPEN: Final = Access()
"""Access of every request to a node without keys."""
