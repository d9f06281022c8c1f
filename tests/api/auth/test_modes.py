"""ENGRAM_AUTH: programs that have no key yet, and a proxy that asks for keys itself."""

import aiohttp
import pytest

from engram.api.app import build
from engram.api.auth.authenticator import Asks, Authenticator
from engram.api.server import HttpServer
from tests.api.auth.keyed import Keyed
from tests.api.node import Node, StoppedClock

SAID = {"role": "user", "content": "hello"}


class Moded:
    """A node that has keys, and then asks for them in another way."""

    def __init__(self, node: Node) -> None:
        self._node = node

    async def served(self, asks: Asks) -> HttpServer:
        self._node.entrance = Authenticator(lambda: self._node.store.keyring, asks=asks, clock=StoppedClock())
        server = HttpServer(build(self._node.services()), host="127.0.0.1", port=0, stop_s=1)
        await server.start()
        return server


@pytest.mark.parametrize("asks", ["optional", "off"])
async def test_who_has_no_key_is_let_in_where_a_setting_says_so(keyed: Keyed, node: Node, asks: Asks) -> None:
    _, limited = await keyed.make(keyed.keys["tenant"], rights=["read"], user_id="ann")
    server = await Moded(node).served(asks)
    async with aiohttp.ClientSession(server.url) as http:
        other = Keyed(http, keyed.keys)
        _, me = await other.ask("GET", "/me")
        written, _ = await other.ask("POST", "/sessions/s1/messages", json=SAID)
        with_limits, _ = await other.ask("GET", "/sessions/s1", limited["key"])
        with_error, _ = await other.ask("GET", "/sessions/s1", f"{limited['key']}x")
        _, mine = await other.ask("GET", "/me", limited["key"])
        await (await http.get("/health")).read()
        metrics = await (await http.get("/metrics", headers={"X-API-Key": keyed.keys["operator"]})).text()
        counted = 'engram_http_keyless_total{route="/sessions/{session_id}/messages"} 1' in metrics
    await server.stop()

    assert (me["mode"], me["tenant"], written) == (asks, "default", 204)
    assert 'engram_http_keyless_total{route="/health"}' not in metrics  # it takes no key in any mode
    if asks == "optional":  # who has a key is held to it
        assert (with_limits, with_error, mine["rights"], counted) == (404, 401, ["read"], True)
    else:
        assert (with_limits, with_error, mine["key"], counted) == (200, 200, None, False)
