"""The time by which data expires. It does not follow a clock that jumps far ahead, until an operator confirms that clock.

The last trusted time is kept in a file: the log cannot tell, because it gets the wrong time with the next write.
"""

import asyncio
import logging
from contextlib import suppress
from pathlib import Path
from typing import Final, Never

from engram.disk.files import write_durably
from engram.errors import StorageError
from engram.util.clock import DAY_MS, Clock
from engram.writes.recorder import PLAUSIBLE_CLOCK_MS_MIN

JUMP_DAYS_MAX: Final = 90
"""A machine that was off, or asleep, looks like a jump. So only one that is longer than a vacation counts."""

SAVE_INTERVAL_S: Final = 3600.0

_log = logging.getLogger(__name__)


class ExpiryClock:
    """A `Clock` for the workers that erase by age. After a jump it goes on from the time before that."""

    def __init__(self, clock: Clock, data_dir: Path, log_time_ms: int) -> None:
        """Read the saved time, which blocks. `log_time_ms` is trusted if the folder has none yet; 0: the clock is."""
        self._clock, self._path = clock, data_dir / "clock"
        self.monotonic_s = clock.monotonic_s
        self._trusted_ms, self._trusted_at_s = log_time_ms, clock.monotonic_s()
        with suppress(OSError, ValueError):
            self._trusted_ms = int(self._path.read_bytes())

    def now_ms(self) -> int:
        """Return the clock's time, unless that has jumped."""
        now_ms, now_s = self._clock.now_ms(), self._clock.monotonic_s()
        expected_ms = self._trusted_ms + int(1000 * (now_s - self._trusted_at_s))
        if self._trusted_ms >= PLAUSIBLE_CLOCK_MS_MIN and now_ms > expected_ms + JUMP_DAYS_MAX * DAY_MS:
            return expected_ms
        if now_ms >= PLAUSIBLE_CLOCK_MS_MIN:
            self._trusted_ms, self._trusted_at_s = now_ms, now_s
        return now_ms

    @property
    def jump_days(self) -> int:
        """How far the clock is ahead of the trusted time; 0 if it is trusted."""
        return max(0, self._clock.now_ms() - self.now_ms()) // DAY_MS

    async def confirm(self) -> None:
        """Trust the clock as it is now."""
        self._trusted_ms = 0
        await self._save()

    async def run(self) -> Never:
        """Save the trusted time regularly, and warn of a jump, until cancelled."""
        while True:
            if days := self.jump_days:
                _log.warning("the clock has jumped ahead, so expiry pauses: see /ready", extra={"days": days})
            with suppress(StorageError):  # on a full disk the older time stays, which errs towards keeping data
                await self._save()
            await asyncio.sleep(SAVE_INTERVAL_S)

    async def _save(self) -> None:
        await asyncio.to_thread(write_durably, self._path, b"%d" % self.now_ms())
