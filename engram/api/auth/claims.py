"""The claims of an external issuer's token, in the forms that different issuers use: audience, rights and user.

Rights are in `scope` (RFC 9068, Amazon Cognito), `scp` (Okta, Microsoft Entra ID) or `roles` (Entra ID for programs), each a string
or a list, as `engram:read`; Cognito joins a resource server and its scope as `engram/read`.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

import msgspec

from engram.api.auth.rights import MEMORY_RIGHTS, TENANT_RIGHTS, Access, check_team_member, expand_rights
from engram.errors import InvalidError, UnauthenticatedError
from engram.events import TENANT_DEFAULT, Right, SessionRestriction
from engram.limits import check_id

RIGHTS_CLAIMS: Final = ("scope", "scp", "roles")
"""Claims that can name rights."""

DEFAULT_AUDIENCE_CLAIM: Final = "aud"
DEFAULT_USER_CLAIM: Final = "engram_user"
SHARED_CLAIM: Final = "engram_shared"
"""Names further users whom a token's prompts may read. Whatever is no string in it is ignored."""

_RIGHT_PATTERN = re.compile(rf"engram[:/.]({'|'.join(sorted(TENANT_RIGHTS))})")


class IssuerPolicy(NamedTuple):
    """The settings for an issuer's tokens."""

    issuer: str
    audiences: frozenset[str]
    audience_claim: str = DEFAULT_AUDIENCE_CLAIM
    """Name of the claim with the audience; a token without it is refused."""
    user_claim: str = DEFAULT_USER_CLAIM
    """Name of the claim with the user whose sessions a token is for. Without that claim it is for all sessions of the tenant if this is
    `engram_user`, else it is refused."""
    rights: Sequence[Right] = ()
    """Rights of a token that names none."""


class StandardClaims(msgspec.Struct, frozen=True):
    """The claims that have the same form with every issuer."""

    iss: str
    exp: float
    nbf: float = 0
    engram_tenant: str = TENANT_DEFAULT


class TokenGrant(NamedTuple):
    """What an accepted token grants, and when it is valid."""

    access: Access
    not_before_s: float
    expires_s: float


_decode = msgspec.json.Decoder(dict[str, Any]).decode


def parse_claims(data: bytes, policy: IssuerPolicy) -> TokenGrant:
    """Return the access that the claims of a token grant: never that of an operator.

    Raises:
        UnauthenticatedError: They are malformed, or not for this node; the message says what is missing.
    """
    try:
        payload = _decode(data)
        claims = msgspec.convert(payload, StandardClaims)
    except (msgspec.MsgspecError, RecursionError) as error:
        raise UnauthenticatedError(f"the claims of the token are invalid: {error}") from None
    if claims.iss != policy.issuer:
        raise UnauthenticatedError(f"the token's issuer is {claims.iss!r}, but ENGRAM_JWT_ISSUER names another")
    _check_audience(payload, policy)
    reach = SessionRestriction(user_id=_parse_user_claim(payload, policy.user_claim))
    shared = frozenset(filter(None, _claim_strings(payload.get(SHARED_CLAIM))))
    check_team_member(reach, shared, SHARED_CLAIM, policy.user_claim)
    rights = expand_rights(_parse_rights(payload) or tuple(policy.rights))
    access = Access(
        claims.engram_tenant,
        rights & MEMORY_RIGHTS if reach.is_limited else rights,
        None,
        reach,
        int(1000 * claims.exp),
        shared,
    )
    return TokenGrant(access, claims.nbf, claims.exp)


def _check_audience(payload: Mapping[str, Any], policy: IssuerPolicy) -> None:
    claim = policy.audience_claim
    audiences = _claim_strings(payload.get(claim))
    if not audiences:
        hint = "; ENGRAM_JWT_AUDIENCE_CLAIM can name another claim" if claim == DEFAULT_AUDIENCE_CLAIM else ""
        raise UnauthenticatedError(f"the token has no audience: the claim {claim!r} is missing{hint}")
    if policy.audiences.isdisjoint(audiences):
        raise UnauthenticatedError(
            f"the token is for another audience: {claim!r} is {', '.join(map(repr, audiences))}, but ENGRAM_JWT_AUDIENCE names another"
        )


def _parse_user_claim(payload: Mapping[str, Any], claim: str) -> str | None:
    """Return whose sessions a token is for; None: those of all users of the tenant."""
    if claim not in payload:
        if claim == DEFAULT_USER_CLAIM:
            return None
        raise UnauthenticatedError(f"the token has no {claim!r}, which ENGRAM_JWT_USER_CLAIM names")
    user = payload[claim]
    if not isinstance(user, str):
        raise UnauthenticatedError(f"the claims of the token are invalid: {claim!r} is not a string")
    if claim == "email" and str(payload.get("email_verified", True)).lower() == "false":
        raise UnauthenticatedError("the email address in the token is not verified")
    try:
        return check_id(claim, user)
    except InvalidError as error:
        raise UnauthenticatedError(f"the claims of the token are invalid: {error}") from None


def _parse_rights(payload: Mapping[str, Any]) -> tuple[Right, ...]:
    words = {word for claim in RIGHTS_CLAIMS for text in _claim_strings(payload.get(claim)) for word in text.split()}
    claimed = {match[1] for word in words if (match := _RIGHT_PATTERN.fullmatch(word))}
    return tuple(right for right in sorted(TENANT_RIGHTS) if right in claimed)


def _claim_strings(value: object) -> Sequence[str]:
    """Return the strings of a claim that is a string or a list of strings."""
    return [value] if isinstance(value, str) else list(_filter_strings(value)) if isinstance(value, list) else []


def _filter_strings(values: Sequence[object]) -> Iterator[str]:
    return (value for value in values if isinstance(value, str))
