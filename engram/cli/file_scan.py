"""Finds the files that `engram add` sends, and the names under which they are stored."""

import hashlib
import os
import stat
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final, Literal, NamedTuple

from engram.cli.ignore_rules import IgnoreRules, parse_excludes, read_rules
from engram.errors import ConfigError, InvalidError, RequestError, UnsupportedFormatError
from engram.file_formats.detection import DOCUMENT_SUFFIXES, detect_format, parse_suffix
from engram.file_formats.plain_text import START_BYTES, decode_start
from engram.files.names import normalize_name
from engram.limits import FILE_BYTES_MAX, check_id

OFFICE_LOCK_PREFIX: Final = "~$"

type OmissionKind = Literal["failed", "hidden", "excluded", "blank", "unsupported"]


class LocalFile(NamedTuple):
    """A file or folder on this machine."""

    path: Path
    name: str
    """The name to store it under."""
    root: Path
    """The path on the command line that leads to it, resolved."""
    sha256: str = ""
    """Set by `inspect_file`."""
    absolute_path: str = ""
    """Set by `inspect_file`. Links are not followed."""

    @property
    def key(self) -> str:
        """The name as it is compared."""
        return normalize_name(self.name)

    @property
    def is_argument(self) -> bool:
        """Whether the command line names it, so that it is no part of a folder."""
        return "/" not in self.name


class Omission(NamedTuple):
    """A file or folder that is not stored, and why."""

    file: LocalFile
    reason: str
    kind: OmissionKind

    @property
    def is_failure(self) -> bool:
        """False: it is skipped, as such files in folders always are."""
        return self.kind == "failed" or self.file.is_argument


@dataclass
class Scan:
    """What some paths contain."""

    files: list[LocalFile] = field(default_factory=list)
    omissions: list[Omission] = field(default_factory=list)
    folders: list[LocalFile] = field(default_factory=list)
    """Those whose entries were read, each before its subfolders."""

    @property
    def roots(self) -> list[LocalFile]:
        """The folders among the paths themselves."""
        return [folder for folder in self.folders if folder.is_argument]

    @property
    def accepted_files(self) -> list[LocalFile]:
        """The files without those that the node has refused since the scan."""
        omitted = {omission.file for omission in self.omissions}
        return [file for file in self.files if file not in omitted]

    @property
    def has_failures(self) -> bool:
        """Whether something should have been stored, and is not."""
        return any(omission.is_failure for omission in self.omissions)


class _Entry(NamedTuple):
    """A file or folder, with the rules of the folder that it is in."""

    file: LocalFile
    excludes: IgnoreRules
    git_rules: IgnoreRules | None
    """None: they are not followed."""


def scan_paths(
    paths: Sequence[str], *, name: str | None = None, excludes: Sequence[str] = (), follows_gitignore: bool = True
) -> Scan:
    """Return the files in `paths`, by name. A path itself may be hidden, ignored or a link: the user has asked for it. It blocks.

    Raises:
        ConfigError: A path is empty or the root folder, or a pattern is invalid.
    """
    scan, pending = Scan(), []
    for path in reversed(paths):
        own_name = _name_argument(path)
        file = LocalFile(Path(path), name or own_name, Path(os.path.realpath(path)))
        rules = parse_excludes(excludes, file.path)
        pending.append(_Entry(file, rules, IgnoreRules() if follows_gitignore else None))
    while pending:
        entry = pending.pop()
        try:
            pending += _visit(entry, scan)
        except (OSError, RequestError) as error:
            scan.omissions.append(describe_failure(entry.file, error))
    _remove_name_clashes(scan)
    return scan


def inspect_file(file: LocalFile) -> LocalFile | Omission:
    """Return the file with its hash, or why it need not be sent. Of a picture or a video only the start is read. It blocks."""
    try:
        with file.path.open("rb") as stream:
            start, size_bytes = stream.read(START_BYTES), os.fstat(stream.fileno()).st_size
        text = decode_start(start)
        if len(start) < START_BYTES and text is not None and not text.removeprefix("\ufeff").strip():
            return Omission(file, "empty", "blank")
        may_be_archive = (
            detect_format(file.name, start) == "office" and parse_suffix(file.name) not in DOCUMENT_SUFFIXES
        )
        if may_be_archive and size_bytes > FILE_BYTES_MAX:
            return Omission(file, "the file looks like an archive", "unsupported")
        absolute_path = os.path.abspath(file.path)  # noqa: PTH100 - a link keeps its own name
        return file._replace(sha256=hashlib.sha256(read_file(file.path)).hexdigest(), absolute_path=absolute_path)
    except UnsupportedFormatError as error:
        return Omission(file, str(error) if file.is_argument else str(error).partition(";")[0], "unsupported")
    except (OSError, RequestError) as error:
        return describe_failure(file, error)


def read_file(path: Path) -> bytes:
    """Return the bytes of a file; raises OSError, or InvalidError if it is too large. It blocks."""
    with path.open("rb") as file:
        size_bytes = os.fstat(file.fileno()).st_size
        if size_bytes > FILE_BYTES_MAX:
            raise InvalidError(f"it has {size_bytes} bytes; a file may have {FILE_BYTES_MAX} (50 MiB)")
        return file.read(FILE_BYTES_MAX + 1)  # the node refuses one that has grown meanwhile


def describe_failure(file: LocalFile, error: Exception) -> Omission:
    """Return the omission of a file or folder that cannot be read."""
    if isinstance(error, OSError) and error.strerror and error.filename in {None, str(file.path)}:
        return Omission(file, error.strerror, "failed")
    return Omission(file, str(error), "failed")


def _name_argument(path: str) -> str:
    name = Path(path).resolve().name if Path(path).name in {"", ".."} else Path(path).name
    if not path or not name:  # an unset variable must not mean the current folder
        raise ConfigError(f"the path {path!r} has no name to store files under: name a file or a folder")
    return name


def _visit(entry: _Entry, scan: Scan) -> list[_Entry]:
    """Record a file in `scan`, or return the entries of a folder, the last one first."""
    file = entry.file
    mode = file.path.stat(follow_symlinks=file.is_argument).st_mode
    if not file.is_argument and (omission := _omit_by_name(entry, is_folder=stat.S_ISDIR(mode))):
        scan.omissions.append(omission)
    elif stat.S_ISDIR(mode):
        entries = _list_folder(entry)
        scan.folders.append(file)
        return entries
    elif not stat.S_ISREG(mode):
        scan.omissions.append(Omission(file, "a link" if stat.S_ISLNK(mode) else "not a regular file", "unsupported"))
    elif any("\ud800" <= character <= "\udfff" for character in file.name):
        scan.omissions.append(Omission(file, "its name is not UTF-8", "failed"))
    else:
        check_id("its name", file.name)
        scan.files.append(file)
    return []


def _omit_by_name(entry: _Entry, *, is_folder: bool) -> Omission | None:
    file, name = entry.file, entry.file.path.name
    if name.startswith("."):
        return Omission(file, "hidden", "hidden")
    for rules in (entry.excludes, entry.git_rules):
        if rules is not None and (rule := rules.find_match(name, is_folder=is_folder)):
            return Omission(file, f"matches {rule}", "excluded")
    if name.startswith(OFFICE_LOCK_PREFIX) and not is_folder:
        return Omission(file, "a lock file", "excluded")
    return None


def _list_folder(entry: _Entry) -> list[_Entry]:
    folder, excludes, git_rules = entry
    paths = sorted(folder.path.iterdir(), reverse=True)
    if not folder.is_argument:
        excludes = excludes.descend(folder.path.name)
    if git_rules is not None:
        git_rules = read_rules(folder.path, None if folder.is_argument else git_rules)
    return [_Entry(LocalFile(path, f"{folder.name}/{path.name}", folder.root), excludes, git_rules) for path in paths]


def _remove_name_clashes(scan: Scan) -> None:
    """Keep a file once that was named twice. Of different files with one name keep none: neither has the better claim."""
    by_name: defaultdict[str, dict[str, LocalFile]] = defaultdict(dict)
    for file in scan.files:
        by_name[file.key].setdefault(os.path.realpath(file.path), file)
    scan.files = []
    for name, rivals in sorted(by_name.items()):
        if len(rivals) == 1:
            scan.files += rivals.values()
        else:
            reason = f"{len(rivals)} files would get the name {name!r}"
            scan.omissions += [Omission(file, reason, "failed") for file in rivals.values()]
