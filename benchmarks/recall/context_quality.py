"""How much of the evidence that a search finds is in a context of so many tokens? Public questions, in process.

    python -m benchmarks.recall.context_quality            all of it, about a minute; writes results/context.json
    python -m benchmarks.recall.context_quality --quick    one conversation of each; writes nothing
    python -m benchmarks.recall.context_quality --json     the results as JSON on standard output

Each conversation is one session, each question the `query` of a context, everything else as it is by default. A gold
turn is a message that answers; in LongMemEval, which names only sessions, it is the best hit in each of them. It is found when it
is among the first ten hits, and shown when its message is in the context: among the memories or in the conversation. `make data`
downloads the data; --data names another folder.
"""

import argparse
import asyncio
import statistics
import sys
import time
from collections.abc import Callable, Collection, Sequence
from pathlib import Path
from typing import Any, NamedTuple

import msgspec
from rich import box
from rich.console import Console
from rich.progress import Progress
from rich.table import Table

from benchmarks.recall.datasets import (
    FILES,
    SESSION_KEY,
    Conversation,
    DatasetMessage,
    Question,
    load_conversations,
    to_message_row,
)
from engram.events import TENANT_DEFAULT, SessionRestriction
from engram.inference.builtin_embedder import BuiltinEmbedder
from engram.inference.tokens import TokenCounter
from engram.observability.metrics import Metrics
from engram.projections.primary import recall_vectors
from engram.projections.primary.conversation import Conversation as Recent
from engram.projections.primary.rows import (
    FactRow,
    LabelRow,
    MessageRow,
    RecallBlob,
    RecallDelta,
    SessionRow,
    SummaryRow,
    VectorRow,
)
from engram.projections.primary.store import PrimaryStore
from engram.recall.context.layout.render import indent_continuation_lines
from engram.recall.context.packing.response import Context
from engram.recall.context.reader import ContextReader
from engram.recall.context.request import ContextRequest
from engram.recall.hits.search_types import SearchRequest
from engram.recall.search.searcher import NO_DEPENDENCIES, Searcher
from tools.public_data import CONVERSATIONS_DIR, HOW_TO_DOWNLOAD

RESULTS = Path(__file__).parents[1] / "results"

BUDGETS_TOKENS = (1_000, 2_000, 4_000, 8_000)
HITS = 10
SHORT_TERM_COUNT = 20
"""The default of a node."""

CACHE_BYTES = 64 * 1024 * 1024
AIMS = {"LongMemEval": 0.88, "LoCoMo": 0.83, "BEAM": 0.72}
AIM_TOKENS = 2_000
"""The share of all evidence that a context of so many tokens should have."""


class InMemorySessionStore(PrimaryStore):
    """An in-memory store with one session, which it returns for any user."""

    applied_index = 1

    def __init__(self, messages: Sequence[DatasetMessage], embedder: BuiltinEmbedder, tokens: TokenCounter) -> None:
        counts = tokens.count_all([message.text for message in messages])
        self._rows = [
            to_message_row(position, *pair) for position, pair in enumerate(zip(messages, counts, strict=True))
        ]
        vectors = embedder.embed([message.text for message in messages]).astype("<f2")
        self._vectors = [
            VectorRow(position, 0, 0, vector.tobytes(), embedder.model) for position, vector in enumerate(vectors)
        ]
        self.row = _build_session_row(len(messages))

    def resize_cache(self, cache_bytes_max: int) -> None:
        """Do nothing: there is no cache."""

    async def conversation(self, session_id: str, tenant: str, limit: int) -> Recent | None:
        assert (session_id, tenant) == (self.row.session_id, self.row.tenant)
        return Recent(self.row, self._rows[-limit:], [])

    async def owner_sessions(
        self, tenant: str, *, agent_id: str | None = None, user_id: str | None = None
    ) -> list[SessionRow]:
        assert tenant == self.row.tenant
        return [self.row] if user_id and not agent_id else []

    async def latest_messages(self, session: SessionRow, limit: int) -> Sequence[MessageRow]:
        assert session is self.row
        return self._rows[-limit:]

    async def latest_utc_offset(self, *_: object, **__: object) -> None:  # type: ignore[mutable-override]
        return None

    async def run_query(self, query: Callable[..., Any], *, is_small: bool = False) -> Any:  # noqa: ARG002
        assert getattr(query, "func", None) is recall_vectors.has_any
        return False

    async def find_ordinals(self, *_: object, **__: object) -> Sequence[int]:
        return ()

    async def derive_from_notes(self, *_: object, **__: object) -> None:
        return None

    async def facts_by_session(self, session_keys: Collection[int]) -> dict[int, list[FactRow]]:
        assert not session_keys
        return {}

    async def summaries(
        self, session_key: int, *, after: int | None = None, limit: int, descending: bool = False
    ) -> list[SummaryRow]:
        assert session_key == SESSION_KEY
        assert after is None
        assert limit
        assert descending
        return []

    async def message_labels(self, session_key: int, *, first: int, limit: int) -> list[LabelRow]:
        assert session_key == SESSION_KEY
        return [LabelRow(row.ordinal, row.role, None, {}) for row in self._rows[first : first + limit]]

    async def recall_blobs(self, session_keys: Sequence[int]) -> dict[int, RecallBlob]:
        assert session_keys == [SESSION_KEY]
        return {}

    async def recall_page_end(self, _session_key: int, _first: int, end: int) -> int:
        return end

    async def recall_page(self, session_key: int, first: int, end: int) -> list[MessageRow]:
        page = await self.messages(session_key, after=first - 1 if first else None, limit=end - first, descending=False)
        return [message for message in page if message.text and message.ordinal < end]

    async def recall_delta(self, session_key: int, *, next_ordinal: int, vectors_index: int) -> RecallDelta:
        assert session_key == SESSION_KEY
        return RecallDelta(self._rows[next_ordinal:], [] if vectors_index else self._vectors)

    async def messages(
        self, session_key: int, *, after: int | None = None, limit: int, descending: bool = False
    ) -> list[MessageRow]:
        assert session_key == SESSION_KEY
        if descending:
            return self._rows[:after][: -limit - 1 : -1]
        first = 0 if after is None else after + 1
        return self._rows[first : first + limit]

    async def opening_messages(self, *_: object) -> list[MessageRow]:  # type: ignore[mutable-override]
        return []

    async def messages_at(self, locations: Sequence[tuple[int, int]]) -> list[MessageRow]:
        return [self._rows[ordinal] for _, ordinal in locations]


class QuestionCoverage(NamedTuple):
    """How many gold turns of one question were found, and are in one context."""

    gold: int
    found: int
    in_context: int
    found_in_context: int
    whole: int
    """Found turns whose whole text is in the context."""
    tokens: int
    seconds: float


class CoverageRow(msgspec.Struct, kw_only=True):
    """One data set at one budget. The shares are of all gold turns of all questions together."""

    data: str
    budget_tokens: int
    questions: int
    gold: int
    found: int
    shown: float
    """Of all gold turns, the share that is in the context."""
    found_shown: float
    """Of the gold turns that were found, the share that is in the context."""
    found_whole: float
    """Of the gold turns that were found, the share whose whole text is in the context."""
    tokens: float
    """Tokens of a context, on average."""
    p50_ms: float


async def measure(
    name: str,
    conversations: Sequence[Conversation],
    embedder: BuiltinEmbedder,
    tokens: TokenCounter,
    budgets: Sequence[int] = BUDGETS_TOKENS,
) -> list[CoverageRow]:
    """Return a line for each budget."""
    marks: dict[int, list[QuestionCoverage]] = {budget: [] for budget in budgets}
    for conversation in conversations:
        store = InMemorySessionStore(conversation.messages, embedder, tokens)
        searcher = Searcher(
            store, embedder, dependencies=NO_DEPENDENCIES, cache_bytes_max=CACHE_BYTES, metrics=Metrics(version="0")
        )
        reader = ContextReader(store, searcher, tokens, short_term_count=SHORT_TERM_COUNT)
        try:
            for question in conversation.questions:
                ranked = await _search_all(store, searcher, question)
                gold = _gold_turns(conversation, question, ranked)
                for budget in budgets:
                    marks[budget].append(await _measure_question(reader, question, gold, ranked[:HITS], budget))
        finally:
            searcher.close()
    return [_aggregate_coverage(name, budget, rows) for budget, rows in marks.items() if rows]


async def _search_all(store: InMemorySessionStore, searcher: Searcher, question: Question) -> list[MessageRow]:
    result = await searcher.search([store.row], SearchRequest(question.text, top_k=10**6, now_ms=question.now_ms))
    return [hit.message for hit in result.hits]


def _gold_turns(conversation: Conversation, question: Question, ranked: Sequence[MessageRow]) -> dict[str, str]:
    """Return the texts of the gold turns, by id."""
    if question.messages:
        return {each.message_id: each.text for each in conversation.messages if each.message_id in question.messages}
    session_of = {each.message_id: each.session for each in conversation.messages}
    best: dict[str, MessageRow] = {}
    for row in ranked:
        best.setdefault(session_of[row.message_id], row)
    return {best[session].message_id: best[session].text for session in question.sessions}


async def _measure_question(
    reader: ContextReader, question: Question, gold: dict[str, str], ranked: Sequence[MessageRow], budget: int
) -> QuestionCoverage:
    started_s = time.perf_counter()
    context = await _read_context(reader, question, budget)
    seconds = time.perf_counter() - started_s
    ids = {item.id for part in context.sections if part.name != "core" for item in part.items}
    hits = {message.message_id for message in ranked} & gold.keys()
    return QuestionCoverage(
        gold=len(gold),
        found=len(hits),
        in_context=len(gold.keys() & ids),
        found_in_context=len(hits & ids),
        whole=sum(indent_continuation_lines(gold[message_id]) in context.context for message_id in hits),
        tokens=context.tokens,
        seconds=seconds,
    )


async def _read_context(reader: ContextReader, question: Question, budget: int) -> Context:
    return await reader.read(
        ContextRequest(
            "s",
            max_tokens=budget,
            similarity_threshold=None,
            long_term_top_k=None,
            query=question.text,
            now_ms=question.now_ms,
            scope="session",
            format="text",
            recall="broad",
        ),
        TENANT_DEFAULT,
        SessionRestriction(),
    )


def _aggregate_coverage(name: str, budget: int, marks: Sequence[QuestionCoverage]) -> CoverageRow:
    gold, hit_count = sum(mark.gold for mark in marks), sum(mark.found for mark in marks)
    return CoverageRow(
        data=name,
        budget_tokens=budget,
        questions=len(marks),
        gold=gold,
        found=hit_count,
        shown=round(sum(mark.in_context for mark in marks) / gold, 4),
        found_shown=round(sum(mark.found_in_context for mark in marks) / max(hit_count, 1), 4),
        found_whole=round(sum(mark.whole for mark in marks) / max(hit_count, 1), 4),
        tokens=round(statistics.fmean(mark.tokens for mark in marks), 1),
        p50_ms=round(1000 * statistics.median(mark.seconds for mark in marks), 2),
    )


def main(arguments: Sequence[str]) -> int:
    """Measure with the data sets that are there; report those that are missing."""
    parser = argparse.ArgumentParser(prog="context_quality", description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--quick", action="store_true", help="one conversation of each data set, and keep nothing")
    parser.add_argument("--json", action="store_true", help="print JSON instead of a table")
    parser.add_argument(
        "--data", type=Path, default=CONVERSATIONS_DIR, help="folder of the data; default: that of `make data`"
    )
    options = parser.parse_args(arguments)
    notes = Console(stderr=True)
    lines: list[CoverageRow] = []
    embedder, tokens = BuiltinEmbedder(), TokenCounter()
    with Progress(console=notes, transient=True) as progress:
        for name in progress.track(FILES, description="packing"):
            try:
                conversations = load_conversations(name, options.data)
            except FileNotFoundError:
                notes.print(
                    f"SKIPPED {name}: no {FILES[name]} in {options.data}; {HOW_TO_DOWNLOAD}", style="bold yellow"
                )
                continue
            some = conversations[:1] if options.quick else conversations
            lines += asyncio.run(measure(name, some, embedder, tokens))
    encoded = msgspec.json.format(msgspec.json.encode(lines), indent=2)
    if options.json:
        sys.stdout.write(encoded.decode() + "\n")
    elif lines:
        Console().print(_build_table(lines))
    if lines and not options.quick:
        RESULTS.mkdir(exist_ok=True)
        (RESULTS / "context.json").write_bytes(encoded + b"\n")
        notes.print(f"written: {RESULTS.name}/context.json")
    return 0


def _build_table(lines: Sequence[CoverageRow]) -> Table:
    table = Table(
        title="How much of the evidence is in a context?",
        caption=f"aims for what is shown at {AIM_TOKENS} tokens: {', '.join(map(str, AIMS.values()))}",
        box=box.SIMPLE,
        padding=(0, 0, 0, 1),
        pad_edge=False,
        show_edge=False,
    )
    columns = ("budget", "gold", "found", "shown", "of found", "whole", "used", "p50 ms")
    table.add_column("data", no_wrap=True)
    for column in columns:
        table.add_column(column, justify="right", no_wrap=True)
    for line in lines:
        shares = [f"{share:.3f}" for share in (line.shown, line.found_shown, line.found_whole)]
        counts = [f"{count:,}" for count in (line.budget_tokens, line.gold, line.found)]
        is_last = line.budget_tokens == BUDGETS_TOKENS[-1]
        style = "bold" if line.budget_tokens == AIM_TOKENS else None
        used = f"{line.tokens:,.0f}"
        table.add_row(line.data, *counts, *shares, used, f"{line.p50_ms:.1f}", style=style, end_section=is_last)
    return table


def _build_session_row(size: int) -> SessionRow:
    return SessionRow(
        session_key=SESSION_KEY,
        tenant=TENANT_DEFAULT,
        session_id="s",
        agent_id=None,
        user_id=None,
        metadata={},
        visibility="private",
        created_at_ms=0,
        updated_at_ms=0,
        updated_index=1,
        message_count=size,
        fact_count=0,
        token_count=0,
        pending_embeddings=0,
        abandoned_embeddings=0,
        next_ordinal=size,
        vectors_index=1,
        deletions=0,
    )


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
