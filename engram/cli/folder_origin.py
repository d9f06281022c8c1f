"""Tells the folder that stored files came from apart from another folder of the same name.

A file's origin is `<folder id>.<location hash>`. The folder id is the hash of the first location, and stays when the folder moves. So one
file that is written from the new location vouches for all the others, and a move rewrites nothing.
"""

import hashlib
import os
from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from engram.api.schemas.files import FileView
from engram.cli.file_scan import LocalFile, Scan
from engram.cli.git_checkout import find_checkout
from engram.files.names import normalize_name

HASH_CHARACTERS: Final = 12
UNKNOWN_FOLDER_ID: Final = "0" * HASH_CHARACTERS
"""Of files that an older version or a client has stored."""

type StoredFiles = Mapping[str, FileView]
"""By their normalized names."""


@dataclass
class Origins:
    """How the folders of a scan relate to the stored files."""

    by_root: dict[Path, str] = field(default_factory=dict)
    """The origin to send with the files of each folder."""
    foreign_keys: set[str] = field(default_factory=set)
    """The stored files that are named after one of the folders, but came from another."""
    unconfirmed_names: set[str] = field(default_factory=set)
    """The folders that were recognized only by the names of their files."""


def hash_location(folder: Path, owner_id: str) -> str:
    """Return a hash of a resolved folder's place in its repository, or else of its path. It blocks."""
    location = folder.as_posix()
    if checkout := find_checkout(folder):
        location = "/".join([checkout.read_address(), *folder.relative_to(checkout.root).parts])
    return _hash_for_owner(location, owner_id)


def hash_path(absolute_path: str, owner_id: str) -> str:
    """Return the hash by which a node knows the path of a file. It is that of `engram_client.uploads`, so both update a file."""
    return _hash_for_owner(normalize_name(os.path.normcase(absolute_path)), owner_id)


def match_origins(
    scan: Scan, locations: Mapping[Path, str], stored: StoredFiles, *, owner_id: str, is_named: bool, is_forced: bool
) -> Origins:
    """Return which stored files are those of the folders, whose hashes are `locations`. If forced, all are.

    Equal files alone do not show that a folder has moved, since two folders can be made from one template. It must be named, too.
    """
    groups: defaultdict[str, defaultdict[str, dict[str, FileView]]] = defaultdict(lambda: defaultdict(dict))
    for key, view in stored.items():
        if "/" in key:
            groups[key.partition("/")[0]][_parse_origin(view)[0]][key] = view
    files_by_root: defaultdict[Path, list[LocalFile]] = defaultdict(list)
    for file in scan.files:
        files_by_root[file.root].append(file)
    skipped_keys = {omission.file.key for omission in scan.omissions}
    origins = Origins(
        foreign_keys={key for folder in scan.roots for group in groups[folder.key].values() for key in group}
    )
    for folder in scan.roots:
        location, files, own_ids = locations[folder.root], files_by_root[folder.root], []
        for folder_id, group in sorted(groups[folder.key].items(), key=lambda item: -len(item[1])):
            known_locations = {_parse_origin(view)[1] for view in group.values()} - {""}
            # What was not read, such as a stored `node_modules`, is no evidence either way.
            compared = {
                key: view for key, view in group.items() if skipped_keys.isdisjoint(list_ancestors(key))
            } or group
            is_copy = (is_named or not known_locations) and _is_copy(files, compared, is_strict=bool(known_locations))
            if not (is_forced or location in known_locations or is_copy or _shares_path(files, group, owner_id)):
                if known_locations or not {file.key for file in files}.issuperset(compared):
                    continue
                origins.unconfirmed_names.add(folder.name)
            own_ids.append(folder_id)
            origins.foreign_keys.difference_update(group)
        origins.by_root[folder.root] = f"{own_ids[0] if own_ids else location}.{location}"
    return origins


def list_ancestors(name: str) -> list[str]:
    """Return a name and those of its folders, the outermost first."""
    parts = name.split("/")
    return ["/".join(parts[: length + 1]) for length in range(len(parts))]


def _hash_for_owner(location: str, owner_id: str) -> str:
    return hashlib.sha256(f"{owner_id}\0{location}".encode(errors="surrogatepass")).hexdigest()[:HASH_CHARACTERS]


def _parse_origin(view: FileView) -> tuple[str, str]:
    folder_id, _, location = (view.origin or "").partition(".")
    return (folder_id, location) if len(folder_id) == len(location) == HASH_CHARACTERS else (UNKNOWN_FOLDER_ID, "")


def _shares_path(files: Sequence[LocalFile], stored: StoredFiles, owner_id: str) -> bool:
    """Return whether a file was stored from where it is now. Unlike a location, a path stays if a link in it leads to a new release."""
    return any(
        stored[file.key].path_hash == hash_path(file.absolute_path, owner_id) for file in files if file.key in stored
    )


def _is_copy(files: Sequence[LocalFile], stored: StoredFiles, *, is_strict: bool) -> bool:
    """Return whether most stored files are here unchanged.

    Unless strict, it is enough that most of the files here are unchanged, or that one is and most stored names are here.
    """
    hashes = {file.sha256 for file in files}
    same_count = sum(view.sha256 in hashes for view in stored.values())
    if is_strict:
        return 2 * same_count > len(stored)
    name_count = sum(file.key in stored for file in files)
    return same_count > 0 and (2 * same_count > min(len(stored), len(files)) or 2 * name_count > len(stored))
