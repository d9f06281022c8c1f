"""A node at each kind of address that a container may give it, and the image's health check."""

import json
import os
import re
import socket
import ssl
import subprocess
from http.client import HTTPConnection, HTTPSConnection
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest

from engram.cli import main
from engram.tls.nodes import CERTIFICATE_FILE, KEY_FILE
from tests.deadlines import DEADLINE_S
from tests.ipv6 import NO_IPV6, has_ipv6_loopback
from tests.server_process import PROJECT, ServerProcess, find_free_port

pytestmark = [pytest.mark.linux("the image is for Linux"), pytest.mark.skipif(not has_ipv6_loopback(), reason=NO_IPV6)]

LOOPBACKS = ("127.0.0.1", "::1")


def start_health_check(bind_address: str) -> subprocess.Popen[bytes]:
    [command] = re.findall(r"^HEALTHCHECK .*? CMD (\[.*\])$", (PROJECT / "Dockerfile").read_text(), re.MULTILINE)
    return subprocess.Popen(json.loads(command), env={"PATH": os.environ["PATH"], "ENGRAM_BIND_ADDR": bind_address})


@pytest.mark.parametrize(
    ("setting", "host", "status"),
    [
        ("0.0.0.0:{}", "127.0.0.1", 200),
        ("[::]:{}", "127.0.0.1", 200),
        ("[::1]:{}", "::1", 200),
        ("127.0.0.2:{}", "127.0.0.2", 200),
        ("localhost:{}", "127.0.0.1", 200),
        ('"127.0.0.2:{}"\r', "127.0.0.2", 200),
        ("0.0.0.0:{}", "127.0.0.1", 503),
    ],
)
def test_the_health_check_asks_where_the_node_listens(setting: str, host: str, status: int) -> None:
    class Server(HTTPServer):
        address_family = socket.AF_INET6 if ":" in host else socket.AF_INET
        timeout = DEADLINE_S

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response_only(status if self.path == "/health" else 404)
            self.end_headers()

    with Server((host, 0), Handler) as server, start_health_check(setting.format(server.server_port)) as check:
        server.handle_request()

    assert (check.returncode == 0) == (status == 200)


class UnformedMember(ServerProcess):
    probe_path = "/health"


def read_health(connection: HTTPConnection) -> int:
    connection.request("GET", "/health")
    status = connection.getresponse().status
    connection.close()
    return status


@pytest.mark.node
@pytest.mark.parametrize(("fronts", "raft_tls"), [("0", "required"), ("2", "both")])
def test_each_port_of_a_member_serves_both_families(tmp_path: Path, fronts: str, raft_tls: str) -> None:
    assert main(["cluster", "certs", "--nodes", "1", str(tmp_path)]) == 0
    certificates = tmp_path / "node-1"
    port, tls_port, raft_port = (find_free_port() for _ in range(3))
    settings = {
        "ENGRAM_BIND_ADDR": f"[::]:{port}",
        "ENGRAM_FRONTS": fronts,
        "ENGRAM_TLS_ADDR": f"[::]:{tls_port}",
        "ENGRAM_TLS_CERT": str(certificates / CERTIFICATE_FILE),
        "ENGRAM_TLS_KEY": str(certificates / KEY_FILE),
        "NODE_ID": "1",
        "RAFT_ADDR": f"[::]:{raft_port}",
        "RAFT_ADVERTISE_ADDR": f"[::1]:{raft_port}",
        "RAFT_TLS": raft_tls,
        "RAFT_TLS_DIR": str(certificates),
    }
    context = ssl.create_default_context(cafile=certificates / "ca.crt")
    context.check_hostname = False

    with UnformedMember(tmp_path, port, settings):
        plain = [read_health(HTTPConnection(host, port)) for host in LOOPBACKS]
        secure = [read_health(HTTPSConnection(host, tls_port, context=context)) for host in LOOPBACKS]
        for host in LOOPBACKS:
            socket.create_connection((host, raft_port)).close()

    assert plain == secure == [200, 200]
