"""What the comparison of documents in LanceDB with the read models finds, and what it lets pass."""

from collections.abc import AsyncIterator
from functools import partial
from pathlib import Path

import pytest

from engram.events import RecordDeleted, record_name
from engram.projections.lance.lazy_import import driver
from engram.projections.maintenance.job import Job
from engram.projections.maintenance.verify import Verification
from engram.recall.documents.lance_fields import describe
from engram.util.clock import SystemClock
from tests.projections.document_scene import ANN, HOUR_S, MINUTE_S, Scene
from tests.projections.embedded import store_at
from tests.projections.histories import open_store


async def go_on(_: float) -> None:
    """Do not rest."""


async def findings(scene: Scene) -> list[str]:
    job = Job("verify", 1)
    verification = Verification(job, scene.log.read, scene.store, clock=SystemClock(), sleep=go_on)
    await verification.compare_lancedb(store_at(scene.folder / "lancedb"), describe)
    assert job.notes == []
    return list(map(str, job.findings))


def damage(scene: Scene, where: str, **values: str) -> None:
    lancedb, _ = driver()
    table = lancedb.connect(str(scene.folder / "lancedb")).open_table("documents")
    if values:
        table.update(where=where, values=values)
    else:
        table.delete(where)


@pytest.fixture
async def scene(tmp_path: Path) -> AsyncIterator[Scene]:
    """Three documents in LanceDB, of which one has changed since, and one that has not stood for an hour."""
    store = await open_store(tmp_path)
    made = Scene(tmp_path, store)
    await made.open()
    for key in "abc":
        await made.put(key, {"is": f"text {key}"})
    await made.after(HOUR_S)
    await made.put("a", {"is": "another"})
    await made.put("new", {"is": "new"})
    await made.after(MINUTE_S)
    yield made
    await made.lance.stop()
    await store.close()


async def test_what_is_not_copied_yet_is_no_difference(scene: Scene) -> None:
    assert await findings(scene) == []


@pytest.mark.parametrize(
    ("change", "found"),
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
async def test_a_difference_is_named(scene: Scene, change: partial[None], found: str) -> None:
    change(scene)

    assert await findings(scene) == [found]


async def test_a_document_that_was_never_forgotten_is_found(scene: Scene) -> None:
    await scene.happen(RecordDeleted(session_id=ANN, at_ms=9, name=record_name("", "c")))

    assert await findings(scene) == [
        "lancedb: documents: namespace users.ann, document c, entry 3: is there, but the read models do not have it"
    ]
