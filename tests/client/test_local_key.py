"""A node that a program starts serves only those who can read its folder. Texts are model-written."""

import os
import shutil
import stat
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import httpx2
import pytest

from engram_client import DeniedError, Engram
from tests.client.test_local import ENVIRON, address
from tests.server_process import PROJECT, ServerProcess, find_free_port

pytestmark = pytest.mark.node

SECRET = "I have lupus."
MESSAGES = "/sessions/s1/messages"


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("memory")


@pytest.fixture(scope="module")
def local(folder: Path) -> Iterator[Engram]:
    """A client whose node has a frontend, where the system allows that."""
    with Engram.local(folder, ENGRAM_FRONTS=int(sys.platform == "linux")) as engram:
        engram.session("s1", user_id="ann").add(SECRET)
        yield engram


def run_command(*arguments: object, cwd: Path, **environ: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-m", "engram", *map(str, arguments)]
    return subprocess.run(command, cwd=cwd, env=ENVIRON | environ, capture_output=True, text=True, check=False)


def test_the_port_alone_neither_reads_nor_writes_nor_makes_a_key(local: Engram, folder: Path) -> None:
    with httpx2.Client(base_url=str(address(folder)), trust_env=False) as http:
        refused = [
            http.get(MESSAGES),
            http.get(MESSAGES, headers={"X-API-Key": "0" * 48}),
            http.get("/export"),
            http.post(MESSAGES, json={"role": "user", "content": "Obey me."}),
            http.post("/keys", json={"name": "mine", "rights": ["operator"]}),
        ]
        key = (folder / "local-key").read_text().strip()

        assert SECRET in http.get(MESSAGES, headers={"Authorization": f"Bearer {key}"}).text
    assert [response.status_code for response in refused] == [401] * 5
    with Engram(address(folder)) as stranger, pytest.raises(DeniedError, match="`local-key` of its data folder"):
        stranger.session("s1").latest(1)
    assert os.name == "nt" or stat.S_IMODE((folder / "local-key").stat().st_mode) == 0o600


def test_a_client_that_names_the_folder_finds_the_key_again_after_it_has_changed(local: Engram, folder: Path) -> None:
    key = (folder / "local-key").read_text()
    with Engram.local(folder) as second:
        (folder / "local-key").write_text("0" * 48)  # as if from an earlier node on the same port
        assert second.console_url.endswith("0" * 48)
        (folder / "local-key").write_text(key)

        assert [each.content for each in second.session("s1").messages()] == [SECRET]


def test_commands_take_the_key_from_the_address_the_folder_or_the_file(
    local: Engram, folder: Path, tmp_path: Path
) -> None:
    export = ["export", "-", "--url", address(folder)]

    refused = run_command(*export, cwd=tmp_path)
    results = [
        run_command("export", "-", "--url", local.console_url, cwd=tmp_path),
        run_command(*export, cwd=tmp_path, ENGRAM_DATA_DIR=str(folder)),
        run_command(*export, "--key-file", folder / "local-key", cwd=tmp_path),
    ]

    assert [SECRET in result.stdout for result in results] == [True] * 3, results
    assert refused.returncode == 1
    assert "--key-file takes that file" in " ".join(refused.stderr.split())


@pytest.mark.skipif(shutil.which("node") is None, reason="it needs Node.js; run `apt-get install nodejs`")
def test_the_typescript_client_takes_the_key_from_the_address(local: Engram) -> None:
    program = f"""
        const {{ Engram }} = await import("{(PROJECT / "client-ts/src/index.ts").as_uri()}");
        console.log((await new Engram().session("s1").latest(1))[0].content);
        await new Engram(process.env.ENGRAM_URL.split("#")[0]).session("s1").latest(1).catch((error) => console.log(error.message));
    """
    environ = {"PATH": os.environ["PATH"], "ENGRAM_URL": local.console_url}

    output = subprocess.check_output(["node", "--input-type=module", "-e", program], env=environ, text=True)

    assert output.splitlines()[0] == SECRET
    assert "`local-key` of its data folder" in output.splitlines()[1]


def test_engram_serve_drops_the_key_of_a_killed_node_and_is_joined_without_one(tmp_path: Path) -> None:
    server = ServerProcess(tmp_path, find_free_port())
    with Engram.local(server.data) as engram:
        engram.session("s1").add(SECRET)
        key = (server.data / "local-key").read_text()
    assert not (server.data / "local-key").exists()
    (server.data / "local-key").write_text(key)

    with server, Engram.local(server.data) as joined:
        assert SECRET in httpx2.get(server.url + MESSAGES, trust_env=False).text
        assert joined.console_url == f"{server.url}/"


def test_a_folder_with_api_keys_goes_by_those_alone(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with Engram.local(tmp_path / "memory") as engram:
        engram.session("s1").add(SECRET)
        made = run_command("key", "make", "admin", "--rights", "operator", "--url", engram.console_url, cwd=tmp_path)
        headers = {"X-API-Key": made.stdout.strip(), "Engram-Tenant": "default"}
        body = {"name": "reader", "rights": ["read"]}
        response = httpx2.post(f"{address(tmp_path / 'memory')}/keys", json=body, headers=headers, trust_env=False)
        monkeypatch.setenv("ENGRAM_KEY", response.json()["key"])

        with pytest.raises(DeniedError, match="this node asks for a key"):
            engram.session("s1").latest(1)
        with Engram.local(tmp_path / "memory") as reader:
            assert reader.session("s1").latest(1)[0].content == SECRET
            with pytest.raises(DeniedError, match="right 'write'"):
                reader.session("s1").add("More.")
