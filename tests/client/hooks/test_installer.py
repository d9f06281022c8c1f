"""`engram-hooks install` and `uninstall`, on settings as people keep them."""

import json
from pathlib import Path

import pytest

from tests.client.hooks.home import BIN, Home

pytestmark = pytest.mark.slow

THEIRS = {"type": "command", "command": "notify 'engram-hook is not mine'"}
SETTINGS = {
    "model": "größer",
    "hooks": {"Stop": [{"hooks": [THEIRS]}], "PreToolUse": [{"matcher": "Bash", "hooks": []}]},
}
TEXT = json.dumps(SETTINGS, indent=2, ensure_ascii=False) + "\n"


def write_settings(home: Home, data: bytes) -> Path:
    path = home.path / ".claude" / "settings.json"
    path.parent.mkdir()
    path.write_bytes(data)
    return path


def read_commands(path: Path) -> dict[str, list[str]]:
    hooks = json.loads(path.read_bytes())["hooks"]
    return {event: [each["command"] for group in groups for each in group["hooks"]] for event, groups in hooks.items()}


@pytest.mark.parametrize(
    "data",
    [TEXT.encode(), TEXT.replace("\n", "\r\n").encode("utf-8-sig"), TEXT.replace("  ", "\t").encode()],
    ids=["plain", "BOM and CRLF", "tabs"],
)
def test_installing_twice_and_uninstalling_leaves_the_file_as_it_was(home: Home, data: bytes) -> None:
    path, hook = write_settings(home, data), f"{BIN / 'engram-hook'} claude"

    codes = [home.command("install").returncode, home.command("install").returncode]
    installed = read_commands(path)
    codes.append(home.command("uninstall").returncode)

    assert codes == [0, 0, 0]
    assert installed == {
        "Stop": [THEIRS["command"], hook],
        "PreToolUse": [],
        "SessionStart": [hook],
        "UserPromptSubmit": [hook],
    }
    assert path.read_bytes() == data


def test_an_entry_of_an_installation_that_has_moved_is_updated_in_its_place(home: Home) -> None:
    old = {"type": "command", "command": "'/old place/engram-hook' claude"}
    path = write_settings(home, json.dumps({"hooks": {"Stop": [{"hooks": [old, THEIRS]}]}}).encode())

    home.command("install")
    installed = read_commands(path)["Stop"]
    home.command("uninstall")

    assert installed == [f"{BIN / 'engram-hook'} claude", THEIRS["command"]]
    assert read_commands(path) == {"Stop": [THEIRS["command"]]}


def test_an_entry_keeps_what_the_user_put_before_the_program_and_loses_its_double(home: Home) -> None:
    commands = ["/old/engram-hook claude", "ENGRAM_USER='ann b' nice /old/engram-hook claude 2>/dev/null"]
    groups = [{"hooks": [{"type": "command", "command": each}]} for each in commands]
    path = write_settings(home, json.dumps({"hooks": {"Stop": groups}}).encode())

    home.command("install")
    installed = read_commands(path)["Stop"]
    home.command("uninstall")

    assert installed == [f"ENGRAM_USER='ann b' nice {BIN / 'engram-hook'} claude 2>/dev/null"]
    assert json.loads(path.read_bytes()) == {}


def test_a_link_and_the_permissions_stay_and_an_empty_file_is_no_error(home: Home) -> None:
    path, target = write_settings(home, b" \n"), home.path / "dotfiles.json"
    path.rename(target).chmod(0o640)
    path.symlink_to(target)

    home.command("install")

    assert (path.is_symlink(), target.stat().st_mode & 0o777, len(read_commands(target))) == (True, 0o640, 3)


@pytest.mark.parametrize(
    ("data", "cause"),
    [
        (b'{"a": 1,\nb}', "line 2"),
        (TEXT.encode()[:-9], "line"),
        (TEXT.encode("utf-16"), "UTF-16"),
        (TEXT.encode("latin-1"), "line 2 is not in UTF-8"),
        (b'{"a": 1, "a": 2}', "'a' occurs twice"),
        (b"[]", "JSON object"),
        (b'{"hooks": {"Stop": {}}}', "hooks.Stop takes a list"),
    ],
)
def test_invalid_settings_are_refused_before_anything_is_changed(home: Home, data: bytes, cause: str) -> None:
    path = write_settings(home, data)

    completed = home.command("install", "codex", "claude")

    assert (completed.returncode, path.read_bytes(), (home.path / ".codex").exists()) == (1, data, False)
    assert f"{path} is not valid" in completed.stderr
    assert cause in completed.stderr


def test_a_dry_run_prints_the_difference_and_changes_nothing(home: Home) -> None:
    path = write_settings(home, TEXT.encode())

    completed = home.command("install", "--dry-run")

    assert '+    "SessionStart": [' in completed.stdout
    assert path.read_text() == TEXT


def test_the_hosts_variables_move_the_files_and_trust_is_left_to_the_user(home: Home) -> None:
    home.environ |= {"CLAUDE_CONFIG_DIR": str(home.path / "a"), "CODEX_HOME": str(home.path / "b")}

    completed = home.command("install", "claude", "codex")

    written = sorted(path.relative_to(home.path).as_posix() for path in home.path.rglob("*") if path.is_file())
    assert written == ["a/settings.json", "b/hooks.json"]
    assert "until you trust them" in completed.stdout
