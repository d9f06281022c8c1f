"""Frontends of a node that speaks TLS with its clients."""

import http.client
import json
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from tests.certificates import HOST, Pair, issue, new_authority, trusting
from tests.node.frontends.test_fronts import FRONTS, WAIT_S, Client, front_pids, wait_until
from tests.server_process import ServerProcess, find_free_port, measured

pytestmark = pytest.mark.thorough

AUTHORITY = new_authority()


class SecureClient(Client):
    """A client over TLS that keeps its connection."""

    def __init__(self, port: int) -> None:
        self.connection = http.client.HTTPSConnection(HOST, port, timeout=WAIT_S, context=trusting(AUTHORITY))


@pytest.fixture(scope="module")
def port(tmp_path_factory: pytest.TempPathFactory) -> Iterator[int]:
    """The port for TLS of a node with frontends."""
    folder, port = tmp_path_factory.mktemp("node"), find_free_port()
    pair = Pair(Path(folder / "tls.crt"), Path(folder / "tls.key"))
    pair.write(issue(AUTHORITY))
    settings = {
        "ENGRAM_FRONTS": str(FRONTS),
        "ENGRAM_TLS_ADDR": f"127.0.0.1:{port}",
        "ENGRAM_TLS_CERT": str(pair[0]),
        "ENGRAM_TLS_KEY": str(pair[1]),
        **measured(),
    }
    server = ServerProcess(folder, find_free_port(), settings)
    with server, closing(SecureClient(port)) as early:
        assert early.ask("GET", "/sessions").status == 200
        wait_until(lambda: len(front_pids(server)) == FRONTS, "all fronts serve")
        wait_until(lambda: early.ask("GET", "/sessions").headers["Connection"] == "close", "it is sent to a front")
        yield port
        server.stop()


def test_clients_over_tls_have_fronts(port: int) -> None:
    clients = [SecureClient(port) for _ in range(FRONTS)]

    clients[0].say("secure", "hello")
    answers = [client.ask("GET", "/sessions/secure/messages") for client in clients]

    for client in clients:
        client.close()
    assert len({answer.process for answer in answers}) == FRONTS
    assert all(b"hello" in answer.body for answer in answers)


def test_the_first_process_knows_what_came_over_tls(port: int) -> None:
    """A browser is told to come back over TLS, whoever answers."""
    with closing(SecureClient(port)) as client:
        passed, answered = (client.ask("GET", path, Host="memory.internal") for path in ("/health", "/sessions"))

    assert passed.process != answered.process
    assert json.loads(passed.body)["status"] == "ok"
    assert passed.headers["Strict-Transport-Security"]
    assert passed.headers["Strict-Transport-Security"] == answered.headers["Strict-Transport-Security"]


def test_a_client_that_does_not_speak_tls_holds_up_nobody(port: int) -> None:
    silent = [http.client.HTTPConnection("127.0.0.1", port, timeout=WAIT_S) for _ in range(2 * FRONTS)]
    for connection in silent:
        connection.connect()

    with closing(SecureClient(port)) as client:
        assert client.ask("GET", "/sessions").status == 200

    for connection in silent:
        connection.close()
