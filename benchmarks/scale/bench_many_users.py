"""What does one user cost among 20 000 and among 200 000?

    python -m benchmarks.scale.bench_many_users            twenty minutes and 5 GB of disk; writes results/many_users.json
    python -m benchmarks.scale.bench_many_users --quick    a few hundred users; writes nothing

Two nodes get the users of `population.py`, and then the same requests in alternating turns, each time about another user.
"""

import argparse
import asyncio
import json
import re
import shutil
import statistics
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from rich.console import Console
from rich.table import Table

from benchmarks.measurement.cpu_time import cpu_time_s, group_written_bytes, wait_idle
from benchmarks.measurement.timing import describe_machine
from benchmarks.scale.population import AGENT, PLANTED, USER_MESSAGES, session_id, user_id, write_population
from engram import __version__
from tests.server_process import ServerProcess, find_free_port

RESULTS = Path(__file__).parents[1] / "results" / "many_users.json"
FORGOTTEN_USERS = 3


class RunSizes(NamedTuple):
    """The users of the two nodes, and how often each request is sent."""

    users: tuple[int, int]
    repeats: int


FULL = RunSizes((20_000, 200_000), repeats=40)
QUICK = RunSizes((200, 400), repeats=3)


class Request(NamedTuple):
    """An HTTP request with a JSON body."""

    method: str
    path: str
    body: object = None


def _build_requests(number: int) -> Mapping[str, Request]:
    """Return the requests about one user, in the order in which they are sent."""
    user, session = user_id(number), session_id(number)
    return {
        "append a message": Request("POST", f"/sessions/{session}/messages", {"role": "user", "content": "My boat leaks."}),
        "context of a session": Request("GET", f"/sessions/{session}/context?query=boat&scope=user"),
        "context of user and agent": Request("GET", f"/context?user_id={user}&agent_id={AGENT}&query=boat"),
        "search of user and agent": Request("POST", "/search", {"user_id": user, "agent_id": AGENT, "query": "boat"}),
        "write a document": Request("PUT", f"/documents/users.{user}/boat", {"value": {"name": "Otter"}, "user_id": user}),
        "search a namespace": Request("POST", "/documents/search", {"prefix": ["users", user], "query": "boat"}),
        "list namespaces": Request("GET", f"/documents/namespaces?user_id={user}"),
        "list sessions": Request("GET", f"/sessions?user_id={user}&agent_id={AGENT}"),
        "latest sessions of the user": Request("GET", f"/sessions?user_id={user}&order=active"),
        "latest sessions of all": Request("GET", "/sessions?order=active"),
        "facts": Request("GET", f"/core-memory?user_id={user}"),
        "statements": Request("GET", f"/users/{user}/knowledge"),
        "shared knowledge": Request("GET", "/knowledge/global"),
        "notes": Request("GET", f"/users/{user}/notes"),
        "counts": Request("GET", f"/users/{user}"),
        "export": Request("GET", f"/export?user_id={user}"),
    }  # fmt: skip


class PopulatedNode:
    """A node with many users, and its figures."""

    def __init__(self, server: ServerProcess, users: int) -> None:
        self.server = server
        self.users = users
        self._wait_s_max = 60 + users / 100
        self.figures: dict[str, float] = {}

    def send(self, request: Request) -> bytes:
        """Return the body of the response; an error status raises."""
        data = None if request.body is None else json.dumps(request.body).encode()
        headers = {} if data is None else {"Content-Type": "application/json"}
        url = self.server.url + request.path
        with urllib.request.urlopen(urllib.request.Request(url, data, headers, method=request.method)) as response:
            return bytes(response.read())

    def measure_start(self) -> None:
        """Build the projections, stop, measure the disk, and start again."""
        messages = self.users * USER_MESSAGES
        self.figures["first start, s"] = self.server.start(within_s=self._wait_s_max)
        self._wait_until(lambda: self._count_long_term_rows() >= messages)
        self._wait_until(self._is_indexed)
        self.server.stop()
        parts = {"log": "raft/engram.db*", "read models": "projections.db*", "LanceDB": "lancedb/**/*"}
        for part, pattern in parts.items():
            size = sum(path.stat().st_size for path in self.server.data.glob(pattern) if path.is_file())
            self.figures[f"bytes a message: {part}"] = size / messages
        self.figures["bytes a message"] = sum(self.figures[f"bytes a message: {part}"] for part in parts)
        self.figures["restart, s"] = self.server.start(within_s=self._wait_s_max)
        wait_idle(self.server, seconds_max=self._wait_s_max)

    def measure_wide_search(self) -> None:
        """Search all users for each planted message, which counts as found among the first ten hits."""
        durations_s, found = [], 0
        for planted in PLANTED:
            started_s = time.perf_counter()
            body = self.send(Request("POST", "/search", {"everybody": True, "query": planted.query, "top_k": 10}))
            durations_s.append(time.perf_counter() - started_s)
            found += any(hit["text"] == planted.text for hit in json.loads(body)["results"])
        self.figures["search of all users: median, s"] = statistics.median(durations_s)
        self.figures["search of all users: slowest, s"] = max(durations_s)
        self.figures[f"search of all users: found of {len(PLANTED)}"] = found
        self.figures["memory of the main process, MB"] = self.server.rss_bytes() / 1e6

    def measure_forgetting(self) -> None:
        """Forget users with three sessions each, and count the bytes written until the node is idle again."""
        written_mb, durations_s = [], []
        for number in range(FORGOTTEN_USERS):
            user = self.users * (number + 1) // (FORGOTTEN_USERS + 1) // 3 * 3 + 2
            before, started_s = group_written_bytes(self.server.pid), time.perf_counter()
            self.send(Request("DELETE", f"/users/{user_id(user)}"))
            durations_s.append(time.perf_counter() - started_s)
            self._wait_until(partial(self._is_gone_from_lance, session_id(user)))
            self._wait_until(self._is_indexed)
            written_mb.append((group_written_bytes(self.server.pid) - before) / 1e6)
        self.figures["forget a user: median, s"] = statistics.median(durations_s)
        self.figures["forget a user: most MB written"] = max(written_mb)

    def measure_request_ms(self, request: Request) -> float:
        """Return the processor time of the main process for one request."""
        before_s = cpu_time_s(self.server.pid)
        self.send(request)
        return 1000 * (cpu_time_s(self.server.pid) - before_s)

    def _is_indexed(self) -> bool:
        return b"rows to index" not in self.send(Request("GET", "/ready"))

    def _count_long_term_rows(self) -> float:
        metrics = self.send(Request("GET", "/metrics")).decode()
        match = re.search(r"^engram_memory_long_term_store_rows_total (\S+)", metrics, re.MULTILINE)
        return 0 if match is None else float(match[1])

    def _is_gone_from_lance(self, text: str) -> bool:
        try:
            paths = (path for path in self.server.data.glob("lancedb/**/*") if path.is_file())
            return not any(text.encode() in path.read_bytes() for path in paths)
        except OSError:  # files are being replaced
            return False

    def _wait_until(self, is_done: Callable[[], bool]) -> None:
        deadline_s = time.perf_counter() + self._wait_s_max
        while not is_done():
            if time.perf_counter() > deadline_s:
                raise TimeoutError(f"LanceDB did not catch up within {self._wait_s_max:g} s")
            time.sleep(1)
        wait_idle(self.server, seconds_max=self._wait_s_max)


def main(arguments: Sequence[str]) -> int:
    """Measure, show a table, and keep the results of a full run."""
    parser = argparse.ArgumentParser(prog="bench_many_users", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--quick", action="store_true", help="a few hundred users, and keep nothing")
    parser.add_argument("--logs", type=Path, metavar="FOLDER", help="keep the generated logs there for the next run")
    options = parser.parse_args(arguments)
    sizes = QUICK if options.quick else FULL
    machine, console = describe_machine(), Console(stderr=True)
    with tempfile.TemporaryDirectory() as name, ExitStack() as stack:
        nodes = [_create_node(Path(name) / str(users), users, options.logs) for users in sizes.users]
        for node in nodes:
            stack.callback(node.server.end)
            console.print(f"{node.users} users: building the projections")
            node.measure_start()
        _measure_requests(nodes, sizes.repeats)
        for node in nodes:
            console.print(f"{node.users} users: searching all, and forgetting some")
            node.measure_wide_search()
            node.measure_forgetting()
    Console().print(_build_table(*nodes))
    if not options.quick:
        results = {node.users: {name: round(value, 3) for name, value in node.figures.items()} for node in nodes}
        report: dict[str, Any] = {"version": __version__, "machine": machine, "results": results}
        RESULTS.write_text(json.dumps(report, indent=2) + "\n")
    return 0


def _create_node(folder: Path, users: int, logs: Path | None) -> PopulatedNode:
    server = ServerProcess(folder, find_free_port())
    source = server.data if logs is None else logs / str(users)
    if not (source / "raft" / "engram.db").exists():
        asyncio.run(write_population(source, users))
    if source != server.data:
        shutil.copytree(source, server.data)
    return PopulatedNode(server, users)


def _measure_requests(nodes: Sequence[PopulatedNode], repeats: int) -> None:
    """Add the median processor time of each request to the nodes' figures. The users have three sessions each."""
    samples: dict[tuple[PopulatedNode, str], list[float]] = {}
    for repeat in range(repeats):
        for node in nodes if repeat % 2 else reversed(nodes):
            for name, request in _build_requests(node.users * repeat // repeats // 6 * 6 + 5).items():
                samples.setdefault((node, name), []).append(node.measure_request_ms(request))
    for (node, name), costs_ms in samples.items():
        node.figures[f"{name}, ms"] = statistics.median(costs_ms)


def _build_table(few: PopulatedNode, many: PopulatedNode) -> Table:
    table = Table("", f"{few.users} users", f"{many.users} users", "ratio")
    for name, value in few.figures.items():
        other = many.figures[name]
        table.add_row(name, f"{value:.2f}", f"{other:.2f}", f"{other / value:.2f}" if value else "")
    return table


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
