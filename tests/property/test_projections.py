"""Whatever happened: any split, any restart, and any erasure leave readers with the same state."""

import asyncio
from collections.abc import AsyncIterator, Mapping, Sequence
from pathlib import Path

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from engram.events import (
    Event,
    FactPinned,
    MessageAppended,
    MessageEmbedded,
    SessionCreated,
    VisibilityChanged,
    WorkAbandoned,
    decode,
    encode,
)
from engram.projections.eraser import Eraser
from engram.projections.state_machine.erasures import ERASED_PAYLOAD
from tests.projections.histories import (
    Entry,
    MemoryLog,
    appended,
    apply,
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
    to_entries,
    unpinned,
    vector,
)
from tests.property.comparing import FoldedState, assert_same_state, read_folded_state

SESSIONS = st.sampled_from(["s1", "s2"])
MESSAGES = st.sampled_from(["m1", "m2", "m3", "m4"])
FACTS = st.sampled_from(["f1", "f2", "f3"])
TEXTS = st.sampled_from(["secret-a", "secret-b"])


@st.composite
def message_events(draw: st.DrawFn) -> list[Event]:
    """A batch of messages, some with their vectors."""
    session_id = draw(SESSIONS)
    events: list[Event] = []
    for message_id in draw(st.lists(MESSAGES, min_size=1, max_size=3, unique=True)):
        text = draw(TEXTS)
        private = text == "secret-b"  # not drawn, or duplicates would be rare
        events.append(
            appended(message_id, text, session_id=session_id, at_ms=draw(st.integers(1, 99)), private=private)
        )
        if draw(st.booleans()):
            events.append(embedded(message_id, session_id=session_id, model=draw(st.sampled_from(["a", "b"]))))
    return events


@st.composite
def mixed_events(draw: st.DrawFn) -> list[Event]:
    """A message and a fact in one entry, which counts as a whole."""
    session_id = draw(SESSIONS)
    fact: Event = pinned(draw(FACTS), draw(TEXTS), session_id=session_id)
    if draw(st.booleans()):
        fact = unpinned(draw(FACTS), session_id=session_id)
    events: list[Event] = [appended(draw(MESSAGES), draw(TEXTS), session_id=session_id), fact]
    return draw(st.permutations(events))


@st.composite
def several_facts(draw: st.DrawFn) -> list[Event]:
    """Facts in one entry, which may get in each other's way. No command writes such."""
    session_id = draw(SESSIONS)
    return [
        pinned(draw(FACTS), draw(TEXTS), session_id=session_id)
        if draw(st.booleans())
        else unpinned(draw(FACTS), session_id=session_id)
        for _ in range(draw(st.integers(2, 3)))
    ]


@st.composite
def worker_events(draw: st.DrawFn) -> list[Event]:
    """What workers write later, in time or too late."""
    session_id = draw(SESSIONS)
    events: list[Event] = []
    for message_id in draw(st.lists(MESSAGES, min_size=1, max_size=2, unique=True)):
        chunks = [vector(start=n, end=n + 1) for n in range(draw(st.integers(1, 2)))]
        source_index = draw(st.integers(1, 12))
        if draw(st.integers(0, 4)):
            events.append(embedded(message_id, source_index, session_id=session_id, chunks=chunks))
        else:
            events.append(
                WorkAbandoned(
                    session_id=session_id,
                    at_ms=7,
                    work="embedding",
                    message_id=message_id,
                    error="no answer",
                    attempts=3,
                )
            )
    return events


@st.composite
def summary_events(draw: st.DrawFn) -> list[Event]:
    """A summary of messages that stand together, or of some that do not; here and there in an entry with others."""
    session_id = draw(SESSIONS)
    if not draw(st.integers(0, 5)):
        return [summary_abandoned(draw(MESSAGES), session_id=session_id)]
    events: list[Event] = []
    if not draw(st.integers(0, 3)):
        events.append(appended(draw(MESSAGES), draw(TEXTS), session_id=session_id))
    for _ in range(1 + (not draw(st.integers(0, 9)))):
        ids = draw(st.lists(MESSAGES, max_size=2))
        source = draw(st.integers(0, 60))
        events.append(
            summarized(*ids, source_index=source, text=draw(TEXTS), session_id=session_id, replaces=draw(st.booleans()))
        )
    return events


@st.composite
def other_events(draw: st.DrawFn) -> list[Event]:
    """Everything that is one event an entry."""
    session_id = draw(SESSIONS)
    at_ms = draw(st.integers(1, 99))
    return [
        draw(
            st.one_of(
                st.builds(lambda m: deleted(m, session_id=session_id, at_ms=at_ms), MESSAGES),
                st.builds(lambda f, t: pinned(f, t, session_id=session_id), FACTS, TEXTS),
                st.builds(lambda f: unpinned(f, session_id=session_id), FACTS),
                st.builds(
                    lambda a: SessionCreated(session_id=session_id, at_ms=at_ms, agent_id=a),
                    st.sampled_from([None, "agent"]),
                ),
                st.builds(
                    lambda v: VisibilityChanged(session_id=session_id, at_ms=at_ms, visibility=v),
                    st.sampled_from(["shared", "private"]),
                ),
                st.just(session_deleted(session_id)),
            )
        )
    ]


def as_log(history: Sequence[Sequence[Event]]) -> list[Entry]:
    """Return the entries of a history: the events of each were recorded together, so they have one time.

    Of some a clock was ahead before them.
    """
    return [
        Entry(
            index,
            encode(stamped(events, events[0].at_ms, clock_back=events[0].at_ms % 3 == 0)) if events else ERASED_PAYLOAD,
        )
        for index, events in enumerate(retarget_summaries(history), start=1)
    ]


ENTRIES = st.one_of(
    message_events(),
    message_events(),
    mixed_events(),
    several_facts(),
    worker_events(),
    summary_events(),
    summary_events(),
    other_events(),
)
HISTORIES = st.lists(ENTRIES, min_size=1, max_size=25).map(as_log)


async def fold_to_state(entries: Sequence[Entry], *, batch: int = 1024) -> FoldedState:
    """Return the state of a fresh store that has folded `entries`."""
    with scratch_folder() as folder:
        store = await open_store(Path(folder))
        await apply(store, entries, batch=batch)
        state = await read_folded_state(store, entries)
        await store.close()
        return state


@pytest.mark.slow
@given(HISTORIES, st.integers(1, 6))
def test_any_split_into_batches_folds_to_the_same_state(entries: list[Entry], batch: int) -> None:
    whole, split = asyncio.run(fold_to_state(entries)), asyncio.run(fold_to_state(entries, batch=batch))

    assert_same_state(whole, split, f"batches of {batch} fold to the same state as one batch")


async def fold_and_erase(entries: Sequence[Entry], every: int) -> tuple[MemoryLog, FoldedState]:
    """Fold `entries`, erasing after so many of them; return the log that is left, and the state of what was folded."""
    log = MemoryLog(entries)
    with scratch_folder() as folder:
        store = await open_store(Path(folder))
        eraser = Eraser.offline(log, store)
        for start in range(0, len(entries), every):
            await store.apply(entries[start : start + every])
            while await eraser.erase_log_batch():
                pass
        state = await read_folded_state(store, entries)
        await store.close()
    return log, state


async def check_erased_history(entries: Sequence[Entry], every: int) -> None:
    """Check that erasing after so many entries changes neither the store, nor what the log folds to."""
    log, state = await fold_and_erase(entries, every)
    assert_same_state(await fold_to_state(entries), state, "erasing changes nothing that readers see")
    assert_same_state(state, await fold_to_state(log.committed), "the erased log folds to the same state")


THE_SAME_TEXT_PINNED_AGAIN_AT_ONCE = to_entries([[pinned("f1"), unpinned("f1"), pinned("f2")]])
ANOTHER_TEXT_UNDER_THE_SAME_ID = to_entries(
    [
        [pinned("f1", "secret-a"), pinned("f2", "secret-b")],
        [pinned("f3", "secret-a"), pinned("f2", "secret-a")],
        unpinned("f2"),
    ]
)
PINNED_TWICE_UNDER_ONE_ID = to_entries([[pinned("f1", "secret-a"), unpinned("f1"), pinned("f1", "secret-b")]])
ORDINALS_BEHIND_A_DELETION = to_entries([appended("m1"), appended("m2"), deleted("m1"), appended("m3")])


@pytest.mark.slow
@given(HISTORIES, st.integers(1, 8))
@example(ORDINALS_BEHIND_A_DELETION, 8)
@example(THE_SAME_TEXT_PINNED_AGAIN_AT_ONCE, 8)
@example(ANOTHER_TEXT_UNDER_THE_SAME_ID, 8)
@example(PINNED_TWICE_UNDER_ONE_ID, 8)
def test_an_erased_history_folds_to_the_same_state_as_the_full_one(entries: list[Entry], every: int) -> None:
    """`every`: the eraser runs after so many entries, so some are rewritten once and some again."""
    asyncio.run(check_erased_history(entries, every))


EVERYTHING_FORGOTTEN = [
    [[session_deleted(session_id)] for session_id in ("s1", "s2")],
    [
        [event]
        for session_id in ("s1", "s2")
        for event in (
            *(deleted(message_id, session_id=session_id) for message_id in ("m1", "m2", "m3", "m4")),
            *(unpinned(fact_id, session_id=session_id) for fact_id in ("f1", "f2", "f3")),
        )
    ],
]


SAME_TEXT_UNDER_ANOTHER_ID = [
    [appended(f"m{n}", session_id="s1"), pinned(f"f{n}", "secret-a", session_id="s1")] for n in (1, 2)
]


FACTS_THAT_WERE_NEVER_PINNED = [[appended("m1", session_id="s1")], [pinned("f1", t, session_id="s1") for t in "ab"]]


@pytest.mark.slow
@given(st.lists(ENTRIES, max_size=25), st.sampled_from(EVERYTHING_FORGOTTEN), st.integers(1, 8))
@example(SAME_TEXT_UNDER_ANOTHER_ID, EVERYTHING_FORGOTTEN[1], 8)
@example(FACTS_THAT_WERE_NEVER_PINNED, EVERYTHING_FORGOTTEN[1], 1)
def test_nothing_of_what_was_written_is_left_once_all_of_it_is_forgotten(
    history: list[list[Event]], deletions: list[list[Event]], every: int
) -> None:
    entries = as_log([*history, *deletions])

    log, _ = asyncio.run(fold_and_erase(entries, every))

    left = [event for entry in log.committed if entry.data for event in decode(entry.data)]
    assert not any(isinstance(event, MessageAppended | MessageEmbedded | FactPinned) for event in left)


@pytest.mark.slow
@given(HISTORIES)
def test_an_erased_history_has_nothing_left_to_erase(entries: list[Entry]) -> None:
    async def twice() -> tuple[MemoryLog, MemoryLog]:
        logs = [MemoryLog(entries)]
        for _ in range(2):
            with scratch_folder() as folder:
                log = MemoryLog(logs[-1].committed)
                store = await open_store(Path(folder))
                await store.apply(log.committed)
                while await Eraser.offline(log, store).erase_log_batch():
                    pass
                await store.close()
                logs.append(log)
        return logs[1], logs[2]

    once, second_pass = asyncio.run(twice())

    assert once.committed == second_pass.committed


class SlowLog(MemoryLog):
    """After a start it takes a while until it knows again what is committed."""

    def __init__(self, entries: Sequence[Entry]) -> None:
        super().__init__(entries)
        self.commit_known = asyncio.Event()
        self.used = asyncio.Event()

    async def entries(self, after: int) -> AsyncIterator[Sequence[Entry]]:
        self.used.set()
        await self.commit_known.wait()
        async for batch in super().entries(after):
            yield batch

    async def rewrite(self, payloads: Mapping[int, bytes]) -> None:
        await super().rewrite(payloads)
        self.used.set()


async def test_nothing_is_erased_after_a_start_before_the_log_knows_that_it_is_committed(tmp_path: Path) -> None:
    log = SlowLog(to_entries([appended("m1", "secret-a"), deleted("m1")]))
    store = await open_store(tmp_path)
    await store.apply(log.committed)
    eraser = Eraser.offline(log, store)
    async with asyncio.TaskGroup() as group:
        task = group.create_task(eraser.run())
        await log.used.wait()
        assert log.rewritten == []

        log.commit_known.set()
        await eraser.wait_erased(2)
        assert [set(payloads) for payloads in log.rewritten] == [{1}]
        task.cancel()
    await store.close()
