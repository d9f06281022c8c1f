"""What a request may do, and in whose memory."""

from collections.abc import Iterable, Sequence
from collections.abc import Set as AbstractSet
from functools import cache
from typing import Final, Literal, NamedTuple, Self, get_args

from engram.errors import ForbiddenError, NotFoundError, UnauthenticatedError
from engram.events import TENANT_DEFAULT, Right, SessionRestriction
from engram.projections.state_machine.key_state import ApiKey

RequiredRight = Right | Literal["keys", "key", "nothing"]
"""The right that a route requires. `keys`: the right `tenant`, to manage the tenant's keys, not to read its memory. `key`: any valid
key. `nothing`: no key, as the route reveals nothing of memory."""

MEMORY_RIGHTS: Final = frozenset[Right]({"read", "write", "forget"})
TENANT_RIGHTS: Final = frozenset[Right]({*MEMORY_RIGHTS, "tenant"})
SERVICE_RIGHTS: Final = frozenset[Right]({"metrics", "backup"})
"""Rights for unattended programs: Prometheus, and a nightly backup."""

ALL_RIGHTS: Final = frozenset[Right](get_args(Right))

NODE_LEVEL_RIGHTS: Final = frozenset[RequiredRight]({"nothing", *SERVICE_RIGHTS, "operator"})
"""Needs of routes about the node, not a tenant: neither the fair queue nor the rate limits of tenants apply to them."""


@cache
def expand_rights(rights: Sequence[Right]) -> AbstractSet[Right]:
    """Return all rights that a key has with `rights`: `tenant` includes those of memory, `operator` includes all."""
    if "operator" in rights:
        return ALL_RIGHTS
    # Never the `SERVICE_RIGHTS` beside `tenant`: any tenant's administrator can have made a key that lists them.
    return TENANT_RIGHTS if "tenant" in rights else frozenset(rights)


def required_right_name(needs: RequiredRight) -> str:
    """Return the right that a key must have for these needs, where they name one."""
    return "tenant" if needs == "keys" else needs


def has_required_right(rights: AbstractSet[Right], needs: RequiredRight) -> bool:
    """Return whether a key with all these rights may use a route with these needs."""
    return needs in {"key", "nothing"} or required_right_name(needs) in rights


UNRESTRICTED_REACH: Final = SessionRestriction()
"""All sessions of a tenant."""


class Access(NamedTuple):
    """The tenant of a request, and its rights there. Determined once per request; only writes are checked again, by the state machine."""

    tenant: str = TENANT_DEFAULT
    rights: AbstractSet[Right] = ALL_RIGHTS
    key: ApiKey | None = None
    """None: there was none, or it was one of the settings, or a token of an external issuer."""
    reach: SessionRestriction = UNRESTRICTED_REACH
    """The sessions of the tenant that it can access: those of the key, or fewer if a token restricts them."""
    expires_at_ms: int | None = None
    """When the key or the token expires; None: never."""
    shared: AbstractSet[str] = frozenset()
    """The users besides that of `reach` whose memory its prompts and look-ups may read."""

    @classmethod
    def from_key(cls, key: ApiKey) -> Self:
        """Return the access that a key grants."""
        return cls(key.tenant, expand_rights(key.rights), key, key.reach, key.expires_at_ms)

    @property
    def key_id(self) -> str | None:
        """The key id that the log records with a write; None: no key of the log."""
        return None if self.key is None else self.key.key_id

    @property
    def is_limited(self) -> bool:
        """Whether it sees only some sessions of the tenant."""
        return self.reach.is_limited

    @property
    def narrowed_reach(self) -> SessionRestriction | None:
        """The reach to record in the log with a write; None: it is that of the key."""
        key_reach = UNRESTRICTED_REACH if self.key is None else self.key.reach
        return None if self.reach == key_reach else self.reach

    def has_right(self, right: Right) -> bool:
        """Return whether it has a right."""
        return right in self.rights

    def can_see_session(self, session_id: str, user_id: str | None, agent_id: str | None) -> bool:
        """Return whether it sees a session of the tenant that has this owner."""
        return self.reach.allows(session_id, user_id, agent_id)

    def check_shared(self, user_ids: Iterable[str]) -> None:
        """Check that its prompts and look-ups may read the memory of these users.

        Raises:
            ForbiddenError: They may not, whether or not such a user exists.
        """
        for user_id in user_ids:
            if self.reach.user_id not in {None, user_id} and user_id not in self.shared:
                teams = f" and the teams {', '.join(map(repr, sorted(self.shared)))}" if self.shared else ""
                raise ForbiddenError(
                    f"shared has {user_id!r}, but the key or token is restricted to the user {self.reach.user_id!r}{teams}; "
                    "it takes a token that names this memory: `engram key token --shared`, or the claim `engram_shared` of your issuer"
                )

    def check_session_prefix(self, session_id: str) -> None:
        """Check that the id of a session has the prefix that the key is limited to.

        Raises:
            NotFoundError: It lacks the prefix, whether or not the session exists.
        """
        prefix = self.reach.session_prefix
        if prefix is not None and not session_id.startswith(prefix):
            raise NotFoundError("session", session_id)

    def add_session_prefix(self, generated_id: str) -> str:
        """Return the id for a new session: `generated_id`, after the prefix that the key is limited to."""
        prefix = self.reach.session_prefix
        return generated_id if prefix is None else prefix + generated_id


def check_team_member(reach: SessionRestriction, shared: AbstractSet[str], shared_claim: str, user_claim: str) -> None:
    """Raise UnauthenticatedError if a token names teams and no user: it would open the whole tenant."""
    if shared and reach.user_id is None:
        raise UnauthenticatedError(
            f"the token has {shared_claim!r}, but no {user_claim!r}; it takes the member who reads those teams"
        )


OPEN_ACCESS: Final = Access()
"""Access of every request to a node without keys."""
