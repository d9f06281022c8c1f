"""The latest digests of the read models, so that nodes can be compared at the same index.

They are computed from the file, not updated with every write: so they show damage, too, and writes cost nothing. A pass
reads everything, in a thread of its own, and is followed by a rest many times as long.
"""

import asyncio
import hashlib
import logging
import time
from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Final, NamedTuple

from engram.disk import files as disk
from engram.disk.database import Database, Pragma, get_wal_path
from engram.errors import EngramError
from engram.projections.primary.digest import ReadAbortedError, compute_digests_with_index
from engram.projections.primary.row_scan import READ_MODELS
from engram.util.clock import Clock

if TYPE_CHECKING:  # it takes digests itself
    from engram.projections.primary.read_only_store import AnyStore

POLL_S: Final = 1.0
"""Time between two checks for new entries."""

INTERVAL_S: Final = 30.0
"""Minimal time between two passes."""

PASS_PAUSE_FACTOR: Final = 50.0
"""Pause after a pass, as a multiple of its working time: two per cent of one core on a node with writes."""

STEP_PAUSE_FACTOR: Final = 1.0
"""Pause after each step of a pass, as a multiple of its time, to leave the disk and the processor's caches to others."""

WAL_BYTES_MAX: Final = 64 * 1024 * 1024
"""The write-ahead log cannot shrink during a pass. Once it has this size, the pass stops pausing."""

ABORTED_PASSES_MAX: Final = 2
"""Consecutive passes that are aborted as soon as an erasure waits. The next one has priority: otherwise, under constant deletions, no
pass would complete, and differences between nodes would go unnoticed.
"""

ERASURE_DELAY_MAX_S: Final = 4.0
"""How long a pass with priority may delay an erasure, which is less than an erasure waits for readers. Such a pass never pauses."""

LOW_32_BITS: Final = 0xFFFF_FFFF

_SETTINGS: Final = (Pragma("query_only", 1), Pragma("cache_size", -2_000), Pragma("temp_store", 2))

_log = logging.getLogger(__name__)


class Digests(NamedTuple):
    """The digests at one log index."""

    log_index: int
    by_model: Mapping[str, str]
    """SHA-256, as hexadecimal digits, by the name of the read model."""

    def combined_digest(self) -> str:
        """Return one digest of them all."""
        return hashlib.sha256(repr(sorted(self.by_model.items())).encode()).hexdigest()

    def low_bits(self) -> Mapping[str, int]:
        """Return the last 32 bits of each: a number that a gauge holds exactly."""
        return {name: int(each, 16) & LOW_32_BITS for name, each in self.by_model.items()}


EMPTY_DIGESTS: Final = Digests(0, {model.name: "0" for model in READ_MODELS})
"""What a gauge shows before the first pass."""


class DigestThrottle:
    """Throttles a pass, or ends it: called after each of its steps, in its thread."""

    def __init__(
        self,
        path: Path,
        store: AnyStore,
        clock: Clock,
        sleep: Callable[[float], None] = time.sleep,
        *,
        has_priority: bool = False,
    ) -> None:
        self._wal = get_wal_path(path)
        self._store = store
        self._clock = clock
        self._sleep = sleep
        self._step_started_s = clock.monotonic_s()
        self._blocking_since_s: float | None = None
        self.has_priority = has_priority
        self.worked_s = 0.0
        self.is_cancelled = False
        """Whether the result is not needed any more: the node stops."""

    def after_step(self) -> None:
        """Rest.

        Raises:
            ReadAbortedError: An erasure, or the node that stops, waits for the end of the pass.
        """
        if self.is_cancelled or self._must_yield_to_erasure():
            raise ReadAbortedError
        took_s = self._clock.monotonic_s() - self._step_started_s
        self.worked_s += took_s
        if not self.has_priority and disk.file_size_bytes(self._wal) < WAL_BYTES_MAX:
            self._sleep(STEP_PAUSE_FACTOR * took_s)
        self._step_started_s = self._clock.monotonic_s()

    def _must_yield_to_erasure(self) -> bool:
        if not self._store.is_scrubbing:
            self._blocking_since_s = None
            return False
        now_s = self._clock.monotonic_s()
        if self._blocking_since_s is None:
            self._blocking_since_s = now_s
        return not self.has_priority or now_s - self._blocking_since_s >= ERASURE_DELAY_MAX_S


class PeriodicDigester:
    """Computes digests of the file at `path` periodically."""

    def __init__(
        self,
        path: Path,
        store: AnyStore,
        clock: Clock,
        *,
        sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
    ) -> None:
        self._path = path
        self._store = store
        self._clock = clock
        self._sleep = sleep
        self._aborted_passes = 0
        """Passes since the last whole one."""
        self.latest: Digests | None = None
        """None before the first pass."""
        self._due_s = clock.monotonic_s()

    @property
    def is_settled(self) -> bool:
        """Whether the digests are current, and the pause after their pass is over: a new process would not know of it."""
        return not self._has_new_entries() and self._clock.monotonic_s() >= self._due_s

    async def run(self) -> None:
        """Take digests whenever there are new entries, until cancelled. A pass that fails is tried again later."""
        while True:
            if self._has_new_entries() and self._clock.monotonic_s() >= self._due_s:
                has_priority = self._aborted_passes % (ABORTED_PASSES_MAX + 1) == ABORTED_PASSES_MAX
                throttle = DigestThrottle(self._path, self._store, self._clock, has_priority=has_priority)
                await self._compute_digests(throttle)
                self._due_s = self._clock.monotonic_s() + max(INTERVAL_S, PASS_PAUSE_FACTOR * throttle.worked_s)
            await self._sleep(POLL_S)

    def _has_new_entries(self) -> bool:
        return self._store.applied_index != (0 if self.latest is None else self.latest.log_index)

    async def _compute_digests(self, throttle: DigestThrottle) -> None:
        try:
            async with self._store.open_lock:
                reader = await Database.open(self._path, _SETTINGS, read_only=True)
                try:
                    index_and_digests = await reader.run(
                        partial(compute_digests_with_index, after_step=throttle.after_step)
                    )
                finally:
                    throttle.is_cancelled = True  # a node that stops does not wait for the rest
                    await reader.close()
            self.latest, self._aborted_passes = Digests(*index_and_digests), 0
        except ReadAbortedError:
            self._aborted_passes += 1
            level = logging.WARNING if throttle.has_priority else logging.DEBUG
            _log.log(level, "no digests of the read models: deletions come faster than all can be read")
        except EngramError as error:  # other users of the file report it, too
            _log.warning("no digests of the read models", extra={"error": str(error)})
