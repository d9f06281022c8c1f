"""engram-mcp over HTTP: only the printed address gives the memory."""

import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import httpx2
import pytest

pytest.importorskip("mcp", reason="the MCP SDK is not installed: make setup")

from mcp.client.client import Client

from engram_client.mcp.command import main
from tests.client.frameworks.test_mcp import COMMAND, ERAS, call, check_remembers, environ
from tests.server_process import POLL_S, ServerProcess, find_free_port

RECALL = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": "recall", "arguments": {}}}


@contextmanager
def serve(home: Path, port: int, *arguments: str, node_url: str = "") -> Iterator[str]:
    """Serve over HTTP, and return the printed address."""
    command = [*COMMAND, "--http", f"127.0.0.1:{port}", *arguments]
    variables = {**environ(node_url, "of HTTP"), "HOME": str(home), "XDG_DATA_HOME": str(home)}
    with subprocess.Popen(command, env=variables, stderr=subprocess.PIPE, text=True) as process:
        try:
            url = next(line for line in process.stderr if line.startswith("engram-mcp serves")).split()[-1]
            while not is_responding(url):
                with suppress(subprocess.TimeoutExpired):
                    raise AssertionError(f"it ended with exit code {process.wait(POLL_S)}")
            yield url
        finally:
            process.kill()


def is_responding(url: str) -> bool:
    try:
        httpx2.post(url, trust_env=False)
    except httpx2.TransportError:
        return False
    return True


@pytest.fixture(scope="module")
def address(node: ServerProcess, tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    with serve(tmp_path_factory.mktemp("home"), find_free_port(), node_url=node.url) as url:
        yield url


@pytest.mark.parametrize("era", ERAS)
async def test_a_host_over_http_remembers(address: str, era: str) -> None:
    async with Client(address, mode=era) as host:
        await check_remembers(host)


def test_http_server_rejects_unknown_host_names(address: str) -> None:
    response = httpx2.post(address, headers={"Host": "example.org"}, json={}, trust_env=False)

    assert response.status_code == 421


@pytest.mark.node
async def test_a_local_folder_is_served_only_at_the_address_with_the_key(tmp_path: Path) -> None:
    with serve(tmp_path, find_free_port(), "--local", str(tmp_path / "memory")) as url:
        async with Client(url) as host, httpx2.AsyncClient(trust_env=False) as http:
            await call(host, "remember", text="The user plays the oboe.")
            keyless = url.rpartition("/")[0]

            allowed, *refused = [await http.post(each, json=RECALL) for each in (url, keyless, f"{keyless}/", url[:-1])]

    assert "oboe" in allowed.text
    assert [(each.status_code, "prints at its start" in each.text) for each in refused] == [(403, True)] * 3


def test_a_port_keeps_its_own_key_in_a_private_file(tmp_path: Path, node: ServerProcess) -> None:
    port, keys = find_free_port(), []

    for each in (port, port, find_free_port()):
        with serve(tmp_path, each, node_url=node.url) as url:
            keys.append(url.rpartition("/")[2])

    assert keys[0] == keys[1] != keys[2]
    assert sys.platform == "win32" or (tmp_path / "engram" / f"mcp-key-{port}").stat().st_mode & 0o777 == 0o600


def test_an_emptied_key_file_is_refused(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    port = find_free_port()
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    (tmp_path / "engram").mkdir()
    (tmp_path / "engram" / f"mcp-key-{port}").touch()

    code = main(["--http", f"127.0.0.1:{port}", "--local", str(tmp_path / "memory")])

    assert code == 1
    assert f"mcp-key-{port} has no key" in capsys.readouterr().err
