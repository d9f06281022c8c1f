"""The client, `engram-mcp` and the commands, with a real node that shows a certificate of a private authority."""

import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import httpx2
import pytest

from engram_client import AsyncEngram, Engram
from engram_client.errors import InvalidError, StrangerError
from engram_client.http.tls import Verify
from engram_client.mcp.storage import MemoryStorage
from tests.certificates import HOST, CertificateFiles, client_ssl_context, issue_certificate, new_authority
from tests.server_process import PROJECT, ServerProcess, find_free_port

pytestmark = pytest.mark.node

AUTHORITY = new_authority()
UNKNOWN_AUTHORITY = "shows a certificate that is not trusted; set the trusted authorities"


@pytest.fixture(scope="module")
def url(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    folder, port = tmp_path_factory.mktemp("tls"), find_free_port()
    pair = CertificateFiles(folder / "tls.crt", folder / "tls.key")
    pair.write(issue_certificate(AUTHORITY))
    settings = {
        "ENGRAM_TLS_ADDR": f"127.0.0.1:{port}",
        "ENGRAM_TLS_CERT": str(pair.certificate),
        "ENGRAM_TLS_KEY": str(pair.key),
    }
    with ServerProcess(folder, find_free_port(), settings):
        yield f"https://{HOST}:{port}"


@pytest.fixture
def roots(tmp_path: Path) -> Path:
    """Return the file of the authority."""
    path = tmp_path / "ca.crt"
    path.write_bytes(AUTHORITY.pem.certificate)
    return path


def add_and_read(engram: Engram, session_id: str) -> list[str | None]:
    with engram:
        session = engram.session(session_id)
        session.add("We fly on the second of May.")
        return [message.content for message in session.messages()]


@pytest.mark.parametrize("kind", ["path", "text", "context", "environment"])
def test_verify_accepts_the_same_forms_as_httpx(
    kind: str, url: str, roots: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    if kind == "environment":
        monkeypatch.setenv("ENGRAM_CA_FILE", str(roots))
    ways: dict[str, Verify | None] = {
        "path": roots,
        "text": str(roots),
        "context": client_ssl_context(AUTHORITY),
        "environment": None,
    }

    assert add_and_read(Engram(url, verify=ways[kind]), kind) == ["We fly on the second of May."]


def test_a_node_of_an_unknown_authority_is_sent_nothing(url: str) -> None:
    with Engram(url) as engram, pytest.raises(StrangerError, match=UNKNOWN_AUTHORITY):
        engram.session("s").add("a secret")


async def test_the_asynchronous_client_refuses_an_unknown_authority_too(url: str) -> None:
    async with AsyncEngram(url) as engram:
        with pytest.raises(StrangerError, match=UNKNOWN_AUTHORITY):
            await engram.session("s").add("a secret")


def test_verify_false_disables_the_certificate_check(url: str) -> None:
    assert add_and_read(Engram(url, verify=False), "unchecked") == ["We fly on the second of May."]


def test_a_file_without_certificates_is_named(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    path = tmp_path / "ca.crt"
    with pytest.raises(InvalidError, match=r"verify is '.*ca.crt', which has no certificates: No such file"):
        Engram("https://memory.internal", verify=path)

    path.write_text("nothing")
    monkeypatch.setenv("ENGRAM_CA_FILE", str(path))
    with pytest.raises(InvalidError, match=r"ENGRAM_CA_FILE is '.*ca.crt', which has no certificates"):
        Engram("https://memory.internal")


def test_key_is_not_sent_after_a_redirect_to_plain_http() -> None:
    def redirect(request: httpx2.Request) -> httpx2.Response:
        urls.append(str(request.url))
        return httpx2.Response(307, headers={"Location": "http://10.0.0.2:3000/sessions/s/messages"})

    urls: list[str] = []
    with httpx2.Client(transport=httpx2.MockTransport(redirect)) as http:
        engram = Engram("https://memory.internal", key="k", http=http)
        with pytest.raises(StrangerError, match="which would get the key without TLS"):
            engram.session("s").add("hello")

    assert {address.partition("/sessions")[0] for address in urls} == {"https://memory.internal"}


async def test_the_memory_of_a_host_is_reached_over_tls(url: str, roots: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("ENGRAM_URL", url)
    monkeypatch.setenv("ENGRAM_CA_FILE", str(roots))
    async with MemoryStorage("mcp", "me") as home:
        client = await home.get_client()

        assert (await client.session("mcp").view()).user_id == "me"


def command(url: str, **environ: str) -> subprocess.CompletedProcess[str]:
    """Run `engram export` on the node."""
    return subprocess.run(
        [sys.executable, "-m", "engram", "export", "--url", url, "-"],
        cwd=PROJECT,
        env={"PATH": os.environ["PATH"], **environ},
        capture_output=True,
        text=True,
        check=False,
    )


def test_commands_trust_the_configured_authority(url: str, roots: Path) -> None:
    done, refused = command(url, ENGRAM_CA_FILE=str(roots)), command(url)

    assert (done.returncode, done.stdout[:10]) == (0, '{"format":')
    assert refused.returncode == 1
    assert "not one that this machine trusts; ENGRAM_CA_FILE can name the file of its authority" in refused.stderr
