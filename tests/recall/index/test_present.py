"""Which messages are there, asked of the real store."""

from pathlib import Path

from engram.projections.primary.store import PrimaryStore
from engram.recall.index.cache import RemainingMessages, read_remaining_messages
from tests.projections.histories import History, appended, apply, created, deleted, open_store, to_entries

HISTORY: History = [created(), *(appended(f"m{number}") for number in range(4))]
KEY = 1


async def query_remaining(store: PrimaryStore, deletions: int) -> RemainingMessages | None:
    return await store.run_query(lambda connection: read_remaining_messages(connection, KEY, deletions))


async def test_remaining_ordinals_are_read_after_a_deletion(tmp_path: Path) -> None:
    store = await open_store(tmp_path)
    await apply(store, to_entries([*HISTORY, deleted("m0"), deleted("m2")]))

    remaining = await query_remaining(store, 1)

    await store.close()
    assert remaining is not None
    assert (sorted(remaining.ordinals.tolist()), remaining.deletions) == ([1, 3], 2)


async def test_without_a_further_deletion_nothing_is_read(tmp_path: Path) -> None:
    store = await open_store(tmp_path)
    await apply(store, to_entries([*HISTORY, deleted("m2")]))

    remaining = await query_remaining(store, 1)

    await store.close()
    assert remaining is None


async def test_a_deleted_session_has_no_remaining_messages(tmp_path: Path) -> None:
    store = await open_store(tmp_path)

    remaining = await query_remaining(store, 1)

    await store.close()
    assert remaining is not None
    assert len(remaining.ordinals) == 0
