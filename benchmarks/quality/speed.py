"""How long do search and context take over HTTP while very much is stored? On the messages and questions of the data.

    python -m benchmarks.quality.speed --data longmemeval_s.json --data locomo10.json --output-dir out --start-engram

The messages of all data sets, repeated as often as needed, fill sessions of 500 until the wanted number is stored; the first
forty sessions belong to one user: a scope of 20 000 messages. Then the questions of the data are asked, in one of those
sessions or in all of them. Writes speed_metrics.json. benchmarks/README.md says more.
"""

import argparse
import itertools
import random
import statistics
import sys
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import NamedTuple
from urllib.parse import quote

from rich.console import Console
from rich.progress import track

from benchmarks.measurement.timing import describe_machine
from benchmarks.quality import servers
from benchmarks.quality.beam import DEFAULT_FIELD_NAMES, BeamSelection, load_beam
from benchmarks.quality.client import OK, HttpClient, MemoryClient, Message, ServerError
from benchmarks.quality.data import (
    LOCOMO_KINDS,
    Haystack,
    InvalidDatasetError,
    Turn,
    load_locomo,
    load_longmemeval,
    read_json,
)
from benchmarks.quality.metrics import SpeedMetrics, compute_percentiles
from benchmarks.quality.options import CONTEXT_TOKENS, add_server_options, add_timeout_options, make_integer_parser
from benchmarks.quality.report import print_latencies, print_targets
from benchmarks.quality.results import to_pretty_json, write_atomically
from benchmarks.quality.targets import CONTEXT, SCOPE_SEARCH, SESSION_SEARCH, check_speed_targets

PROG = "quality_speed"
EXIT_BAD_INPUT = 2

SESSION_MESSAGES = 500
USER_SESSIONS = 40
"""Sessions of the one user who has many: 20 000 messages."""
SEARCHED_SESSIONS = 20
"""How many of those are searched; each is searched once before, because the first search builds the index."""
USER = "someone"

WIDE_SHARE, BUDGET_SHARE = 5, 4
"""Divisors of the number of requests: for searches of the whole scope, and for contexts of each budget."""
TOP_K = 10
MESSAGE_CHARACTERS_MAX = 60_000
"""Longer messages are cut, so that they have less than 256 KiB: a character has up to four bytes."""


class TimedRequest(NamedTuple):
    """A request whose time is measured."""

    method: str
    path: str
    body: object = None


def main(arguments: Sequence[str]) -> int:
    """Fill, ask, write down; return the exit code."""
    options = _build_parser().parse_args(arguments)
    try:
        turns, questions = load_turns_and_questions(options.data)
        options.output_dir.mkdir(parents=True, exist_ok=True)
        with servers.connect_to_server(options) as memory:
            speed = measure(options, memory, turns, questions)
    except (InvalidDatasetError, ServerError, OSError) as error:
        sys.stderr.write(f"{PROG}: {error}\n")
        return EXIT_BAD_INPUT
    write_atomically(options.output_dir / "speed_metrics.json", to_pretty_json(speed))
    console = Console()
    print_latencies(speed, console)
    print_targets({"speed": speed.aims}, console)
    return 0


def load_turns_and_questions(paths: Sequence[Path]) -> tuple[list[Turn], list[str]]:
    """Return all that was said and asked in some data sets, at least one of each.

    Raises:
        InvalidDatasetError: There is nothing, or its format is unknown.
    """
    haystacks = [haystack for path in paths for haystack in load_dataset(path)]
    turns = [turn for haystack in haystacks for turn in haystack.turns]
    questions = [question.text for haystack in haystacks for question in haystack.questions]
    if not turns or not questions:
        raise InvalidDatasetError("the data has no message, or no question")
    return turns, questions


def load_dataset(path: Path) -> list[Haystack]:
    """Return the conversations of a file of LongMemEval or LoCoMo, or of BEAM in any form that has its questions.

    Raises:
        InvalidDatasetError: It is none of them.
    """
    data = None if path.is_dir() else read_json(path)
    first = data[0] if isinstance(data, list) and data and isinstance(data[0], dict) else {}
    if "haystack_sessions" in first:
        return load_longmemeval(path)
    if "qa" in first:
        return load_locomo(path, None, frozenset(LOCOMO_KINDS))
    return load_beam(BeamSelection(path, "auto", "", dict.fromkeys(DEFAULT_FIELD_NAMES, ""), 0))[0]


def measure(
    options: argparse.Namespace, memory: MemoryClient, turns: Sequence[Turn], questions: Sequence[str]
) -> SpeedMetrics:
    """Fill the memory, ask, and return the numbers; forget what was written."""
    sessions = max(1, options.messages // SESSION_MESSAGES)
    endless_turns = itertools.cycle(turns)
    started_s = time.perf_counter()
    names, characters = [], []
    for number in track(range(sessions), "writing", console=Console(stderr=True), transient=True):
        name = memory.open_session(f"quality-speed-{number}", USER if number < USER_SESSIONS else None)
        messages = _to_messages(itertools.islice(endless_turns, SESSION_MESSAGES))
        memory.write(name, messages)
        names.append(name)
        characters += [len(message.content) for message in messages]
    memory.wait_until_embedded(
        options.queue_metric_name,
        timeout_s=options.wait_timeout_secs,
        settle_s=options.queue_settle_secs,
        poll_s=options.queue_poll_interval_secs,
    )
    filled_s = time.perf_counter() - started_s
    times_ms = _time_all_requests(options, names, questions)
    rss_mb = memory.rss_mb()
    for name in () if options.keep_sessions or options.start_engram else names:
        memory.delete_session(name)
    spreads = {name: compute_percentiles(values) for name, values in times_ms.items()}
    return SpeedMetrics(
        files=[path.name for path in options.data],
        messages=sessions * SESSION_MESSAGES,
        sessions=sessions,
        characters=round(statistics.fmean(characters), 1),
        messages_per_s=round(sessions * SESSION_MESSAGES / filled_s, 1),
        times_ms=spreads,
        requests={name: len(values) for name, values in times_ms.items()},
        rss_mb=rss_mb,
        aims=check_speed_targets(spreads, rss_mb),
        machine=describe_machine(),
    )


def _to_messages(turns: Iterator[Turn]) -> list[Message]:
    return [
        Message(
            str(position),
            turn.role,
            turn.text[:MESSAGE_CHARACTERS_MAX],
            None if turn.when is None else turn.when.isoformat(),
        )
        for position, turn in enumerate(turns)
    ]


def _time_all_requests(
    options: argparse.Namespace, names: Sequence[str], questions: Sequence[str]
) -> dict[str, list[float]]:
    """Return the time of each request in milliseconds, by kind of request."""
    rng = random.Random(1)
    searched_sessions = names[: min(USER_SESSIONS, len(names))][:: max(1, USER_SESSIONS // SEARCHED_SESSIONS)]
    http = HttpClient(options.engram_url, options.timeout_secs)

    def search(name: str, scope: str) -> TimedRequest:
        body = {"query": rng.choice(questions), "top_k": TOP_K, "scope": scope}
        return TimedRequest("POST", f"/sessions/{name}/search", body)

    def context(budget: int) -> TimedRequest:
        query = f"max_tokens={budget}&query={quote(rng.choice(questions), safe='')}"
        return TimedRequest("GET", f"/sessions/{rng.choice(searched_sessions)}/context?{query}")

    requests_by_kind: dict[str, Sequence[TimedRequest]] = {
        "search, the first in a session": [search(name, "session") for name in searched_sessions],
        SESSION_SEARCH: [search(rng.choice(searched_sessions), "session") for _ in range(options.requests)],
        "search, the first in the scope": [search(searched_sessions[0], "user")],
        SCOPE_SEARCH: [search(searched_sessions[0], "user") for _ in range(options.requests // WIDE_SHARE)],
    }
    requests_by_kind |= {
        f"context of {budget} tokens": [context(budget) for _ in range(options.requests // BUDGET_SHARE)]
        for budget in CONTEXT_TOKENS
    }
    try:
        times_ms = {
            name: [
                _time_request(http, one) for one in track(requests, name, console=Console(stderr=True), transient=True)
            ]
            for name, requests in requests_by_kind.items()
        }
    finally:
        http.close()
    return times_ms | {CONTEXT: [took for budget in CONTEXT_TOKENS for took in times_ms[f"context of {budget} tokens"]]}


def _time_request(http: HttpClient, request: TimedRequest) -> float:
    started_s = time.perf_counter()
    status, body = http.send(request.method, request.path, request.body)
    took_s = time.perf_counter() - started_s
    if status != OK:
        detail = body[:300].decode(errors="replace")
        raise ServerError(f"{request.method} {request.path.partition('?')[0]} was answered with {status}: {detail}")
    return 1000 * took_s


def _build_parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog=PROG, description=(__doc__ or "").splitlines()[0])
    group = parser.add_argument_group("the run")
    group.add_argument("--data", type=Path, action="append", required=True, help="a data set; may be given repeatedly")
    group.add_argument("--output-dir", type=Path, required=True, help="folder of the results; is made")
    group.add_argument(
        "--messages",
        type=make_integer_parser(SESSION_MESSAGES, 10**9),
        default=100_000,
        help="that are stored (100000)",
    )
    group.add_argument(
        "--requests", type=make_integer_parser(5, 10**6), default=500, help="searches, and contexts (500)"
    )
    group.add_argument("--keep-sessions", action="store_true", help="leave what was written in the memory")
    add_timeout_options(parser)
    add_server_options(parser)
    return parser


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
