"""`engram add`: stores files and folders in a node. It keeps no state: the node's list has the hashes, so a new run resumes."""

import asyncio
import hashlib
import os
from collections import Counter
from collections.abc import Mapping
from contextlib import nullcontext
from pathlib import Path
from typing import Final, TextIO
from urllib.parse import quote

import msgspec

from engram.api.schemas.files import FileList, FileStored, FileView
from engram.cli.commands.cluster import local_node_url
from engram.cli.file_scan import LocalFile, Omission, Scan, scan_paths
from engram.cli.folder_node import open_folder_node
from engram.cli.node_client import (
    NodeClient,
    RawBody,
    RefusedError,
    RemoteError,
    RetryPolicy,
    is_transient,
    open_client,
)
from engram.cli.progress import ProgressReporter
from engram.errors import ConfigError, InvalidError
from engram.limits import FILE_BYTES_MAX, check_id
from engram.settings.config import Config

UPLOAD_TIMEOUT_S: Final = 180.0
"""A node may take two minutes for a file."""

RETRY_S: Final = 15.0
"""Enough for an election or a restart."""

PAGE_SIZE: Final = 200

_FILE_ERROR_STATUSES: Final = frozenset({400, 413, 415, 500})
"""Refusals that one file can cause. After any other, the next file would fail, too."""

_VERBS: Final = {"created": "added", "replaced": "replaced", "unchanged": "unchanged"}


class AddOptions(msgspec.Struct, frozen=True, kw_only=True):
    """Options of `engram add`."""

    paths: list[str]
    user_id: str | None = None
    agent_id: str | None = None
    url: str | None = None
    data_dir: str | None = None
    prunes: bool = False


async def run(config: Config, options: AddOptions, out: TextIO, progress: ProgressReporter) -> int:
    """Store the files, print what was done to `out`, also after an error or Ctrl-C, and return 1 if a file failed.

    Raises:
        ConfigError: An argument cannot be used.
        RemoteError: The node is unreachable, or refuses for a reason that is not one file's.
    """
    field, owner_id = ("agent_id", options.agent_id or "") if options.user_id is None else ("user_id", options.user_id)
    try:
        owner = {field: check_id(f"--{field.removesuffix('_id')}", owner_id)}
    except InvalidError as error:
        raise ConfigError(str(error)) from None
    scan = await asyncio.to_thread(scan_paths, options.paths)
    if options.prunes and not scan.folder_names:
        raise ConfigError("--prune erases what has left a folder, and none of the paths is a folder")
    node = nullcontext(options.url or local_node_url(config)) if options.data_dir is None else open_folder_node(config)
    async with node as url, open_client(url, UPLOAD_TIMEOUT_S, names_path=False) as client:
        upload = _FolderUpload(client, owner, scan, progress)
        await upload.fetch_stored()
        try:
            await upload.send_files()
            if options.prunes:
                await upload.prune()
        except (asyncio.CancelledError, RemoteError):
            progress.report("what was stored is kept: run the same command again to continue")
            raise
        finally:
            out.write(upload.format_summary())
            out.flush()
    return int(any(omission.is_failure for omission in scan.omissions))


class _FolderUpload:
    """Sends the files of a scan, and adds those that the node refuses to its omissions."""

    def __init__(self, node: NodeClient, owner: Mapping[str, str], scan: Scan, progress: ProgressReporter) -> None:
        self._node = node
        self._owner = owner
        self._scan = scan
        self._progress = progress
        self._stored: dict[str, FileView] = {}
        self._done: list[tuple[str, FileView]] = []
        """What happened to each file that the node has now."""
        self._erased: list[str] = []
        self._remaining_count = len(scan.files)
        # A node that has never answered is more likely a wrong address than a restart.
        self._retry = RetryPolicy(
            is_retryable=lambda error: node.has_answered and is_transient(error),
            duration_s=RETRY_S,
            on_retry=self._report_retry,
        )

    async def fetch_stored(self) -> None:
        """Read the owner's list, as the leader has it: a follower's may have the hash of a replaced version."""
        query = {**self._owner, "limit": str(PAGE_SIZE), "consistency": "linearizable"}
        while True:
            try:
                page = await self._node.request_json("GET", "/files", FileList, query=query, retry=self._retry)
            except RefusedError as error:
                if error.problem_code == "not_found":
                    raise RemoteError(f"the node at {self._node.url} is too old to store files") from None
                raise
            self._stored |= {file.name: file for file in page.files}
            if page.next_cursor is None:
                return
            query["cursor"] = page.next_cursor

    async def send_files(self) -> None:
        """Send each file that is new or has changed."""
        with self._progress.step("files", len(self._scan.files)) as advance:
            for file in self._scan.files:
                if omission := await self._try_send(file):
                    self._scan.omissions.append(omission)
                self._remaining_count -= 1
                advance(1)

    async def prune(self) -> None:
        """Erase the stored files that have left the folders."""
        for name in self._scan.find_departed(self._stored):
            await self._node.request_bytes("DELETE", _build_path(name), query=self._owner, retry=self._retry)
            self._erased.append(name)

    def format_summary(self) -> str:
        """Return a line for each file that is not stored in full, and the totals."""
        lines = [
            f"{'failed' if is_failure else 'skipped'} {file.path}: {reason}"
            + ("; the stored version stays" if file.name in self._stored else "")
            for file, reason, is_failure in sorted(self._scan.omissions, key=lambda each: each.is_failure)
        ]
        lines += [
            f"incomplete {view.name}: no text on {view.pages_without_text} of {view.pages} pages"
            for _, view in self._done
            if view.pages_without_text
        ]
        lines += [f"erased {name}" for name in self._erased]
        counts = Counter(verb for verb, _ in self._done)
        counts.update("failed" if each.is_failure else "skipped" for each in self._scan.omissions)
        totals = [f"{counts[word]} {word}" for word in (*_VERBS.values(), "skipped", "failed")]
        totals += [f"{len(self._erased)} erased"] if self._erased else []
        totals += [f"{self._remaining_count} not done"] if self._remaining_count else []
        return "".join(f"{_escape(line)}\n" for line in (*lines, ", ".join(totals)))

    async def _try_send(self, file: LocalFile) -> Omission | None:
        try:
            data = await asyncio.to_thread(_read_file, file.path)
            if not data:
                return Omission(file, "empty", is_failure=file.is_argument)
            await self._send_if_changed(file.name, data)
        except OSError as error:
            return Omission(file, error.strerror or str(error), is_failure=True)
        except InvalidError as error:
            return Omission(file, str(error), is_failure=True)
        except RefusedError as error:
            if error.status not in _FILE_ERROR_STATUSES or error.problem_code == "quota_reached":
                raise
            is_expected = error.problem_code == "unsupported_format" and not file.is_argument
            return Omission(file, error.detail or str(error), is_failure=not is_expected)
        return None

    async def _send_if_changed(self, name: str, data: bytes) -> None:
        known = self._stored.get(name)
        if known is not None and known.sha256 == hashlib.sha256(data).hexdigest():
            self._done.append(("unchanged", known))
            return
        body = RawBody("application/octet-stream", data)
        stored = await self._node.request_json(
            "PUT", _build_path(name), FileStored, body, query=self._owner, retry=self._retry
        )
        self._done.append((_VERBS[stored.status], stored))
        self._progress.report(_escape(f"{_VERBS[stored.status]} {name}"))

    def _report_retry(self, error: RemoteError, failure_count: int) -> None:
        if failure_count == 1:
            self._progress.report(f"{error}; retrying for {RETRY_S:g} s")


def _read_file(path: Path) -> bytes:
    with path.open("rb") as file:
        size_bytes = os.fstat(file.fileno()).st_size
        if size_bytes > FILE_BYTES_MAX:
            raise InvalidError(f"it has {size_bytes} bytes; a file may have {FILE_BYTES_MAX} (50 MiB)")
        return file.read(FILE_BYTES_MAX + 1)  # the node refuses one that has grown meanwhile


def _build_path(name: str) -> str:
    segment = "%73earch" if name == "search" else quote(name, safe="")  # `/files/search` is a route of its own
    return f"/files/{segment}"


def _escape(line: str) -> str:
    """Escape what a file's name could do to a terminal, or to a program that reads lines."""
    return "".join(each if each.isprintable() else ascii(each)[1:-1] for each in line)
