"""Short-lived tokens with fewer rights, signed offline by the holder of a key.

A token is a JWT (EdDSA) whose `kid` is the id of the key, signed with the key's own secret. Its claims can only restrict the access
of the key, and it is invalid as soon as the key is. The log records a token's writes under the id of that key.
"""

from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import cache
from hashlib import sha256
from typing import TYPE_CHECKING, Annotated, Any, Final, NamedTuple

import msgspec
from msgspec import UNSET, Meta, UnsetType

from engram.api.auth.key_format import TokenSigner, load_public_key
from engram.api.auth.rights import MEMORY_RIGHTS, Access, check_team_member, expand_rights
from engram.errors import UnauthenticatedError
from engram.events import Right, SessionRestriction
from engram.util.lru import LRU

if TYPE_CHECKING:
    import jwt

ALGORITHM: Final = "EdDSA"
ED25519: Final = "Ed25519"
"""The same algorithm, by its name in RFC 9864."""

TOKEN_TTL_S_MAX: Final = 86_400
CLOCK_SKEW_S: Final = 60
"""Accepted clock skew of the signer."""

TOKEN_CACHE_SIZE: Final = 4096
"""Size of the cache of verified tokens: to verify a signature takes 200 us."""

NonEmptyText = Annotated[str, Meta(min_length=1)]


class TokenClaims(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The claims of a token. Unknown ones are refused: one may be a misspelt limit."""

    exp: float
    """Seconds since 1970."""
    iat: float | UnsetType = UNSET
    nbf: float = 0
    rights: Annotated[tuple[Right, ...], Meta(min_length=1)] | UnsetType = UNSET
    """Left out: those of the key. `null` is refused: it may be a limit that somebody forgot to fill in."""
    user_id: NonEmptyText | UnsetType = UNSET
    agent_id: NonEmptyText | UnsetType = UNSET
    session_prefix: NonEmptyText | UnsetType = UNSET
    shared: tuple[NonEmptyText, ...] | UnsetType = UNSET
    """Users whom the prompts of `user_id` may read. The key must reach them."""


class VerifiedToken(NamedTuple):
    """A token with a valid signature."""

    public_key: bytes
    claims: TokenClaims


@cache
def load_jws() -> jwt.PyJWS:
    """Return a signer and verifier of JWTs that knows Ed25519 by both names. The first call imports its libraries, in some 70 ms."""
    import jwt  # noqa: PLC0415 - a node that gets no token never needs it

    jws = jwt.PyJWS(options={"enforce_minimum_key_length": True})
    jws.register_algorithm(ED25519, jwt.algorithms.OKPAlgorithm())
    return jws


_claims_decoder = msgspec.json.Decoder(TokenClaims)


def sign_token(signer: TokenSigner, claims: TokenClaims) -> str:
    """Return a token."""
    import jwt  # noqa: PLC0415 - see `load_jws`

    key = jwt.Key.load(signer.private_key, ALGORITHM)
    return load_jws().encode(msgspec.json.encode(claims), key, algorithm=ALGORITHM, headers={"kid": signer.key_id})


def verify_signature(text: str, public_key: Any, algorithms: Sequence[str]) -> bytes:
    """Return the claims of a token as JSON; raises UnauthenticatedError unless this key has signed it with one of `algorithms`."""
    import jwt  # noqa: PLC0415 - see `load_jws`

    jws = load_jws()
    with suppress(jwt.PyJWTError, RecursionError):
        algorithm = str(jws.get_unverified_header(text).get("alg"))
        if algorithm in algorithms:
            claims: bytes = jws.decode(text, jwt.Key.load(public_key, algorithm, jws=jws), algorithms=algorithms)
            return claims
    raise UnauthenticatedError("the token is not signed with the key that it names")


def token_key_id(text: str) -> str | None:
    """Return the `kid` of a token; None: it is no token."""
    if text.count(".") != 2:  # noqa: PLR2004 - head, claims and signature
        return None
    import jwt  # noqa: PLC0415 - see `load_jws`

    try:
        return str(load_jws().get_unverified_header(text).get("kid", ""))
    except jwt.PyJWTError, RecursionError:
        return None


class TokenVerifier:
    """Verifies tokens, and caches the last ones by their hash."""

    def __init__(self) -> None:
        self._cache: LRU[bytes, VerifiedToken] = LRU(TOKEN_CACHE_SIZE)

    def verify(self, text: str, public_key: bytes, now_ms: int) -> TokenClaims:
        """Return the claims of a token that was signed with the key of this public key.

        Raises:
            UnauthenticatedError: It is invalid, expired, not valid yet, or valid for too long.
        """
        digest = sha256(text.encode("utf-8", "surrogateescape")).digest()
        token = self._cache.get(digest)
        if token is None or token.public_key != public_key:
            token = VerifiedToken(public_key, _decode_token(text, public_key))
        check_validity_period(token.claims.nbf, token.claims.exp, now_ms)
        if token.claims.exp > now_ms / 1000 + TOKEN_TTL_S_MAX + CLOCK_SKEW_S:
            raise UnauthenticatedError(f"the token is valid for longer than {TOKEN_TTL_S_MAX // 3600} hours, the limit")
        self._cache.put(digest, token)
        return token.claims


def check_validity_period(not_before_s: float, expires_s: float, now_ms: int) -> None:
    """Raise UnauthenticatedError if a token has expired, or is not valid yet."""
    if expires_s <= now_ms / 1000:
        raise UnauthenticatedError("the token has expired")
    if not_before_s > now_ms / 1000 + CLOCK_SKEW_S:
        starts_in_s = not_before_s - now_ms / 1000
        raise UnauthenticatedError(
            f"the token is not valid yet: it begins {starts_in_s:.0f} s after this node's time, and {CLOCK_SKEW_S} s are allowed"
        )


def _decode_token(text: str, public_key: bytes) -> TokenClaims:
    claims = verify_signature(text, load_public_key(public_key), (ALGORITHM, ED25519))
    try:
        return _claims_decoder.decode(claims)
    except (msgspec.MsgspecError, RecursionError) as error:
        raise UnauthenticatedError(f"the claims of the token are invalid: {error}") from None


def restrict_access(access: Access, claims: TokenClaims) -> Access:
    """Return the access of a key, restricted by the claims of a token that it signed.

    Raises:
        UnauthenticatedError: The token claims more than its key may do.
    """
    rights = access.rights if claims.rights is UNSET else expand_rights(claims.rights)
    excess_rights = sorted(rights - access.rights)
    if excess_rights:
        raise UnauthenticatedError(f"the token claims rights that its key does not have: {', '.join(excess_rights)}")
    key_reach = access.reach
    reach = SessionRestriction(
        user_id=_restrict_field("user_id", key_reach.user_id, claims.user_id),
        agent_id=_restrict_field("agent_id", key_reach.agent_id, claims.agent_id),
        session_prefix=_restrict_field(
            "session_prefix", key_reach.session_prefix, claims.session_prefix, str.startswith
        ),
    )
    shared = frozenset(claims.shared or ())
    check_team_member(reach, shared, "shared", "user_id")
    if key_reach.user_id is not None and shared - {key_reach.user_id}:
        raise UnauthenticatedError("the token claims shared memories, but its key is limited to one user")
    return access._replace(
        rights=rights & MEMORY_RIGHTS if reach.is_limited else rights,
        reach=reach,
        shared=shared,
        expires_at_ms=token_expiry_ms(access, claims.exp),
    )


def token_expiry_ms(access: Access, expires_s: float) -> int:
    """Return when a token expires that was signed with a key of this access, in milliseconds since 1970: not after the key."""
    return min(int(1000 * expires_s), access.expires_at_ms or int(1000 * expires_s))


def _restrict_field(
    name: str, key_limit: str | None, claimed: str | UnsetType, is_within: Callable[[str, str], bool] = str.__eq__
) -> str | None:
    if claimed is UNSET:
        return key_limit
    if key_limit is not None and not is_within(claimed, key_limit):
        raise UnauthenticatedError(f"the token claims another {name} than its key is limited to")
    return claimed
