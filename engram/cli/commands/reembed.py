"""`engram reembed`: embeds every message again with another embedder, in a stopped node or, with `--url`, a running one."""

import asyncio
from typing import Final

import msgspec

from engram import __version__
from engram.api.handlers.admin import REEMBED_PATH, REEMBED_RECORDS_PATH, MoveView
from engram.cli.commands.rebuild import rebuild_lancedb
from engram.cli.node_client import NodeClient, RefusedError, RetryPolicy, UnreachableError, open_client
from engram.cli.offline import open_log
from engram.cli.progress import ProgressReporter
from engram.cli.remote_jobs import watch_job
from engram.errors import ConfigError
from engram.inference.builtin_embedder import BuiltinEmbedder
from engram.inference.factory import IN_PROCESS_MODELS, spec_from_stored_vectors
from engram.node.embedder_setup import make_embedder
from engram.node.storage import NodeStorage, open_node_storage
from engram.observability.metrics import Metrics
from engram.recall.ranking.query_vectors import embedder_space
from engram.settings.config import Config
from engram.util.clock import SystemClock
from engram.util.wording import format_count
from engram.workers.embedding.model_switch import as_remote_embedder
from engram.workers.embedding.records import RecordEmbeddingStatus
from engram.workers.embedding.reembedding import ReembedResult, count_messages_by_space, reembed

COUNT_BATCH_SIZE = 20_000
"""Messages that are counted at a time."""

RESPONSE_TIMEOUT_S: Final = 60.0
"""The node tests the embedder before it answers."""

WAIT_FOR_RESTART: Final = RetryPolicy(is_retryable=lambda error: isinstance(error, UnreachableError), duration_s=30.0)
"""A node that restarts resumes the migration."""


class ReembedOptions(msgspec.Struct, frozen=True, kw_only=True):
    """Options of `engram reembed`. Without an embedder the command only shows the progress of a running migration."""

    url: str | None
    embedder: str | None
    model: str | None
    dimension: int | None
    base_url: str | None
    files_and_notes: bool
    send: bool

    def matches_migration(self, migration: MoveView) -> bool:
        """Return whether the running migration is the one that these options request."""
        if self.embedder in IN_PROCESS_MODELS:
            return spec_from_stored_vectors(migration.model, migration.dimension).kind == self.embedder
        return self.model == migration.model and self.dimension in {None, migration.dimension}

    def to_request_body(self) -> dict[str, str | int]:
        """Return the body of the request."""
        fields = {
            "embedder": self.embedder,
            "model": self.model,
            "dimension": self.dimension,
            "base_url": self.base_url,
        }
        return {name: value for name, value in fields.items() if value is not None}


async def run(config: Config, options: ReembedOptions, progress: ProgressReporter) -> int:
    """Embed a stopped node's messages, or let a running one do it; return 1 if the embedder refused some messages.

    Raises:
        ConfigError: There is no log, or a setting or an argument is wrong.
        EmbedderError: The embedder does not work.
        RemoteError: No node answers, or it refuses.
        StorageError: A node runs, or a disk failed.
    """
    if options.send and not options.files_and_notes:
        raise ConfigError("--send needs --files-and-notes")
    if options.files_and_notes:
        if options.url is None or options.to_request_body():
            raise ConfigError("--files-and-notes needs --url, and takes no embedder: a running node uses its own")
        return await _embed_records(options.url, progress, should_send=options.send)
    if options.url is not None:
        return await _reembed_online(options, options.url, progress)
    if options.to_request_body():
        raise ConfigError(
            "--embedder, --model, --dimension and --base-url need --url: without it the embedder in the settings is used"
        )
    return await _reembed_offline(config, progress)


async def _embed_records(url: str, progress: ProgressReporter, *, should_send: bool) -> int:
    """Say what a node has left to embed, and only then let it send the older files and notes."""
    async with open_client(url, RESPONSE_TIMEOUT_S) as node:
        status = await node.request_json("GET", REEMBED_RECORDS_PATH, RecordEmbeddingStatus)
        for kind, backlog in (("files", status.files), ("notes", status.notes)):
            progress.report(f"{kind}: {backlog.pending} waiting for {status.model}")
            if backlog.withheld:
                advice = (
                    "--send sends them to the embedding server"
                    if backlog.allowed
                    else f"ENGRAM_EMBEDDER_SENDS does not name {kind}"
                )
                progress.report(
                    f"{kind}: {backlog.withheld} withheld, with about {backlog.withheld_bytes} bytes of text; {advice}"
                )
        if status.refused:
            progress.report(f"passages and notes that the embedder refused: {status.refused}")
        if status.error is not None:
            progress.report(f"paused: {status.error}")
        if should_send:
            status = await node.request_json("POST", REEMBED_RECORDS_PATH, RecordEmbeddingStatus)
            progress.report(
                f"files and notes that the node now embeds in the background: {status.files.pending + status.notes.pending}"
            )
    return 1 if status.refused else 0


async def _reembed_offline(config: Config, progress: ProgressReporter) -> int:
    """Embed messages without vectors of the model in the settings, then rebuild LanceDB. May be stopped and repeated."""
    if config.node_id is not None:
        raise ConfigError("NODE_ID is set: a node of a cluster cannot write alone, so its vectors stay as they are")
    async with open_log(config, read_only=True):
        pass  # there is a log, and no node has it open
    metrics = Metrics(version=__version__)
    async with open_node_storage(config, clock=SystemClock(), metrics=metrics) as storage:
        progress.report("replaying the log")
        await storage.wait_caught_up()
        result = await _embed_messages(config, storage, progress, metrics)
        await storage.wait_caught_up()
        await asyncio.to_thread(config.remember_models, is_new_folder=False)
        progress.report(
            f"{format_count(result.embedded, 'message')} embedded, {result.refused} refused by the embedder"
        )
        await rebuild_lancedb(config, storage.log, storage.store, progress)
    return 1 if result.refused else 0


async def _embed_messages(
    config: Config, storage: NodeStorage, progress: ProgressReporter, metrics: Metrics
) -> ReembedResult:
    clock = SystemClock()
    embedder = await asyncio.to_thread(make_embedder, config, clock)
    store = storage.store
    counts = await store.counts()
    unembedded = counts.pending_embeddings + counts.abandoned_embeddings
    counts_by_space = await count_messages_by_space(store, COUNT_BATCH_SIZE)
    total = unembedded + sum(number for space, number in counts_by_space.items() if space != embedder_space(embedder))
    with progress.step(f"embedding with {embedder.model}", total, "message") as advance:
        try:
            return await reembed(
                store, storage.recorder, as_remote_embedder(embedder), advance, clock=clock, metrics=metrics
            )
        finally:
            if not isinstance(embedder, BuiltinEmbedder):
                await embedder.close()


async def _reembed_online(options: ReembedOptions, url: str, progress: ProgressReporter) -> int:
    """Start migrating a node to another embedder, unless that has begun, and show the progress. It continues if the command is stopped."""
    async with open_client(url, RESPONSE_TIMEOUT_S) as client:
        node = client if options.embedder is None else await _start_migration(client, options, progress)
        migration = await node.request_json("GET", REEMBED_PATH, MoveView)
        if migration.state == "none" and options.embedder is None:
            progress.report(f"nothing is being moved: {migration.model} is in use")
            return 0
        if migration.state == "running":
            title = f"moving to {migration.model}"
            migration = await watch_job(
                migration,
                lambda: node.request_json("GET", REEMBED_PATH, MoveView, retry=WAIT_FOR_RESTART),
                lambda _: title,
                progress,
                unit="message",
            )
    progress.report(
        f"{migration.done} of {format_count(migration.total, 'message')} embedded with {migration.model}, {migration.refused} refused"
    )
    return 1 if migration.refused else 0


async def _start_migration(node: NodeClient, options: ReembedOptions, progress: ProgressReporter) -> NodeClient:
    """Start the migration, and return a client for the leader, which runs it."""
    try:
        await node.request_bytes("POST", REEMBED_PATH, options.to_request_body())
    except RefusedError as error:
        if error.problem_code != "reembedding_running":
            raise
        if not options.matches_migration(await node.at(node.leader_url).request_json("GET", REEMBED_PATH, MoveView)):
            raise
        progress.report("that move is under way")
    return node.at(node.leader_url)
