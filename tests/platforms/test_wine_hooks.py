"""The installer and the hooks under Wine: `make wine-drills`."""

import json
from pathlib import Path

import pytest

from engram_client import Engram
from tests.client.hooks.home import Home
from tests.data_folder import find_texts
from tests.deadlines import wait_until
from tests.platforms.wine import Windows, to_windows
from tests.server_process import ServerProcess, find_free_port

pytestmark = [pytest.mark.drill, pytest.mark.timeout(900)]

ATTEMPTS = 10
"""Under Wine on a busy machine a hook may run out of time. An event can be sent again."""

ANSWER = "The invoice totals were rounded per line. They are now rounded once, in billing/größe.py."


@pytest.fixture
def home(windows: Windows) -> Home:
    return Home(windows.home)


def read_commands(home: Home) -> list[str]:
    hooks = json.loads((home.path / ".claude" / "settings.json").read_text()).get("hooks", {})
    return [entry["command"] for groups in hooks.values() for group in groups for entry in group["hooks"]]


def send(windows: Windows, name: str, session: str, folder: Path, **fields: str) -> str:
    """Run the installed command line in cmd.exe, and return its output."""
    home = Home(windows.home)
    event = {"hook_event_name": name, "session_id": session, "cwd": to_windows(folder), **fields}
    for _ in range(ATTEMPTS):
        (home.folder / "last-error").unlink(missing_ok=True)
        output = windows.check("cmd", "/c", read_commands(home)[0], text=json.dumps(event, ensure_ascii=False))
        if not any(cause in home.last_error for cause in ("gave up", "timed out")):
            break
    return output


def store_turn(windows: Windows, folder: Path) -> None:
    send(windows, "UserPromptSubmit", "a", folder, prompt_id="1", prompt="Why do the totals differ by one cent?")
    send(windows, "Stop", "a", folder, prompt_id="1", last_assistant_message=ANSWER)
    windows.check("engram-hooks", "status")


def recall(windows: Windows, folder: Path) -> str:
    output = send(windows, "UserPromptSubmit", "b", folder, prompt_id="1", prompt="Where are invoice totals rounded?")
    return json.loads(output)["hookSpecificOutput"]["additionalContext"]


def test_the_hooks_are_installed_once_and_work_with_a_node_elsewhere(
    windows: Windows, home: Home, tmp_path: Path
) -> None:
    shop = home.repository("shop", "git@example.com:ann/shop.git")
    with ServerProcess(tmp_path / "node", find_free_port()) as node:
        windows.environ["ENGRAM_URL"] = node.url
        for _ in range(2):
            windows.check("engram-hooks", "install", "claude", "codex")
        commands = read_commands(home)

        store_turn(windows, shop)
        context = recall(windows, shop)
        windows.check("engram-hooks", "uninstall")

    assert f"assistant: {ANSWER}" in context
    assert [(each.count(" "), set(each) & set("'\"\\")) for each in commands] == [(1, set())] * 3
    assert read_commands(home) == []


def test_the_hooks_start_their_node_and_stop_it_in_order(windows: Windows, home: Home) -> None:
    shop, data = home.repository("shop", "git@example.com:ann/shop.git"), home.folder / "data"
    assert windows.home.name in windows.check("engram-hooks", "install", "claude")
    send(windows, "SessionStart", "a", shop)
    url = home.wait_for_node()
    store_turn(windows, shop)

    assert f"assistant: {ANSWER}" in recall(windows, shop)
    assert home.wait_for_node() == url

    wait_until(lambda: find_texts(data / "lancedb", [ANSWER]))
    with Engram(url) as engram:
        engram.user("me").forget()
    assert "has stopped" in windows.check("engram-hooks", "stop")
    assert (find_texts(data, [ANSWER]), (data / "projections.db-wal").exists()) == ({}, False)
    assert "no local node runs" in windows.check("engram-hooks", "stop")
