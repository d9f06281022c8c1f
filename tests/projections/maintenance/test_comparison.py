"""A comparison names the first key that differs and the entry behind it, in pieces of any size."""

from pathlib import Path

import pytest

from engram.events import Event, RecordPut
from engram.projections.maintenance.comparison import StoreDifference, compare_stores
from engram.session_ids import namespace_session_id
from tests.projections.histories import (
    History,
    appended,
    apply,
    created,
    deleted,
    embedded,
    open_store,
    pinned,
    scratch_folder,
    summarized,
    summary_abandoned,
    to_entries,
)

HISTORY: History = [
    created(),
    [appended("m1"), embedded("m1")],
    appended("m2"),
    appended("m3"),
    deleted("m3"),
    pinned("f1"),
    summarized("m1", source_index=2),
    summary_abandoned("m2"),
]


async def compare_histories(actual: History, expected: History, rows: int) -> list[str]:
    async def catch_up_nothing(log_index: int) -> None:
        pass

    with scratch_folder() as one, scratch_folder() as two:
        stored, fresh = await open_store(Path(one)), await open_store(Path(two))
        await apply(stored, to_entries(actual))
        await apply(fresh, to_entries(expected))
        steps = [step async for step in compare_stores(stored, fresh, catch_up_nothing, rows=rows)]
        await stored.close()
        await fresh.close()
    return [str(step) for step in steps if isinstance(step, StoreDifference)]


def document(value: str, key: str = "home") -> Event:
    return RecordPut(session_id=namespace_session_id(["ann"]), at_ms=1, key=key, value=value)


async def test_documents_are_named_by_namespace_and_key() -> None:
    actual, expected = [document("{}")], [document('{"a":1}')]

    assert await compare_histories(actual, expected, 9) == [
        "records: namespace ann, document home, entry 1: value differs; size_bytes is 2, the log says 7",
        "tenants: tenant default: text_bytes is 2, the log says 7",
    ]


async def test_a_wrong_count_of_documents_is_found() -> None:
    actual, expected = [document("{}"), document("{}")], [document("{}"), document("{}", "other")]

    assert "totals: the whole: records is 1, the log says 2" in await compare_histories(actual, expected, 9)


@pytest.mark.parametrize("rows", [1, 2, 1000])
async def test_equal_stores_have_no_difference(rows: int) -> None:
    assert await compare_histories(HISTORY, HISTORY, rows) == []


@pytest.mark.parametrize("rows", [1, 2, 1000])
@pytest.mark.parametrize(
    ("position", "instead", "named"),
    [
        (0, created(agent_id="a"), "sessions: session s, entry 1: agent_id differs; agent_hash differs"),
        (2, appended("m2", "jello"), "messages: session s, message m2, entry 3: text differs"),
        (2, appended("m9"), "messages: session s, message m2, entry 3: message_id differs"),
        (
            1,
            [appended("m1"), embedded("m1", chunks=[])],
            "vectors: session s, message m1, chunk 0, entry 2: is missing",
        ),
        (4, deleted("m2"), "tombstones: session s, message m2: is there, but the log says that it is not"),
        (5, pinned("f1", "a fax!"), "facts: session s, fact f1, entry 6: text differs"),
        (
            6,
            summarized("m1", source_index=2, text="a tummy!!"),
            "summaries: session s, summary u1, entry 7: text differs",
        ),
        (7, summary_abandoned("m1"), "setbacks: session s, entry 8: is there, but the log says that it is not"),
    ],
)
async def test_the_first_key_that_differs_is_named(
    position: int, instead: Event | list[Event], named: str, rows: int
) -> None:
    actual = [instead if n == position else item for n, item in enumerate(HISTORY)]

    differences = await compare_histories(actual, HISTORY, rows)

    assert any(line.startswith(named) for line in differences), differences


async def test_differing_slice_is_read_again(tmp_path: Path) -> None:
    """As where an entry is erased before it is folded again, while its deletion is not folded yet."""
    entries, looks = to_entries(HISTORY), 0
    (tmp_path / "fresh").mkdir()
    stored, fresh = await open_store(tmp_path), await open_store(tmp_path / "fresh")
    await apply(stored, entries)
    await apply(fresh, entries[:5])

    async def catch_up(_: int) -> None:
        nonlocal looks
        looks += 1
        if looks == 2:
            await apply(fresh, entries[5:])

    differences = [
        step async for step in compare_stores(stored, fresh, catch_up, tries=2) if isinstance(step, StoreDifference)
    ]

    assert differences == []
    await stored.close()
    await fresh.close()
