"""The checks after the faults: nothing is lost or duplicated, and every store agrees with the log."""

import os
import shutil
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import lancedb

from engram.projections.primary.store import PrimaryStore
from tests.projection_drill.context import DrillContext, NodeProcess, copy_files, run_in_thread
from tests.projection_drill.expectations import ExpectedSession, check_facts, check_messages
from tests.projection_drill.readings import (
    ResponsesByRequest,
    facts_path,
    find_differences,
    messages_path,
    read_everything,
)
from tests.redis_server import RedisServer
from tests.server_process import find_free_port

EXAMPLES_MAX = 5
"""The most problems of one kind that are reported."""
ROWS_READ = 4096


async def verify_projections(context: DrillContext, seed: str) -> int:
    """Run all checks and add their findings to `context.problems`; return how many reads were compared.

    The clients must have finished. The node is stopped for some of the checks, and is running again afterwards.
    """
    sessions = [client.expected for client in context.clients.all]
    await context.wait_settled()
    hits = await run_in_thread(lambda: _count_keyspace_hits(context.redis))
    responses = await read_everything(context.node.port, sessions, seed)
    has_frontends = os.environ.get("TEST_FRONTS", "0") != "0"  # which read the node's files
    if not has_frontends and await run_in_thread(lambda: _count_keyspace_hits(context.redis)) < hits + len(sessions):
        context.problems.append("Redis is current, and nobody asked it for a session")
    context.problems += _limit_examples(_check_acknowledged_writes(sessions, responses))
    without_redis = await _read_without_redis(context, sessions, seed)
    context.problems += [
        f"without Redis, {line}" for line in _limit_examples(find_differences(responses, without_redis))
    ]
    await context.wait_settled()
    async with context.node_stopped():
        verification = await run_in_thread(lambda: context.node.run_command("verify"))
        if verification.code != 0:
            context.problems.append(f"the verification ended with {verification.code}: {verification.text[-1000:]}")
        fresh_responses = await _read_from_fresh_fold(context, sessions, seed)
        context.problems += _limit_examples(find_differences(fresh_responses, responses))
        context.problems += _limit_examples(await _long_term_differences(context))
    return len(responses)


async def _read_without_redis(
    context: DrillContext, sessions: Sequence[ExpectedSession], seed: str
) -> ResponsesByRequest:
    async with context.redis_locked() as redis:
        await run_in_thread(redis.stop)
        return await read_everything(context.node.port, sessions, seed)


def _count_keyspace_hits(redis: RedisServer) -> int:
    """Return the number of successful key lookups since the Redis server started."""
    with redis.client() as client:
        return int(client.info("stats")["keyspace_hits"])


async def _read_from_fresh_fold(
    context: DrillContext, sessions: Sequence[ExpectedSession], seed: str
) -> ResponsesByRequest:
    """Return the responses of a new node that starts from a copy of the log alone."""
    folder = context.folder / "fresh"
    await run_in_thread(lambda: shutil.rmtree(folder, ignore_errors=True))
    await run_in_thread(lambda: copy_files(context.node.data / "raft", "*", folder / "data" / "raft"))
    fresh = NodeProcess(folder, find_free_port(), {**context.environ, "REDIS_URL": ""})
    try:
        await run_in_thread(fresh.start)
        return await read_everything(fresh.port, sessions, seed)
    finally:
        await run_in_thread(fresh.kill)


def _check_acknowledged_writes(sessions: Sequence[ExpectedSession], responses: ResponsesByRequest) -> list[str]:
    """Describe the acknowledged writes that are missing or duplicated."""
    wrong: list[str] = []
    for expected in sessions:
        messages, facts = responses[messages_path(expected.session_id)], responses[facts_path(expected.session_id)]
        if not expected.exists:
            if messages is not None or facts != 404:
                wrong.append(f"{expected.session_id} is deleted, and there")
            continue
        complaints = (check_messages(expected, messages or []), check_facts(expected, facts))
        wrong += [f"{expected.session_id}: {complaint}" for complaint in complaints if complaint]
    return wrong


async def _long_term_differences(context: DrillContext) -> list[str]:
    """Return the differences between LanceDB's rows and those of the read models; neither store may be in use."""
    scratch = context.folder / "scratch"
    await run_in_thread(lambda: copy_files(context.node.data, "projections.db*", scratch))
    store = await PrimaryStore.open(scratch / "projections.db")
    try:
        expected_rows: list[tuple[Any, ...]] = []
        cursor = 0
        while rows := await store.chunks_embedded_after(cursor, ROWS_READ):
            expected_rows += [(row.session_id, row.message_id, row.chunk, row.log_index, row.text) for row in rows]
            cursor = rows[-1].log_index
    finally:
        await store.close()
    actual_rows = await run_in_thread(lambda: _long_term_rows(context.node.data / "lancedb"))
    missing, stray = set(expected_rows) - set(actual_rows), set(actual_rows) - set(expected_rows)
    twice = len(actual_rows) - len(set(actual_rows))
    lines = [f"LanceDB lacks {row[:4]}, and {len(missing)} rows in all" for row in sorted(missing)[:1]]
    lines += [f"LanceDB has {row[:4]}, which nobody wrote, and {len(stray)} such rows" for row in sorted(stray)[:1]]
    return lines + ([f"LanceDB has {twice} rows twice"] if twice else [])


def _long_term_rows(folder: Path) -> list[tuple[Any, ...]]:
    table = lancedb.connect(str(folder)).open_table("memories")
    columns = ["session_id", "message_id", "chunk", "log_index", "text"]
    values_by_column = table.search().select(columns).to_arrow().to_pydict()
    return list(zip(*(values_by_column[name] for name in columns), strict=True))


def _limit_examples(lines: Sequence[str]) -> list[str]:
    more = [f"and {len(lines) - EXAMPLES_MAX} more"] if len(lines) > EXAMPLES_MAX else []
    return [*lines[:EXAMPLES_MAX], *more]
