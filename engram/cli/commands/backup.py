"""`engram backup`: copies the log of a running or stopped node, consistent at one index and with checksums."""

import asyncio
import sys
from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import aclosing, asynccontextmanager
from datetime import UTC, datetime
from pathlib import Path

import msgspec

from engram import __version__
from engram.cli.commands.cluster import own_url
from engram.cli.files import STANDARD, checked, output
from engram.cli.node_client import stream_from
from engram.cli.offline import open_clean_log
from engram.cli.progress import ShownProgress
from engram.errors import ConfigError
from engram.import_export.backup_format import BackupReader, Head
from engram.import_export.dump import backup
from engram.import_export.encryption import encrypted, public_keys
from engram.settings.config import Config
from engram.util.clock import Clock, SystemClock

SUFFIX = ".backup"
ENCRYPTED = f"{SUFFIX}.age"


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


async def run(config: Config, wanted: BackupOptions, progress: ShownProgress) -> int:
    """Write a backup and check it while it is written.

    Raises:
        ConfigError: There is no log, the file already exists, or there are no public keys where they should be.
        CorruptionError: The log, or what came over the network, is damaged.
        StorageError: The node runs and no `--url` was given, a disk failed, or the reader of standard output closed it.
        RemoteError: The node at `--url` is unreachable, or rejects the request.
    """
    keys = None if wanted.encrypt_to is None else await asyncio.to_thread(public_keys, wanted.encrypt_to)
    path = await asyncio.to_thread(_path, wanted.target, SystemClock(), SUFFIX if keys is None else ENCRYPTED)
    reader = BackupReader()
    async with _source(config, wanted, progress) as parts, output(path, must_arrive=True) as file:
        sound = checked(parts, reader)
        async for part in sound if keys is None else encrypted(sound, keys):
            await file.write(part)
        tail = reader.finish()
    missing = "; writes that other nodes acknowledged after that are not in it" if wanted.is_stale else ""
    name = "standard output" if path == STANDARD else path
    progress.say(f"{name} holds the log up to entry {tail.index}, {tail.rows} rows{missing}")
    return 0


@asynccontextmanager
async def _source(
    config: Config, wanted: BackupOptions, progress: ShownProgress
) -> AsyncIterator[AsyncGenerator[bytes]]:
    url = own_url(config) if wanted.is_running else wanted.url
    if url is not None:
        progress.say(f"backing up the node at {url}")
        async with stream_from(url, "/backup?stale=true" if wanted.is_stale else "/backup") as parts:
            yield parts
        return
    async with open_clean_log(config, progress) as (log, stopped, _):
        progress.say(f"backing up {config.log_path}")
        state = log.state
        head = Head(
            engram=__version__,
            created_at_ms=SystemClock().now_ms(),
            store_id=state.store_id,
            cluster_id=state.cluster_id,
            node_id=state.node_id,
        )
        async with aclosing(backup(stopped, head)) as parts:
            yield parts


def _path(target: str, clock: Clock, suffix: str) -> str:
    """Return the file to write: `target`, or, if that is a folder, a file in it that is named after the current time."""
    if target == STANDARD and sys.stdout.isatty():
        raise ConfigError("a backup is binary, and standard output is a terminal: redirect it, or name a file")
    if target == STANDARD or not Path(target).is_dir():
        return target
    at = datetime.fromtimestamp(clock.now_ms() / 1000, UTC)
    return str(Path(target) / f"engram-{at:%Y%m%dT%H%M%S}Z{suffix}")
