"""The git repository around a folder, read from its files: git need not be installed."""

import os
import re
from pathlib import Path
from typing import Final, NamedTuple

_URL_START: Final = re.compile(r"\A(?:[a-z+]++://)?(?:[^/@]*+@)?")
"""The protocol and the credentials."""

_CONFIG_LINE: Final = re.compile(r"""\s*+(?:\[([^]]*+)\])?\s*+(?:([\w-]++)\s*+=((?>[^"#;]|"[^"]*+")*+))?""")
"""A section, or a name and its value without the comment, or both."""

INCLUDE_DEPTH_MAX: Final = 3


class Checkout(NamedTuple):
    """A working tree."""

    root: Path
    git_folder: Path
    """The one that all worktrees of the repository share."""

    def read_setting(self, section: str, name: str) -> str:
        """Return a value of the repository's own configuration, by names in lower case; empty if it is not set."""
        return _read_config(self.git_folder / "config").get((section, name), "")

    def find_global_ignore_file(self) -> Path:
        """Return the file with the user's rules for all repositories. It need not exist."""
        home = Path(os.environ.get("HOME") or os.path.expanduser("~"))  # noqa: PTH111 - that of `Path` may raise
        folder = Path(os.environ.get("XDG_CONFIG_HOME") or home / ".config") / "git"
        named = os.environ.get("GIT_CONFIG_GLOBAL")
        paths = [self.git_folder / "config", *([Path(named)] if named else [home / ".gitconfig", folder / "config"])]
        names = (_read_config(path).get(("core", "excludesfile")) for path in paths)
        return _resolve(self.root, next((name for name in names if name is not None), str(folder / "ignore")))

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


def _read_config(path: Path, depth: int = 0) -> dict[tuple[str, str], str]:
    """Return the last value of each section and name, also of the files that are included without a condition."""
    values, section = {}, ""
    for line in filter(None, map(_CONFIG_LINE.match, _read_text(path).splitlines())):
        section = (line[1] or section).strip().lower()
        if line[2] and not (line[2] == "url" and (section, "url") in values):  # a remote is fetched from its first
            values[section, line[2].lower()] = value = line[3].strip().replace('"', "").replace("\\\\", "\\")
            if (section, line[2].lower()) == ("include", "path") and depth < INCLUDE_DEPTH_MAX:
                values |= _read_config(_resolve(path.parent, value), depth + 1)
    return values


def _resolve(folder: Path, name: str) -> Path:
    return folder / os.path.expanduser(name)  # noqa: PTH111 - that of `Path` raises for an unknown user


def _read_text(path: Path) -> str:
    is_file = os.path.isfile(path)  # noqa: PTH113 - that of `Path` raises if the home folder is another user's
    return path.read_text("utf-8-sig", "surrogateescape").replace("\0", "") if is_file else ""
