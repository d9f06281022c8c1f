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
from engram.inference.factory import ReembedProgress
from engram.observability.metrics import Metrics
from engram.projections.primary.rows import EmbeddingSpace
from engram.projections.primary.store import PrimaryStore
from engram.recall.ranking.query_vectors import Embedder, embedder_space, is_local, is_remote
from engram.util.backoff import backoff_s
from engram.util.clock import Clock
from engram.workers.embedding import reembedding
from engram.workers.embedding.active_embedders import ActiveEmbedders
from engram.workers.embedding.factory import EmbedderFactory
from engram.workers.embedding.reembedding import ONLINE_LOAD, Reembedder, ThreadedEmbedder
from engram.workers.outage_backoff import BACKOFF_MAX_S, BACKOFF_S
from engram.writes.recorder import Recorder

POLL_INTERVAL_S: Final = 0.25
"""How often a follower checks the model of the newest vectors: one query that reads one row."""

COUNT_INTERVAL_S: Final = 1.0
COUNT_DUTY_CYCLE: Final = 0.05
"""During a change messages are counted once a second, but for this share of the time at most."""

COUNT_PAGE_MESSAGES: Final = 1_000
"""Counted in one call of the store's thread: some milliseconds."""

STALLED_COUNTS_MAX: Final = 60
"""After this many equal counts the remaining messages count as refused by the new embedder."""


_log = logging.getLogger(__name__)


class EmbedderSwitcher:
    """The embedders of a node: the target, which embeds new messages, and those of messages that are not re-embedded yet."""

    def __init__(
        self,
        store: PrimaryStore,
        recorder: Recorder,
        factory: EmbedderFactory,
        active_embedders: ActiveEmbedders,
        target: Embedder,
        *,
        is_leader: Callable[[], bool],
        metrics: Metrics,
        clock: Clock,
        rng: random.Random,
        sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
    ) -> None:
        self._store = store
        self._recorder = recorder
        self._factory = factory
        self._active_embedders = active_embedders
        self.target = target
        self._others: dict[EmbeddingSpace, Embedder] = {}
        self._unavailable_spaces: set[EmbeddingSpace] = set()
        """Spaces without an embedder on this node; each is logged once."""
        self._is_leader = is_leader
        self._metrics = metrics
        self._clock = clock
        self._rng = rng
        self._sleep = sleep
        self._switch_lock = asyncio.Lock()
        self._count_lock = asyncio.Lock()
        self._changed = asyncio.Event()
        """Set when the target changed."""
        self._idle = asyncio.Event()
        """Set while the former target embeds nothing."""
        self._idle.set()
        self._polled_index = -1
        """The applied index of the last check for a change."""
        self._counts: Mapping[EmbeddingSpace, int] = {}
        self._counted_s = float("-inf")
        self._stalled = 0
        self._has_switched = False
        self._refused = 0
        self._is_new_target = False
        """Whether the target is new: then messages that the old embedder refused are tried again."""
        self._is_exhausted = False
        """The last pass re-embedded nothing."""
        self._error: str | None = None

    @property
    def space(self) -> EmbeddingSpace:
        """The space of the target's vectors."""
        return embedder_space(self.target)

    @property
    def others(self) -> Sequence[Embedder]:
        """The embedders of messages that are not re-embedded yet."""
        return list(self._others.values())

    def status(self) -> ReembedProgress:
        """Return the progress of a change, as of the last count."""
        total, remaining = sum(self._counts.values()), self._remaining_messages()
        return ReembedProgress(
            state="running" if self._is_switch_running() else "done" if self._has_switched else "none",
            model=self.space.model,
            dimension=self.space.dimension,
            others=tuple(sorted({space.model for space in self._counts if space != self.space})),
            done=total - remaining,
            total=total,
            refused=self._refused,
            error=self._error,
        )

    async def refresh_status(self) -> ReembedProgress:
        """Return the progress of a change, counted within the last seconds."""
        if self._is_count_stale():
            await self.recount_messages()
        return self.status()

    async def run(self) -> None:
        """Follow the log, on every node, until cancelled."""
        while True:
            await self.poll()
            await self._sleep(POLL_INTERVAL_S)

    async def poll(self) -> None:
        """On a follower, use the embedder of the newest vectors; on every node, count when that is due."""
        applied_index = self._store.applied_index
        if not self._is_leader() and applied_index != self._polled_index:
            await self.adopt_newest_model()
            self._polled_index = applied_index
        if self._is_count_due():
            await self.recount_messages()

    async def adopt_newest_model(self) -> bool:
        """Use the embedder of the newest vectors; return False if this node has none for them."""
        async with self._switch_lock:
            space = await self._store.embedding_space()
            if space is None or space == self.space:
                return True
            embedder = None if space in self._unavailable_spaces else await self._try_create_embedder(space)
            if embedder is None:
                self._publish_embedders()
                return False
            await self._factory.save_adopted(space)
            _log.info("the log has the vectors of another embedder, which is used from now on", extra=space._asdict())
            await self._set_target(embedder)
            return True

    async def check_can_switch(self, space: EmbeddingSpace) -> None:
        """Raise if a change to `space` cannot begin now.

        Raises:
            ConflictError: A change is under way, or `space` is in use already.
            NotReadyError: This node leads, but has not folded all entries of earlier leaders.
        """
        if not self._is_leader():
            raise NotReadyError("it is not known here yet which embedder is in use: retry in a moment")
        await self.recount_messages()
        status = self.status()
        if status.state == "running":
            raise ConflictError(
                f"memory is being moved to {_format_space(self.space)}: {status.done} of {status.total} messages are; wait "
                "until it is done",
                code="reembedding_running",
            )
        if space == self.space:
            raise ConflictError(f"{_format_space(space)} is in use already", code="embedder_in_use")

    async def start_switch(self, target: Embedder) -> ReembedProgress:
        """Begin to re-embed all messages by `target`; return when its first vectors are in the log.

        After an error `target` is closed, and the former embedder stays in use.

        Raises:
            ConflictError: A change is under way, or the target is in use already.
            EmbedderError: It does not work.
            UnavailableError, TimedOutError: The log does not take its vectors now.
        """
        async with self._switch_lock:
            try:
                await self.check_can_switch(embedder_space(target))
            except ConflictError, NotReadyError:
                await self._factory.close(target)
                raise
            previous = self.target
            await self._factory.save_override(embedder_space(target))
            await self._set_target(target)
            try:
                await self._idle.wait()
                await self._create_reembedder(target).reembed_first_batch()
            except UnavailableError, TimedOutError:
                await self._factory.save_override(embedder_space(previous))
                await self._set_target(previous)
                raise
            self._is_new_target = True
            await self.recount_messages()
            return self.status()

    async def run_as_leader(self, run_worker: Callable[[RemoteEmbedder], Coroutine[Any, Any, None]]) -> None:
        """While this node leads: embed waiting messages by `run_worker`, and re-embed the others, until cancelled."""
        self._is_exhausted, self._refused = False, 0
        while True:
            self._changed.clear()
            target = self.target
            self._idle.clear()
            try:
                async with asyncio.TaskGroup() as group:
                    tasks = [
                        group.create_task(run_worker(as_remote_embedder(target))),
                        group.create_task(self._reembed_remaining(target)),
                    ]
                    await self._changed.wait()
                    for task in tasks:
                        task.cancel()
            finally:
                self._idle.set()

    async def _reembed_remaining(self, target: Embedder) -> None:
        async with self._switch_lock:
            pass  # wait until the request has recorded the first batch
        outages = 0
        while True:
            if not self._is_new_target and not self._is_switch_running():
                await self._sleep(POLL_INTERVAL_S)
                continue
            reembedder = self._create_reembedder(target)
            try:
                await reembedder.reembed_other_spaces()
                if self._is_new_target:
                    await self._create_reembedder(target).embed_abandoned()
            except (UnavailableError, TimedOutError) as error:
                outages += 1
                if self._error is None:
                    _log.warning("re-embedding pauses: %s", error)
                self._error = str(error)
                await self._sleep(backoff_s(outages, self._rng, first_s=BACKOFF_S, max_s=BACKOFF_MAX_S))
                continue
            self._is_new_target = False
            outages, self._error = 0, None
            refused, is_exhausted = len(reembedder.refused), reembedder.embedded == 0
            await self.recount_messages()
            if is_exhausted and refused:
                _log.warning("the new embedder refuses messages: they keep their vectors", extra={"refused": refused})
                self._active_embedders.switch_long_term_space(self.space)
            # The long-term store follows before `status` reports that the change is done.
            if target is self.target:
                self._refused, self._is_exhausted = refused, is_exhausted

    def _create_reembedder(self, target: Embedder) -> Reembedder:
        return Reembedder(
            self._store, self._recorder, as_remote_embedder(target), self._ignore_progress, clock=self._clock, metrics=self._metrics,
            load_limit=ONLINE_LOAD, sleep=self._sleep,
        )  # fmt: skip

    def _ignore_progress(self, messages: int) -> None:
        """Ignore the progress of a batch: the read models are counted instead."""

    async def _set_target(self, target: Embedder) -> None:
        previous = self.target
        self.target = target
        self._others[embedder_space(previous)] = previous
        existing = self._others.pop(embedder_space(target), None)
        if existing is not None and existing is not target:
            await self._factory.close(existing)
        self._is_exhausted, self._refused, self._error, self._stalled = False, 0, None, 0
        self._counted_s = float("-inf")
        self._has_switched = True
        self._publish_embedders()
        self._changed.set()

    def _publish_embedders(self) -> None:
        self._active_embedders.set_embedders(self.target, self.others, lacks_embedder=bool(self._unavailable_spaces))

    def _is_count_due(self) -> bool:
        if self._counted_s == float("-inf"):
            return True
        return bool(self._remaining_messages() or self._others or self._unavailable_spaces) and self._is_count_stale()

    def _is_count_stale(self) -> bool:
        return self._clock.monotonic_s() >= self._counted_s + COUNT_INTERVAL_S

    async def recount_messages(self) -> None:
        """Count the messages by the space of their vectors; keep an embedder for each space in use, and no others."""
        async with self._count_lock:
            started_s = self._clock.monotonic_s()
            counts = await reembedding.count_messages_by_space(self._store, COUNT_PAGE_MESSAGES)
            took_s = self._clock.monotonic_s() - started_s
            await self._sync_other_embedders(counts.keys() - {self.space})  # before `status` shows them
            self._counted_s = self._clock.monotonic_s() + took_s / COUNT_DUTY_CYCLE
            self._stalled = self._stalled + 1 if counts == self._counts else 0
            self._counts = counts
            if not self._remaining_messages() or self._stalled == STALLED_COUNTS_MAX:
                self._active_embedders.switch_long_term_space(self.space)

    async def _sync_other_embedders(self, spaces: Collection[EmbeddingSpace]) -> None:
        unavailable_before = len(self._unavailable_spaces)
        self._unavailable_spaces.intersection_update(spaces)
        unused = [space for space in self._others if space not in spaces]
        new = [space for space in sorted(spaces) if space not in self._others and space not in self._unavailable_spaces]
        dropped = [self._others.pop(space) for space in unused]
        for space in new:
            embedder = await self._try_create_embedder(space)
            if embedder is not None:
                self._others[space] = embedder
        if dropped or new or len(self._unavailable_spaces) < unavailable_before:
            self._has_switched = True
            self._publish_embedders()
        for embedder in dropped:
            await self._factory.close(embedder)

    async def _try_create_embedder(self, space: EmbeddingSpace) -> Embedder | None:
        try:
            return await self._factory.create_for_space(space)
        except ConfigError as error:
            self._unavailable_spaces.add(space)
            self._counted_s = float("-inf")  # the last count is out of date
            _log.error("messages with vectors of %s are found by words only: %s", _format_space(space), error)
            return None

    def _is_switch_running(self) -> bool:
        """Whether messages are left to re-embed that the target has not refused."""
        return self._remaining_messages() > (self._refused if self._is_exhausted else 0)

    def _remaining_messages(self) -> int:
        return sum(number for space, number in self._counts.items() if space != self.space)


def as_remote_embedder(embedder: Embedder) -> RemoteEmbedder:
    """Return an embedder with the interface of a remote one."""
    if is_remote(embedder):
        return embedder
    assert is_local(embedder), "an embedder is one or the other"
    return ThreadedEmbedder(embedder)


def _format_space(space: EmbeddingSpace) -> str:
    return f"{space.model} with {space.dimension} dimensions"
