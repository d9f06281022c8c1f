"""Whose texts the recall model reads next, and when it rests."""

from collections import Counter
from pathlib import Path

import pytest
from msgspec.structs import replace

from engram.recall.context.request import BROAD_TOKENS
from engram.workers.embedding.recall_backlog import RecallBacklog
from engram.workers.embedding.recall_vectors import EmbeddedBatch, compute_pause_s
from tests.projections.histories import MemoryLog, appended, created, open_store, session_deleted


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


@pytest.mark.parametrize(("took_s", "load", "rests"), [(1.2, 1.0, False), (5.0, 0.0, False), (5.0, 1.0, True)])
def test_the_model_rests_only_if_the_node_is_busy_and_no_core_is_free(
    took_s: float, load: float, *, rests: bool
) -> None:
    assert (compute_pause_s(EmbeddedBatch([], took_s, processor_s=1.0), load) > 0) == rests
