"""`engram import`: sends exports to a running node, or makes a new node from them in an empty data folder."""

import asyncio
from collections.abc import AsyncGenerator, Sequence
from contextlib import aclosing

from engram.cli.files import read_file_chunks
from engram.cli.import_online import ImportPolicy, format_not_taken_over, import_into_node
from engram.cli.offline import check_data_dir_empty, prepare_data_dir
from engram.cli.progress import ProgressReporter
from engram.disk import batches
from engram.errors import ConfigError, CorruptionError, InvalidError
from engram.import_export.import_offline import OfflineImporter
from engram.log.consensus.types import Entry
from engram.log.disk.restore import create_log_file
from engram.node.storage import STANDALONE_ID
from engram.settings.config import Config
from engram.util.clock import SystemClock
from engram.util.wording import format_count

BATCH_ROWS = 512
"""Rows written at a time, with one flush for them all."""


RUNNING_NODE_HINT = ", or start the node that has the data and name it with --url http://HOST:PORT"


class ImportOptions(ImportPolicy, frozen=True, kw_only=True):
    """Options of `engram import`. The files are imported in order."""

    files: Sequence[str]
    url: str | None
    """None: into the data folder in the settings, which has to be empty."""


async def run(config: Config, options: ImportOptions, progress: ProgressReporter) -> int:
    """Send the exports to the node that is named, or make a log of them.

    After a crash, or when an export is damaged, the log is either absent or complete.

    Raises:
        ConfigError: The data folder has something in it, there is no such file, or the exports do not go together.
        CorruptionError: An export is damaged.
        StorageError: A disk failed.
        RemoteError: The node at `--url` is unreachable, or rejects the request.
    """
    if options.url is not None:
        return await import_into_node(options.url, options.files, options, progress)
    await asyncio.to_thread(check_data_dir_empty, config, RUNNING_NODE_HINT)
    await asyncio.to_thread(prepare_data_dir, config)
    importer = OfflineImporter(SystemClock().now_ms())
    node_id = config.node_id or STANDALONE_ID
    async with aclosing(_batch_entries(importer, options.files, progress)) as entries:
        state = await create_log_file(config.log_path, entries, node_id=node_id)
    await asyncio.to_thread(config.remember_models, is_new_folder=True)
    progress.report(
        f"{config.log_path} has {format_count(importer.events, 'event')}, up to entry {state.last_index}, as node {node_id}, "
        f"in no cluster; the next start builds the read models{format_not_taken_over(importer.not_taken_over)}"
    )
    return 0


async def _batch_entries(
    importer: OfflineImporter, files: Sequence[str], progress: ProgressReporter
) -> AsyncGenerator[Sequence[Entry]]:
    batch: list[Entry] = []
    size_bytes = 0
    async with aclosing(_read_entries(importer, files, progress)) as parts:
        async for part in parts:
            batch += part
            size_bytes += sum(len(entry.data) for entry in part)
            if len(batch) >= BATCH_ROWS or batches.is_full(size_bytes):
                yield batch
                batch, size_bytes = [], 0
    if batch:
        yield batch


async def _read_entries(
    importer: OfflineImporter, files: Sequence[str], progress: ProgressReporter
) -> AsyncGenerator[Sequence[Entry]]:
    for file in files:
        progress.report(f"importing {file}")
        try:
            async with aclosing(read_file_chunks(file)) as parts:
                async for data in parts:
                    for rows in importer.feed(data):
                        yield rows
            for rows in importer.finish():
                yield rows
        except CorruptionError as error:
            raise CorruptionError(f"{file}: {error}") from None
        except InvalidError as error:
            raise ConfigError(f"{file}: {error}") from None
    yield importer.close()
