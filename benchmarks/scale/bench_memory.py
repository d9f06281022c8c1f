"""How does the memory of a node grow when new users keep coming, and nothing is deleted?

    python -m benchmarks.scale.bench_memory            up to twenty minutes
    python -m benchmarks.scale.bench_memory --quick    a few users

Each user has one conversation, from which a scripted model takes notes, and a fact. Every user is then read, and so is an earlier one,
which fills the caches. The figures leave out mapped files, whose pages the system takes back when it needs them.
"""

import argparse
import asyncio
import random
import sys
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path
from urllib.parse import urlencode

from benchmarks.measurement.http_connection import HttpConnection, build_request, session_path
from benchmarks.measurement.random_conversations import ConversationGenerator
from tests.fake_note_taker import FakeNoteTaker
from tests.server_process import ServerProcess, find_free_port
from tests.soak.monitor import NodeMonitor

USERS = 4000
QUICK_USERS = 24
ROUNDS = 4
CONNECTIONS = 8
USER_MESSAGES = 20


def _build_writes(number: int, generator: ConversationGenerator) -> Iterator[bytes]:
    session = f"s-{number}"
    messages = [
        *generator.turns(USER_MESSAGES - 1),
        {"role": "user", "content": f"[likes] fond of {generator.query()}"},
    ]
    yield build_request("POST", "/sessions", {"session_id": session, "user_id": f"u-{number}"})
    yield build_request("POST", session_path(session, "/messages"), {"messages": messages})
    yield build_request("PUT", session_path(session, "/core-memory"), {"id": "f", "fact": generator.query()})


def _build_reads(number: int, generator: ConversationGenerator) -> Iterator[bytes]:
    search = {"query": generator.query(), "scope": "user", "filter": {"eq": {"role": "user"}}}
    parameters = urlencode({"query": generator.query(), "scope": "user"})
    yield build_request("POST", session_path(f"s-{number}", "/search"), search)
    yield build_request("GET", session_path(f"s-{number}", f"/context?{parameters}"))


async def _serve_users(port: int, numbers: Iterator[int], generator: ConversationGenerator, earlier: range) -> None:
    async with HttpConnection.connect(port) as connection:
        for number in numbers:
            other = random.Random(number).choice(earlier or [number])
            for request in (
                *_build_writes(number, generator),
                *_build_reads(number, generator),
                *_build_reads(other, generator),
            ):
                response = await connection.send(request)
                assert response.status in {200, 204}, response.body


async def _measure(server: ServerProcess, users: int) -> None:
    generator, monitor, round_users = ConversationGenerator(1), NodeMonitor("node", server), users // ROUNDS
    for first in range(0, users, round_users):
        numbers = iter(range(first, first + round_users))
        await asyncio.gather(*(_serve_users(server.port, numbers, generator, range(first)) for _ in range(CONNECTIONS)))
        await asyncio.to_thread(monitor.sample)
        memory_mib = {pid: monitor.processes[pid][-1].memory_mib for pid in monitor.live_pids}
        main_mib = memory_mib.pop(server.pid)
        print(
            f"{first + round_users} users: main process {main_mib:.0f} MiB, others {sum(memory_mib.values()):.0f} MiB, "
            f"disk {monitor.data_mib[-1]:.0f} MiB",
            flush=True,
        )


def main(arguments: Sequence[str]) -> None:
    """Run the load on a new node, and print its memory after each round."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--quick", action="store_true")
    parser.add_argument("--cache-mb", default="16", help="ENGRAM_RECALL_CACHE_MB; a small cache is full sooner")
    options = parser.parse_args(arguments)
    with tempfile.TemporaryDirectory(prefix="engram-memory-") as folder, FakeNoteTaker() as model:
        model.override = lambda _: model.requests.clear()  # it would keep them all
        environ = {
            **model.environment,
            "KNOWLEDGE_TOKENS_PER_DAY": str(10**12),
            "ENGRAM_RECALL_CACHE_MB": options.cache_mb,
        }
        with ServerProcess(Path(folder), find_free_port(), environ) as server:
            asyncio.run(_measure(server, QUICK_USERS if options.quick else USERS))


if __name__ == "__main__":
    main(sys.argv[1:])
