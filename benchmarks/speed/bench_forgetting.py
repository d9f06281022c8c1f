"""What do listing and erasing a subject cost in a long history?

    python -m benchmarks.speed.bench_forgetting --against REV     a few minutes; needs `make data`; writes nothing

One user has 50 000 turns of LoCoMo in one session, on a node of this checkout and on one of the other revision. Measured is the processor
time of a node's main process, with the background work of a request.
"""

import argparse
import itertools
import os
import statistics
import sys
import tempfile
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Any
from uuid import uuid4

import httpx2
from rich.console import Console
from rich.table import Table

from benchmarks.measurement.cpu_time import cpu_time_s, wait_idle
from benchmarks.recall.datasets import load_conversations
from benchmarks.speed.bench_revision import check_out
from tests.server_process import PROJECT, ServerProcess, find_free_port

BATCH_MESSAGES = 500
HISTORY_MESSAGES = 50_000
ROUNDS = 3


def _post(server: ServerProcess, path: str, body: object) -> httpx2.Response:
    while (response := httpx2.post(server.url + path, json=body, timeout=600)).status_code in {503, 504}:
        pass
    return response


def _measure(server: ServerProcess, user: str, step: str, body: object) -> tuple[float, Any]:
    wait_idle(server)
    before_s = cpu_time_s(server.pid)
    response = _post(server, f"/users/{user}/mentions/{step}", body)
    wait_idle(server)
    return cpu_time_s(server.pid) - before_s, response.json()


def _store(server: ServerProcess, user: str, texts: Sequence[str]) -> None:
    messages = [{"id": str(n), "role": ("user", "assistant")[n % 2], "content": text} for n, text in enumerate(texts)]
    for start in range(0, len(messages), BATCH_MESSAGES):
        _post(
            server, f"/users/{user}/messages", {"messages": messages[start : start + BATCH_MESSAGES]}
        ).raise_for_status()


def _list(server: ServerProcess, user: str, subject: str) -> tuple[float, str]:
    seconds, found = _measure(server, user, "search", {"subject": subject})
    return seconds, found.get("code") or f"{len(found['mentions'])} and {len(found['optional'])} optional"


def _erase(server: ServerProcess, user: str, subject: str) -> tuple[float, str]:
    found = _post(server, f"/users/{user}/mentions/search", {"subject": subject}).json()
    seconds, gone = _measure(server, user, "forget", {"refs": [each["ref"] for each in found.get("mentions", ())]})
    return seconds, found.get("code") or f"{gone['erased'] + gone['already_gone']} erased"


def _erase_batches(server: ServerProcess, count: int) -> tuple[float, str]:
    _store(server, user := uuid4().hex, [f"Day {number} with sarcoidosis." for number in range(count)])
    return _erase(server, user, "sarcoidosis")


def _compare(
    servers: Sequence[ServerProcess], run: Callable[..., tuple[float, str]], *arguments: object, rounds: int = ROUNDS
) -> list[str]:
    """Return the cells of a line: for each server the median time and the result, then the ratio. The servers take turns."""
    results = zip(*([run(server, *arguments) for server in servers] for _ in range(rounds)), strict=True)
    (here_s, here), (there_s, there) = map(statistics.median_low, results)
    return [f"{here_s:.2f}", here, f"{there_s:.2f}", there, f"{here_s / there_s:.3f}"]


def main(arguments: Sequence[str]) -> int:
    """Measure and show a table."""
    parser = argparse.ArgumentParser(prog="bench_forgetting", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--against", required=True, metavar="REV", help="the git revision to compare with")
    revision = parser.parse_args(arguments).against
    conversations = load_conversations("LoCoMo", Path(os.environ.get("DATA_DIR", "downloads")) / "data")
    texts = itertools.cycle(message.text for each in conversations for message in each.messages)
    history = list(itertools.islice(texts, HISTORY_MESSAGES))
    history[HISTORY_MESSAGES // 2 + 2] = "My salary is 48,000."
    history[::100] = [f"My dog {name} was ill." for name in ("Max", "Bailey", "Toby", "John", "Maria") * 100]
    table = Table("s of processor time", "here", "", revision, "", "ratio")
    with tempfile.TemporaryDirectory() as name, ExitStack() as stack:
        servers = [
            stack.enter_context(
                ServerProcess(Path(name) / place, find_free_port(), {"PYTHONPATH": str(source), "SUMMARIZER": "off"})
            )
            for place, source in (("here", PROJECT), ("there", check_out(revision, Path(name) / "source")))
        ]
        for count in (200, 2_000):
            table.add_row(f"erase {count} batched messages", *_compare(servers, _erase_batches, count))
        for server in servers:
            _store(server, "ann", history)
        table.add_row("list 'my salary'", *_compare(servers, _list, "ann", "my salary"))
        table.add_row("list 'my dog'", *_compare(servers, _list, "ann", "my dog", rounds=1))
        table.add_row("erase 'my dog'", *_compare(servers, _erase, "ann", "my dog", rounds=1))
    Console(width=140).print(table)
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
