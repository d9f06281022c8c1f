"""Replaced versions expire by their age alone, and count in the usage until then."""

from functools import partial
from pathlib import Path

import pytest

from engram.events import RecallVectorsAdded, RecordDeleted, RecordPut, SessionDeleted, decode, record_name
from engram.observability.metrics import Metrics
from engram.projections.as_of.records import find_old_version_indexes
from engram.projections.eraser import Eraser
from engram.projections.primary import old_versions
from engram.util.clock import DAY_MS
from engram.workers.expired_versions import VersionExpiryWorker
from tests.projections.histories import appended, apply, deleted, open_store
from tests.workers.test_retention import Clock, HistoryLog


def put(key: str, value: str, day: int = 0, **fields) -> RecordPut:
    return RecordPut(session_id="s", at_ms=1 + day * DAY_MS, key=key, value=value, **fields)


@pytest.fixture
async def store(tmp_path: Path):
    opened = await open_store(tmp_path)
    yield opened
    await opened.close()


async def fold(store, history) -> HistoryLog:
    log = HistoryLog(history, base_index=0)
    await apply(store, log.committed)
    return log


async def expire(store, log: HistoryLog, day: int) -> list[str]:
    worker = VersionExpiryWorker(store, Clock(day), Metrics(version="test"), days=30)
    while await worker.expire_batch(log):
        pass
    return [event.value for entry in log.committed for event in decode(entry.data)]


async def read_usage(store) -> int:
    return (await store.run_query(partial(old_versions.sum_bytes, tenants=["default"]))).get("default", 0)


async def test_a_version_ages_from_its_replacement_whatever_stands_before_it(store, tmp_path: Path) -> None:
    history = [
        put("new", "n", 30),
        [put("a", "a1"), put("b", "b1")],
        put("a", "a2", expected_index=2),
        put("b", "b2", 20),
    ]
    log = await fold(store, history)
    assert await read_usage(store) == 4

    assert await expire(store, log, 30) == ["n", "a1", "b1", "a2", "b2"]
    assert await expire(store, log, 31) == ["n", "", "b1", "a2", "b2"]
    assert await read_usage(store) == 2

    (tmp_path / "rebuilt").mkdir()
    rebuilt = await open_store(tmp_path / "rebuilt")
    await apply(rebuilt, log.committed)
    assert (await rebuilt.digest(), await read_usage(rebuilt)) == (await store.digest(), 2)
    await rebuilt.close()


async def test_the_recall_models_vectors_of_a_version_expire_with_it(store) -> None:
    def vectors(index: int) -> RecallVectorsAdded:
        return RecallVectorsAdded(
            session_id="s", at_ms=1, record=record_name("", "a"), source_index=index, vectors=b"v%d" % index
        )

    log = await fold(store, [put("a", "a1"), vectors(1), put("a", "a2"), vectors(3)])

    await VersionExpiryWorker(store, Clock(31), Metrics(version="test"), days=30).expire_batch(log)

    assert [bool(entry.data) for entry in log.committed] == [True, False, True, True]
    stored = await store.run_query(
        lambda connection: connection.execute("SELECT vectors FROM recall_vectors").fetchall()
    )
    assert stored == [(b"",), (b"v3",)]


async def test_expired_versions_are_not_read_from_the_log(store) -> None:
    log = await fold(store, [put("a", "a1"), put("a", "a2"), put("a", "a3", 20)])
    session = await store.session("s", "default")
    query = partial(find_old_version_indexes, session_key=session.session_key)
    assert await store.run_query(query) == [1, 2]

    assert await expire(store, log, 31) == ["", "a2", "a3"]
    assert await store.run_query(query) == [2]


async def test_a_clock_that_was_ahead_does_not_keep_a_version(store) -> None:
    log = await fold(store, [put("a", "a1"), put("a", "a2", 9000), put("b", "b1", 5, clock_back=True)])

    assert await expire(store, log, 34) == ["a1", "a2", "b1"]
    assert await expire(store, log, 36) == ["", "a2", "b1"]


async def test_a_clock_that_was_behind_does_not_age_earlier_versions(store) -> None:
    log = await fold(store, [put("a", "a1", 99), put("a", "a2", 100), put("b", "b1", 40, clock_back=True)])

    assert [await expire(store, log, day) for day in (40, 101)] == [["a1", "a2", "b1"]] * 2
    assert await expire(store, log, 131) == ["", "a2", "b1"]


@pytest.mark.parametrize(
    "deletion",
    [
        deleted("m"),
        RecordDeleted(session_id="s", at_ms=1, name=record_name("", "a")),
        SessionDeleted(session_id="s", at_ms=1),
    ],
)
async def test_erased_versions_do_not_count(store, deletion) -> None:
    log = await fold(store, [appended("m"), *(put("a", value, message_id="m", source_index=1) for value in "12")])
    assert await read_usage(store) == 1

    await apply(store, [log.append(deletion)])
    await Eraser.offline(log, store).erase_log_batch()

    assert await read_usage(store) == 0
