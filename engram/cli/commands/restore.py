"""`engram restore`: makes a new node from a backup, in an empty data folder."""

import asyncio
from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import AsyncExitStack, aclosing
from pathlib import Path

import msgspec

from engram.cli.offline import check_data_dir_empty, open_log_after_erasure, prepare_data_dir
from engram.cli.pipe_input import STDIN_NAMES, InputFile, open_rereadable
from engram.cli.progress import ProgressReporter
from engram.cli.reapply_deletions import PostBackupDeletions, choose_lists
from engram.errors import ConfigError
from engram.import_export.backup_format import BackupHeader, BackupReader, BackupTrailer
from engram.import_export.later_merges import LaterMerges
from engram.log.consensus.types import Entry
from engram.log.disk.restore import create_log_file
from engram.node.storage import STANDALONE_ID
from engram.settings.config import Config


class RestoreOptions(msgspec.Struct, frozen=True, kw_only=True):
    """Options of `engram restore`. The data folder comes from the settings."""

    file: str
    decrypt_with: Path | None = None
    """The file with the private key of an encrypted one."""
    forgotten: Sequence[str] = ()
    """Exports with deletions that are later than the backup, in addition to the newest list beside it."""


async def run(config: Config, options: RestoreOptions, progress: ProgressReporter) -> int:
    """Check the whole backup, then make the log from it; after a crash the log is either absent or complete.

    Raises:
        ConfigError: The data folder has something in it, there is no such file, or it needs another private key.
        CorruptionError: The backup is damaged; nothing was written.
        StorageError: A disk failed.
    """
    names = [options.file, *options.forgotten]
    if sum(name in STDIN_NAMES for name in names) > 1:
        raise ConfigError("only one of the backup and the lists of deletions can be '-': name the others' files")
    await asyncio.to_thread(check_data_dir_empty, config)
    node_id = config.node_id or STANDALONE_ID
    async with AsyncExitStack() as stack:
        backup, *named_lists = [
            await stack.enter_async_context(open_rereadable(name, config.data_dir, progress)) for name in names
        ]
        head, tail = await verify_backup(backup, options.decrypt_with, progress)
        deletion_lists = await choose_lists(backup, head, named_lists, options.decrypt_with, progress)
        later_deletions = PostBackupDeletions(deletion_lists, options.decrypt_with, head, tail, LaterMerges())
        has_deletions = await later_deletions.check_files(progress)
        # A copy can take hours, during which a node may have started on the folder.
        await asyncio.to_thread(check_data_dir_empty, config)
        await asyncio.to_thread(prepare_data_dir, config)
        with progress.step("restoring the log", tail.rows, "entry") as advance:
            async with (
                aclosing(read_backup_entries(backup, options.decrypt_with, advance)) as backup_entries,
                aclosing(later_deletions.append_to_entries(backup_entries)) as entries,
            ):
                await create_log_file(config.log_path, entries, node_id=node_id)
    if has_deletions:
        async with open_log_after_erasure(config, progress):  # this erases; after a crash the first start does it
            progress.report("the deleted texts are erased from all files of the node; their ids go at its first start")
    progress.report(
        f"restored the log up to entry {tail.index} into {config.data_dir}, as node {node_id}, in no cluster; the next start builds the "
        "read models. To make a cluster of it, start the other nodes with empty data folders, and ask this one: `engram cluster init`"
    )
    return 0


async def verify_backup(
    file: InputFile, private_key: Path | None, progress: ProgressReporter
) -> tuple[BackupHeader, BackupTrailer]:
    """Read and check a whole backup, and return its head and tail.

    Raises:
        ConfigError: There is no such file, or it is encrypted, and its key is not that in the file `private_key`.
        CorruptionError: It is damaged.
    """
    progress.report(f"checking {file.name}")
    reader = BackupReader()
    async with aclosing(file.read_chunks(private_key)) as parts:
        async for data in parts:
            for rows in reader.feed(data):
                rows.to_entries()
    tail = reader.finish()
    assert reader.head is not None
    return reader.head, tail


async def read_backup_entries(
    file: InputFile, private_key: Path | None, advance: Callable[[int], None]
) -> AsyncGenerator[Sequence[Entry]]:
    """Yield the entries of a verified backup; `advance` gets their number."""
    reader = BackupReader()
    async with aclosing(file.read_chunks(private_key)) as parts:
        async for data in parts:
            for rows in reader.feed(data):
                yield rows.to_entries()
                advance(len(rows.rows))
    reader.finish()
