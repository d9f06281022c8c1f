"""HTTP over TLS, with real sockets."""

import asyncio
import logging
import ssl
from collections.abc import AsyncIterator
from pathlib import Path

import aiohttp
import pytest
import uvloop

from engram.api.app import build_application
from engram.api.auth.origin_guard import OriginGuard
from engram.api.forwarding import ForwardedRequestHandler
from engram.api.http import tls as listener
from engram.api.http.tls import TlsAddress
from engram.api.server import HttpServer
from engram.tls.http import HttpTls
from engram.tls.x509 import PemKeyPair
from tests.api.fake_cluster import FakeCluster
from tests.api.node import Node, running_node
from tests.api.wire import request
from tests.certificates import HOST, CertificateFiles, client_ssl_context, issue_certificate, new_authority
from tests.log.nodes import until

AUTHORITY = new_authority()
FIRST, SECOND = issue_certificate(AUTHORITY), issue_certificate(AUTHORITY)


@pytest.fixture
def pair(tmp_path: Path) -> CertificateFiles:
    pair = CertificateFiles(tmp_path / "tls.crt", tmp_path / "tls.key")
    pair.write(FIRST)
    return pair


@pytest.fixture
def tls(pair: CertificateFiles) -> HttpTls:
    return HttpTls(*pair)


@pytest.fixture
async def server(node: Node, tls: HttpTls) -> AsyncIterator[HttpServer]:
    server = HttpServer(
        build_application(node.services()),
        host="127.0.0.1",
        port=0,
        stop_s=1,
        tls=TlsAddress("127.0.0.1", 0, tls.context),
    )
    await server.start()
    yield server
    await server.stop()


def get_tls_port(server: HttpServer) -> int:
    assert server.tls_url is not None
    return int(server.tls_url.rpartition(":")[2])


async def get(server: HttpServer, path: str, trusted: ssl.SSLContext | None = None) -> aiohttp.ClientResponse:
    """Ask over TLS, on a connection of its own."""
    async with (
        aiohttp.ClientSession(connector=aiohttp.TCPConnector(ssl=trusted or client_ssl_context(AUTHORITY))) as client,
        client.get(f"https://{HOST}:{get_tls_port(server)}{path}") as response,
    ):
        await response.read()
        return response


async def get_served_certificate(server: HttpServer) -> bytes:
    """Return the certificate that a new connection is shown."""
    _, writer = await asyncio.open_connection(
        "127.0.0.1", get_tls_port(server), ssl=client_ssl_context(AUTHORITY), server_hostname=HOST
    )
    connection: ssl.SSLObject = writer.get_extra_info("ssl_object")
    certificate = connection.getpeercert(binary_form=True)
    writer.close()
    await writer.wait_closed()
    assert certificate is not None
    return certificate


def binary(issued: PemKeyPair) -> bytes:
    return ssl.PEM_cert_to_DER_cert(issued.certificate.decode())


async def test_tls_is_served_beside_plain_text(server: HttpServer) -> None:
    async with aiohttp.ClientSession() as client:
        plain = await client.get(f"{server.url}/health")

    assert (plain.status, (await get(server, "/health")).status) == (200, 200)


async def test_a_client_that_trusts_another_authority_does_not_connect(server: HttpServer) -> None:
    with pytest.raises(aiohttp.ClientConnectorCertificateError):
        await get(server, "/health", client_ssl_context(new_authority()))


async def test_plain_text_at_the_tls_port_gets_no_response(server: HttpServer) -> None:
    async with aiohttp.ClientSession() as client:
        with pytest.raises(aiohttp.ClientError):
            await client.get(f"http://127.0.0.1:{get_tls_port(server)}/health")


async def test_versions_before_1_2_are_refused(server: HttpServer) -> None:
    old = client_ssl_context(AUTHORITY)
    old.set_ciphers("ALL:@SECLEVEL=0")
    with pytest.warns(DeprecationWarning, match="TLSv1_1"):
        old.minimum_version = old.maximum_version = ssl.TLSVersion.TLSv1_1

    with pytest.raises(aiohttp.ClientConnectorError):
        await get(server, "/health", old)


async def test_a_new_certificate_is_shown_to_new_connections(
    server: HttpServer, tls: HttpTls, pair: CertificateFiles
) -> None:
    before = await get_served_certificate(server)
    await asyncio.to_thread(pair.write, SECOND)
    await asyncio.to_thread(tls.certificate.reload_if_changed)

    assert (before, await get_served_certificate(server)) == (binary(FIRST), binary(SECOND))


@pytest.mark.slow
async def test_no_connection_fails_while_files_are_exchanged(
    server: HttpServer, tls: HttpTls, pair: CertificateFiles
) -> None:
    def exchange() -> None:
        """Leave the files as a copy that is under way does, and look at them each time."""
        for issued in [SECOND, FIRST] * 5:
            for certificate, key in (
                (issued.certificate[:300], None),
                (issued.certificate, None),
                (None, issued.key[:100]),
                (None, issued.key),
            ):
                if certificate is not None:
                    pair.certificate.write_bytes(certificate)
                if key is not None:
                    pair.key.write_bytes(key)
                tls.certificate.reload_if_changed()

    async def connect_repeatedly() -> int:
        count = 0
        while not exchanged.done():
            assert (await get(server, "/health")).status == 200
            count += 1
        return count

    async with asyncio.TaskGroup() as group:
        exchanged = group.create_task(asyncio.to_thread(exchange))
        clients = [group.create_task(connect_repeatedly()) for _ in range(4)]

    assert all(client.result() for client in clients)
    assert tls.certificate.reload_error == ""
    assert await get_served_certificate(server) == binary(FIRST)


async def test_a_client_that_disconnects_early_causes_no_warning(
    server: HttpServer, node: Node, caplog: pytest.LogCaptureFixture
) -> None:
    node.may_erase.clear()
    trusted = client_ssl_context(AUTHORITY)
    _, writer = await asyncio.open_connection("127.0.0.1", get_tls_port(server), ssl=trusted, server_hostname=HOST)
    writer.write(request("DELETE", "/sessions/s1"))
    await node.waited_on.wait()
    writer.close()
    await writer.wait_closed()
    node.may_erase.set()
    await until(lambda: server.connection_count == 0)

    assert [record.getMessage() for record in caplog.records if record.levelno >= logging.WARNING] == []


@pytest.mark.slow
async def test_a_client_without_a_handshake_is_disconnected(
    node: Node, tls: HttpTls, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(listener, "HANDSHAKE_S", 0.05)
    address = TlsAddress("127.0.0.1", 0, tls.context)
    server = HttpServer(build_application(node.services()), host="127.0.0.1", port=0, stop_s=1, tls=address)
    await server.start()

    reader, writer = await asyncio.open_connection("127.0.0.1", get_tls_port(server))

    assert await reader.read() == b""
    writer.close()
    await server.stop()


@pytest.fixture
async def leader(cluster: FakeCluster, tmp_path: Path) -> AsyncIterator[Node]:
    """Let node 2 lead, and return it; ask for it before `server`."""
    cluster.leader_id = 2
    (tmp_path / "leader").mkdir()
    async with running_node(tmp_path / "leader") as leading:
        server = HttpServer(build_application(leading.services()), host="127.0.0.1", port=0, stop_s=1)
        await server.start()
        async with ForwardedRequestHandler(server.url) as cluster.leader:
            yield leading
        await server.stop()


@pytest.mark.slow
async def test_a_write_to_a_follower_is_never_sent_on_to_a_plain_port(leader: Node, server: HttpServer) -> None:
    url, message = f"https://{HOST}:{get_tls_port(server)}", {"role": "user", "content": "hello"}
    async with aiohttp.ClientSession(connector=aiohttp.TCPConnector(ssl=client_ssl_context(AUTHORITY))) as client:
        written = await client.post(f"{url}/sessions/s1/messages", json=message, allow_redirects=False)
        exported = await client.get(f"{url}/export")
        headers = {"Content-Type": "application/x-ndjson"}
        imported = await client.post(
            f"{url}/import", data=await exported.read(), headers=headers, allow_redirects=False
        )

    assert (written.status, len(leader.entries)) == (204, 1)
    assert (imported.status, imported.headers.get("Location")) == (200, None)


@pytest.mark.parametrize(
    ("is_tls_only", "host", "header"),
    [(True, "memory.internal", "max-age=31536000"), (False, "memory.internal", None), (True, HOST, None)],
)
async def test_browsers_keep_to_tls_where_nothing_else_is_offered(
    *, is_tls_only: bool, host: str, header: str | None, node: Node, tls: HttpTls
) -> None:
    node.guard = OriginGuard(is_tls_only=is_tls_only)
    address = TlsAddress("127.0.0.1", 0, tls.context)
    server = HttpServer(build_application(node.services()), host="127.0.0.1", port=0, stop_s=1, tls=address)
    await server.start()
    async with aiohttp.ClientSession(connector=aiohttp.TCPConnector(ssl=client_ssl_context(AUTHORITY))) as client:
        headers = {"Host": host}
        secure = await client.get(f"https://{HOST}:{get_tls_port(server)}/sessions", headers=headers)
        plain = await client.get(f"{server.url}/sessions", headers=headers)
    await server.stop()

    assert secure.headers.get("Strict-Transport-Security") == header
    assert "Strict-Transport-Security" not in plain.headers


@pytest.mark.slow
def test_tls_works_on_uvloop(tls: HttpTls, pair: CertificateFiles, tmp_path: Path) -> None:
    """It has a TLS of its own."""

    async def probe() -> tuple[int, bytes]:
        async with running_node(tmp_path) as node:
            address = TlsAddress("127.0.0.1", 0, tls.context)
            server = HttpServer(build_application(node.services()), host="127.0.0.1", port=0, stop_s=1, tls=address)
            await server.start()
            await asyncio.to_thread(pair.write, SECOND)
            await asyncio.to_thread(tls.certificate.reload_if_changed)
            response = await get(server, "/health")
            certificate = await get_served_certificate(server)
            await server.stop()
            return response.status, certificate

    assert uvloop.run(probe()) == (200, binary(SECOND))
