"""Does a request cost more than it did in another revision?

    python -m benchmarks.speed.bench_revision --against REV                   five rounds, ten minutes; writes nothing
    python -m benchmarks.speed.bench_revision --against REV --only context    the lines that have this in their name
    TEST_RECALL_MODEL=minilm python -m benchmarks.speed.bench_revision ...    both use the recall model, if they have it
    python -m benchmarks.speed.bench_revision --against REV --quick           one small round, which leaves out deferred work

A node of this checkout and one of the other revision run side by side and are measured in short alternating turns, so that changes in
the machine's speed affect both equally. Measured is the processor time of all processes of a node. Lines "with the client" add that of
the Python client of the same revision. A node defers some of the work of a write, so after writes the measurement goes on until that is
done; what an idle node uses in as much time is subtracted.

The ratio is taken within each round; the median of the rounds is shown with the lowest and the highest. The last line compares durable
writes per second, so there a higher ratio is better. The gain is above 1 wherever this checkout is better.
"""

import argparse
import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from typing import NamedTuple

import uvloop
from rich.console import Console
from rich.progress import track
from rich.table import Table

from benchmarks.measurement.cpu_time import tree_cpu_time_s, wait_idle
from benchmarks.measurement.http_connection import build_request, session_path
from benchmarks.measurement.random_conversations import ConversationGenerator
from benchmarks.speed.workloads import send_concurrently
from tests.server_process import PROJECT, ServerProcess, find_free_port

SEED = 20260601
READER = "reader"
TALKER = "talker"
SESSION_MESSAGES = 6

TURN_REQUESTS = 50
"""Requests that one server gets before the other one gets the same: they take a fraction of a second."""

WRITERS = 64
WRITER_TURNS = 4
CONCURRENT_WRITE = f"write, {WRITERS} connections"
THROUGHPUT = f"writes per second, {WRITERS} connections"


class RunSizes(NamedTuple):
    """The sizes of a run."""

    rounds: int
    requests: int
    """Of one kind in each round."""
    stored: int
    """Messages of the session that is read, of the user who is read, and that user's memories of mem0."""
    deferred_s: float
    """The longest that a node defers work after a write: rows wait ten seconds for LanceDB."""
    idle_s: float
    """For how long an idle node is measured."""


FULL = RunSizes(rounds=5, requests=600, stored=1_000, deferred_s=11.0, idle_s=5.0)
QUICK = RunSizes(rounds=1, requests=40, stored=100, deferred_s=0.0, idle_s=0.0)


class Revision:
    """The node and the Python client of one revision."""

    def __init__(self, server: ServerProcess, client: subprocess.Popen[str]) -> None:
        self.server = server
        self.idle_share = 0.0
        """The share of a processor that the node uses while it has nothing to do."""
        self.client_s = 0.0
        """The processor time of the client's calls so far."""
        self.busy_s = 0.0
        """For how long the node has been answering requests so far."""
        self._client = client

    def send(self, connections: Sequence[Sequence[bytes]]) -> None:
        """Send each list of requests over a connection of its own, without the client."""
        self.busy_s += uvloop.run(send_concurrently(self.server.port, connections, lambda _: None)).run_s

    def call(self, name: str, user_id: str, texts: Sequence[str]) -> None:
        """Have the client make a call of `client_calls` with each text."""
        assert self._client.stdout is not None
        started_s = time.perf_counter()
        print(json.dumps([name, user_id, texts]), file=self._client.stdin, flush=True)
        self.client_s += float(self._client.stdout.readline())
        self.busy_s += time.perf_counter() - started_s

    def used_s(self) -> float:
        """Return a clock of the processor time of node and client, which stands still while the node is idle."""
        waited_s = time.perf_counter() - self.busy_s
        return tree_cpu_time_s(self.server.pid) + self.client_s - self.idle_share * waited_s


class Workload(NamedTuple):
    """The requests of one line of the table."""

    name: str
    requests: int
    turns: Sequence[Callable[[Revision], None]]
    is_writing: bool = False


class Figures(NamedTuple):
    """A figure of this checkout, and of the other revision."""

    current: float
    baseline: float


def main(arguments: Sequence[str]) -> int:
    """Measure and show a table."""
    parser = argparse.ArgumentParser(prog="bench_revision", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--against", required=True, metavar="REV", help="the git revision to compare with")
    parser.add_argument("--quick", action="store_true", help="one small round")
    parser.add_argument("--rounds", type=int, help="more of them, where they spread")
    parser.add_argument("--only", nargs="+", default=[""], metavar="TEXT", help="the lines with one of these texts")
    options = parser.parse_args(arguments)
    sizes = QUICK if options.quick else FULL
    sizes = sizes._replace(rounds=options.rounds or sizes.rounds)
    rounds: list[dict[str, Figures]] = []
    with tempfile.TemporaryDirectory() as name, ExitStack() as stack:
        folder = Path(name)
        sources = {"here": PROJECT, "there": check_out(options.against, folder / "source", "client")}
        revisions = [stack.enter_context(_start(source, folder / place)) for place, source in sources.items()]
        _prepare(revisions, sizes)
        for number in track(range(sizes.rounds), "rounds", console=Console(stderr=True), transient=True):
            rounds.append({})
            for workload in _build_workloads(number, sizes):
                if any(text in workload.name for text in options.only):
                    rounds[-1] |= _compare(revisions, workload, number, sizes)
    if not rounds[0]:
        parser.error(f"no line has {' or '.join(options.only)} in its name")
    Console().print(_build_table(options.against, rounds))
    return 0


def check_out(revision: str, folder: Path, *other_folders: str) -> Path:
    """Write the server's files of `revision`, and those in `other_folders`, into `folder` and return it."""
    folder.mkdir()
    archive = subprocess.run(
        ["git", "archive", revision, "engram", *other_folders], cwd=PROJECT, check=True, capture_output=True
    )
    subprocess.run(["tar", "-x"], cwd=folder, input=archive.stdout, check=True)
    return folder


@contextmanager
def _start(source: Path, folder: Path) -> Iterator[Revision]:
    program = Path(__file__).with_name("client_calls.py")
    environ = {**os.environ, "PYTHONPATH": str(source / "client")}
    with (
        ServerProcess(folder, find_free_port(), {"PYTHONPATH": str(source)}) as server,
        subprocess.Popen(
            [sys.executable, program, server.url], env=environ, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        ) as client,
    ):
        yield Revision(server, client)


def _prepare(revisions: Sequence[Revision], sizes: RunSizes) -> None:
    """Store what is read, have everything loaded that a first request loads, and measure the idle nodes."""
    generator = ConversationGenerator(SEED - 1)
    turns = list(generator.turns(sizes.stored))
    texts, queries = [turn["content"] for turn in turns], [generator.query()]
    for revision in revisions:
        revision.send([_build_batches(READER, turns), _build_conversations(turns)])
        for name in ("write", "mem0 add"):
            revision.call(name, READER, texts)
        for name in ("search", "mem0 search", "context"):
            revision.call(name, READER, queries)
    _wait_for_deferred_work(revisions, sizes)
    if sizes.idle_s:
        before_s = [revision.used_s() for revision in revisions]
        time.sleep(sizes.idle_s)
        for revision, start_s in zip(revisions, before_s, strict=True):
            revision.idle_share = (revision.used_s() - start_s) / sizes.idle_s


def _wait_for_deferred_work(revisions: Sequence[Revision], sizes: RunSizes) -> None:
    time.sleep(sizes.deferred_s)
    for revision in revisions:
        wait_idle(revision.server)


def _compare(revisions: Sequence[Revision], workload: Workload, number: int, sizes: RunSizes) -> dict[str, Figures]:
    """Give both revisions the same requests in turn; which one goes first alternates."""
    is_concurrent = workload.name == CONCURRENT_WRITE
    used_before_s, busy_before_s = [each.used_s() for each in revisions], [each.busy_s for each in revisions]
    for turn, run in enumerate(workload.turns):
        for revision in revisions if (turn + number) % 2 == 0 else reversed(revisions):
            run(revision)
            if is_concurrent:  # or its background work would lower the other's writes per second
                wait_idle(revision.server)
    if workload.is_writing:
        _wait_for_deferred_work(revisions, sizes)
    used_s = [each.used_s() - before_s for each, before_s in zip(revisions, used_before_s, strict=True)]
    busy_s = [each.busy_s - before_s for each, before_s in zip(revisions, busy_before_s, strict=True)]
    figures = {workload.name: Figures(*(1e6 * seconds / workload.requests for seconds in used_s))}
    if is_concurrent:
        figures[THROUGHPUT] = Figures(*(workload.requests / seconds for seconds in busy_s))
    return figures


def _build_workloads(number: int, sizes: RunSizes) -> list[Workload]:
    """Return the workloads of a round."""
    generator, requests = ConversationGenerator(SEED + number), sizes.requests
    turns = list(generator.turns(requests))
    texts, queries = [turn["content"] for turn in turns], [generator.query() for _ in range(requests)]
    context = session_path(READER, "/context?max_tokens=4000")
    return [
        _plan_requests("/health", [build_request("GET", "/health")] * 4 * requests),
        _plan_requests("write", [build_request("POST", session_path(f"write-{number}", "/messages"), turn) for turn in turns], is_writing=True),
        _plan_requests("write of a hundred", _build_batches(f"batches-{number}", list(generator.turns(sizes.stored))), is_writing=True),
        _plan_requests("search", [build_request("POST", session_path(READER, "/search"), {"query": query, "top_k": 10}) for query in queries]),
        _plan_requests("context", [build_request("GET", f"{context}&query={_quote_query(query)}") for query in queries]),
        _plan_requests("context of many sessions", [build_request("GET", f"/context?user_id={TALKER}&query={_quote_query(query)}") for query in queries]),
        _plan_requests("context without a query", [build_request("GET", context)] * requests),
        _plan_calls("write", f"writer-{number}", texts, is_writing=True),
        _plan_calls("search", READER, queries),
        _plan_calls("mem0 search", READER, queries),
        _plan_calls("context", READER, queries),
        _plan_calls("add, context, add", f"talker-{number}", texts, is_writing=True),
        _plan_concurrent_writes(generator, number, max(1, requests // 12)),
    ]  # fmt: skip


def _plan_requests(name: str, requests: Sequence[bytes], *, is_writing: bool = False) -> Workload:
    turns = [partial(Revision.send, connections=[part]) for part in _split(requests, TURN_REQUESTS)]
    return Workload(name, len(requests), turns, is_writing)


def _plan_calls(name: str, user_id: str, texts: Sequence[str], *, is_writing: bool = False) -> Workload:
    turns = [partial(Revision.call, name=name, user_id=user_id, texts=part) for part in _split(texts, TURN_REQUESTS)]
    return Workload(f"{name}, with the client", len(texts), turns, is_writing)


def _plan_concurrent_writes(generator: ConversationGenerator, number: int, messages: int) -> Workload:
    """Return the writes of many connections, each of which writes `messages` in a turn, to a session of its own."""
    turns = []
    for turn in range(WRITER_TURNS):
        paths = [session_path(f"writer-{number}-{turn}-{writer}", "/messages") for writer in range(WRITERS)]
        writes = [[build_request("POST", path, message) for message in generator.turns(messages)] for path in paths]
        turns.append(partial(Revision.send, connections=writes))
    return Workload(CONCURRENT_WRITE, WRITER_TURNS * WRITERS * messages, turns, is_writing=True)


def _build_batches(session: str, turns: Sequence[dict[str, str]]) -> list[bytes]:
    return [
        build_request("POST", session_path(session, "/messages"), {"messages": each}) for each in _split(turns, 100)
    ]


def _build_conversations(turns: Sequence[dict[str, str]]) -> list[bytes]:
    """Return the writes of a user's history in short sessions."""
    return [
        build_request(
            "POST",
            session_path(f"{TALKER}-past-{number}", "/messages"),
            {"messages": each, "session": {"user_id": TALKER}},
        )
        for number, each in enumerate(_split(turns, SESSION_MESSAGES))
    ]


def _split[T](items: Sequence[T], size: int) -> list[Sequence[T]]:
    return [items[start : start + size] for start in range(0, len(items), size)]


def _quote_query(query: str) -> str:
    return query.replace(" ", "%20").replace("?", "%3F")


def _build_table(revision: str, rounds: Sequence[dict[str, Figures]]) -> Table:
    table = Table("us of processor time", "here", revision, "ratio", "lowest", "highest", "gain")
    for question in rounds[0]:
        current, baseline = zip(*(costs[question] for costs in rounds), strict=True)
        ratios = [mine / other for mine, other in zip(current, baseline, strict=True)]
        ratio = statistics.median(ratios)
        table.add_row(
            question,
            f"{statistics.median(current):.0f}",
            f"{statistics.median(baseline):.0f}",
            *(f"{value:.2f}" for value in (ratio, min(ratios), max(ratios))),
            f"{ratio if question == THROUGHPUT else 1 / ratio:.2f}",
        )
    return table


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
