"""Adds the hook to a host's settings, and removes it. Entries of others stay as they are."""

import codecs
import copy
import json
import os
import re
import stat
import sys
from pathlib import Path
from typing import Any, Final, NamedTuple

from engram_hooks.files import HookError, write_atomically
from engram_hooks.hook import EVENTS
from engram_hooks.hook_command import find_program, quote_program
from engram_hooks.turns import Json

TIMEOUT_S: Final = 5

_INDENT: Final = re.compile(r"^[ \t]+", re.MULTILINE)


class Host(NamedTuple):
    """Where a host keeps its files."""

    variable: str
    """The environment variable that moves its folder."""
    default_folder: str
    settings: str
    transcripts: tuple[str, ...]

    @property
    def folder(self) -> Path:
        """Its folder."""
        return Path(os.environ.get(self.variable) or f"~/{self.default_folder}").expanduser()


HOSTS: Final = {
    "claude": Host("CLAUDE_CONFIG_DIR", ".claude", "settings.json", ("projects/*/*.jsonl",)),
    "codex": Host(
        "CODEX_HOME", ".codex", "hooks.json", ("*sessions/**/rollout-*.jsonl", "*sessions/**/rollout-*.jsonl.zst")
    ),
}


class Settings:
    """The user's settings file of a host. It is written with the indentation, line ends and encoding that it had."""

    def __init__(self, host: str) -> None:
        """Read the file; one that is missing or empty has no settings.

        Raises:
            HookError: It is not valid.
        """
        self.host = host
        self.path = HOSTS[host].folder / HOSTS[host].settings
        data = self.path.read_bytes() if self.path.exists() else b""
        self._encoding = "utf-8-sig" if data.startswith(codecs.BOM_UTF8) else "utf-8"
        try:
            self.text = _decode(data)
            self._values = json.loads(self.text if self.text.strip() else "{}", object_pairs_hook=_build_object)
            _check_shape(self._values)
        except (ValueError, RecursionError) as error:
            raise HookError(f"{self.path} is not valid, and was not changed: {error}") from None

    def find_programs(self) -> dict[str, str]:
        """Return the path of the hook's program for each event that has it."""
        return {
            event: program
            for event, groups in self._values.get("hooks", {}).items()
            for group in groups
            for entry in group.get("hooks", ())
            if (program := _get_own_program(entry))
        }

    def with_hook(self, program: Path) -> str:
        """Return the text with the hook. An entry that exists keeps its place, by which Codex remembers its trust."""
        values, quoted = copy.deepcopy(self._values), quote_program(program, self.host)
        for event in EVENTS:
            groups = values.setdefault("hooks", {}).setdefault(event, [])
            own = [entry for group in groups for entry in group.get("hooks", ()) if _get_own_program(entry)]
            if not own:
                groups.append(
                    {"hooks": [{"type": "command", "command": f"{quoted} {self.host}", "timeout": TIMEOUT_S}]}
                )
                continue
            # Of several entries, the user's own has the most to keep, such as a variable before the program.
            kept = max(own, key=_measure_additions)
            _remove_entries(groups, [entry for entry in own if entry is not kept])
            if (found := find_program(kept["command"])) and (found.path != str(program) or sys.platform == "win32"):
                kept["command"] = found.before + quoted + found.after
        return self._format(values)

    def without_hook(self) -> str:
        """Return the text without the hook, and without the lists that only it was in."""
        values = copy.deepcopy(self._values)
        for event in self.find_programs():
            groups = values["hooks"][event]
            _remove_entries(
                groups, [entry for group in groups for entry in group.get("hooks", ()) if _get_own_program(entry)]
            )
            if not groups:
                del values["hooks"][event]
            if not values["hooks"]:
                del values["hooks"]
        return self._format(values)

    def write(self, text: str) -> None:
        """Replace the file, or the one that it links to, and keep its permissions.

        Raises:
            HookError: It is read-only.
        """
        target = self.path.resolve()
        target.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        mode = stat.S_IMODE(target.stat().st_mode) if target.exists() else 0o600
        if not mode & stat.S_IWUSR:
            raise HookError(f"{target} is read-only, and was not changed; --dry-run shows the change")
        write_atomically(target, text.encode(self._encoding, errors="backslashreplace"), mode)

    def _format(self, values: Json) -> str:
        if values == self._values:
            return self.text
        indent = _INDENT.search(self.text)
        text = json.dumps(values, ensure_ascii=False, indent=indent[0] if indent else 2) + "\n"
        return text.replace("\n", "\r\n") if "\r\n" in self.text else text


def _decode(data: bytes) -> str:
    if not (encoding := json.detect_encoding(data)).startswith("utf-8"):
        raise ValueError(f"it is in {encoding.upper()}; save it as UTF-8")
    try:
        return data.decode(encoding)
    except UnicodeDecodeError as error:
        line = data.count(b"\n", 0, error.start) + 1
        raise ValueError(f"line {line} is not in UTF-8; save the file in that encoding") from None


def _build_object(pairs: list[tuple[str, Any]]) -> Json:
    values: Json = {}
    for name, value in pairs:
        if name in values:
            raise ValueError(f"the key {name!r} occurs twice in one object, so one value would be lost")
        values[name] = value
    return values


def _check_shape(values: object) -> None:
    if not isinstance(values, dict) or not isinstance(values.get("hooks", {}), dict):
        raise ValueError('it takes a JSON object, whose "hooks" is an object, too')  # noqa: TRY004 - a fault of the file
    for event, groups in values.get("hooks", {}).items():
        if not isinstance(groups, list) or not all(
            isinstance(group, dict) and isinstance(group.get("hooks", []), list) for group in groups
        ):
            raise ValueError(f'hooks.{event} takes a list of objects, each with a list "hooks"')


def _remove_entries(groups: list[Json], entries: list[Json]) -> None:
    """Remove these entries, and the groups that only they were in."""
    removed = set(map(id, entries))
    for group in [group for group in groups if not removed.isdisjoint(map(id, group.get("hooks", ())))]:
        group["hooks"] = [entry for entry in group["hooks"] if id(entry) not in removed]
        groups[:] = [each for each in groups if each is not group or group["hooks"]]


def _measure_additions(entry: Json) -> int:
    found = find_program(entry["command"])
    return len(found.before + found.after) if found else 0


def _get_own_program(entry: object) -> str | None:
    """Return the program of an entry, if it is the hook."""
    found = find_program(str(entry.get("command"))) if isinstance(entry, dict) else None
    return found.path if found else None
