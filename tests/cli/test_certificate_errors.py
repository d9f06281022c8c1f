"""Commands and the Python client say why they do not accept a certificate."""

import asyncio
import ssl
from pathlib import Path

import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer

from engram.cli.node_client import RemoteError, open_client
from engram_client import AsyncEngram
from engram_client.errors import StrangerError
from tests.certificates import HOST, CertificateFiles, issue_certificate, new_authority

AUTHORITY = new_authority()

CERTIFICATES = {
    "name": (issue_certificate(AUTHORITY, "memory.internal"), "for another name than 'localhost'", "Hostname mismatch"),
    "expired": (issue_certificate(AUTHORITY, has_expired=True), "has expired", "has expired"),
    "authority": (issue_certificate(new_authority()), r"not from an authority in .*ca\.crt", "issuer|signature"),
}


def server_context(folder: Path, problem: str) -> ssl.SSLContext:
    (folder / "ca.crt").write_bytes(AUTHORITY.pem.certificate)
    pair = CertificateFiles(folder / "tls.crt", folder / "tls.key")
    pair.write(CERTIFICATES[problem][0])
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(pair.certificate, pair.key)
    return context


@pytest.mark.slow
@pytest.mark.parametrize("problem", CERTIFICATES)
async def test_certificate_error_states_its_reason(
    problem: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    _, of_command, of_client = CERTIFICATES[problem]
    monkeypatch.setenv("ENGRAM_CA_FILE", str(tmp_path / "ca.crt"))
    server = TestServer(web.Application())
    await server.start_server(ssl=await asyncio.to_thread(server_context, tmp_path, problem))
    url = f"https://{HOST}:{server.port}"
    try:
        with pytest.raises(RemoteError, match=of_command):
            async with open_client(url) as node, node.stream("/export"):
                pass
        async with await asyncio.to_thread(AsyncEngram, url) as client:
            with pytest.raises(StrangerError, match=of_client):
                await client.session("s").add("Hi")
    finally:
        await server.close()
