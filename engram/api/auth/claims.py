"""The claims of an external issuer's token, in the forms that different issuers use: audience, rights and user.

Rights are in `scope` (RFC 9068, Amazon Cognito), `scp` (Okta, Microsoft Entra ID) or `roles` (Entra ID for programs), each a string
or a list, as `engram:read`; Cognito joins a resource server and its scope as `engram/read`.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

import msgspec

from engram.api.auth.rights import MEMORY, TENANT, Access, granted
from engram.errors import InvalidError, UnauthenticatedError
from engram.events import TENANT_DEFAULT, Reach, Right
from engram.limits import check_id

PLACES: Final = ("scope", "scp", "roles")
"""Claims that can name rights."""

AUDIENCE: Final = "aud"
USER: Final = "engram_user"

_right = re.compile(rf"engram[:/.]({'|'.join(sorted(TENANT))})")


class IssuerPolicy(NamedTuple):
    """The settings for an issuer's tokens."""

    issuer: str
    audiences: frozenset[str]
    audience_claim: str = AUDIENCE
    """Name of the claim with the audience; a token without it is refused."""
    user_claim: str = USER
    """Name of the claim with the user whose sessions a token is for. Without that claim it is for all sessions of the tenant if this is
    `engram_user`, else it is refused."""
    rights: Sequence[Right] = ()
    """Rights of a token that names none."""


class Claims(msgspec.Struct, frozen=True):
    """The claims that have the same form with every issuer."""

    iss: str
    exp: float
    nbf: float = 0
    engram_tenant: str = TENANT_DEFAULT


class Granted(NamedTuple):
    """What an accepted token grants, and when it is valid."""

    access: Access
    not_before_s: float
    expires_s: float


_decode = msgspec.json.Decoder(dict[str, Any]).decode


def read(data: bytes, terms: IssuerPolicy) -> Granted:
    """Return the access that the claims of a token grant: never that of an operator.

    Raises:
        UnauthenticatedError: They are malformed, or not for this node; the message says what is missing.
    """
    try:
        said = _decode(data)
        claims = msgspec.convert(said, Claims)
    except (msgspec.MsgspecError, RecursionError) as error:
        raise UnauthenticatedError(f"the claims of the token are invalid: {error}") from None
    if claims.iss != terms.issuer:
        raise UnauthenticatedError(f"the token's issuer is {claims.iss!r}, but ENGRAM_JWT_ISSUER names another")
    _check_audience(said, terms)
    reach = Reach(user_id=_user(said, terms.user_claim))
    rights = granted(_rights(said) or tuple(terms.rights))
    access = Access(
        claims.engram_tenant, rights & MEMORY if reach.is_limited else rights, None, reach, int(1000 * claims.exp)
    )
    return Granted(access, claims.nbf, claims.exp)


def _check_audience(said: Mapping[str, Any], terms: IssuerPolicy) -> None:
    claim = terms.audience_claim
    named = _texts(said.get(claim))
    if not named:
        known = "; ENGRAM_JWT_AUDIENCE_CLAIM can name another claim" if claim == AUDIENCE else ""
        raise UnauthenticatedError(f"the token has no audience: the claim {claim!r} is missing{known}")
    if terms.audiences.isdisjoint(named):
        raise UnauthenticatedError(
            f"the token is for another audience: {claim!r} is {', '.join(map(repr, named))}, but ENGRAM_JWT_AUDIENCE names another"
        )


def _user(said: Mapping[str, Any], claim: str) -> str | None:
    """Return whose sessions a token is for; None: those of all users of the tenant."""
    if claim not in said:
        if claim == USER:
            return None
        raise UnauthenticatedError(f"the token has no {claim!r}, which ENGRAM_JWT_USER_CLAIM names")
    user = said[claim]
    if not isinstance(user, str):
        raise UnauthenticatedError(f"the claims of the token are invalid: {claim!r} is not a string")
    if claim == "email" and str(said.get("email_verified", True)).lower() == "false":
        raise UnauthenticatedError("the email address in the token is not verified")
    try:
        return check_id(claim, user)
    except InvalidError as error:
        raise UnauthenticatedError(f"the claims of the token are invalid: {error}") from None


def _rights(said: Mapping[str, Any]) -> tuple[Right, ...]:
    words = {word for place in PLACES for text in _texts(said.get(place)) for word in text.split()}
    named = {found[1] for word in words if (found := _right.fullmatch(word))}
    return tuple(right for right in sorted(TENANT) if right in named)


def _texts(value: object) -> Sequence[str]:
    """Return the strings of a claim that is a string or a list of strings."""
    return [value] if isinstance(value, str) else list(_only_texts(value)) if isinstance(value, list) else []


def _only_texts(values: Sequence[object]) -> Iterator[str]:
    return (value for value in values if isinstance(value, str))
