"""What do statements cost? A user with 500 of them beside one without, on one node.

    python -m benchmarks.speed.bench_knowledge              a minute; writes nothing
    python -m benchmarks.speed.bench_knowledge --quick      some seconds, less exact

Both users have the same messages and get the same requests, in alternating rounds. Measured is the processor time of the node; the ratio is
the median over the rounds. Every context has a question of its own.
"""

import argparse
import itertools
import statistics
import sys
import tempfile
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import NamedTuple
from urllib.parse import quote

import uvloop
from rich.console import Console
from rich.progress import track
from rich.table import Table

from benchmarks.measurement.cpu_time import cpu_time_s, wait_idle
from benchmarks.measurement.http_connection import build_request
from benchmarks.measurement.random_conversations import ConversationGenerator
from benchmarks.speed.workloads import send_concurrently
from tests.server_process import ServerProcess, find_free_port

SEED = 20261225
STATEMENTS = 500
BATCH = 100
REQUESTS = 20
"""Of one user in one round."""

WITHOUT, WITH = "ann", "ben"

Case = Callable[[str, ConversationGenerator], Sequence[bytes]]
"""Returns the requests of one step of a user."""


class RunSizes(NamedTuple):
    """How many messages each user has, and how often each case is measured."""

    messages: int
    rounds: int


FULL = RunSizes(messages=1_000, rounds=16)
QUICK = RunSizes(messages=100, rounds=2)


class StepCost(NamedTuple):
    """Processor time of one step."""

    without_us: float
    with_us: float
    ratio: float


def main(arguments: Sequence[str]) -> int:
    """Measure and show a table."""
    parser = argparse.ArgumentParser(prog="bench_knowledge", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--quick", action="store_true", help="some seconds, less exact")
    sizes = QUICK if parser.parse_args(arguments).quick else FULL
    cases: Mapping[str, Case] = {
        "a context of 1 000 tokens": partial(_context_requests, 1_000),
        "a context of 8 000 tokens": partial(_context_requests, 8_000),
        "a message": _message_requests,
        "a message, then a context": _turn_requests,
    }
    with (
        tempfile.TemporaryDirectory() as name,
        ServerProcess(Path(name), find_free_port(), {"ENGRAM_FRONTS": "0", "SUMMARIZER": "off"}) as server,
    ):
        _fill_users(server, sizes.messages)
        seeds = itertools.count(SEED + 1)
        costs = {
            what: _measure(server, case, sizes.rounds, next(seeds))
            for what, case in track(cases.items(), "cases", console=Console(stderr=True), transient=True)
        }
        _measure_requests_us(server, [_statements_request(f"/sessions/{WITH}", ConversationGenerator(next(seeds)), 5)])
        costs["the same, with 5 more in the session"] = _measure(server, _turn_requests, sizes.rounds, next(seeds))
        costs["a statement is corrected"] = _measure(server, _correction_requests, sizes.rounds, next(seeds))
    table = Table("", "without, us of processor", f"with {STATEMENTS} statements", "with / without")
    for what, cost in costs.items():
        table.add_row(what, f"{cost.without_us:.0f}", f"{cost.with_us:.0f}", f"{cost.ratio:.2f}")
    Console().print(table)
    return 0


def _fill_users(server: ServerProcess, messages: int) -> None:
    turns = list(ConversationGenerator(SEED).turns(messages))
    for user in (WITHOUT, WITH):
        bodies = [
            {"messages": turns[at : at + BATCH], "session": {"user_id": user}} for at in range(0, messages, BATCH)
        ]
        _measure_requests_us(server, [build_request("POST", f"/sessions/{user}/messages", body) for body in bodies])
    generator = ConversationGenerator(SEED)
    _measure_requests_us(
        server, [_statements_request(f"/users/{WITH}", generator, BATCH) for _ in range(STATEMENTS // BATCH)]
    )


def _statements_request(path: str, generator: ConversationGenerator, count: int) -> bytes:
    """Return a request with statements in the words of the messages, so that questions share words with them."""
    statements = [
        {"relation": " ".join(generator.query().split()[:2]), "object": " ".join(generator.query().split()[:4])}
        for _ in range(count)
    ]
    return build_request("POST", f"{path}/knowledge", {"statements": statements})


def _context_requests(max_tokens: int, user: str, generator: ConversationGenerator) -> Sequence[bytes]:
    return [build_request("GET", f"/sessions/{user}/context?max_tokens={max_tokens}&query={quote(generator.query())}")]


def _message_requests(user: str, generator: ConversationGenerator) -> Sequence[bytes]:
    return [build_request("POST", f"/sessions/{user}/messages", {"role": "user", "content": generator.text()})]


def _turn_requests(user: str, generator: ConversationGenerator) -> Sequence[bytes]:
    return [*_message_requests(user, generator), *_context_requests(8_000, user, generator)]


def _correction_requests(user: str, generator: ConversationGenerator) -> Sequence[bytes]:
    statement = {"id": "plan", "relation": "plan", "object": generator.query()}
    return [build_request("POST", f"/users/{user}/knowledge", {"statements": [statement]})]


def _measure(server: ServerProcess, case: Case, rounds: int, seed: int) -> StepCost:
    generators = {user: ConversationGenerator(seed) for user in (WITHOUT, WITH)}
    spent_us: dict[str, list[float]] = {WITHOUT: [], WITH: []}
    wait_idle(server, seconds_max=rounds / 4)
    for number in range(rounds):
        # The second one finds the words of the question in caches: each is the second one in half of the rounds.
        for user in (WITHOUT, WITH) if number % 2 else (WITH, WITHOUT):
            requests = [request for _ in range(REQUESTS) for request in case(user, generators[user])]
            spent_us[user].append(_measure_requests_us(server, requests) / REQUESTS)
    without_us, with_us = (
        [statistics.fmean(spent_us[user][at : at + 2]) for at in range(0, rounds, 2)] for user in (WITHOUT, WITH)
    )
    ratios = [cost_us / base_us for base_us, cost_us in zip(without_us, with_us, strict=True)]
    return StepCost(*map(statistics.median, (without_us, with_us, ratios)))


def _measure_requests_us(server: ServerProcess, requests: Sequence[bytes]) -> float:
    """Send requests; return their processor time in microseconds."""
    before_s = cpu_time_s(server.pid)
    uvloop.run(send_concurrently(server.port, [requests], lambda _: None))
    return (cpu_time_s(server.pid) - before_s) * 1e6


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
