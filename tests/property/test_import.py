"""Whatever happened on a node: exported, and imported into another that runs, it is what it was there."""

import asyncio
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any, get_args

import msgspec
import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from engram.events import (
    TENANT_DEFAULT,
    Chunk,
    Event,
    FactPinned,
    MessageAppended,
    MessageEmbedded,
    MessagesSummarized,
    Role,
    VisibilityChanged,
)
from engram.import_export.export_format import ExportReader
from engram.import_export.import_online import ImportCounts, ImportLine
from engram.import_export.import_plan import DeletionPolicy, ImportStatus
from tests.api.node import NOW_MS, Letters, Node, Words, running_node
from tests.projections.contents import read_contents
from tests.projections.histories import (
    appended,
    deleted,
    embedded,
    retarget_summaries,
    scratch_folder,
    session_deleted,
    stamped,
    summarized,
)
from tests.property.test_as_of import MESSAGES, SESSIONS, TEXTS, chunks, other_events

pytestmark = pytest.mark.slow


@st.composite
def message_events(draw: st.DrawFn) -> list[Event]:
    """Return one or two messages, with their vectors."""
    session_id = draw(SESSIONS)
    events: list[Event] = []
    for message_id in draw(st.lists(MESSAGES, min_size=1, max_size=2, unique=True)):
        role: Role = draw(st.sampled_from(get_args(Role)))
        events.append(appended(message_id, draw(TEXTS), session_id=session_id, role=role, private=message_id == "m2"))
        events.append(embedded(message_id, session_id=session_id, model=Letters.model, chunks=draw(chunks())))
    return events


def as_node_records(event: Event) -> Event:
    """Return an event as the node makes it: by its own count of tokens, with vectors as its model makes them."""
    if isinstance(event, MessageEmbedded):
        return msgspec.structs.replace(event, dimension=Letters.dimension)
    if isinstance(event, MessageAppended | FactPinned | MessagesSummarized):
        return msgspec.structs.replace(event, tokens=Words().count(event.text))
    return event


def in_time(entries: Sequence[tuple[Sequence[Event], int]]) -> list[list[Event]]:
    """Return what commands make: no entry is older than the one before it."""
    history: list[list[Event]] = []
    at_ms = 1
    for events, pause_ms in entries:
        at_ms += pause_ms
        history.append(stamped([*map(as_node_records, events)], at_ms))
    return retarget_summaries(history)


@st.composite
def summary_events(draw: st.DrawFn) -> list[Event]:
    """Return a summary of messages that stand together."""
    return [summarized(source_index=draw(st.integers(0, 60)), text=draw(TEXTS), session_id=draw(SESSIONS))]


def histories(pause_ms_min: int) -> st.SearchStrategy[list[list[Event]]]:
    entries = st.tuples(
        st.one_of(message_events(), summary_events(), other_events().filter(is_complete)), st.integers(pause_ms_min, 2)
    )
    return st.lists(entries, min_size=1, max_size=16).map(in_time)


def is_complete(events: Sequence[Event]) -> bool:
    """Return whether nothing of it waits for vectors: here they are made at once, there they are left open."""
    return not any(isinstance(event, MessageAppended) for event in events)


@asynccontextmanager
async def two_nodes() -> AsyncIterator[tuple[Node, Node]]:
    with scratch_folder() as folder:
        for name in ("source", "target"):
            (Path(folder) / name).mkdir()
        async with running_node(Path(folder) / "source") as source, running_node(Path(folder) / "target") as target:
            yield source, target


async def exported(node: Node) -> bytes:
    copier = node.services().dumper
    assert copier is not None
    return b"".join([part async for part in copier.export(tenant=TENANT_DEFAULT, after=0, session_id=None)])


async def import_export(
    node: Node, content: bytes, *, deletions: DeletionPolicy = "apply", skips_conflicts: bool = False
) -> ImportCounts:
    intake, tally = node.services().importer, ImportCounts(NOW_MS)
    assert intake is not None
    lines = [ImportLine(number, entry.events) for number, entry in enumerate(ExportReader().feed(content), start=2)]
    await intake.import_lines(
        lines, tally, tenant="default", by=None, deletions=deletions, skips_conflicts=skips_conflicts
    )
    if tally.deleted_index:
        await node.wait_erased(tally.deleted_index)
    return tally


async def record(node: Node, history: Sequence[Sequence[Event]]) -> None:
    recorder = node.services().recorder
    for events in history:
        await recorder.record(events)


async def contents(node: Node) -> dict[str, list[tuple[Any, ...]]]:
    await node.store.commit_open_batch()
    return await asyncio.to_thread(read_contents, node.store.path)


VECTOR = Chunk(start=0, end=1, vector=Letters().embed(["hello"])[0].astype("<f2").tobytes())
BEGUN_BY_WHAT_WAS_FORGOTTEN = in_time(
    [
        (
            [
                event
                for message_id in ("m1", "m2")
                for event in (appended(message_id), embedded(message_id, model=Letters.model, chunks=[VECTOR]))
            ],
            0,
        ),
        ([deleted("m1")], 0),
    ]
)


@example(BEGUN_BY_WHAT_WAS_FORGOTTEN)
@given(histories(pause_ms_min=0))
def test_import_reproduces_every_read_model_of_the_source(history: list[list[Event]]) -> None:
    async def check() -> None:
        async with two_nodes() as (source, target):
            await record(source, history)
            tally = await import_export(target, await exported(source))
            assert tally.refused == 0
            assert await contents(target) == await contents(source)

    asyncio.run(check())


@given(histories(pause_ms_min=1))
def test_the_same_export_twice_records_nothing_the_second_time(history: list[list[Event]]) -> None:
    async def check() -> None:
        async with two_nodes() as (source, target):
            await record(source, history)
            content = await exported(source)
            await import_export(target, content)
            before = len(target.log.stored_entries)
            second_import = await import_export(target, content)
            assert len(target.log.stored_entries) == before
            assert second_import.statuses[ImportStatus.NEW] == 0

    asyncio.run(check())


MANNERS = st.fixed_dictionaries({"deletions": st.sampled_from(["apply", "skip"]), "skips_conflicts": st.booleans()})


@given(histories(pause_ms_min=1), st.integers(0, 16), MANNERS)
def test_importing_an_older_export_into_its_source_restores_nothing(
    history: list[list[Event]], cut: int, manner: Mapping[str, Any]
) -> None:
    async def check() -> None:
        async with two_nodes() as (source, _):
            await record(source, history[:cut])
            older = await exported(source)
            await record(source, history[cut:])
            before = await contents(source)

            tally = await import_export(source, older, **manner)

            assert await contents(source) == before
            assert (tally.statuses[ImportStatus.NEW], tally.refused) == (0, 0)

    asyncio.run(check())


@given(histories(pause_ms_min=1), st.integers(0, 16))
def test_exports_in_their_order_are_the_last_one_and_the_older_one_again_changes_nothing(
    history: list[list[Event]], cut: int
) -> None:
    async def check() -> None:
        async with two_nodes() as (source, target):
            await record(source, history[:cut])
            older = await exported(source)
            await record(source, history[cut:])
            newer = await exported(source)
            for content in (older, newer):
                await import_export(target, content)

            assert await contents(target) == await contents(source)
            assert (await import_export(target, older)).statuses[ImportStatus.NEW] == 0

    asyncio.run(check())


@example(in_time([([appended("m1")], 1), ([VisibilityChanged(session_id="s1", at_ms=0, visibility="private")], 1)]))
@given(histories(pause_ms_min=1))
def test_sessions_that_were_deleted_by_mistake_can_be_had_back(history: list[list[Event]]) -> None:
    async def check() -> None:
        async with two_nodes() as (source, _):
            await record(source, history)
            before, older = await contents(source), await exported(source)
            at_ms = 1 + max(event.at_ms for events in history for event in events)
            await record(source, [stamped([session_deleted(session_id)], at_ms) for session_id in ("s1", "s2")])

            await import_export(source, older, deletions="undo")

            assert await contents(source) == before

    asyncio.run(check())
