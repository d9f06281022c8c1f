"""The console's login: a cookie that counts for the node's own pages, and that any node takes."""

from collections.abc import Mapping
from hashlib import sha256
from http.cookies import SimpleCookie

import aiohttp
import pytest

from engram.api.auth.authenticator import Authenticator
from tests.api.auth.keyed import KeyedClient
from tests.api.node import Node, StoppedClock

OWN = {"Sec-Fetch-Site": "same-origin"}
JSON = {"Content-Type": "application/json"}
OPERATOR = "k" * 32


async def log_in(http: aiohttp.ClientSession, key: str, **headers: str) -> tuple[str, str]:
    """Return the name of the cookie, and the cookie as a browser sends it."""
    async with http.post("/console/login", json={"key": key}, headers=headers) as response:
        assert response.status == 204, await response.text()
        [cookie] = SimpleCookie(response.headers["Set-Cookie"]).values()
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
async def test_the_cookie_is_accepted_only_from_the_nodes_own_pages(
    keyed: KeyedClient, method: str, headers: Mapping[str, str], status: int
) -> None:
    _, cookie = await log_in(keyed.http, keyed.keys["tenant"])
    body = b"{}" if method == "POST" else None

    async with keyed.http.request(
        method, "/sessions", data=body, headers={"Cookie": cookie, **headers}, skip_auto_headers=["Content-Type"]
    ) as response:
        assert response.status == status


@pytest.mark.slow
async def test_a_login_ends_with_its_key(keyed: KeyedClient) -> None:
    _, created = await keyed.create_key(keyed.keys["tenant"], rights=["read"])
    _, cookie = await log_in(keyed.http, created["key"])
    assert (await keyed.request("GET", "/sessions", headers={"Cookie": cookie, **OWN}))[0] == 200

    await keyed.request("DELETE", f"/keys/{created['id']}", keyed.keys["tenant"])

    assert (await keyed.request("GET", "/sessions", headers={"Cookie": cookie, **OWN}))[0] == 401


async def test_a_login_over_tls_sets_a_secure_cookie(keyed: KeyedClient) -> None:
    origin = f"https://{keyed.http._base_url.authority}" if keyed.http._base_url else ""  # noqa: SLF001

    assert (await log_in(keyed.http, keyed.keys["read"]))[0] == "engram-node"
    assert (await log_in(keyed.http, keyed.keys["read"], Origin=origin, **OWN))[0] == "__Host-engram-node"


async def test_the_login_of_another_node_on_the_same_host_is_left_alone(keyed: KeyedClient) -> None:
    """Browsers send cookies to every port of a host (RFC 6265, 8.5)."""
    theirs = build_authenticator(OPERATOR).log_in(OPERATOR, "10.0.0.1")
    _, cookie = await log_in(keyed.http, keyed.keys["read"])

    for cookie_header in (f"engram-other={theirs}; {cookie}", f"{cookie}; engram-other={theirs}"):
        assert (await keyed.request("GET", "/sessions", headers={"Cookie": cookie_header, **OWN}))[0] == 200


async def test_a_foreign_page_cannot_log_in(keyed: KeyedClient) -> None:
    foreign = {"Sec-Fetch-Site": "cross-site"}
    status, problem = await keyed.request("POST", "/console/login", json={"key": keyed.keys["read"]}, headers=foreign)

    assert (status, problem["code"]) == (403, "foreign_page")


@pytest.mark.slow
async def test_failed_logins_are_limited_to_ten_a_minute_per_address(keyed: KeyedClient) -> None:
    async def tried(key: str) -> int:
        return (await keyed.request("POST", "/console/login", json={"key": key}))[0]

    assert [await tried("wrong") for _ in range(10)] == [401] * 10
    assert await tried("wrong") == 429
    assert await tried(keyed.keys["read"]) == 429


def build_authenticator(operator_key: str) -> Authenticator:
    return Authenticator(operator_key=lambda: sha256(operator_key.encode()).digest(), clock=StoppedClock())


async def test_every_node_with_the_same_operators_key_takes_the_login(node: Node) -> None:
    token = build_authenticator(OPERATOR).log_in(OPERATOR, "10.0.0.1")
    headers = {"Cookie": f"engram-node={token}", **OWN}

    assert build_authenticator(OPERATOR).authenticate_cached(headers).access is not None
    assert build_authenticator("another key, which is as long as that").authenticate_cached(headers).access is None
    assert OPERATOR not in token
