"""How many prompts of a chat does Redis serve in a cluster, and what does a turn cost with it?

    python -m benchmarks.cluster.bench_redis_chat            two clusters of processes, with and without Redis; five minutes
    python -m benchmarks.cluster.bench_redis_chat --ports 3000 3001 3002 3010 3011 3012    two clusters that run already

A turn writes a question to the leader, reads its prompt from one of the three nodes, and writes an answer. Each user has 60 earlier
messages and a fact. The clusters take turns.
"""

import argparse
import asyncio
import re
import statistics
import sys
import tempfile
import time
import uuid
from collections import Counter
from collections.abc import Sequence
from contextlib import AsyncExitStack
from pathlib import Path

import uvloop
from rich.console import Console
from rich.table import Table

from benchmarks.measurement.http_connection import HttpConnection, HttpResponse, build_request
from benchmarks.measurement.random_conversations import ConversationGenerator
from tests.cluster.cluster_process import Cluster, ClusterOptions
from tests.cluster.http_requests import get_header
from tests.redis_server import HAS_REDIS, NO_REDIS, RedisServer
from tests.server_process import find_free_port

CLIENTS = (1, 16)
EARLIER_MESSAGES = 60
ROUND_TURNS = 96
READ_COUNTS = re.compile(
    r'^engram_store_reads_total\{read="(?:conversation|facts)",store="(\w+)"\} (\S+)', re.MULTILINE
)


class ChatLoad:
    """Chats with the three nodes at `ports`."""

    def __init__(self, ports: Sequence[int]) -> None:
        self._ports = ports
        self._texts = ConversationGenerator(seed=1)

    async def run_round(self, clients: int, turns: int) -> float:
        """Let new users chat at the same time, and return the mean seconds of a turn."""
        [leader] = [port for port in self._ports if b"\nengram_raft_is_leader 1" in await _read_metrics(port)]
        users = [uuid.uuid4().hex for _ in range(clients)]
        async with HttpConnection.connect(leader) as connection:
            for user in users:
                history = {"messages": list(self._texts.turns(EARLIER_MESSAGES))}
                await _send(connection, "POST", f"/users/{user}/messages", history)
                await _send(connection, "PUT", f"/users/{user}/core-memory", {"fact": self._texts.query()})
        chats = [self._chat(leader, user, turns // clients) for user in users]
        return statistics.mean(await asyncio.gather(*chats))

    async def count_reads(self) -> Counter[str]:
        """Return the reads of conversations and facts so far, by store."""
        counts = Counter[str]()
        for port in self._ports:
            for store, count in READ_COUNTS.findall((await _read_metrics(port)).decode()):
                counts[store] += int(float(count))
        return counts

    async def _chat(self, leader: int, user: str, turns: int) -> float:
        async with AsyncExitStack() as stack:
            nodes = {port: await stack.enter_async_context(HttpConnection.connect(port)) for port in self._ports}
            started_s, path = time.perf_counter(), f"/users/{user}/messages"
            for turn in range(turns):
                question = self._texts.query()
                written = await _send(nodes[leader], "POST", path, {"role": "user", "content": question})
                index = int(get_header(written, b"engram-index") or 0)
                reader = nodes[self._ports[turn % len(nodes)]]
                prompt = await _send(reader, "POST", f"/users/{user}/prompt?min_index={index}")
                assert question.encode() in prompt.body, "a prompt lacks its question"
                await _send(nodes[leader], "POST", path, {"role": "assistant", "content": self._texts.text()})
            return (time.perf_counter() - started_s) / turns


async def _send(connection: HttpConnection, method: str, path: str, body: object = None) -> HttpResponse:
    response = await connection.send(build_request(method, path, body))
    assert response.status in {200, 201, 204}, f"{method} {path}: {response.status} {response.body!r}"
    return response


async def _read_metrics(port: int) -> bytes:
    async with HttpConnection.connect(port) as connection:
        return (await _send(connection, "GET", "/metrics")).body


async def _start_clusters(stack: AsyncExitStack) -> list[int]:
    folder, ports = Path(stack.enter_context(tempfile.TemporaryDirectory())), list[int]()
    redis = stack.enter_context(RedisServer(folder / "redis", find_free_port(), appendonly=True))
    for name, environ in (("with", {"REDIS_URL": redis.url}), ("without", {})):
        options = ClusterOptions(heartbeat_ms=100, election_ms=1000, environ=environ)  # as in the compose file
        cluster = await stack.enter_async_context(Cluster.running(folder / name, options))
        ports += cluster.ports.values()
    return ports


async def _measure(ports: Sequence[int] | None, rounds: int) -> Table:
    table = Table("clients", "turn without Redis, ms", "with Redis, ms", "ratio", "reads from Redis")
    async with AsyncExitStack() as stack:
        ports = ports or await _start_clusters(stack)
        with_redis, without = loads = ChatLoad(ports[:3]), ChatLoad(ports[3:])
        for load in loads:  # starts the frontends, and loads what a first prompt needs
            await load.run_round(max(CLIENTS), 3 * ROUND_TURNS)
        for clients in CLIENTS:
            before, turns_s = await with_redis.count_reads(), {load: list[float]() for load in loads}
            for number in range(rounds):
                for load in loads if number % 2 else reversed(loads):
                    turns_s[load].append(await load.run_round(clients, ROUND_TURNS))
            counts = await with_redis.count_reads() - before
            ratios = [one / other for one, other in zip(turns_s[with_redis], turns_s[without], strict=True)]
            table.add_row(
                str(clients), *(f"{1000 * statistics.median(turns_s[load]):.1f}" for load in reversed(loads)),
                f"{statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})",
                f"{counts['redis'] / counts.total():.1%}",
            )  # fmt: skip
    return table


def main(arguments: Sequence[str]) -> int:
    """Measure, and show a table."""
    parser = argparse.ArgumentParser(prog="bench_redis_chat", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--ports", type=int, nargs=6, help="of three nodes with Redis, then of three without")
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args(arguments)
    if not (HAS_REDIS or options.ports):
        Console().print(f"SKIP: {NO_REDIS}", style="bold red")
        return 0
    Console().print(uvloop.run(_measure(options.ports, options.rounds)))
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
