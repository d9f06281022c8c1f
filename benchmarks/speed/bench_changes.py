"""What do edits, renames and merges cost, beside the deletion or the write that is most like them?

    python -m benchmarks.speed.bench_changes     a minute; writes nothing

The calls take turns on one node, through the Python client. Each figure is a median by the clock.
"""

import argparse
import sys
import tempfile
from collections import defaultdict
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from statistics import median
from time import perf_counter

from rich.console import Console
from rich.table import Table

from benchmarks.measurement.cpu_time import wait_idle
from engram_client import Engram
from tests.server_process import ServerProcess, find_free_port

MERGES = 3


def _time_ms(call: Callable[[], object]) -> float:
    began_s = perf_counter()
    call()
    return 1000 * (perf_counter() - began_s)


def _write_text(number: int) -> str:
    return f"On day {number} we walked to the harbour, and had soup at the market."


def _time_changes(engram: Engram, size: int, rounds: int) -> dict[str, float]:
    """Return the milliseconds of each call in a chat of `size` messages."""
    chat = engram.user(f"user-{size}").session(f"chat-{size}")
    written = chat.add_all(("user", _write_text(number)) for number in range(size + 2 * rounds))
    times_ms = defaultdict[str, list[float]](list)
    for number in range(rounds):
        calls: dict[str, Callable[[], object]] = {
            "edit": partial(chat.update_message, written[2 * number], _write_text(-1 - number)),
            "deletion": partial(chat.forget, written[2 * number + 1]),
            "rename": partial(chat.update, title=f"Walk {number}"),
            "write": partial(chat.add, _write_text(number)),
        }
        for name in ("edit", "deletion")[:: (-1) ** number] + ("rename", "write")[:: (-1) ** number]:
            times_ms[name].append(_time_ms(calls[name]))
    return {name: median(each) for name, each in times_ms.items()}


def _time_merge(server: ServerProcess, engram: Engram, count: int) -> float:
    """Return the milliseconds in which a user takes over `count` sessions."""
    for number in range(count):
        engram.user(f"owner-{count}-0").session(f"merged-{count}-{number}").add(_write_text(number))
    times_ms = []
    for number in range(MERGES):
        wait_idle(server)
        times_ms.append(_time_ms(partial(engram.user(f"owner-{count}-{number + 1}").merge, f"owner-{count}-{number}")))
    return median(times_ms)


def main(arguments: Sequence[str]) -> int:
    """Measure and show two tables."""
    parser = argparse.ArgumentParser(prog="bench_changes", description=(__doc__ or "").splitlines()[0])
    parser.add_argument(
        "--size", type=int, default=1_000, help="messages in the larger chat, and sessions in the larger merge"
    )
    parser.add_argument("--rounds", type=int, default=30)
    options = parser.parse_args(arguments)
    sizes = options.size // 10, options.size
    changes = Table("messages", "deletion, ms", "edit / deletion", "write, ms", "rename / write")
    merges = Table("sessions", "merge, ms")
    with (
        tempfile.TemporaryDirectory() as data_dir,
        ServerProcess(Path(data_dir), find_free_port()) as server,
        Engram(server.url) as engram,
    ):
        for size in sizes:
            print(f"measuring with {size}", file=sys.stderr)
            ms = _time_changes(engram, size, options.rounds)
            figures = ms["deletion"], ms["edit"] / ms["deletion"], ms["write"], ms["rename"] / ms["write"]
            changes.add_row(str(size), *(f"{each:.2f}" for each in figures))
            merges.add_row(str(size), f"{_time_merge(server, engram, size):.0f}")
    Console(width=140).print(changes, merges)
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
