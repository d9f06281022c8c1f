"""The client, the installer and the hooks under Wine, against a node on this machine.

WINDOWS_PYTHON names the `python.exe` of a Python for Windows in which the client is installed, for its programs and its dependencies:
`wine python.exe -m pip install ./client`. The code that runs is that of this checkout. Under Wine 8, delete `DLLs/_wmi.pyd` first: pip
crashes in it.
"""

import json
import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.client.hooks.home import Home
from tests.server_process import PROJECT, ServerProcess

PYTHON = Path(os.environ.get("WINDOWS_PYTHON", ""))
WINE = shutil.which("wine")

pytestmark = [
    pytest.mark.node,
    pytest.mark.timeout(600),
    pytest.mark.skipif(
        not (WINE and PYTHON.is_file()), reason="it needs Wine, and a Python for Windows in WINDOWS_PYTHON"
    ),
]

ATTEMPTS = 10
"""Under Wine on a busy machine a hook may run out of time. An event can be sent again."""

ANSWER = "The invoice totals were rounded per line. They are now rounded once, in billing/größe.py."


def to_windows(path: Path) -> str:
    return f"Z:{path}".replace("/", "\\")


class Windows:
    """A user of Windows, whose programs are in a folder with a space."""

    def __init__(self, prefix: Path, home: Home) -> None:
        self.home, self.programs = home, home.path / "Ann Lee"
        shutil.copytree(PYTHON.parent / "Scripts", self.programs)
        self.environ = {
            "HOME": str(home.path), "PATH": os.defpath, "LANG": "C.UTF-8", "WINEPREFIX": str(prefix), "WINEDEBUG": "-all",
            "WINEDLLOVERRIDES": "mscoree=;mshtml=", "WINEPATH": to_windows(PYTHON.parent / "Library" / "bin"),
            "PYTHONPATH": to_windows(PROJECT / "client"), "XDG_DATA_HOME": to_windows(home.folder.parent),
            "CLAUDE_CONFIG_DIR": to_windows(home.path / ".claude"), "CODEX_HOME": to_windows(home.path / ".codex"),
        }  # fmt: skip

    def run(self, *command: str | Path, text: str = "") -> subprocess.CompletedProcess[str]:
        pipes = {"input": text, "capture_output": True, "encoding": "utf-8", "errors": "replace"}
        return subprocess.run([WINE, *command], cwd=self.home.path, env=self.environ, check=False, **pipes)

    def command(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        return self.run(self.programs / "engram-hooks.exe", *arguments)

    def read_commands(self) -> list[str]:
        hooks = json.loads((self.home.path / ".claude" / "settings.json").read_text()).get("hooks", {})
        return [entry["command"] for groups in hooks.values() for group in groups for entry in group["hooks"]]

    def send(self, name: str, session: str, folder: Path, **fields: str) -> str:
        """Run the installed command line in cmd.exe, and return its output."""
        event = {
            "hook_event_name": name,
            "session_id": self.home.path.name + session,
            "cwd": to_windows(folder),
            **fields,
        }
        for _ in range(ATTEMPTS):
            (self.home.folder / "last-error").unlink(missing_ok=True)
            output = self.run("cmd", "/c", self.read_commands()[0], text=json.dumps(event, ensure_ascii=False)).stdout
            if not any(cause in self.home.last_error for cause in ("gave up", "timed out")):
                break
        return output


@pytest.fixture(scope="module")
def prefix(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """Return a folder for Wine, whose server runs until the tests end: else each program would wait for a new one."""
    folder = tmp_path_factory.mktemp("wine")
    environ = {"WINEPREFIX": str(folder), "PATH": os.defpath, "WINEDLLOVERRIDES": "mscoree=;mshtml="}
    for command in (["wineserver", "--persistent"], [WINE, "wineboot"]):
        subprocess.run(command, env=environ, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, check=True)
    yield folder
    subprocess.run(["wineserver", "--kill"], env=environ, check=True)


def test_the_hooks_are_installed_once_and_work_with_a_node_elsewhere(
    prefix: Path, home: Home, node: ServerProcess
) -> None:
    windows, shop = Windows(prefix, home), home.repository("shop", "git@example.com:ann/shop.git")
    windows.environ |= {"ENGRAM_URL": node.url, "ENGRAM_USER": home.path.name}
    codes = [windows.command("install", "claude", "codex").returncode for _ in range(2)]
    commands = windows.read_commands()

    windows.send("UserPromptSubmit", "a", shop, prompt_id="1", prompt="Why do the invoice totals differ by one cent?")
    windows.send("Stop", "a", shop, prompt_id="1", last_assistant_message=ANSWER)
    codes.append(windows.command("status").returncode)
    output = windows.send("UserPromptSubmit", "b", shop, prompt_id="1", prompt="Where are the invoice totals rounded?")
    codes.append(windows.command("uninstall").returncode)

    assert f"assistant: {ANSWER}" in json.loads(output)["hookSpecificOutput"]["additionalContext"]
    assert [(each.count(" "), set(each) & set("'\"\\")) for each in commands] == [(1, set())] * 3
    assert (codes, windows.read_commands()) == ([0] * 4, [])


def test_the_client_works_with_a_node_elsewhere(prefix: Path, home: Home, node: ServerProcess) -> None:
    program = f"""from engram_client import Engram
session = Engram({node.url!r}).session({home.path.name!r})
session.add("I moved to Oslo.")
print(session.context("Where do I live?").context)"""

    assert "I moved to Oslo." in Windows(prefix, home).run(PYTHON, "-", text=program).stdout


def test_asking_for_a_local_node_names_the_way(prefix: Path, home: Home) -> None:
    windows = Windows(prefix, home)

    install, status, stop = windows.command("install", "claude"), windows.command("status"), windows.command("stop")
    hook = windows.send("SessionStart", "a", home.path)
    client = windows.run(PYTHON, "-c", "from engram_client import Engram; Engram.local()")

    outputs = (install.stderr, status.stdout, stop.stderr, json.loads(hook)["systemMessage"], client.stderr)
    assert ["in WSL or on another machine" in each for each in outputs] == [True] * 5
    assert (install.returncode, status.returncode, status.stderr) == (1, 1, "")
