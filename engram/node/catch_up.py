"""Whether a member has caught up with its cluster since it started.

Its own commit index does not tell, because that covers only the entries that it has received. So it asks the leader for a read index, as
a linearizable read does.
"""

import asyncio
from contextlib import suppress
from typing import Final

from engram.errors import UnavailableError
from engram.node.storage import NodeStorage

ATTEMPT_S: Final = 5.0
"""How long to wait for a read index, and then for its entry. After that a new one is fetched: a long copy outdates the first."""

RETRY_S: Final = 0.05


class StartupCatchUp:
    """`is_done` turns true once the read models have all that was acknowledged before the start, and stays so."""

    def __init__(self, storage: NodeStorage) -> None:
        self._replica, self._projector = storage.replica, storage.projector
        self.is_done = storage.cluster is None

    async def run(self) -> None:
        """Return when the node has caught up, however long it has no leader."""
        while not self.is_done:
            await self._replica.wait_ready()
            with suppress(UnavailableError):
                index = await self._replica.read_index(ATTEMPT_S)
                await self._projector.wait_applied(index, ATTEMPT_S)
                self.is_done = True
            await asyncio.sleep(RETRY_S)
