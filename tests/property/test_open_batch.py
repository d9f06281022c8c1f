"""A store that defers writes cannot be told from one that does not, whenever it is read, commits, or is killed."""

import asyncio
import shutil
from collections.abc import Sequence
from contextlib import AsyncExitStack
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engram.events import Event, SessionCreated
from engram.projections.primary.store import PrimaryStore
from tests.projections.histories import Entry, deferring_store, open_store, scratch_folder
from tests.property.comparing import FoldedState, assert_same_state, read_folded_state
from tests.property.test_projections import ENTRIES, SESSIONS, as_log, message_events, worker_events
from tests.property.test_tenant_usage import TENANTS, of_tenant

CREATIONS = st.builds(
    lambda session_id, user_id: [SessionCreated(session_id=session_id, at_ms=5, user_id=user_id)],
    SESSIONS,
    st.sampled_from([None, "ann"]),
)
MOSTLY_ADDITIVE: st.SearchStrategy[list[Event]] = st.one_of(message_events(), worker_events(), CREATIONS, ENTRIES)
HISTORIES = st.lists(st.builds(of_tenant, TENANTS, MOSTLY_ADDITIVE), min_size=4, max_size=40).map(as_log)
SESSION_NAMES = [(session_id, tenant) for session_id in ("s1", "s2") for tenant in ("default", "acme")]


async def observe(store: PrimaryStore) -> object:
    """Return what can be read without a commit."""
    sessions = [await store.session(*name) for name in SESSION_NAMES]
    return sessions, store.keyring.usage, store.applied_index, store.last_at_ms, store.now_ms


async def restart_after_kill(folder: Path, entries: Sequence[Entry]) -> FoldedState:
    """Return the state of a copy of the files as they are, once it has folded what it lacks of `entries`."""
    with scratch_folder() as parent:
        store = await open_store(shutil.copytree(folder, Path(parent) / "copy"))
        if rest := entries[store.applied_index :]:
            await store.apply(rest)
        state = await read_folded_state(store, entries)
        await store.close()
        return state


@pytest.mark.slow
@given(HISTORIES, st.integers(1, 3), st.data())
def test_deferred_writes_change_nothing_that_a_reader_sees(
    entries: list[Entry], size: int, data: st.DataObject
) -> None:
    async def compare() -> None:
        async with AsyncExitStack() as stack:
            folder, plain_folder = (Path(stack.enter_context(scratch_folder())) for _ in range(2))
            deferring = await stack.enter_async_context(deferring_store(folder))
            plain = await open_store(plain_folder)
            stack.push_async_callback(plain.close)
            touched: list[set[object]] = []
            for store in (deferring, plain):
                store.add_watcher(lambda sessions, *_: touched.append(set(sessions)))
            for start in range(0, len(entries), size):
                batch = entries[start : start + size]
                assert await deferring.apply(batch) == await plain.apply(batch)
                assert touched[-1] == touched[-2]
                assert deferring.erasure_requested.is_set() == plain.erasure_requested.is_set()
                deferring.erasure_requested.clear()
                plain.erasure_requested.clear()
                assert await observe(deferring) == await observe(plain)
                match data.draw(st.sampled_from(["write", "write", "write", "write", "read", "kill"])):
                    case "read":
                        assert await deferring.counts() == await plain.counts()
                    case "kill":
                        folded = entries[: start + size]
                        restarted = await restart_after_kill(folder, folded)
                        assert_same_state(await read_folded_state(plain, folded), restarted, "a kill loses nothing")
            expected, deferred = await read_folded_state(plain, entries), await read_folded_state(deferring, entries)
            assert_same_state(expected, deferred, "deferred writes change nothing that readers see")

    asyncio.run(compare())
