"""The options that the quality benchmarks share: names and defaults must not change, because existing scripts use them."""

import argparse
import shlex
import sys
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple
from urllib.parse import urlsplit

from benchmarks.quality.sources import DEFAULT_SOURCES, SOURCES

TOP_K_MAX = 200
"""The most hits that a search can return."""

LOCAL_DIMENSION = 256
"""Vector size of the built-in embedder, which the local embedding server runs."""

CONTEXT_TOKENS_MAX = 1_000_000

CONTEXT_TOKENS = (1_000, 2_000, 4_000, 8_000)
"""Budgets of the contexts that a retrieval run requests."""

EMBEDDERS = ("builtin", "minilm", "multilingual")
"""Embedders that a node runs itself."""

PUBLIC_LLM_URL = "https://api.openai.com/v1"


class Price(NamedTuple):
    """What a million tokens of a model cost, in the user's currency."""

    input: float
    output: float


def build_parser(prog: str, description: str) -> argparse.ArgumentParser:
    """Return a parser with the options that each benchmark has."""
    parser = argparse.ArgumentParser(prog=prog, description=description)
    _add_run_options(parser)
    _add_ingest_options(parser)
    add_timeout_options(parser)
    add_server_options(parser)
    _add_llm_options(parser)
    _add_judged_options(parser)
    return parser


def add_timeout_options(parser: argparse.ArgumentParser) -> None:
    """Add the options that say how long to wait for what."""
    group = parser.add_argument_group("waiting")
    group.add_argument("--timeout-secs", type=_parse_seconds, default=30.0, help="of one request (30)")
    group.add_argument(
        "--health-timeout-secs", type=_parse_seconds, default=120.0, help="for the server to come up (120)"
    )
    group.add_argument(
        "--wait-timeout-secs", type=_parse_seconds, default=120.0, help="for embeddings to be done (120)"
    )
    group.add_argument(
        "--queue-metric-name",
        default="engram_memory_embedding_queue_size",
        help="gauge of /metrics that counts messages without a vector",
    )
    group.add_argument(
        "--queue-settle-secs",
        type=_parse_seconds,
        help="how long it must stay at 0. Default: 2 if it was above, 0 if there was nothing to wait for",
    )
    group.add_argument("--queue-poll-interval-secs", type=_parse_seconds, default=1.0)


def add_server_options(parser: argparse.ArgumentParser) -> None:
    """Add the options that say which server is asked, and which are started."""
    group = parser.add_argument_group("servers")
    group.add_argument("--engram-url", type=_parse_url, default="http://127.0.0.1:3002")
    group.add_argument("--start-engram", action="store_true", help="start a node at --engram-url, on fresh data")
    group.add_argument("--engram-command", type=shlex.split, default=[sys.executable, "-m", "engram", "serve"])
    group.add_argument("--engram-cwd", type=Path, help="folder that it is started in")
    group.add_argument(
        "--embedder",
        choices=EMBEDDERS,
        help="of the node that is started; default: EMBEDDER, or what it does by itself",
    )
    group.add_argument("--reranker", default="", help="RERANKER of the node that is started, such as minilm")
    group.add_argument("--lance-db-path", help="LANCE_DB_PATH of the node that is started")
    group.add_argument(
        "--start-local-embed-server", action="store_true", help="start tools/local_embed_server.py for the node"
    )
    group.add_argument("--local-embed-command", type=shlex.split)
    group.add_argument("--local-embed-cwd", type=Path)
    group.add_argument("--local-embed-base-url", type=_parse_url, default="http://127.0.0.1:8085")
    group.add_argument("--local-embed-health-url", type=_parse_url, help="default: the base URL and /health")
    group.add_argument(
        "--embedding-dimension",
        type=make_integer_parser(1, 65_536),
        help=f"default: {LOCAL_DIMENSION} with the local server",
    )


def default_embed_command(base_url: str, dimension: int) -> list[str]:
    """Return the command that starts the local embedding server."""
    server = Path(__file__).parents[2] / "tools" / "local_embed_server.py"
    address = urlsplit(base_url)
    address_args = ["--host", address.hostname or "127.0.0.1", "--port", str(address.port or 80)]
    return [sys.executable, str(server), *address_args, "--embedding-dimension", str(dimension)]


def _add_run_options(parser: argparse.ArgumentParser) -> None:
    group = parser.add_argument_group("the run")
    group.add_argument("--dataset", type=Path, required=True, help="the data; .xz and .gz are unpacked")
    group.add_argument("--mode", choices=("retrieval", "qa"), default="retrieval")
    group.add_argument("--output-dir", type=Path, required=True, help="folder of the results; is made")
    group.add_argument(
        "--top-k",
        type=make_integer_parser(1, TOP_K_MAX),
        default=10,
        help="hits of a search (10); sessions need about 100",
    )
    group.add_argument(
        "--max-tokens", type=make_integer_parser(1, CONTEXT_TOKENS_MAX), default=4096, help="budget of a context, in QA"
    )
    group.add_argument("--limit", type=make_integer_parser(0, 10**9), default=0, help="only the first N; 0: all")
    group.add_argument(
        "--questions",
        type=make_integer_parser(0, 10**9),
        default=0,
        help="only the first N of each conversation; 0: all",
    )
    group.add_argument(
        "--sample",
        type=make_integer_parser(0, 10**9),
        default=0,
        help="only N random questions of each conversation, the same in every run; 0: all",
    )
    group.add_argument(
        "--one-per-kind", action="store_true", help="only the first question of each kind in each conversation"
    )
    group.add_argument("--resume", action="store_true", help="go on after an interrupted run, with the same options")
    group.add_argument(
        "--progress-every", type=make_integer_parser(1, 10**9), default=50, help="a line every N questions (50)"
    )
    group.add_argument("--keep-sessions", action="store_true", help="leave what was written in the memory")
    group.add_argument(
        "--baselines",
        action=argparse.BooleanOptionalAction,
        default=True,
        help="also search with plain BM25 and plain vectors, in this process",
    )
    group.add_argument(
        "--context-tokens",
        type=_parse_budgets,
        default=CONTEXT_TOKENS,
        help="budgets of the contexts in which the evidence is looked for (1000,2000,4000,8000); none: ask for none",
    )
    group.add_argument(
        "--plot", action=argparse.BooleanOptionalAction, default=True, help="draw recall against latency"
    )


def _add_ingest_options(parser: argparse.ArgumentParser) -> None:
    group = parser.add_argument_group("writing")
    group.add_argument(
        "--sleep-between-messages", type=_parse_seconds, default=0.0, help="if above 0, messages are sent one by one"
    )
    group.add_argument(
        "--inject-session-markers",
        action=argparse.BooleanOptionalAction,
        default=True,
        help="write a system message before each session; it never counts as found",
    )
    group.add_argument(
        "--timestamps",
        action=argparse.BooleanOptionalAction,
        default=True,
        help="send when things were said and when the question is asked, where the data says so",
    )


def _add_llm_options(parser: argparse.ArgumentParser) -> None:
    group = parser.add_argument_group("the model that answers, in QA")
    group.add_argument("--llm-model", default="gpt-4o")
    group.add_argument(
        "--llm-base-url", type=_parse_url, default=PUBLIC_LLM_URL, help="any server with /chat/completions"
    )
    group.add_argument("--llm-api-key-env", default="OPENAI_API_KEY", help="the variable that has the key")
    group.add_argument("--llm-price", type=_parse_price, help="of a million input and output tokens, as in 2.5,10")
    group.add_argument(
        "--llm-patience-secs",
        type=_parse_seconds,
        default=60.0,
        help="for a node that cannot take notes (60); ten times as long for any model's rate limit",
    )


def _add_judged_options(parser: argparse.ArgumentParser) -> None:
    group = parser.add_argument_group("notes and verdicts, in QA")
    group.add_argument("--learn", action="store_true", help="a model takes notes first; needs --start-engram")
    group.add_argument("--judge", action="store_true", help="a model judges each answer")
    group.add_argument(
        "--compare",
        action="store_true",
        help="answer each question from each of --sources; needs --judge and --start-engram",
    )
    group.add_argument(
        "--sources", nargs="+", choices=SOURCES, default=DEFAULT_SOURCES, help=f"default: {shlex.join(DEFAULT_SOURCES)}"
    )
    for prefix in ("notes", "judge"):
        group.add_argument(f"--{prefix}-model", help="default: --llm-model")
        group.add_argument(f"--{prefix}-base-url", type=_parse_url, help="default: --llm-base-url")
        group.add_argument(f"--{prefix}-api-key-env", help="default: --llm-api-key-env on the same server, else no key")
        group.add_argument(f"--{prefix}-price", type=_parse_price, help="default: --llm-price for the same model")
    group.add_argument("--dry-run", action="store_true", help="show the estimated cost, and send nothing")
    group.add_argument("--yes", action="store_true", help="agree to the cost without being asked")


def make_integer_parser(low: int, high: int) -> Callable[[str], int]:
    """Return a parser for an option that is an integer from `low` to `high`."""

    def number(text: str) -> int:
        if not text.lstrip("-").isdecimal() or not low <= int(text) <= high:
            raise argparse.ArgumentTypeError(f"{text!r} is no integer from {low} to {high}")
        return int(text)

    return number


def _parse_budgets(text: str) -> tuple[int, ...]:
    if text == "none":
        return ()
    parts = text.split(",")
    if not all(part.isdecimal() and 1 <= int(part) <= CONTEXT_TOKENS_MAX for part in parts):
        raise argparse.ArgumentTypeError(
            f"{text!r} is no list of numbers from 1 to {CONTEXT_TOKENS_MAX}, as in 1000,2000, and not none"
        )
    return tuple(sorted({int(part) for part in parts}))


def _parse_price(text: str) -> Price:
    try:
        price = Price(*map(float, text.split(",")))
    except TypeError, ValueError:
        price = Price(-1, -1)
    if not all(0 <= part < float("inf") for part in price):
        raise argparse.ArgumentTypeError(f"{text!r} is not two prices of 0 or more, as in 2.5,10")
    return price


def _parse_seconds(text: str) -> float:
    try:
        seconds = float(text)
    except ValueError:
        seconds = -1.0
    if not 0 <= seconds < float("inf"):
        raise argparse.ArgumentTypeError(f"{text!r} is no number of seconds, 0 or more")
    return seconds


def _parse_url(text: str) -> str:
    try:
        parts = urlsplit(text)
        is_valid = parts.scheme in {"http", "https"} and bool(parts.hostname) and parts.port != 0
    except ValueError:
        is_valid = False
    if not is_valid:
        raise argparse.ArgumentTypeError(f"{text!r} is no address like http://127.0.0.1:3002")
    return text.rstrip("/")
