"""What the comparison of documents in LanceDB with the read models finds, and what it lets pass."""

from collections.abc import AsyncIterator
from functools import partial
from pathlib import Path

import lancedb
import pytest

from engram.events import RecordDeleted, record_name
from engram.projections.maintenance.job import MaintenanceJob
from engram.projections.maintenance.verify import StoreVerifier
from engram.recall.documents.lance_fields import build_search_fields
from engram.recall.lines.lance_rows import LINE_EMBEDDER
from engram.util.clock import SystemClock
from tests.projections.document_scene import ANN, HOUR_S, MINUTE_S, DocumentHarness
from tests.projections.embedded import store_at
from tests.projections.histories import open_store


async def no_sleep(_: float) -> None:
    """Do not rest."""


async def findings(harness: DocumentHarness) -> list[str]:
    job = MaintenanceJob("verify", 1)
    verification = StoreVerifier(job, harness.log.read, harness.store, clock=SystemClock(), sleep=no_sleep)
    await verification.compare_lancedb(store_at(harness.folder / "lancedb"), build_search_fields, LINE_EMBEDDER)
    assert job.notes == []
    return list(map(str, job.findings))


def damage(harness: DocumentHarness, where: str, **values: str) -> None:
    table = lancedb.connect(str(harness.folder / "lancedb")).open_table("documents")
    if values:
        table.update(where=where, values=values)
    else:
        table.delete(where)


@pytest.fixture
async def harness(tmp_path: Path) -> AsyncIterator[DocumentHarness]:
    """Three documents in LanceDB, of which one has changed since, and one that has not stood for an hour."""
    store = await open_store(tmp_path)
    created = DocumentHarness(tmp_path, store)
    await created.open()
    for key in "abc":
        await created.put(key, {"is": f"text {key}"})
    await created.after(HOUR_S)
    await created.put("a", {"is": "another"})
    await created.put("new", {"is": "new"})
    await created.after(MINUTE_S)
    yield created
    await created.lance.stop()
    await store.close()


async def test_documents_not_yet_copied_are_no_difference(harness: DocumentHarness) -> None:
    assert await findings(harness) == []


@pytest.mark.slow
@pytest.mark.parametrize(
    ("change", "expected"),
    [
        (
            partial(damage, where="key = 'b'"),
            "lancedb: documents: namespace users.ann, document b, entry 2: is missing",
        ),
        (
            partial(damage, where="key = 'b'", value="{}", text="else"),
            "lancedb: documents: namespace users.ann, document b, entry 2: value, text differ",
        ),
    ],
)
async def test_a_difference_is_named(harness: DocumentHarness, change: partial[None], expected: str) -> None:
    change(harness)

    assert await findings(harness) == [expected]


@pytest.mark.slow
async def test_a_document_that_was_never_forgotten_is_found(harness: DocumentHarness) -> None:
    await harness.happen(RecordDeleted(session_id=ANN, at_ms=9, name=record_name("", "c")))

    assert await findings(harness) == [
        "lancedb: documents: namespace users.ann, document c, entry 3: is there, but the read models do not have it"
    ]
