"""What do LanceDB's indexes cost and save? Disk, searches without and with them, and what forgetting a user writes.

    python -m benchmarks.storage.bench_lance            12 000 and 120 000 messages, a minute; writes results/lance.json
    python -m benchmarks.storage.bench_lance --quick    12 000 messages; writes nothing

The long-term store alone, with generated texts and vectors of the built-in embedder. Times are processor time. Each search asks for
the rows that a wide search asks for, by vector and by words, and looks for a planted message. The forgotten user has three sessions far
apart; what is written is counted until the indexes are whole again (Linux only).
"""

import argparse
import asyncio
import sys
import tempfile
import time
import uuid
from collections.abc import Sequence
from pathlib import Path

import msgspec
from rich.console import Console
from rich.progress import track
from rich.table import Table

from benchmarks.measurement.random_conversations import ConversationGenerator
from benchmarks.measurement.timing import describe_machine
from benchmarks.scale.population import AGENT, AT_MS, PLANTED
from engram import __version__
from engram.events import TENANT_DEFAULT
from engram.inference.builtin_embedder import BuiltinEmbedder
from engram.projections.lance.feed import FeedOptions
from engram.projections.lance.rows import LanceErasure, SearchScope
from engram.projections.lance.store import LanceStore
from engram.projections.primary.rows import EmbeddedRow
from engram.recall.scope_pruning import WIDE_NEAREST_ROWS

RESULTS = Path(__file__).parents[1] / "results"
SIZES, QUICK_SIZES = (12_000, 120_000), (12_000,)
SESSION_ROWS = 3
QUERIES = PLANTED[::5]


class SizeResult(msgspec.Struct, kw_only=True):
    """The figures for one size of the table."""

    messages: int
    bytes_per_message: float
    index_bytes_per_message: float
    index_us_per_message: float
    unindexed_search_ms: float
    indexed_search_ms: float
    found: float
    """The share of planted messages that the indexes found."""
    forget_mb: float


class Report(msgspec.Struct, kw_only=True):
    """The results of one run, as they are written to the file."""

    version: str
    machine: dict[str, str]
    results: list[SizeResult]


def main(arguments: Sequence[str]) -> int:
    """Measure, show a table, and keep the results of a full run."""
    parser = argparse.ArgumentParser(prog="bench_lance", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--quick", action="store_true", help="once, small, and keep nothing")
    options = parser.parse_args(arguments)
    results = []
    for messages in QUICK_SIZES if options.quick else SIZES:
        with tempfile.TemporaryDirectory() as name:
            results.append(asyncio.run(_measure(Path(name), messages)))
    table = Table()
    for field in SizeResult.__struct_fields__:
        table.add_row(field.replace("_", " "), *(f"{getattr(result, field):.6g}" for result in results))
    table.show_header = False
    Console().print(table)
    if not options.quick:
        report = Report(version=__version__, machine=describe_machine(), results=results)
        RESULTS.mkdir(exist_ok=True)
        (RESULTS / "lance.json").write_bytes(msgspec.json.format(msgspec.json.encode(report), indent=2) + b"\n")
    return 0


async def _measure(folder: Path, messages: int) -> SizeResult:
    embedder = BuiltinEmbedder()
    store = LanceStore(str(folder), model=embedder.model, dimension=embedder.dimension)
    await store.open(log_last_index=messages)
    await _fill(store, embedder, messages)
    unindexed_ms, _ = await _search(store, embedder, messages)
    began_s = time.process_time()
    await _index_all(store)
    index_s = time.process_time() - began_s
    await store.forget([])  # removes the old versions
    sizes = _count_bytes(folder, "**/*"), _count_bytes(folder, "*/_indices/**/*")
    indexed_ms, found = await _search(store, embedder, messages)
    written = _read_written_bytes()
    sessions = [f"chat-{messages * part // 7 // SESSION_ROWS}" for part in (1, 3, 5)]
    await store.forget([LanceErasure(TENANT_DEFAULT, session_id, None, messages) for session_id in sessions])
    await _index_all(store)
    written = _read_written_bytes() - written
    await store.stop()
    return SizeResult(
        messages=messages,
        bytes_per_message=round(sizes[0] / messages),
        index_bytes_per_message=round(sizes[1] / messages),
        index_us_per_message=round(1e6 * index_s / messages),
        unindexed_search_ms=round(unindexed_ms),
        indexed_search_ms=round(indexed_ms),
        found=found,
        forget_mb=round(written / 1e6, 1),
    )


def _planted_index(number: int, messages: int) -> int:
    return 1 + number * messages // len(QUERIES)


async def _fill(store: LanceStore, embedder: BuiltinEmbedder, messages: int) -> None:
    generator, batch_rows = ConversationGenerator(seed=1), FeedOptions().batch_rows_max
    planted = {_planted_index(number, messages): each.text for number, each in enumerate(QUERIES)}
    batches = range(1, messages + 1, batch_rows)
    for first in track(batches, f"{messages} messages", console=Console(stderr=True), transient=True):
        log_indexes = range(first, min(first + batch_rows, messages + 1))
        texts = [planted.get(index) or generator.text() for index in log_indexes]
        await store.add(
            [
                EmbeddedRow(
                    TENANT_DEFAULT, f"chat-{index // SESSION_ROWS}", AGENT, f"user-{index // 6}", str(uuid.uuid4()), index % SESSION_ROWS, 0, 0,
                    len(text), "user", None, AT_MS + index, text, embedder.model, vector.tobytes(), index, index,
                )
                for index, text, vector in zip(log_indexes, texts, embedder.embed(texts).astype("<f2"), strict=True)
            ]
        )  # fmt: skip


async def _index_all(store: LanceStore) -> None:
    await store.optimize()
    while store.backlog.parts:
        await store.index_next_part()


async def _search(store: LanceStore, embedder: BuiltinEmbedder, messages: int) -> tuple[float, float]:
    """Return the mean time of a search in milliseconds, and the share of planted messages that were found."""
    scope, vectors = SearchScope(TENANT_DEFAULT, agent_id=AGENT), embedder.embed([each.query for each in QUERIES])
    found, began_s = 0, time.process_time()
    for number, (planted, vector) in enumerate(zip(QUERIES, vectors, strict=True)):
        hits = await store.search(vector, scope, WIDE_NEAREST_ROWS)
        hits += await store.search_words(planted.query, scope, WIDE_NEAREST_ROWS)
        found += _planted_index(number, messages) in {hit.log_index for hit in hits}
    return 1000 * (time.process_time() - began_s) / len(QUERIES), found / len(QUERIES)


def _count_bytes(folder: Path, pattern: str) -> int:
    return sum(path.stat().st_size for path in folder.glob(pattern) if path.is_file())


def _read_written_bytes() -> int:
    """Return what this process has written so far, temporary files included; 0 where the system does not tell."""
    counters = Path("/proc/self/io")
    return int(counters.read_text().partition("wchar:")[2].split()[0]) if counters.exists() else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
