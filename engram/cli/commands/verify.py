"""`engram verify`: checks all data of a stopped node for damage, and changes nothing.

The whole log is checked, then copies of the read models are compared with it. For each read model that differs a line is printed:
its name, the first key, and the entry that made it.
"""

import asyncio
import shutil
from collections.abc import AsyncIterator, Callable, Iterator, Mapping, Sequence
from contextlib import asynccontextmanager, closing, contextmanager
from functools import partial
from pathlib import Path
from typing import Final

from engram.cli.offline import committed_prefix, open_log
from engram.cli.progress import ProgressReporter
from engram.disk.database import sqlite_files
from engram.errors import CorruptionError
from engram.log.disk.completeness import LogEnd
from engram.log.disk.sqlite import SqliteLog
from engram.log.member_history import MemberHistory
from engram.node.embedder_setup import stored_vector_space
from engram.node.lost_entries import explain_loss, find_loss_in_log, find_loss_in_read_models
from engram.node.offline_log import OfflineLog
from engram.node.storage import open_configured_redis
from engram.projections.lance.store import LanceError
from engram.projections.lance.sweeper import TableSweeper
from engram.projections.lance.table_name import create_lance_store
from engram.projections.lance.table_places import TablePlaces
from engram.projections.maintenance.comparison import StoreDifference
from engram.projections.maintenance.integrity_check import check_file
from engram.projections.maintenance.job import MaintenanceJob
from engram.projections.maintenance.replay import replay_up_to
from engram.projections.maintenance.scratch_folders import VERIFY_PREFIX, scratch_folder
from engram.projections.maintenance.verify import StoreVerifier, note_foreign_tables
from engram.projections.primary.store import PrimaryStore
from engram.recall.lines.lance_rows import LINE_EMBEDDER
from engram.settings.config import Config
from engram.util.clock import SystemClock
from engram.util.wording import format_count

REBUILD_TARGETS: Final[Mapping[str, str]] = {"primary": "projections", "lancedb": "lancedb", "redis": "redis"}
"""The names of the projections in `engram rebuild`."""


class ConsoleJob(MaintenanceJob):
    """A job that runs in the command itself, with its progress shown."""

    def __init__(self, progress: ProgressReporter) -> None:
        super().__init__("verify", SystemClock().now_ms())
        self._progress = progress

    @contextmanager
    def begin_step(self, step: str, total: int) -> Iterator[Callable[[int], None]]:
        with self._progress.step(step, total) as advance:
            yield advance

    def add_note(self, text: str) -> None:
        self._progress.report(text)


async def run(config: Config, progress: ProgressReporter) -> int:
    """Check the log, then the projections; print every problem, and return 1 if there is any.

    Raises:
        ConfigError, StorageError: It cannot be checked.
    """
    job = ConsoleJob(progress)
    problems: list[str] = []
    async with open_log(config, read_only=True, check_end=partial(_check_log_end, config, problems)) as log:
        progress.report(f"checking {config.log_path}")
        problems.extend(map(str, await log.verify()))
        if not problems:
            state = log.state
            progress.report(
                f"the log is sound: last index {state.last_index}, base {state.base_index}, term {state.term}"
            )
            async with _open_scratch_stores(config.projections_path) as (stored, fresh):
                problems.extend(await _verify_projections(config, log, stored, fresh, job))
    problems.extend(map(str, job.findings))
    for problem in problems:
        progress.report(problem)
    for target in dict.fromkeys(REBUILD_TARGETS[each.projection] for each in job.findings):
        progress.report(f"run `engram rebuild {target}`")
    progress.report(format_count(len(problems), "problem") if problems else "everything is as it was written")
    return 1 if problems else 0


def _check_log_end(config: Config, problems: list[str], end: LogEnd) -> None:
    if (loss := find_loss_in_log(config, end)) is not None:
        problems.append(explain_loss(config, loss))


async def _verify_projections(
    config: Config, log: SqliteLog, stored: PrimaryStore, fresh: PrimaryStore, job: ConsoleJob
) -> Sequence[str]:
    """Compare the projections with the log; return why that is impossible, if it is."""
    if stored.applied_index == 0:
        job.add_note("there are no read models to compare: the next start builds them from the log")
        return []
    if (loss := await find_loss_in_read_models(config, log, stored.applied_index, stored.applied_term)) is not None:
        return [explain_loss(config, loss)]
    if (unapplied := committed_prefix(log).applied_index - stored.applied_index) > 0:
        job.add_note(
            f"the read models are {format_count(unapplied, 'entry')} behind the log: the next start catches up"
        )
    entries = OfflineLog(log, stored.applied_index)
    try:
        with job.begin_step("replaying the log", stored.applied_index) as advance:
            await replay_up_to(entries.read, fresh, stored.applied_index, advance)
    except CorruptionError as error:
        return [str(error)]
    verification = StoreVerifier(job, entries.read, stored, clock=SystemClock(), sleep=_no_sleep)
    try:
        job.findings.extend(await check_file(stored))
        await verification.compare_primary(fresh)
    except CorruptionError as error:
        job.findings.append(StoreDifference("primary", "projections.db", None, "", 0, str(error)))
    if not job.findings:
        await _verify_lancedb_and_redis(config, log, stored, verification, job)
    return []


async def _verify_lancedb_and_redis(
    config: Config, log: SqliteLog, stored: PrimaryStore, verification: StoreVerifier, job: ConsoleJob
) -> None:
    """Compare LanceDB and Redis with the read models, which were found intact."""
    lance = create_lance_store(
        config.lance_uri, config.data_dir, log.state.store_id, await stored_vector_space(config, stored)
    )
    try:
        await verification.compare_lancedb(lance, LINE_EMBEDDER)
    except LanceError as error:
        description = f"{config.lance_uri} cannot be read: {error}"
        job.findings.append(StoreDifference("lancedb", "memories", None, "", 0, description))
    places = TablePlaces(config.lance_uri, config.data_dir, log.state.store_id)
    with closing(TableSweeper(places, MemberHistory(log).find_foreign)) as sweeper:
        await note_foreign_tables(job, sweeper)
    redis = open_configured_redis(config)
    if redis is not None:
        try:
            await verification.compare_redis(redis, log_store=log.state.store_id)
        finally:
            await redis.close()


async def _no_sleep(_: float) -> None:
    """Return at once: a stopped node has no requests to yield to."""


@asynccontextmanager
async def _open_scratch_stores(path: Path) -> AsyncIterator[tuple[PrimaryStore, PrimaryStore]]:
    """Open a copy of the read models at `path`, and an empty store to apply the log to; both are deleted afterwards."""
    async with scratch_folder(path.parent, VERIFY_PREFIX) as folder:
        stored = await PrimaryStore.open(await asyncio.to_thread(_copy_sqlite_files, path, folder))
        try:
            fresh = await PrimaryStore.open(folder / "fresh.db")
            try:
                yield stored, fresh
            finally:
                await fresh.close()
        finally:
            await stored.close()


def _copy_sqlite_files(path: Path, folder: Path) -> Path:
    for source in sqlite_files(path):
        if source.exists():
            shutil.copyfile(source, folder / source.name)
    return folder / path.name
