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
from engram.api.auth.oidc import Issuer
from engram.api.auth.tokens import signatures
from engram.api.handlers import readiness
from engram.errors import ConfigError, UnauthenticatedError
from engram.events import Reach
from tests.api.auth.keyed import Keyed
from tests.api.node import NOW_MS, Node, StoppedClock
from tests.certificates import HOST, Pair, issue, new_authority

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


def public(algorithm: str, kid: str) -> dict[str, Any]:
    """Return the public half of a signer as issuers publish it."""
    said = jwt.get_algorithm_by_name(algorithm).to_jwk(SIGNERS[algorithm].public_key(), as_dict=True)
    return {**said, "kid": kid, "use": "sig"}


def token(algorithm: str = "EdDSA", kid: str | None = None, **claims: Any) -> str:
    said = {"iss": NAME, "aud": AUDIENCE, "exp": NOW_MS // 1000 + 600, "scope": "openid engram:read", **claims}
    return jwt.encode(said, SIGNERS[algorithm], algorithm=algorithm, headers={"kid": kid or algorithm})


class Clock(StoppedClock):
    """A clock that a test moves."""

    at_s = 0.0

    def monotonic_s(self) -> float:
        return self.at_s


class Publisher:
    """What the server answers."""

    def __init__(self) -> None:
        self.keys = [public(algorithm, algorithm) for algorithm in SIGNERS]
        self.status = 200
        self.asked = 0
        self.url = ""

    async def __call__(self, _: web.BaseRequest) -> web.Response:
        self.asked += 1
        return web.json_response({"keys": self.keys}, status=self.status, headers={"Location": "/elsewhere"})


@pytest.fixture
async def publisher(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Publisher]:
    pair, roots = Pair(tmp_path / "tls.crt", tmp_path / "tls.key"), tmp_path / "ca.crt"
    pair.write(issue(AUTHORITY))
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
def issuer(publisher: Publisher, clock: Clock) -> Issuer:
    return Issuer(TERMS, publisher.url, clock)


@pytest.fixture
def entrance(node: Node, issuer: Issuer, clock: Clock) -> None:
    """Let the node ask for tokens of the issuer; ask for it before `http`."""
    digest = sha256(OPERATOR.encode()).digest()
    node.entrance = Authenticator(lambda: node.store.keyring, operator_key=lambda: digest, issuer=issuer, clock=clock)


@pytest.fixture
def asking(entrance: None, http: aiohttp.ClientSession) -> Keyed:
    return Keyed(http, {"operator": OPERATOR})


@pytest.mark.parametrize("algorithm", ["RS256", "ES256", "EdDSA"])
async def test_a_token_may_do_what_its_scope_says(asking: Keyed, algorithm: str) -> None:
    status, me = await asking.ask("GET", "/me", token(algorithm))

    assert (status, me["rights"], me["tenant"], me["key"]) == (200, ["read"], "default", None)
    assert (await asking.ask("POST", "/sessions", token(algorithm)))[1]["code"] == "forbidden"
    assert (await asking.ask("GET", "/sessions"))[0] == 401


async def test_a_user_of_the_issuer_sees_and_writes_to_his_sessions_alone(asking: Keyed, node: Node) -> None:
    await asking.ask("PUT", "/tenants/acme", OPERATOR)
    claims = {"scope": "engram:read engram:write engram:tenant", "engram_tenant": "acme"}
    ann, bob = (token(engram_user=user, **claims) for user in ("ann", "bob"))
    message = {"role": "user", "content": "x"}

    assert (await asking.ask("POST", "/sessions/s1/messages", ann, json=message))[0] == 204
    assert node.entries[-1][0].reach == Reach(user_id="ann")
    assert (await asking.ask("GET", "/sessions/s1", ann))[1]["user_id"] == "ann"
    assert (await asking.ask("GET", "/sessions/s1", bob))[0] == 404
    assert (await asking.ask("POST", "/sessions/s1/messages", bob, json=message))[0] == 404
    assert (await asking.ask("GET", "/export", ann))[1]["code"] == "forbidden"

    await asking.ask("DELETE", "/tenants/acme", OPERATOR)
    assert (await asking.ask("GET", "/sessions/s1", ann))[0] == 401


@pytest.mark.parametrize(
    ("claims", "told"),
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
async def test_what_is_not_for_this_node_is_refused(asking: Keyed, claims: dict[str, Any], told: str) -> None:
    status, problem = await asking.ask("GET", "/sessions", token(**claims))

    assert (status, problem["code"]) == (401, "unauthenticated")
    assert told in problem["detail"]


async def test_a_token_without_rights_is_told_where_they_stand(asking: Keyed) -> None:
    _, problem = await asking.ask("GET", "/sessions", token(scope="openid"))

    assert "this token names none in scope, scp, roles" in problem["detail"]


async def test_ed25519_may_have_the_name_of_rfc_9864(publisher: Publisher, issuer: Issuer) -> None:
    publisher.keys = [{**public("EdDSA", "new"), "alg": "Ed25519"}]
    await issuer.renew()
    named = signatures().encode(
        jwt.PyJWS().decode(token(), SIGNERS["EdDSA"].public_key(), algorithms=["EdDSA"]),
        SIGNERS["EdDSA"], algorithm="Ed25519", headers={"kid": "new"},
    )  # fmt: skip

    assert issuer.read(named, "new").rights == {"read"}
    assert issuer.read(token(kid="new"), "new").rights == {"read"}


class Proxy:
    """Leads to `port` of this machine whatever is asked for, as a proxy that alone reaches the issuer."""

    def __init__(self, port: int) -> None:
        self._port = port
        self.asked: list[bytes] = []

    async def __call__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.asked.append((await reader.readuntil(b"\r\n\r\n")).split(b"\r\n")[0])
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
async def test_the_issuer_is_asked_by_the_proxy_of_the_environment(
    publisher: Publisher, clock: Clock, monkeypatch: pytest.MonkeyPatch, *, leads: bool
) -> None:
    """Without a proxy that leads there it is asked directly, as before there were any."""
    port = int(publisher.url.split(":")[2].partition("/")[0])
    proxy = Proxy(port if leads else 0)
    server = await asyncio.start_server(proxy, "127.0.0.1", 0)
    monkeypatch.setenv("HTTPS_PROXY", f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}")
    monkeypatch.setenv("NO_PROXY", "")
    issuer = Issuer(TERMS, publisher.url.replace(f":{port}", ":1") if leads else publisher.url, clock)

    await issuer.renew()
    server.close()

    assert issuer.trouble == ""
    assert issuer.read(token(), "EdDSA").rights == {"read"}
    assert len(proxy.asked) == 1


async def test_why_the_keys_cannot_be_read_is_told_to_operators(publisher: Publisher, issuer: Issuer) -> None:
    publisher.status = 503
    await issuer.renew()

    assert "status 503" in readiness.issuer(issuer.trouble).detail
    with pytest.raises(UnauthenticatedError, match="cannot read from its issuer: /ready says why"):
        issuer.read(token(), "EdDSA")


async def test_nobody_becomes_an_operator_by_a_token(asking: Keyed) -> None:
    _, me = await asking.ask("GET", "/me", token(scope="engram:operator engram:tenant"))

    assert me["rights"] == ["forget", "read", "tenant", "write"]


async def test_a_key_that_is_new_is_fetched_once_a_minute_at_most(
    asking: Keyed, publisher: Publisher, clock: Clock
) -> None:
    async def status(kid: str) -> int:
        return (await asking.ask("GET", "/me", token(kid=kid)))[0]

    assert await status("EdDSA") == 200
    publisher.keys.append(public("EdDSA", "new"))
    assert [await status("new") for _ in range(3)] == [401] * 3
    assert publisher.asked == 1
    clock.at_s += 60
    assert await status("new") == 200
    assert publisher.asked == 2


async def test_without_its_issuer_a_node_takes_what_it_knows_for_a_day(
    issuer: Issuer, publisher: Publisher, clock: Clock
) -> None:
    await issuer.renew()
    publisher.status = 302
    publisher.keys = []
    clock.at_s += 86_400
    await issuer.renew()
    assert issuer.read(token(), "EdDSA").rights == {"read"}

    clock.at_s += 1
    with pytest.raises(UnauthenticatedError, match="older than a day"):
        issuer.read(token(), "EdDSA")


async def test_a_file_can_have_the_keys(tmp_path: Path, clock: Clock) -> None:
    path = tmp_path / "keys.json"
    odd = [{"kty": "oct", "k": "eA", "kid": "x"}, {"kty": "RSA", "alg": [], "kid": "x"}, {"kid": "x"}]
    path.write_text(json.dumps({"keys": [*odd, public("RS256", "RS256")]}))
    issuer = Issuer(TERMS, path, clock)
    await asyncio.to_thread(issuer.read_file)
    assert not issuer.knows("x")

    path.write_text('{"keys": 1}')
    await issuer.renew()

    assert issuer.read(token("RS256"), "RS256").rights == {"read"}
    with pytest.raises(ConfigError, match="it is not a key set"):
        await asyncio.to_thread(Issuer(TERMS, path, clock).read_file)
