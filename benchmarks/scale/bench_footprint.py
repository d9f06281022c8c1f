"""How much memory does a node with two frontends and the recall model take for one user, mapped files included?

    python -m benchmarks.scale.bench_footprint      five minutes; needs `make data`

The total is the proportional set size that its processes would have if they were alone on the machine. The kernel's
own figure is lower whenever another program, such as this one, maps the same libraries.
"""

import argparse
import asyncio
import itertools
import mmap
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from pathlib import Path

import numpy as np

from benchmarks.measurement.http_connection import HttpConnection
from benchmarks.speed.bench_chat import FRONTENDS
from benchmarks.speed.chat_load import DEFAULTS, ChatLoad, Client, read_metric, write_histories
from engram.inference.pretrained.recall_model import load_recall_model
from tests.server_process import ServerProcess, find_free_port
from tests.soak.monitor import NodeMonitor

FRONTEND_COUNT = 2
IDLE_S = 150
"""By then the weights are given back, and the processes for the model and for LanceDB have ended."""

PRESENT_FILE_PAGE = np.uint64(1 << 63 | 1 << 61)
"""Bits of an entry in /proc/PID/pagemap. Shared memory counts as a file."""


def _list_file_pages(pid: int) -> Iterator[tuple[str, str, int]]:
    """Yield the device, inode and number of each page of a file that is resident in a process."""
    with Path(f"/proc/{pid}/pagemap").open("rb", buffering=0) as pagemap:
        for line in Path(f"/proc/{pid}/maps").read_text().splitlines():
            addresses, _, offset, device, inode = line.split()[:5]
            if inode == "0":
                continue
            start, end, first_page = (int(each, 16) // mmap.PAGESIZE for each in (*addresses.split("-"), offset))
            pagemap.seek(start * PRESENT_FILE_PAGE.nbytes)
            entries = np.frombuffer(pagemap.read((end - start) * PRESENT_FILE_PAGE.nbytes), np.uint64)
            for page in np.flatnonzero(entries & PRESENT_FILE_PAGE == PRESENT_FILE_PAGE).tolist():
                yield device, inode, first_page + page


def _read_anonymous_bytes(pid: int) -> int:
    return 1024 * int(Path(f"/proc/{pid}/smaps_rollup").read_text().partition("Pss_Anon:")[2].split()[0])


def _print_memory(title: str, server: ServerProcess) -> None:
    monitor = NodeMonitor("node", server)
    monitor.sample()
    sizes_bytes = {monitor.titles[pid]: _read_anonymous_bytes(pid) for pid in sorted(monitor.live_pids)}
    file_pages = {page for pid in monitor.live_pids for page in _list_file_pages(pid)}
    sizes_bytes["mapped files and shared memory"] = len(file_pages) * mmap.PAGESIZE
    parts = ", ".join(f"{name}: {size / 1e6:.0f}" for name, size in sizes_bytes.items())
    print(f"{title}: {sum(sizes_bytes.values()) / 1e6:.0f} MB ({parts})", flush=True)


async def _chat(load: ChatLoad, port: int, turn_count: int) -> None:
    while await read_metric(port, FRONTENDS) < FRONTEND_COUNT:  # noqa: ASYNC110 - another process has no event to wait for
        await asyncio.sleep(1)
    await asyncio.sleep(1)  # until that connection counts as closed, so that each frontend gets one of the next two
    async with HttpConnection.connect(port) as first, HttpConnection.connect(port) as second:
        for connection in itertools.islice(itertools.cycle((first, second)), turn_count):
            await load.play_turn(Client(connection, connection), load.users[0])
            await asyncio.sleep(0.5)


def main(arguments: Sequence[str]) -> None:
    """Print the memory right after a chat, and of the idle node."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--turns", type=int, default=100)
    parser.add_argument("--idle-s", type=float, default=IDLE_S)
    options = parser.parse_args(arguments)
    load = ChatLoad(1)
    load_recall_model(downloads=True)  # a node that cannot get it would go on without it
    environ = DEFAULTS | {"ENGRAM_FRONTS": str(FRONTEND_COUNT)}
    with tempfile.TemporaryDirectory() as folder, ServerProcess(Path(folder), find_free_port(), environ) as server:
        asyncio.run(write_histories(load, server.port))
        server.stop()  # frontends usually start when there is a history
        server.start()
        asyncio.run(_chat(load, server.port, options.turns))
        _print_memory(f"after {options.turns} turns", server)
        time.sleep(options.idle_s)
        _print_memory("idle", server)


if __name__ == "__main__":
    main(sys.argv[1:])
