"""engram-mcp as a host starts it, with a node that asks for keys and shows a certificate of a private authority."""

import json
import urllib.request
from collections.abc import Iterator
from pathlib import Path

import pytest

pytest.importorskip("mcp", reason="the MCP SDK is not installed: make setup")

from mcp.client.client import Client
from mcp.client.stdio import StdioServerParameters

from engram_client.mcp.server import build_server
from engram_client.mcp.storage import MemoryStorage
from engram_client.mcp.tools import MemoryTools
from tests.certificates import HOST, CertificateFiles, issue_certificate, new_authority
from tests.client.frameworks.test_mcp import call, call_expecting_error, child
from tests.server_process import ServerProcess, find_free_port

AUTHORITY = new_authority()
OPERATOR = "the operator's key of the settings"


@pytest.fixture
def node(tmp_path: Path) -> Iterator[ServerProcess]:
    pair = CertificateFiles(tmp_path / "tls.crt", tmp_path / "tls.key")
    pair.write(issue_certificate(AUTHORITY))
    settings = {
        "ENGRAM_OPERATOR_KEY": OPERATOR,
        "ENGRAM_TLS_ADDR": f"127.0.0.1:{find_free_port()}",
        "ENGRAM_TLS_CERT": str(pair.certificate),
        "ENGRAM_TLS_KEY": str(pair.key),
    }
    with ServerProcess(tmp_path / "node", find_free_port(), settings) as started:
        started.url = f"https://{HOST}:{settings['ENGRAM_TLS_ADDR'].rpartition(':')[2]}"
        yield started


def key_for(node: ServerProcess, user_id: str) -> str:
    body = {"name": "a host", "rights": ["read", "write"], "user_id": user_id}
    headers = {"Authorization": f"Bearer {OPERATOR}", "Content-Type": "application/json"}
    request = urllib.request.Request(f"http://127.0.0.1:{node.port}/keys", json.dumps(body).encode(), headers)
    with urllib.request.urlopen(request, timeout=60) as response:
        return str(json.load(response)["key"])


def guarded(node: ServerProcess, **settings: str) -> StdioServerParameters:
    parameters = child(node.url, "me")
    return parameters.model_copy(update={"env": {**(parameters.env or {}), **settings}})


@pytest.mark.node
@pytest.mark.timeout(200)
async def test_a_host_has_its_key_and_its_authority_from_the_environment(
    node: ServerProcess, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    roots, key = tmp_path / "ca.crt", key_for(node, "me")
    roots.write_bytes(AUTHORITY.pem.certificate)
    async with Client(guarded(node, ENGRAM_KEY=key, ENGRAM_CA_FILE=str(roots))) as host:
        await call(host, "remember", text="The boat is called Otter.")
        assert "Otter" in await call(host, "recall", query="What is the boat called?")

    monkeypatch.setenv("ENGRAM_CA_FILE", str(roots))
    async with MemoryStorage("me", "me", url=node.url) as home, Client(build_server(MemoryTools(home))) as without_key:
        assert "this node asks for a key" in await call_expecting_error(without_key, "recall")
    monkeypatch.delenv("ENGRAM_CA_FILE")
    async with (
        MemoryStorage("me", "me", url=node.url) as home,
        Client(build_server(MemoryTools(home))) as without_roots,
    ):
        assert "certificate that is not trusted" in await call_expecting_error(without_roots, "recall")
