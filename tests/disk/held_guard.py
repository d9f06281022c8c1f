"""A guard of free space whose waits a test controls."""

import asyncio
from pathlib import Path

from engram.disk.free_space import FreeSpaceGuard


class HeldGuard(FreeSpaceGuard):
    """Lets a write that found the disk full wait until `has_room` is set."""

    def __init__(self, folder: Path) -> None:
        super().__init__({"log": folder}, 0)
        self.is_waiting, self.has_room = asyncio.Event(), asyncio.Event()

    async def free_space_for_retry(self, retries: int) -> None:
        self.is_waiting.set()
        await self.has_room.wait()
