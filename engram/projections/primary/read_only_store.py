"""The read models in a file that another process writes: as much of a `PrimaryStore` as its readers use."""

import asyncio
from pathlib import Path
from typing import Final, Self

from engram.disk.database import Connection
from engram.disk.inline_queries import InlineReader
from engram.projections.primary.db_file import open_reader
from engram.projections.primary.reads import PrimaryReads
from engram.projections.primary.store import PrimaryStore

POLL_S: Final = 1.0
"""How often the writer's applied index is read."""


class ReadOnlyStore(PrimaryReads):
    """Serves reads. The writer notifies it when the file is replaced, and when long reads block a scrub."""

    def __init__(self, path: Path, reader: InlineReader) -> None:
        super().__init__(reader)
        self.path = path
        self.open_lock = asyncio.Lock()
        """Held by code that opens the file, and while it is replaced."""
        self.is_scrubbing = False
        """Whether the writer is waiting for readers to finish."""
        self._applied_index = 0

    @classmethod
    async def open(cls, path: Path) -> Self:
        """Open the file, which exists.

        Raises:
            StorageError, CorruptionError: It cannot be read.
        """
        store = cls(path, await open_reader(path))
        await store.refresh_applied_index()
        return store

    @property
    def applied_index(self) -> int:
        """Index of the last log entry that the writer had applied when `refresh_applied_index` last read it."""
        return self._applied_index

    async def refresh_applied_index(self) -> None:
        """Read the writer's applied index."""
        self._applied_index = await self.run_query(_read_applied_index, is_small=True)

    async def poll_applied_index(self) -> None:
        """Call `refresh_applied_index` every POLL_S, until cancelled."""
        while True:
            await asyncio.sleep(POLL_S)
            await self.refresh_applied_index()

    async def reopen(self) -> None:
        """Switch to the file that replaced the old one, which is closed once its queries have finished."""
        await self._swap_reader(await open_reader(self.path)).close()


type AnyStore = PrimaryStore | ReadOnlyStore
"""A store whose file is in use, by this process or another one."""


def _read_applied_index(connection: Connection) -> int:
    (index,) = connection.execute("SELECT applied_index FROM state").fetchone()
    return int(index)
