"""docs/security.md, word for word: from an open node to keys, with the real commands and the Python client."""

import os
import re
import subprocess
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest

from engram.api.auth.key_format import generate_key
from engram_client import Engram
from tests.server_process import PROJECT, ServerProcess, find_free_port

pytestmark = pytest.mark.node

MANUAL = PROJECT / "docs" / "security.md"


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    with ServerProcess(tmp_path_factory.mktemp("node"), find_free_port()) as server:
        yield server


def commands(heading: str) -> Sequence[str]:
    """Return the lines of all blocks between a heading and the next."""
    section = MANUAL.read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return [
        line
        for block in re.findall(r"^```\n(.*?)^```", section, re.DOTALL | re.MULTILINE)
        for line in block.splitlines()
    ]


def test_commands_in_the_security_docs_work_as_documented(server: ServerProcess, tmp_path: Path) -> None:
    environ = {
        **{name: value for name, value in os.environ.items() if not name.startswith("ENGRAM_")},
        "PYTHONPATH": str(PROJECT),
        "ENGRAM_BIND_ADDR": f"127.0.0.1:{server.port}",
    }

    def run(command: str) -> str:
        here = re.sub(
            r"^engram", f"{sys.executable} -m engram", command.replace("127.0.0.1:3000", f"127.0.0.1:{server.port}")
        )
        done = subprocess.run(
            ["bash", "-c", here], cwd=tmp_path, env=environ, capture_output=True, text=True, timeout=90, check=False
        )
        assert done.returncode == 0, f"{command}\n{done.stdout}{done.stderr}"
        return done.stdout

    shell_option, *written = commands("Keys")
    assert len(written) == 6
    outputs, output = [run(command) for command in written[:4]], ""
    run(f"{shell_option}\n! true > admin.key")  # the shell refuses to empty it
    assert '"tenant":"default","rights":["read","write"]' in outputs[2]
    for line in outputs[3].splitlines():
        output = line.split()[0] if "support bot" in line else output
    for command in written[4:]:
        run(command.replace("4fVb0sK1aZ9q", output))

    def key(name: str) -> str:
        return (tmp_path / name).read_text().strip()

    with Engram(server.url, key=key("new.key")) as client:
        client.session("s1").add("I live in Oslo.")
        assert [session.session_id for session in client.sessions()] == ["s1"]
    with Engram(server.url, key=key("bot.key")) as client, pytest.raises(Exception, match="was revoked"):
        client.session("s1").add("x")
    for command in commands("Tenants"):
        run(command)
    with Engram(server.url, key=key("acme.key")) as client:
        assert list(client.sessions()) == []
    output = [run(command) for command in commands("Tokens")][-1]
    assert '"tenant":"acme","rights":["read","write"]' in output
    assert '"user_id":"ann"' in output


def test_no_token_is_signed_for_a_team_without_a_user() -> None:
    environ = {**os.environ, "PYTHONPATH": str(PROJECT), "ENGRAM_KEY": generate_key()[0]}

    done = subprocess.run(
        [sys.executable, "-m", "engram", "key", "token", "--shared", "apollo"],
        env=environ,
        capture_output=True,
        text=True,
        check=False,
    )

    assert (done.returncode, done.stdout, "--shared needs --user" in done.stderr) == (2, "", True)
