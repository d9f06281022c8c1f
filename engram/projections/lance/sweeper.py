"""Deletes the tables that no erasure reaches: those that this node has abandoned, and those of its cluster's former members.

Every member does so in its own location, since the members need not share one. Tables of another cluster are only named: that
cluster may still run, as the original of a restored one may.
"""

import asyncio
import logging
import re
from collections.abc import Awaitable, Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import Final, NamedTuple

from engram.errors import EngramError
from engram.projections.lance.lazy_import import import_lance
from engram.projections.lance.rows import ALL_TABLES
from engram.projections.lance.store import LanceError, call_wrapping_errors
from engram.projections.lance.table import Database, parse_local_path
from engram.projections.lance.table_files import delete_abandoned_tables
from engram.projections.lance.table_places import Place, TablePlaces

PERIOD_S: Final = 60.0
"""How often it looks without a request: a removed node that is started again writes its tables anew."""

PAUSE_S: Final = 2.0
"""The least time between two sweeps, which each erasure requests. After a failure it doubles, up to PERIOD_S."""

_SHARED_TABLE: Final = re.compile(rf"(?:{'|'.join(ALL_TABLES)})_([0-9a-f-]{{36}})")

_log = logging.getLogger(__name__)

type SortNonMembers = Callable[[list[str]], Awaitable[tuple[Sequence[str], Sequence[str]]]]
"""Takes store ids, and returns those of former members and those of other clusters. Raises EngramError while that is unknown."""


class SweepStatus(NamedTuple):
    """What the sweeper has left."""

    foreign_tables: tuple[str, ...] = ()
    """The tables of other clusters in this node's location, as far as they have rows."""
    has_dead_tables: bool = False
    """Whether tables are known that it must delete, and has not deleted yet."""


class TableSweeper:
    """Sweeps in a thread of its own, so that an earlier location which does not answer holds up no erasure."""

    def __init__(self, places: TablePlaces, sort_non_members: SortNonMembers) -> None:
        self._places = places
        self._sort_non_members = sort_non_members
        self._thread = ThreadPoolExecutor(1, thread_name_prefix="engram-sweeper")
        self._requested = asyncio.Event()
        self._foreign_tables: Sequence[str] = ()
        self._abandoned: set[Place] = set()
        self._with_former_members: set[Place] = set()
        self._is_complete = False

    @property
    def is_settled(self) -> bool:
        """Whether the last sweep was complete, and no other is requested."""
        return self._is_complete and not self._requested.is_set()

    def status(self) -> SweepStatus:
        """Return what it has left."""
        return SweepStatus(tuple(self._foreign_tables), bool(self._abandoned or self._with_former_members))

    def request(self) -> None:
        """Have it sweep soon."""
        self._requested.set()

    async def run(self) -> None:
        """Sweep until cancelled."""
        pause_s = PAUSE_S
        try:
            while True:
                self._requested.clear()
                is_complete = await self.sweep()
                await asyncio.sleep(PAUSE_S)
                pause_s = PAUSE_S if is_complete else min(2 * pause_s, PERIOD_S)
                with suppress(TimeoutError):
                    async with asyncio.timeout(PERIOD_S if is_complete else pause_s - PAUSE_S):
                        await self._requested.wait()
        finally:
            self.close()

    def close(self) -> None:
        """End its thread. A call in progress ends with the process."""
        self._thread.shutdown(wait=False, cancel_futures=True)

    async def sweep(self) -> bool:
        """Sweep once; return whether nothing is left to do."""
        self._is_complete = False
        try:
            abandoned = await self._run_in_thread(self._places.abandon_others)
        except LanceError as error:
            _log.warning("it is unknown which tables of LanceDB this node used before", extra={"error": str(error)})
            return False
        self._abandoned = set(abandoned)
        own = self._places.own
        self._with_former_members &= {own, *abandoned}
        places = sorted([own, *abandoned], key=lambda each: "://" in each.location)  # buckets last: one may hang
        results = [
            await self._try_place(self._sweep_own if each is own else self._sweep_abandoned, each) for each in places
        ]
        self._is_complete = all(results)
        return self._is_complete

    async def find_foreign_tables(self) -> Sequence[str]:
        """Return the tables of other clusters in this node's location, as far as they have rows. Nothing is changed.

        Raises:
            LanceError, EngramError: LanceDB failed, or the members are unknown.
        """
        _, foreign = await self._sort_tables(await self._run_in_thread(lambda: self._places.own))
        return foreign

    async def _try_place(self, sweep: Callable[[Place], Awaitable[None]], place: Place) -> bool:
        try:
            await sweep(place)
        except LanceError as error:
            extra = {"location": place.location.partition("?")[0], "suffix": place.suffix, "error": str(error)}
            _log.warning("old tables of LanceDB cannot be found or deleted, trying again", extra=extra)
            return False
        except EngramError as error:  # as usual at a start; /ready tells of a missing leader
            _log.debug("it is unknown whose tables LanceDB has", extra={"error": str(error)})
            return False
        return True

    async def _sweep_own(self, place: Place) -> None:
        former, self._foreign_tables = await self._sort_tables(place)
        await self._drop_former_tables(place, former)

    async def _sweep_abandoned(self, place: Place) -> None:
        await self._run_in_thread(lambda: self._drop_abandoned_tables(place))
        former, _ = await self._sort_tables(place)
        await self._drop_former_tables(place, former)
        await self._run_in_thread(lambda: self._places.mark_deleted(place))
        self._abandoned.discard(place)

    async def _sort_tables(self, place: Place) -> tuple[Sequence[str], Sequence[str]]:
        """Return the tables of former members in a place's location, and those of other clusters that have rows."""
        if not place.suffix:  # no other node writes into the data folder
            return (), ()
        names = await self._run_in_thread(lambda: self._connect(place).list_tables())
        owners = {name: match[1] for name in names if (match := _SHARED_TABLE.fullmatch(name))}
        former_ids, foreign_ids = await self._sort_non_members(sorted(set(owners.values())))
        foreign = [name for name, store_id in owners.items() if store_id in foreign_ids]
        return (
            [name for name, store_id in owners.items() if store_id in former_ids],
            await self._run_in_thread(lambda: list(filter(self._connect(place).has_row_files, foreign))),
        )

    async def _drop_former_tables(self, place: Place, names: Sequence[str]) -> None:
        if names:
            self._with_former_members.add(place)
            await self._run_in_thread(lambda: list(map(self._connect(place).drop_table, names)))
            _log.info("the tables of former members are deleted from LanceDB", extra={"tables": names})
        self._with_former_members.discard(place)

    def _drop_abandoned_tables(self, place: Place) -> None:
        if (folder := parse_local_path(self._places.get_uri(place))) is not None:
            delete_abandoned_tables(folder, place.suffix)
            return
        for name in ALL_TABLES:
            self._connect(place).drop_table(name + place.suffix)

    def _connect(self, place: Place) -> Database:
        return Database(self._places.get_uri(place), *import_lance())

    async def _run_in_thread[T](self, function: Callable[[], T]) -> T:
        return await asyncio.get_running_loop().run_in_executor(self._thread, call_wrapping_errors, function)


def describe_foreign_tables(names: Sequence[str]) -> str:
    """Return what an operator must know about the tables of other clusters."""
    return (
        f"LANCE_DB_PATH also has tables of another cluster, which no erasure here reaches: {', '.join(names)}. "
        "If that cluster is gone, as after a restore, delete them"
    )
