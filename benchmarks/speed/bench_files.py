"""What does a handbook cost to store, and what does it add to a context?

    python -m benchmarks.speed.bench_files              two minutes; writes nothing
    python -m benchmarks.speed.bench_files --quick      a tenth of the pages

A PDF of random words is stored for an agent while a user's messages are searched, once with 50 pages and once with 500. Then
contexts with `files=off` alternate with others whose questions have words of the handbook, so that they show passages.
"""

import argparse
import json
import random
import statistics
import sys
import tempfile
import textwrap
import time
import urllib.request
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

from rich.console import Console
from rich.progress import track
from rich.table import Table

from benchmarks.measurement.cpu_time import wait_idle
from benchmarks.measurement.random_conversations import ConversationGenerator
from tests.file_formats.samples import build_pdf
from tests.server_process import ServerProcess, find_free_port

SEED = 20261227
PAGE_CHARACTERS, LINE_CHARACTERS = 3_000, 80
MESSAGES, PAIRS, QUESTION_WORDS = 500, 200, 8
IDLE_S_MAX = 10.0


def main(arguments: Sequence[str]) -> int:
    """Measure and show a table."""
    parser = argparse.ArgumentParser(prog="bench_files", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--quick", action="store_true", help="a tenth of the pages")
    divisor = 10 if parser.parse_args(arguments).quick else 1
    small, large = 50 // divisor, 500 // divisor
    columns = [_measure(pages, PAIRS // divisor) for pages in (small, large)]
    table = Table("", f"{small} pages", f"{large} pages", "ratio")
    for label, first in columns[0].items():
        second = columns[1][label]
        table.add_row(label, f"{first:.2f}", f"{second:.2f}", f"{second / first:.1f}" if first > 0 else "")
    Console(width=None if sys.stdout.isatty() else 150).print(table)
    return 0


def _measure(page_count: int, pairs: int) -> dict[str, float]:
    generator = ConversationGenerator(SEED)
    pages = [_build_page(generator) for _ in range(page_count)]
    with tempfile.TemporaryDirectory() as name, ServerProcess(Path(name), find_free_port()) as server:
        body = {"messages": list(generator.turns(MESSAGES)), "session": {"user_id": "ann", "agent_id": "bot"}}
        _send(server, "POST", "/sessions/s/messages", json.dumps(body).encode())
        _send(server, "PUT", "/files/first.pdf?user_id=other", build_pdf(pages[:1]))
        wait_idle(server, seconds_max=IDLE_S_MAX)
        before_bytes, latencies_ms = server.rss_bytes(), []
        with ThreadPoolExecutor(1) as thread:
            upload = thread.submit(_send, server, "PUT", "/files/handbook.pdf?agent_id=bot", build_pdf(pages))
            while not upload.done():
                latencies_ms.append(_read_context(server, generator.query(), "off")[0])
        return {
            "stored and searchable, s": upload.result()[0] / 1000,
            "a context meanwhile, median ms": statistics.median(latencies_ms),
            "a context meanwhile, slowest ms": max(latencies_ms),
            "growth of the node, MiB": (server.rss_bytes() - before_bytes) / 2**20,
            **_compare_contexts(server, pages, pairs),
        }


def _compare_contexts(server: ServerProcess, pages: Sequence[str], pairs: int) -> dict[str, float]:
    wait_idle(server, seconds_max=IDLE_S_MAX)
    chance, without_ms, with_ms, shown = random.Random(SEED), [], [], 0
    for number in track(range(pairs), f"{len(pages)} pages", console=Console(stderr=True), transient=True):
        words = chance.choice(pages).split()
        start = chance.randrange(len(words) - QUESTION_WORDS)
        question = " ".join(words[start : start + QUESTION_WORDS])
        modes = ("off", "relevant") if number % 2 else ("relevant", "off")
        results = {mode: _read_context(server, question, mode) for mode in modes}
        without_ms.append(results["off"][0])
        with_ms.append(results["relevant"][0])
        shown += "Files:" in results["relevant"][1]["context"]
    return {
        "a context with files=off, median ms": statistics.median(without_ms),
        "a context with the handbook, median ms": statistics.median(with_ms),
        "share of those with passages": shown / pairs,
    }


def _build_page(generator: ConversationGenerator) -> str:
    text = ""
    while len(text) < PAGE_CHARACTERS:
        text += generator.text() + " "
    return textwrap.fill(text[:PAGE_CHARACTERS], LINE_CHARACTERS)


def _read_context(server: ServerProcess, question: str, mode: str) -> tuple[float, Any]:
    return _send(server, "GET", f"/sessions/s/context?{urlencode({'query': question, 'files': mode})}")


def _send(server: ServerProcess, method: str, path: str, data: bytes | None = None) -> tuple[float, Any]:
    """Return how many milliseconds a request took, and the JSON of its response."""
    request = urllib.request.Request(server.url + path, data, {"Content-Type": "application/json"}, method=method)
    began_s = time.perf_counter()
    with urllib.request.urlopen(request) as response:
        body = response.read()
    return 1000 * (time.perf_counter() - began_s), json.loads(body or "null")


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
