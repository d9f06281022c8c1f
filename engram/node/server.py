"""The composition root: creates a node's parts, connects them, and starts and stops them in order.

A part that fails stops the node, and each part resumes where it was after a restart.

Start: the log (which checks its file), the projections (which continue at their applied index), the Raft replica (a cluster of one elects
itself at once), the models (embedder, token counter, reranker), HTTP on the configured addresses, background tasks. Stop, in reverse: a
leader transfers leadership, HTTP drains and finishes the requests in flight, the replica writes its last entries, the projector applies
them, the files are closed.

Every node maintains the projections. Workers, which record vectors and summaries and delete expired data, run on the leader alone. They
find their work by querying the projections, so a new leader continues where the old one stopped. A node that loses leadership fails its
pending writes after a short wait, because it may never learn their outcome.
"""

import asyncio
import logging
import random
import signal
import sys
from collections.abc import Callable, Coroutine, Iterator, Sequence
from contextlib import suppress
from typing import Any, Final, NamedTuple, Never

from engram import __version__
from engram.api.app import build
from engram.api.forwarding import LocalHttp
from engram.api.handler_services import Dependency
from engram.api.handlers import cluster, readiness
from engram.api.http.tls import TlsAddress
from engram.api.recall_history import Recalls
from engram.api.server import HttpServer
from engram.api.services import Services
from engram.errors import AddressError, FatalError, NotReadyError, first_of
from engram.events import RECORDS_LEVEL
from engram.ids import Ids
from engram.import_export.dump import LogDumper
from engram.import_export.import_online import OnlineImporter
from engram.inference.embedder import RemoteEmbedder
from engram.inference.factory import reranker_of
from engram.inference.pretrained.reranker import PretrainedReranker
from engram.inference.tokens import TokenCounter
from engram.ingest import Ingest
from engram.node import event_loop, long_text_process, lost_log
from engram.node.address_file import published
from engram.node.auth_setup import AuthSetup
from engram.node.certificates import Certificates
from engram.node.event_loop import watch_loop_lag
from engram.node.frontends.factory import make_fronts
from engram.node.frontends.pool import FrontendPool
from engram.node.frontends.server import FrontedServer
from engram.node.sighup import SighupHandler
from engram.node.storage import (
    NodeStorage,
    aliases_of,
    check_embedding_space,
    first_embedder,
    is_of_settings,
    open_node_storage,
    pretrained_of,
    server_of,
    space_of_settings,
)
from engram.node.tracing import collector, traced
from engram.observability.metrics import Metrics
from engram.observability.node_state import NodeState
from engram.projections.eraser import Eraser
from engram.projections.feeds.client import Feeds
from engram.projections.feeds.rpc_methods import FeedsPlan
from engram.projections.maintenance.digests import NOT_YET
from engram.projections.maintenance.runner import MaintenanceRunner
from engram.projections.primary.store import PrimaryStore
from engram.projections.redis.projection import RedisErasureWaiter
from engram.recall.as_of import AsOfReader
from engram.recall.context.reader import ContextReader
from engram.recall.index.persistence import IndexPersister
from engram.recall.ranking.query_vectors import Embedder, is_remote, space_of
from engram.recall.search import Searcher
from engram.settings.config import MODEL_DIMENSIONS, Config
from engram.util.allocator import bound_memory, spare_collections
from engram.util.clock import Clock, SystemClock
from engram.workers.embedding.active_embedders import EmbeddingUse
from engram.workers.embedding.factory import EmbedderSource, Note, read_note
from engram.workers.embedding.model_switch import Embedders
from engram.workers.embedding.reembed_requests import ReembedRequests
from engram.workers.embedding.worker import EMBED_IDLE_S, EMBED_LOCAL_IDLE_S, EmbeddingWorker
from engram.workers.expired_records import ExpiredRecords
from engram.workers.idle_sessions import UnusedSessions
from engram.workers.retention import Retention
from engram.workers.verification import run_upkeep

OUTCOME_S: Final = 1.0
"""How long pending writes wait, after this node lost leadership, for the next leader to commit them. That takes a few
milliseconds; a node that is cut off from the others never learns the outcome."""


async def abandon_proposals(foundation: NodeStorage) -> Never:
    """Fail pending proposals with "outcome unknown" after losing leadership."""
    replica = foundation.replica
    while True:
        await replica.wait_leading(leading=True)
        term = replica.status().term
        await replica.wait_leading(leading=False)
        await asyncio.sleep(OUTCOME_S)
        foundation.projector.abandon(term)


class Models(NamedTuple):
    """The models, which are slow to load."""

    embedder: Embedder
    tokens: TokenCounter
    reranker: PretrainedReranker | None


async def load_models(config: Config, store: PrimaryStore, source: EmbedderSource, note: Note | None) -> Models:
    """Load all models concurrently.

    Raises:
        ConfigError: The settings name a model that cannot be used, or that did not make the vectors in the store.
    """
    return Models(
        *await asyncio.gather(
            first_embedder(config, store, source.first, note),
            asyncio.to_thread(TokenCounter),
            asyncio.to_thread(reranker_of, config.reranker),
        )
    )


_log = logging.getLogger(__name__)


async def listening(
    config: Config, services: Services, fronts: FrontendPool | None, tls: TlsAddress | None, stop_s: float
) -> HttpServer:
    """Start the HTTP server, also with TLS on the address `tls`; `stop_s` is the same as for `HttpServer`.

    Raises:
        AddressError: An address cannot be bound.
    """
    services = traced(services, collector(config))
    application, host, port = build(services), config.bind_host, config.bind_port
    if fronts is None:
        server = HttpServer(application, host=host, port=port, stop_s=stop_s, tls=tls)
    else:
        fronts.judge_by(services.entrance)
        server = FrontedServer(application, build(services), fronts, host=host, port=port, stop_s=stop_s, tls=tls)
    try:
        await server.start()
    except OSError as error:
        await server.stop()
        place, name = f"{config.bind_host}:{config.bind_port}", "ENGRAM_BIND_ADDR"
        if server.is_listening:
            place, name = str(config.tls_bind), "ENGRAM_TLS_ADDR"
        raise AddressError(f"cannot listen on {place}: {error.strerror}; set {name} to a free address") from error
    if server.tls_url is not None:
        _log.info("serving over TLS, too", extra={"address": server.tls_url})
    return server


def expiring(foundation: NodeStorage, clock: Clock, *, session_days: int) -> Iterator[Coroutine[Any, Any, None]]:
    """Yield the tasks that delete expired documents and idle sessions until cancelled. If `session_days` is 0, no session expires."""
    store, recorder, cluster = foundation.store, foundation.recorder, foundation.cluster
    yield ExpiredRecords(store, recorder, clock).run()
    if session_days:
        yield UnusedSessions(
            store,
            recorder,
            clock,
            days=session_days,
            may_record=lambda: cluster is None or not cluster.below_level(RECORDS_LEVEL),
        ).run()


STOP_S = 3.0
"""Timeout for requests in flight when the node stops: supervisors kill it after 5 s, and the long-term store's last call and the
files need a second each."""

DRAIN_S = 0.2
"""How long a stopping node of a cluster still answers after the new leader is known: requests are redirected there, and the
connections close."""

SWITCH_INTERVAL_S = 0.0001
"""How long a computing thread may hold the GIL while a thread that returns from the disk waits for it. Python's default, 5 ms, is as
long as ten flushes: with 0.5 ms, 8 to 64 clients wrote a third more messages a second. A request takes the GIL about ten times: while
another tenant has long texts processed all the time, it waits less with 0.1 ms."""


async def serve(config: Config, on_ready: Callable[[str], None]) -> None:
    """Serve until SIGTERM or SIGINT; `on_ready` gets the address once the node answers.

    Raises:
        FatalError: The node could not start, or had to stop.
    """
    stopping = asyncio.Event()
    loop = asyncio.get_running_loop()
    loop.set_exception_handler(event_loop.log_loop_error)
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, stopping.set)
    try:
        await run_node(config, stopping, on_ready)
    except ExceptionGroup as errors:
        raise _first_fatal(errors) from errors


async def run_node(config: Config, stopping: asyncio.Event, on_ready: Callable[[str], None]) -> None:
    """Run a node until `stopping` is set."""
    bound_memory()
    sys.setswitchinterval(SWITCH_INTERVAL_S)
    hang_ups = SighupHandler(stopping.set)
    clock = SystemClock()
    metrics = Metrics(version=__version__)
    for warning in config.warnings:
        _log.warning("%s", warning)
    is_new = not await asyncio.to_thread(config.log_path.exists)
    async with open_node_storage(config, clock=clock, metrics=metrics) as foundation:
        _log.info(
            "a new data folder: no memory yet" if is_new else "data folder", extra={"path": config.data_dir.absolute()}
        )
        settings = await asyncio.to_thread(space_of_settings, config)
        note = await asyncio.to_thread(
            read_note, config.data_dir, settings, await asyncio.to_thread(aliases_of, config)
        )
        source = EmbedderSource(config.data_dir, server_of(config), settings, note, clock, pretrained_of(config))
        models, admission, certificates = await asyncio.gather(
            load_models(config, foundation.store, source, note),
            asyncio.to_thread(AuthSetup, config, foundation, clock),
            asyncio.to_thread(Certificates, config, foundation.tls, foundation.cluster, clock),
        )
        hang_ups.renew = certificates.look_now
        node = _Node(config, foundation, source, models, admission, certificates, metrics, clock)
        await node.run(stopping, on_ready)
    _log.info("stopped")


class _Node:
    """The parts that use the node's storage."""

    def __init__(
        self,
        config: Config,
        foundation: NodeStorage,
        source: EmbedderSource,
        models: Models,
        admission: AuthSetup,
        certificates: Certificates,
        metrics: Metrics,
        clock: Clock,
    ) -> None:
        self._config, self._certificates, self._admission = config, certificates, admission
        embedder, tokens, reranker = models
        self._foundation, self._source = foundation, source
        self._metrics, self._clock = metrics, clock
        self._floor_index = foundation.replica.commit_index
        store, log_store = foundation.store, foundation.log.state.store_id
        self._feed = Feeds(
            FeedsPlan(str(store.path), config.lance_uri, str(config.data_dir), log_store, space_of(embedder)), store,
            foundation.replica.read, lambda: foundation.replica.status().last_index,
            observer=metrics, clock=clock, rng=random.SystemRandom(),
        )  # fmt: skip
        self._searcher = Searcher(
            store, embedder, self._feed, cache_bytes_max=config.recall_cache_bytes_max, metrics=metrics, clock=clock
        )
        self._searcher.reranker = reranker
        self._eraser = Eraser(foundation.replica, store, self._feed, foundation.room.make_for_erasing)
        self._redis = foundation.make_redis(config, clock=clock, observer=metrics)
        self._upkeep = MaintenanceRunner(
            foundation.replica.read,
            store,
            config.projections_path.parent,
            verify=self._feed.verify, replacing=self._feed.replacing, feed=self._feed, redis=self._redis, log_store=log_store,
            rewriting=self._eraser.rewriting, on_replaced=self._searcher.drop, clock=clock,
        )  # fmt: skip
        self._aside = long_text_process.aside(clock)
        ingest = Ingest(embedder=None, tokens=tokens, clock=clock, metrics=metrics, aside=self._aside)
        is_current = foundation.cluster is None and store.applied_index >= self._floor_index
        self._use = EmbeddingUse(embedder, self._searcher, self._feed, ingest, is_settled=is_current)
        self._embedders = Embedders(
            store, foundation.recorder, source, self._use, embedder,
            leads=self._leads, metrics=metrics, clock=clock, rng=random.SystemRandom(),
        )  # fmt: skip
        self._consolidation = foundation.make_consolidation(
            config, count_tokens=ingest.count_tokens, clock=clock, metrics=metrics
        )
        self._fronts: FrontendPool | None = None
        self._services = self._make_services(tokens, ingest)
        self._use.tell(self._services.intake, self._services.lookback)
        self._searcher.indexes.let_pass(lambda: self._services.turns.begun)

    def _make_services(self, tokens: TokenCounter, ingest: Ingest) -> Services:
        config, foundation, metrics, embedder = self._config, self._foundation, self._metrics, self._embedders.target
        store = foundation.store
        short_term = store if self._redis is None else self._redis.memory
        return Services(
            recorder=foundation.recorder,
            log=foundation.replica,
            reads=store,
            applied=foundation.projector,
            core=short_term,
            erased=self._eraser if self._redis is None else RedisErasureWaiter(self._eraser, self._redis.feed),
            searches=self._searcher,
            recalls=Recalls(config.recalls_max, store),
            finds_knowledge=config.finds_knowledge,
            lookback=AsOfReader(
                store,
                foundation.replica,
                self._searcher,
                tokens,
                model=embedder.model,
                short_term_count=config.short_term_count,
                clock=self._clock,
            ),
            contexts=ContextReader(short_term, self._searcher, tokens, short_term_count=config.short_term_count),
            ingest=ingest,
            intake=OnlineImporter(foundation.recorder, store, ingest, self._clock, metrics, space_of(embedder)),
            clock=self._clock,
            metrics=metrics,
            new_id=Ids(self._clock).new,
            readiness=self._readiness,
            version=__version__,
            cluster=foundation.cluster,
            copier=LogDumper(foundation.replica, store, self._eraser, lambda: foundation.head_of_copy(self._clock)),
            upkeep=self._upkeep,
            digests=lambda: self._feed.digests,
            consolidates=self._consolidation,
            reembeds=ReembedRequests(self._embedders, self._source, server_of(config), MODEL_DIMENSIONS),
            floor_index=self._floor_index,
            guard=self._admission.guard,
            audit=self._admission.audit,
            entrance=self._admission.entrance,
        )

    async def run(self, stopping: asyncio.Event, on_ready: Callable[[str], None]) -> None:
        """Serve until `stopping` is set."""
        self._metrics.watch(self._state)
        self._fronts = make_fronts(self._config, self._foundation, self._services, self._use, self._eraser, self._feed)
        server = await listening(self._config, self._services, self._fronts, self._certificates.http, STOP_S)
        if self._foundation.cluster is not None:
            self._foundation.cluster.tell_folded(lambda: cluster.folded(self._feed.digests))
            self._foundation.cluster.take_requests(self._admission.listening(LocalHttp(server.url)))
        spare_collections()
        with published(self._config.data_dir, server.url):
            async with asyncio.TaskGroup() as group:
                tasks = [group.create_task(background) for background in (server.run(), *self._background())]
                _log.info("serving", extra={"address": server.url})
                on_ready(server.url)
                await stopping.wait()
                _log.info("stopping")
                if self._foundation.cluster is not None:
                    await self._foundation.cluster.hand_over()
                    await server.drain(DRAIN_S)
                await server.stop()
                for task in tasks:
                    task.cancel()
        self._searcher.close()
        for embedder in (self._embedders.target, *self._embedders.others):
            await self._source.close(embedder)

    def _background(self) -> list[Coroutine[Any, Any, None]]:
        foundation, store, clock = self._foundation, self._foundation.store, self._clock
        cluster = foundation.cluster
        work: list[Coroutine[Any, Any, None]] = [
            self._source.prepare(self._embedders.target),
            self._embedders.run(),
            self._aside.run(),
            self._searcher.queries.watch(),
            self._eraser.run(),
            foundation.room.begin(self._feed.run),
            run_upkeep(self._upkeep, store.path, clock, self._metrics, self._config.verify_hour),
            self._admission.run(),
            foundation.room.run(None if cluster is None else cluster.hand_over),
            IndexPersister(store, self._searcher.indexes, clock).run(),
            watch_loop_lag(self._metrics, clock),
            *self._certificates.work(),
        ]
        if self._config.history_days is not None:
            work.append(self._retention(self._config.history_days).run())
        if self._config.record_history_days:
            work.append(self._retention(self._config.record_history_days, only_records=True).run())
        if self._redis is not None:
            work.append(self._redis.feed.run())
        if cluster is not None:
            work.append(cluster.run())
        lost = (abandon_proposals(foundation), lost_log.forget_old_store(store, foundation.projector))
        return [*work, self._work_while_leading(), *lost]

    def _retention(self, history_days: int, *, only_records: bool = False) -> Retention:
        return Retention(
            self._foundation.replica, self._foundation.store, self._clock,
            history_days=history_days, rewriting=self._eraser.rewriting, metrics=self._metrics, only_records=only_records,
        )  # fmt: skip

    async def _embed_waiting(self, embedder: RemoteEmbedder) -> None:
        """Embed the messages that wait for vectors, until cancelled."""
        worker = EmbeddingWorker(
            self._foundation.store,
            self._foundation.recorder,
            embedder,
            self._clock,
            random.SystemRandom(),
            max_concurrency=self._config.embedding_max_concurrency,
            claim_max=self._config.embedding_claim_max,
            metrics=self._metrics,
            idle_s=EMBED_IDLE_S if is_remote(self._embedders.target) else EMBED_LOCAL_IDLE_S,
        )
        await worker.run()

    async def _work_while_leading(self) -> None:
        while True:
            await self._foundation.replica.wait_leading(leading=True)
            async with asyncio.TaskGroup() as group:
                task = group.create_task(self._lead())
                await self._foundation.replica.wait_leading(leading=False)
                task.cancel()
            self._use.settle(is_settled=False)

    async def _lead(self) -> None:
        """Do the leader's work, once all entries of earlier leaders are applied."""
        last_index = self._foundation.replica.status().last_index
        while self._foundation.store.applied_index < last_index:
            with suppress(NotReadyError):
                await self._foundation.projector.wait_applied(last_index, timeout_s=1.0)
        async with asyncio.TaskGroup() as group:
            group.create_task(self._embed())
            group.create_task(self._admission.removal.run())
            for work in expiring(self._foundation, self._clock, session_days=self._config.session_days):
                group.create_task(work)
            if self._consolidation is not None:
                group.create_task(self._consolidation.run())

    async def _embed(self) -> None:
        """Embed the messages that wait, once it is known which embedder is in use."""
        if self._foundation.cluster is None and not await is_of_settings(self._config, self._foundation.store):
            await check_embedding_space(self._foundation.store, self._embedders.target)
        # A leader without the embedder in use must not embed: it would change the model for all nodes.
        if await self._embedders.adopt():
            self._use.settle(is_settled=True)
            await self._embedders.work(self._embed_waiting)

    def _leads(self) -> bool:
        return self._foundation.cluster is None or (self._foundation.replica.is_leader and self._use.is_settled)

    async def _state(self) -> NodeState:
        status, applied_index = self._foundation.replica.status(), self._foundation.store.applied_index
        counts = await self._foundation.store.counts()
        digests = self._feed.digests or NOT_YET
        move = self._embedders.status()
        return NodeState(
            term=status.term,
            commit_index=status.commit_index,
            applied_index=applied_index,
            base_index=status.base_index,
            is_leader=self._foundation.replica.is_leader,
            members_away=0 if self._foundation.cluster is None else self._foundation.cluster.members_away,
            embedding_queue_size=counts.pending_embeddings,
            embedding_failures={str(kind): count for kind, count in self._source.failures.items()},
            summaries=counts.summaries,
            consolidation_queue_size=0 if self._consolidation is None else self._consolidation.waiting,
            reembedding_remaining=move.total - move.done,
            projection_lag_entries={
                "primary": max(0, status.commit_index - applied_index),
                "lancedb": self._feed.status().lag_rows,
                **({} if self._redis is None else {"redis": self._redis.lag_entries()}),
            },
            digest_index=digests.log_index,
            digests=digests.low_bits(),
            disk_free_bytes=self._foundation.room.free_bytes,
            certificates_left_s=self._certificates.left_s(),
            fronts=0 if self._fronts is None else await self._fronts.count(),
            tenants=self._admission.entrance.sizes(),
        )

    async def _readiness(self) -> Sequence[Dependency]:
        status, cluster = self._foundation.replica.status(), self._foundation.cluster
        return [
            Dependency("log", ready=True, detail=f"entry {status.last_index}, base {status.base_index}"),
            readiness.disk_room(self._foundation.room),
            readiness.leader(self._foundation.replica, "" if cluster is None else cluster.status().trouble),
            readiness.projections(self._foundation.store.applied_index, status.commit_index, self._floor_index),
            readiness.embeddings(self._embedders.target, self._searcher.queries.outage()),
            readiness.summaries(self._consolidation),
            readiness.wall_clock(self._foundation.recorder.ahead_ms()),
            readiness.long_term(self._feed.status()),
            readiness.short_term(self._redis),
            *self._certificates.dependencies(),
            *self._admission.dependencies(),
        ]


def _first_fatal(errors: BaseExceptionGroup[BaseException]) -> FatalError:
    """Return the first FatalError in `errors`, however deeply nested; without one, log the bug that stopped the node and wrap it."""
    fatal, others = errors.split(FatalError)
    error = first_of(fatal or others or errors)
    if isinstance(error, FatalError):
        return error
    _log.critical("an unforeseen error stops the node", exc_info=error)
    return FatalError(f"an unforeseen error, {type(error).__name__}: the log has its traceback")
