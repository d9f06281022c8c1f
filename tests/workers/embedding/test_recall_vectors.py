"""Whose texts the recall model reads next, how much of them, and when it rests."""

from collections import Counter
from pathlib import Path

import pytest
from msgspec.structs import replace

from engram.recall.context.request import BROAD_TOKENS
from engram.workers.embedding.recall_backlog import RecallBacklog
from engram.workers.embedding.recall_vectors import EmbeddedBatch, choose_chunks, compute_pause_s
from tests.projections.histories import MemoryLog, appended, created, open_store, session_deleted
from tests.projections.primary.sql_recorder import Recorder

SENTENCE = "Water the tomatoes early in the morning, before it gets hot. "


@pytest.fixture
async def store(tmp_path: Path):
    store = await open_store(tmp_path)
    yield store
    await store.close()


def add_chat(log: MemoryLog, tenant: str, user: str) -> int:
    """Return the key of a new session, whose id is that key, too."""
    session_id = str(log.applied_index + 1)
    events = [created(session_id, user_id=user), appended("m", "x" * BROAD_TOKENS, session_id=session_id)]
    return log.append(*(replace(event, tenant=tenant) for event in events)).index


async def test_tenants_take_turns_and_within_them_owners_and_sessions(store) -> None:
    log = MemoryLog()
    imported = [add_chat(log, "default", "importer") for _ in range(3)]
    ann = add_chat(log, "default", "ann")
    stranger = add_chat(log, "acme", "ann")
    await store.apply(log.committed)
    backlog = RecallBacklog(store)
    turns = Counter()

    for number in range(12):
        await store.apply([log.append(appended(f"m{number}", session_id=str(ann)))])  # it must not cost her her place
        await backlog.refresh()
        turns[backlog.take_turn()[0]] += 1

    assert turns == {stranger: 6, ann: 3, **dict.fromkeys(imported, 1)}
    assert await backlog.refresh() == 5 + 12


async def test_a_deleted_session_leaves_the_backlog_at_its_turn(store) -> None:
    log = MemoryLog()
    session_key = add_chat(log, "default", "ann")
    await store.apply(log.committed)
    backlog = RecallBacklog(store)
    await backlog.refresh()
    await store.apply([log.append(session_deleted(str(session_key)))])

    await backlog.recount(dict([backlog.take_turn()]))

    assert (await backlog.refresh(), backlog.take_turn()) == (0, None)


async def test_a_new_message_costs_the_backlog_no_more_for_an_owner_of_many_chats(tmp_path: Path, monkeypatch) -> None:
    recorder = Recorder()
    recorder.install(monkeypatch)
    log = MemoryLog()
    only_chat = add_chat(log, "default", "ann")
    many_chats = [add_chat(log, "default", "bob") for _ in range(100)]
    steps = []

    store = await open_store(tmp_path)
    try:
        await store.apply(log.committed)
        backlog = RecallBacklog(store)
        await backlog.refresh()
        recorder.is_counting = True
        for session_key in (only_chat, many_chats[0]):
            await store.apply([log.append(appended("new", session_id=str(session_key)))])
            recorder.steps = 0
            await backlog.refresh()
            steps.append(recorder.steps)
    finally:
        await store.close()

    assert 0 < steps[1] < 2 * steps[0]


@pytest.mark.parametrize("reasoning", ["", f"<think>{'Let me see. ' * 50}</think>"], ids=["plain", "after reasoning"])
def test_the_model_reads_the_first_sentences_of_an_answer(reasoning: str) -> None:
    assert choose_chunks(reasoning + SENTENCE * 40, "assistant") == [SENTENCE * 6]


@pytest.mark.parametrize("role", ["user", "system", "tool"])
def test_the_model_reads_all_of_other_messages(role) -> None:
    assert choose_chunks(SENTENCE * 39, role) == [SENTENCE * 13] * 3


@pytest.mark.parametrize(("took_s", "load", "rests"), [(1.2, 1.0, False), (5.0, 0.0, False), (5.0, 1.0, True)])
def test_the_model_rests_only_if_the_node_is_busy_and_no_core_is_free(
    took_s: float, load: float, *, rests: bool
) -> None:
    assert (compute_pause_s(EmbeddedBatch([], took_s, processor_s=1.0), load) > 0) == rests
