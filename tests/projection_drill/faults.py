"""Faults injected into the projections. Each function injects one fault; the caller chooses when."""

import random
from collections.abc import Callable, Coroutine, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tests.cluster.waiting import pause
from tests.projection_drill.context import DrillContext, copy_files, delete_files, delete_tree, run_in_thread
from tests.redis_server import RedisServer

REDIS_DOWNTIME_S = (0.0, 2.0)
PAUSE_S = (0.5, 3.0)
PROJECTIONS = "projections.db*"
DUMP_ALL = """
local found = {}
for _, key in ipairs(redis.call('KEYS', '*')) do
  found[#found + 1] = key
  found[#found + 1] = redis.call('DUMP', key)
end
return found
"""
"""Dumps all keys. It is a script so that the dump is atomic."""
SAVE_COPY_SHARE = 0.5
"""The fraction of node kills and stops at which the read models' files are copied, to be restored later."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Fault:
    """One way to disrupt a projection."""

    inject: Callable[[DrillContext], Coroutine[Any, Any, None]]
    targets_redis: bool = False
    """Whether the fault affects only Redis, so that it can run concurrently with a fault that affects the node."""


async def kill_node(context: DrillContext) -> None:
    """Kill the node with SIGKILL and restart it on its existing files."""
    async with context.node_killed():
        await _save_projections_copy(context)


async def stop_node(context: DrillContext) -> None:
    """Stop the node with SIGTERM and restart it."""
    async with context.node_stopped():
        await _save_projections_copy(context)


async def delete_projections(context: DrillContext) -> None:
    """Kill the node and delete the read models' file."""
    async with context.node_killed():
        await run_in_thread(lambda: delete_files(context.node.data, PROJECTIONS))


async def restore_old_projections(context: DrillContext) -> None:
    """Kill the node and restore an older copy of the read models' file, so that the other stores are ahead of it."""
    async with context.node_killed():
        older = context.older_projections
        if older is None:
            await _save_projections_copy(context, always=True)
            return
        await run_in_thread(lambda: delete_files(context.node.data, PROJECTIONS))
        await run_in_thread(lambda: _restore_files(older, context.node.data))


async def damage_projections(context: DrillContext) -> None:
    """Kill the node and flip one bit of the read models' file. Either `engram verify` detects it, or the bit is irrelevant.

    SQLite has no checksums, so a changed character would be served as it is. Verification exists to catch that.
    """
    async with context.node_killed():
        path = context.node.data / "projections.db"
        offset = context.rng.randrange(max(1, path.stat().st_size)) if path.exists() else 0
        bit = context.rng.randrange(8)
        await run_in_thread(lambda: _flip_bit(path, offset, bit))
        verification = await run_in_thread(lambda: context.node.run_command("verify"))
        context.record_measurement("flipped bits that mattered", float(verification.code != 0))
        if verification.code != 0:
            rebuild = await run_in_thread(lambda: context.node.run_command("rebuild", "projections"))
            if rebuild.code != 0:
                context.problems.append(f"engram rebuild projections ended with {rebuild.code}: {rebuild.text[-500:]}")


async def delete_lance_while_stopped(context: DrillContext) -> None:
    """Kill the node and delete LanceDB's folder."""
    async with context.node_killed():
        await run_in_thread(lambda: delete_tree(context.node.data / "lancedb"))


async def delete_lance_while_running(context: DrillContext) -> None:
    """Delete LanceDB's folder while the node is writing to it."""
    await run_in_thread(lambda: delete_tree(context.node.data / "lancedb"))


async def kill_redis(context: DrillContext) -> None:
    """Kill Redis with SIGKILL and restart it after a while: from its append-only file, from an old snapshot, or empty."""
    async with context.redis_locked() as redis:
        await run_in_thread(redis.kill)
        await pause(context.rng.uniform(*REDIS_DOWNTIME_S))
        context.replace_redis(appendonly=context.rng.random() < 0.5)


async def stop_redis(context: DrillContext) -> None:
    """Stop Redis with SIGTERM and restart it after a while."""
    async with context.redis_locked() as redis:
        await run_in_thread(redis.stop)
        await pause(context.rng.uniform(*REDIS_DOWNTIME_S))


async def flush_redis(context: DrillContext) -> None:
    """Empty Redis with FLUSHALL."""
    async with context.redis_locked() as redis:
        await run_in_thread(redis.flush)


async def evict_redis_keys(context: DrillContext) -> None:
    """Remove half of the sessions' keys at random, as a Redis does that is short of memory."""
    async with context.redis_locked() as redis:
        rng = random.Random(context.rng.random())
        await run_in_thread(lambda: _evict_keys(redis, rng))


async def restore_old_redis_snapshot(context: DrillContext) -> None:
    """Kill Redis and restart it from an earlier snapshot."""
    async with context.redis_locked() as redis:
        older, newer = context.older_redis, await run_in_thread(redis.save_copy)
        context.older_redis = newer
        if older is None:
            await pause(context.rng.uniform(*REDIS_DOWNTIME_S))
            older = newer
        await run_in_thread(lambda: redis.restore(older))


async def roll_back_running_redis(context: DrillContext) -> None:
    """Restore Redis's earlier contents without breaking any connection, as if a lagging replica had taken over."""
    async with context.redis_locked() as redis:
        older = context.older_keys
        context.older_keys = await run_in_thread(lambda: _dump_keys(redis))
        if older is not None:
            await run_in_thread(lambda: _restore_keys(redis, older))


async def replace_redis(context: DrillContext) -> None:
    """Replace Redis with an empty server at the same address."""
    async with context.redis_locked() as redis:
        await run_in_thread(redis.kill)
        await run_in_thread(redis.erase)


async def pause_redis(context: DrillContext) -> None:
    """Suspend Redis with SIGSTOP for some seconds: connections stay open but get no responses."""
    async with context.redis_locked() as redis:
        redis.pause()
        try:
            await pause(context.rng.uniform(*PAUSE_S))
        finally:
            redis.resume()


FAULTS: Mapping[str, Fault] = {
    "kill-node": Fault(inject=kill_node),
    "stop-node": Fault(inject=stop_node),
    "delete-projections": Fault(inject=delete_projections),
    "older-projections": Fault(inject=restore_old_projections),
    "damaged-projections": Fault(inject=damage_projections),
    "delete-lancedb": Fault(inject=delete_lance_while_stopped),
    "delete-lancedb-running": Fault(inject=delete_lance_while_running),
    "kill-redis": Fault(inject=kill_redis, targets_redis=True),
    "stop-redis": Fault(inject=stop_redis, targets_redis=True),
    "flush-redis": Fault(inject=flush_redis, targets_redis=True),
    "evict-redis": Fault(inject=evict_redis_keys, targets_redis=True),
    "older-redis": Fault(inject=restore_old_redis_snapshot, targets_redis=True),
    "older-redis-running": Fault(inject=roll_back_running_redis, targets_redis=True),
    "other-redis": Fault(inject=replace_redis, targets_redis=True),
    "pause-redis": Fault(inject=pause_redis, targets_redis=True),
}


async def _save_projections_copy(context: DrillContext, *, always: bool = False) -> None:
    if always or context.rng.random() < SAVE_COPY_SHARE:
        target = context.folder / "older"
        await run_in_thread(lambda: copy_files(context.node.data, PROJECTIONS, target))
        context.older_projections = target


def _evict_keys(redis: RedisServer, rng: random.Random) -> None:
    with redis.client() as client:
        keys = sorted(client.keys("engram:1:*:*"))
        for key in rng.sample(keys, len(keys) // 2):
            client.delete(key)


def _dump_keys(redis: RedisServer) -> dict[bytes, bytes]:
    with redis.client() as client:
        keys_and_dumps: list[bytes] = client.eval(DUMP_ALL, 0)
    return dict(zip(keys_and_dumps[::2], keys_and_dumps[1::2], strict=True))


def _restore_keys(redis: RedisServer, keys: Mapping[bytes, bytes]) -> None:
    """Atomically replace all keys with `keys`."""
    with redis.client() as client, client.pipeline(transaction=True) as step:
        step.flushall()
        for key, value in keys.items():
            step.restore(key, 0, value)
        step.execute()


def _restore_files(source: Path, target: Path) -> None:
    for path in source.iterdir():
        (target / path.name).write_bytes(path.read_bytes())


def _flip_bit(path: Path, offset: int, bit: int) -> None:
    if path.exists():
        content = bytearray(path.read_bytes())
        content[offset] ^= 1 << bit
        path.write_bytes(content)
