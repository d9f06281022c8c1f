"""Client of the process that feeds LanceDB."""

import asyncio
import logging
import random
import socket
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import fields
from typing import Final, Never

import numpy as np
import numpy.typing as npt

from engram.errors import EngramError, TimedOutError
from engram.processes.rpc import Channel, connected
from engram.processes.rpc_method import Answer, Asked, RpcMethod
from engram.processes.supervisor import supervise
from engram.projections.entries import LogEntry, Read
from engram.projections.feeds import rpc_methods
from engram.projections.feeds.rpc_methods import FeedEntry, FeedsPlan, FeedsStatus
from engram.projections.lance.feed import NEAREST_S, LanceStatus, Nearest, Observer
from engram.projections.lance.rows import LanceErasure, Scope
from engram.projections.maintenance.digests import Digests
from engram.projections.maintenance.job import Job
from engram.projections.primary.rows import Space
from engram.projections.primary.store import PrimaryStore
from engram.util.clock import Clock

TARGET: Final = "engram.node.feeds_main:serve"

NOT_OPEN: Final = LanceStatus(0, 0, 0, None, ready=False)

_log = logging.getLogger(__name__)


class Feeds:
    """The long-term store, the digests and the verification of a node, all in another process.

    Args:
        plan: Start parameters of the process.
        read: Reads the log.
        last_index: Returns the last index of the log.
    """

    def __init__(
        self,
        plan: FeedsPlan,
        store: PrimaryStore,
        read: Read[LogEntry],
        last_index: Callable[[], int],
        *,
        observer: Observer,
        clock: Clock,
        rng: random.Random,
    ) -> None:
        self._plan = plan
        self._store = store
        self._read = read
        self._last_index = last_index
        self._observer = observer
        self._clock = clock
        self._rng = rng
        self._channel: Channel | None = None
        """None: no process is ready."""
        self._is_there = asyncio.Event()
        self._status = FeedsStatus(NOT_OPEN, plan.space, 0)
        self._job: Job | None = None
        self._waiting_erasures = 0
        self.digests: Digests | None = None
        """The latest; None before the first ones."""
        self.on_moved: Callable[[], None] = lambda: None
        """Called when the long-term store has changed to vectors of another space."""
        store.on_scrubbing = self._make_way

    @property
    def space(self) -> Space:
        """Space of the vectors in the long-term store."""
        return self._status.space

    @property
    def is_refilling(self) -> bool:
        """Whether a refill is not completed yet."""
        return self._status.refilled != self._plan.refill

    def status(self) -> LanceStatus:
        """Return the state of the long-term store."""
        return self._status.lance._replace(waiting_erasures=self._waiting_erasures)

    async def forget(
        self, session_id: str, tenant: str, message_id: str | None, up_to_index: int, record: str | None = None
    ) -> None:
        """Erase what was logged of a message, or of a record, at or before `up_to_index`; return once it is gone from all files.

        Without either it is the whole session. Waits as long as LanceDB, or the process, fails.
        """
        erasure = LanceErasure(tenant, session_id, message_id, up_to_index, record)
        self._waiting_erasures += 1
        try:
            while True:
                await self._is_there.wait()
                assert self._channel is not None
                with suppress(TimedOutError):  # the process has ended: ask the next one
                    await self._channel.ask(rpc_methods.FORGET, erasure)
                    return
        finally:
            self._waiting_erasures -= 1

    async def nearest(self, vector: npt.NDArray[np.float32], scope: Scope, k: int) -> Nearest | None:
        """Return the `k` chunks of `scope` nearest to `vector`; None when the store cannot answer within SEARCH_TIMEOUT_S."""
        if self._channel is None or not self._status.lance.ready:
            return None
        try:
            async with asyncio.timeout(NEAREST_S):
                return await self._channel.ask(rpc_methods.NEAREST, (vector, scope, k))
        except (TimeoutError, TimedOutError):
            return None

    def become(self, space: Space) -> None:
        """Change to vectors of `space`: if the store has others, drop everything, and write it again."""
        self._plan = self._plan._replace(wanted=space)
        self._tell(rpc_methods.BECOME, space)

    def refill(self) -> None:
        """Drop everything, and write it again."""
        self._plan = self._plan._replace(refill=self._plan.refill + 1)
        self._tell(rpc_methods.REFILL, self._plan.refill)

    async def verify(self, job: Job) -> None:
        """Compare the read models with the log, and LanceDB with them; `job` receives progress and findings.

        Raises:
            EngramError: The verification failed.
        """
        await self._is_there.wait()
        assert self._channel is not None
        self._job = job
        try:
            _take_over(job, await self._channel.ask(rpc_methods.VERIFY, job))
        except TimedOutError as error:
            raise TimedOutError("the process that ran the verification has ended; start it again") from error
        finally:
            self._job = None

    @asynccontextmanager
    async def replacing(self) -> AsyncIterator[None]:
        """Context in which to replace the file of the read models: afterwards the process reads the new one."""
        channel = self._channel
        if channel is None:  # a process that starts opens the file after the replacement
            yield
            return
        with suppress(TimedOutError):
            await channel.ask(rpc_methods.HOLD)
        try:
            yield
        finally:
            with suppress(TimedOutError):
                await channel.ask(rpc_methods.REOPEN)

    async def run(self) -> Never:
        """Keep the process running until cancelled, which ends it."""
        await supervise("feeds", TARGET, self._work, clock=self._clock, rng=self._rng)

    async def _work(self, sockets: Sequence[socket.socket], _: int) -> None:
        [end] = sockets
        async with connected(end, self._answers()) as channel:
            try:
                async with self._store.opening:
                    plan = self._plan
                    await channel.ask(rpc_methods.BEGIN, plan._replace(log_last_index=self._last_index()))
                self._channel = channel
                if self._plan.wanted is not None and self._plan.wanted != plan.wanted:  # ordered meanwhile
                    self._tell(rpc_methods.BECOME, self._plan.wanted)
                if self._plan.refill != plan.refill:
                    self._tell(rpc_methods.REFILL, self._plan.refill)
                self._is_there.set()
                await channel.ended.wait()
            except TimedOutError:
                _log.debug("the feeds process exited during startup")
            except EngramError as error:
                _log.warning("the feeds process cannot start", extra={"error": str(error)})
            finally:
                self._channel = None
                self._is_there.clear()
                self._status = self._status._replace(
                    lance=self._status.lance._replace(ready=False, last_error="open: its process has ended")
                )

    def _answers(self) -> Sequence[Answer]:
        return [
            rpc_methods.STATUS.by(self._take_status),
            rpc_methods.DIGESTS.by(self._take_digests),
            rpc_methods.PROGRESS.by(self._take_progress),
            rpc_methods.MEASURED.by(lambda measured: getattr(self._observer, measured[0])(*measured[1])),
            rpc_methods.READ.by(self._read_part),
        ]

    def _take_status(self, status: FeedsStatus) -> None:
        has_moved = status.space != self.space
        self._status = status
        self._plan = self._plan._replace(space=status.space, refilled=status.refilled)
        if has_moved:
            self.on_moved()

    def _take_digests(self, digests: Digests) -> None:
        self.digests = digests

    def _take_progress(self, said: Job) -> None:
        if self._job is not None:
            _take_over(self._job, said)

    async def _read_part(self, part: tuple[int, int]) -> list[FeedEntry]:
        entries = await self._read(*part)
        return [FeedEntry(entry.index, entry.term, int(entry.kind), entry.data) for entry in entries]

    def _tell(self, topic: RpcMethod[Asked, None], note: Asked) -> None:
        if self._channel is not None:
            self._channel.tell(topic, note)

    def _make_way(self, is_scrubbing: bool) -> None:  # noqa: FBT001 - the store's property is set to it
        self._tell(rpc_methods.MAKE_WAY, is_scrubbing)


def _take_over(job: Job, said: Job) -> None:
    """Copy all fields of `said` to `job`."""
    for field in fields(Job):
        setattr(job, field.name, getattr(said, field.name))
