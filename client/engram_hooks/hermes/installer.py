"""The provider's file in the profile that `hermes` uses."""

import os
import re
import shutil
import sys
from pathlib import Path
from typing import Final

from engram_hooks.files import HookError, write_atomically

_SOURCE: Final = Path(__file__).with_name("provider.py")
_MARK: Final = b"`engram-hooks install hermes` writes this file"


class Plugin:
    """The folder `plugins/engram`, which other projects of that name also use."""

    def __init__(self) -> None:
        local = Path(os.environ.get("LOCALAPPDATA") or "~/AppData/Local")
        default = local / "hermes" if sys.platform == "win32" else "~/.hermes"
        home = Path(os.environ.get("HERMES_HOME", "").strip() or default).expanduser()
        profile = _read(home / "active_profile").decode(errors="replace").strip()
        self.home = home if profile in {"", "default"} else home / "profiles" / profile
        self.path = self.home / "plugins" / "engram" / "__init__.py"
        self._content = _SOURCE.read_bytes().replace(b"= sys.executable", f"= {sys.executable!a}".encode())

    @property
    def is_installed(self) -> bool:
        """Whether the folder has this project's provider."""
        return _MARK in _read(self.path)

    @property
    def is_current(self) -> bool:
        """Whether that is this version's, and runs this Python."""
        return _read(self.path) == self._content

    @property
    def is_chosen(self) -> bool:
        """Whether Hermes is set to use the folder."""
        return self.read_chosen_provider() == "engram"

    def read_chosen_provider(self) -> str:
        """Return `memory.provider`, as Hermes writes it; the hooks have no parser of YAML."""
        sections = re.split(r"\n(?=\w)", _read(self.home / "config.yaml").decode("utf-8-sig", errors="replace"))
        memory = next((each for each in sections if each.startswith("memory:")), "")
        found = re.search(r"[\s{,]provider: *+[\"']?+([\w-]*+)", re.sub(r"#.*+", "", memory))
        return found[1] if found and found[1] != "null" else ""

    def check_owner(self) -> None:
        """Raise `HookError` if the folder is another project's."""
        if not self.is_installed and any(self.path.parent.glob("[!.]*")):
            raise HookError(f"{self.path.parent} has another plugin, and was not changed; move it away first")

    def write(self) -> None:
        """Write the provider."""
        self.path.parent.mkdir(parents=True, exist_ok=True)
        write_atomically(self.path, self._content, 0o644)

    def remove(self) -> None:
        """Remove the provider, and its folder unless the user has put more into it."""
        shutil.rmtree(self.path.with_name("__pycache__"), ignore_errors=True)
        self.path.unlink()
        if not any(self.path.parent.iterdir()):
            self.path.parent.rmdir()


def _read(path: Path) -> bytes:
    return path.read_bytes() if path.is_file() else b""
