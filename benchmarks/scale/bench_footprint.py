"""How much memory does a node take after a burst of chat turns, and when it is idle again, mapped files included?

    python -m benchmarks.scale.bench_footprint      twelve minutes; needs `make data`

The total is the proportional set size that its processes would have if they were alone on the machine. The kernel's
own figure is lower whenever another program, such as this one, maps the same libraries.
"""

import argparse
import asyncio
import mmap
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from pathlib import Path

import numpy as np

from benchmarks.measurement.http_connection import HttpConnection
from benchmarks.speed.chat_load import CLIENTS, DEFAULTS, ChatLoad, Client, write_histories
from engram.inference.pretrained.recall_model import load_recall_model
from tests.server_process import ServerProcess, find_free_port
from tests.soak.monitor import NodeMonitor

START_S = 3
"""By then, any process that a turn starts is there."""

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


async def _play_turn(load: ChatLoad, port: int) -> None:
    async with HttpConnection.connect(port) as connection:
        await load.play_turn(Client(connection, connection), load.users[0])


def main(arguments: Sequence[str]) -> None:
    """Print the memory right after a burst, of the idle node, and after its next turn."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--users", type=int, default=40)
    parser.add_argument("--burst-s", type=float, default=30)
    parser.add_argument("--idle-s", type=float, default=600)
    options = parser.parse_args(arguments)
    load = ChatLoad(max(options.users, CLIENTS))
    load_recall_model(downloads=True)  # a node that cannot get it would go on without it
    with tempfile.TemporaryDirectory() as folder, ServerProcess(Path(folder), find_free_port(), DEFAULTS) as server:
        asyncio.run(write_histories(load, server.port))
        burst = asyncio.run(load.run([server.port], CLIENTS, load.play_turn, options.burst_s))
        _print_memory(f"after a burst of {len(burst.latencies_s)} turns", server)
        time.sleep(options.idle_s)
        _print_memory("idle", server)
        asyncio.run(_play_turn(load, server.port))
        time.sleep(START_S)
        _print_memory("after one more turn", server)


if __name__ == "__main__":
    main(sys.argv[1:])
