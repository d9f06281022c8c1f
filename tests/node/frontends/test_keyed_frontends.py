"""Frontends of a node that asks for keys: they let in who has a good one, and nobody else."""

import json
import re
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing
from typing import NamedTuple
from urllib.parse import quote

import pytest

from tests.node.frontends.test_frontends import FRONTENDS, Client, Response, frontend_pids, wait_until
from tests.server_process import ServerProcess, coverage_environ, find_free_port

pytestmark = [pytest.mark.node, pytest.mark.linux("frontends run only there")]

OPERATOR = "an operator's key of the settings, long enough"


class Node(NamedTuple):
    server: ServerProcess
    main_process: str
    """The name of the main process in the ids of requests."""

    def make_key(self, rights: Sequence[str], tenant: str = "default", **limits: str) -> tuple[str, str]:
        """Return the id and the text of a new key."""
        with closing(Client(self.server.port)) as client:
            body = {"name": "test", "rights": rights, **limits}
            response = client.request("POST", "/keys", body, **as_operator(tenant))
        assert response.status == 200, response.body
        created = json.loads(response.body)
        return created["id"], created["key"]


def as_operator(tenant: str = "default") -> dict[str, str]:
    return {"X_API_Key": OPERATOR, "Engram_Tenant": tenant}


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    settings = {
        "ENGRAM_FRONTS": str(FRONTENDS),
        "SUMMARIZER": "off",
        "ENGRAM_OPERATOR_KEY": OPERATOR,
        **coverage_environ(),
    }
    with ServerProcess(tmp_path_factory.mktemp("node"), find_free_port(), settings) as server:
        wait_until(lambda: len(frontend_pids(server)) == FRONTENDS, "all fronts serve")
        with closing(Client(server.port)) as client:
            yield Node(server, client.request("GET", "/me", **as_operator()).process)
        server.stop()  # what is killed is not measured


@pytest.fixture
def clients(node: Node) -> Iterator[Sequence[Client]]:
    """Two clients, each of another frontend."""
    with ExitStack() as stack:
        yield [stack.enter_context(closing(Client(node.server.port))) for _ in range(FRONTENDS)]


def request_each(
    clients: Sequence[Client], method: str, path: str, body: object = None, **headers: str
) -> list[Response]:
    return [client.request(method, path, body, **headers) for client in clients]


def test_frontends_serve_requests_with_a_valid_key(node: Node, clients: Sequence[Client]) -> None:
    _, key = node.make_key(["read", "write"])

    written = request_each(
        clients, "POST", "/sessions/keyed/messages", {"role": "user", "content": "hello"}, X_API_Key=key
    )
    read = request_each(clients, "GET", "/sessions/keyed/context", Authorization=f"Bearer {key}")

    assert [response.status for response in [*written, *read]] == [204, 204, 200, 200]
    assert len({response.process for response in read} - {node.main_process}) == FRONTENDS


@pytest.mark.parametrize(
    ("method", "route", "body"),
    [("GET", "context", None), ("POST", "context", {}), ("POST", "search", {"query": "hi"})],
)
def test_frontends_serve_the_reads_of_a_user(
    node: Node, clients: Sequence[Client], method: str, route: str, body: object
) -> None:
    _, key = node.make_key(["read"])

    read = request_each(clients, method, f"/users/ann/{route}", body, X_API_Key=key)

    assert {(response.status, response.process == node.main_process) for response in read} == {(200, False)}


def test_requests_without_a_valid_key_are_refused(node: Node, clients: Sequence[Client]) -> None:
    key_id, key = node.make_key(["read"])
    wrong = key[:-1] + ("a" if key[-1] != "a" else "b")

    assert [response.status for response in request_each(clients, "GET", "/sessions")] == [401, 401]
    assert [response.status for response in request_each(clients, "GET", "/sessions", X_API_Key=wrong)] == [401, 401]
    refused = request_each(clients, "POST", "/sessions/s/messages", {"role": "user", "content": "no"}, X_API_Key=key)
    assert [response.status for response in refused] == [403, 403]

    with closing(Client(node.server.port)) as client:
        assert client.request("DELETE", f"/keys/{key_id}", **as_operator()).status == 204
    assert [response.status for response in request_each(clients, "GET", "/sessions", X_API_Key=key)] == [401, 401]


def test_a_revoked_key_ends_its_stream_through_a_frontend(node: Node, clients: Sequence[Client]) -> None:
    reader, writer = clients
    key_id, key = node.make_key(["read"])
    reader.connection.request("GET", "/events", headers={"Accept": "text/event-stream", "X-API-Key": key})
    stream = reader.connection.getresponse()
    assert stream.readline() == b"retry: 1000\n"

    writer.request("DELETE", f"/keys/{key_id}", **as_operator())
    writer.request("POST", "/sessions/streamed/messages", {"role": "user", "content": "afterwards"}, **as_operator())

    assert b"afterwards" not in stream.read()


def test_tenant_sees_only_its_own_memory_on_every_frontend(node: Node, clients: Sequence[Client]) -> None:
    with closing(Client(node.server.port)) as client:
        assert client.request("PUT", "/tenants/acme", **as_operator()).status == 200
    _, theirs = node.make_key(["read", "write"], tenant="acme")
    _, ours = node.make_key(["read", "write"])
    written = clients[0].request(
        "POST", "/sessions/plans/messages", {"role": "user", "content": "a secret"}, X_API_Key=theirs
    )
    assert written.status == 204

    assert [response.status for response in request_each(clients, "GET", "/sessions/plans", X_API_Key=ours)] == [
        404,
        404,
    ]
    assert all(
        b"a secret" in each.body for each in request_each(clients, "GET", "/sessions/plans/context", X_API_Key=theirs)
    )


def test_main_process_serves_rate_limited_tenants(node: Node, clients: Sequence[Client]) -> None:
    with closing(Client(node.server.port)) as client:
        limits = {"requests_per_s": 1000}
        assert client.request("PUT", "/tenants/limited", limits, **as_operator()).status == 200
    _, key = node.make_key(["read"], tenant="limited")

    responses = request_each(clients, "GET", "/sessions", X_API_Key=key)
    responses += request_each(clients, "GET", "/sessions", **as_operator("limited"))
    assert {(response.status, response.process) for response in responses} == {(200, node.main_process)}


@pytest.mark.node
@pytest.mark.timeout(300)
@pytest.mark.long  # uses are recorded once a minute
def test_key_use_on_a_frontend_is_recorded(node: Node, clients: Sequence[Client]) -> None:
    key_id, key = node.make_key(["read"])
    request_each(clients, "GET", "/sessions", X_API_Key=key)

    with closing(Client(node.server.port)) as client:

        def is_noted() -> bool:
            return json.loads(client.request("GET", f"/keys/{key_id}", **as_operator()).body)["last_used"] is not None

        wait_until(is_noted, "the key was used today")


def build_tool_step(name: str) -> list[dict]:
    thinking = {"type": "thinking", "thinking": "", "signature": f"signed-{name}"}
    call = {"type": "tool_use", "id": name, "name": "weather", "input": {}}
    result = {"type": "tool_result", "tool_use_id": name, "content": "Sunny."}
    return [{"role": "assistant", "content": [thinking, call]}, {"role": "user", "content": [result]}]


@pytest.mark.parametrize(
    ("user", "method", "path", "body"),
    [
        ("pia", "POST", "/users/{user}/prompt", {"format": "anthropic"}),
        ("quinn", "POST", "/sessions/{session}/prompt", {"format": "anthropic"}),
        ("rosa", "POST", "/sessions/{session}/context", {"prompt": "anthropic", "scope": "user"}),
        ("sam", "GET", "/sessions/{session}/context?prompt=anthropic&scope=user", None),
    ],
)
def test_frontends_read_a_turn_like_the_main_process_also_after_erasures(
    node: Node, clients: Sequence[Client], user: str, method: str, path: str, body: object
) -> None:
    _, key = node.make_key(["read", "write", "forget"], user_id=user)

    def send(method: str, path: str, body: object = None) -> bytes:
        response = clients[0].request(method, path, body, X_API_Key=key)
        assert response.status < 300, response.body
        return response.body

    def read() -> set[str]:
        target = path.format(user=user, session=quote(session, safe=""))
        responses = request_each(clients, method, target, body, X_API_Key=key)
        expected = clients[0].request(method, target, body, **as_operator())
        assert expected.process == node.main_process not in {each.process for each in responses}
        assert [each.body for each in responses] == [expected.body] * FRONTENDS
        return set(re.findall(r"Petrel|Fulmar|signed-\w+", expected.body.decode()))

    chat, earlier = f"/users/{user}/messages", f"/sessions/{user}-earlier/messages"
    send("POST", chat, {"role": "system", "content": "Be brief."})
    [session] = [each["session_id"] for each in json.loads(send("GET", "/sessions"))["sessions"]]
    send("POST", earlier, {"id": "boat", "role": "user", "content": "My boat is called Petrel."})
    send("POST", chat, {"id": "question", "role": "user", "content": "Can I sail my boat?"})
    for message in build_tool_step("first"):
        send("POST", chat, message)
    assert read() == {"Petrel", "signed-first"}

    send("DELETE", f"{earlier}/boat")
    assert read() == set()

    send("POST", earlier, {"role": "user", "content": "My boat is called Fulmar."})
    send("POST", f"/users/{user}/rewind", {"to": "question"})
    assert read() == {"Fulmar"}


def test_a_frontend_gives_no_prompt_of_another_user_or_tenant(node: Node, clients: Sequence[Client]) -> None:
    message = {"role": "user", "content": "Where is my boat?", "session": {"user_id": "uma"}}
    clients[0].request("POST", "/sessions/of-uma/messages", message, **as_operator())
    clients[0].request("PUT", "/tenants/other", **as_operator())
    limits = [{"user_id": "uma"}, {"user_id": "vic"}, {"user_id": "uma", "tenant": "other"}]
    keys = [node.make_key(["read"], **each)[1] for each in limits]

    responses = [clients[0].request("POST", "/sessions/of-uma/prompt", X_API_Key=key) for key in keys]

    assert [response.status for response in responses] == [200, 404, 404]
    assert node.main_process not in {response.process for response in responses}
