"""How long does it take to look back? Contexts and lists as of an earlier log index, beside the context of now.

    python -m benchmarks.speed.bench_as_of              a minute; writes results/past.json
    python -m benchmarks.speed.bench_as_of --quick      once, small; writes nothing

A real log and real read models on this disk, with the built-in embedder and without HTTP. One session has 1 000 or 10 000
messages, each in an entry of its own; they alternate with messages of another session. The requests are for the states after
each tenth of the log, in turn.

`cold`: nothing is in memory, so the recall index is opened from its sealed copy, as after a restart. `other vectors`: all
messages got new vectors at the end, as after a change of models, so their earlier vectors are read from the log.
"""

import argparse
import asyncio
import sys
import tempfile
from collections.abc import Awaitable, Callable, Sequence
from datetime import UTC, datetime
from itertools import cycle
from pathlib import Path
from time import perf_counter
from typing import NamedTuple

import msgspec
from rich.console import Console
from rich.table import Table

from benchmarks.measurement.random_conversations import ConversationGenerator
from benchmarks.measurement.timing import BenchmarkResult, Timing, describe_machine, summarize_timing
from engram.events import (
    TENANT_DEFAULT,
    Chunk,
    Event,
    MessageAppended,
    MessageEmbedded,
    Role,
    SessionRestriction,
    encode,
)
from engram.inference.builtin_embedder import BuiltinEmbedder
from engram.inference.tokens import TokenCounter
from engram.log.consensus.types import Entry, HardState
from engram.log.disk.sqlite import SqliteLog
from engram.log.disk.write_plan import AppendRequest
from engram.observability.metrics import Metrics
from engram.projections.primary.store import PrimaryStore
from engram.recall.as_of import AsOfReader, AsOfServices
from engram.recall.context.reader import ContextReader
from engram.recall.context.request import ContextRequest
from engram.recall.diff import diff_session
from engram.recall.index.persistence import IndexPersister
from engram.recall.search import Searcher
from engram.util.clock import SystemClock

RESULTS = Path(__file__).parents[1] / "results"
SIZES, QUICK_SIZES = (1_000, 10_000), (300,)
"""Messages of the session."""
REQUESTS, QUICK_REQUESTS = 100, 2
BATCH_ENTRIES = 500
CACHE_BYTES = 64 * 1024 * 1024
SHORT_TERM_COUNT = 20
SESSION = "s1"
START_MS = 1_700_000_000_000
MINUTE_MS = 60_000


class CommittedLog:
    """The log, all of which is committed."""

    def __init__(self, log: SqliteLog) -> None:
        self._log = log

    async def read(self, after: int, limit: int) -> Sequence[Entry]:
        """Return the first `limit` entries after the index `after`."""
        return await self._log.read(after, self._log.state.last_index, limit)


class BenchmarkSetup(NamedTuple):
    """The log, the read models, and what is needed to search them."""

    log: SqliteLog
    store: PrimaryStore
    embedder: BuiltinEmbedder
    tokens: TokenCounter
    queries: ConversationGenerator
    last_index: int
    """Log index of the last message; the entries after it are new vectors for the messages."""

    def create_searcher(self) -> Searcher:
        """Return a searcher that has nothing in memory."""
        return Searcher(self.store, self.embedder, cache_bytes_max=CACHE_BYTES, metrics=Metrics(version="0"))

    def create_as_of_reader(self, searcher: Searcher) -> AsOfReader:
        """Return a reader of past states that uses `searcher`."""
        return AsOfReader(
            self.store,
            CommittedLog(self.log),
            searcher,
            self.tokens,
            model=self.embedder.model,
            short_term_count=SHORT_TERM_COUNT,
        )


def main(argv: Sequence[str]) -> int:
    """Measure, print a table, and write the results unless `--quick` is given."""
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--quick", action="store_true", help="once, small; writes nothing")
    quick = parser.parse_args(argv).quick
    requests = QUICK_REQUESTS if quick else REQUESTS
    results = [line for size in (QUICK_SIZES if quick else SIZES) for line in asyncio.run(_measure(size, requests))]
    Console().print(_build_table(results))
    if not quick:
        report = {"at": datetime.now(UTC).isoformat(), "machine": describe_machine(), "results": results}  # noqa: TID251
        (RESULTS / "past.json").write_bytes(msgspec.json.format(msgspec.json.encode(report), indent=1) + b"\n")
    return 0


async def _measure(messages: int, requests: int) -> list[BenchmarkResult]:
    with tempfile.TemporaryDirectory(dir=".") as folder:
        log = await SqliteLog.open(Path(folder) / "log.db", store_id="bench")
        store = await PrimaryStore.open(Path(folder) / "projections.db")
        setup = BenchmarkSetup(log, store, BuiltinEmbedder(), TokenCounter(), ConversationGenerator(2), 2 * messages)
        try:
            await _append_and_apply(setup, [_message_events(setup, number) for number in range(2 * messages)])
            results = await _measure_requests(setup, messages, requests)
            await _append_and_apply(setup, [_reembedding_events(setup, number) for number in range(0, 2 * messages, 2)])
            return [*results, await _measure_after_reembedding(setup, messages, requests)]
        finally:
            await store.close()
            await log.close()


async def _append_and_apply(setup: BenchmarkSetup, payloads: Sequence[Sequence[Event]]) -> None:
    first = setup.log.state.last_index + 1
    entries = [Entry(term=1, index=index, data=encode(events)) for index, events in enumerate(payloads, first)]
    for start in range(0, len(entries), BATCH_ENTRIES):
        batch = entries[start : start + BATCH_ENTRIES]
        hard_state = HardState(term=1, vote=1, commit=batch[-1].index)
        await setup.log.append([AppendRequest(entries=batch, hard_state=hard_state)])
        await setup.store.apply(batch)


def _message_events(setup: BenchmarkSetup, number: int) -> list[Event]:
    text = setup.queries.text()
    session_id = SESSION if number % 2 == 0 else "other"
    at_ms = START_MS + number * MINUTE_MS
    role: Role = "user" if number % 4 < 2 else "assistant"  # noqa: PLR2004 - a question, then its answer
    message = MessageAppended(
        session_id=session_id,
        at_ms=at_ms,
        message_id=f"m{number}",
        role=role,
        text=text,
        tokens=setup.tokens.count(text),
    )
    return [message, _embedding_event(setup, session_id, number, text, at_ms)]


def _reembedding_events(setup: BenchmarkSetup, number: int) -> list[Event]:
    at_ms = START_MS + (setup.last_index + number) * MINUTE_MS
    return [_embedding_event(setup, SESSION, number, setup.queries.text(), at_ms, source_index=number + 1)]


def _embedding_event(
    setup: BenchmarkSetup, session_id: str, number: int, text: str, at_ms: int, source_index: int = 0
) -> MessageEmbedded:
    [vector] = setup.embedder.embed([text])
    return MessageEmbedded(
        session_id=session_id,
        at_ms=at_ms,
        message_id=f"m{number}",
        source_index=source_index,
        model=setup.embedder.model,
        dimension=setup.embedder.dimension,
        chunks=[Chunk(start=0, end=len(text), vector=vector.astype("<f2").tobytes())],
    )


async def _measure_requests(setup: BenchmarkSetup, messages: int, requests: int) -> list[BenchmarkResult]:
    searcher = setup.create_searcher()
    as_of_reader = setup.create_as_of_reader(searcher)
    await IndexPersister(setup.store, searcher.indexes, SystemClock()).persist_due_sessions()
    present = ContextReader(setup.store, searcher, setup.tokens, short_term_count=SHORT_TERM_COUNT)

    async def now(_: int) -> None:
        await _read_context(present, setup, START_MS)

    async def then(index: int) -> None:
        past = as_of_reader.services_at(index)
        await _read_context(past.context_reader, setup, await past.at_ms())

    async def by_time(index: int) -> None:
        await then(await as_of_reader.log_index_at(START_MS + index * MINUTE_MS))

    async def cold(index: int) -> None:
        fresh = setup.create_searcher()
        past = setup.create_as_of_reader(fresh).services_at(index)
        await _read_context(past.context_reader, setup, await past.at_ms())
        fresh.close()

    async def session(index: int) -> None:
        past = as_of_reader.services_at(index)
        row = await past.reads.session(SESSION, TENANT_DEFAULT)
        assert row is not None, "it was there from the first entry on"
        await past.reads.session_with_past_counts(row)

    async def page(index: int) -> None:
        await _read_message_page(as_of_reader.services_at(index))

    async def differ(index: int) -> None:
        before, after = as_of_reader.services_at(index), as_of_reader.services_at(setup.last_index)
        await diff_session(
            setup.store, CommittedLog(setup.log), before.reads, after.reads, session_id=SESSION, tenant="default"
        )

    cases: dict[str, Callable[[int], Awaitable[None]]] = {
        "context of now": now,
        "context as of an index": then,
        "context as of a time": by_time,
        "context as of an index, cold": cold,
        "session as of an index": session,
        "last 50 messages as of an index": page,
        "difference up to now": differ,
    }
    results = [await _time_requests(question, send, setup, messages, requests) for question, send in cases.items()]
    searcher.close()
    return results


async def _measure_after_reembedding(setup: BenchmarkSetup, messages: int, requests: int) -> BenchmarkResult:
    searcher = setup.create_searcher()
    as_of_reader = setup.create_as_of_reader(searcher)

    async def then(index: int) -> None:
        past = as_of_reader.services_at(index)
        await _read_context(past.context_reader, setup, await past.at_ms())

    result = await _time_requests("context as of an index, other vectors", then, setup, messages, requests)
    searcher.close()
    return result


async def _time_requests(
    question: str, send: Callable[[int], Awaitable[None]], setup: BenchmarkSetup, messages: int, requests: int
) -> BenchmarkResult:
    indexes = cycle(range(setup.last_index // 10, setup.last_index + 1, setup.last_index // 10))
    await send(setup.last_index)
    latencies_s: list[float] = []
    started_s = perf_counter()
    for _ in range(requests):
        sent_s = perf_counter()
        await send(next(indexes))
        latencies_s.append(perf_counter() - sent_s)
    return summarize_timing(question, f"{messages:,} messages", Timing(latencies_s, perf_counter() - started_s))


async def _read_context(contexts: ContextReader, setup: BenchmarkSetup, now_ms: int) -> None:
    await contexts.read(
        ContextRequest(
            SESSION,
            max_tokens=8000,
            similarity_threshold=None,
            long_term_top_k=10,
            query=setup.queries.text(),
            now_ms=now_ms,
            scope="session",
            format="text",
        ),
        "default",
        SessionRestriction(),
    )


async def _read_message_page(past: AsOfServices) -> None:
    row = await past.reads.session(SESSION, TENANT_DEFAULT)
    assert row is not None, "it was there from the first entry on"
    await past.reads.messages(row.session_key, limit=50, descending=True)


def _build_table(results: Sequence[BenchmarkResult]) -> Table:
    table = Table("question", "case", "p50 ms", "p95 ms", "p99 ms")
    for result in results:
        numbers = (result.p50_ms, result.p95_ms, result.p99_ms)
        table.add_row(result.question, result.case, *("" if number is None else f"{number:,.1f}" for number in numbers))
    return table


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
