"""Whose memory a folder has: the user, and the git repository. Reads `.git` itself, to save starting a process."""

import os
import re
import zlib
from pathlib import Path
from typing import Final

ID_CHARACTERS_MAX: Final = 200

_SECTION: Final = re.compile(r'\[\s*+([\w.-]++)(?:\s++"([^"]*+)")?\s*+\]')
_VALUE_PART: Final = re.compile(r'"([^"]*+)"?|([^"#;]++)|[#;].*+')


def get_user() -> str:
    """Return the `user_id`."""
    return os.environ.get("ENGRAM_USER") or "me"


def find_repository(folder: str, remote_url: str = "") -> str | None:
    """Return the `agent_id` for `folder`; None if `git config engram.off true` was run there.

    It is the address of `origin`, else the path of the main checkout, else the folder. `remote_url`: what a transcript says `origin` was.
    """
    path = Path(os.path.realpath(folder))
    git_folder = _find_git_folder(path)
    config = {} if git_folder is None else _read_config(git_folder / "config")
    if config.get("engram.off", "false").lower() not in {"false", "no", "off", "0", ""}:
        return None
    if url := remote_url or config.get("remote.origin.url"):
        return to_id(normalize_remote(url, path if git_folder is None else git_folder.parent))
    if git_folder is not None:
        path = git_folder.parent if git_folder.name == ".git" else git_folder
    return to_id(str(path))


def normalize_remote(url: str, checkout: Path) -> str:
    """Return `host/path` of a remote, the same for SSH and HTTPS, without credentials; of a local one, its absolute path."""
    scheme, has_scheme, rest = url.partition("://")
    if has_scheme and scheme != "file":
        host, _, path = (rest.partition("@")[2] if _has_slash_in_password(rest) else rest).partition("/")
    elif not has_scheme and ":" in url.partition("/")[0]:
        host, _, path = url.partition(":")
    else:
        return os.path.realpath(checkout / (rest or url)).removesuffix("/.git")
    host = host.rpartition("@")[2].lower()
    name, _, port = host.rpartition(":")
    return f"{name if name and port.isdecimal() else host}/{path.partition('?')[0].strip('/').removesuffix('.git')}"


def to_id(name: str) -> str:
    """Return `name` if a node accepts it as an id, else its printable end with a checksum of all of it."""
    if len(name) <= ID_CHARACTERS_MAX and name.isprintable():
        return name
    printable = "".join(filter(str.isprintable, name))
    return f"{printable[9 - ID_CHARACTERS_MAX :]}-{zlib.crc32(name.encode(errors='backslashreplace')):08x}"


def _has_slash_in_password(address: str) -> bool:
    authority = address.partition("/")[0]
    return "@" in address and "@" not in authority and not authority.partition(":")[2].isdecimal() and ":" in authority


def _find_git_folder(path: Path) -> Path | None:
    """Return the git folder that all worktrees of the repository around `path` share."""
    for folder in (path, *path.parents):
        git = folder / ".git"
        if git.is_file():
            git = folder / _read_text(git).removeprefix("gitdir:").strip()
        if (git / "commondir").is_file():
            git /= _read_text(git / "commondir").strip()
        if (git / "config").is_file():
            return git.resolve()
    return None


def _read_config(path: Path) -> dict[str, str]:
    """Return git's settings by their full names: the last value of each, but the first URL of a remote, as git does."""
    values: dict[str, str] = {}
    section = ""
    for line in map(str.strip, _read_text(path).splitlines()):
        if header := _SECTION.match(line):
            section = ".".join(filter(None, (header[1].lower(), header[2])))
        name, has_value, value = line[header.end() if header else 0 :].partition("=")
        key = f"{section}.{name.strip().lower()}"
        if not (key.endswith(".url") and key in values):
            parts = _VALUE_PART.findall(value) if has_value else [("true", "")]
            values[key] = "".join(quoted or bare for quoted, bare in parts).strip()
    return values


def _read_text(path: Path) -> str:
    return path.read_text(encoding="utf-8-sig", errors="surrogateescape")
