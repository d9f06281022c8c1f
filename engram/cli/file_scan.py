"""Finds the files that `engram add` sends, and the names under which they are stored."""

import os
import stat
from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

from engram.errors import ConfigError, InvalidError
from engram.limits import check_id


class LocalFile(NamedTuple):
    """A file or folder on this machine."""

    path: Path
    name: str
    """The name to store it under."""

    @property
    def is_argument(self) -> bool:
        """Whether the command line names it, so that it is no part of a folder."""
        return "/" not in self.name


class Omission(NamedTuple):
    """A file or folder that is not stored, and why."""

    file: LocalFile
    reason: str
    is_failure: bool
    """False: it is skipped, as such files always are."""


@dataclass
class Scan:
    """What some paths contain."""

    files: list[LocalFile] = field(default_factory=list)
    omissions: list[Omission] = field(default_factory=list)
    folder_names: set[str] = field(default_factory=set)
    """Of the folders among the paths themselves."""

    def find_departed(self, stored_names: Iterable[str]) -> list[str]:
        """Return the names below the folders that surely have no file now: nothing is known of what lies below an omission."""
        present = {file.name for file in self.files}
        omitted = {omission.file.name for omission in self.omissions}
        departed = []
        for name in stored_names:
            parts = name.split("/")
            ancestors = ("/".join(parts[: length + 1]) for length in range(len(parts)))
            if (
                len(parts) > 1
                and parts[0] in self.folder_names
                and name not in present
                and omitted.isdisjoint(ancestors)
            ):
                departed.append(name)
        return departed


def scan_paths(paths: Sequence[str]) -> Scan:
    """Return the files in `paths`, by name. A path itself may be hidden or a link: the user has asked for it. It blocks.

    Raises:
        ConfigError: A path is empty, or the root folder.
    """
    scan = Scan()
    pending = [LocalFile(Path(path), _name_argument(path)) for path in reversed(paths)]
    while pending:
        file = pending.pop()
        try:
            pending += _visit(file, scan)
        except OSError as error:
            scan.omissions.append(Omission(file, error.strerror or str(error), is_failure=True))
        except InvalidError as error:
            scan.omissions.append(Omission(file, str(error), is_failure=True))
    _remove_name_clashes(scan)
    return scan


def _name_argument(path: str) -> str:
    name = Path(path).resolve().name if Path(path).name in {"", ".."} else Path(path).name
    if not path or not name:  # an unset variable must not mean the current folder
        raise ConfigError(f"the path {path!r} has no name to store files under: name a file or a folder")
    return name


def _visit(file: LocalFile, scan: Scan) -> list[LocalFile]:
    """Record a file in `scan`, or return the entries of a folder, the last one first."""
    mode = file.path.stat(follow_symlinks=file.is_argument).st_mode
    if file.path.name.startswith(".") and not file.is_argument:
        scan.omissions.append(Omission(file, "hidden", is_failure=False))
    elif stat.S_ISDIR(mode):
        if file.is_argument:
            scan.folder_names.add(file.name)
        return [LocalFile(path, f"{file.name}/{path.name}") for path in sorted(file.path.iterdir(), reverse=True)]
    elif not stat.S_ISREG(mode):
        reason = "a link" if stat.S_ISLNK(mode) else "not a regular file"
        scan.omissions.append(Omission(file, reason, is_failure=file.is_argument))
    elif any("\ud800" <= character <= "\udfff" for character in file.name):
        scan.omissions.append(Omission(file, "its name is not UTF-8", is_failure=True))
    else:
        check_id("its name", file.name)
        scan.files.append(file)
    return []


def _remove_name_clashes(scan: Scan) -> None:
    """Keep a file once that was named twice. Of different files with one name keep none: neither has the better claim."""
    by_name: defaultdict[str, dict[str, LocalFile]] = defaultdict(dict)
    for file in scan.files:
        by_name[file.name].setdefault(os.path.realpath(file.path), file)
    scan.files = []
    for name, rivals in sorted(by_name.items()):
        if len(rivals) == 1:
            scan.files += rivals.values()
        else:
            reason = f"{len(rivals)} files would get the name {name!r}"
            scan.omissions += [Omission(file, reason, is_failure=True) for file in rivals.values()]
