"""Creates the frontends of a node, and connects them to the parts whose changes they need."""

from msgspec.structs import replace

from engram import __version__
from engram.api.auth.origin_guard import OriginGuard
from engram.api.services import Services
from engram.node.auth_setup import audit_folder
from engram.node.frontends.autoscale import room_for_fronts
from engram.node.frontends.main_handlers import MainHandlers
from engram.node.frontends.metrics_aggregation import AggregatedMetrics
from engram.node.frontends.pool import FrontendPool
from engram.node.frontends.rpc_methods import Embedding, FrontPlan
from engram.node.storage import NodeStorage
from engram.node.tracing import collector
from engram.projections.eraser import Eraser
from engram.projections.feeds.client import Feeds
from engram.recall.ranking.query_vectors import is_local, is_remote
from engram.settings.config import Config
from engram.util.clock import SystemClock
from engram.workers.embedding.active_embedders import EmbeddingUse


def make_fronts(
    config: Config,
    foundation: NodeStorage,
    services: Services,
    use: EmbeddingUse,
    eraser: Eraser,
    feeds: Feeds,
) -> FrontendPool | None:
    """Return the frontends that the settings want; None: the node's main process does everything."""
    count = room_for_fronts() if config.fronts is None else config.fronts
    if not count:
        return None
    cache_bytes_max = share(config.recall_cache_bytes_max, count)
    store, metrics = foundation.store, services.metrics

    def embedding() -> Embedding:
        return Embedding(
            is_inline=use.is_inline,
            has_builtin=any(map(is_local, use.embedders)),
            has_others=any(map(is_remote, use.embedders)),
            lacks=use.lacks,
            nearest=feeds.space,
        )

    plan = _plan(config, foundation, services.guard, cache_bytes_max)
    together = AggregatedMetrics(metrics.registry)
    answering = MainHandlers(services, foundation.recorder, feeds)
    fronts = FrontendPool(
        count, lambda number: replace(plan, number=number), embedding, answering, together, foundation.replica, SystemClock(),
        only_needed=config.fronts is None, on_begin=lambda: services.searches.indexes.limit(cache_bytes_max),
    )  # fmt: skip
    store.let_follow(fronts.applied)
    store.exchanging = fronts.exchanging
    eraser.let_go = fronts.wait_forgotten
    use.on_changed = feeds.on_moved = fronts.tell_use
    metrics.exposed = together
    return fronts


def _plan(config: Config, foundation: NodeStorage, guard: OriginGuard, cache_bytes_max: int) -> FrontPlan:
    return FrontPlan(
        number=0,
        version=__version__,
        path=str(foundation.store.path.absolute()),
        recall_cache_bytes_max=cache_bytes_max,
        short_term_count=config.short_term_count,
        floor_index=foundation.replica.commit_index,
        hosts=sorted(guard.hosts),
        certificate=None if config.tls_bind is None else (str(config.tls_cert), str(config.tls_key)),
        is_tls_only=guard.is_tls_only,
        audit=audit_folder(config),
        reads_again=config.reranker is not None,
        finds_knowledge=config.finds_knowledge,
        collector=collector(config),
    )


def share(cache_bytes_max: int, fronts: int) -> int:
    """Return the size of the recall cache in each process, in bytes. The main process has one, too, for the indexes that it seals."""
    return cache_bytes_max // (fronts + 1)
