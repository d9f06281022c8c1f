"""What a tenant has is counted while the log is folded: however it was folded, the counts are those of a recount."""

import asyncio
import shutil
import sqlite3
from contextlib import closing
from pathlib import Path

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from engram.events import Event, MessageAppended, encode
from engram.projections.eraser import Eraser
from engram.projections.primary.store import PrimaryStore
from engram.projections.state_machine.key_state import TenantUsage
from tests.projections.histories import Entry, MemoryLog, open_store, retarget_summaries, scratch_folder
from tests.property.test_projections import ENTRIES

RECOUNT = """
SELECT tenant, count(*), sum((SELECT count(*) FROM messages m WHERE m.session_key = s.session_key)),
  sum((SELECT coalesce(sum(length(CAST(text AS BLOB))), 0) FROM messages m JOIN contents USING (slot)
       WHERE m.session_key = s.session_key))
FROM sessions s GROUP BY tenant
"""


def of_tenant(tenant: str, events: list[Event]) -> list[Event]:
    """Return the events as they happen to a tenant, some with letters of several bytes."""
    moved = [msgspec.structs.replace(event, tenant=tenant) for event in events]
    return [
        msgspec.structs.replace(event, text=event.text.replace("secret-a", "Größe 🚀"))
        if isinstance(event, MessageAppended)
        else event
        for event in moved
    ]


TENANTS = st.sampled_from(["default", "acme"])
HISTORIES = st.lists(st.builds(of_tenant, TENANTS, ENTRIES), min_size=1, max_size=30).map(
    lambda history: [
        Entry(index, encode(events)) for index, events in enumerate(retarget_summaries(history), start=1) if events
    ]
)


def recounted(path: Path) -> dict[str, TenantUsage]:
    with closing(sqlite3.connect(path)) as connection:
        return {row[0]: TenantUsage(*row[1:]) for row in connection.execute(RECOUNT)}


@pytest.mark.slow
@given(HISTORIES, st.integers(1, 8), st.data())
def test_tenant_usage_matches_a_recount_after_crashes_and_replays(
    entries: list[Entry], every: int, data: st.DataObject
) -> None:
    async def fold(folder: Path) -> None:
        log = MemoryLog(entries)
        store, runs = await open_store(folder), 1
        for start in range(0, len(entries), every):
            await store.apply(log.committed[start : start + every])
            while await Eraser.offline(log, store).erase_log_batch():
                pass
            if data.draw(st.booleans(), label="the process is killed"):
                files, runs = folder.parent / f"run-{runs}", runs + 1
                shutil.copytree(folder, files)
                await store.close()
                folder, store = files, await open_store(files)
            assert store.keyring.usage == recounted(store.path)
        replayed = await PrimaryStore.open(folder / "again.db")
        await replayed.apply(log.committed)
        assert replayed.keyring.usage == store.keyring.usage
        await replayed.close()
        await store.close()

    with scratch_folder() as folder:
        first = Path(folder) / "run-0"
        first.mkdir()
        asyncio.run(fold(first))
