"""Does the memory of a node level off while the same users keep chatting?

    python -m benchmarks.scale.bench_chat_memory                 20 000 turns: half an hour; needs `make data`
    python -m benchmarks.scale.bench_chat_memory --clients 1     in the main process alone

200 users play the turns of `bench_chat`, in chats of ten, on a node with the default settings. The figures leave out
mapped files, whose pages the system takes back when it needs them.
"""

import argparse
import asyncio
import sys
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path

from benchmarks.measurement.http_connection import HttpConnection, build_request, session_path
from benchmarks.speed.chat_load import CLIENTS, DEFAULTS, ChatLoad
from engram.inference.pretrained.recall_model import load_recall_model
from tests.server_process import ServerProcess, find_free_port
from tests.soak.monitor import NodeMonitor

USERS = 200
CHAT_TURNS = 10
ROUND_TURNS = 2_000


async def _play_turns(port: int, load: ChatLoad, numbers: Iterator[int]) -> None:
    async with HttpConnection.connect(port) as connection:
        for number in numbers:
            user = load.users[number % USERS]
            chat = session_path(f"{user}-{number // (USERS * CHAT_TURNS)}")
            question = {"role": "user", "content": next(load.questions), "session": {"user_id": user}}
            answer = {"role": "assistant", "content": next(load.texts)}
            for route, body in (("messages", question), ("prompt", {}), ("messages", answer)):
                response = await connection.send(build_request("POST", f"{chat}/{route}", body))
                assert response.status in {200, 204}, response.body


def _read_memory_mib(pid: int) -> float:
    """Return its share of the pages that no file backs: frontends have many in common. 0 if it has just ended."""
    try:
        lines = Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines()
    except OSError:
        return 0.0
    return sum(int(line.split()[1]) for line in lines if line.startswith(("Pss_Anon:", "Pss_Shmem:"))) / 1024


async def _measure(server: ServerProcess, load: ChatLoad, turn_count: int, client_count: int) -> None:
    monitor = NodeMonitor("node", server)
    for first in range(0, turn_count, ROUND_TURNS):
        end = min(first + ROUND_TURNS, turn_count)
        numbers = iter(range(first, end))
        await asyncio.gather(*(_play_turns(server.port, load, numbers) for _ in range(client_count)))
        await asyncio.to_thread(monitor.sample)
        memory_mib = {pid: _read_memory_mib(pid) for pid in sorted(monitor.live_pids)}
        processes = ", ".join(f"{monitor.titles[pid]} {mib:.0f}" for pid, mib in memory_mib.items())
        print(f"{end} turns: {sum(memory_mib.values()):.0f} MiB ({processes})", flush=True)


def main(arguments: Sequence[str]) -> None:
    """Play the turns on a new node, and print its memory after each round."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--turns", type=int, default=20_000)
    parser.add_argument("--clients", type=int, default=CLIENTS)
    parser.add_argument("--cache-mb", help="ENGRAM_RECALL_CACHE_MB; a small cache is full sooner")
    options = parser.parse_args(arguments)
    load = ChatLoad(USERS)
    load_recall_model(downloads=True)  # a node that cannot get it would go on without it
    environ = DEFAULTS | ({"ENGRAM_RECALL_CACHE_MB": options.cache_mb} if options.cache_mb else {})
    with tempfile.TemporaryDirectory() as folder, ServerProcess(Path(folder), find_free_port(), environ) as server:
        asyncio.run(_measure(server, load, options.turns, options.clients))


if __name__ == "__main__":
    main(sys.argv[1:])
