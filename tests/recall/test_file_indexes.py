"""Indexes of files are built in turns, saved, opened again, and erased with their files."""

import asyncio
import sqlite3
from contextlib import closing
from functools import partial

import msgspec
import pytest

from engram.commands import delete_records, put_records
from engram.errors import DiskFullError
from engram.events import SessionDeleted
from engram.files.records import FileContent, build_file_drafts, list_record_names
from engram.inference import builtin_embedder
from engram.recall.files import serialization
from engram.recall.files.turns import RoundRobinThread
from engram.recall.index import serialization as array_serialization
from tests.api.node import Node, running_node
from tests.deadlines import DEADLINE_S
from tests.recall.test_files import LEASE, build_content, build_sections

LARGE = build_sections("The printer in room {} has a tray for envelopes, and one for the letters of the board.", 5000)
SECRET = "Zebras graze behind the mill."


@pytest.fixture
async def node(tmp_path):
    async with running_node(tmp_path) as node:
        yield node


async def store(node: Node, owner: str, name: str, content: str | FileContent):
    """Write a file without indexing it, and return the row of its owner's session."""
    drafts = build_file_drafts(name, build_content(content) if isinstance(content, str) else content)
    drafts = [draft._replace(expected_index=None) for draft in drafts]
    await node.services().recorder.record(put_records(tenant="default", session_id=owner, drafts=drafts, at_ms=1))
    return await node.store.session(owner, "default")


async def load(node: Node, session):
    """Return the passages of a session, and its index as bytes, after all that was built is saved."""
    scope = await node.searcher.files.load([session], DEADLINE_S)
    await node.searcher.files.builder.wait_saved(DEADLINE_S)
    assert not scope.degraded
    return [(block.passages, block.file_spans, block.rows.to_bytes()) for _, block in scope.blocks]


async def load_texts(node: Node, session) -> list[str]:
    return [passage.text for passages, *_ in await load(node, session) for passage in passages]


async def delete(node: Node, events) -> None:
    await node.eraser.wait_erased((await node.services().recorder.record(events)).log_index)


def execute(node: Node, sql: str) -> list:
    with closing(sqlite3.connect(node.store.path)) as connection, connection:
        return connection.execute(sql).fetchall()


def list_saved(node: Node) -> list[int]:
    """Return the keys of the saved indexes; each saving gives a new one."""
    return [key for (key,) in execute(node, "SELECT blob_key FROM file_indexes WHERE length(data)")]


def is_on_disk(node: Node, text: str) -> bool:
    return any(text.encode() in path.read_bytes() for path in node.folder.glob("projections.db*"))


def delete_file(owner: str, name: str):
    return delete_records(tenant="default", session_id=owner, names=dict.fromkeys(list_record_names(name)), at_ms=2)


@pytest.mark.slow
async def test_an_opened_index_equals_the_built_one_and_is_not_built_again(node) -> None:
    texts = {"a.md": LEASE, "blank.md": " ", "b.md": build_sections("Box {} has cat food.", 700), "ü.pdf": "One\fTwo\f"}
    for name, text in texts.items():
        session = await store(node, "s", name, text)
    built, saved = await load(node, session), list_saved(node)

    node.searcher.caches.clear()

    assert await load(node, session) == built
    assert list_saved(node) == saved
    assert len(saved) == len(texts)


CHANGES = {
    "cutter": lambda _, patch: patch.setattr(serialization, "READER_VERSION", 0),
    "embedder": lambda _, patch: patch.setattr(builtin_embedder, "MODEL", "other"),
    "format": lambda _, patch: patch.setattr(serialization, "VERSION", 0),
    "terms": lambda _, patch: patch.setattr(array_serialization, "VERSION", 0),
    "release": lambda _, patch: patch.setattr(serialization, "__version__", "0"),
    "damage": lambda node, _: execute(node, "UPDATE file_indexes SET data = CAST(hex(data) AS BLOB)"),
    "cut off": lambda node, _: execute(node, "UPDATE file_indexes SET data = substr(data, 1, length(data) - 8)"),
    "other file": lambda node, _: execute(
        node,
        "UPDATE file_indexes SET record_slot = (SELECT sum(slot) FROM records WHERE key LIKE '%.md') - record_slot",
    ),
}


@pytest.mark.parametrize("change", CHANGES)
async def test_an_index_that_may_be_wrong_is_built_and_saved_anew(node, monkeypatch, change) -> None:
    await store(node, "s", "a.md", LEASE)
    session = await store(node, "s", "b.md", SECRET)
    texts, saved = await load_texts(node, session), list_saved(node)
    node.searcher.caches.clear()

    CHANGES[change](node, monkeypatch)

    assert await load_texts(node, session) == texts
    assert len(set(list_saved(node)) - set(saved)) == len(list_saved(node)) == 2


@pytest.mark.parametrize("events", [delete_file("s", "a.md"), [SessionDeleted(session_id="s", at_ms=2)]])
@pytest.mark.parametrize("is_saved_late", [False, True])
async def test_no_index_of_a_deleted_file_stays_on_disk_or_gets_there(node, events, is_saved_late) -> None:
    await load(node, await store(node, "other", "a.md", LEASE))
    late = []
    if is_saved_late:
        node.save_file_indexes = partial(asyncio.to_thread, late.extend)
    await load(node, await store(node, "s", "a.md", SECRET))

    await delete(node, events)
    await node.store.save_file_indexes(late)

    assert len(late) == is_saved_late
    assert len(list_saved(node)) == 1
    assert not is_on_disk(node, SECRET)


async def test_the_index_of_a_replaced_version_goes_at_once(node) -> None:
    await load(node, await store(node, "s", "a.md", SECRET))

    await store(node, "s", "a.md", LEASE)

    assert list_saved(node) == []


async def test_an_index_of_another_log_is_not_saved_for_the_file_in_its_place(node, tmp_path) -> None:
    blobs = []
    node.save_file_indexes = partial(asyncio.to_thread, blobs.extend)
    await load(node, await store(node, "s", "a.md", SECRET))
    (tmp_path / "other").mkdir()

    async with running_node(tmp_path / "other") as other:
        await store(other, "s", "a.md", msgspec.structs.replace(build_content(SECRET[::-1]), sha256="1" * 64))
        await other.store.save_file_indexes(blobs)

        assert (len(blobs), list_saved(other)) == (1, [])


async def test_files_are_shown_although_their_index_cannot_be_saved(node) -> None:
    async def refuse(_blobs) -> None:
        raise DiskFullError("the disk is full")

    node.save_file_indexes = refuse

    assert await load_texts(node, await store(node, "s", "a.md", SECRET)) == [SECRET]


async def test_a_file_that_is_replaced_while_it_is_read_is_not_missing(node, monkeypatch) -> None:
    session, read_changes = await store(node, "s", "a.md", LEASE), node.store.file_head_changes

    async def replace_after_reading(*arguments):
        changes = await read_changes(*arguments)
        monkeypatch.undo()
        await store(node, "s", "a.md", SECRET)
        return changes

    monkeypatch.setattr(node.store, "file_head_changes", replace_after_reading)

    assert await load_texts(node, session) == [SECRET]


async def test_other_spellings_are_found_before_and_after_their_files_are_indexed(node) -> None:
    composed, decomposed, mixed = "\xfc\xe4", "u\u0308a\u0308", "\xfca\u0308"
    for name in (composed, "o\u0308", decomposed):
        session = await store(node, "s", name, SECRET)
    await load(node, session)
    await store(node, "s", mixed, SECRET)
    before = await node.searcher.files.find_spellings(session.session_key, composed)

    await delete(node, delete_file("s", decomposed))

    assert before == [decomposed, mixed]
    assert await node.searcher.files.find_spellings(session.session_key, composed) == [mixed]


@pytest.mark.slow
@pytest.mark.parametrize("text", [LEASE, LARGE[:70_000]], ids=["small", "medium"])
async def test_smaller_files_do_not_wait_for_the_large_ones_of_others(node, text) -> None:
    agents = [await store(node, f"agent-{number}", "a.md", LARGE) for number in range(3)]
    user, files = await store(node, "user", "lease.md", text), node.searcher.files
    await files.load(agents, 0)

    await files.load([user], DEADLINE_S)

    scope = await files.load([*agents, user], 0)
    assert ({session.session_id for session, _ in scope.blocks}, scope.degraded) == ({"user"}, True)


@pytest.mark.slow
async def test_the_owners_of_one_context_are_indexed_at_the_same_time(node) -> None:
    agent, user = await store(node, "agent", "a.md", LARGE), await store(node, "user", "lease.md", LEASE)

    await node.searcher.files.load([agent, user], 0)
    await load(node, agent)

    assert node.searcher.files.get(user.session_key) is not None


async def test_an_endless_computation_lets_others_end_and_stops_when_it_is_cancelled() -> None:
    thread, step_count = RoundRobinThread("test"), 0

    def count_forever():
        nonlocal step_count
        while True:
            step_count += 1
            yield

    def divide(divisor):
        yield
        return 6 // divisor

    async with asyncio.TaskGroup() as tasks:
        endless = tasks.create_task(thread.run(count_forever()))
        await asyncio.sleep(0)
        with pytest.raises(ZeroDivisionError):
            await thread.run(divide(0))
        endless.cancel()
    quotient, last_count = await thread.run(divide(2)), step_count
    await thread.run(divide(2))
    thread.close()

    assert (quotient, step_count) == (3, last_count)
