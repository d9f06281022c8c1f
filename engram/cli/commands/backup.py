"""`engram backup`: copies the log of a running or stopped node, consistent at one index and with checksums."""

import asyncio
import os
import sys
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Mapping, Sequence
from contextlib import aclosing, asynccontextmanager
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple, Protocol
from urllib.parse import urlencode

import msgspec

from engram import __version__
from engram.cli.backup_folder import name_backup_and_list
from engram.cli.commands.cluster import local_node_url
from engram.cli.files import STDIO_NAME, FileChecker, open_output, validate_stream
from engram.cli.node_client import NodeClient, open_client
from engram.cli.offline import open_log_after_erasure
from engram.cli.progress import ProgressReporter
from engram.errors import ConfigError, EngramError
from engram.import_export.backup_format import BackupHeader, BackupReader
from engram.import_export.dump import stream_backup, stream_deletion_list
from engram.import_export.encryption import encrypt_stream, load_public_keys
from engram.import_export.export_format import ExportReader
from engram.settings.config import Config
from engram.util.clock import SystemClock


class BackupOptions(msgspec.Struct, frozen=True, kw_only=True):
    """Options of `engram backup`."""

    target: str
    """A file, a folder, or `-` for standard output."""
    url: str | None
    """None: of the node that the settings describe."""
    is_running: bool = False
    """Whether that node is running; else its data folder is read."""
    is_stale: bool = False
    """Whether to copy the node's current state, even if other nodes may have acknowledged later writes."""
    encrypt_to: Path | None = None
    """The file with the public keys to encrypt to; None: the backup is not encrypted."""


async def run(config: Config, options: BackupOptions, progress: ProgressReporter) -> int:
    """Write a backup and check it while it is written. In a folder, write the list of deletions beside it.

    Raises:
        ConfigError: There is no log, the file already exists, or there are no public keys where they should be.
        CorruptionError: The log, or what came over the network, is damaged.
        StorageError: The node runs and no `--url` was given, a disk failed, or the reader of standard output closed it.
        RemoteError: The node at `--url` is unreachable, or rejects the request.
    """
    keys = None if options.encrypt_to is None else await asyncio.to_thread(load_public_keys, options.encrypt_to)
    path, list_path = options.target, None
    if await asyncio.to_thread(_is_folder, options.target):
        names = name_backup_and_list(SystemClock().now_ms(), is_encrypted=keys is not None)
        path, list_path = (str(Path(options.target) / name) for name in names)
    async with _open_source(config, options, progress) as source:
        tail = await _write_checked(path, source.stream_backup(), BackupReader(), keys)
        stale_warning = "; writes that other nodes acknowledged after that are not in it" if options.is_stale else ""
        name = "standard output" if path == STDIO_NAME else path
        progress.report(f"{name} holds the log up to entry {tail.index}{stale_warning}")
        if list_path is not None:
            try:
                await _write_checked(list_path, source.stream_deletion_list(), ExportReader(), keys)
            except EngramError:
                progress.report("the backup is complete, but its list of deletions was not written")
                raise
            progress.report(f"{list_path} lists what was deleted or revoked, for restoring an earlier backup")
    return 0


class _Reader[Trailer](FileChecker, Protocol):
    def finish(self) -> Trailer:
        """Return the end of the file; raises if it is missing."""


async def _write_checked[Trailer](
    path: str, parts: AsyncGenerator[bytes], reader: _Reader[Trailer], keys: Sequence[Any] | None
) -> Trailer:
    async with aclosing(parts), open_output(path, fail_on_broken_pipe=True) as file:
        validated = validate_stream(parts, reader)
        async for part in validated if keys is None else encrypt_stream(validated, keys):
            await file.write(part)
        return reader.finish()


class _Source(NamedTuple):
    """A running or a stopped node."""

    stream_backup: Callable[[], AsyncGenerator[bytes]]
    stream_deletion_list: Callable[[], AsyncGenerator[bytes]]


@asynccontextmanager
async def _open_source(config: Config, options: BackupOptions, progress: ProgressReporter) -> AsyncIterator[_Source]:
    url = local_node_url(config) if options.is_running else options.url
    if url is not None:
        progress.report(f"backing up the node at {url}")
        query = {"stale": "true"} if options.is_stale else {}
        async with open_client(url) as node:
            yield _Source(partial(_download, node, query), partial(_download, node, {**query, "only": "deletions"}))
        return
    async with open_log_after_erasure(config, progress) as (log, offline_log, store):
        progress.report(f"backing up {config.log_path}")
        state = log.state
        head = BackupHeader(
            engram=__version__,
            created_at_ms=SystemClock().now_ms(),
            store_id=state.store_id,
            cluster_id=state.cluster_id,
            node_id=state.node_id,
        )
        yield _Source(
            partial(stream_backup, offline_log, head), partial(stream_deletion_list, offline_log, store, head)
        )


async def _download(node: NodeClient, query: Mapping[str, str]) -> AsyncGenerator[bytes]:
    async with node.stream(f"/backup?{urlencode(query)}" if query else "/backup") as parts:
        async for part in parts:
            yield part


def _is_folder(target: str) -> bool:
    """Return whether `target` is a folder; raises ConfigError if a backup cannot go there."""
    if target == STDIO_NAME and sys.stdout.isatty():
        raise ConfigError("a backup is binary, and standard output is a terminal: redirect it, or name a file")
    if target.endswith(("/", os.sep)) and not Path(target).is_dir():
        raise ConfigError(f"there is no folder {target}: create it, or mount its disk")
    return target != STDIO_NAME and Path(target).is_dir()
