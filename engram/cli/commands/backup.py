"""`engram backup`: copies the log of a running or stopped node, consistent at one index and with checksums."""

import asyncio
import os
import sys
from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import aclosing, asynccontextmanager
from datetime import UTC, datetime
from pathlib import Path

import msgspec

from engram import __version__
from engram.cli.commands.cluster import local_node_url
from engram.cli.files import STDIO_NAME, open_output, validate_stream
from engram.cli.node_client import open_client
from engram.cli.offline import open_log_after_erasure
from engram.cli.progress import ProgressReporter
from engram.errors import ConfigError
from engram.import_export.backup_format import BackupHeader, BackupReader
from engram.import_export.dump import stream_backup
from engram.import_export.encryption import encrypt_stream, load_public_keys
from engram.settings.config import Config
from engram.util.clock import Clock, SystemClock

SUFFIX = ".backup"
ENCRYPTED_SUFFIX = f"{SUFFIX}.age"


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
    """Write a backup and check it while it is written.

    Raises:
        ConfigError: There is no log, the file already exists, or there are no public keys where they should be.
        CorruptionError: The log, or what came over the network, is damaged.
        StorageError: The node runs and no `--url` was given, a disk failed, or the reader of standard output closed it.
        RemoteError: The node at `--url` is unreachable, or rejects the request.
    """
    keys = None if options.encrypt_to is None else await asyncio.to_thread(load_public_keys, options.encrypt_to)
    path = await asyncio.to_thread(
        _resolve_target_path, options.target, SystemClock(), SUFFIX if keys is None else ENCRYPTED_SUFFIX
    )
    reader = BackupReader()
    async with (
        _open_backup_stream(config, options, progress) as parts,
        open_output(path, fail_on_broken_pipe=True) as file,
    ):
        validated = validate_stream(parts, reader)
        async for part in validated if keys is None else encrypt_stream(validated, keys):
            await file.write(part)
        tail = reader.finish()
    stale_warning = "; writes that other nodes acknowledged after that are not in it" if options.is_stale else ""
    name = "standard output" if path == STDIO_NAME else path
    progress.report(f"{name} holds the log up to entry {tail.index}{stale_warning}")
    return 0


@asynccontextmanager
async def _open_backup_stream(
    config: Config, options: BackupOptions, progress: ProgressReporter
) -> AsyncIterator[AsyncGenerator[bytes]]:
    url = local_node_url(config) if options.is_running else options.url
    if url is not None:
        progress.report(f"backing up the node at {url}")
        async with (
            open_client(url) as node,
            node.stream("/backup?stale=true" if options.is_stale else "/backup") as parts,
        ):
            yield parts
        return
    async with open_log_after_erasure(config, progress) as (log, offline_log, _):
        progress.report(f"backing up {config.log_path}")
        state = log.state
        head = BackupHeader(
            engram=__version__,
            created_at_ms=SystemClock().now_ms(),
            store_id=state.store_id,
            cluster_id=state.cluster_id,
            node_id=state.node_id,
        )
        async with aclosing(stream_backup(offline_log, head)) as parts:
            yield parts


def _resolve_target_path(target: str, clock: Clock, suffix: str) -> str:
    """Return the file to write: `target`, or, if that is a folder, a file in it that is named after the current time."""
    if target == STDIO_NAME and sys.stdout.isatty():
        raise ConfigError("a backup is binary, and standard output is a terminal: redirect it, or name a file")
    if target.endswith(("/", os.sep)) and not Path(target).is_dir():
        raise ConfigError(f"there is no folder {target}: create it, or mount its disk")
    if target == STDIO_NAME or not Path(target).is_dir():
        return target
    at = datetime.fromtimestamp(clock.now_ms() / 1000, UTC)
    return str(Path(target) / f"engram-{at:%Y%m%dT%H%M%S}Z{suffix}")
