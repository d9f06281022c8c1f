"""What does a search cost over very many messages? All sessions of a scope at once, and those that are chosen.

    python -m benchmarks.speed.bench_large_scope             200 000 and 600 000 messages, ten minutes; writes results/wide.json
    python -m benchmarks.speed.bench_large_scope --quick     4 000 messages in 40 sessions; writes nothing

Real read models, sealed recall indexes and a real LanceDB on this disk, without HTTP. One user has all of the sessions. Each has
one needle, a message about something that no other one mentions, and the queries paraphrase it. The numbers of messages are the
node's own limit for a search of everything, and three times that. Each way of searching runs in a process of its own, which
reports its peak memory.
"""

import argparse
import asyncio
import statistics
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path
from time import perf_counter
from typing import NamedTuple

import msgspec
import numpy as np
from rich.console import Console
from rich.table import Table

from benchmarks.measurement.timing import describe_machine
from engram.commands import MessageDraft, MessageVectors, append_messages, create_session
from engram.events import TENANT_DEFAULT, Chunk, Event, encode
from engram.inference.builtin_embedder import BuiltinEmbedder
from engram.log.consensus.types import Entry
from engram.observability.metrics import Metrics
from engram.projections.lance.feed import FeedOptions, LanceFeed, rebuild
from engram.projections.lance.store import LanceStore
from engram.projections.primary.store import PrimaryStore
from engram.recall.hits.search_types import SearchRequest, SearchResult
from engram.recall.index.persistence import IndexPersister
from engram.recall.scope.pruning import SCOPE_ROWS_MAX
from engram.recall.search.searcher import NO_DEPENDENCIES, Searcher
from engram.util.clock import SystemClock

RESULTS = Path(__file__).parents[1] / "results"
SEARCHES, QUICK_SEARCHES = 40, 3
CACHE_BYTES = 256 * 1024 * 1024
AT_MS = 1_777_593_600_000
TEXTS = (
    "The ferry to the island leaves at nine, and the tickets are sold on board, so bring some coins.",
    "My sister has moved to Lisbon, where she works for a company that builds small wind turbines.",
    "Could you remind me on Thursday that the library closes early, and that two books are overdue?",
    "We tried the lentil soup with lemon; next time less cumin, and bread from the place at the corner.",
)
PURCHASES = ("violin", "canoe", "telescope", "greenhouse", "tractor", "parrot", "camera", "sculpture", "tent", "piano")
CITIES = ("Oslo", "Porto", "Kyoto", "Quito", "Leeds", "Turin", "Dakar", "Perth", "Sofia", "Lima")
PEOPLE = (
    "Aino", "Bruno", "Chidi", "Dalia", "Emeka", "Farah", "Goran", "Hanna", "Ivo", "Jaya",
    "Kofi", "Lena", "Mateo", "Nadia", "Otto", "Paula", "Qasim", "Rosa", "Stefan", "Tova",
)  # fmt: skip
NOISE = 0.15
"""Standard deviation of the noise in each number of a vector, so that messages with the same words have different vectors."""


class ScopeSize(NamedTuple):
    """What is searched."""

    sessions: int
    each: int
    """Messages of a session."""
    bound: int
    """Limit for the messages in a search, unless all of them are searched."""

    @property
    def messages(self) -> int:
        """All of them."""
        return self.sessions * self.each


SIZES = (ScopeSize(400, 500, 50_000), ScopeSize(1_200, 500, SCOPE_ROWS_MAX))
QUICK_SIZES = (ScopeSize(40, 100, 1_000),)
STRATEGIES = ("all", "latest", "nearest")


class StrategyResult(msgspec.Struct, kw_only=True):
    """One way of searching."""

    way: str
    messages: int
    bound: int
    first_ms: float
    p50_ms: float
    p95_ms: float
    rss_mib: int
    """Peak resident memory of the process; `base_rss_mib` is the part of the imports, the embedder and the open stores."""
    base_rss_mib: int
    left_out: int
    """Sessions that the last search left out."""
    found: float
    """Share of the needles among the first ten hits."""


def main(arguments: Sequence[str]) -> int:
    """Measure, show a table, and keep the results of a full run."""
    parser = argparse.ArgumentParser(prog="bench_wide", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--quick", action="store_true", help="once, small, and keep nothing")
    parser.add_argument("--child", nargs=5, metavar=("FOLDER", "WAY", *ScopeSize._fields), help=argparse.SUPPRESS)
    options = parser.parse_args(arguments)
    searches = QUICK_SEARCHES if options.quick else SEARCHES
    if options.child:
        folder, way, *numbers = options.child
        line = asyncio.run(_measure_strategy(Path(folder), way, ScopeSize(*map(int, numbers)), searches))
        sys.stdout.buffer.write(msgspec.json.encode(line))
        return 0
    lines = [line for size in (QUICK_SIZES if options.quick else SIZES) for line in _measure(size, quick=options.quick)]
    if not options.quick:
        report = {"machine": describe_machine(), "results": lines}
        (RESULTS / "wide.json").write_bytes(msgspec.json.format(msgspec.json.encode(report), indent=1) + b"\n")
    return 0


def _measure(size: ScopeSize, *, quick: bool) -> Sequence[StrategyResult]:
    with tempfile.TemporaryDirectory(dir=".") as name:
        asyncio.run(_fill_stores(Path(name), size))
        lines = [asyncio.run(_measure_in_subprocess(name, way, size, quick=quick)) for way in STRATEGIES]
    Console().print(_build_table(lines))
    return lines


def _open_lance_store(folder: Path, embedder: BuiltinEmbedder) -> LanceStore:
    return LanceStore(str(folder / "lance"), model=embedder.model, dimension=embedder.dimension)


def _make_needle(number: int) -> tuple[str, str]:
    """Return a message that only one session has, and a query that paraphrases it."""
    number, purchase = divmod(number, len(PURCHASES))
    number, city = divmod(number, len(CITIES))
    assert number < len(PEOPLE), "there are no more needles"
    return (
        f"I bought a {PURCHASES[purchase]} in {CITIES[city]} from {PEOPLE[number]}, a retired teacher.",
        f"What did the {CITIES[city]} purchase of a {PURCHASES[purchase]} involve, the one from {PEOPLE[number]}?",
    )


async def _fill_stores(folder: Path, size: ScopeSize) -> None:
    sessions, messages, _ = size
    embedder, rng = BuiltinEmbedder(), np.random.default_rng(1)
    store = await PrimaryStore.open(folder / "projections.db")
    base_vectors = embedder.embed(TEXTS)
    for number in range(sessions):
        name = f"session-{number}"
        session_events = create_session(
            tenant=TENANT_DEFAULT, session_id=name, agent_id=None, user_id="ann", metadata={}, at_ms=AT_MS + number
        )
        texts = [f"{TEXTS[position % len(TEXTS)]} That was number {position}." for position in range(messages)]
        numbers = base_vectors[np.arange(messages) % len(TEXTS)] + NOISE * rng.normal(
            size=(messages, embedder.dimension)
        )
        texts[messages // 2] = _make_needle(number)[0]
        numbers[messages // 2] = embedder.embed([texts[messages // 2]])[0]
        numbers /= np.linalg.norm(numbers, axis=1, keepdims=True)
        first = store.applied_index + 1
        events = [session_events, _message_events(name, texts, numbers.astype("<f2"), embedder)]
        await store.apply(
            [Entry(term=1, index=first + position, data=encode(each)) for position, each in enumerate(events)]
        )
    searcher = Searcher(
        store, embedder, dependencies=NO_DEPENDENCIES, cache_bytes_max=CACHE_BYTES, metrics=Metrics(version="0")
    )
    sealer = IndexPersister(store, searcher.indexes, SystemClock(), pause_factor=0)
    while await sealer.persist_grown_sessions():
        pass
    searcher.close()
    lance = _open_lance_store(folder, embedder)
    await rebuild(lance, store, lambda _: None)
    while lance.backlog.parts:
        await lance.index_next_part()
    await lance.stop()
    await store.close()


def _message_events(name: str, texts: Sequence[str], numbers: np.ndarray, embedder: BuiltinEmbedder) -> Sequence[Event]:
    drafts = [
        MessageDraft(f"m{position}", "assistant" if position % 2 else "user", text, None, None, {}, tokens=28)
        for position, text in enumerate(texts)
    ]
    vectors = [
        MessageVectors(embedder.model, embedder.dimension, [Chunk(start=0, end=len(text), vector=row.tobytes())])
        for text, row in zip(texts, numbers, strict=True)
    ]
    return append_messages(tenant=TENANT_DEFAULT, session_id=name, drafts=drafts, vectors=vectors, at_ms=AT_MS)


async def _measure_in_subprocess(folder: str, way: str, size: ScopeSize, *, quick: bool) -> StrategyResult:
    child = ["--child", folder, way, *map(str, size), *(["--quick"] if quick else [])]
    command = [sys.executable, "-m", "benchmarks.speed.bench_large_scope", *child]
    process = await asyncio.create_subprocess_exec(*command, stdout=asyncio.subprocess.PIPE)
    out, _ = await process.communicate()
    return msgspec.json.decode(out, type=StrategyResult)


async def _measure_strategy(folder: Path, way: str, size: ScopeSize, searches: int) -> StrategyResult:
    embedder = BuiltinEmbedder()
    store = await PrimaryStore.open(folder / "projections.db")
    feed = LanceFeed(
        _open_lance_store(folder, embedder),
        store,
        clock=SystemClock(),
        observer=Metrics(version="test"),
        log_last_index=store.applied_index,
        options=FeedOptions(),
    )
    async with asyncio.TaskGroup() as tasks:
        task = tasks.create_task(feed.run())
        while way == "nearest" and not feed.status().ready:  # noqa: ASYNC110  there is no event for it
            await asyncio.sleep(0.05)
        searcher = Searcher(
            store,
            embedder,
            feed if way == "nearest" else None,
            dependencies=NO_DEPENDENCIES,
            cache_bytes_max=CACHE_BYTES,
            metrics=Metrics(version="0"),
            scope_rows_max=size.messages if way == "all" else size.bound,
        )
        base_mib = _peak_rss_mib()
        latencies_s, hit_rate, last = await _search_needles(store, searcher, size.sessions, searches)
        task.cancel()
    searcher.close()
    await store.close()
    return StrategyResult(
        way=way,
        messages=size.messages,
        bound=size.bound,
        first_ms=1000 * latencies_s[0],
        p50_ms=1000 * statistics.median(latencies_s[1:]),
        p95_ms=1000 * float(np.quantile(latencies_s[1:], 0.95)),
        rss_mib=_peak_rss_mib(),
        base_rss_mib=base_mib,
        left_out=last.sessions_left_out,
        found=hit_rate,
    )


async def _search_needles(
    store: PrimaryStore, searcher: Searcher, sessions: int, searches: int
) -> tuple[list[float], float, SearchResult]:
    latencies_s: list[float] = []
    results: list[tuple[str, SearchResult]] = []
    for number in range(searches + 1):
        needle, query = _make_needle(number * sessions // (searches + 1))
        started_s = perf_counter()
        scope = await store.owner_sessions("default", user_id="ann")
        results.append((needle, await searcher.search(scope, SearchRequest(query, top_k=10, now_ms=AT_MS))))
        latencies_s.append(perf_counter() - started_s)
    hit_count = sum(any(hit.message.text == needle for hit in result.hits) for needle, result in results)
    return latencies_s, hit_count / len(results), results[-1][1]


def _peak_rss_mib() -> int:
    """Return the most that this process had. `getrusage` would count what its parent had when it was started."""
    [line] = [line for line in Path("/proc/self/status").read_text().splitlines() if line.startswith("VmHWM:")]
    return int(line.split()[1]) // 1024


def _build_table(lines: Sequence[StrategyResult]) -> Table:
    table = Table(title=f"searching {lines[0].messages:,} messages of one user, {lines[0].bound:,} at a time")
    for column in (
        "searched",
        "first, ms",
        "p50 ms",
        "p95 ms",
        "RSS, MiB",
        "of it before",
        "sessions left out",
        "found",
    ):
        table.add_column(column, justify="left" if column == "searched" else "right")
    for line in lines:
        times = [f"{milliseconds:.0f}" for milliseconds in (line.first_ms, line.p50_ms, line.p95_ms)]
        counts = [str(count) for count in (line.rss_mib, line.base_rss_mib, line.left_out)]
        table.add_row(line.way, *times, *counts, f"{line.found:.2f}")
    return table


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
