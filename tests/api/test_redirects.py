"""A write that reaches a node which does not lead: sent to the leader, or refused until there is one."""

import asyncio
from collections.abc import AsyncIterator, Callable
from io import BytesIO
from itertools import count
from pathlib import Path

import msgspec
import pytest
from aiohttp import ClientSession

from engram.api.app import build_application
from engram.api.auth.authenticator import Authenticator
from engram.api.forwarding import ForwardedRequest, ForwardedRequestHandler, ForwardedResponse, build_advertised_urls
from engram.api.leader_routing import redirect_to_leader
from engram.api.route import Route
from engram.api.routes import ROUTES
from engram.api.server import HttpServer
from engram.errors import NoLeaderError, NotLeaderError, TimedOutError
from engram.events import MessageAppended
from engram.import_export.export_format import ExportHeader, ExportWriter
from engram.log.wire.grpc_io import MESSAGE_BYTES_MAX
from tests.api import targets
from tests.api.fake_cluster import FakeCluster
from tests.api.node import Node, StoppedClock, running_node
from tests.api.wire import exchange, read_response, request
from tests.file_formats.samples import build_pdf

WRITES = [route for route in ROUTES if route.writes]
APART = {"/cluster/init", "/console/login", "/console/logout"}
READS = [route for route in ROUTES if not (route.writes or route.runs_in_background or route.path in APART)]
MESSAGE = {"role": "user", "content": "hello"}
MEBIBYTE = 1024 * 1024
NDJSON = {"Content-Type": "application/x-ndjson"}


@pytest.fixture
def follower(cluster: FakeCluster) -> FakeCluster:
    cluster.leader_id = 2
    return cluster


@pytest.fixture
def open_to_other_machines(node: Node) -> None:
    node.authenticator = Authenticator(lambda: node.store.keyring, auth_setting="optional")


def target(route: Route) -> str:
    return targets.target(route.path, session_id="s%2F1")


WRITE_NAMES = {
    "create_session",
    "delete_session",
    "put_visibility",
    "update_session",
    "update_message",
    "merge_user",
    "add_messages",
    "add_user_messages",
    "rewind",
    "rewind_user",
    "consolidate",
    "delete_message",
    "delete_messages",
    "pin_fact",
    "unpin_fact",
    "add_learner",
    "change_membership",
    "transfer_leadership",
    "take_snapshot",
    "import_events",
    "start_reembed",
    "create_key",
    "revoke_key",
    "rotate_key",
    "put_tenant",
    "delete_tenant",
    "put_file",
    "delete_file",
    "put_document",
    "delete_document",
    "change_documents",
    "state_knowledge",
    "forget_statement",
    "state_user_knowledge",
    "forget_user_statement",
    "delete_user",
    "pin_user_fact",
    "unpin_user_fact",
    "correct_user_note",
    "correct_session_note",
    "forget_user_note",
    "forget_session_note",
    "change_learning",
    "learn_user",
    "learn_session",
    "answer_for_user",
    "answer_for_session",
    "forget_user_mentions",
    "forget_session_mentions",
}


def test_all_non_get_routes_are_writes_except_search_and_cluster_init() -> None:
    assert {route.operation_id for route in WRITES} == WRITE_NAMES


@pytest.mark.slow
async def test_a_write_is_sent_to_the_leader(
    subtests: pytest.Subtests, follower: FakeCluster, server: HttpServer, node: Node
) -> None:
    for route in WRITES:
        with subtests.test(route=route.operation_id):
            sent = request(route.method, target(route), headers="X-Request-ID: r1\r\n", host="localhost")
            response = await exchange(server, sent)

            assert (response.status, response.json()["code"]) == (307, "not_leader")
            assert response.headers["location"] == f"http://127.0.0.1:3002{target(route)}"
            assert response.headers["engram-leader"] == "2"
            assert response.headers["engram-index"] == "0"
            assert response.headers["x-request-id"] == "r1"
            assert "retry-after" not in response.headers
            assert (node.entries, follower.done) == ([], [])


async def test_a_node_verifies_itself_whoever_leads(follower: FakeCluster, http: ClientSession) -> None:
    response = await http.post("/admin/verify", allow_redirects=False)

    assert response.status == 202
    assert (await response.json())["what"] == "verify"


async def test_a_node_rebuilds_its_own_whoever_leads(follower: FakeCluster, http: ClientSession) -> None:
    response = await http.post("/admin/rebuild", json={"what": "lancedb"}, allow_redirects=False)

    assert (response.status, (await response.json())["state"]) == (202, "running")


@pytest.mark.slow
@pytest.mark.parametrize("method", ["GET", "HEAD"])
async def test_a_read_is_served_locally(
    subtests: pytest.Subtests, follower: FakeCluster, http: ClientSession, method: str
) -> None:
    for route in READS:
        with subtests.test(route=route.operation_id):
            if route.method == "GET":
                query = {"user_id": "ann"} if route.path.startswith(("/context", "/files")) else {}
                query = {"from": "Ann", "to": "Bob"} if route.path.endswith("/path") else query
                response = await http.request(method, target(route), params=query, allow_redirects=False)
            else:
                response = await http.post(target(route), json=route.example, allow_redirects=False)

            assert response.status in {200, 204, 404}
            assert "Location" not in response.headers


@pytest.mark.parametrize(
    ("sent", "location"),
    [
        ("/sessions/a%2fb%20c/messages?x=1&y=%zz&x=2", "/sessions/a%2fb%20c/messages?x=1&y=%zz&x=2"),
        ("/sessions/s1/messages?", "/sessions/s1/messages?"),
        ("/sessions/a'b\"c/messages", "/sessions/a'b\"c/messages"),
        ("http://engram.internal:80/sessions/s1/messages?a=b", "/sessions/s1/messages?a=b"),
    ],
)
async def test_the_location_has_path_and_query_as_they_came(
    follower: FakeCluster, server: HttpServer, sent: str, location: str
) -> None:
    response = await exchange(server, request("POST", sent, host="localhost"))

    assert response.status == 307
    assert response.headers["location"] == f"http://127.0.0.1:3002{location}"


def test_invalid_url_characters_are_escaped_in_the_location(follower: FakeCluster) -> None:
    error = redirect_to_leader(follower, "/sessions/é\udcff%61/messages")

    assert getattr(error, "location", None) == "http://127.0.0.1:3002/sessions/%C3%A9%FF%61/messages"


def test_a_leader_with_an_ipv6_address_is_in_brackets(cluster: FakeCluster) -> None:
    cluster.leader_id = 3

    error = redirect_to_leader(cluster, "/sessions")

    assert getattr(error, "location", None) == "http://[fd00::3]:3003/sessions"


def no_leader(cluster: FakeCluster) -> None:
    cluster.leader_id = 0


def leader_without_address(cluster: FakeCluster) -> None:
    cluster.leader_id, cluster.http[2] = 2, ""


def leader_with_our_address(cluster: FakeCluster) -> None:
    cluster.leader_id, cluster.http[2] = 2, cluster.http[1]


def no_cluster_yet(cluster: FakeCluster) -> None:
    cluster.leader_id, cluster.cluster_id = 0, ""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("how", "detail"),
    [
        (no_leader, "no leader is known"),
        (leader_without_address, "node 2 leads, but its HTTP address is not known"),
        (leader_with_our_address, "node 2 leads, but says that clients reach it at"),
    ],
    ids=lambda value: getattr(value, "__name__", ""),
)
async def test_a_write_without_a_reachable_leader_gets_retry_after(
    subtests: pytest.Subtests,
    cluster: FakeCluster,
    server: HttpServer,
    node: Node,
    how: Callable[[FakeCluster], None],
    detail: str,
) -> None:
    how(cluster)

    for route in WRITES:
        with subtests.test(route=route.operation_id):
            body = b"A follower reads a file itself." if route.operation_id == "put_file" else b""
            response = await exchange(server, request(route.method, target(route), body))

            assert (response.status, response.json()["code"], response.headers["retry-after"]) == (
                503,
                "no_leader",
                "1",
            )
            assert detail in response.json()["detail"]
            assert "location" not in response.headers
            assert node.entries == []


LEADER_URLS = build_advertised_urls("[fd00::2]:3000", "https://[::]:3443")


@pytest.fixture
async def behind_a_balancer(cluster: FakeCluster, tmp_path: Path) -> AsyncIterator[Node]:
    """Let node 2 lead, under the address that all nodes announce, and return it."""
    leader_with_our_address(cluster)
    folder = tmp_path / "leader"
    folder.mkdir()
    async with running_node(folder) as leading:
        server = HttpServer(build_application(leading.services()), host="127.0.0.1", port=0, stop_s=1)
        await server.start()
        async with ForwardedRequestHandler(server.url, LEADER_URLS) as cluster.leader:
            yield leading
        await server.stop()


@pytest.mark.usefixtures("open_to_other_machines")
@pytest.mark.parametrize(
    ("leader_address", "headers", "status"),
    [
        ("127.0.0.1:3002", {"Host": "node-1:3000"}, 204),
        ("localhost:3002", {"Host": "10.0.0.1:3000"}, 204),
        ("[::1]:3002", {"Host": "[fd00::1]:3000"}, 204),
        ("127.0.0.1:3002", {"Host": "127.internal"}, 204),
        ("127.0.0.1:3002", {"Host": "127.0.0.1:3001", "X-Forwarded-Host": "memory.example"}, 204),
        ("127.0.0.1:3002", {"Host": "LOCALHOST:3001"}, 307),
        ("127.0.0.2:3002", {"Host": "[::1]:3001"}, 307),
        ("10.0.0.2:3002", {"Host": "node-1:3000"}, 307),
        ("10.0.0.2:3002", {"Host": "127.0.0.1:3001"}, 307),
    ],
)
async def test_only_a_client_on_loopback_is_redirected_to_loopback(
    behind_a_balancer: Node, cluster: FakeCluster, http: ClientSession, leader_address: str, headers: dict, status: int
) -> None:
    cluster.http[2] = leader_address

    response = await http.post("/sessions/s1/messages", json=MESSAGE, headers=headers, allow_redirects=False)

    assert (response.status, len(behind_a_balancer.entries)) == (status, int(status == 204))


@pytest.mark.slow
async def test_a_write_that_cannot_be_redirected_is_forwarded(
    behind_a_balancer: Node, node: Node, http: ClientSession
) -> None:
    message = {"role": "user", "content": "hello", "id": "m1"}

    headers = {"Prefer": "return=representation", "X-Request-ID": "r7"}
    done = await http.post("/sessions/a%20b/messages", json=message, headers=headers)
    refused = await http.post("/sessions/a%20b/messages", json={"role": "nobody"})
    deleted = await http.delete("/sessions/a%20b")

    assert (done.status, done.headers["Engram-Index"], done.headers["X-Request-ID"]) == (200, "1", "r7")
    assert (await done.json())["content"] == "hello"
    assert (refused.status, (await refused.json())["code"]) == (400, "invalid_value")
    assert deleted.status == 204
    assert (len(behind_a_balancer.entries), node.entries) == (2, [])
    assert done.headers["Engram-Leader-Url"] == "http://[fd00::2]:3000, https://[fd00::2]:3443"
    assert "Engram-Leader-Url" not in refused.headers


@pytest.mark.node
async def test_a_forwarded_url_arrives_as_it_was_sent(behind_a_balancer: Node, server: HttpServer) -> None:
    names = {"search": "search", "%73earch": "search", "%2E%2E": "..", "a%252Fb": "a%2Fb"}

    responses = [await exchange(server, request("PUT", f"/files/{sent}?user_id=ann", b"Text.")) for sent in names]

    assert [response.json().get("name") for response in responses] == list(names.values())


async def test_a_header_that_cannot_be_forwarded_is_refused(behind_a_balancer: Node, server: HttpServer) -> None:
    sent = request("POST", "/sessions/s1/messages", b"{}").replace(b"\r\n", b"\r\nX-Name: \xff\r\n", 1)

    response = await exchange(server, sent)

    assert (response.status, response.json()["detail"]) == (400, "a header is not UTF-8")


@pytest.mark.node
async def test_a_file_beyond_the_size_of_a_message_between_nodes_is_forwarded_as_its_text(
    behind_a_balancer: Node, node: Node, http: ClientSession
) -> None:
    pdf = build_pdf(["Cats are allowed."]).replace(b"trailer", b"%" + b"x" * MESSAGE_BYTES_MAX + b"\ntrailer")

    stored = await (await http.put("/files/a%2Flease.pdf?user_id=ann", data=BytesIO(pdf))).json()
    repeated = await (await http.put("/files/a%2Flease.pdf?user_id=ann", data=BytesIO(pdf))).json()
    without_owner = await (await http.put("/files/lease.txt", data=b"Some text.")).json()

    assert (stored["name"], stored["pages"], stored["size_bytes"]) == ("a/lease.pdf", 1, len(pdf))
    assert (stored["status"], repeated["status"], without_owner["code"]) == ("created", "unchanged", "invalid_value")
    assert (len(behind_a_balancer.entries), node.entries) == (1, [])


def build_export(lines: int) -> bytes:
    """Return an export with a message a line, of 3 KB each."""
    writer = ExportWriter()
    head = ExportHeader(engram="0.1.0", created_at_ms=1, store_id="s", cluster_id="", after=0, session_id=None)
    data = [writer.encode_header(head)]
    for number in range(1, lines + 1):
        event = MessageAppended(
            session_id="s1", at_ms=number, message_id=f"m{number}", role="user", text=f"{number} " * 700, tokens=700
        )
        data.append(writer.encode_entry(number, [event]))
    return b"".join([*data, writer.encode_trailer(lines)])


@pytest.mark.slow
async def test_an_import_of_any_length_is_forwarded_in_parts(
    behind_a_balancer: Node, node: Node, http: ClientSession
) -> None:
    imported = await http.post("/import", data=BytesIO(build_export(1200)), headers=NDJSON)
    repeated = await http.post("/import?on_conflict=skip", data=BytesIO(build_export(1201)), headers=NDJSON)

    first, second = await imported.json(), await repeated.json()
    assert (imported.status, first["entries"], first["recorded"], first["last_line"]) == (200, 1200, 1200, 1202)
    assert (repeated.status, second["there"], second["recorded"]) == (200, 1200, 1)
    assert (behind_a_balancer.store.applied_index, node.entries) == (second["index"], [])


@pytest.mark.slow
async def test_a_forwarded_import_names_the_invalid_line(behind_a_balancer: Node, http: ClientSession) -> None:
    lines = build_export(1200).splitlines(keepends=True)
    damaged = b"".join([*lines[:1100], b'{"index": 0}\n', *lines[1101:]])
    other = b"".join(lines).replace(b'"text":"1150 ', b'"text":"other ')

    stopped = await http.post("/import", data=BytesIO(damaged), headers=NDJSON)
    session_response = await http.get("/sessions/s1")
    cut = await http.post("/import", data=BytesIO(b"".join(lines[:-1])), headers=NDJSON)
    conflict = await http.post("/import", data=BytesIO(other), headers=NDJSON)
    unknown = await http.post("/import?what=1", data=b"", headers=NDJSON)

    assert (stopped.status, (await stopped.json())["detail"][:10]) == (400, "line 1101 ")
    assert session_response.status == 404, "a follower has what the leader replicates"
    assert len([event for entry in behind_a_balancer.entries for event in entry if event.at_ms]) >= 1099
    assert (cut.status, "ends too early, after line 1201" in (await cut.json())["detail"]) == (400, True)
    assert (conflict.status, (await conflict.json())["detail"][:11]) == (409, "line 1151: ")
    assert (unknown.status, (await unknown.json())["code"]) == (400, "unknown_parameter")


@pytest.mark.slow
async def test_an_import_that_loses_its_leader_reports_its_progress(
    behind_a_balancer: Node, cluster: FakeCluster, http: ClientSession
) -> None:
    answering, counter = cluster.leader, count()

    async def respond(data: bytes) -> bytes:
        assert answering is not None
        if next(counter) == 2:
            raise TimedOutError("it is gone")
        return await answering(data)

    cluster.leader = respond
    stopped = await http.post("/import", data=BytesIO(build_export(1200)), headers=NDJSON)

    assert (stopped.status, (await stopped.json())["code"]) == (504, "outcome_unknown")
    assert "the lines before it are imported: send the same export again" in (await stopped.json())["detail"]


@pytest.fixture
async def keyed_leader(cluster: FakeCluster, node: Node, tmp_path: Path) -> AsyncIterator[tuple[Node, str]]:
    """Let node 2 lead a cluster that asks for keys; return it, and a key that may write."""
    folder = tmp_path / "leader"
    folder.mkdir()
    async with running_node(folder) as leading:
        server = HttpServer(build_application(leading.services()), host="127.0.0.1", port=0, stop_s=1)
        await server.start()
        async with ClientSession(server.url) as client:
            created = await (await client.post("/keys", json={"name": "a test", "rights": ["operator"]})).json()
        cluster.leader_id = 2
        node.authenticator = Authenticator(lambda: leading.store.keyring, clock=StoppedClock())
        async with ForwardedRequestHandler(server.url) as cluster.leader:
            yield leading, created["key"]
        await server.stop()


async def test_a_write_with_a_key_is_forwarded_and_authorized_by_the_leader(
    keyed_leader: tuple[Node, str], http: ClientSession
) -> None:
    leading, key = keyed_leader
    headers = {"Authorization": f"Bearer {key}", "Engram-Tenant": "default"}

    done = await http.post("/sessions/s1/messages", json=MESSAGE, headers=headers, allow_redirects=False)
    refused = await http.post(
        "/sessions/s1/messages", json=MESSAGE, headers={"X-API-Key": "wrong"}, allow_redirects=False
    )
    keyless = await http.post("/sessions/s1/messages", json=MESSAGE, allow_redirects=False)

    assert (done.status, len(leading.entries)) == (204, 2)
    assert leading.entries[-1][0].by is not None
    assert (refused.status, (await refused.json())["code"]) == (401, "unauthenticated")
    assert (keyless.status, (await keyless.json())["code"]) == (401, "unauthenticated")


@pytest.mark.slow
async def test_a_follower_parses_no_file_without_a_key(keyed_leader: tuple[Node, str], http: ClientSession) -> None:
    leading, key = keyed_leader
    image = b"\x89PNG\r\n\x1a\n" + bytes(100)

    refused = await http.put("/files/a.png?user_id=ann", data=image, headers={"X-API-Key": "wrong"})
    stored = await http.put(
        "/files/a.txt?user_id=ann", data=b"Some text.", headers={"X-API-Key": key, "Engram-Tenant": "default"}
    )

    assert (refused.status, stored.status) == (401, 200)
    assert leading.entries[-1][0].by is not None


async def test_a_forwarded_write_is_not_forwarded_again(
    cluster: FakeCluster, server: HttpServer, http: ClientSession
) -> None:
    leader_with_our_address(cluster)

    async with ForwardedRequestHandler(server.url) as cluster.leader:  # which follows as well, by now
        response = await http.post("/sessions/s1/messages", json=MESSAGE)

    assert (response.status, response.headers["Retry-After"]) == (503, "1")
    assert "forwarded the request to this one" in (await response.json())["detail"]


async def test_a_silent_leader_makes_the_outcome_unknown(cluster: FakeCluster, http: ClientSession) -> None:
    leader_with_our_address(cluster)
    heads: list[bytes] = []

    async def hang_up(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        heads.append(await reader.readuntil(b"\r\n\r\n"))
        writer.close()

    async with await asyncio.start_server(hang_up, "127.0.0.1", 0) as listener:
        url = f"http://127.0.0.1:{listener.sockets[0].getsockname()[1]}"
        async with ForwardedRequestHandler(url) as cluster.leader:
            response = await http.put("/sessions/s1/core-memory", json={"fact": "Likes tea."})

    assert (response.status, (await response.json())["code"]) == (504, "outcome_unknown")
    assert len(heads) == 1, "a second attempt could write it twice"


@pytest.mark.slow
async def test_a_write_to_an_uninitialized_node_points_to_cluster_init(
    subtests: pytest.Subtests, cluster: FakeCluster, server: HttpServer
) -> None:
    no_cluster_yet(cluster)

    for route in WRITES:
        with subtests.test(route=route.operation_id):
            response = await exchange(server, request(route.method, target(route)))

            changes_cluster = route.path.startswith("/cluster/")
            assert (response.status, response.json()["code"]) == (
                503,
                "not_clustered" if changes_cluster else "no_leader",
            )
            assert "belongs to no cluster yet" in response.json()["detail"]
            assert "/cluster/init" in response.json()["detail"]


async def test_the_leader_writes_itself(cluster: FakeCluster, http: ClientSession, node: Node) -> None:
    assert (await http.post("/sessions/s1/messages", json=MESSAGE, allow_redirects=False)).status == 204
    assert len(node.entries) == 1


@pytest.mark.usefixtures("open_to_other_machines")
async def test_losing_leadership_during_a_write_redirects_it(
    cluster: FakeCluster, http: ClientSession, node: Node
) -> None:
    def lose(data: bytes) -> None:
        cluster.leader_id = 3
        raise NotLeaderError(3)

    node.log.propose = lose  # type: ignore[method-assign,assignment]
    response = await http.post("/sessions/s1/messages", json=MESSAGE, allow_redirects=False)

    assert (response.status, response.headers["Engram-Leader"]) == (307, "3")
    assert response.headers["Location"] == "http://[fd00::3]:3003/sessions/s1/messages"


async def test_losing_leadership_during_a_write_sends_no_remote_client_to_loopback(
    cluster: FakeCluster, http: ClientSession, node: Node
) -> None:
    def lose(data: bytes) -> None:
        cluster.leader_id = 2
        raise NotLeaderError(2)

    node.log.propose = lose  # type: ignore[method-assign,assignment]
    headers = {"Host": "node-1:3000"}
    response = await http.post("/sessions/s1/messages", json=MESSAGE, headers=headers, allow_redirects=False)

    assert (response.status, response.headers["Retry-After"]) == (503, "1")
    assert "at 127.0.0.1:3002, which only its own machine reaches" in await response.text()


async def test_losing_and_regaining_leadership_causes_no_redirect_loop(
    cluster: FakeCluster, http: ClientSession, node: Node
) -> None:
    node.log.refuse_with = NotLeaderError(2)

    response = await http.post("/sessions/s1/messages", json=MESSAGE, allow_redirects=False)

    assert (response.status, (await response.json())["code"]) == (503, "no_leader")


async def test_a_write_waits_for_the_next_leader_which_may_be_this_node(
    cluster: FakeCluster, http: ClientSession
) -> None:
    cluster.leader_id, cluster.next_leader_ids = 0, [1]

    response = await http.post("/sessions/s1/messages", json=MESSAGE, allow_redirects=False)

    assert response.status == 204
    assert len((await (await http.get("/sessions/s1/messages")).json())["messages"]) == 1


async def test_a_write_that_a_former_leader_refuses_goes_to_the_next_with_its_body(
    follower: FakeCluster, http: ClientSession
) -> None:
    follower.http = dict.fromkeys(follower.http, "engram:3000")
    follower.next_leader_ids, bodies = [3], []

    async def answer(data: bytes) -> bytes:
        bodies.append(msgspec.json.decode(msgspec.msgpack.decode(data, type=ForwardedRequest).body))
        refusal = ForwardedResponse(
            503, "Service Unavailable", body=b'{"code":"no_leader","detail":"it has handed over"}'
        )
        return msgspec.msgpack.encode(ForwardedResponse(204, "No Content") if follower.leader_id == 3 else refusal)

    follower.leader = answer

    response = await http.post("/sessions/s1/messages", json=MESSAGE)

    assert (response.status, bodies) == (204, [MESSAGE] * 3)


async def test_a_read_that_needs_a_leader_is_not_sent_to_it(follower: FakeCluster, http: ClientSession) -> None:
    follower.refuse_with = NotLeaderError(2)

    response = await http.get("/sessions", params={"consistency": "linearizable"}, allow_redirects=False)

    assert (response.status, (await response.json())["code"], response.headers["Retry-After"]) == (
        503,
        "no_leader",
        "1",
    )


def head(length: int, extra: str = "") -> bytes:
    lines = f"POST /sessions/s1/messages HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n{extra}"
    return f"{lines}Content-Length: {length}\r\n\r\n".encode()


async def test_a_write_is_redirected_before_its_body_arrives(follower: FakeCluster, server: HttpServer) -> None:
    assert (await exchange(server, head(MEBIBYTE))).status == 307


async def test_a_connection_is_reusable_after_a_redirected_write(follower: FakeCluster, server: HttpServer) -> None:
    reader, writer = await asyncio.open_connection("127.0.0.1", server.port)
    writer.write(head(MEBIBYTE))
    first = await read_response(reader)
    writer.write(b" " * MEBIBYTE + request("GET", "/health"))
    second = await read_response(reader)
    writer.close()

    assert (first.status, second.status) == (307, 200)
    assert "connection" not in first.headers


async def test_pipelined_writes_are_redirected_one_by_one(follower: FakeCluster, server: HttpServer) -> None:
    reader, writer = await asyncio.open_connection("127.0.0.1", server.port)
    body = b'{"role":"user","content":"' + b"a" * 100_000 + b'"}'
    targets = [f"/sessions/s{number}/messages" for number in range(5)]
    writer.write(
        b"".join(request("POST", target, body, host="localhost") for target in targets) + request("GET", "/health")
    )
    responses = [await read_response(reader) for _ in range(6)]
    writer.close()

    assert [response.status for response in responses] == [307] * 5 + [200]
    assert [response.headers["location"] for response in responses[:5]] == [
        f"http://127.0.0.1:3002{at}" for at in targets
    ]


async def test_expect_continue_is_redirected_at_once_and_closes_the_connection(
    follower: FakeCluster, server: HttpServer
) -> None:
    response = await exchange(server, head(MEBIBYTE, "Expect: 100-continue\r\n"))

    assert (response.status, response.headers["connection"]) == (307, "close")


@pytest.mark.slow
async def test_a_body_that_goes_on_for_ever_does_not_hold_the_connection(
    follower: FakeCluster, server: HttpServer
) -> None:
    reader, writer = await asyncio.open_connection("127.0.0.1", server.port)
    writer.write(head(MEBIBYTE))
    assert (await read_response(reader)).status == 307

    assert await reader.read() == b""
    writer.close()


@pytest.fixture
async def leader(follower: FakeCluster, tmp_path: Path) -> AsyncIterator[Node]:
    """Run the node that leads."""
    (tmp_path / "leader").mkdir()
    async with running_node(tmp_path / "leader") as node:
        node.cluster = FakeCluster()
        server = HttpServer(build_application(node.services()), host="127.0.0.1", port=0, stop_s=1)
        await server.start()
        follower.http[2] = f"127.0.0.1:{server.port}"
        yield node
        await server.stop()


@pytest.mark.slow
@pytest.mark.parametrize("expects", [False, True])
async def test_a_client_that_follows_reaches_the_leader_with_its_body(
    leader: Node, http: ClientSession, node: Node, *, expects: bool
) -> None:
    batch = {"messages": [{"role": "user", "content": "a" * 100_000} for _ in range(10)]}

    for _ in range(3):
        assert (await http.post("/sessions/s1/messages", json=batch, expect100=expects)).status == 200

    assert (len(leader.entries), len(node.entries)) == (3, 0)


async def test_a_write_that_asks_to_continue_and_is_wrong_ends_the_connection_too(
    cluster: FakeCluster, server: HttpServer
) -> None:
    lines = "POST /nowhere HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\nContent-Length: 5\r\n\r\n"
    response = await exchange(server, lines.encode())

    assert (response.status, response.headers["connection"]) == (404, "close")


def test_without_a_cluster_there_is_no_leader_to_go_to() -> None:
    assert isinstance(redirect_to_leader(None, "/sessions"), NoLeaderError)


async def test_a_standalone_node_never_redirects(node: Node) -> None:
    server = HttpServer(build_application(node.services()), host="127.0.0.1", port=0, stop_s=1)
    await server.start()
    node.log.refuse_with = NotLeaderError(2)
    response = await exchange(server, request("DELETE", "/sessions/s1"))
    await server.stop()

    assert (response.status, response.json()["code"]) == (503, "no_leader")
