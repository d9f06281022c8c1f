"""Frontends of a node that speaks TLS with its clients."""

import http.client
import json
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from tests.certificates import HOST, CertificateFiles, client_ssl_context, issue_certificate, new_authority
from tests.node.frontends.test_frontends import FRONTENDS, WAIT_S, Client, frontend_pids, wait_until
from tests.server_process import ServerProcess, coverage_environ, find_free_port

pytestmark = [pytest.mark.node, pytest.mark.linux("frontends run only there")]

AUTHORITY = new_authority()


class SecureClient(Client):
    """A client over TLS that keeps its connection."""

    def __init__(self, port: int) -> None:
        self.connection = http.client.HTTPSConnection(HOST, port, timeout=WAIT_S, context=client_ssl_context(AUTHORITY))


@pytest.fixture(scope="module")
def port(tmp_path_factory: pytest.TempPathFactory) -> Iterator[int]:
    """The port for TLS of a node with frontends."""
    folder, port = tmp_path_factory.mktemp("node"), find_free_port()
    pair = CertificateFiles(Path(folder / "tls.crt"), Path(folder / "tls.key"))
    pair.write(issue_certificate(AUTHORITY))
    settings = {
        "ENGRAM_FRONTS": str(FRONTENDS),
        "ENGRAM_TLS_ADDR": f"127.0.0.1:{port}",
        "ENGRAM_TLS_CERT": str(pair[0]),
        "ENGRAM_TLS_KEY": str(pair[1]),
        **coverage_environ(),
    }
    server = ServerProcess(folder, find_free_port(), settings)
    with server, closing(SecureClient(port)) as early:
        assert early.request("GET", "/sessions").status == 200
        wait_until(lambda: len(frontend_pids(server)) == FRONTENDS, "all fronts serve")
        wait_until(lambda: early.request("GET", "/sessions").headers["Connection"] == "close", "it is sent to a front")
        yield port
        server.stop()


def test_frontends_serve_tls_clients(port: int) -> None:
    clients = [SecureClient(port) for _ in range(FRONTENDS)]

    clients[0].add_message("secure", "hello")
    responses = [client.request("GET", "/sessions/secure/messages") for client in clients]

    for client in clients:
        client.close()
    assert len({response.process for response in responses}) == FRONTENDS
    assert all(b"hello" in response.body for response in responses)


def test_main_process_knows_that_a_proxied_request_used_tls(port: int) -> None:
    """A browser is told to come back over TLS, whoever answers."""
    with closing(SecureClient(port)) as client:
        proxied, direct = (client.request("GET", path, Host="memory.internal") for path in ("/health", "/sessions"))

    assert proxied.process != direct.process
    assert json.loads(proxied.body)["status"] == "ok"
    assert proxied.headers["Strict-Transport-Security"]
    assert proxied.headers["Strict-Transport-Security"] == direct.headers["Strict-Transport-Security"]


def test_client_without_a_tls_handshake_blocks_nobody(port: int) -> None:
    silent = [http.client.HTTPConnection("127.0.0.1", port, timeout=WAIT_S) for _ in range(2 * FRONTENDS)]
    for connection in silent:
        connection.connect()

    with closing(SecureClient(port)) as client:
        assert client.request("GET", "/sessions").status == 200

    for connection in silent:
        connection.close()
