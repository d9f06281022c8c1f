"""The git repository around a folder, read from its files: git need not be installed."""

import re
from pathlib import Path
from typing import Final, NamedTuple

_URL_START: Final = re.compile(r"\A(?:[a-z+]++://)?(?:[^/@]*+@)?")
"""The protocol and the credentials."""


class Checkout(NamedTuple):
    """A working tree."""

    root: Path
    git_folder: Path
    """The one that all worktrees of the repository share."""

    def read_setting(self, section: str, name: str) -> str:
        """Return a value of the repository's own configuration, by names in lower case; empty if it is not set."""
        is_in_section = False
        for line in map(str.strip, _read_text(self.git_folder / "config").splitlines()):
            key, _, value = line.partition("=")
            if line.startswith("["):
                is_in_section = line.lower() == f"[{section}]"
            elif is_in_section and key.strip().lower() == name:
                return value.strip()
        return ""

    def read_address(self) -> str:
        """Return what the clones of the repository have in common, whether they use SSH or HTTPS."""
        url = self.read_setting('remote "origin"', "url") or self.git_folder.as_posix()
        return _URL_START.sub("", url).replace(":", "/").rstrip("/").removesuffix(".git").rstrip("/")


def open_checkout(folder: Path) -> Checkout | None:
    """Return the checkout whose root is `folder`, if there is one."""
    git_folder = folder / ".git"
    if not git_folder.exists():
        return None
    if git_folder.is_file():  # a submodule or a worktree
        git_folder = folder / _read_text(git_folder).removeprefix("gitdir:").strip()
    return Checkout(folder, (git_folder / _read_text(git_folder / "commondir").strip()).resolve())


def find_checkout(folder: Path) -> Checkout | None:
    """Return the innermost checkout around a resolved path."""
    return next(filter(None, map(open_checkout, (folder, *folder.parents))), None)


def _read_text(path: Path) -> str:
    return path.read_text("utf-8-sig", "surrogateescape").replace("\0", "") if path.is_file() else ""
