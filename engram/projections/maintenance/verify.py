"""Verify all stores of a node against its log, in the same way for a running node and for a stopped one.

The log is folded again into a scratch store, and the read models are compared with it piece by piece, each piece in the
state in which it was read. What differs is read again: a running node writes, erases and feeds meanwhile. LanceDB and
Redis are fed from the read models, so they are compared with these.
"""

from collections.abc import Awaitable, Callable, Container
from functools import partial
from typing import Final

from engram.errors import EngramError
from engram.projections.entries import LogEntry, ReadEntries
from engram.projections.lance.line_feed import LineEmbedder, LineFeed
from engram.projections.lance.rows import LINES_TABLE
from engram.projections.lance.store import LanceError, LanceStore
from engram.projections.lance.sweeper import TableSweeper, describe_foreign_tables
from engram.projections.maintenance import lance_comparison, redis_comparison
from engram.projections.maintenance.comparison import StoreDifference, compare_stores
from engram.projections.maintenance.integrity_check import UncheckedTable, check_live_store, table_names
from engram.projections.maintenance.job import MaintenanceJob
from engram.projections.maintenance.lance_comparison import RangeComparison
from engram.projections.maintenance.replay import replay_until_caught_up, replay_up_to
from engram.projections.maintenance.scratch_folders import VERIFY_PREFIX, scratch_folder
from engram.projections.primary.read_only_store import AnyStore
from engram.projections.primary.row_scan import count_rows
from engram.projections.primary.rows import SessionName
from engram.projections.primary.store import PrimaryStore
from engram.projections.redis.client import RedisFailedError, RedisStore
from engram.util.allocator import trim_memory
from engram.util.clock import Clock
from engram.util.wording import format_count

COMPARE_ROWS: Final = 500
"""Rows compared in one go: some milliseconds of the thread that answers readers."""

TRIES: Final = 5
"""How often a piece that differs is read."""

FEED_WAIT_S: Final = 1.0
"""Time for the feed of LanceDB to write what is new."""

REDIS_FINDINGS_MAX: Final = 100
"""Differences in Redis that are reported: more would add no information."""


class StoreVerifier:
    """Compares what a node stores with its log, and notes in `job` what differs. Nothing is changed.

    Args:
        read: Reads the log.
        stored: The read models; a copy of them where the node is stopped.
        sleep: Gives a running node time to work.
    """

    def __init__(
        self,
        job: MaintenanceJob,
        read: ReadEntries[LogEntry],
        stored: AnyStore,
        *,
        clock: Clock,
        sleep: Callable[[float], Awaitable[None]],
    ) -> None:
        self._job = job
        self._read = read
        self._stored = stored
        self._clock = clock
        self._sleep = sleep

    async def check_file(self) -> None:
        """Compare SQLite's indexes with its tables, and look for text of deleted messages.

        Raises:
            CorruptionError: The file cannot be read at all.
        """
        with self._job.begin_step("checking the file", len(await self._stored.run_query(table_names))) as advance:
            async for step in check_live_store(self._stored, self._clock, self._sleep):
                match step:
                    case StoreDifference():
                        self._job.findings.append(step)
                    case UncheckedTable():
                        self._job.add_note(str(step))
                    case _:
                        advance(step)

    async def compare_primary(self, fresh: PrimaryStore) -> None:
        """Compare the read models with `fresh`, which is folded further where they go on.

        Raises:
            CorruptionError: The file of the read models cannot be read, or an entry of the log.
        """

        async def catch_up(log_index: int) -> None:
            await replay_up_to(self._read, fresh, log_index)
            self._job.log_index = fresh.applied_index

        trim_memory()  # what the replay has freed is in the heap of another thread
        with self._job.begin_step("comparing the read models", await self._stored.run_query(count_rows)) as advance:
            async for step in compare_stores(self._stored, fresh, catch_up, rows=COMPARE_ROWS, tries=TRIES):
                if isinstance(step, StoreDifference):
                    self._job.findings.append(step)
                else:
                    advance(step)
                await self._sleep(0)

    async def compare_lancedb(self, lance: LanceStore, line_embedder: LineEmbedder) -> None:
        """Compare LanceDB with the read models, as far as it was fed; `lance` is closed afterwards.

        Raises:
            LanceError: LanceDB failed.
        """
        lines = LineFeed(lance, self._stored, line_embedder)

        async def wait() -> None:
            await self._sleep(FEED_WAIT_S)
            await lance.open_existing()
            await lines.store.open_existing()

        try:
            if (skip_reason := await lance.open_existing()) is not None:
                self._job.add_note(f"LanceDB is not compared: {skip_reason}")
                return
            compare_messages = partial(lance_comparison.compare_range, lance, self._stored.chunks_embedded_after)
            await self._compare_table("LanceDB", await lance.count(), compare_messages, wait)
            if await lines.store.open_existing() is None and (count := await lines.store.count()):
                compare_lines = partial(lance_comparison.compare_range, lines.store, lines.read_rows, table=LINES_TABLE)
                await self._compare_table("the facts, statements and notes in LanceDB", count, compare_lines, wait)
        finally:
            await lance.stop()
            await lines.store.stop()

    async def _compare_table(
        self,
        subject: str,
        rows: int,
        compare: Callable[[int], Awaitable[RangeComparison]],
        wait: Callable[[], Awaitable[None]],
    ) -> None:
        trim_memory()  # Lance's threads would not reuse what the steps before have freed
        with self._job.begin_step(f"comparing {subject}", rows) as advance:
            async for difference in lance_comparison.find_differences(compare, wait, advance):
                self._job.findings.append(difference)

    async def compare_redis(
        self, redis: RedisStore, *, log_store: str, waiting: Callable[[], Container[SessionName]] = tuple
    ) -> None:
        """Compare Redis with the read models; sessions that are `waiting` to be written are left out."""
        absent_sessions = 0

        def count_page(sessions: int, absent: int) -> None:
            nonlocal absent_sessions
            absent_sessions += absent
            advance(sessions)

        try:
            with self._job.begin_step("comparing Redis", (await self._stored.counts()).sessions) as advance:
                differences = redis_comparison.find_differences(
                    redis, self._stored, log_store=log_store, waiting=waiting, progress=count_page
                )
                remaining = REDIS_FINDINGS_MAX
                async for difference in differences:
                    if not difference.is_behind:
                        self._job.findings.append(difference.to_store_difference())
                        remaining -= 1
                    if not remaining:
                        return
        except RedisFailedError as error:
            self._job.add_note(f"Redis is not compared, it failed: {error}")
        if absent_sessions:
            self._job.add_note(
                f"not in Redis, which keeps only those in use: {format_count(absent_sessions, 'session')}"
            )


async def note_foreign_tables(job: MaintenanceJob, sweeper: TableSweeper) -> None:
    """Name the tables of other clusters in LanceDB's location. They are no finding, since clusters may share one."""
    try:
        if names := await sweeper.find_foreign_tables():
            job.add_note(describe_foreign_tables(names))
    except (LanceError, EngramError) as error:
        job.add_note(f"it is unknown whether LanceDB has tables of another cluster: {error}")


async def verify_running_node(
    job: MaintenanceJob,
    read: ReadEntries[LogEntry],
    stored: AnyStore,
    lance: LanceStore,
    *,
    clock: Clock,
    sleep: Callable[[float], Awaitable[None]],
    line_embedder: LineEmbedder,
) -> None:
    """Compare the read models of a running node with its log and, where nothing differs, `lance` with them.

    Raises:
        CorruptionError: The file of the read models cannot be read, or an entry of the log.
        StorageError: There is no room for another copy of them.
    """
    verifier = StoreVerifier(job, read, stored, clock=clock, sleep=sleep)
    async with scratch_folder(stored.path.parent, VERIFY_PREFIX) as folder:
        fresh = await PrimaryStore.open(folder / "fresh.db")
        try:
            await verifier.check_file()
            await replay_until_caught_up(read, fresh, stored, job, clock=clock, sleep=sleep)
            await verifier.compare_primary(fresh)
        finally:
            await fresh.close()
    if job.findings:
        return
    try:
        await verifier.compare_lancedb(lance, line_embedder)
    except LanceError as error:
        job.add_note(f"LanceDB is not compared, it failed: {error}")
