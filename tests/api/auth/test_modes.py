"""ENGRAM_AUTH: programs that have no key yet, and a proxy that asks for keys itself."""

import aiohttp
import pytest

from engram.api.app import build_application
from engram.api.auth.authenticator import KEY_HEADER, Authenticator, AuthSetting
from engram.api.auth.key_format import generate_key, parse_key
from engram.api.auth.tokens import TokenClaims, sign_token
from engram.api.server import HttpServer
from engram.errors import NotReadyError, UnauthenticatedError
from tests.api.auth.keyed import KeyedClient
from tests.api.node import Node, StoppedClock

MESSAGE = {"role": "user", "content": "hello"}


class AuthModeServer:
    """A node that has keys, and then asks for them in another way."""

    def __init__(self, node: Node) -> None:
        self._node = node

    async def start(self, mode: AuthSetting) -> HttpServer:
        self._node.authenticator = Authenticator(
            lambda: self._node.store.keyring, auth_setting=mode, clock=StoppedClock()
        )
        server = HttpServer(build_application(self._node.services()), host="127.0.0.1", port=0, stop_s=1)
        await server.start()
        return server


@pytest.mark.slow
@pytest.mark.parametrize("mode", ["optional", "off"])
async def test_requests_without_a_key_are_accepted_if_the_auth_mode_allows_it(
    keyed: KeyedClient, node: Node, mode: AuthSetting
) -> None:
    _, limited = await keyed.create_key(keyed.keys["tenant"], rights=["read"], user_id="ann")
    server = await AuthModeServer(node).start(mode)
    async with aiohttp.ClientSession(server.url) as http:
        other = KeyedClient(http, keyed.keys)
        _, me = await other.request("GET", "/me")
        written, _ = await other.request("POST", "/sessions/s1/messages", json=MESSAGE)
        with_limits, _ = await other.request("GET", "/sessions/s1", limited["key"])
        with_error, _ = await other.request("GET", "/sessions/s1", f"{limited['key']}x")
        _, mine = await other.request("GET", "/me", limited["key"])
        await (await http.get("/health")).read()
        metrics = await (await http.get("/metrics", headers={"X-API-Key": keyed.keys["operator"]})).text()
        counted = 'engram_http_keyless_total{route="/sessions/{session_id}/messages"} 1' in metrics
    await server.stop()

    assert (me["mode"], me["tenant"], written) == (mode, "default", 204)
    assert 'engram_http_keyless_total{route="/health"}' not in metrics  # it takes no key in any mode
    if mode == "optional":  # who has a key is held to it
        assert (with_limits, with_error, mine["rights"], counted) == (404, 401, ["read"], True)
    else:
        assert (with_limits, with_error, mine["key"], counted) == (200, 200, None, False)


@pytest.mark.parametrize(
    ("kind", "is_joining", "error"),
    [
        ("key", True, NotReadyError),
        ("token", True, NotReadyError),
        ("typo", True, UnauthenticatedError),
        ("key", False, UnauthenticatedError),
    ],
)
def test_a_joining_node_sends_an_unknown_key_to_other_nodes(
    kind: str, *, is_joining: bool, error: type[Exception]
) -> None:
    authenticator = Authenticator(operator_key=lambda: bytes(32), is_joining=lambda: is_joining)
    key, _ = generate_key()
    secrets = {"key": key, "token": sign_token(parse_key(key), TokenClaims(exp=2**32)), "typo": key[:-1]}
    headers = {KEY_HEADER: secrets[kind]}

    with pytest.raises(error):
        authenticator.authorize(authenticator.authenticate_cached(headers), headers, "read")
