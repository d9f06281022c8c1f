"""Which messages are there, asked of the real store."""

from pathlib import Path

from engram.projections.primary.store import PrimaryStore
from engram.recall.index.cache import Present, present
from tests.projections.histories import History, apply, created, deleted, entries_of, open_store, said

SAID: History = [created(), *(said(f"m{number}") for number in range(4))]
KEY = 1


async def asked(store: PrimaryStore, deletions: int) -> Present | None:
    return await store.ask(lambda connection: present(connection, KEY, deletions))


async def test_what_is_there_after_a_deletion(tmp_path: Path) -> None:
    store = await open_store(tmp_path)
    await apply(store, entries_of([*SAID, deleted("m0"), deleted("m2")]))

    found = await asked(store, 1)

    await store.close()
    assert found is not None
    assert (sorted(found.ordinals.tolist()), found.deletions) == ([1, 3], 2)


async def test_without_a_further_deletion_nothing_is_read(tmp_path: Path) -> None:
    store = await open_store(tmp_path)
    await apply(store, entries_of([*SAID, deleted("m2")]))

    found = await asked(store, 1)

    await store.close()
    assert found is None


async def test_of_a_session_that_is_gone_nothing_is_there(tmp_path: Path) -> None:
    store = await open_store(tmp_path)

    found = await asked(store, 1)

    await store.close()
    assert found is not None
    assert len(found.ordinals) == 0
