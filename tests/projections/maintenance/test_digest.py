"""Digests tell stores apart by what readers see, and by nothing else."""

from pathlib import Path

import pytest

from engram.events import Event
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
    to_entries,
)

BEFORE: History = [
    created(),
    [appended("m1"), embedded("m1")],
    appended("m2"),
    deleted("m2"),
    pinned("f1"),
    summarized("m1", source_index=2),
]


async def digest_of(history: History) -> dict[str, str]:
    with scratch_folder() as folder:
        store = await open_store(Path(folder))
        await apply(store, to_entries(history))
        digest = await store.digest()
        await store.close()
        return digest


@pytest.mark.parametrize(
    ("position", "instead", "changed"),
    [
        (0, created(agent_id="a"), {"sessions"}),
        (1, [appended("m1", "other"), embedded("m1")], {"messages"}),
        (1, [appended("m1"), embedded("m1", model="b")], {"messages"}),
        (1, [appended("m1"), embedded("m1", chunks=[])], {"vectors"}),
        (4, pinned("f1", "other!"), {"facts"}),
        (5, summarized("m1", source_index=2, text="summary a"), {"summaries"}),
        (5, appended("m1"), {"sessions", "summaries", "timeline", "totals"}),
        (4, appended("m3"), {"sessions", "messages", "facts", "tenants", "totals"}),
        (3, deleted("m3"), {"sessions", "messages", "tenants", "tombstones", "totals"}),
    ],
)
async def test_a_difference_is_found_and_named(position: int, instead: Event | list[Event], changed: set[str]) -> None:
    after = [instead if n == position else item for n, item in enumerate(BEFORE)]

    before_digest, after_digest = await digest_of(BEFORE), await digest_of(after)

    assert {table for table in before_digest if before_digest[table] != after_digest[table]} == changed


async def test_an_entry_without_effect_makes_no_difference() -> None:
    assert await digest_of([*BEFORE, appended("m1"), appended("m1", "other"), appended("m2")]) == await digest_of(
        BEFORE
    )
