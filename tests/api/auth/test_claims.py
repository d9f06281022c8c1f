"""Tokens in the forms that issuers give them, and what is said of those that lack something."""

from typing import Any

import msgspec
import pytest

from engram.api.auth.claims import IssuerPolicy, parse_claims
from engram.errors import UnauthenticatedError
from tests.api.node import NOW_MS

ISSUER = "https://login.example"
TERMS = IssuerPolicy(ISSUER, frozenset({"engram"}))
EXPIRES_S = NOW_MS // 1000 + 600


def encode_claims(**fields: Any) -> bytes:
    return msgspec.json.encode({"iss": ISSUER, "exp": EXPIRES_S, **fields})


OKTA = {"aud": "engram", "scp": ["openid", "engram:read"], "sub": "ann@example.com", "uid": "00u1"}
ENTRA_USER = {"aud": "engram", "scp": "engram.read engram.write", "oid": "9a1", "sub": "pair-wise"}
ENTRA_PROGRAM = {"aud": "engram", "roles": ["engram:tenant"], "oid": "7c2", "sub": "7c2"}
COGNITO = {"client_id": "engram", "scope": "engram/read aws.cognito.signin.user.admin", "sub": "u1", "username": "ann"}
GOOGLE = {"aud": "engram", "azp": "engram", "sub": "1072", "email": "ann@example.com", "email_verified": True}


@pytest.mark.parametrize(
    ("fields", "terms", "rights", "user"),
    [
        (OKTA, TERMS, {"read"}, None),
        (OKTA, TERMS._replace(user_claim="sub"), {"read"}, "ann@example.com"),
        (ENTRA_USER, TERMS._replace(user_claim="oid"), {"read", "write"}, "9a1"),
        (ENTRA_PROGRAM, TERMS, {"read", "write", "forget", "tenant"}, None),
        (COGNITO, TERMS._replace(audience_claim="client_id", user_claim="username"), {"read"}, "ann"),
        (GOOGLE, TERMS._replace(user_claim="email", rights=("read", "write")), {"read", "write"}, "ann@example.com"),
        (GOOGLE, TERMS, set(), None),
        (
            {"aud": ["x", "engram"], "roles": "engram:forget", "scope": ["a engram:read"]},
            TERMS,
            {"forget", "read"},
            None,
        ),
        (
            {"aud": "engram", "scp": [1, {"a": 2}, "engram:operator", "xengram:read", "engram:ready"]},
            TERMS,
            set(),
            None,
        ),
        ({"aud": "engram", "scope": "engram:write"}, TERMS._replace(rights=("read",)), {"write"}, None),
    ],
)
def test_rights_and_user_are_read_from_each_issuers_claims(
    fields: dict[str, Any], terms: IssuerPolicy, rights: set[str], user: str | None
) -> None:
    access = parse_claims(encode_claims(**fields), terms).access

    assert (access.rights, access.reach.user_id, access.expires_at_ms) == (rights, user, 1000 * EXPIRES_S)


@pytest.mark.parametrize(
    ("fields", "terms", "expected_detail"),
    [
        (
            COGNITO,
            TERMS,
            "has no audience: the claim 'aud' is missing; ENGRAM_JWT_AUDIENCE_CLAIM can name another claim",
        ),
        ({**COGNITO, "client_id": "x"}, TERMS._replace(audience_claim="client_id"), "'client_id' is 'x'"),
        (GOOGLE, TERMS._replace(user_claim="oid"), "has no 'oid', which ENGRAM_JWT_USER_CLAIM names"),
        ({**GOOGLE, "email_verified": False}, TERMS._replace(user_claim="email"), "not verified"),
        ({**GOOGLE, "email_verified": "false"}, TERMS._replace(user_claim="email"), "not verified"),
        ({**OKTA, "sub": ""}, TERMS._replace(user_claim="sub"), "sub has 0 characters"),
        ({**OKTA, "sub": ["ann"]}, TERMS._replace(user_claim="sub"), "'sub' is not a string"),
        ({**OKTA, "engram_user": None}, TERMS, "'engram_user' is not a string"),
        ({**OKTA, "iss": f"{ISSUER}/"}, TERMS, f"issuer is '{ISSUER}/', but ENGRAM_JWT_ISSUER names another"),
        ({**OKTA, "exp": None}, TERMS, r"Expected `float`, got `null` - at `\$.exp`"),
    ],
)
def test_a_missing_claim_is_named_in_the_error(
    fields: dict[str, Any], terms: IssuerPolicy, expected_detail: str
) -> None:
    with pytest.raises(UnauthenticatedError, match=expected_detail):
        parse_claims(encode_claims(**fields), terms)


@pytest.mark.parametrize(
    ("fields", "shared"),
    [
        ({"engram_shared": ["a b", "c"]}, {"a b", "c"}),
        ({"engram_shared": "a b"}, {"a b"}),
        ({"shared": ["c"]}, set()),
        ({"engram_shared": None}, set()),
        ({"engram_shared": [17, "c"]}, {"c"}),
        ({"engram_shared": {"c": 1}}, set()),
    ],
)
def test_an_issuer_names_the_shared_memories_of_its_user(fields: dict[str, Any], shared: set[str]) -> None:
    assert parse_claims(encode_claims(**OKTA, engram_user="ann", **fields), TERMS).access.shared == shared


def test_teams_without_a_user_do_not_open_the_tenant() -> None:
    with pytest.raises(UnauthenticatedError, match="'engram_shared', but no 'engram_user'"):
        parse_claims(encode_claims(**OKTA, engram_shared=["apollo"]), TERMS)
