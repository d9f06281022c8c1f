"""A list of sessions that is refreshed after any entries equals one that is read anew."""

import asyncio
from functools import partial
from pathlib import Path

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from engram.events import TENANT_DEFAULT, SessionRestriction
from engram.projections.primary.queries import NO_LIMIT
from engram.projections.primary.session_lists import SessionList, refresh_session_list
from engram.projections.primary.session_selection import select_sessions
from tests.projections.histories import created, open_store, scratch_folder, session_deleted, to_entries
from tests.property import test_projections, test_records


@pytest.mark.slow
@given(test_projections.HISTORIES | test_records.HISTORIES, st.integers(1, 3))
@example(to_entries([created("a"), created("b"), session_deleted("a")]), 1)
def test_no_change_and_no_deletion_is_missed(entries, batch) -> None:
    async def check(folder: Path) -> None:
        store, known = await open_store(folder), SessionList()
        selection = select_sessions(TENANT_DEFAULT, SessionRestriction())
        try:
            for start in range(0, len(entries), batch):
                await store.apply(entries[start : start + batch])
                known = await store.run_query(partial(refresh_session_list, selection=selection, known=known))
                assert list(known.by_key.values()) == await store.sessions(tenant=TENANT_DEFAULT, limit=NO_LIMIT)
        finally:
            await store.close()

    with scratch_folder() as folder:
        asyncio.run(check(Path(folder)))
