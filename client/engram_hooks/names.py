"""The names under which a repository's memory is stored.

A session keeps its `agent_id`, so nothing is moved when a name changes: a link says that the new name also reads the old one. A checkout
notices the change by a file in its git folder, which has the name that it had last.
"""

import json
import os
from contextlib import suppress
from itertools import count
from pathlib import Path
from typing import Final

from engram_hooks.files import ensure_folder, open_private, write_atomically
from engram_hooks.git import Checkout, find_checkout
from engram_hooks.ids import to_id

NAMES_MAX: Final = 20
"""Names that one repository reads, the nearest first: a node's limit."""

MARK_FILE: Final = "engram-name"


def list_names(name: str) -> list[str]:
    """Return `name`, and the names whose memory it reads, too."""
    names, links = [name], _read_links()
    for reader in names:  # grows while it is read
        names += dict.fromkeys(old for new, old in links if new == reader and old not in names)
    return names[:NAMES_MAX]


def link(new: str, old: str) -> None:
    """Let `new` read the memory of `old`."""
    if new != old and (new, old) not in _read_links():
        with open_private(_get_links_path(), os.O_APPEND) as file:
            file.write(f"\n{json.dumps([new, old])}".encode())


def unlink(first: str, second: str) -> bool:
    """Remove the links between two names, and return whether there was one."""
    links = _read_links()
    kept = [pair for pair in links if set(pair) != {first, second}]
    write_atomically(_get_links_path(), "\n".join(map(json.dumps, kept)).encode())
    return kept != links


def claim_name(checkout: Checkout, remote_name: str) -> str:
    """Return the checkout's name: that of its remote, else its path. If it had another one before, link the two."""
    path, last = str(checkout.main_path), _read_mark(checkout)
    if remote_name or last.get("path") != path or last.get("has_remote"):
        name = remote_name or _find_unused_name(path)
    else:
        name = last["name"]
    is_copy = bool(last) and last["path"] != path and _is_copy(checkout, last)
    mark_id = last["id"] if last and not is_copy else os.urandom(8).hex()
    mark = {"id": mark_id, "name": name, "path": path, "has_remote": "true" if remote_name else ""}
    if mark != last:
        if last and not is_copy:
            link(name, last["name"])
        elif not last and remote_name and not checkout.was_cloned():  # it may have been used before it had the file
            link(name, _find_unused_name(path))
        with suppress(OSError):  # a read-only checkout works, but is not followed
            write_atomically(checkout.shared_folder / MARK_FILE, json.dumps(mark).encode())
    return name


def _find_unused_name(path: str) -> str:
    """Return `path`, with a number if that name went with an earlier checkout which has since got another one."""
    links = set(_read_links())
    taken = {old for new, old in links if (old, new) not in links}
    names = (to_id(path if number == 1 else f"{path} ({number})") for number in count(1))
    return next(name for name in names if name not in taken)


def _is_copy(checkout: Checkout, mark: dict[str, str]) -> bool:
    """Return whether the checkout that the mark was written for is still in its place."""
    original = find_checkout(Path(mark["path"]))
    return (
        original is not None
        and original.shared_folder != checkout.shared_folder
        and _read_mark(original).get("id") == mark["id"]
    )


def _read_mark(checkout: Checkout) -> dict[str, str]:
    try:
        mark = json.loads((checkout.shared_folder / MARK_FILE).read_bytes())
        return {field: str(mark[field]) for field in ("id", "name", "path", "has_remote")}
    except (OSError, ValueError, LookupError, TypeError):
        return {}


def _read_links() -> list[tuple[str, str]]:
    links = []
    with suppress(FileNotFoundError):
        for line in _get_links_path().read_bytes().splitlines():
            with suppress(ValueError, TypeError):  # blank, or cut by a crash
                new, old = json.loads(line)
                links.append((str(new), str(old)))
    return links


def _get_links_path() -> Path:
    return ensure_folder() / "names.jsonl"
