"""Tokens that the holder of a key signs: what is left of the key, and for how long. They are made as docs/security.md says, with a library."""

import json
from typing import Any

import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from engram.events import SessionRestriction
from tests.api.auth.keyed import KeyedClient
from tests.api.node import NOW_MS, Node

NOW_S = NOW_MS // 1000
BASE_62 = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"


def sign_token(key: str, *, alg: str = "EdDSA", kid: str | None = None, **claims: Any) -> str:
    _, key_id, secret = key.split("_")
    number = 0
    for digit in secret[:43]:
        number = 62 * number + BASE_62.index(digit)
    signer: Any = Ed25519PrivateKey.from_private_bytes(number.to_bytes(32, "big"))
    payload = {"exp": NOW_S + 3600, **claims}
    return jwt.encode(
        payload,
        jwt.Key.load(signer if alg == "EdDSA" else "x" * 32, alg),
        algorithm=alg,
        headers={"kid": kid or key_id},
    )


async def test_a_token_has_the_rights_of_its_key(keyed: KeyedClient) -> None:
    status, me = await keyed.request("GET", "/me", sign_token(keyed.keys["write"]))

    assert (status, me["rights"], me["expires_at"]) == (200, ["write"], "2026-05-01T01:00:00.000Z")


async def test_a_token_sees_and_writes_only_what_it_claims(keyed: KeyedClient, node: Node) -> None:
    owner = keyed.keys["tenant"]
    for session_id, user_id in (("s1", "ann"), ("s2", "bob")):
        await keyed.request("POST", "/sessions", owner, json={"session_id": session_id, "user_id": user_id})
    anns = sign_token(owner, user_id="ann", rights=["read", "write"])

    assert [each["session_id"] for each in (await keyed.request("GET", "/sessions", anns))[1]["sessions"]] == ["s1"]
    message = {"role": "user", "content": "x"}
    assert (await keyed.request("POST", "/sessions/s2/messages", anns, json=message))[0] == 404
    assert (await keyed.request("DELETE", "/sessions/s1", anns))[1]["code"] == "forbidden"
    assert (await keyed.request("POST", "/sessions/s3/messages", anns, json=message))[0] == 204
    assert (await keyed.request("GET", "/sessions/s3", owner))[1]["user_id"] == "ann"
    first = node.entries[-1][0]
    assert (first.by, first.reach) == (owner.split("_")[1], SessionRestriction(user_id="ann"))
    assert (await keyed.request("GET", "/export", sign_token(owner, user_id="ann")))[1]["code"] == "forbidden"


async def test_a_token_ends_with_its_key(keyed: KeyedClient) -> None:
    _, created = await keyed.create_key(keyed.keys["tenant"], rights=["read"])
    signed = sign_token(created["key"])
    assert (await keyed.request("GET", "/sessions", signed))[0] == 200

    await keyed.request("DELETE", f"/keys/{created['id']}", keyed.keys["tenant"])

    status, problem = await keyed.request("GET", "/sessions", signed)
    assert (status, problem["detail"]) == (401, f"the key {created['id']} was revoked")


@pytest.mark.parametrize(
    ("claims", "expected_detail"),
    [
        ({"exp": NOW_S}, "has expired"),
        ({"exp": NOW_S + 90_000}, "longer than 24 hours"),
        ({"exp": 1e999}, "claims of the token are invalid"),
        ({"exp": None}, "claims of the token are invalid"),
        ({"nbf": NOW_S + 600}, "not valid yet"),
        ({"rights": ["write"]}, "rights that its key does not have: write"),
        ({"rights": ["operator"]}, "rights that its key does not have"),
        ({"user_id": "bob"}, "another user_id than its key is limited to"),
        ({"session_prefix": "mail-"}, "another session_prefix than its key is limited to"),
        ({"session_prefix": None}, "claims of the token are invalid"),
        ({"user": "ann"}, "unknown field `user`"),
        ({"alg": "HS256"}, "not signed with the key that it names"),
        ({"kid": "000000000000"}, "names a key that this node does not know"),
    ],
    ids=lambda value: json.dumps(value) if isinstance(value, dict) else "",
)
async def test_a_token_with_invalid_claims_is_refused(
    keyed: KeyedClient, claims: dict[str, Any], expected_detail: str
) -> None:
    _, created = await keyed.create_key(keyed.keys["tenant"], rights=["read"], user_id="ann", session_prefix="chat-")
    assert (await keyed.request("GET", "/sessions", sign_token(created["key"], session_prefix="chat-1")))[0] == 200

    status, problem = await keyed.request("GET", "/sessions", sign_token(created["key"], **claims))

    assert status == 401
    assert expected_detail in problem["detail"]


async def test_a_token_signed_with_another_key_is_refused(keyed: KeyedClient) -> None:
    read, operator = keyed.keys["read"], keyed.keys["operator"]

    assert (await keyed.request("GET", "/metrics", sign_token(read, kid=operator.split("_")[1])))[0] == 401


async def test_a_key_that_a_token_makes_ends_with_the_token(keyed: KeyedClient) -> None:
    admin = sign_token(keyed.keys["tenant"])

    assert (await keyed.create_key(admin, rights=["read"]))[1]["code"] == "forbidden"
    assert (await keyed.create_key(admin, rights=["read"], expires_at="2026-05-01T00:30:00Z"))[0] == 200


@pytest.mark.parametrize("path", ["/users/bob/prompt", "/users/bob/look_up"])
async def test_a_member_reads_only_the_shared_memories_that_a_token_names(keyed: KeyedClient, path: str) -> None:
    app = keyed.keys["tenant"]
    for user_id, text in (
        ("apollo", "We launch in May."),
        ("zeus", "We launch in June."),
        ("bob", "When do we launch?"),
    ):
        await keyed.request("POST", f"/users/{user_id}/messages", app, json={"role": "user", "content": text})
    _, own = await keyed.create_key(app, rights=["read"], user_id="bob")
    member = sign_token(app, user_id="bob", shared=["apollo"])

    async def ask(key: str, *shared: str) -> tuple[int, str]:
        status, body = await keyed.request("POST", path, key, json={"shared": shared})
        return status, json.dumps(body)

    assert "in May" in (await ask(member, "apollo", "bob"))[1]
    assert "in May" not in (await ask(member))[1]
    assert "in May" not in (await ask(sign_token(app, user_id="bob", agent_id="bot", shared=["apollo"]), "apollo"))[1]
    for key, name in ((member, "zeus"), (member, "nobody"), (own["key"], "apollo")):
        status, problem = await ask(key, name)
        assert (status, f"shared has '{name}'" in problem, "--shared" in problem) == (403, True, True)
    assert "and the teams 'apollo'" in (await ask(member, "zeus"))[1]
    assert (await ask(sign_token(own["key"], shared=["apollo"]), "apollo"))[0] == 401
    status, problem = await ask(sign_token(app, shared=["apollo"]), "apollo")
    assert (status, "but no 'user_id'" in problem) == (401, True)
    assert "in May" not in json.dumps((await keyed.request("GET", "/users/apollo/messages", member))[1])
