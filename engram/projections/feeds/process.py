"""The process that feeds LanceDB, takes digests and compares; see the package."""

import asyncio
import errno
import fcntl
import logging
import os
import socket
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Final

from engram.processes.rpc import Channel, connected
from engram.processes.rpc_method import Answer
from engram.projections.feeds import rpc_methods
from engram.projections.feeds.rpc_methods import FeedEntry, FeedsPlan, FeedsStatus
from engram.projections.lance.document_rows import Describe
from engram.projections.lance.feed import LanceFeed
from engram.projections.lance.rows import LanceErasure
from engram.projections.lance.table_name import lance_of
from engram.projections.maintenance.digests import Digests, DigestTaker
from engram.projections.maintenance.job import Job
from engram.projections.maintenance.verify import verify
from engram.projections.primary.read_only_store import ReadOnlyStore
from engram.util.allocator import bound_memory
from engram.util.clock import SystemClock

NICENESS: Final = 5
"""Gives a third of the CPU time of a process that answers requests, when both compete. With less, LanceDB would fall behind on a
busy node, and a read of the file could delay its scrubbing."""

REPORT_S: Final = 0.2
"""How often changes of the status are reported to the node."""

LOCK_S: Final = 0.05
"""How often the lock of the data folder is retried while another process holds it."""

_log = logging.getLogger(__name__)


async def serve(sockets: Sequence[socket.socket], describe: Describe) -> None:
    """Work for the node at the other end of the socket until that ends. `describe` returns the search data of documents."""
    os.nice(NICENESS)
    bound_memory()
    [end] = sockets

    async def begin(plan: FeedsPlan) -> None:
        feeds = await _Feeds.make(plan, channel, describe)
        channel.learn(feeds.answers())
        channel.meanwhile(feeds.run())

    async with connected(end, [rpc_methods.BEGIN.by(begin)]) as channel:
        await channel.ended.wait()


class _Feeds:
    """The parts of the process."""

    def __init__(self, plan: FeedsPlan, channel: Channel, store: ReadOnlyStore, describe: Describe) -> None:
        self._plan = plan
        self._channel = channel
        self._store = store
        self._clock = SystemClock()
        self._describe = describe
        self._lance = partial(lance_of, plan.lance_uri, Path(plan.data_dir), plan.log_store)
        self._feed = LanceFeed(
            self._lance(plan.space, takes_other=True), store,
            clock=self._clock, observer=_Reporter(channel), log_last_index=plan.log_last_index, describe=describe,
        )  # fmt: skip
        self._digests = DigestTaker(store.path, store, self._clock)
        self._refill = plan.refill
        self._refilled = plan.refilled
        self._job: Job | None = None
        if plan.wanted is not None:
            self._feed.become(plan.wanted)
        if plan.refill != plan.refilled:
            self._feed.refill()

    @classmethod
    async def make(cls, plan: FeedsPlan, channel: Channel, describe: Describe) -> "_Feeds":
        """Open the read models."""
        return cls(plan, channel, await ReadOnlyStore.open(Path(plan.path)), describe)

    async def run(self) -> None:
        """Feed LanceDB and take digests, until cancelled."""
        await _own(Path(self._plan.data_dir))
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._store.follow())
            tasks.create_task(self._feed.run())
            tasks.create_task(self._digests.run())
            tasks.create_task(self._report())

    def answers(self) -> Sequence[Answer]:
        """Return the handlers of the node's requests."""
        return [
            rpc_methods.FORGET.by(self._forget),
            rpc_methods.NEAREST.by(lambda near: self._feed.nearest(*near)),
            rpc_methods.BECOME.by(self._feed.become),
            rpc_methods.REFILL.by(self._fill_again),
            rpc_methods.VERIFY.by(self._verify),
            rpc_methods.MAKE_WAY.by(self._make_way),
            rpc_methods.HOLD.by(self._store.opening.acquire),
            rpc_methods.REOPEN.by(self._reopen),
        ]

    async def _forget(self, erasure: LanceErasure) -> None:
        tenant, session_id, message_id, up_to_index, record = erasure
        await self._feed.forget(session_id, tenant, message_id, up_to_index, record)

    def _fill_again(self, order: int) -> None:
        self._refill = order
        self._feed.refill()

    def _make_way(self, is_scrubbing: bool) -> None:  # noqa: FBT001 - an RPC handler takes one positional value
        self._store.is_scrubbing = is_scrubbing

    async def _reopen(self) -> None:
        await self._store.reopen()
        self._store.opening.release()

    async def _verify(self, job: Job) -> Job:
        self._job = job
        try:
            await verify(
                job, self._read, self._store, self._lance(self._feed.space),
                clock=self._clock, sleep=asyncio.sleep, describe=self._describe,
            )  # fmt: skip
        finally:
            self._job = None
        return job

    async def _read(self, after: int, limit: int) -> Sequence[FeedEntry]:
        return await self._channel.ask(rpc_methods.READ, (after, limit))

    async def _report(self) -> None:
        told: tuple[FeedsStatus | None, Digests | None] = None, None
        while True:
            if not self._feed.is_refilling:
                self._refilled = self._refill
            status, digests = FeedsStatus(self._feed.status(), self._feed.space, self._refilled), self._digests.latest
            if status != told[0]:
                self._channel.tell(rpc_methods.STATUS, status)
            if digests is not None and digests is not told[1]:
                self._channel.tell(rpc_methods.DIGESTS, digests)
            if self._job is not None:
                self._channel.tell(rpc_methods.PROGRESS, self._job)
            told = status, digests
            await asyncio.sleep(REPORT_S)


class _Reporter:
    """Forwards measurements of LanceDB's feed to the node's metrics."""

    def __init__(self, channel: Channel) -> None:
        self._channel = channel

    def stored(self, rows: int, seconds: float) -> None:
        """Rows were written in one batch."""
        self._tell("stored", rows, seconds)

    def optimized(self, seconds: float) -> None:
        """Files were merged."""
        self._tell("optimized", seconds)

    def failed(self, operation: str) -> None:
        """LanceDB failed in `operation`."""
        self._tell("failed", operation)

    def retried(self) -> None:
        """It was opened again after a failure."""
        self._tell("retried")

    def _tell(self, name: str, *values: float | str) -> None:
        self._channel.tell(rpc_methods.MEASURED, (name, list(values)))


async def _own(folder: Path) -> None:
    """Lock the data folder; return once no other feeds process holds it: LanceDB loses data when two write to one table.

    The feeds process of a killed node ends by itself, but may still be in the middle of a write. The lock ends with this process.
    """
    number = os.open(folder, os.O_RDONLY)
    while True:
        try:
            fcntl.flock(number, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            await asyncio.sleep(LOCK_S)
        except OSError as error:
            if error.errno not in {errno.EBADF, errno.ENOLCK, errno.ENOTSUP}:
                raise
            _log.warning("the data folder's file system has no locks", extra={"error": error.strerror})
            return
        else:
            return
