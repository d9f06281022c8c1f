"""Tokens of an issuer of the operator's own, whose keys an HTTPS server of these tests publishes."""

import asyncio
import json
import ssl
from collections.abc import AsyncIterator, Mapping
from hashlib import sha256
from pathlib import Path
from typing import Any

import aiohttp
import jwt
import pytest
from aiohttp import web
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa

from engram.api.auth.authenticator import Authenticator
from engram.api.auth.claims import IssuerPolicy
from engram.api.auth.oidc import OidcIssuer
from engram.api.auth.tokens import load_jws
from engram.api.handlers import readiness
from engram.errors import ConfigError, UnauthenticatedError
from engram.events import SessionRestriction
from tests.api.auth.keyed import KeyedClient
from tests.api.node import NOW_MS, Node, StoppedClock
from tests.certificates import HOST, CertificateFiles, issue_certificate, new_authority

NAME, AUDIENCE = "https://login.example", "engram"
TERMS = IssuerPolicy(NAME, frozenset({AUDIENCE}))
OPERATOR = "k" * 32
AUTHORITY = new_authority()

SIGNERS: Mapping[str, Any] = {
    "RS256": rsa.generate_private_key(65537, 2048),
    "ES256": ec.generate_private_key(ec.SECP256R1()),
    "EdDSA": ed25519.Ed25519PrivateKey.generate(),
    "ES384": ec.generate_private_key(ec.SECP384R1()),
}


def build_public_jwk(algorithm: str, kid: str) -> dict[str, Any]:
    """Return the public half of a signer as issuers publish it."""
    jwk = jwt.get_algorithm_by_name(algorithm).to_jwk(SIGNERS[algorithm].public_key(), as_dict=True)
    return {**jwk, "kid": kid, "use": "sig"}


def sign_token(algorithm: str = "EdDSA", kid: str | None = None, **claims: Any) -> str:
    payload = {"iss": NAME, "aud": AUDIENCE, "exp": NOW_MS // 1000 + 600, "scope": "openid engram:read", **claims}
    return jwt.encode(
        payload, jwt.Key.load(SIGNERS[algorithm], algorithm), algorithm=algorithm, headers={"kid": kid or algorithm}
    )


class Clock(StoppedClock):
    """A clock that a test moves."""

    at_s = 0.0

    def monotonic_s(self) -> float:
        return self.at_s


class Publisher:
    """What the server answers."""

    def __init__(self) -> None:
        self.keys = [build_public_jwk(algorithm, algorithm) for algorithm in SIGNERS]
        self.status = 200
        self.request_count = 0
        self.url = ""

    async def __call__(self, _: web.BaseRequest) -> web.Response:
        self.request_count += 1
        return web.json_response({"keys": self.keys}, status=self.status, headers={"Location": "/elsewhere"})


@pytest.fixture
async def publisher(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Publisher]:
    pair, roots = CertificateFiles(tmp_path / "tls.crt", tmp_path / "tls.key"), tmp_path / "ca.crt"
    pair.write(issue_certificate(AUTHORITY))
    roots.write_bytes(AUTHORITY.pem.certificate)
    monkeypatch.setenv("SSL_CERT_FILE", str(roots))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*pair)
    publisher = Publisher()
    runner = web.ServerRunner(web.Server(publisher))
    await runner.setup()
    site = web.TCPSite(runner, "127.0.0.1", 0, ssl_context=context)
    await site.start()
    publisher.url = f"https://{HOST}:{runner.addresses[0][1]}/keys"
    yield publisher
    await runner.cleanup()


@pytest.fixture
def clock() -> Clock:
    return Clock()


@pytest.fixture
def issuer(publisher: Publisher, clock: Clock) -> OidcIssuer:
    return OidcIssuer(TERMS, publisher.url, clock)


@pytest.fixture
def authenticator(node: Node, issuer: OidcIssuer, clock: Clock) -> None:
    """Let the node ask for tokens of the issuer; ask for it before `http`."""
    digest = sha256(OPERATOR.encode()).digest()
    node.authenticator = Authenticator(
        lambda: node.store.keyring, operator_key=lambda: digest, issuer=issuer, clock=clock
    )


@pytest.fixture
def client(authenticator: None, http: aiohttp.ClientSession) -> KeyedClient:
    return KeyedClient(http, {"operator": OPERATOR})


@pytest.mark.parametrize("algorithm", ["RS256", "ES256", "EdDSA"])
async def test_a_token_has_the_rights_of_its_scope(client: KeyedClient, algorithm: str) -> None:
    status, me = await client.request("GET", "/me", sign_token(algorithm))

    assert (status, me["rights"], me["tenant"], me["key"]) == (200, ["read"], "default", None)
    assert (await client.request("POST", "/sessions", sign_token(algorithm)))[1]["code"] == "forbidden"
    assert (await client.request("GET", "/sessions"))[0] == 401


@pytest.mark.slow
async def test_a_user_of_the_issuer_sees_and_writes_to_his_sessions_alone(client: KeyedClient, node: Node) -> None:
    await client.request("PUT", "/tenants/acme", OPERATOR)
    claims = {"scope": "engram:read engram:write engram:tenant", "engram_tenant": "acme"}
    ann, bob = (sign_token(engram_user=user, **claims) for user in ("ann", "bob"))
    message = {"role": "user", "content": "x"}

    assert (await client.request("POST", "/sessions/s1/messages", ann, json=message))[0] == 204
    assert node.entries[-1][0].reach == SessionRestriction(user_id="ann")
    assert (await client.request("GET", "/sessions/s1", ann))[1]["user_id"] == "ann"
    assert (await client.request("GET", "/sessions/s1", bob))[0] == 404
    assert (await client.request("POST", "/sessions/s1/messages", bob, json=message))[0] == 404
    assert (await client.request("GET", "/export", ann))[1]["code"] == "forbidden"

    await client.request("DELETE", "/tenants/acme", OPERATOR)
    assert (await client.request("GET", "/sessions/s1", ann))[0] == 401


@pytest.mark.slow
@pytest.mark.parametrize(
    ("claims", "expected_detail"),
    [
        ({"iss": "https://else.example"}, "ENGRAM_JWT_ISSUER names another"),
        ({"nbf": NOW_MS // 1000 + 90}, "it begins 90 s after this node's time, and 60 s are allowed"),
        ({"aud": ["another"]}, "for another audience"),
        ({"exp": NOW_MS // 1000}, "has expired"),
        ({"engram_user": None}, "claims of the token are invalid"),
        ({"engram_tenant": "nobody"}, "'nobody', which does not exist"),
        ({"algorithm": "ES384"}, "neither this node nor its issuer knows"),
        ({"algorithm": "ES256", "kid": "EdDSA"}, "not signed with the key that it names"),
    ],
    ids=json.dumps,
)
async def test_a_token_that_is_not_for_this_node_is_refused(
    client: KeyedClient, claims: dict[str, Any], expected_detail: str
) -> None:
    status, problem = await client.request("GET", "/sessions", sign_token(**claims))

    assert (status, problem["code"]) == (401, "unauthenticated")
    assert expected_detail in problem["detail"]


@pytest.mark.slow
async def test_the_error_for_a_token_without_rights_names_the_claim(client: KeyedClient) -> None:
    _, problem = await client.request("GET", "/sessions", sign_token(scope="openid"))

    assert "this token names none in scope, scp, roles" in problem["detail"]


async def test_ed25519_may_have_the_name_of_rfc_9864(publisher: Publisher, issuer: OidcIssuer) -> None:
    publisher.keys = [{**build_public_jwk("EdDSA", "new"), "alg": "Ed25519"}]
    await issuer.refresh_keys()
    named = load_jws().encode(
        jwt.PyJWS().decode(sign_token(), jwt.Key.load(SIGNERS["EdDSA"].public_key(), "EdDSA"), algorithms=["EdDSA"]),
        jwt.Key.load(SIGNERS["EdDSA"], "Ed25519", jws=load_jws()), algorithm="Ed25519", headers={"kid": "new"},
    )  # fmt: skip

    assert issuer.verify_token(named, "new").rights == {"read"}
    assert issuer.verify_token(sign_token(kid="new"), "new").rights == {"read"}


class Proxy:
    """Leads to `port` of this machine whatever is asked for, as a proxy that alone reaches the issuer."""

    def __init__(self, port: int) -> None:
        self._port = port
        self.requests: list[bytes] = []

    async def __call__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.requests.append((await reader.readuntil(b"\r\n\r\n")).split(b"\r\n")[0])
        if not self._port:
            writer.write(b"HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n")
            writer.close()
            return
        theirs, ours = await asyncio.open_connection("127.0.0.1", self._port)
        writer.write(b"HTTP/1.1 200 OK\r\n\r\n")
        async with asyncio.TaskGroup() as group:
            group.create_task(pass_on(reader, ours))
            group.create_task(pass_on(theirs, writer))


async def pass_on(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    while data := await reader.read(65536):
        writer.write(data)
    writer.close()


@pytest.mark.parametrize("leads", [True, False])
async def test_the_issuer_is_reached_through_the_environments_proxy(
    publisher: Publisher, clock: Clock, monkeypatch: pytest.MonkeyPatch, *, leads: bool
) -> None:
    """Without a proxy that leads there it is asked directly, as before there were any."""
    port = int(publisher.url.split(":")[2].partition("/")[0])
    proxy = Proxy(port if leads else 0)
    server = await asyncio.start_server(proxy, "127.0.0.1", 0)
    monkeypatch.setenv("HTTPS_PROXY", f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}")
    monkeypatch.setenv("NO_PROXY", "")
    issuer = OidcIssuer(TERMS, publisher.url.replace(f":{port}", ":1") if leads else publisher.url, clock)

    await issuer.refresh_keys()
    server.close()

    assert issuer.last_error == ""
    assert issuer.verify_token(sign_token(), "EdDSA").rights == {"read"}
    assert len(proxy.requests) == 1


async def test_operators_see_why_the_issuers_keys_cannot_be_read(publisher: Publisher, issuer: OidcIssuer) -> None:
    publisher.status = 503
    await issuer.refresh_keys()

    assert "status 503" in readiness.issuer_status(issuer.last_error).detail
    with pytest.raises(UnauthenticatedError, match="cannot read from its issuer: /ready says why"):
        issuer.verify_token(sign_token(), "EdDSA")


async def test_nobody_becomes_an_operator_by_a_token(client: KeyedClient) -> None:
    _, me = await client.request("GET", "/me", sign_token(scope="engram:operator engram:tenant"))

    assert me["rights"] == ["forget", "read", "tenant", "write"]


async def test_an_unknown_signing_key_is_fetched_at_most_once_a_minute(
    client: KeyedClient, publisher: Publisher, clock: Clock
) -> None:
    async def status(kid: str) -> int:
        return (await client.request("GET", "/me", sign_token(kid=kid)))[0]

    assert await status("EdDSA") == 200
    publisher.keys.append(build_public_jwk("EdDSA", "new"))
    assert [await status("new") for _ in range(3)] == [401] * 3
    assert publisher.request_count == 1
    clock.at_s += 60
    assert await status("new") == 200
    assert publisher.request_count == 2


async def test_cached_signing_keys_work_for_a_day_without_the_issuer(
    issuer: OidcIssuer, publisher: Publisher, clock: Clock
) -> None:
    await issuer.refresh_keys()
    publisher.status = 302
    publisher.keys = []
    clock.at_s += 86_400
    await issuer.refresh_keys()
    assert issuer.verify_token(sign_token(), "EdDSA").rights == {"read"}

    clock.at_s += 1
    with pytest.raises(UnauthenticatedError, match="older than a day"):
        issuer.verify_token(sign_token(), "EdDSA")


async def test_signing_keys_can_be_read_from_a_file(tmp_path: Path, clock: Clock) -> None:
    path = tmp_path / "keys.json"
    odd = [{"kty": "oct", "k": "eA", "kid": "x"}, {"kty": "RSA", "alg": [], "kid": "x"}, {"kid": "x"}]
    path.write_text(json.dumps({"keys": [*odd, build_public_jwk("RS256", "RS256")]}))
    issuer = OidcIssuer(TERMS, path, clock)
    await asyncio.to_thread(issuer.load_key_file)
    assert not issuer.has_key("x")

    path.write_text('{"keys": 1}')
    await issuer.refresh_keys()

    assert issuer.verify_token(sign_token("RS256"), "RS256").rights == {"read"}
    with pytest.raises(ConfigError, match="it is not a key set"):
        await asyncio.to_thread(OidcIssuer(TERMS, path, clock).load_key_file)


async def test_adopted_keys_expire_when_those_of_their_reader_do(issuer: OidcIssuer, clock: Clock) -> None:
    await issuer.refresh_keys()
    clock.at_s = 86_000
    adopter = OidcIssuer(TERMS, None, clock)
    adopter.adopt_keys(issuer.loaded_keys)
    assert adopter.verify_token(sign_token(), "EdDSA").rights == {"read"}

    clock.at_s = 86_401

    with pytest.raises(UnauthenticatedError, match="older than a day"):
        adopter.verify_token(sign_token(), "EdDSA")
