"""Authentication and authorization: the key of a request is looked up among those of the log, and must have the right that a route needs.

Without any key a node is open: every request may do everything, as on a developer's machine. It requires keys while the settings have
an operator key or an issuer, and permanently once a first key was made: revoking the last key does not open the node again.

Reads are authorized by the keys in the state that they read; writes are checked once more when their log entry is applied.
"""

import hmac
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from collections.abc import Set as AbstractSet
from hashlib import sha256
from typing import Final, Literal, NamedTuple

from aiohttp import hdrs

from engram.api.auth.claims import PLACES
from engram.api.auth.credentials import KEY_BEGINNING, OPERATOR, operators_signer, signer_of
from engram.api.auth.login import LIFE_S, LoginThrottle, tokens_in
from engram.api.auth.oidc import Issuer
from engram.api.auth.rights import OF_NODE, OPEN, TENANT, Access, Needs, right_of, suffices
from engram.api.auth.tokens import TokenClaims, Tokens, narrowed, sign, signer_in
from engram.errors import ForbiddenError, NotFoundError, NotReadyError, RateLimitedError, UnauthenticatedError
from engram.events import TENANT_DEFAULT
from engram.projections.primary.keyring import NOT_KNOWN, Keyring
from engram.projections.state_machine.key_state import Key, Tenant
from engram.util.clock import Clock, SystemClock
from engram.util.lru import LRU

Asks = Literal["auto", "optional", "off"]
"""When keys are required. `auto`: once there are any. `optional`: requests without one are still accepted. `off`: never, as a proxy in
front authenticates."""

KEY_HEADER: Final = "X-API-Key"
TENANT_HEADER: Final = "Engram-Tenant"
_BEARER: Final = "bearer "

DAY_MS: Final = 86_400_000

_NO_RIGHTS: Final = f"this token names none in {', '.join(PLACES)}: they read as `engram:read`"

NO_KEYS: Final = Keyring({}, {}, 0, {})

SHOWN_MAX: Final = 100
"""Tenants that have a label in the metrics."""

OTHERS: Final = "other"
"""The label of all others together."""

BURST_S: Final = 10.0


class Principal(NamedTuple):
    """The result of the authentication of a request."""

    access: Access | None = None
    """The access that its key or token grants; None: it has no valid one."""
    problem: str | None = None
    """Why its key or token is invalid; None: it is valid, or there is none."""

    @property
    def is_known(self) -> bool:
        """Whether it has a valid key or token. Then no foreign page sent it: that would not know one."""
        return self.access is not None

    @property
    def has_key(self) -> bool:
        """Whether it has a key or token, valid or not."""
        return self.is_known or self.problem is not None


NOBODY: Final = Principal()

MET_MAX: Final = 1024
"""Size of the cache of verified keys, by the hash of their text: to compute their public key takes 64 us."""

OPERATORS: Final = Access()
"""Access with the operator key in the settings. Differs from `OPEN`: an unknown tenant is an error."""


WATCHERS: Final = Access(rights=frozenset({"metrics"}))
"""Access with the metrics key in the settings."""


class Authenticator:
    """Authenticates and authorizes requests.

    Args:
        keyring: Returns the keys that the read models have now.
        is_folded: Returns whether the read models have applied the whole log, as it was when the node started.
        operator_key: Returns the SHA-256 of the operator key in the settings; None: there is none.
        metrics_key: The same for the key that only reads metrics. It does not make the node require keys.
        issuer: An external issuer whose tokens are accepted, too.
        home: Returns a short id of the node's cluster, for the name of the login cookie.
        asks: When keys are required.
        clock: The clock by which keys expire.
    """

    def __init__(
        self,
        keyring: Callable[[], Keyring] = lambda: NO_KEYS,
        *,
        is_folded: Callable[[], bool] = lambda: True,
        operator_key: Callable[[], bytes | None] = lambda: None,
        metrics_key: Callable[[], bytes | None] = lambda: None,
        issuer: Issuer | None = None,
        home: Callable[[], str] = lambda: "node",
        asks: Asks = "auto",
        clock: Clock | None = None,
    ) -> None:
        self._read_keyring = keyring
        self._is_folded = is_folded
        self._operator_key = operator_key
        self._metrics_key = metrics_key
        self._issuer = issuer
        self.home = home
        self._asks = asks
        self._clock = clock if clock is not None else SystemClock()
        self._met: LRU[bytes, Access] = LRU(MET_MAX)
        self._tokens = Tokens()
        self._rates = RateLimiter(self._clock)
        self._largest: AbstractSet[str] = frozenset()
        self._largest_as_of: int | None = None
        self._tries = LoginThrottle(self._clock)
        self._used: dict[str, Key] = {}

    @property
    def keyring(self) -> Keyring:
        """The current keys and tenants."""
        return self._read_keyring()

    @property
    def mode(self) -> Literal["open", "keyed", "optional", "off"]:
        """Whether keys are required."""
        if self._asks == "off":
            return "off"
        if not self._read_keyring().keys and self._operator_key() is None and self._issuer is None:
            return "open"
        return "optional" if self._asks == "optional" else "keyed"

    @property
    def is_key_optional(self) -> bool:
        """Whether there are keys, but requests without one are accepted, too."""
        return self._asks == "optional" and self.mode == "optional"

    @property
    def is_open_to_all(self) -> bool:
        """Whether every request may do everything, in the one tenant that there is."""
        keyring = self.keyring
        is_known = keyring.keys_index != NOT_KNOWN or self._is_folded()
        return is_known and not keyring.has_tenants and self.mode in {"open", "off"}

    def visitor(self, headers: Mapping[str, str], method: str = hdrs.METH_GET) -> Principal:
        """Authenticate a request without I/O, from the keys in memory. A node that requires no keys ignores them."""
        if self.mode in {"open", "off"}:
            return NOBODY
        problem: str | None = None
        for said in _said_in(headers, method):
            try:
                return Principal(self._access(said, self.keyring, self._operator_key()))
            except UnauthenticatedError as error:
                problem = problem or str(error)
        return NOBODY if problem is None else Principal(problem=problem)

    async def meet(self, headers: Mapping[str, str], method: str) -> Principal:
        """Authenticate a request like `authenticate_cached`, but reload the issuer's key set if a token names an unknown key."""
        visitor = self.visitor(headers, method)
        if visitor.problem is None or self._issuer is None:
            return visitor
        signers = {signer for said in _said_in(headers, method) if (signer := signer_in(said)) is not None}
        if all(signer in self.keyring.keys or self._issuer.knows(signer) for signer in signers):
            return visitor
        await self._issuer.renew()
        return self.visitor(headers, method)

    def log_in(self, text: str, address: str) -> str:
        """Return a token in exchange for the key `text`, sent from `address`. A token is returned as it is.

        Raises:
            UnauthenticatedError: The key is invalid or only reads metrics, or this node requires none.
            TooManyTriesError: Too many wrong keys came from this address.
        """
        self._tries.check(address)
        visitor = self.visitor({KEY_HEADER: text})
        if not visitor.is_known:
            self._tries.note(address)
            raise UnauthenticatedError(visitor.problem or "this node requires no keys")
        operator_key = self._operator_key()
        if operator_key is not None and hmac.compare_digest(_digest(text), operator_key):
            signer = operators_signer(operator_key)
        elif (found := signer_of(text)) is not None:
            signer = found
        elif signer_in(text) is not None:
            return text
        else:
            raise UnauthenticatedError("this key only reads metrics, which the console does not show")
        return sign(signer, TokenClaims(exp=self._clock.now_ms() // 1000 + LIFE_S))

    def _access(self, said: str, keyring: Keyring, operator_key: bytes | None) -> Access:
        """Return the access that a key or token grants; raises UnauthenticatedError when it is invalid."""
        digest = _digest(said)
        if operator_key is not None and hmac.compare_digest(digest, operator_key):
            return OPERATORS
        metrics_key = self._metrics_key()
        if metrics_key is not None and hmac.compare_digest(digest, metrics_key):
            return WATCHERS
        met = self._met.get(digest)
        if met is not None and met.key is not None and keyring.keys.get(met.key.key_id) is met.key:
            self._use(met.key)
            return met
        signer = signer_in(said)
        if signer is not None:
            return self._of_token(said, signer, keyring, operator_key)
        credential = signer_of(said)
        if credential is None:
            raise UnauthenticatedError("this is not an engram key, or it has a typo")
        key = keyring.keys.get(credential.key_id)
        if key is None or key.public_key != credential.public_key:
            raise UnauthenticatedError("this node does not know the key")
        access = self._of_key(key)
        self._met.put(digest, access)
        return access

    def _of_token(self, said: str, signer: str, keyring: Keyring, operator_key: bytes | None) -> Access:
        now_ms = self._clock.now_ms()
        if signer == OPERATOR and operator_key is not None:
            claims = self._tokens.read(said, operators_signer(operator_key).public_key, now_ms)
            return narrowed(OPERATORS, claims)
        key = keyring.keys.get(signer)
        if key is None and self._issuer is not None:
            access = self._issuer.read(said, signer)
            if not keyring.has(access.tenant):
                raise UnauthenticatedError(f"the token is for the tenant {access.tenant!r}, which does not exist")
            return access
        if key is None:
            raise UnauthenticatedError("the token names a key that this node does not know")
        claims = self._tokens.read(said, key.public_key, now_ms)
        return narrowed(self._of_key(key), claims)

    def _of_key(self, key: Key) -> Access:
        self._use(key)
        return Access.of(key)

    def _use(self, key: Key) -> None:
        """Note that a key is used; raises UnauthenticatedError when it was revoked or has expired."""
        now_ms = self._clock.now_ms()
        if not key.is_good(now_ms):
            raise UnauthenticatedError(f"the key {key.key_id} {'was revoked' if key.revoked_index else 'expired'}")
        if now_ms // DAY_MS != key.used_at_ms // DAY_MS:
            self._used[key.key_id] = key

    def admit(self, visitor: Principal, headers: Mapping[str, str], needs: Needs) -> Access:
        """Authorize a request for a route with these needs, and return its access.

        Raises:
            UnauthenticatedError: It has no valid key.
            ForbiddenError: Its key does not permit that.
            NotFoundError: It names an unknown tenant.
            NotReadyError: The log, which has the keys, is still being read.
            RateLimitedError: Its tenant exceeds the rate limit.
        """
        keyring = self._read_keyring()
        if keyring.keys_index == NOT_KNOWN and not self._is_folded():
            raise NotReadyError(
                "the log is still being read, and with it the keys: until then only /health and /ready are answered"
            )
        if visitor.problem is not None:
            raise UnauthenticatedError(visitor.problem)
        if visitor.access is None:
            if self.mode == "keyed":
                raise UnauthenticatedError(
                    "this node requires a key: send it as `Authorization: Bearer egk_...`; `engram key make` makes one"
                )
            access = self._of_tenant(OPEN, headers) if TENANT_HEADER in headers else OPEN
        else:
            access = self._known(visitor.access, headers, needs)
        if needs not in OF_NODE and (tenant := keyring.tenants.get(access.tenant)) is not None:
            self._rates.count(tenant)
        return access

    def take_used(self) -> Collection[Key]:
        """Return and clear the keys whose use today is not in the log yet."""
        used, self._used = self._used, {}
        return used.values()

    def note_used(self, key_ids: Iterable[str]) -> None:
        """Note that another process of the node accepted these keys."""
        keys = self.keyring.keys
        self._used.update((key_id, keys[key_id]) for key_id in key_ids if key_id in keys)

    def is_good(self, access: Access) -> bool:
        """Return whether the key or token of an admitted request is still valid: checked during long responses."""
        now_ms = self._clock.now_ms()
        if access.ends_at_ms is not None and access.ends_at_ms <= now_ms:
            return False
        if access.key is None:
            return not self.keyring.is_deleted(access.tenant)
        key = self.keyring.keys.get(access.key.key_id)
        return key is not None and key.is_good(now_ms)

    def shown(self, tenant: str) -> str:
        """Return a tenant's label in the metrics: its name, if it was among the largest when keys or tenants last changed."""
        keyring = self._read_keyring()
        if self._largest_as_of != keyring.keys_index:
            self._largest_as_of, self._largest = keyring.keys_index, keyring.largest(SHOWN_MAX)
        return tenant if tenant in self._largest else OTHERS

    def sizes(self) -> Mapping[str, tuple[int, int]]:
        """Return the number of messages, and the bytes of their text, by the tenant's label in the metrics."""
        sizes = {self.shown(TENANT_DEFAULT): (0, 0)}
        for tenant, held in self.keyring.held.items():
            messages, text_bytes = sizes.get(self.shown(tenant), (0, 0))
            sizes[self.shown(tenant)] = messages + held.messages, text_bytes + held.bytes
        return sizes

    def _known(self, access: Access, headers: Mapping[str, str], needs: Needs) -> Access:
        rights = access.rights
        if not suffices(rights, needs):
            has = f"this one has {', '.join(sorted(rights))}" if rights else _NO_RIGHTS
            raise ForbiddenError(f"this requires a key with the right {right_of(needs)!r}; {has}")
        if "operator" not in rights:
            named = headers.get(TENANT_HEADER, access.tenant)
            if named != access.tenant:
                raise ForbiddenError(
                    f"the key belongs to the tenant {access.tenant!r}, but {TENANT_HEADER} names {named!r}"
                )
            return access
        if TENANT_HEADER not in headers and needs in TENANT:
            raise ForbiddenError(
                f"with an operator key, a request for memory needs the header {TENANT_HEADER}: {TENANT_DEFAULT!r}, or the name of "
                "another tenant"
            )
        return self._of_tenant(access._replace(tenant=TENANT_DEFAULT), headers)

    def _of_tenant(self, access: Access, headers: Mapping[str, str]) -> Access:
        """Return the access in the tenant that a request names. Without a key, on a node without tenants, the name is ignored."""
        named = headers.get(TENANT_HEADER, TENANT_DEFAULT)
        keyring = self.keyring
        if named == TENANT_DEFAULT or (access is OPEN and not keyring.has_tenants):
            return access
        if not keyring.has(named):
            raise NotFoundError("tenant", named)
        return access._replace(tenant=named)


def _said_in(headers: Mapping[str, str], method: str) -> Sequence[str]:
    """Return the possible keys and tokens of a request, the most likely one first.

    One of its two headers may be for a gateway in front: some require their own keys in `X-API-Key`, and pass them on.
    """
    key, authorization = headers.get(KEY_HEADER), headers.get(hdrs.AUTHORIZATION, "")
    is_bearer = authorization[: len(_BEARER)].lower() == _BEARER
    bearer = authorization[len(_BEARER) :].strip() if is_bearer else None
    if key and bearer:
        return sorted((key, bearer), key=_strangeness)
    said = key or bearer
    if said:
        return (said,)
    return tokens_in(headers, method) if hdrs.COOKIE in headers else ()


def _strangeness(said: str) -> int:
    return 0 if said.startswith(KEY_BEGINNING) else 1 if signer_in(said) is not None else 2


def _digest(text: str) -> bytes:
    return sha256(text.encode("utf-8", "surrogateescape")).digest()


class RateLimiter:
    """Rate limits of tenants on this node, by a token bucket: so many requests a second, and bursts of BURST_S seconds of them."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._spent_until_s: dict[str, float] = {}
        """When the bucket of a tenant will be full again: each request delays that by 1 / rate seconds."""

    def count(self, tenant: Tenant) -> None:
        """Count a request.

        Raises:
            RateLimitedError: It exceeds the limit, and is not counted.
        """
        rate = tenant.limits.requests_per_s
        if rate is None:
            return
        now_s = self._clock.monotonic_s()
        until_s = max(now_s, self._spent_until_s.get(tenant.tenant, now_s)) + 1 / rate
        if until_s > now_s + BURST_S + 0.5 / rate:  # half a request of tolerance for rounding errors
            raise RateLimitedError(
                f"the tenant {tenant.tenant!r} may send this node {rate} requests a second, and {rate * BURST_S:.0f} at once"
            )
        self._spent_until_s[tenant.tenant] = until_s
