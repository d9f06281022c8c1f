"""What does learning cost a write, and what do notes cost a context?

    python -m benchmarks.speed.bench_learning              two minutes; writes nothing
    python -m benchmarks.speed.bench_learning --quick      a minute, less exact

Writes go to a node without a model, and to one that learns with a scripted model that answers after a second. Contexts are those of a
user with 1 000 notes among 2 000 messages in 40 sessions, with `profile=false` and without. The turns of each pair alternate, so that other
programs on the machine disturb both equally; a ratio is the median of the ratios within the pairs.
"""

import argparse
import json
import os
import statistics
import sys
import tempfile
import threading
import urllib.request
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from itertools import cycle
from pathlib import Path
from typing import Any, NamedTuple, get_args
from urllib.parse import urlencode

import uvloop
from rich.console import Console
from rich.progress import track
from rich.table import Table

from benchmarks.measurement.cpu_time import cpu_time_s, wait_idle
from benchmarks.measurement.http_connection import build_request, session_path
from benchmarks.measurement.random_conversations import ConversationGenerator
from benchmarks.speed.workloads import UnexpectedResponseError, send_concurrently
from engram.learning.notes import NoteKind
from tests.fake_note_taker import FakeNoteTaker
from tests.server_process import ServerProcess, find_free_port

SEED = 20261226
ANSWER_S = 1.0
IDLE_S_MAX = 5.0
SESSIONS, SESSION_MESSAGES = 40, 50
NOTE_EVERY = 2
"""One in so many messages has a note."""
NOTES_MIN = 990
"""The texts are random, so the node's validation may drop a few of the 1 000 notes."""
LEARN_REQUESTS_MAX = 10
USER = "someone"


class RunSizes(NamedTuple):
    """How many pairs of turns each case has, and how many requests are in a turn."""

    pairs: int
    writes: int
    contexts: int


FULL = RunSizes(pairs=16, writes=80, contexts=10)
QUICK = RunSizes(pairs=4, writes=48, contexts=3)


class TurnResult(NamedTuple):
    """The times of one turn, in milliseconds for a request."""

    median_ms: float
    elapsed_ms: float
    """The inverse of the throughput."""
    processor_ms: float


Pairs = Sequence[tuple[TurnResult, TurnResult]]
"""Without learning, and with it."""


def main(arguments: Sequence[str]) -> int:
    """Measure and show a table."""
    parser = argparse.ArgumentParser(prog="bench_learning", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--quick", action="store_true", help="a minute, less exact")
    sizes = QUICK if parser.parse_args(arguments).quick else FULL
    generator, load_before = ConversationGenerator(SEED), os.getloadavg()[0]
    with tempfile.TemporaryDirectory() as name, FakeNoteTaker() as model:
        environ = {key: value for key, value in model.environment.items() if key != "KNOWLEDGE_DELAY_S"}
        with ServerProcess(Path(name) / "contexts", find_free_port(), environ) as server:
            _store_user(server, generator)
            contexts = dict(_compare_contexts(server, generator, sizes))
        model.requests.clear()
        model.override = _answer_slowly
        with (
            ServerProcess(Path(name) / "plain", find_free_port()) as plain,
            ServerProcess(Path(name) / "learning", find_free_port(), environ) as learning,
        ):
            writes = dict(_compare_writes(plain, learning, generator, sizes))
    console = Console(width=None if sys.stdout.isatty() else 150)
    console.print(_build_table(writes | contexts))
    console.print(
        f"{len(model.requests)} calls of the model during the writes; load {load_before:.1f} before and "
        f"{os.getloadavg()[0]:.1f} after, on {len(os.sched_getaffinity(0))} cores"
    )
    return 0


def _answer_slowly(_prompt: str) -> None:
    threading.Event().wait(ANSWER_S)


def _build_messages(generator: ConversationGenerator, size: int, kinds: Iterator[str]) -> list[dict[str, str]]:
    """Return messages of which every NOTE_EVERY-th gets a note."""
    messages = [{"role": turn["role"], "content": turn["content"]} for turn in generator.turns(size)]
    for message in messages[::NOTE_EVERY]:
        message["content"] += f" [{next(kinds)}] {generator.query()} {generator.query()}"
    return messages


def _request_json(server: ServerProcess, method: str, path: str) -> Any:
    with urllib.request.urlopen(urllib.request.Request(f"{server.url}{path}", method=method)) as response:
        return json.load(response)


def _store_user(server: ServerProcess, generator: ConversationGenerator) -> None:
    """Write the user's sessions and have them read."""
    kinds = cycle(get_args(NoteKind))
    requests = [
        build_request(
            "POST",
            session_path(f"stored-{number}", "/messages"),
            {"messages": _build_messages(generator, SESSION_MESSAGES, kinds), "session": {"user_id": USER}},
        )
        for number in range(SESSIONS)
    ]
    _measure_turn(server, [requests])
    learn = partial(_request_json, server, "POST", f"/users/{USER}/learn?wait=50&after=0")
    progress = learn()
    for _ in range(LEARN_REQUESTS_MAX - 1):
        if progress["pending_messages"]:
            progress = learn()
    if progress["pending_messages"] or len(progress["notes"]) < NOTES_MIN:
        raise UnexpectedResponseError(f"{len(progress['notes'])} notes, {progress['pending_messages']} unread messages")
    if "Noted: " not in _request_json(server, "GET", session_path("stored-0", "/context?scope=user"))["context"]:
        raise UnexpectedResponseError("the context has no note")
    wait_idle(server, seconds_max=IDLE_S_MAX)


def _compare_contexts(
    server: ServerProcess, generator: ConversationGenerator, sizes: RunSizes
) -> Iterator[tuple[str, Pairs]]:
    def measure(parameters: dict[str, str]) -> TurnResult:
        queries = [
            urlencode({"scope": "user", "query": generator.query(), **parameters}) for _ in range(sizes.contexts)
        ]
        path = session_path(f"stored-{SESSIONS - 1}", "/context")
        return _measure_turn(server, [[build_request("GET", f"{path}?{query}") for query in queries]])

    for case, budget in (("context, default budget", {}), ("context, 2 000 tokens", {"max_tokens": "2000"})):
        yield case, _alternate(case, partial(measure, {**budget, "profile": "false"}), partial(measure, budget), sizes)


def _compare_writes(
    plain: ServerProcess, learning: ServerProcess, generator: ConversationGenerator, sizes: RunSizes
) -> Iterator[tuple[str, Pairs]]:
    """Each connection is a user with one session. Full batches are read at once, so the model is busy most of the time."""
    kinds = cycle(get_args(NoteKind))

    def measure(server: ServerProcess, connections: int) -> TurnResult:
        requests = [
            [
                build_request("POST", session_path(name, "/messages"), {**message, "session": {"user_id": name}})
                for message in _build_messages(generator, sizes.writes // connections, kinds)
            ]
            for name in (f"writer-{connections}-{number}" for number in range(connections))
        ]
        return _measure_turn(server, requests)

    for server in (plain, learning):
        wait_idle(server, seconds_max=IDLE_S_MAX)
    for case, connections in (("write, 1 connection", 1), ("write, 8 connections", 8)):
        yield (
            case,
            _alternate(case, partial(measure, plain, connections), partial(measure, learning, connections), sizes),
        )


def _alternate(case: str, first: Callable[[], TurnResult], second: Callable[[], TurnResult], sizes: RunSizes) -> Pairs:
    """Measure pairs of turns, each pair in the other order; the first only warms up."""
    pairs = []
    for number in track(range(sizes.pairs + 1), case, console=Console(stderr=True), transient=True):
        results = {measure: measure() for measure in ((first, second) if number % 2 else (second, first))}
        pairs.append((results[first], results[second]))
    return pairs[1:]


def _measure_turn(server: ServerProcess, requests: Sequence[Sequence[bytes]]) -> TurnResult:
    before_s = cpu_time_s(server.pid)
    timing = uvloop.run(send_concurrently(server.port, requests, lambda _: None))
    processor_s, size = cpu_time_s(server.pid) - before_s, len(timing.latencies_s)
    return TurnResult(timing.quantile_ms(0.5), 1000 * timing.run_s / size, 1000 * processor_s / size)


def _build_table(cases: dict[str, Pairs]) -> Table:
    table = Table("case", "time of a request", "ms without", "ms with", "ratio", "quartiles of the ratio")
    for case, pairs in cases.items():
        for position, label in enumerate(("median latency", "1 / throughput", "processor")):
            without, with_learning = ([turn[position] for turn in side] for side in zip(*pairs, strict=True))
            ratios = [more / less for less, more in zip(without, with_learning, strict=True)]
            low, middle, high = statistics.quantiles(ratios, n=4)
            medians = (f"{statistics.median(times):.2f}" for times in (without, with_learning))
            table.add_row(case, label, *medians, f"{middle:.2f}", f"{low:.2f} to {high:.2f}")
    return table


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
