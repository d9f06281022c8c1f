"""The processor time of a user's first search after a rebuild, compared with another revision.

    python -m benchmarks.speed.bench_first_search --against REV            about three minutes; needs `make data`
    python -m benchmarks.speed.bench_first_search --against REV --quick    one small round

The user has 2 010 short sessions of LoCoMo. A rebuild drops their saved indexes, so the search indexes every message.
The revisions take turns. Measured is the main process: until it answers, and until it is idle, having saved the indexes.
The recall model is off, so the other revision must have that setting: 0.4.0 or later.
"""

import argparse
import itertools
import json
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

import uvloop
from rich.console import Console
from rich.table import Table

from benchmarks.measurement.cpu_time import cpu_time_s, wait_idle
from benchmarks.measurement.http_connection import HttpConnection, build_request, session_path
from benchmarks.speed.bench_revision import check_out
from benchmarks.speed.exchanges import load_exchanges
from benchmarks.speed.workloads import send_concurrently
from tests.server_process import PROJECT, ServerProcess, find_free_port
from tools.public_data import CONVERSATIONS_DIR

SESSIONS, QUICK_SESSIONS = 2_010, 20
ROUNDS = 5
CONNECTIONS = 4

USER = "ann"
FACT = "My sailing boat is called Otter."
QUESTION = "What is my sailing boat called?"


class SearchCost(NamedTuple):
    """Seconds of processor time, from the request on."""

    until_answered_s: float
    until_idle_s: float


def main(arguments: Sequence[str]) -> int:
    """Measure, and show a table."""
    parser = argparse.ArgumentParser(prog="bench_first_search", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--against", required=True, metavar="REV", help="the git revision to compare with")
    parser.add_argument("--messages", type=int, default=2, help="of each session (default: %(default)s)")
    parser.add_argument("--quick", action="store_true", help="one small round")
    options = parser.parse_args(arguments)
    try:
        requests = _build_history(QUICK_SESSIONS if options.quick else SESSIONS, options.messages)
    except FileNotFoundError as error:
        parser.error(f"{error.filename} is missing: run `make data`")
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        sources = {"current": PROJECT, "baseline": check_out(options.against, folder / "source")}
        nodes = {source: _write_history(source, folder / label, requests) for label, source in sources.items()}
        costs: dict[Path, list[SearchCost]] = {source: [] for source in nodes}
        for _ in range(1 if options.quick else ROUNDS):
            for source, node in nodes.items():
                costs[source].append(_search_after_rebuild(source, node))
    current, baseline = costs.values()
    Console().print(_build_table(current, baseline, options.against))
    return 0


def _build_history(session_count: int, message_count: int) -> list[bytes]:
    """Return a request for each session. The one in the middle begins with the fact."""
    texts = itertools.cycle(text for exchange in load_exchanges("short", CONVERSATIONS_DIR) for text in exchange)
    requests = []
    for number in range(session_count):
        roles = itertools.islice(itertools.cycle(("user", "assistant")), message_count)
        messages = [{"role": role, "content": next(texts)} for role in roles]
        if number == session_count // 2:
            messages[0]["content"] = FACT
        body = {"messages": messages, "session": {"user_id": USER}}
        requests.append(build_request("POST", session_path(f"chat-{number}", "/messages"), body))
    return requests


def _write_history(source: Path, folder: Path, requests: Sequence[bytes]) -> ServerProcess:
    """Return a stopped node of this source that has the history."""
    with ServerProcess(folder, find_free_port(), {"PYTHONPATH": str(source), "ENGRAM_RECALL_MODEL": "off"}) as node:
        connections = [requests[first::CONNECTIONS] for first in range(CONNECTIONS)]
        uvloop.run(send_concurrently(node.port, connections, lambda _: None))
        wait_idle(node)
        node.stop()
    return node


def _search_after_rebuild(source: Path, node: ServerProcess) -> SearchCost:
    command = [sys.executable, "-m", "engram", "rebuild", "projections", "--data-dir", str(node.data)]
    subprocess.run(command, cwd=node.data.parent, env={"PYTHONPATH": str(source)}, check=True, capture_output=True)
    with node:
        began_s = cpu_time_s(node.pid)
        best_text = uvloop.run(_search(node.port))
        answered_s = cpu_time_s(node.pid)
        assert best_text == FACT, "the search misses the fact"
        wait_idle(node)
        cost = SearchCost(answered_s - began_s, cpu_time_s(node.pid) - began_s)
        node.stop()
    return cost


async def _search(port: int) -> str:
    async with HttpConnection.connect(port) as connection:
        response = await connection.send(build_request("POST", "/search", {"user_id": USER, "query": QUESTION}))
    return str(json.loads(response.body)["results"][0]["text"])


def _build_table(current: Sequence[SearchCost], baseline: Sequence[SearchCost], revision: str) -> Table:
    table = Table("", "this checkout", revision, "ratio", title="Seconds of processor time, medians")
    for field, label in enumerate(("until answered", "until idle")):
        ratios = [ours[field] / theirs[field] for ours, theirs in zip(current, baseline, strict=True)]
        table.add_row(
            label,
            *(f"{statistics.median(cost[field] for cost in costs):.2f}" for costs in (current, baseline)),
            f"{statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})",
        )
    return table


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
