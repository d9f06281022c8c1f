"""Frontends of a node that asks for keys: they let in who has a good one, and nobody else."""

import json
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing
from typing import NamedTuple

import pytest

from tests.node.frontends.test_fronts import FRONTS, Answer, Client, front_pids, wait_until
from tests.server_process import ServerProcess, find_free_port, measured

pytestmark = pytest.mark.thorough

OPERATOR = "an operator's key of the settings, long enough"


class Node(NamedTuple):
    server: ServerProcess
    core: str
    """The name of the main process in the ids of requests."""

    def make_key(self, rights: Sequence[str], tenant: str = "default", **limits: str) -> tuple[str, str]:
        """Return the id and the text of a new key."""
        with closing(Client(self.server.port)) as client:
            wanted = {"name": "test", "rights": rights, **limits}
            said = client.ask("POST", "/keys", wanted, **as_operator(tenant))
        assert said.status == 200, said.body
        made = json.loads(said.body)
        return made["id"], made["key"]


def as_operator(tenant: str = "default") -> dict[str, str]:
    return {"X_API_Key": OPERATOR, "Engram_Tenant": tenant}


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    settings = {"ENGRAM_FRONTS": str(FRONTS), "SUMMARIZER": "off", "ENGRAM_OPERATOR_KEY": OPERATOR, **measured()}
    with ServerProcess(tmp_path_factory.mktemp("node"), find_free_port(), settings) as server:
        wait_until(lambda: len(front_pids(server)) == FRONTS, "all fronts serve")
        with closing(Client(server.port)) as client:
            yield Node(server, client.ask("GET", "/me", **as_operator()).process)
        server.stop()  # what is killed is not measured


@pytest.fixture
def clients(node: Node) -> Iterator[Sequence[Client]]:
    """Two clients, each of another frontend."""
    with ExitStack() as stack:
        yield [stack.enter_context(closing(Client(node.server.port))) for _ in range(FRONTS)]


def ask_each(clients: Sequence[Client], method: str, path: str, body: object = None, **headers: str) -> list[Answer]:
    return [client.ask(method, path, body, **headers) for client in clients]


def test_who_has_a_key_is_answered_by_fronts(node: Node, clients: Sequence[Client]) -> None:
    _, key = node.make_key(["read", "write"])

    written = ask_each(clients, "POST", "/sessions/keyed/messages", {"role": "user", "content": "hello"}, X_API_Key=key)
    read = ask_each(clients, "GET", "/sessions/keyed/context", Authorization=f"Bearer {key}")

    assert [answer.status for answer in [*written, *read]] == [204, 204, 200, 200]
    assert len({answer.process for answer in read} - {node.core}) == FRONTS


def test_nobody_else_is(node: Node, clients: Sequence[Client]) -> None:
    key_id, key = node.make_key(["read"])
    wrong = key[:-1] + ("a" if key[-1] != "a" else "b")

    assert [answer.status for answer in ask_each(clients, "GET", "/sessions")] == [401, 401]
    assert [answer.status for answer in ask_each(clients, "GET", "/sessions", X_API_Key=wrong)] == [401, 401]
    refused = ask_each(clients, "POST", "/sessions/s/messages", {"role": "user", "content": "no"}, X_API_Key=key)
    assert [answer.status for answer in refused] == [403, 403]

    with closing(Client(node.server.port)) as client:
        assert client.ask("DELETE", f"/keys/{key_id}", **as_operator()).status == 204
    assert [answer.status for answer in ask_each(clients, "GET", "/sessions", X_API_Key=key)] == [401, 401]


def test_a_tenant_sees_its_own_memory_on_every_front(node: Node, clients: Sequence[Client]) -> None:
    with closing(Client(node.server.port)) as client:
        assert client.ask("PUT", "/tenants/acme", **as_operator()).status == 200
    _, theirs = node.make_key(["read", "write"], tenant="acme")
    _, ours = node.make_key(["read", "write"])
    said = clients[0].ask("POST", "/sessions/plans/messages", {"role": "user", "content": "a secret"}, X_API_Key=theirs)
    assert said.status == 204

    assert [answer.status for answer in ask_each(clients, "GET", "/sessions/plans", X_API_Key=ours)] == [404, 404]
    assert all(
        b"a secret" in each.body for each in ask_each(clients, "GET", "/sessions/plans/context", X_API_Key=theirs)
    )


def test_the_requests_of_a_limited_tenant_are_counted_in_one_place(node: Node, clients: Sequence[Client]) -> None:
    with closing(Client(node.server.port)) as client:
        limits = {"requests_per_s": 1000}
        assert client.ask("PUT", "/tenants/limited", limits, **as_operator()).status == 200
    _, key = node.make_key(["read"], tenant="limited")

    answers = ask_each(clients, "GET", "/sessions", X_API_Key=key)
    answers += ask_each(clients, "GET", "/sessions", **as_operator("limited"))
    assert {(answer.status, answer.process) for answer in answers} == {(200, node.core)}


@pytest.mark.thorough
@pytest.mark.timeout(300)
def test_the_node_knows_that_a_key_was_used(node: Node, clients: Sequence[Client]) -> None:
    key_id, key = node.make_key(["read"])
    ask_each(clients, "GET", "/sessions", X_API_Key=key)

    with closing(Client(node.server.port)) as client:

        def is_noted() -> bool:
            return json.loads(client.ask("GET", f"/keys/{key_id}", **as_operator()).body)["last_used"] is not None

        wait_until(is_noted, "the key was used today")
