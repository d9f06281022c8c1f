"""The process of a frontend: its parts, and its handlers for messages from the main process."""

import asyncio
import logging
import socket
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple, Never, Self

from engram.api.audit import Audit
from engram.api.auth.origin_guard import OriginGuard
from engram.api.server import HttpConnections
from engram.api.services import Services
from engram.errors import ConfigError
from engram.ids import Ids
from engram.inference.builtin import BuiltinEmbedder, Weights
from engram.inference.tokens import TokenCounter
from engram.ingest import Ingest
from engram.node import long_text_process
from engram.node.event_loop import watch_loop_lag
from engram.node.frontends import rpc_methods
from engram.node.frontends.application import FrontApplication
from engram.node.frontends.authentication import FrontEntrance
from engram.node.frontends.fd_passing import handed_over, receive
from engram.node.frontends.main_client import (
    AppliedIndexStub,
    NeighboursStub,
    OnlyInCore,
    RecorderStub,
    SharedReads,
    asking_models,
)
from engram.node.frontends.metrics_aggregation import samples_of
from engram.node.frontends.proxy import ReverseProxy
from engram.node.frontends.rpc_methods import Embedding, FrontPlan
from engram.node.frontends.shared_state import SharedState
from engram.node.tracing import traced
from engram.observability.metrics import Metrics
from engram.processes.rpc import Channel, connected
from engram.processes.rpc_method import Answer
from engram.projections.primary.db_file import open_reader
from engram.recall.context.reader import ContextReader
from engram.recall.search import Searcher
from engram.tls.http import HttpTls
from engram.util.allocator import bound_memory, spare_collections
from engram.util.clock import SystemClock

TELL_S: Final = 10.0
"""How often a frontend reports used keys to the main process."""

STOP_S: Final = 2.5
"""Timeout for requests in flight when the node stops: less than the main process gives the frontend."""

_log = logging.getLogger(__name__)


async def serve(sockets: Sequence[socket.socket]) -> None:
    """Serve connections that arrive over the second socket, until the first one, which carries RPC with the main process, is closed."""
    bound_memory()
    talking, handing = sockets
    match receive(handing)[0] + receive(handing)[0]:
        case [of_board, of_weights]:
            board, weights = SharedState(of_board), Weights(of_weights)
        case _:  # the node stopped while this process started
            return
    handing.settimeout(0)

    async def begin(plan: FrontPlan) -> bool:
        loaded = await _Loaded.by(plan, weights)
        channel.learn([rpc_methods.OPEN.by(partial(_Front.open, loaded, channel, board, handing))])
        return loaded.tls is not None

    async with connected(talking, [rpc_methods.BEGIN.by(begin)]) as channel:
        await channel.ended.wait()


class _Loaded(NamedTuple):
    """The parts that take long to load."""

    plan: FrontPlan
    embedder: BuiltinEmbedder
    tokens: TokenCounter
    tls: HttpTls | None

    @classmethod
    async def by(cls, plan: FrontPlan, weights: Weights) -> Self:
        """Load the parts."""
        return cls(
            plan,
            await asyncio.to_thread(BuiltinEmbedder, weights),
            await asyncio.to_thread(TokenCounter),
            await asyncio.to_thread(_tls_of, plan),
        )


def _tls_of(plan: FrontPlan) -> HttpTls | None:
    """Return the certificate of the node; None: it has none, or its files are being changed."""
    if plan.certificate is None:
        return None
    certificate, key = map(Path, plan.certificate)
    try:
        return HttpTls(certificate, key)
    except ConfigError as error:
        _log.error("TLS clients are left to the main process: %s", error, extra={"front": plan.number})
        return None


class _Front:
    """The parts of a frontend."""

    def __init__(
        self, loaded: _Loaded, channel: Channel, board: SharedState, handing: socket.socket, reads: SharedReads
    ) -> None:
        plan, embedder, tokens, self._tls = loaded
        clock = SystemClock()
        self.metrics = Metrics(version=plan.version)
        self._plan, self._clock, self._tokens = plan, clock, tokens
        self._reads, self._embedder, self._handing = reads, embedder, handing
        self._neighbours = NeighboursStub(channel)
        self._searcher = Searcher(
            reads, None, self._neighbours,
            cache_bytes_max=plan.recall_cache_bytes_max, metrics=self.metrics, clock=clock,
        )  # fmt: skip
        self._searcher.queries, self._searcher.reranker = asking_models(channel, reads_again=plan.reads_again)
        self._searcher.indexes.keep = lambda key, blob: channel.ask(rpc_methods.BUILT, (key, blob))
        self._aside = long_text_process.aside(clock)
        self._ingest = Ingest(embedder=None, tokens=tokens, clock=clock, metrics=self.metrics, aside=self._aside)
        self._channel = channel
        self._entrance = FrontEntrance(reads, board, clock)
        absent = OnlyInCore()
        self._audit = None if plan.audit is None else Audit(Path(plan.audit), clock)
        services = Services(
            recorder=RecorderStub(channel, clock),
            log=absent,
            reads=reads,
            core=reads,
            applied=AppliedIndexStub(channel, board),
            erased=absent,
            searches=self._searcher,
            contexts=ContextReader(reads, self._searcher, tokens, short_term_count=plan.short_term_count),
            ingest=self._ingest,
            clock=clock,
            metrics=self.metrics,
            new_id=Ids(clock).new,
            readiness=absent.readiness,
            version=plan.version,
            finds_knowledge=plan.finds_knowledge,
            tell_recall=lambda recall: channel.tell(rpc_methods.RECALLED, recall),
            guard=OriginGuard(plan.hosts, is_tls_only=plan.is_tls_only),
            audit=self._audit,
            entrance=self._entrance,
            floor_index=plan.floor_index,
        )
        services = traced(services, plan.collector)
        self._searcher.indexes.let_pass(lambda: services.turns.begun)
        self._application = FrontApplication(services, ReverseProxy(handing), channel, board, self._entrance)
        self._http = HttpConnections(
            self._application, stop_s=STOP_S, on_closed=lambda: board.count_closed(plan.number)
        )

    @classmethod
    async def open(cls, loaded: _Loaded, channel: Channel, board: SharedState, handing: socket.socket) -> None:
        """Open the file of the read models, and begin to take connections."""
        front = cls(loaded, channel, board, handing, SharedReads(await open_reader(Path(loaded.plan.path)), board))
        await front._entrance.renew()
        _ = await front._http.open()
        spare_collections()
        channel.learn(front.answers())
        channel.meanwhile(front.run())

    async def run(self) -> None:
        """Take the connections that the main process hands over, until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(watch_loop_lag(self.metrics, self._clock))
            tasks.create_task(self._aside.run())
            if self._audit is not None:
                tasks.create_task(self._audit.run())
            tasks.create_task(self._tell_used())
            if self._tls is not None:
                tasks.create_task(self._tls.certificate.keep_new())
            async for connection, is_secure in handed_over(self._handing):
                if is_secure and self._tls is not None:
                    tasks.create_task(self._http.take(connection, self._tls.context))  # a TLS handshake may take long
                else:
                    await self._http.take(connection)

    def answers(self) -> Sequence[Answer]:
        """Return a handler for each RPC method that the main process may call."""
        return [
            rpc_methods.USE.by(self._use),
            rpc_methods.FORGET.by(self._forget),
            rpc_methods.OPEN.by(self._open_again),
            rpc_methods.COUNT.by(lambda: samples_of(self.metrics.registry)),
            rpc_methods.DRAIN.by(self._application.drain),
            rpc_methods.STOP.by(self._http.stop),
        ]

    async def _open_again(self) -> None:
        await self._reads.turn_to(await open_reader(Path(self._plan.path)))
        await self._entrance.renew()
        self._searcher.drop()

    async def _tell_used(self) -> Never:
        while True:
            await asyncio.sleep(TELL_S)
            used = [key.key_id for key in self._entrance.take_used()]
            if used:
                self._channel.tell(rpc_methods.USED, used)

    def _use(self, embedding: Embedding) -> None:
        self._ingest.use(self._embedder if embedding.is_inline else None)
        self._neighbours.space = embedding.nearest
        self._searcher.use([self._embedder] if embedding.has_builtin else [], lacks=embedding.lacks)
        self._searcher.queries.has_to_wait = embedding.has_others

    async def _forget(self, session_keys: Sequence[int]) -> None:
        """Return when neither the caches nor SQLite's page cache hold deleted data."""
        if session_keys:
            self._tokens.forget()
        await self._searcher.forget(session_keys)
        await self._reads.renew()
