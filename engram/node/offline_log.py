"""A log that is read and rewritten without a running replica: by a command, or by a node that is stopping."""

from collections.abc import AsyncIterator, Mapping, Sequence

from engram.log.consensus.types import Entry
from engram.log.disk.sqlite import SqliteLog
from engram.projections.entries import read_in_batches


class OfflineLog:
    """A log up to an index, with the same methods to read it as in a running node."""

    def __init__(self, log: SqliteLog, up_to: int) -> None:
        self._log = log
        self.applied_index = up_to

    @property
    def rewrite_count(self) -> int:
        """How often rows were rewritten."""
        return self._log.rewrite_count

    async def read(self, after: int, limit: int) -> Sequence[Entry]:
        """Return up to `limit` entries above `after`."""
        return await self._log.read(after, self.applied_index, limit) if after < self.applied_index else ()

    def entries(self, after: int) -> AsyncIterator[Sequence[Entry]]:
        """Yield the entries above `after`, and end."""
        return read_in_batches(self.read, after)

    async def rewrite(self, payloads: Mapping[int, bytes]) -> None:
        """Replace payloads, by log index."""
        await self._log.rewrite(payloads)
