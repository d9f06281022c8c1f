"""`engram rebuild`: drop read models, and build them again from the log.

LanceDB and Redis are filled by the same code as in a running node, but not by its feeds: these follow the log, pause between batches
in favour of requests, and wait for a store that is unavailable. Here nothing else runs, and a failure ends the command.
"""

import asyncio

from engram.cli.offline import committed_prefix, open_caught_up_store, open_log
from engram.cli.progress import ProgressReporter
from engram.errors import ConfigError, StorageError
from engram.log.disk.sqlite import SqliteLog
from engram.node.embedder_setup import stored_vector_space
from engram.node.storage import open_configured_redis
from engram.projections.lance import feed as lance_feed
from engram.projections.lance.line_feed import LineFeed
from engram.projections.lance.store import LanceError
from engram.projections.lance.table_name import create_lance_store
from engram.projections.primary import db_file
from engram.projections.primary.store import PrimaryStore
from engram.projections.redis import backfill as redis_filling
from engram.projections.redis.client import RedisChangedError, RedisFailedError
from engram.recall.lines.lance_rows import LINE_EMBEDDER
from engram.settings.config import Config
from engram.util.clock import SystemClock
from engram.util.wording import format_count


async def run(config: Config, target: str, progress: ProgressReporter) -> int:
    """Rebuild `target`: projections, lancedb, redis or all. After an interruption, a node or another run continues.

    Raises:
        ConfigError: There is no log, or no Redis is set.
        CorruptionError: The log is damaged.
        StorageError: A node runs, or the disk, LanceDB or Redis failed.
    """
    if target == "redis" and config.redis_url is None:
        raise ConfigError("REDIS_URL is not set: there is no Redis to rebuild")
    async with open_log(config, read_only=False) as log:
        if target in {"projections", "all"}:
            await asyncio.to_thread(db_file.delete_file, config.projections_path)
        async with open_caught_up_store(config, committed_prefix(log), progress) as store:
            counts = await store.counts()
            progress.report(
                f"the read models are at entry {store.applied_index}: {format_count(counts.sessions, 'session')}, "
                f"{format_count(counts.messages, 'message')}, {format_count(counts.facts, 'fact')}, "
                f"{format_count(counts.records, 'other item')}"
            )
            if target in {"lancedb", "all"}:
                await rebuild_lancedb(config, log, store, progress)
            if target in {"redis", "all"}:
                await rebuild_redis(config, log, store, progress)
    return 0


async def rebuild_lancedb(config: Config, log: SqliteLog, store: PrimaryStore, progress: ProgressReporter) -> None:
    """Write the long-term store again from the primary store.

    Raises:
        StorageError: LanceDB failed.
    """
    space = await stored_vector_space(config, store)
    counts = await store.counts()
    lance = create_lance_store(config.lance_uri, config.data_dir, log.state.store_id, space)
    lines = LineFeed(lance, store, LINE_EMBEDDER)
    try:
        with progress.step(
            "writing vectors to LanceDB", counts.messages - counts.pending_embeddings, "message"
        ) as advance:
            rows = await lance_feed.rebuild(lance, store, advance)
        with progress.step("writing facts, statements and notes to LanceDB", counts.facts + counts.records) as advance:
            await lines.clear()
            while written := await lines.write_batch():
                advance(len(written))
    except LanceError as error:
        raise StorageError(f"LanceDB at {config.lance_uri}: {error}") from error
    finally:
        await lance.stop()
        await lines.store.stop()
    progress.report(f"LanceDB at {config.lance_uri} holds {format_count(rows, 'vector')} of {space.model}")


async def rebuild_redis(config: Config, log: SqliteLog, store: PrimaryStore, progress: ProgressReporter) -> None:
    """Write short-term and core memory again from the primary store, where a Redis is set.

    Raises:
        StorageError: Redis failed.
    """
    redis = open_configured_redis(config)
    if redis is None:
        return
    try:
        with progress.step("writing sessions to Redis", (await store.counts()).sessions, "session") as advance:
            messages = await redis_filling.rebuild(
                redis, store, advance, log_store=log.state.store_id, ttl_s=config.redis_ttl_s, clock=SystemClock()
            )
    except (RedisFailedError, RedisChangedError) as error:
        raise StorageError(f"Redis: {error}") from error
    finally:
        await redis.close()
    progress.report(f"Redis holds {format_count(messages, 'recent message')}")
