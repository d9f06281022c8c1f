"""`engram add`: stores files and folders in a node. It keeps no state: the node's list has the hashes, so a new run resumes."""

import asyncio
import hashlib
from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import nullcontext
from pathlib import Path
from typing import Final, TextIO

import msgspec

from engram.api.schemas.files import FileView
from engram.cli.commands.cluster import local_node_url
from engram.cli.file_scan import (
    LocalFile,
    Omission,
    OmissionKind,
    Scan,
    describe_failure,
    inspect_file,
    read_file,
    scan_paths,
)
from engram.cli.folder_node import open_folder_node
from engram.cli.folder_origin import hash_location, hash_path, list_ancestors, match_origins
from engram.cli.node_client import RefusedError, RemoteError, open_client
from engram.cli.progress import ProgressReporter
from engram.cli.prune_plan import find_departed, find_mishap, pair_successors
from engram.cli.remote_files import RemoteFiles
from engram.errors import BlankFileError, ConfigError, InvalidError
from engram.files.names import normalize_name
from engram.files.paths import is_same_path
from engram.limits import check_id
from engram.settings.config import Config
from engram.util.wording import format_count

UPLOAD_TIMEOUT_S: Final = 180.0
"""A node may take two minutes for a file."""

_FILE_ERROR_STATUSES: Final = frozenset({400, 413, 415, 500})
"""Refusals that one file can cause. After any other, the next file would fail, too."""

_NAME_TAKEN: Final = (
    "its name is taken by a file from another place; keep both with another --name, or replace it with --force"
)

_VERBS: Final = {"created": "added", "replaced": "replaced", "unchanged": "unchanged"}

_ERASING_OPTIONS: Final = {"blank": "--prune", "excluded": "--prune-excluded"}


class AddOptions(msgspec.Struct, frozen=True, kw_only=True):
    """Options of `engram add`."""

    paths: list[str]
    user_id: str | None = None
    agent_id: str | None = None
    url: str | None = None
    data_dir: str | None = None
    name: str | None = None
    excludes: Sequence[str] = ()
    adds_ignored: bool = False
    prunes: bool = False
    prunes_excluded: bool = False
    is_forced: bool = False
    is_dry_run: bool = False

    @property
    def owner_id(self) -> str:
        """The id of the user, or else of the agent."""
        return self.user_id or self.agent_id or ""


async def run(config: Config, options: AddOptions, out: TextIO, progress: ProgressReporter) -> int:
    """Store the files, print what was done to `out`, also after an error or Ctrl-C, and return 1 after a failure or a refusal.

    Raises:
        ConfigError: An argument cannot be used.
        RemoteError: The node is unreachable, or refuses for a reason that is not one file's.
    """
    field = "agent_id" if options.user_id is None else "user_id"
    owner_id = options.owner_id
    try:
        owner = {field: check_id(f"--{field.removesuffix('_id')}", owner_id)}
    except InvalidError as error:
        raise ConfigError(str(error)) from None
    if options.name is not None and (len(options.paths) > 1 or not options.name or "/" in options.name):
        raise ConfigError(f"--name is {options.name!r}; it takes a name without a slash, and only one path")
    scan = await asyncio.to_thread(
        scan_paths,
        options.paths,
        name=options.name,
        excludes=options.excludes,
        follows_gitignore=not options.adds_ignored,
    )
    if (options.prunes or options.prunes_excluded) and not scan.roots:
        raise ConfigError("--prune erases what has left a folder, and none of the paths is a folder that can be read")
    locations = {folder.root: await asyncio.to_thread(hash_location, folder.root, owner_id) for folder in scan.roots}
    node = nullcontext(options.url or local_node_url(config)) if options.data_dir is None else open_folder_node(config)
    async with node as url, open_client(url, UPLOAD_TIMEOUT_S, names_path=False) as client:
        remote = RemoteFiles(client, owner, progress)
        stored = await remote.list_all()
        await _inspect_files(scan, progress)
        sync = _FolderSync(remote, scan, stored=stored, locations=locations, options=options, progress=progress)
        try:
            await sync.run()
        except (asyncio.CancelledError, RemoteError) as error:
            is_full = isinstance(error, RefusedError) and error.problem_code == "quota_reached"
            advice = "raise the quota, or erase first with --prune --force" if is_full else "run the same command again"
            progress.report(f"what was stored is kept: {advice} to continue")
            raise
        finally:
            out.write(sync.format_summary())
            out.flush()
    return int(scan.has_failures or sync.refusal is not None)


async def _inspect_files(scan: Scan, progress: ProgressReporter) -> None:
    """Give the files of a scan their hashes, or move them to its omissions."""
    files, scan.files = scan.files, []
    with progress.step("reading", len(files), "file") as advance:
        for file in files:
            result = await asyncio.to_thread(inspect_file, file)
            if isinstance(result, Omission):
                scan.omissions.append(result)
            else:
                scan.files.append(result)
            advance(1)


class _FolderSync:
    """Sends the files of a scan and prunes. Files that the node refuses are added to the scan's omissions."""

    def __init__(
        self,
        remote: RemoteFiles,
        scan: Scan,
        *,
        stored: Sequence[FileView],
        locations: Mapping[Path, str],
        options: AddOptions,
        progress: ProgressReporter,
    ) -> None:
        self.refusal: str | None = None
        self._remote = remote
        self._scan = scan
        self._options = options
        self._progress = progress
        self._stored = {normalize_name(view.name): view for view in stored}
        """What the node had at the start, without what was erased since."""
        self._spelling_counts = Counter(normalize_name(view.name) for view in stored)
        self._origins = match_origins(
            scan,
            locations,
            self._stored,
            owner_id=options.owner_id,
            is_named=options.name is not None,
            is_forced=options.is_forced,
        )
        self._lines: list[str] = []
        self._counts = Counter({"not done": len(scan.files)})

    async def run(self) -> None:
        """Do first what erases nothing, so that a failure can still prevent the rest."""
        if self._refuse_other_folder():
            return
        self._lines += [
            f"note: {name}/ is taken for the stored folder of that name, because its files have the same names"
            for name in sorted(self._origins.unconfirmed_names)
        ]
        pairs = pair_successors(
            [file for file in self._scan.files if file.key not in self._stored], self._find_departed()
        )
        renames = {file: old for file, old in pairs.items() if file.sha256 == old.sha256}
        if self._options.is_forced:
            pairs = renames
            await self._prune(renames)
        has_mishap = self._find_mishap() is not None
        with self._progress.step("storing", len(self._scan.files), "file") as advance:
            for file in sorted(self._scan.files, key=lambda file: (file in pairs, file in renames)):
                is_waiting = has_mishap and file in renames  # a second copy would only use up the room
                if not is_waiting and (omission := await self._try_send(file, None if has_mishap else pairs.get(file))):
                    self._scan.omissions.append(omission)
                    has_mishap |= omission.is_failure and not self._options.is_forced
                self._counts["not done"] -= not is_waiting
                advance(1)
        if mishap := self._find_mishap():
            self.refusal = f"refused to erase {_describe_names(list(self._find_departed()))} without --force: {mishap}"
        else:
            await self._prune(renames)

    def format_summary(self) -> str:
        """Return a line for each file that is not stored in full or was erased, and the totals."""
        stored_counts = Counter(ancestor for key in self._stored for ancestor in list_ancestors(key))
        lines, counts = [], self._counts.copy()
        for omission in sorted(self._scan.omissions, key=lambda each: each.is_failure):
            file, verb = omission.file, "failed" if omission.is_failure else "skipped"
            counts[verb] += 1
            lines.append(f"{verb} {file.path}: {omission.reason}")
            if count := stored_counts[file.key]:
                lines[-1] += (
                    "; the stored version stays" if file.key in self._stored else f"; {count} stored from it stay"
                )
                if not file.is_argument and omission.kind in _ERASING_OPTIONS:
                    lines[-1] += f" (erase with {_ERASING_OPTIONS[omission.kind]})"
                    counts["skipped but still stored"] += count
        totals = [f"{counts[word]} {word}" for word in (*_VERBS.values(), "skipped", "failed")]
        totals += [
            f"{counts[word]} {word}" for word in ("erased", "skipped but still stored", "not done") if counts[word]
        ]
        last_line = ", ".join(totals) + (" (dry run: nothing was changed)" if self._options.is_dry_run else "")
        return "".join(f"{_escape(line)}\n" for line in (*lines, *self._lines, self.refusal, last_line) if line)

    def _find_departed(self) -> dict[str, FileView]:
        if not self._options.prunes and not self._options.prunes_excluded:
            return {}
        return find_departed(self._scan, self._stored, includes_excluded=self._options.prunes_excluded)

    def _find_mishap(self) -> str | None:
        return None if self._options.is_forced else find_mishap(self._scan, self._find_departed())

    def _refuse_other_folder(self) -> bool:
        """Return whether the run would change files that came from another folder."""
        changed = [file.key for file in self._scan.files if not self._is_unchanged(file)]
        changed += [] if self._find_mishap() else self._find_departed()
        if foreign := sorted(self._origins.foreign_keys.intersection(changed)):
            self.refusal = (
                f"refused to replace or erase {_describe_names(foreign)}, which another folder of the same name seems to"
                " have stored. Store this one under another --name, or use --force if it is the same folder"
            )
        return bool(foreign)

    def _is_unchanged(self, file: LocalFile) -> bool:
        return self._spelling_counts[file.key] == 1 and self._stored[file.key].sha256 == file.sha256

    def _needs_rewrite(self, file: LocalFile) -> bool:
        """Return whether an unchanged file is sent: for a better reader, or to record the path that a single file lacks."""
        view = self._stored[file.key]
        return view.outdated or (file.is_argument and view.path_hash is None and not self._options.is_dry_run)

    def _hash_path(self, file: LocalFile) -> str:
        return hash_path(file.absolute_path, self._options.owner_id)

    def _may_replace_other_path(self, file: LocalFile) -> bool:
        """Return whether the user has said so, or the stored file was recognized with its folder, whose clones have other paths."""
        if self._options.is_forced or self._options.name is not None:
            return True
        view = self._stored.get(file.key)
        return not file.is_argument and view is not None and (view.origin is not None or not view.path_hash)

    async def _prune(self, renames: Mapping[LocalFile, FileView]) -> None:
        """Erase the departed files. A renamed one is erased only by the upload of its new name."""
        renamed = {view.name for view in renames.values()}
        if views := [view for view in self._find_departed().values() if view.name not in renamed]:
            with self._progress.step("pruning", len(views), "file") as advance:
                for view in views:
                    if not self._options.is_dry_run:
                        await self._remote.forget(view.name)
                    self._record_erasure(view)
                    advance(1)

    def _record_erasure(self, view: FileView, remark: str = "") -> None:
        del self._stored[normalize_name(view.name)]
        self._counts["erased"] += 1
        self._lines.append(f"{'would erase' if self._options.is_dry_run else 'erased'} {view.name}{remark}")

    def _record_stored(self, verb: str, view: FileView) -> None:
        self._counts[verb] += 1
        if view.pages and view.pages_without_text:
            self._lines.append(
                f"incomplete {view.name}: no text on {view.pages_without_text} of {format_count(view.pages, 'page')}"
            )
        if view.unread and verb != "unchanged":
            counts = ", ".join(f"{kind.replace('_', ' ')} ({count})" for kind, count in view.unread.items())
            self._lines.append(f"not read in {view.name}: {counts}")

    def _record_planned(self, file: LocalFile) -> None:
        """Count what a real run would do; raises InvalidError if the node would refuse the file for its name."""
        view = self._stored.get(file.key)
        is_other = view and view.sha256 != file.sha256 and not is_same_path(view.path_hash, self._hash_path(file))
        if is_other and not self._may_replace_other_path(file):
            raise InvalidError(_NAME_TAKEN)
        self._counts["added" if view is None else "replaced"] += 1
        self._lines.append(f"would {'add' if view is None else 'replace'} {file.name}")

    async def _try_send(self, file: LocalFile, old: FileView | None) -> Omission | None:
        """Store a file if it has changed, and erase `old` in the same write."""
        is_rename = old is not None and old.sha256 == file.sha256
        try:
            if self._is_unchanged(file) and not self._needs_rewrite(file):
                self._record_stored("unchanged", self._stored[file.key])
            elif self._options.is_dry_run:
                self._record_planned(file)
            else:
                await self._send(file, old)
        except (OSError, InvalidError) as error:
            return describe_failure(file, error)
        except RefusedError as error:
            if error.problem_code == "file_conflict":
                return Omission(file, _NAME_TAKEN, "failed")
            if error.status not in _FILE_ERROR_STATUSES or error.problem_code == "quota_reached":
                raise
            return Omission(file, error.detail or str(error), "failed" if is_rename else _classify_refusal(error))
        if old is not None:
            self._record_erasure(old, f": renamed to {file.name}" if is_rename else "")
        return None

    async def _send(self, file: LocalFile, old: FileView | None) -> None:
        data, origin = await asyncio.to_thread(read_file, file.path), self._origins.by_root.get(file.root)
        if old is not None and hashlib.sha256(data).hexdigest() != file.sha256:
            raise InvalidError("it has changed during this run")
        path_hash: str | None = self._hash_path(file)
        if old is not None and old.sha256 == file.sha256:  # labels take room, and a rename must fit a full quota
            origin = origin if old.origin else None
            path_hash = path_hash if old.path_hash else None
        if file.key in self._origins.foreign_keys and self._is_unchanged(file):
            origin = None  # it is only read anew, and stays the other folder's
        # The stored spelling is kept. Of several, that of the folder is kept.
        name = self._stored[file.key].name if self._spelling_counts[file.key] == 1 else file.name
        stored = await self._remote.put(
            name,
            data,
            origin=origin,
            path_hash=path_hash,
            replaces=self._may_replace_other_path(file),
            old_name=None if old is None else old.name,
        )
        self._record_stored(_VERBS[stored.status], stored)
        self._progress.report(_escape(f"{_VERBS[stored.status]} {name}"))


def _classify_refusal(error: RefusedError) -> OmissionKind:
    if error.problem_code == "unsupported_format":
        return "unsupported"
    is_blank_for_old_node = not error.reason and error.detail.endswith("it is empty, or only pictures")
    return "blank" if error.reason == BlankFileError.reason or is_blank_for_old_node else "failed"


def _describe_names(names: Sequence[str]) -> str:
    return names[0] if len(names) == 1 else f"{names[0]} and {len(names) - 1} more"


def _escape(line: str) -> str:
    """Escape what a file's name could do to a terminal, or to a program that reads lines."""
    return "".join(each if each.isprintable() else ascii(each)[1:-1] for each in line)
