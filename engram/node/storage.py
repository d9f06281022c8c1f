"""The opened data folder, for a node or a command: the log, its projections, the recorder, the embedder.

A standalone node is a cluster of one that no other node can join. With NODE_ID set it also has a transport to other nodes, and
waits until it belongs to a cluster.
"""

import asyncio
import logging
import random
import uuid
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from engram import __version__
from engram.api.auth.hosts import own_names, split_authority
from engram.api.auth.origin_guard import HERE, OriginGuard, server_of_url
from engram.disk.folders import check_lance
from engram.disk.folders import prepare as prepare_folders
from engram.disk.free_space import FreeSpaceGuard, make_room
from engram.errors import ConfigError, NotReadyError
from engram.events import LEVEL
from engram.import_export.backup_format import Head
from engram.inference import factory
from engram.inference.embedder import LocalEmbedder, RemoteEmbedder
from engram.inference.factory import AnyEmbedder, EmbedderSpec, InferenceServer
from engram.inference.remote.prefixes import Prefixed
from engram.inference.remote.summarizer import OpenAISummarizer
from engram.inference.summarizer import MockSummarizer, Summarizer
from engram.log.cluster import Cluster
from engram.log.consensus.types import ConfState
from engram.log.disk.sqlite import SqliteLog
from engram.log.options import Options
from engram.log.replica import Replica
from engram.log.transport_adapter import TransportAdapter
from engram.node.address_file import withdraw
from engram.node.certificates import tls_of
from engram.node.lost_log import open_store
from engram.observability.metrics import Metrics
from engram.projections.maintenance.scratch_folders import sweep
from engram.projections.primary.quotas import TenantQuotas
from engram.projections.primary.rows import Space
from engram.projections.primary.store import PrimaryStore
from engram.projections.projector import Projector
from engram.projections.redis.client import RedisStore
from engram.projections.redis.projection import RedisProjection, open_redis
from engram.recall.context.reader import LOOK_BACK_MESSAGES
from engram.recall.ranking.query_vectors import Embedder
from engram.recorder import Recorder
from engram.settings.cluster import LOOPBACK_HOSTS
from engram.settings.config import PRETRAINED, Config
from engram.tls.nodes import NodeTls
from engram.util.clock import Clock
from engram.workers.consolidation import ConsolidationWorker, Limits
from engram.workers.embedding.factory import Note
from engram.workers.extractive_summarizer import extractive

if TYPE_CHECKING:  # most commands need no metrics, and their library takes long to load
    from engram.observability.metrics import Metrics

STANDALONE_ID = 1
"""Node id of a standalone node: its log is a cluster of one."""

TICKS_A_HEARTBEAT = 2
"""Finer than the heartbeat, so that election timeouts spread and few votes are split."""

HUNG_S_MIN = 1.0
"""A disk counts as hung after this at the earliest, whatever the election timeout: busy machines stall for half a second."""

_log = logging.getLogger(__name__)


@dataclass(frozen=True, kw_only=True, slots=True)
class NodeStorage:
    """The log, the read models, and the way to write."""

    log: SqliteLog
    replica: Replica
    store: PrimaryStore
    projector: Projector
    recorder: Recorder
    cluster: Cluster | None
    """None: standalone."""
    room: FreeSpaceGuard
    tls: NodeTls | None
    """The certificate for connections between nodes; None: they use no TLS."""

    def make_redis(self, config: Config, *, clock: Clock, observer: Metrics) -> RedisProjection | None:
        """Return the Redis projection; None where the settings name no server.

        Raises:
            ConfigError: The server's address has an option that the driver does not know.
        """
        redis = open_redis_of(config)
        if redis is None:
            return None
        return RedisProjection(
            redis,
            self.store,
            log_store=self.log.state.store_id,
            clock=clock,
            observer=observer,
            new_id=lambda: str(uuid.uuid4()),
        )

    def make_consolidation(
        self,
        config: Config,
        *,
        count_tokens: Callable[[str], Awaitable[int]],
        clock: Clock,
        metrics: "Metrics",
    ) -> ConsolidationWorker | None:
        """Return the worker that summarizes; None where summaries are off."""
        if (summarizer := make_summarizer(config, clock)) is None:
            return None
        return ConsolidationWorker(
            self.store,
            self.recorder,
            summarizer,
            Limits(
                threshold=config.summaries.threshold,
                window=config.summaries.window,
                concurrency_max=config.summaries.concurrency_max,
                claim_max=config.summaries.claim_max,
            ),
            count_tokens=count_tokens,
            new_id=lambda: str(uuid.uuid4()),
            clock=clock,
            rng=random.SystemRandom(),
            metrics=metrics,
        )

    def head_of_copy(self, clock: Clock) -> Head:
        """Return the header of a backup or an export: version, time, and ids of the log."""
        state = self.log.state
        return Head(
            engram=__version__,
            created_at_ms=clock.now_ms(),
            store_id=state.store_id,
            cluster_id=state.cluster_id,
            node_id=state.node_id,
        )

    async def wait_caught_up(self) -> None:
        """Return when the projections have applied the log up to the current commit index."""
        while (lag := self.replica.commit_index - self.store.applied_index) > 0:
            try:
                await self.projector.wait_applied(self.replica.commit_index, timeout_s=1.0)
            except NotReadyError:
                _log.info("folding the log", extra={"lag_entries": lag})


@asynccontextmanager
async def open_node_storage(config: Config, *, clock: Clock, metrics: "Metrics") -> AsyncIterator[NodeStorage]:
    """Open the data folder; a standalone node becomes leader. On exit everything is written and closed.

    The projections may still be behind the log on entry: see `NodeStorage.wait_caught_up`.

    Raises:
        ConfigError, CorruptionError, StorageError: In an exception group, when a part fails while it runs.
    """
    folders = {"log": config.log_path.parent, "projections": config.projections_path.parent}
    await asyncio.to_thread(prepare_folders, [config.data_dir, *folders.values()], config.umask)
    await asyncio.to_thread(check_lance, config.lance_uri)
    await asyncio.to_thread(sweep, folders["projections"])  # copies of texts that killed commands left
    room = await FreeSpaceGuard.of(folders, config.disk_reserve_bytes, Path(config.lance_uri))
    async with AsyncExitStack() as opened:
        log = await open_log(config)
        opened.push_async_callback(log.close)
        await asyncio.to_thread(withdraw, config.data_dir)
        await room.look()
        log.outlive_full_disk(room)
        store = await open_store(log, config.projections_path, is_member=config.node_id is not None, room=room)
        opened.push_async_callback(store.close)
        replica = Replica(log, clock=clock, rng=random.SystemRandom(), metrics=metrics, options=_options(config))
        tls = await asyncio.to_thread(tls_of, config)
        exchange = None if config.node_id is None else _exchange(config, log, replica, store, clock, tls)
        projector = Projector(replica, store, may_rest=lambda: not replica.is_leader)
        async with asyncio.TaskGroup() as running:
            if exchange is not None:
                running.create_task(exchange.transport.run(), name="transport")
                await exchange.wait_ready()
            running.create_task(replica.run(), name="replica")
            if exchange is None:
                await replica.wait_ready()
            running.create_task(projector.run(), name="projector")
            yield NodeStorage(
                log=log,
                replica=replica,
                store=store,
                projector=projector,
                recorder=_recorder(config, replica, projector, store, room, clock),
                cluster=None if exchange is None else _cluster(config, log, replica, exchange, clock),
                room=room,
                tls=tls,
            )
            room.is_ending = True
            await replica.stop()  # the projector gets the rest of the log and ends by itself
            if exchange is not None:
                await exchange.transport.stop()


def open_redis_of(config: Config) -> RedisStore | None:
    """Return the Redis store that the settings name; None where they name no server. It does not connect yet.

    Raises:
        ConfigError: The server's address has an option that the driver does not know.
    """
    if config.redis_url is None:
        return None
    return open_redis(config.redis_url, node_id=config.node_id, window=config.short_term_count + LOOK_BACK_MESSAGES)


async def open_log(config: Config, *, read_only: bool = False) -> SqliteLog:
    """Open the log of the node that the settings describe; make it if it is not there.

    Raises:
        ConfigError: The log belongs to another node.
        CorruptionError: The log is damaged; never raised when `read_only`.
        StorageError: Another process has it open, or the disk failed.
    """
    if not read_only:
        await asyncio.to_thread(make_room, config.log_path.parent, Path(config.lance_uri))
    is_standalone = config.node_id is None
    log = await SqliteLog.open(
        config.log_path,
        node_id=config.node_id or STANDALONE_ID,
        store_id=str(uuid.uuid4()),
        members=None if is_standalone else ConfState(),
        read_only=read_only,
    )
    if is_standalone and log.state.cluster_id and not read_only:
        await log.close()
        raise ConfigError(
            f"the log at {config.log_path} belongs to node {log.state.node_id} of cluster {log.state.cluster_id}: "
            "set NODE_ID and RAFT_ADDR. To run it alone, make a backup with them, and restore that without them, to another folder"
        )
    return log


def _recorder(
    config: Config, replica: Replica, projector: Projector, store: PrimaryStore, room: FreeSpaceGuard, clock: Clock
) -> Recorder:
    return Recorder(
        replica,
        projector,
        clock,
        last_at_ms=lambda: store.last_at_ms,
        timeout_s=config.write_timeout_s,
        check_room=lambda size: room.check(size) if replica.is_leader else None,  # another node may have room
        may_have_older=lambda: replica.may_have_older,
        quotas=TenantQuotas(store, lambda: replica.is_leader),
    )


def _options(config: Config) -> Options:
    tick_s, election_s = config.heartbeat_ms / 1000 / TICKS_A_HEARTBEAT, config.election_ms / 1000
    return Options(
        tick_s=tick_s,
        heartbeat_ticks=TICKS_A_HEARTBEAT,
        election_ticks=max(2 * TICKS_A_HEARTBEAT, round(election_s / tick_s)),
        snapshot_threshold=config.snapshot_log_threshold,
        hung_s=max(HUNG_S_MIN, election_s),
    )


def _exchange(
    config: Config, log: SqliteLog, replica: Replica, store: PrimaryStore, clock: Clock, tls: NodeTls | None
) -> TransportAdapter:
    return TransportAdapter(
        replica, log, address=config.raft_address, http_address=config.http_address, listen=str(config.raft_bind),
        peers=config.peers, clock=clock, rng=random.SystemRandom(), tls=tls,
        level=LEVEL, read_index=lambda: store.applied_index,
    )  # fmt: skip


def _cluster(config: Config, log: SqliteLog, replica: Replica, exchange: TransportAdapter, clock: Clock) -> Cluster:
    return Cluster(
        replica, log, exchange, peers=config.peers, http_peers=config.http_peers, clock=clock,
        replaces_lost_disks=config.replaces_lost_disks,
    )  # fmt: skip


def make_embedder(config: Config, clock: Clock, stored: Space | None = None) -> AnyEmbedder:
    """Return the embedder that the settings name; with the prefixes of the `stored` vectors, if only those differ.

    Raises:
        ConfigError: Its model cannot be loaded.
    """
    spec = factory.stored(*stored) if stored is not None and stored in aliases_of(config) else _choice_of(config)
    return factory.make(spec, server_of(config), clock, pretrained=pretrained_of(config))


def make_summarizer(config: Config, clock: Clock) -> Summarizer | None:
    """Return the summarizer that the settings name; None: `off`."""
    match config.summaries.summarizer:
        case "extractive":
            return extractive()
        case "mock":
            return MockSummarizer()
        case "openai":
            return OpenAISummarizer(
                model=config.summaries.model,
                base_url=config.summaries.base_url,
                api_key=config.summaries.api_key,
                is_foreign=config.summaries.base_url != config.openai_base_url,
                clock=clock,
            )
        case "off":
            return None


def server_of(config: Config) -> InferenceServer:
    """Return the OpenAI-compatible server that the settings name."""
    return InferenceServer(config.openai_base_url, config.openai_api_key, config.embedding_chunk_bytes)


def pretrained_of(config: Config) -> Prefixed | None:
    """Return the pretrained model that the settings name. Their prefixes are its own, unless a server's model is in use."""
    if config.embedder_model is None:
        return None
    if config.embedder == "openai":
        return Prefixed(config.embedder_model)
    return Prefixed(config.embedder_model, config.embedding_query_prefix or "", config.embedding_text_prefix or "")


def aliases_of(config: Config) -> set[Space]:
    """Return the spaces of the pretrained model of the settings: earlier versions chose other prefixes, and their vectors stay in use.

    Raises:
        ConfigError: The model cannot be loaded.
    """
    pretrained = pretrained_of(config)
    if pretrained is None or config.embedder not in PRETRAINED:
        return set()
    dimension = space_of_settings(config).dimension
    return {Space(name, dimension) for name in factory.names_of(pretrained)}


def guard_of(config: Config, cluster: Cluster | None = None) -> OriginGuard:
    """Return the guard that checks requests, made from the settings and the members of the cluster."""
    addresses = [config.http_address, config.raft_address, *config.http_peers.values(), *config.peers.values()]
    server = None if config.openai_base_url is None else server_of_url(config.openai_base_url)
    return OriginGuard(
        {config.bind_host.lower(), *config.hosts, *(split_authority(each)[0] for each in addresses), *own_names()},
        config.cors_origins,
        lambda: () if cluster is None else [member.http_address for member in cluster.status().members],
        [*HERE, *config.embedder_hosts, *([] if server is None else ["{}:{}".format(*server)])],
        is_tls_only=config.bind_host in LOOPBACK_HOSTS,
    )


def space_of_settings(config: Config) -> Space:
    """Return the vector space of the embedder in the settings. A pretrained model is loaded for that.

    Raises:
        ConfigError: The model cannot be loaded.
    """
    wanted = _choice_of(config)
    return Space(wanted.model, wanted.dimension)


def _choice_of(config: Config) -> EmbedderSpec:
    asked = Prefixed(config.embedding_model, config.embedding_query_prefix or "", config.embedding_text_prefix or "")
    return factory.named(config.embedder, asked.name, config.embedding_dimension, pretrained_of(config))


async def stored_space(config: Config, store: PrimaryStore) -> Space:
    """Return the space of the newest vectors; without any, that of the settings."""
    newest = await store.embedding_space()
    return await asyncio.to_thread(space_of_settings, config) if newest is None else newest


async def is_of_settings(config: Config, store: PrimaryStore) -> bool:
    """Return whether the newest vectors, if any, are in the configured vector space."""
    settings = await asyncio.to_thread(space_of_settings, config)
    return await stored_space(config, store) in {settings, *await asyncio.to_thread(aliases_of, config)}


async def first_embedder(
    config: Config, store: PrimaryStore, make: Callable[[Space], Awaitable[Embedder]], note: Note | None
) -> Embedder:
    """Return the embedder to start with: that of the newest vectors, if `engram reembed` switched the running node to it.

    `override` names the embedder that this node was switched to. In a cluster the log is enough: another node may have recorded the switch.

    Raises:
        ConfigError: The stored vectors are not from the configured embedder, and there was no such switch; or the settings lack what
            that embedder needs.
    """
    settings = await asyncio.to_thread(space_of_settings, config)
    newest = await store.embedding_space()
    noted = None if note is None else Space(note.model, note.dimension)
    space = newest or noted or settings
    if space != settings and space in await asyncio.to_thread(aliases_of, config):
        _log.warning(
            "the stored vectors were made with other prefixes than the model has now, and keep them until `engram reembed`",
            extra={"model": space.model, "settings": settings.model},
        )
        return await make(space)
    if newest is not None and noted != space and config.node_id is None:
        _check(newest, settings)
    if space != settings:
        _log.warning(
            "memory was moved to another embedder than the settings name, and stays with it",
            extra={"model": space.model, "dimension": space.dimension, "settings": settings.model},
        )
    return await make(space)


async def check_embedding_space(store: PrimaryStore, embedder: LocalEmbedder | RemoteEmbedder) -> None:
    """Refuse vectors that cannot be compared with the ones that are stored.

    Raises:
        ConfigError: The store holds vectors of another model or dimension.
    """
    space = await store.embedding_space()
    if space is not None:
        _check(space, Space(embedder.model, embedder.dimension))


def _check(stored: Space, wanted: Space) -> None:
    if stored != wanted:
        raise ConfigError(
            f"the stored vectors are of model {stored.model} with {stored.dimension} dimensions, but the settings name "
            f"{wanted.model} with {wanted.dimension}: run `engram reembed` with these settings, or set the old ones "
            "and move the running node by `engram reembed --url`"
        )
