"""The opened data folder, for a node or a command: the log, its projections, the recorder, the embedder.

A standalone node is a cluster of one that no other node can join. With NODE_ID set it also has a transport to other nodes, and
waits until it belongs to a cluster.
"""

import asyncio
import logging
import random
import uuid
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from engram import __version__
from engram.api.auth.hosts import local_host_names, split_authority
from engram.api.auth.origin_guard import LOOPBACK_HOSTS as LOOPBACK_HOST_NAMES
from engram.api.auth.origin_guard import OriginGuard, parse_host_and_port
from engram.disk.folders import check_lance_folder
from engram.disk.folders import create_data_folders as prepare_folders
from engram.disk.free_space import FreeSpaceGuard, free_disk_space
from engram.errors import ConfigError, NotReadyError
from engram.events import EVENT_LEVEL
from engram.ids import IdGenerator
from engram.import_export.backup_format import BackupHeader
from engram.inference import builtin_embedder, factory
from engram.inference.embedder import LocalEmbedder, RemoteEmbedder
from engram.inference.factory import AnyEmbedder, EmbedderSpec, InferenceServer
from engram.inference.remote.chat import RemoteChat
from engram.inference.remote.lazy_client import LazyOpenAIClient
from engram.inference.remote.prefixes import PrefixedModel
from engram.inference.remote.summarizer import OpenAISummarizer
from engram.inference.summarizer import MockSummarizer, Summarizer
from engram.learning.prompt import ANSWER_TOKENS_MAX
from engram.log.consensus.types import ConfState
from engram.log.disk.sqlite import SqliteLog
from engram.log.options import ReplicaOptions
from engram.log.replica import Replica
from engram.node.address_file import remove_stale_address
from engram.node.certificates import load_node_tls
from engram.node.lost_log_recovery import open_store
from engram.node.settings_file import remove_stale_settings
from engram.observability.metrics import Metrics
from engram.observability.usage import UsageHistory
from engram.projections.maintenance.scratch_folders import remove_abandoned_folders
from engram.projections.primary.quotas import TenantQuotas
from engram.projections.primary.rows import EmbeddingSpace
from engram.projections.primary.store import PrimaryStore
from engram.projections.projector import Projector
from engram.projections.redis.client import RedisStore
from engram.projections.redis.projection import RedisProjection, open_redis
from engram.recall.context.inputs import LOOK_BACK_MESSAGES
from engram.recall.ranking.query_vectors import Embedder
from engram.recorder import Recorder
from engram.settings.cluster import LOOPBACK_HOSTS
from engram.settings.config import PRETRAINED_EMBEDDERS, Config, LearningSettings
from engram.tls.nodes import NodeTls
from engram.util.clock import Clock
from engram.workers.consolidation import ConsolidationLimits, ConsolidationWorker
from engram.workers.embedding.factory import EmbedderOverride
from engram.workers.extractive_summarizer import create_extractive_summarizer
from engram.workers.learning.metered_model import MeteredModel
from engram.workers.learning.worker import LearningLimits, LearningWorker

if TYPE_CHECKING:  # a standalone node needs no gRPC, and most commands no metrics
    from engram.log.cluster import Cluster
    from engram.log.transport_adapter import TransportAdapter
    from engram.observability.metrics import Metrics

STANDALONE_ID = 1
"""Node id of a standalone node: its log is a cluster of one."""

TICKS_PER_HEARTBEAT = 2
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
    usage: UsageHistory
    cluster: "Cluster | None"
    """None: standalone."""
    space_guard: FreeSpaceGuard
    tls: NodeTls | None
    """The certificate for connections between nodes; None: they use no TLS."""
    stop_log: Callable[[], Awaitable[None]]
    """Returns when the log takes no more entries, and those that it has committed are applied. May be repeated."""

    def create_redis_projection(self, config: Config, *, clock: Clock, observer: Metrics) -> RedisProjection | None:
        """Return the Redis projection; None where the settings name no server.

        Raises:
            ConfigError: The server's address has an option that the driver does not know.
        """
        redis = open_configured_redis(config)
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

    def create_consolidation_worker(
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
            ConsolidationLimits(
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
            usage=self.usage,
        )

    def create_learning_worker(self, config: Config, *, clock: Clock, metrics: "Metrics") -> LearningWorker | None:
        """Return the worker that has a chat model write notes; None where there is no model."""
        settings, cluster = config.learning, self.cluster
        if settings is None:
            return None
        model = MeteredModel(
            make_learning_chat(config, settings, clock),
            self.store,
            self.recorder,
            tokens_per_day=settings.tokens_per_day,
            find_outdated_members=lambda level: () if cluster is None else cluster.find_members_below_level(level),
            clock=clock,
            metrics=metrics,
            usage=self.usage,
        )
        limits = LearningLimits(settings.delay_s, settings.concurrency_max, settings.checks_model)
        return LearningWorker(
            model, self.store, self.recorder, limits,
            new_id=IdGenerator(clock).generate, clock=clock, rng=random.SystemRandom(), metrics=metrics,
        )  # fmt: skip

    def build_backup_header(self, clock: Clock) -> BackupHeader:
        """Return the header of a backup or an export: version, time, and ids of the log."""
        state = self.log.state
        return BackupHeader(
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
    space_guard = await _prepare_data_folder(config)
    async with AsyncExitStack() as stack:
        log = await open_log(config)
        stack.push_async_callback(log.close)
        await asyncio.to_thread(remove_stale_address, config.data_dir)
        await asyncio.to_thread(remove_stale_settings, config.data_dir)
        await space_guard.refresh()
        log.retry_on_full_disk(space_guard)
        store = await open_store(
            log, config.projections_path, is_member=config.node_id is not None, space_guard=space_guard
        )
        stack.push_async_callback(store.close)
        replica = Replica(
            log, clock=clock, rng=random.SystemRandom(), metrics=metrics, options=_build_raft_options(config)
        )
        tls = await asyncio.to_thread(load_node_tls, config)
        adapter = None if config.node_id is None else _create_transport_adapter(config, log, replica, store, clock, tls)
        projector = Projector(replica, store, may_delay=lambda: not replica.is_leader)
        usage = UsageHistory(clock, lambda tenant: store.keyring.created_index(tenant))  # noqa: PLW0108 - the keyring is replaced
        async with asyncio.TaskGroup() as tasks:
            if adapter is not None:
                tasks.create_task(adapter.transport.run(), name="transport")
                await adapter.wait_ready()
            tasks.create_task(replica.run(), name="replica")
            if adapter is None:
                await replica.wait_ready()
            stop_log = partial(
                _stop_log, space_guard, replica, adapter, tasks.create_task(projector.run(), name="projector")
            )
            yield NodeStorage(
                log=log,
                replica=replica,
                store=store,
                projector=projector,
                recorder=_create_recorder(config, replica, projector, store, space_guard, clock, usage),
                usage=usage,
                cluster=None if adapter is None else _create_cluster(config, log, replica, adapter, clock),
                space_guard=space_guard,
                tls=tls,
                stop_log=stop_log,
            )
            await stop_log()


async def _stop_log(
    space_guard: FreeSpaceGuard,
    replica: Replica,
    adapter: "TransportAdapter | None",
    projector_task: asyncio.Task[None],
) -> None:
    space_guard.is_stopping = True
    await replica.stop()
    if adapter is not None:
        await adapter.transport.stop()
    await asyncio.wait([projector_task])  # it gets the rest of the log, and ends by itself


def open_configured_redis(config: Config) -> RedisStore | None:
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
        await asyncio.to_thread(free_disk_space, config.log_path.parent, Path(config.lance_uri))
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


def _create_recorder(
    config: Config,
    replica: Replica,
    projector: Projector,
    store: PrimaryStore,
    space_guard: FreeSpaceGuard,
    clock: Clock,
    usage: UsageHistory,
) -> Recorder:
    return Recorder(
        replica,
        projector,
        clock,
        fence=store.deletion_fence,
        last_at_ms=lambda: store.last_at_ms,
        timeout_s=config.write_timeout_s,
        check_free_space=lambda size: (
            space_guard.check_write(size) if replica.is_leader else None
        ),  # another node may have room
        may_have_legacy_members=lambda: replica.may_have_legacy_members,
        usage=usage,
        quotas=TenantQuotas(store, lambda: replica.is_leader),
    )


def _build_raft_options(config: Config) -> ReplicaOptions:
    tick_s, election_s = config.heartbeat_ms / 1000 / TICKS_PER_HEARTBEAT, config.election_ms / 1000
    return ReplicaOptions(
        tick_s=tick_s,
        heartbeat_ticks=TICKS_PER_HEARTBEAT,
        election_ticks=max(2 * TICKS_PER_HEARTBEAT, round(election_s / tick_s)),
        snapshot_threshold=config.snapshot_log_threshold,
        disk_stall_s=max(HUNG_S_MIN, election_s),
    )


def _create_transport_adapter(
    config: Config, log: SqliteLog, replica: Replica, store: PrimaryStore, clock: Clock, tls: NodeTls | None
) -> "TransportAdapter":
    from engram.log.transport_adapter import TransportAdapter  # noqa: PLC0415 - only a cluster needs gRPC

    return TransportAdapter(
        replica, log, address=config.raft_address, http_address=config.http_address, listen=str(config.raft_bind),
        peers=config.peers, clock=clock, rng=random.SystemRandom(), tls=tls,
        level=EVENT_LEVEL, read_index=lambda: store.applied_index,
    )  # fmt: skip


def _create_cluster(
    config: Config, log: SqliteLog, replica: Replica, adapter: "TransportAdapter", clock: Clock
) -> "Cluster":
    from engram.log.cluster import Cluster  # noqa: PLC0415 - likewise

    return Cluster(
        replica, log, adapter, peers=config.peers, http_peers=config.http_peers, clock=clock,
        replaces_lost_disks=config.replaces_lost_disks,
    )  # fmt: skip


def make_embedder(config: Config, clock: Clock, stored: EmbeddingSpace | None = None) -> AnyEmbedder:
    """Return the embedder that the settings name; with the prefixes of the `stored` vectors, if only those differ.

    Raises:
        ConfigError: Its model cannot be loaded.
    """
    spec = (
        factory.spec_from_stored_vectors(*stored)
        if stored is not None and stored in equivalent_vector_spaces(config)
        else _configured_embedder_spec(config)
    )
    return factory.create_embedder(
        spec, configured_inference_server(config), clock, pretrained=configured_pretrained_model(config)
    )


def make_summarizer(config: Config, clock: Clock) -> Summarizer | None:
    """Return the summarizer that the settings name; None: `off`."""
    match config.summaries.summarizer:
        case "extractive":
            return create_extractive_summarizer()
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


def make_learning_chat(config: Config, settings: LearningSettings, clock: Clock) -> RemoteChat:
    """Return the chat model that writes notes and answers."""
    is_foreign = settings.base_url != config.openai_base_url
    connection = LazyOpenAIClient(
        base_url=settings.base_url, api_key=settings.api_key, clock=clock, is_foreign=is_foreign
    )
    return RemoteChat(connection, model=settings.model, service_name="the model", tokens_max=ANSWER_TOKENS_MAX)


def configured_inference_server(config: Config) -> InferenceServer:
    """Return the OpenAI-compatible server that the settings name."""
    return InferenceServer(config.openai_base_url, config.openai_api_key, config.embedding_chunk_bytes)


def configured_pretrained_model(config: Config) -> PrefixedModel | None:
    """Return the pretrained model that the settings name. Their prefixes are its own, unless a server's model is in use."""
    if config.embedder_model is None:
        return None
    if config.embedder == "openai":
        return PrefixedModel(config.embedder_model)
    return PrefixedModel(config.embedder_model, config.embedding_query_prefix or "", config.embedding_text_prefix or "")


def equivalent_vector_spaces(config: Config) -> set[EmbeddingSpace]:
    """Return the spaces of the pretrained model of the settings: earlier versions chose other prefixes, and their vectors stay in use.

    Raises:
        ConfigError: The model cannot be loaded.
    """
    pretrained = configured_pretrained_model(config)
    if pretrained is None or config.embedder not in PRETRAINED_EMBEDDERS:
        return set()
    dimension = configured_vector_space(config).dimension
    return {EmbeddingSpace(name, dimension) for name in factory.list_vector_model_names(pretrained)}


def create_origin_guard(config: Config, cluster: "Cluster | None" = None) -> OriginGuard:
    """Return the guard that checks requests, made from the settings and the members of the cluster."""
    addresses = [config.http_address, config.raft_address, *config.http_peers.values(), *config.peers.values()]
    server = None if config.openai_base_url is None else parse_host_and_port(config.openai_base_url)
    return OriginGuard(
        {
            config.bind_host.lower(),
            *config.hosts,
            *(split_authority(address)[0] for address in addresses),
            *local_host_names(),
        },
        config.cors_origins,
        lambda: () if cluster is None else [member.http_address for member in cluster.status().members],
        [*LOOPBACK_HOST_NAMES, *config.embedder_hosts, *([] if server is None else ["{}:{}".format(*server)])],
        is_tls_only=config.bind_host in LOOPBACK_HOSTS,
    )


def configured_vector_space(config: Config) -> EmbeddingSpace:
    """Return the vector space of the embedder in the settings. A pretrained model is loaded for that.

    Raises:
        ConfigError: The model cannot be loaded.
    """
    spec = _configured_embedder_spec(config)
    return EmbeddingSpace(spec.model, spec.dimension)


def _configured_embedder_spec(config: Config) -> EmbedderSpec:
    model = PrefixedModel(
        config.embedding_model, config.embedding_query_prefix or "", config.embedding_text_prefix or ""
    )
    return factory.spec_from_settings(
        config.embedder, model.name, config.embedding_dimension, configured_pretrained_model(config)
    )


async def stored_vector_space(config: Config, store: PrimaryStore) -> EmbeddingSpace:
    """Return the space of the newest vectors; without any, that of the settings."""
    newest = await store.embedding_space()
    return await asyncio.to_thread(configured_vector_space, config) if newest is None else newest


async def vectors_match_settings(config: Config, store: PrimaryStore) -> bool:
    """Return whether the newest vectors, if any, are in the configured vector space."""
    settings = await asyncio.to_thread(configured_vector_space, config)
    return await stored_vector_space(config, store) in {
        settings,
        *await asyncio.to_thread(equivalent_vector_spaces, config),
    }


async def create_startup_embedder(
    config: Config,
    store: PrimaryStore,
    make: Callable[[EmbeddingSpace], Awaitable[Embedder]],
    override: EmbedderOverride | None,
) -> Embedder:
    """Return the embedder to start with: that of the newest vectors, if `engram reembed` switched the running node to it.

    `override` names the embedder that this node was switched to. In a cluster the log is enough: another node may have recorded the switch.

    Raises:
        ConfigError: The stored vectors are not from the configured embedder, and there was no such switch; or the settings lack what
            that embedder needs.
    """
    settings = await asyncio.to_thread(configured_vector_space, config)
    newest = await store.embedding_space()
    override_space = None if override is None else EmbeddingSpace(override.model, override.dimension)
    space = newest or override_space or settings
    if space != settings and space in await asyncio.to_thread(equivalent_vector_spaces, config):
        _log.warning(
            "the stored vectors were made with other prefixes than the model has now, and keep them until `engram reembed`",
            extra={"model": space.model, "settings": settings.model},
        )
        return await make(space)
    if newest is not None and override_space != space and config.node_id is None:
        _check_same_space(newest, settings)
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
        _check_same_space(space, EmbeddingSpace(embedder.model, embedder.dimension))


def _check_same_space(stored: EmbeddingSpace, configured: EmbeddingSpace) -> None:
    if stored != configured:
        is_builtin = stored == EmbeddingSpace(builtin_embedder.MODEL, builtin_embedder.DIMENSION)
        raise ConfigError(
            f"the stored vectors are of model {stored.model} with {stored.dimension} dimensions, but the settings name "
            f"{configured.model} with {configured.dimension}: run `engram reembed` with these settings, or set the old ones "
            "and move the running node by `engram reembed --url`"
            + ('. To keep the stored vectors, set EMBEDDER="builtin"' if is_builtin else "")
        )


async def _prepare_data_folder(config: Config) -> FreeSpaceGuard:
    """Create the folders, remove copies of texts that killed commands left, and return the guard of their free space."""
    folders = {"log": config.log_path.parent, "projections": config.projections_path.parent}
    await asyncio.to_thread(prepare_folders, [config.data_dir, *folders.values()], config.umask)
    await asyncio.to_thread(check_lance_folder, config.lance_uri)
    if Path(config.lance_uri) == config.data_dir / "lancedb":
        # Before the read models: a folder that has those but not this one counts as keeping its table elsewhere.
        with suppress(OSError):
            await asyncio.to_thread(Path(config.lance_uri).mkdir, exist_ok=True)
    await asyncio.to_thread(remove_abandoned_folders, folders["projections"])
    return await FreeSpaceGuard.create(folders, config.disk_reserve_bytes, Path(config.lance_uri))
