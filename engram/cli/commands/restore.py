"""`engram restore`: makes a new node from a backup, in an empty data folder."""

import asyncio
from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import aclosing
from pathlib import Path

import msgspec

from engram.cli.files import STANDARD, chunks
from engram.cli.offline import check_empty, open_clean_log, prepare
from engram.cli.progress import ShownProgress
from engram.cli.reapply_deletions import LaterDeletions
from engram.errors import ConfigError
from engram.import_export.backup_format import BackupReader, Head, Tail
from engram.log.consensus.types import Entry
from engram.log.disk.restore import make_log
from engram.node.storage import STANDALONE_ID
from engram.settings.config import Config


class RestoreOptions(msgspec.Struct, frozen=True, kw_only=True):
    """Options of `engram restore`. The data folder comes from the settings."""

    file: str
    decrypt_with: Path | None = None
    """The file with the private key of an encrypted one."""
    forgotten: Sequence[str] = ()
    """Exports with deletions that are later than the backup."""


async def run(config: Config, wanted: RestoreOptions, progress: ShownProgress) -> int:
    """Check the whole backup, then make the log from it; after a crash the log is either absent or complete.

    Raises:
        ConfigError: The data folder has something in it, there is no such file, or it needs another private key.
        CorruptionError: The backup is damaged; nothing was written.
        StorageError: A disk failed.
    """
    if STANDARD in {wanted.file, *wanted.forgotten}:
        raise ConfigError("a backup is read twice, the first time to check it: name a file, not '-'")
    await asyncio.to_thread(check_empty, config)
    head, tail = await verified(wanted.file, wanted.decrypt_with, progress)
    forgotten = LaterDeletions(wanted.forgotten, wanted.decrypt_with, head, tail)
    await forgotten.check(progress)
    await asyncio.to_thread(prepare, config)
    node_id = config.node_id or STANDALONE_ID
    with progress.step("restoring the log", tail.rows) as advance:
        async with (
            aclosing(entries_of(wanted.file, wanted.decrypt_with, advance)) as backed_up,
            aclosing(forgotten.behind(backed_up)) as entries,
        ):
            state = await make_log(config.log_path, entries, node_id=node_id)
    if wanted.forgotten:
        async with open_clean_log(config, progress):  # this erases; after a crash the first start does it
            progress.say("the reapplied deletions are erased from all files of the node")
    progress.say(
        f"{config.log_path} is the log of store {head.store_id} up to entry {tail.index}, as store {state.store_id} of node "
        f"{node_id}, in no cluster; the next start builds the read models. To make a cluster of it, start the other nodes with "
        "empty data folders, and ask this one: `engram cluster init`"
    )
    return 0


async def verified(file: str, private_key: Path | None, progress: ShownProgress) -> tuple[Head, Tail]:
    """Read and check a whole backup, and return its head and tail.

    Raises:
        ConfigError: There is no such file, or it is encrypted, and its key is not that in the file `private_key`.
        CorruptionError: It is damaged.
    """
    progress.say(f"checking {file}")
    reader = BackupReader()
    async with aclosing(chunks(file, private_key=private_key)) as parts:
        async for data in parts:
            for rows in reader.feed(data):
                rows.entries()
    tail = reader.finish()
    assert reader.head is not None
    return reader.head, tail


async def entries_of(
    file: str, private_key: Path | None, advance: Callable[[int], None]
) -> AsyncGenerator[Sequence[Entry]]:
    """Yield the entries of a verified backup; `advance` gets their number."""
    reader = BackupReader()
    async with aclosing(chunks(file, private_key=private_key)) as parts:
        async for data in parts:
            for rows in reader.feed(data):
                yield rows.entries()
                advance(len(rows.rows))
    reader.finish()
