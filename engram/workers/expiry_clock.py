"""The times by which data ages. Expiry cannot be undone, so every doubt about a clock is settled towards keeping data.

* Data expires only by a time that this node and a majority of the voters have reached. Without a majority, that time stands still.
* New events get a time that a majority has not passed. Else a leader whose clock is behind would make them look old to the next one.
* A jump far ahead is not followed until an operator confirms it. That is the only guard of a standalone node, and of a cluster whose
  clocks are wrong together. The last trusted time is kept in a file: the log cannot tell, because it gets the wrong time with the next write.
"""

import asyncio
import logging
import math
from collections.abc import Callable
from contextlib import suppress
from datetime import timedelta
from pathlib import Path
from typing import Final, Never

from engram.disk.files import write_durably
from engram.errors import StorageError
from engram.log.status import VoterClocks
from engram.util.clock import DAY_MS, Clock
from engram.writes.recorder import PLAUSIBLE_CLOCK_MS_MIN

JUMP_DAYS_MAX: Final = 90
"""A machine that was off, or asleep, looks like a jump. So only one that is longer than a vacation counts."""

SAVE_INTERVAL_S: Final = 3600.0

WARNING_CHECK_INTERVAL_S: Final = 10.0

COMPARISON_POLL_S: Final = 0.5

_ALONE: Final = VoterClocks(voter_count=1, ahead_ms=(0,))

_log = logging.getLogger(__name__)


def find_reached_offset_ms(clocks: VoterClocks) -> int | None:
    """Return the latest time that this node and a majority have reached, relative to this node's clock; None: too few are known."""
    if len(clocks.ahead_ms) < clocks.majority:
        return None
    return min(0, sorted(clocks.ahead_ms)[-clocks.majority])


def find_stamp_offset_ms(clocks: VoterClocks, log_ahead_ms: int) -> int:
    """Return what to add to this node's clock for new events, so that neither it nor a majority has passed their time.

    While too few clocks are known, the log stands in for them: its current time is `log_ahead_ms` ahead of this node's clock.
    """
    if len(clocks.ahead_ms) < clocks.majority:
        return max(0, log_ahead_ms)
    return max(0, sorted(clocks.ahead_ms)[clocks.majority - 1])


class ExpiryClock:
    """The `Clock` of everything that erases by age. It is never ahead of the node's clock."""

    def __init__(
        self, clock: Clock, data_dir: Path, log_time_ms: int, compare_clocks: Callable[[], VoterClocks] | None = None
    ) -> None:
        """Read the saved time, which blocks. `log_time_ms` is trusted if the folder has none yet; 0: the clock is.

        `compare_clocks` returns the clocks of the voters that can be reached; None: the node is standalone.
        """
        self._clock, self._path = clock, data_dir / "clock"
        self._compare_clocks = compare_clocks or (lambda: _ALONE)
        self.monotonic_s = clock.monotonic_s
        self._agreed_ms = 0
        """The last time that a majority was known to have reached."""
        self._trusted_ms, self._trusted_at_s = log_time_ms, clock.monotonic_s()
        with suppress(OSError, ValueError):
            self._trusted_ms = int(self._path.read_bytes())

    def now_ms(self) -> int:
        """Return the time by which data expires; 0 until clocks have been compared."""
        own_ms, now_s = self._clock.now_ms(), self._clock.monotonic_s()
        clocks = self._compare_clocks()
        offset_ms = find_reached_offset_ms(clocks)
        if offset_ms is not None:
            self._agreed_ms = own_ms + offset_ms
        now_ms = min(own_ms, self._agreed_ms)
        expected_ms = self._trusted_ms + int(1000 * (now_s - self._trusted_at_s))
        if self._trusted_ms >= PLAUSIBLE_CLOCK_MS_MIN and now_ms > expected_ms + JUMP_DAYS_MAX * DAY_MS:
            return expected_ms
        if offset_ms is not None and now_ms >= PLAUSIBLE_CLOCK_MS_MIN:
            # One clock that is behind does not turn the trusted time back: its correction would look like a jump.
            latest_ms = own_ms + find_stamp_offset_ms(clocks, 0)
            self._trusted_ms, self._trusted_at_s = max(now_ms, min(expected_ms, latest_ms)), now_s
        return now_ms

    @property
    def jump_days(self) -> int:
        """How far the clocks are ahead of the trusted time; 0 if they are trusted."""
        now_ms = self.now_ms()
        return max(0, min(self._clock.now_ms(), self._agreed_ms) - now_ms) // DAY_MS

    def explain_delay(self) -> str:
        """Return why expiry does not follow this node's clock, and the way on; empty if it does."""
        if days := self.jump_days:
            return f"it has jumped {days} days ahead, so expiry is paused: correct it, or confirm it with POST /admin/clock"
        offset_ms = find_reached_offset_ms(self._compare_clocks())
        if offset_ms is None:
            return "it has not been compared with a majority of the voters, so expiry is paused until they answer"
        if offset_ms:
            lead = timedelta(seconds=round(-offset_ms / 1000))
            return (
                f"it is {lead} ahead of another member's, so expiry goes by that one: correct the clock that is wrong"
            )
        return ""

    async def wait_compared(self) -> None:
        """Return when the time is known. A worker with long pauses would else lose its first pass after every start."""
        while find_reached_offset_ms(self._compare_clocks()) is None:  # noqa: ASYNC110 - connections change without an event
            await asyncio.sleep(COMPARISON_POLL_S)

    async def confirm(self) -> None:
        """Accept a jump. That does not overrule the other members."""
        self._trusted_ms = 0
        await self._save()

    async def run(self) -> Never:
        """Save the trusted time regularly, and warn when expiry is delayed, until cancelled."""
        await self.wait_compared()
        saved_s, was_delayed = -math.inf, False
        while True:
            is_due = self.monotonic_s() - saved_s >= SAVE_INTERVAL_S
            reason = self.explain_delay()
            if reason and (is_due or not was_delayed):
                _log.warning("expiry does not follow the clock of this node", extra={"reason": reason})
            was_delayed = bool(reason)
            if is_due:
                saved_s = self.monotonic_s()
                with suppress(StorageError):  # on a full disk the older time stays, which errs towards keeping data
                    await self._save()
            await asyncio.sleep(WARNING_CHECK_INTERVAL_S)

    async def _save(self) -> None:
        trusted_ms = max(self.now_ms(), self._trusted_ms)
        await asyncio.to_thread(write_durably, self._path, b"%d" % trusted_ms)
