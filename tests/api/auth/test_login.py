"""The console's login: a cookie that counts for the node's own pages, and that any node takes."""

from collections.abc import Mapping
from hashlib import sha256
from http.cookies import SimpleCookie

import aiohttp
import pytest

from engram.api.auth.authenticator import Authenticator
from tests.api.auth.keyed import Keyed
from tests.api.node import Node, StoppedClock

OWN = {"Sec-Fetch-Site": "same-origin"}
JSON = {"Content-Type": "application/json"}
OPERATOR = "k" * 32


async def logged_in(http: aiohttp.ClientSession, key: str, **headers: str) -> tuple[str, str]:
    """Return the name of the cookie, and the cookie as a browser sends it."""
    async with http.post("/console/login", json={"key": key}, headers=headers) as answer:
        assert answer.status == 204, await answer.text()
        [cookie] = SimpleCookie(answer.headers["Set-Cookie"]).values()
        assert (cookie["httponly"], cookie["samesite"], cookie["path"]) == (True, "Strict", "/")
        assert bool(cookie["secure"]) == cookie.key.startswith("__Host-")
        return cookie.key, f"other=1; {cookie.key}={cookie.value}"


@pytest.mark.parametrize(
    ("method", "headers", "status"),
    [
        ("GET", OWN, 200),
        ("GET", JSON, 200),
        ("GET", {"Origin": "http://127.0.0.1:1", **JSON}, 403),
        ("GET", {"Sec-Fetch-Site": "same-site", **JSON}, 403),
        ("GET", {"Sec-Fetch-Site": "none"}, 401),
        ("GET", {}, 401),
        ("POST", {**OWN, **JSON}, 200),
        ("POST", OWN, 401),
        ("POST", {**OWN, "Content-Type": "text/plain"}, 401),
    ],
)
async def test_a_cookie_counts_where_a_page_of_the_node_asks(
    keyed: Keyed, method: str, headers: Mapping[str, str], status: int
) -> None:
    _, cookie = await logged_in(keyed.http, keyed.keys["tenant"])
    body = b"{}" if method == "POST" else None

    async with keyed.http.request(
        method, "/sessions", data=body, headers={"Cookie": cookie, **headers}, skip_auto_headers=["Content-Type"]
    ) as answer:
        assert answer.status == status


async def test_a_login_ends_with_its_key(keyed: Keyed) -> None:
    _, made = await keyed.make(keyed.keys["tenant"], rights=["read"])
    _, cookie = await logged_in(keyed.http, made["key"])
    assert (await keyed.ask("GET", "/sessions", headers={"Cookie": cookie, **OWN}))[0] == 200

    await keyed.ask("DELETE", f"/keys/{made['id']}", keyed.keys["tenant"])

    assert (await keyed.ask("GET", "/sessions", headers={"Cookie": cookie, **OWN}))[0] == 401


async def test_over_tls_the_cookie_is_sent_over_tls_alone(keyed: Keyed) -> None:
    origin = f"https://{keyed.http._base_url.authority}" if keyed.http._base_url else ""  # noqa: SLF001

    assert (await logged_in(keyed.http, keyed.keys["read"]))[0] == "engram-node"
    assert (await logged_in(keyed.http, keyed.keys["read"], Origin=origin, **OWN))[0] == "__Host-engram-node"


async def test_the_login_of_another_node_on_the_same_host_is_left_alone(keyed: Keyed) -> None:
    """Browsers send cookies to every port of a host (RFC 6265, 8.5)."""
    theirs = entrance(OPERATOR).log_in(OPERATOR, "10.0.0.1")
    _, cookie = await logged_in(keyed.http, keyed.keys["read"])

    for said in (f"engram-other={theirs}; {cookie}", f"{cookie}; engram-other={theirs}"):
        assert (await keyed.ask("GET", "/sessions", headers={"Cookie": said, **OWN}))[0] == 200


async def test_no_other_page_logs_in(keyed: Keyed) -> None:
    foreign = {"Sec-Fetch-Site": "cross-site"}
    status, problem = await keyed.ask("POST", "/console/login", json={"key": keyed.keys["read"]}, headers=foreign)

    assert (status, problem["code"]) == (403, "foreign_page")


async def test_an_address_tries_ten_wrong_keys_a_minute(keyed: Keyed) -> None:
    async def tried(key: str) -> int:
        return (await keyed.ask("POST", "/console/login", json={"key": key}))[0]

    assert [await tried("wrong") for _ in range(10)] == [401] * 10
    assert await tried("wrong") == 429
    assert await tried(keyed.keys["read"]) == 429


def entrance(operator_key: str) -> Authenticator:
    return Authenticator(operator_key=lambda: sha256(operator_key.encode()).digest(), clock=StoppedClock())


async def test_every_node_with_the_same_operators_key_takes_the_login(node: Node) -> None:
    token = entrance(OPERATOR).log_in(OPERATOR, "10.0.0.1")
    headers = {"Cookie": f"engram-node={token}", **OWN}

    assert entrance(OPERATOR).visitor(headers).access is not None
    assert entrance("another key, which is as long as that").visitor(headers).access is None
    assert OPERATOR not in token
