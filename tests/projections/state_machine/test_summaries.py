"""Summaries: what they may stand for, what becomes of them, and what is left to be summarized."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest
from msgspec.structs import replace

from engram.events import TENANT_DEFAULT, Event, decode
from engram.projections.as_of.reads import PastReads
from engram.projections.eraser import Eraser
from engram.projections.primary.rows import SessionRow
from engram.projections.primary.store import PrimaryStore
from engram.projections.state_machine.fold import DecodedEntry, fold
from engram.projections.state_machine.state import BatchState, Outcome
from tests.projections.histories import (
    History,
    MemoryLog,
    appended,
    apply,
    created,
    deleted,
    open_store,
    session_deleted,
    summarized,
    summary_abandoned,
    to_entries,
)

ACCEPTED, DUPLICATE, CONFLICT, UNKNOWN = Outcome.ACCEPTED, Outcome.DUPLICATE, Outcome.CONFLICT, Outcome.UNKNOWN
SPOKEN = [appended(f"m{number}", f"secret {number}") for number in range(1, 7)]
"""Six messages, each in the entry that has its number."""
BETTER = summarized("m1", "m2", source_index=2, summary_id="better", text="a better one", replaces=True)


@pytest.fixture
async def store(tmp_path: Path) -> AsyncIterator[PrimaryStore]:
    opened = await open_store(tmp_path)
    yield opened
    await opened.close()


def fold_verdicts(*history: Event | list[Event]) -> list[tuple[Outcome, int]]:
    """Return the verdicts on the events of the last entry."""
    entries = [
        DecodedEntry(index, item if isinstance(item, list) else [item]) for index, item in enumerate(history, start=1)
    ]
    return [(verdict.outcome, verdict.first_index) for verdict in fold(BatchState(), entries)[-1]]


async def session_after(store: PrimaryStore, history: History) -> SessionRow:
    await apply(store, to_entries(history), batch=3)
    row = await store.session("s", TENANT_DEFAULT)
    assert row is not None
    return row


async def covered(store: PrimaryStore, row: SessionRow) -> list[list[str]]:
    return await store.summarized_ids(row.session_key, await store.summaries(row.session_key, limit=10))


async def left_over(store: PrimaryStore, row: SessionRow, *, keep: int = 1, limit: int = 100) -> list[str]:
    return [
        message.message_id for message in await store.unsummarized_messages(row.session_key, keep=keep, limit=limit)
    ]


async def session_ids_to_summarize(store: PrimaryStore, threshold: int) -> list[str]:
    return [row.session_id for row in await store.sessions_to_summarize(threshold=threshold, limit=10)]


@pytest.mark.parametrize(
    ("history", "verdict"),
    [
        ([*SPOKEN, summarized("m1", "m2", source_index=2)], (ACCEPTED, 7)),
        ([*SPOKEN, summarized("m3", "m4", source_index=4)], (ACCEPTED, 7)),
        ([*SPOKEN, deleted("m2"), summarized("m1", "m3", source_index=3)], (ACCEPTED, 8)),
        ([summarized("m1", source_index=1)], (UNKNOWN, 0)),
        ([*SPOKEN, summarized(source_index=1)], (UNKNOWN, 0)),
        ([*SPOKEN, summarized("m1", "m9", source_index=1)], (UNKNOWN, 0)),
        ([*SPOKEN, deleted("m2"), summarized("m1", "m2", source_index=2)], (UNKNOWN, 0)),
        ([*SPOKEN, summarized("m1", "m3", source_index=3)], (UNKNOWN, 0)),
        ([*SPOKEN, summarized("m2", "m1", source_index=1)], (UNKNOWN, 0)),
        ([*SPOKEN, summarized("m1", "m1", source_index=1)], (UNKNOWN, 0)),
        ([*SPOKEN, session_deleted(), *SPOKEN, summarized("m1", "m2", source_index=2)], (UNKNOWN, 0)),
        ([*SPOKEN, summarized("m1", "m2", source_index=2), summarized("m1", "m2", source_index=2)], (DUPLICATE, 7)),
        ([*SPOKEN, summarized("m1", "m2", source_index=2), summarized("m2", "m3", source_index=3)], (DUPLICATE, 7)),
        ([*SPOKEN, summarized("m1", "m2", source_index=2), summarized("m3", source_index=3)], (ACCEPTED, 8)),
        ([*SPOKEN, summarized("m1", "m2", source_index=2), BETTER], (ACCEPTED, 8)),
        ([*SPOKEN, summarized("m1", "m2", "m3", source_index=3), BETTER], (DUPLICATE, 7)),
        ([*SPOKEN, BETTER], (ACCEPTED, 7)),
    ],
    ids=[
        "the oldest",
        "others",
        "past a deleted one",
        "no session",
        "of nothing",
        "an unknown message",
        "a deleted message",
        "a hole",
        "backwards",
        "one twice",
        "another life",
        "again",
        "one is summarized already",
        "the next ones",
        "in the place of one",
        "in the place of one of others",
        "in the place of none",
    ],
)
@pytest.mark.parametrize("batch", [1, 100])
async def test_summary_must_cover_existing_unsummarized_messages(
    store: PrimaryStore, history: list[Event], verdict: tuple[Outcome, int], batch: int
) -> None:
    """Whether they were folded just now, or are read back from the store."""
    verdicts = await apply(store, to_entries(history), batch=batch)

    assert verdicts[-1] == [verdict]


def test_a_summary_may_come_with_its_messages() -> None:
    assert fold_verdicts([appended("m1"), appended("m2"), summarized("m1", "m2", source_index=0)])[-1] == (ACCEPTED, 1)


def test_two_summaries_in_one_entry_refuse_it() -> None:
    two = [summarized("m1", source_index=1), summarized("m2", source_index=2)]

    assert fold_verdicts(*SPOKEN, [*two]) == [(ACCEPTED, 0), (CONFLICT, 0)]


async def test_the_conversation_begins_behind_the_last_summary(store: PrimaryStore) -> None:
    row = await session_after(
        store, [*SPOKEN, summarized("m1", "m2", source_index=2), summarized("m3", source_index=3)]
    )

    assert (row.summary_count, row.summarized_count, row.conversation_ordinal, row.message_count) == (2, 3, 3, 6)
    assert await covered(store, row) == [["m1", "m2"], ["m3"]]
    assert [message.message_id for message in await store.messages(row.session_key, limit=10)][:3] == ["m1", "m2", "m3"]
    assert (await store.counts()).summaries == 2


async def test_summaries_are_paged_in_the_order_of_their_messages(store: PrimaryStore) -> None:
    later_first = [summarized("m3", source_index=3, summary_id="b"), summarized("m1", "m2", source_index=2)]
    row = await session_after(store, [*SPOKEN, *later_first])

    page = await store.summaries(row.session_key, limit=1)
    rest = await store.summaries(row.session_key, after=page[0].first_ordinal, limit=5)
    latest = await store.summaries(row.session_key, limit=1, descending=True)

    assert [(each.summary_id, each.log_index) for each in (*page, *rest)] == [("u1", 8), ("b", 7)]
    assert latest == rest


@pytest.mark.parametrize("batch", [1, 100])
async def test_a_summary_goes_with_any_message_that_it_may_quote(store: PrimaryStore, batch: int) -> None:
    first, second = summarized("m1", "m2", source_index=2), summarized("m3", "m4", source_index=4, summary_id="u2")
    await apply(store, to_entries([*SPOKEN, first, second, deleted("m1")]), batch=batch)
    row = await store.session("s", TENANT_DEFAULT)
    assert row is not None

    assert await covered(store, row) == [["m3", "m4"]]
    assert (row.summary_count, row.summarized_count, row.conversation_ordinal) == (1, 2, 4)
    assert await left_over(store, row) == ["m2"]
    assert await session_ids_to_summarize(store, threshold=50) == ["s"]


@pytest.mark.parametrize("batch", [1, 100])
async def test_replaced_summary_is_hidden_and_erased_with_its_first_deleted_message(
    store: PrimaryStore, batch: int
) -> None:
    old = summarized("m1", "m2", source_index=2, text="marker")
    log = MemoryLog(to_entries([*SPOKEN, old, BETTER]))
    await apply(store, log.committed, batch=batch)
    row = await store.session("s", TENANT_DEFAULT)
    assert row is not None

    assert [each.text for each in await store.summaries(row.session_key, limit=9)] == ["a better one"]
    assert (row.summary_count, row.summarized_count, row.conversation_ordinal) == (1, 2, 2)

    log = MemoryLog(to_entries([*SPOKEN, old, BETTER, deleted("m1")]))
    await apply(store, log.committed[8:], batch=batch)
    while await Eraser.offline(log, store).erase_log_batch():
        pass
    assert not any(b"marker" in entry.data or b"a better one" in entry.data for entry in log.committed)


async def test_the_text_of_a_forgotten_summary_is_in_no_file(store: PrimaryStore) -> None:
    history = [*SPOKEN, summarized("m1", "m2", source_index=2, text="marker"), appended("m7"), deleted("m2")]
    log = MemoryLog(to_entries(history))
    await apply(store, log.committed, batch=4)
    assert b"marker" in store.path.read_bytes() + store.path.with_name(store.path.name + "-wal").read_bytes()

    while await Eraser.offline(log, store).erase_log_batch():
        pass

    assert not any(b"marker" in entry.data for entry in log.committed)
    assert not any(b"marker" in path.read_bytes() for path in store.path.parent.iterdir())


@pytest.mark.parametrize(
    "refused",
    [
        [summarized("m2", "m3", source_index=3, text="marker")],
        [summarized("m9", source_index=3, text="marker")],
        [appended("m7"), summarized("m1", "m2", source_index=2, text="marker")],
    ],
    ids=["too late", "of nothing", "with others"],
)
async def test_a_refused_summary_is_erased_at_once(store: PrimaryStore, refused: list[Event]) -> None:
    """Else it would count one day: when the summary that it gave way to is forgotten, and the log folded again."""
    log = MemoryLog(to_entries([*SPOKEN, summarized("m1", "m2", source_index=2), refused]))
    await apply(store, log.committed)
    while await Eraser.offline(log, store).erase_log_batch():
        pass

    assert b"marker" not in log.committed[-1].data
    assert [decode(entry.data) for entry in log.committed[6:] if entry.data][1:] == [[e] for e in refused[:-1]]


async def test_a_session_waits_to_be_summarized_when_it_is_longer_than_the_threshold(store: PrimaryStore) -> None:
    long = [appended(f"n{number}", session_id="long") for number in range(60)]
    await session_after(store, [*SPOKEN, *long])

    assert await session_ids_to_summarize(store, threshold=59) == ["long"]
    assert await session_ids_to_summarize(store, threshold=60) == []
    assert await session_ids_to_summarize(store, threshold=5) == ["s", "long"]
    assert [each.session_id for each in await store.sessions_to_summarize(threshold=5, offset=1, limit=9)] == ["long"]
    assert await session_ids_to_summarize(store, threshold=6) == ["long"]


async def test_tenants_take_turns_to_be_summarized(store: PrimaryStore) -> None:
    greedy = [appended(f"m{number}", session_id=name) for name in ("s1", "s2", "s3") for number in range(3)]
    modest = [replace(appended(f"m{number}", session_id="t1"), tenant="modest") for number in range(3)]
    await apply(store, to_entries([*greedy, *modest]))

    pages = [await store.sessions_to_summarize(threshold=2, offset=passed, limit=2) for passed in (0, 2)]
    assert [[row.session_id for row in page] for page in pages] == [["s1", "t1"], ["s2", "s3"]]


async def test_unsummarized_is_the_oldest_run_without_the_last_messages(store: PrimaryStore) -> None:
    row = await session_after(store, [*SPOKEN, summarized("m1", "m2", source_index=2)])

    assert await left_over(store, row, keep=2) == ["m3", "m4"]
    assert await left_over(store, row, keep=0) == ["m3", "m4", "m5", "m6"]
    assert await left_over(store, row, keep=0, limit=1) == ["m3"]
    assert await left_over(store, row, keep=4) == []
    assert await left_over(store, row, keep=99) == []


async def test_a_session_that_could_not_be_summarized_waits_until_it_has_grown(store: PrimaryStore) -> None:
    row = await session_after(store, [*SPOKEN, summary_abandoned("m4")])
    assert row.summary_given_up
    assert await session_ids_to_summarize(store, threshold=3) == []
    assert await left_over(store, row, keep=2) == ["m1", "m2", "m3", "m4"]

    more = to_entries([*SPOKEN, summary_abandoned("m4"), *(appended(f"n{number}") for number in range(4))])
    await apply(store, more[7:])

    assert await session_ids_to_summarize(store, threshold=3) == ["s"]


@pytest.mark.parametrize("later", [summarized("m1", "m2", source_index=2), deleted("m2")], ids=["done", "forgotten"])
@pytest.mark.parametrize("batch", [1, 100])
async def test_summary_failure_is_cleared_by_a_summary_or_a_deletion(
    store: PrimaryStore, later: Event, batch: int
) -> None:
    await apply(store, to_entries([*SPOKEN, summary_abandoned("m2"), later]), batch=batch)
    row = await store.session("s", TENANT_DEFAULT)

    assert row is not None
    assert not row.summary_given_up


async def test_a_deleted_session_takes_its_summaries_along(store: PrimaryStore) -> None:
    history = [*SPOKEN, summarized("m1", "m2", source_index=2), summary_abandoned("m3"), session_deleted(), created()]
    row = await session_after(store, history)

    assert (row.summary_count, row.conversation_ordinal, row.summary_given_up) == (0, 0, False)
    assert (await store.counts()).summaries == 0
    assert b"a summary" not in store.path.read_bytes()


async def test_the_past_has_the_summaries_that_it_had(store: PrimaryStore) -> None:
    history = [
        *SPOKEN,
        summarized("m1", "m2", source_index=2),
        summary_abandoned("m4"),
        summarized("m3", source_index=3),
    ]
    log = MemoryLog(to_entries(history))
    seen = []
    for entry in log.committed:
        await store.apply([entry])
        seen.append((await store.session("s", TENANT_DEFAULT), await store.summaries(1, limit=9)))

    for index, (row, summaries) in enumerate(seen, start=1):
        past = PastReads(store, log, index)
        then = await past.session("s", TENANT_DEFAULT)
        assert row is not None
        assert then is not None
        assert await past.summaries(1, limit=9) == summaries
        assert then[-4:] == row[-4:]
