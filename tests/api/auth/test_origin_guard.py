"""Who is answered, and with which headers, over HTTP: names and pages stand in headers, every request goes to this node."""

import string
from collections.abc import AsyncIterator, Mapping

import msgspec
import pytest
from aiohttp import ClientSession
from hypothesis import given
from hypothesis import strategies as st
from multidict import CIMultiDict

from engram.api.app import build_application
from engram.api.auth.origin_guard import LOOPBACK_HOSTS, OriginGuard, is_cross_origin
from engram.api.server import HttpServer
from engram.errors import InvalidError
from tests.api.fake_cluster import FakeCluster
from tests.api.node import Node
from tests.api.wire import RawResponse, exchange, request
from tests.fake_openai import FakeOpenAI

APP = "https://app.example"
MESSAGE = b'{"role":"user","content":"I am allergic to nuts"}'
FOREIGN_PAGE = "Origin: https://evil.example\r\n"

OWN: list[Mapping[str, str]] = [
    {},
    {"Host": "127.0.0.1:3000"},
    {"Host": "127.0.0.1:3000", "Origin": "http://127.0.0.1:3000"},
    {"Host": "LOCALHOST:3000", "Origin": "http://localhost:3000"},
    {"Host": "[::1]:3000", "Origin": "http://[::1]:3000"},
    {"Host": "memory.lan", "Origin": "http://memory.lan"},
    {"Host": "memory.lan:80", "Origin": "http://memory.lan"},
    {"Host": "memory.lan", "Origin": "https://memory.lan"},  # a proxy in front speaks TLS
    {"Host": "engram:3000", "Origin": "http://memory.lan:8080", "X-Forwarded-Host": "memory.lan:8080, inner"},
    {"Host": "engram:3000", "Origin": "https://memory.lan", "Sec-Fetch-Site": "same-origin"},
    {"Host": "localhost:3000", "Sec-Fetch-Site": "none"},  # typed, or a bookmark
]
FOREIGN: list[Mapping[str, str]] = [
    {"Host": "localhost:3000", "Origin": "https://evil.example"},
    {"Host": "localhost:3000", "Origin": "http://localhost:5173"},
    {"Host": "localhost:3000", "Origin": "http://localhost"},
    {"Host": "localhost:3000", "Origin": "null"},
    {"Host": "null", "Origin": "null"},
    {"Host": "localhost:3000", "Origin": ""},
    {"Host": "localhost:3000", "Origin": "app://localhost:3000"},
    {"Host": "localhost:3000", "Sec-Fetch-Site": "cross-site"},
    {"Host": "localhost:3000", "Sec-Fetch-Site": "same-site", "Origin": "http://localhost:3000"},
    {"Host": "localhost:3000", "Sec-Fetch-Site": "what comes next"},
    {"Origin": "https://evil.example"},
]

hosts = st.text(string.ascii_lowercase, min_size=1)
origin_parts = st.tuples(st.sampled_from(["http", "https"]), hosts, st.integers(1, 65535))


@pytest.fixture
async def guarded(node: Node) -> AsyncIterator[HttpServer]:
    """Return a server whose settings name a host and a page."""
    node.guard = OriginGuard(["memory.example.org"], [APP])
    server = HttpServer(build_application(node.services()), host="127.0.0.1", port=0, stop_s=1)
    await server.start()
    yield server
    await server.stop()


async def send_request(
    server: HttpServer, method: str, target: str, body: bytes = b"", *, host: str = "localhost", headers: str = ""
) -> RawResponse:
    sent = request(method, target, body, headers=headers).replace(b"Host: engram", f"Host: {host}".encode())
    return await exchange(server, sent)


@pytest.mark.parametrize(
    ("method", "target"),
    [
        ("GET", "/sessions"),
        ("GET", "/sessions/s1/context"),
        ("GET", "/export"),
        ("GET", "/backup"),
        ("GET", "/events"),
        ("GET", "/metrics"),
        ("POST", "/sessions"),
        ("POST", "/admin/verify"),
        ("POST", "/cluster/transfer-leadership"),
    ],
)
async def test_neither_a_rebound_name_nor_a_foreign_page_reaches_a_route(
    guarded: HttpServer, node: Node, method: str, target: str
) -> None:
    by_name = await send_request(guarded, method, target, host="rebound.example:3000")
    by_target = await send_request(guarded, method, f"http://rebound.example{target}")
    by_page = await send_request(guarded, method, target, headers=FOREIGN_PAGE)
    by_link = await send_request(
        guarded, method, target, headers="Sec-Fetch-Site: cross-site\r\nSec-Fetch-Mode: no-cors\r\n"
    )

    assert [(response.status, response.json()["code"]) for response in (by_name, by_target, by_page, by_link)] == [
        (421, "unknown_host"),
        (421, "unknown_host"),
        (403, "foreign_page"),
        (403, "foreign_page"),
    ]
    assert "'rebound.example:3000'" in by_name.json()["detail"]
    assert "ENGRAM_HOSTS" in by_name.json()["detail"]
    assert "'https://evil.example'" in by_page.json()["detail"]
    assert "ENGRAM_CORS_ORIGINS" in by_page.json()["detail"]
    assert not any(name.startswith("access-control") for name in by_page.headers)
    assert node.entries == []


async def test_a_refused_host_name_is_logged_once(guarded: HttpServer, caplog: pytest.LogCaptureFixture) -> None:
    for host in ("probe.example", "rebound.example", "rebound.example"):
        await send_request(guarded, "GET", "/ready" if host == "probe.example" else "/sessions", host=host)

    [line] = [record.getMessage() for record in caplog.records if record.levelname == "WARNING"]
    assert "'rebound.example'" in line
    assert "ENGRAM_HOSTS" in line


async def test_a_configured_host_name_is_served(guarded: HttpServer) -> None:
    assert (await send_request(guarded, "GET", "/sessions", host="Memory.Example.org:3000")).status == 200
    assert (await send_request(guarded, "GET", "http://memory.example.org/sessions")).status == 200


async def test_a_member_of_the_cluster_is_known_by_the_name_that_clients_are_sent_to(
    node: Node, cluster: FakeCluster
) -> None:
    node.guard = OriginGuard(members=lambda: [member.http_address for member in cluster.status().members])
    server = HttpServer(build_application(node.services()), host="127.0.0.1", port=0, stop_s=1)
    await server.start()
    try:
        assert (await send_request(server, "GET", "/cluster", host="n2.example:3000")).status == 421
        cluster.http[2] = "n2.example:3000"
        assert (await send_request(server, "GET", "/cluster", host="n2.example:3000")).status == 200
    finally:
        await server.stop()


@pytest.mark.slow
@pytest.mark.parametrize("target", ["/health", "/ready", "/swagger-ui/", "/api-docs/openapi.json"])
async def test_probes_and_links_reach_routes_that_reveal_no_memory(guarded: HttpServer, target: str) -> None:
    """A load balancer's probe names any host, and a link in a foreign page says that it is foreign."""
    link = "Sec-Fetch-Site: cross-site\r\nSec-Fetch-Mode: navigate\r\n"

    assert (await send_request(guarded, "GET", target, host="health-check.example")).status == 200
    assert (await send_request(guarded, "GET", target, headers=link)).status == 200


async def test_an_unknown_host_sees_readiness_without_dependency_details(guarded: HttpServer) -> None:
    response = await send_request(guarded, "GET", "/ready")
    untold = await send_request(guarded, "GET", "/ready", host="rebound.example")

    assert [each["detail"] for each in response.json()["dependencies"]] == ["index 0"]
    assert [(each["name"], each["ready"]) for each in untold.json()["dependencies"]] == [("log", True)]
    assert "index 0" not in untold.body.decode()


async def test_a_configured_origin_may_preflight_write_and_read_responses(guarded: HttpServer, node: Node) -> None:
    page = f"Origin: {APP}\r\nSec-Fetch-Site: cross-site\r\n"
    wants = "Access-Control-Request-Method: POST\r\nAccess-Control-Request-Headers: content-type, prefer\r\n"

    before = await send_request(guarded, "OPTIONS", "/sessions/s1/messages", headers=page + wants)
    written = await send_request(guarded, "POST", "/sessions/s1/messages", MESSAGE, headers=page)
    refused = await send_request(guarded, "POST", "/sessions/s1/messages", b"[]", headers=page)

    assert (before.status, written.status, refused.status) == (204, 204, 400)
    assert before.headers["access-control-allow-headers"] == "content-type, prefer"
    assert "POST" in before.headers["access-control-allow-methods"]
    assert {response.headers["access-control-allow-origin"] for response in (before, written, refused)} == {APP}
    assert "Engram-Index" in written.headers["access-control-expose-headers"]
    assert written.headers["vary"] == "Origin"
    assert len(node.entries) == 1


async def test_other_origins_fail_the_preflight(guarded: HttpServer) -> None:
    wants = FOREIGN_PAGE + "Access-Control-Request-Method: POST\r\n"

    response = await send_request(guarded, "OPTIONS", "/sessions/s1/messages", headers=wants)

    assert response.status == 403
    assert not any(name.startswith("access-control") for name in response.headers)


async def test_a_page_may_read_a_stream(guarded: HttpServer) -> None:
    async with (
        ClientSession(guarded.url, headers={"Origin": APP, "Accept": "text/event-stream"}) as client,
        client.get("/events") as response,
    ):
        assert response.headers["Access-Control-Allow-Origin"] == APP
        assert response.headers["Cache-Control"] == "no-store"


MEMORY = {
    "cache-control": "no-store",
    "x-content-type-options": "nosniff",
    "cross-origin-resource-policy": "same-origin",
}


@pytest.mark.parametrize(
    ("target", "headers"),
    [
        ("/sessions", MEMORY),
        ("/sessions/unknown", MEMORY),
        ("/metrics", MEMORY),
        ("/swagger-ui/", MEMORY | {"cache-control": "no-cache", "referrer-policy": "no-referrer"}),
    ],
)
async def test_responses_carry_browser_security_headers(
    guarded: HttpServer, target: str, headers: Mapping[str, str]
) -> None:
    response = await send_request(guarded, "GET", target)

    assert {name: response.headers.get(name) for name in headers} == headers


@pytest.mark.parametrize(
    "base_url",
    [
        "http://127.0.0.1:11434/v1",
        "http://localhost",
        "http://[::1]:80",
        "https://models.example/v1",
        "http://models.example:1",
        "http://10.0.0.5:8080/v1",
    ],
)
def test_embedder_hosts_may_be_local_or_configured(base_url: str) -> None:
    OriginGuard(embedder_hosts=[*LOOPBACK_HOSTS, "models.example", "10.0.0.5:8080"]).check_embedder(base_url)


@pytest.mark.parametrize(
    "base_url",
    [
        "http://10.0.0.5/v1",
        "http://10.0.0.5:8081/v1",
        "http://models.example.org",
        "http://localhost.example",
        "http://models.example@evil.example",
        "http://models.example\\@evil.example",
        "http://models.example\t.evil.example",
        "http://0.0.0.0:80",
        "ftp://models.example",
        "models.example",
        "http://models.example:port",
        "",
    ],
)
def test_other_embedder_hosts_are_refused(base_url: str) -> None:
    with pytest.raises(InvalidError, match="base_url"):
        OriginGuard(embedder_hosts=[*LOOPBACK_HOSTS, "models.example", "10.0.0.5:8080"]).check_embedder(base_url)


async def test_a_request_for_another_embedder_host_is_refused_without_contacting_it(node: Node) -> None:
    node.guard = OriginGuard(embedder_hosts=[])  # not even one on this machine
    server = HttpServer(build_application(node.services()), host="127.0.0.1", port=0, stop_s=1)
    await server.start()
    try:
        async with FakeOpenAI() as theirs:
            body = msgspec.json.encode({"embedder": "openai", "model": "m", "dimension": 8, "base_url": theirs.url})
            response = await send_request(server, "POST", "/admin/reembed", body)
            target_host = theirs.url.removeprefix("http://")
    finally:
        await server.stop()

    assert response.status == 400
    assert f"'{target_host}'" in response.json()["detail"]
    assert "ENGRAM_EMBEDDER_HOSTS" in response.json()["detail"]
    assert theirs.requests == []


async def test_the_nodes_pages_cannot_be_framed(guarded: HttpServer) -> None:
    policy = (await send_request(guarded, "GET", "/swagger-ui/")).headers["content-security-policy"]

    assert {"frame-ancestors 'none'", "base-uri 'none'", "object-src 'none'", "form-action 'self'"} <= {
        *policy.split("; ")
    }


@pytest.mark.parametrize("headers", OWN)
def test_the_nodes_own_pages_and_programs_are_not_foreign(headers: Mapping[str, str]) -> None:
    assert not is_cross_origin(CIMultiDict(headers))


@pytest.mark.parametrize("headers", FOREIGN)
def test_pages_of_other_origins_are_foreign(headers: Mapping[str, str]) -> None:
    assert is_cross_origin(CIMultiDict(headers))


@given(page=origin_parts, node=origin_parts)
def test_an_origin_is_the_nodes_own_if_host_and_port_match(
    page: tuple[str, str, int], node: tuple[str, str, int]
) -> None:
    headers = {"Host": f"{node[1]}:{node[2]}", "Origin": f"{page[0]}://{page[1]}:{page[2]}"}

    assert is_cross_origin(headers) is (page[1:] != node[1:])


@given(st.text(), st.text(), st.text())
def test_the_guard_handles_any_header(host: str, origin: str, forwarded: str) -> None:
    is_cross_origin({"Host": host, "Origin": origin, "X-Forwarded-Host": forwarded})


def test_only_a_configured_origin_gets_cors_headers() -> None:
    guard = OriginGuard(cors_origins=[APP])

    permissions = [guard.cors_headers({"Origin": origin}) for origin in (APP, "http://app.example")]

    assert [headers.get("Access-Control-Allow-Origin") for headers in permissions] == [APP, None]
    assert guard.cors_headers({}) == {}
