"""What `engram add --prune` erases or renames, and when it must not. Pure.

A renamed file takes the place of its old name in one write. A folder counts as the stored one if it has the same path,
the same place in a clone of the same repository, or, with `--name`, more than half of the stored files unchanged. The node
gets only a hash of its location.
"""

from collections import defaultdict
from collections.abc import Callable, Sequence
from posixpath import basename, splitext

from engram.api.schemas.files import FileView
from engram.cli.file_scan import LocalFile, Scan
from engram.cli.folder_origin import StoredFiles, list_ancestors


def find_departed(scan: Scan, stored: StoredFiles, *, includes_excluded: bool) -> dict[str, FileView]:
    """Return the stored files of the folders that are surely gone or blank: nothing is known of what lies below an omission."""
    erased_kinds = {"blank", "excluded"} if includes_excluded else {"blank"}
    omitted = {omission.file.key for omission in scan.omissions if omission.kind not in erased_kinds}
    present, prefixes = {file.key for file in scan.accepted_files}, tuple(f"{root.key}/" for root in scan.roots)
    return {
        key: view
        for key, view in stored.items()
        if key.startswith(prefixes) and key not in present and omitted.isdisjoint(list_ancestors(key))
    }


def pair_successors(new_files: Sequence[LocalFile], departed: StoredFiles) -> dict[LocalFile, FileView]:
    """Return the departed file whose room each new one takes: that with its bytes, or its base name, or the only one left.

    A wrong pair does no harm, because the departed file is to be erased anyway.
    """
    traits: Sequence[Callable[[LocalFile | FileView], object]] = (
        lambda file: (file.sha256, basename(file.name)),
        lambda file: file.sha256,
        lambda file: basename(file.name),
    )
    pairs: dict[LocalFile, FileView] = {}
    unpaired = list(departed.values())
    for get_trait in traits:
        candidates: defaultdict[object, list[FileView]] = defaultdict(list)
        for view in sorted(unpaired, key=lambda view: view.name, reverse=True):
            candidates[get_trait(view)].append(view)
        for file in new_files:
            if file not in pairs and (views := candidates.get(get_trait(file))):
                pairs[file] = views.pop()
        unpaired = [view for views in candidates.values() for view in views]
    remaining = [file for file in new_files if file not in pairs]
    return pairs | {remaining[0]: unpaired[0]} if len(remaining) == len(unpaired) == 1 else pairs


def find_mishap(scan: Scan, departed: StoredFiles) -> str | None:
    """Return why the departed files may be missing by accident; None if nothing suggests that."""
    if departed and scan.has_failures:
        return "a file or folder has failed; repair it, or leave it out with --exclude"
    hashes = {file.sha256 for file in scan.files}
    lost_keys = [key for key, view in departed.items() if view.sha256 not in hashes]
    affected = {ancestor for key in lost_keys for ancestor in list_ancestors(key)[:-1]}
    occupied = {(file.root, ancestor) for file in scan.accepted_files for ancestor in list_ancestors(file.key)}
    for file, _, kind in scan.omissions:
        if kind != "hidden":  # a picture shows that a subfolder is there, but is no reason to erase a whole folder
            occupied.update((file.root, ancestor) for ancestor in list_ancestors(file.key)[1:])
    for folder in scan.folders:
        if folder.key in affected and (folder.root, folder.key) not in occupied:
            return f"{folder.path} has no files to store, as if its drive were not mounted"
    return _find_failed_copy(scan, departed, lost_keys)


def _find_failed_copy(scan: Scan, departed: StoredFiles, lost_keys: Sequence[str]) -> str | None:
    emptied = [file for file, _, kind in scan.omissions if kind == "blank" and file.key in departed]
    if len(emptied) > 1:
        return f"{emptied[0].path} and {len(emptied) - 1} more have become empty, as if a copy had failed"
    lost_stems = {splitext(key)[0] for key in lost_keys}
    for file, _, kind in scan.omissions:
        if kind == "blank" and file.key not in departed and splitext(file.key)[0] in lost_stems:
            return f"{file.path} is empty, as if it were not copied yet"
    return None
