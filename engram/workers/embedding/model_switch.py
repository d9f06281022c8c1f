"""Which embedder a node uses, and the change from one to another while it serves.

The log determines it: the embedder in use is the one that made the newest vectors. So a change begins with the first vectors of the
new model, and every node and every later leader finds it there. Until the last message is re-embedded the node searches with both
models, each among its own vectors.

The remaining messages are counted in the read models while a change is under way, so a crash or another leader loses nothing.
"""

import asyncio
import logging
import random
from collections.abc import Awaitable, Callable, Collection, Coroutine, Mapping, Sequence
from typing import Any, Final

from engram.errors import ConfigError, ConflictError, NotReadyError, TimedOutError, UnavailableError
from engram.inference.embedder import RemoteEmbedder
from engram.inference.factory import Move
from engram.observability.metrics import Metrics
from engram.projections.primary.rows import Space
from engram.projections.primary.store import PrimaryStore
from engram.recall.ranking.query_vectors import Embedder, is_local, is_remote, space_of
from engram.recorder import Recorder
from engram.util.backoff import backoff_s
from engram.util.clock import Clock
from engram.workers.embedding import reembedding
from engram.workers.embedding.active_embedders import EmbeddingUse
from engram.workers.embedding.factory import EmbedderSource
from engram.workers.embedding.reembedding import ASIDE, InThread, Reembedding
from engram.workers.outage_backoff import BACKOFF_MAX_S, BACKOFF_S

LOOK_S: Final = 0.25
"""How often a follower checks the model of the newest vectors: one query that reads one row."""

CENSUS_S: Final = 1.0
CENSUS_SHARE: Final = 0.05
"""During a change messages are counted once a second, but for this share of the time at most."""

CENSUS_MESSAGES: Final = 1_000
"""Counted in one call of the store's thread: some milliseconds."""

STALLED_CENSUSES: Final = 60
"""After this many equal counts the remaining messages count as refused by the new embedder."""


_log = logging.getLogger(__name__)


class Embedders:
    """The embedders of a node: the target, which embeds new messages, and those of messages that are not re-embedded yet."""

    def __init__(
        self,
        store: PrimaryStore,
        recorder: Recorder,
        source: EmbedderSource,
        use: EmbeddingUse,
        target: Embedder,
        *,
        leads: Callable[[], bool],
        metrics: Metrics,
        clock: Clock,
        rng: random.Random,
        sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
    ) -> None:
        self._store = store
        self._recorder = recorder
        self._source = source
        self._use = use
        self.target = target
        self._others: dict[Space, Embedder] = {}
        self._unknown: set[Space] = set()
        """Spaces without an embedder on this node; each is logged once."""
        self._leads = leads
        self._metrics = metrics
        self._clock = clock
        self._rng = rng
        self._sleep = sleep
        self._starting = asyncio.Lock()
        self._counting = asyncio.Lock()
        self._changed = asyncio.Event()
        """Set when the target changed."""
        self._idle = asyncio.Event()
        """Set while the former target embeds nothing."""
        self._idle.set()
        self._looked_at_index = -1
        """The applied index of the last check for a change."""
        self._counts: Mapping[Space, int] = {}
        self._counted_s = float("-inf")
        self._stalled = 0
        self._has_moved = False
        self._refused = 0
        self._is_new = False
        """Whether the target is new: then messages that the old embedder refused are tried again."""
        self._is_spent = False
        """The last pass re-embedded nothing."""
        self._error: str | None = None

    @property
    def space(self) -> Space:
        """The space of the target's vectors."""
        return space_of(self.target)

    @property
    def others(self) -> Sequence[Embedder]:
        """The embedders of messages that are not re-embedded yet."""
        return list(self._others.values())

    def status(self) -> Move:
        """Return the progress of a change, as of the last count."""
        total, left = sum(self._counts.values()), self._left()
        return Move(
            state="running" if self._is_under_way() else "done" if self._has_moved else "none",
            model=self.space.model,
            dimension=self.space.dimension,
            others=tuple(sorted({space.model for space in self._counts if space != self.space})),
            done=total - left,
            total=total,
            refused=self._refused,
            error=self._error,
        )

    async def current(self) -> Move:
        """Return the progress of a change, counted within the last seconds."""
        if self._is_stale():
            await self.count()
        return self.status()

    async def run(self) -> None:
        """Follow the log, on every node, until cancelled."""
        while True:
            await self.look()
            await self._sleep(LOOK_S)

    async def look(self) -> None:
        """On a follower, use the embedder of the newest vectors; on every node, count when that is due."""
        applied_index = self._store.applied_index
        if not self._leads() and applied_index != self._looked_at_index:
            await self.adopt()
            self._looked_at_index = applied_index
        if self._is_census_due():
            await self.count()

    async def adopt(self) -> bool:
        """Use the embedder of the newest vectors; return False if this node has none for them."""
        async with self._starting:
            space = await self._store.embedding_space()
            if space is None or space == self.space:
                return True
            embedder = None if space in self._unknown else await self._made(space)
            if embedder is None:
                self._tell()
                return False
            await self._source.note(space)
            _log.info("the cluster changes to another embedder", extra=space._asdict())
            await self._switch(embedder)
            return True

    async def check(self, space: Space) -> None:
        """Raise if a change to `space` cannot begin now.

        Raises:
            ConflictError: A change is under way, or `space` is in use already.
            NotReadyError: This node leads, but has not folded all entries of earlier leaders.
        """
        if not self._leads():
            raise NotReadyError("it is not known here yet which embedder is in use: retry in a moment")
        await self.count()
        status = self.status()
        if status.state == "running":
            raise ConflictError(
                f"memory is being moved to {_named(self.space)}: {status.done} of {status.total} messages are; wait "
                "until it is done",
                code="reembedding_running",
            )
        if space == self.space:
            raise ConflictError(f"{_named(space)} is in use already", code="embedder_in_use")

    async def start(self, target: Embedder) -> Move:
        """Begin to re-embed all messages by `target`; return when its first vectors are in the log.

        After an error `target` is closed, and the former embedder stays in use.

        Raises:
            ConflictError: A change is under way, or the target is in use already.
            EmbedderError: It does not work.
            UnavailableError, TimedOutError: The log does not take its vectors now.
        """
        async with self._starting:
            try:
                await self.check(space_of(target))
            except (ConflictError, NotReadyError):
                await self._source.close(target)
                raise
            before = self.target
            await self._source.note(space_of(target))
            await self._switch(target)
            try:
                await self._idle.wait()
                await self._reembedding(target).embed_some()
            except (UnavailableError, TimedOutError):
                await self._source.note(space_of(before))
                await self._switch(before)
                raise
            self._is_new = True
            await self.count()
            return self.status()

    async def work(self, serve: Callable[[RemoteEmbedder], Coroutine[Any, Any, None]]) -> None:
        """While this node leads: embed waiting messages by `serve`, and re-embed the others, until cancelled."""
        self._is_spent, self._refused = False, 0
        while True:
            self._changed.clear()
            target = self.target
            self._idle.clear()
            try:
                async with asyncio.TaskGroup() as group:
                    tasks = [group.create_task(serve(embeds(target))), group.create_task(self._move(target))]
                    await self._changed.wait()
                    for task in tasks:
                        task.cancel()
            finally:
                self._idle.set()

    async def _move(self, target: Embedder) -> None:
        async with self._starting:
            pass  # wait until the request has recorded the first batch
        outages = 0
        while True:
            if not self._is_new and not self._is_under_way():
                await self._sleep(LOOK_S)
                continue
            moving = self._reembedding(target)
            try:
                await moving.embed_others()
                if self._is_new:
                    await self._reembedding(target).embed_abandoned()
            except (UnavailableError, TimedOutError) as error:
                outages += 1
                if self._error is None:
                    _log.warning("re-embedding pauses: %s", error)
                self._error = str(error)
                await self._sleep(backoff_s(outages, self._rng, first_s=BACKOFF_S, max_s=BACKOFF_MAX_S))
                continue
            self._is_new = False
            outages, self._error = 0, None
            refused, is_spent = len(moving.refused), moving.embedded == 0
            await self.count()
            if is_spent and refused:
                _log.warning("the new embedder refuses messages: they keep their vectors", extra={"refused": refused})
                self._use.moved(self.space)
            # The long-term store follows before `status` reports that the change is done.
            if target is self.target:
                self._refused, self._is_spent = refused, is_spent

    def _reembedding(self, target: Embedder) -> Reembedding:
        return Reembedding(
            self._store, self._recorder, embeds(target), self._tally, clock=self._clock, metrics=self._metrics,
            pace=ASIDE, sleep=self._sleep,
        )  # fmt: skip

    def _tally(self, messages: int) -> None:
        """Ignore the progress of a batch: the read models are counted instead."""

    async def _switch(self, target: Embedder) -> None:
        before = self.target
        self.target = target
        self._others[space_of(before)] = before
        kept = self._others.pop(space_of(target), None)
        if kept is not None and kept is not target:
            await self._source.close(kept)
        self._is_spent, self._refused, self._error, self._stalled = False, 0, None, 0
        self._counted_s = float("-inf")
        self._has_moved = True
        self._tell()
        self._changed.set()

    def _tell(self) -> None:
        self._use.use(self.target, self.others, lacks=bool(self._unknown))

    def _is_census_due(self) -> bool:
        if self._counted_s == float("-inf"):
            return True
        return bool(self._left() or self._others or self._unknown) and self._is_stale()

    def _is_stale(self) -> bool:
        return self._clock.monotonic_s() >= self._counted_s + CENSUS_S

    async def count(self) -> None:
        """Count the messages by the space of their vectors; keep an embedder for each space in use, and no others."""
        async with self._counting:
            started_s = self._clock.monotonic_s()
            counts = await reembedding.census(self._store, CENSUS_MESSAGES)
            took_s = self._clock.monotonic_s() - started_s
            await self._keep(counts.keys() - {self.space})  # before `status` shows them
            self._counted_s = self._clock.monotonic_s() + took_s / CENSUS_SHARE
            self._stalled = self._stalled + 1 if counts == self._counts else 0
            self._counts = counts
            if not self._left() or self._stalled == STALLED_CENSUSES:
                self._use.moved(self.space)

    async def _keep(self, spaces: Collection[Space]) -> None:
        found_out = len(self._unknown)
        self._unknown.intersection_update(spaces)
        gone = [space for space in self._others if space not in spaces]
        new = [space for space in sorted(spaces) if space not in self._others and space not in self._unknown]
        dropped = [self._others.pop(space) for space in gone]
        for space in new:
            embedder = await self._made(space)
            if embedder is not None:
                self._others[space] = embedder
        if dropped or new or len(self._unknown) < found_out:
            self._has_moved = True
            self._tell()
        for embedder in dropped:
            await self._source.close(embedder)

    async def _made(self, space: Space) -> Embedder | None:
        try:
            return await self._source.make(space)
        except ConfigError as error:
            self._unknown.add(space)
            self._counted_s = float("-inf")  # the last count is out of date
            _log.error("messages with vectors of %s are found by words only: %s", _named(space), error)
            return None

    def _is_under_way(self) -> bool:
        """Whether messages are left to re-embed that the target has not refused."""
        return self._left() > (self._refused if self._is_spent else 0)

    def _left(self) -> int:
        return sum(number for space, number in self._counts.items() if space != self.space)


def embeds(embedder: Embedder) -> RemoteEmbedder:
    """Return an embedder with the interface of a remote one."""
    if is_remote(embedder):
        return embedder
    assert is_local(embedder), "an embedder is one or the other"
    return InThread(embedder)


def _named(space: Space) -> str:
    return f"{space.model} with {space.dimension} dimensions"
