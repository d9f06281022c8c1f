"""Where a command sends the operator key of its settings, and when that key needs `--tenant`."""

from pathlib import Path

import pytest

from engram.cli.own_nodes import is_own_node
from engram.settings.config import Config
from tests.cli.conftest import Run
from tests.server_process import ServerProcess, find_free_port

KEY = "Zq7" * 14

MEMBER = {
    "NODE_ID": "1",
    "RAFT_ADDR": "10.0.0.1:9001",
    "RAFT_TLS": "off",
    "ENGRAM_BIND_ADDR": "[::]:3000",
    "CLUSTER_PEERS": "2:Second.internal:9001,3:[fd00::3]:9001",
    "ENGRAM_HOSTS": "memory.example",
}


@pytest.mark.parametrize(
    ("url", "is_own"),
    [
        ("http://localhost:3001", True),
        ("http://10.0.0.1:3000", True),
        ("http://second.internal:3000", True),
        ("http://[fd00::3]:3000", True),
        ("https://Memory.example", True),
        ("http://10.0.0.2:3000", False),
        ("http://staging:3000", False),
        ("https://memory.example.org", False),
        ("https://memory.example@other.example", False),
    ],
)
def test_only_this_machine_and_the_hosts_of_the_settings_are_own_nodes(url: str, *, is_own: bool) -> None:
    assert is_own_node(url, Config.from_env(MEMBER)) == is_own


@pytest.mark.node
@pytest.mark.linux("only there does 0.0.0.0 lead to this machine")
@pytest.mark.usefixtures("folder")
def test_the_operator_key_of_the_settings_reaches_the_only_tenant(run: Run, tmp_path: Path) -> None:
    Path(".env").write_text(f"ENGRAM_OPERATOR_KEY={KEY}\n")
    with ServerProcess(tmp_path / "node", find_free_port(), {"ENGRAM_OPERATOR_KEY": KEY}) as node:
        export = ("export", "-", "--url", node.url)

        alone = run(*export)
        unnamed_host = run("export", "-", "--url", f"http://0.0.0.0:{node.port}")
        run("tenant", "set", "acme", "--url", node.url)
        several, named = run(*export), run(*export, "--tenant", "acme")
        run("tenant", "delete", "acme", "--url", node.url)
        alone_again = run(*export)

    assert [each.code for each in (alone, named, alone_again)] == [0, 0, 0]
    assert "requires a key: set ENGRAM_KEY" in unnamed_host.err
    assert "name one with --tenant" in several.err
