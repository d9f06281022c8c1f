"""Whatever happened: looked back to, an earlier log index reads as it read then, without what was forgotten since."""

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from pathlib import Path
from typing import NamedTuple, get_args

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from engram.errors import NotFoundError
from engram.events import (
    TENANT_DEFAULT,
    Chunk,
    Event,
    Role,
    SessionCreated,
    SessionRestriction,
    VisibilityChanged,
    WorkAbandoned,
)
from engram.observability.metrics import Metrics
from engram.projections.as_of.reads import PastReads
from engram.projections.eraser import Eraser
from engram.projections.primary.rows import FactRow, MessageRow, SessionRow, SummaryRow
from engram.projections.primary.store import PrimaryStore
from engram.recall.context.reader import ContextReader
from engram.recall.context.request import ContextRequest
from engram.recall.hits.search_types import SearchRequest
from engram.recall.past.as_of import AsOfReader
from engram.recall.search.searcher import NO_DEPENDENCIES, Searcher
from tests.api.node import Letters, Words
from tests.projections.histories import (
    MemoryLog,
    appended,
    deleted,
    embedded,
    open_store,
    pinned,
    retarget_summaries,
    scratch_folder,
    session_deleted,
    stamped,
    summarized,
    summary_abandoned,
    unpinned,
)

SESSION_IDS = ("s1", "s2")
SESSIONS = st.sampled_from(SESSION_IDS)
MESSAGES = st.sampled_from(["m1", "m2", "m3", "m4", "m5"])
FACTS = st.sampled_from(["f1", "f2"])
TEXTS = st.sampled_from(["a cat sat", "the boat sails", "a table", "oil and ice", "tea at eight"])
QUERY = "a boat on ice"
RECENT = 2
NOW_MS = 1_777_593_600_000


class SessionReads(NamedTuple):
    """What a reader sees of a session."""

    session: SessionRow
    messages: list[MessageRow]
    facts: list[FactRow]
    summaries: list[SummaryRow]
    context: str
    context_items: list[tuple[str, int]]
    hits: list[tuple[str, float]]


@st.composite
def chunks(draw: st.DrawFn) -> list[Chunk]:
    """One or two vectors, as the model in use makes them."""
    vectors = Letters().embed(draw(st.lists(TEXTS, min_size=1, max_size=2)))
    return [Chunk(start=n, end=n + 1, vector=vector.astype("<f2").tobytes()) for n, vector in enumerate(vectors)]


@st.composite
def message_events(draw: st.DrawFn) -> list[Event]:
    """One or two messages, some with their vectors, in one entry."""
    session_id = draw(SESSIONS)
    events: list[Event] = []
    for message_id in draw(st.lists(MESSAGES, min_size=1, max_size=2, unique=True)):
        role: Role = draw(st.sampled_from(get_args(Role)))
        events.append(
            appended(message_id, draw(TEXTS), session_id=session_id, role=role, at_ms=draw(st.integers(1, 99)))
        )
        if draw(st.booleans()):
            events.append(embedded(message_id, session_id=session_id, model=Letters.model, chunks=draw(chunks())))
    return events


@st.composite
def worker_events(draw: st.DrawFn) -> list[Event]:
    """What a worker writes about messages, in time or too late, again and again."""
    session_id = draw(SESSIONS)
    events: list[Event] = []
    for message_id in draw(st.lists(MESSAGES, min_size=1, max_size=2, unique=True)):
        if draw(st.integers(0, 3)):
            source = draw(st.integers(1, 8))
            events.append(
                embedded(message_id, source, session_id=session_id, model=Letters.model, chunks=draw(chunks()))
            )
        else:
            events.append(
                WorkAbandoned(
                    session_id=session_id, at_ms=7, work="embedding", message_id=message_id, error="away", attempts=3
                )
            )
    return events


@st.composite
def summary_events(draw: st.DrawFn) -> list[Event]:
    """A summary, or the word that there is none."""
    session_id = draw(SESSIONS)
    if not draw(st.integers(0, 4)):
        return [summary_abandoned(draw(MESSAGES), session_id=session_id)]
    return [summarized(source_index=draw(st.integers(0, 60)), text=draw(TEXTS), session_id=session_id)]


@st.composite
def other_events(draw: st.DrawFn) -> list[Event]:
    """Everything that is one event an entry."""
    session_id, at_ms = draw(SESSIONS), draw(st.integers(1, 99))
    return [
        draw(
            st.one_of(
                st.builds(lambda m: deleted(m, session_id=session_id, at_ms=at_ms), MESSAGES),
                st.builds(lambda f, t: pinned(f, t, session_id=session_id), FACTS, TEXTS),
                st.builds(lambda f: unpinned(f, session_id=session_id), FACTS),
                st.builds(lambda: SessionCreated(session_id=session_id, at_ms=at_ms, agent_id="agent")),
                st.builds(
                    lambda v: VisibilityChanged(session_id=session_id, at_ms=at_ms, visibility=v),
                    st.sampled_from(["shared", "private"]),
                ),
                st.sampled_from([session_deleted(session_id), appended("m1", "a table", session_id=session_id)]),
            )
        )
    ]


ENTRIES = st.builds(
    stamped,
    st.one_of(message_events(), message_events(), worker_events(), worker_events(), summary_events(), other_events()),
    st.integers(1, 99),
    clock_back=st.booleans(),
)
HISTORIES = st.lists(ENTRIES, min_size=1, max_size=16).map(retarget_summaries)


class Present:
    """A store with all that reads it."""

    def __init__(self, store: PrimaryStore) -> None:
        self.store = store
        self.searcher = Searcher(
            store, Letters(), dependencies=NO_DEPENDENCIES, cache_bytes_max=1_000_000, metrics=Metrics(version="0")
        )
        self.contexts = ContextReader(store, self.searcher, Words(), short_term_count=RECENT)

    async def seen(self, session_id: str) -> SessionReads | None:
        row = await self.store.session(session_id, TENANT_DEFAULT)
        return None if row is None else await read_session(self.store, self.searcher, self.contexts, row)


@asynccontextmanager
async def present() -> AsyncIterator[Present]:
    with scratch_folder() as folder:
        store = await open_store(Path(folder))
        node = Present(store)
        try:
            yield node
        finally:
            node.searcher.close()
            await store.close()


async def read_session(
    reads: PrimaryStore | PastReads, searches: object, contexts: ContextReader, row: SessionRow
) -> SessionReads:
    """Return what is seen of a session; its cursors, which no reader is shown, are left out."""
    scope = [row] if row.agent_id is None else await reads.owner_sessions("default", agent_id=row.agent_id)
    request = ContextRequest(
        row.session_id, max_tokens=1000, long_term_top_k=10, query=QUERY, now_ms=NOW_MS, scope="agent"
    )
    context = await contexts.read(request, TENANT_DEFAULT, SessionRestriction())
    result = await searches.search(scope, SearchRequest(QUERY, top_k=20, now_ms=NOW_MS))  # type: ignore[attr-defined]
    return SessionReads(
        row._replace(next_ordinal=0, vectors_index=0, deletions=0),
        await reads.messages(row.session_key, limit=-1),
        await reads.facts(row.session_key),
        await reads.summaries(row.session_key, limit=-1),
        context.context,
        [(item.id, item.index) for part in context.sections for item in part.items],
        sorted((hit.message.message_id, round(hit.score, 3)) for hit in result.hits),
    )


async def read_as_of(node: Present, log: MemoryLog, index: int) -> list[SessionReads | None]:
    """Return what is seen of every session as of `index`."""
    lookback = AsOfReader(node.store, log, node.searcher, Words(), model=Letters.model, short_term_count=RECENT)
    past = lookback.services_at(index)
    session_reads: list[SessionReads | None] = []
    for session_id in SESSION_IDS:
        row = await past.reads.session(session_id, TENANT_DEFAULT)
        if row is None:
            session_reads.append(None)
            try:
                _ = await past.context_reader.read(
                    ContextRequest(session_id, max_tokens=9), TENANT_DEFAULT, SessionRestriction()
                )
            except NotFoundError:
                continue
            raise AssertionError(session_id)
        whole = await past.reads.session_with_past_counts(row)
        view = await read_session(past.reads, past.searcher, past.context_reader, row)
        session_reads.append(view._replace(session=whole._replace(next_ordinal=0, vectors_index=0, deletions=0)))
    return session_reads


def is_nothing_forgotten(earlier: SessionReads, now: SessionReads | None) -> bool:
    """Return whether nothing of what was seen has been forgotten since."""
    return (
        now is not None
        and now.session.session_key == earlier.session.session_key
        and {row[:5] for row in map(tuple, earlier.messages)} <= {row[:5] for row in map(tuple, now.messages)}
        and set(earlier.facts) <= set(now.facts)
        and set(earlier.summaries) <= set(now.summaries)
    )


def differences(
    seen_now: Sequence[SessionReads | None], seen_then: Sequence[SessionReads | None]
) -> list[tuple[str, object, object]]:
    """Return the fields that differ, so that a failure can be read."""
    return [
        (name, getattr(now, name, None), getattr(then, name, None))
        for now, then in zip(seen_now, seen_then, strict=True)
        for name in SessionReads._fields
        if getattr(now, name, None) != getattr(then, name, None)
    ]


@pytest.mark.slow
@given(HISTORIES)
def test_an_earlier_index_reads_as_it_read_then_if_nothing_was_forgotten_since(
    history: Sequence[Sequence[Event]],
) -> None:
    async def check() -> None:
        async with present() as node:
            log = MemoryLog()
            reads_by_index: list[list[SessionReads | None]] = []
            for events in history:
                await node.store.apply([log.append(*events)])
                reads_by_index.append([await node.seen(session_id) for session_id in SESSION_IDS])
            for index, then in enumerate(reads_by_index, start=1):
                is_unchanged = all(
                    one is None or is_nothing_forgotten(one, now)
                    for one, now in zip(then, reads_by_index[-1], strict=True)
                )
                if is_unchanged:
                    assert differences(await read_as_of(node, log, index), then) == []

    asyncio.run(check())


@pytest.mark.slow
@given(HISTORIES)
def test_what_was_forgotten_is_gone_from_the_past_too_before_and_after_the_log_is_clean(
    history: Sequence[Sequence[Event]],
) -> None:
    async def check() -> None:
        async with present() as node:
            log = MemoryLog()
            for events in history:
                await node.store.apply([log.append(*events)])
            before = [await read_as_of(node, log, index) for index in range(1, len(history) + 1)]
            eraser = Eraser.offline(log, node.store)
            while await eraser.erase_log_batch():
                pass
            after = [await read_as_of(node, log, index) for index in range(1, len(history) + 1)]
            assert before == after
            assert after == await read_while_folding(log)

    asyncio.run(check())


async def read_while_folding(log: MemoryLog) -> list[list[SessionReads | None]]:
    """Return what is seen at each index by a store that folds the log as it is now."""
    reads_by_index = []
    async with present() as node:
        for entry in log.committed:
            await node.store.apply([entry])
            reads_by_index.append([await node.seen(session_id) for session_id in SESSION_IDS])
    return reads_by_index


def test_vectors_of_the_histories_are_as_the_model_makes_them() -> None:
    [vector] = Letters().embed(["a cat sat"])

    assert np.isclose(np.linalg.norm(vector), 1)
