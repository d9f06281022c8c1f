"""The eraser: what is deleted leaves the log, the projections' file and the long-term store, whatever happens meanwhile."""

import asyncio
import random
import re
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path

import pytest

from engram.disk import batches
from engram.disk.database import Connection, get_wal_path
from engram.disk.files import file_size_bytes
from engram.errors import StorageError
from engram.events import (
    TENANT_DEFAULT,
    Event,
    MessageDeleted,
    RecallVectorsAdded,
    RecordDeleted,
    RecordPut,
    SessionCreated,
    SessionDeleted,
    SessionExpired,
    UserForgotten,
    WorkAbandoned,
    decode,
    owner_hash,
    record_name,
    user_digest,
)
from engram.projections.eraser import ENTRIES_MAX, Eraser
from engram.projections.lance.feed import LanceFeed
from engram.projections.maintenance.integrity_check import check_file
from engram.projections.primary import erase_messages
from engram.projections.primary.store import PrimaryStore
from engram.projections.state_machine.erasures import ERASED_PAYLOAD
from engram.session_ids import namespace_session_id
from tests.projections.embedded import files_with
from tests.projections.histories import (
    History,
    MemoryLog,
    appended,
    apply,
    created,
    deleted,
    embedded,
    open_store,
    pinned,
    session_deleted,
    summarized,
    to_entries,
    unpinned,
    vector,
)

NAMESPACE = namespace_session_id(["users", "ann"])


@pytest.fixture
async def store(tmp_path: Path) -> AsyncIterator[PrimaryStore]:
    opened = await open_store(tmp_path)
    yield opened
    await opened.close()


@asynccontextmanager
async def running(eraser: Eraser) -> AsyncIterator[None]:
    async with asyncio.TaskGroup() as tasks:
        task = tasks.create_task(eraser.run())
        await asyncio.sleep(0)
        yield
        task.cancel()


async def erased(store: PrimaryStore, history: History) -> MemoryLog:
    """Return the log of `history` after everything in it was erased that had to be."""
    log = MemoryLog(to_entries(history))
    await apply(store, log.committed)
    while await Eraser.offline(log, store).erase_log_batch():
        pass
    return log


def remaining_events(log: MemoryLog) -> list[list[str]]:
    """Return the names of the events that are left in each entry."""
    return [[type(event).__name__ for event in decode(e.data)] if e.data else [] for e in log.committed]


def wal_bytes(store: PrimaryStore) -> int:
    return file_size_bytes(get_wal_path(store.path))


@pytest.mark.slow
@pytest.mark.parametrize("doomed", [[session_deleted()], [[deleted(f"m{number}") for number in range(60)]]])
async def test_large_deletion_is_blanked_in_parts_with_little_disk_space(store: PrimaryStore, doomed: History) -> None:
    """A deletion may be asked for because the disk is full."""
    history = [appended(f"m{number}", f"secret {number} " * 30_000) for number in range(60)]
    log = MemoryLog(to_entries([*history, appended("m0", "hello", session_id="t"), *doomed]))
    await apply(store, log.committed[:-1])
    assert await store.scrub_deleted_data()
    await apply(store, log.committed[-1:])
    at_the_fold = await asyncio.to_thread(wal_bytes, store)

    findings = await check_file(store)
    next_part = await store.run_query(partial(erase_messages.find_orphaned_contents, log_indexes=range(1, 70)))
    while await Eraser.offline(log, store).erase_log_batch():
        pass

    assert (await store.counts()).messages == 1
    assert 0 < len(next_part) < 20, "of some 50 that are left"
    assert findings == [], "the eraser is at it"
    assert at_the_fold < 6 * 1024 * 1024, "of 18 MB"
    assert await store.run_query(partial(erase_messages.find_orphaned_contents, log_indexes=range(1, 70))) == []
    assert b"secret" not in await asyncio.to_thread(store.path.read_bytes)


async def test_a_deleted_session_leaves_only_its_deletion(store: PrimaryStore) -> None:
    log = await erased(
        store,
        [
            created(),
            [appended("m1"), embedded("m1")],
            appended("m1"),
            appended("m1", "in conflict"),
            created(agent_id="in conflict"),
            appended("m1", session_id="t"),
            pinned("f1"),
            pinned("f1", "in conflict"),
            session_deleted(),
        ],
    )

    assert remaining_events(log) == [[], [], [], [], [], ["MessageAppended"], [], [], ["SessionDeleted"]]


async def test_a_repetition_without_any_effect_goes_with_its_session(store: PrimaryStore) -> None:
    log = await erased(store, [created(), created(), session_deleted()])

    assert remaining_events(log) == [[], [], ["SessionDeleted"]]


async def test_a_session_made_again_keeps_what_is_in_it(store: PrimaryStore) -> None:
    log = await erased(store, [appended("m1"), session_deleted(), appended("m1"), appended("m2")])

    assert remaining_events(log) == [[], ["SessionDeleted"], ["MessageAppended"], ["MessageAppended"]]


async def test_deleted_message_is_replaced_by_its_deletion(store: PrimaryStore) -> None:
    log = await erased(
        store,
        [
            created(),
            [appended("m1"), embedded("m1"), appended("m2"), embedded("m2"), appended("m3")],
            [appended("m4"), appended("m2")],
            appended("m2", "in conflict"),
            [embedded("m2", 2), embedded("m3", 2)],
            WorkAbandoned(session_id="s", at_ms=1, work="embedding", message_id="m4", error="away", attempts=1),
            deleted("m2"),
        ],
    )

    assert remaining_events(log)[1:] == [
        ["MessageAppended", "MessageEmbedded", "MessageDeleted", "MessageAppended"],
        ["MessageAppended", "MessageDeleted"],
        [],
        ["MessageDeleted", "MessageEmbedded"],
        ["WorkAbandoned"],
        ["MessageDeleted"],
    ]


async def test_a_session_that_began_with_a_deleted_message_still_began_there(store: PrimaryStore) -> None:
    log = await erased(store, [appended("m1", at_ms=77), appended("m2"), deleted("m1")])

    assert decode(log.committed[0].data) == [
        SessionCreated(session_id="s", at_ms=77),
        MessageDeleted(session_id="s", at_ms=77, message_id="m1", role="user"),
    ]


async def test_later_write_under_a_deleted_id_is_erased_at_once(store: PrimaryStore) -> None:
    log = await erased(store, [appended("m1"), deleted("m1"), [appended("m2"), appended("m1")], embedded("m1", 1)])

    assert remaining_events(log)[2:] == [[], []]


async def test_late_vectors_of_a_forgotten_session_are_erased_at_once(store: PrimaryStore) -> None:
    log = await erased(store, [appended("m1"), session_deleted(), embedded("m1", 1), appended("m1"), embedded("m1", 1)])

    assert remaining_events(log)[2:] == [[], ["MessageAppended"], []]


async def test_deleting_a_message_that_never_counted_erases_the_refused_entries_that_carry_it(
    store: PrimaryStore,
) -> None:
    log = await erased(store, [appended("m1"), [appended("m1", "in conflict"), appended("m2")], deleted("m2")])

    assert remaining_events(log) == [["MessageAppended"], [], ["MessageDeleted"]]


async def test_only_the_late_vectors_of_an_entry_go(store: PrimaryStore) -> None:
    log = await erased(store, [[appended("m1"), appended("m2")], deleted("m1"), [embedded("m1", 1), embedded("m2", 1)]])

    assert remaining_events(log)[2] == ["MessageEmbedded"]
    assert (await store.chunks_embedded_after(0, 9))[0].message_id == "m2"


async def test_an_unpinned_fact_leaves_the_log_with_its_repetitions(store: PrimaryStore) -> None:
    log = await erased(
        store,
        [
            pinned("f1", "a secret"),
            pinned("f2", "a secret"),
            pinned("f1", "in conflict"),
            pinned("f3", "kept"),
            unpinned("f1"),
            pinned("f1", "a secret"),
        ],
    )

    assert remaining_events(log) == [
        ["SessionCreated", "FactUnpinned"],
        [],
        [],
        ["FactPinned"],
        ["FactUnpinned"],
        ["FactPinned"],
    ]


@pytest.mark.slow
async def test_a_very_long_session_is_erased_in_pieces(store: PrimaryStore) -> None:
    count = 2 * ENTRIES_MAX + 10
    log = await erased(store, [*(appended(f"m{n}") for n in range(count)), session_deleted()])

    assert [entry.index for entry in log.committed if entry.data != ERASED_PAYLOAD] == [count + 1]
    assert max(map(len, log.rewritten)) <= 2 * ENTRIES_MAX


async def test_large_entries_are_rewritten_in_pieces_and_once_each(
    store: PrimaryStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(batches, "BYTES_MAX", 1)
    entries = [[appended(f"{letter}{number}") for letter in "abc"] for number in range(3)]

    log = await erased(store, [*entries, *(deleted(f"{letter}{number}") for letter in "ab" for number in range(3))])

    assert [list(payloads) for payloads in log.rewritten] == [[1], [2], [3], []]
    assert remaining_events(log)[2] == ["MessageDeleted", "MessageDeleted", "MessageAppended"]


async def test_several_deletions_in_one_entry_are_all_carried_out(store: PrimaryStore) -> None:
    log = await erased(store, [[appended("m1"), appended("m2"), appended("m3")], deleted("m1"), deleted("m3")])

    assert remaining_events(log)[0] == ["SessionCreated", "MessageDeleted", "MessageAppended", "MessageDeleted"]
    assert len(log.rewritten) == 1


class FailingLog(MemoryLog):
    """Fails when it is rewritten; before or after the rewriting is durable."""

    after = False

    async def rewrite(self, payloads: Mapping[int, bytes]) -> None:
        if self.after:
            await super().rewrite(payloads)
        raise StorageError("no space left")


@pytest.mark.parametrize("after", [False, True])
async def test_an_erasure_cut_short_is_finished_after_a_restart(tmp_path: Path, *, after: bool) -> None:
    log = FailingLog(
        to_entries(
            [
                [appended("m1"), appended("m2")],
                pinned("f"),
                deleted("m1"),
                unpinned("f"),
                appended("m", session_id="t"),
                session_deleted("t"),
            ]
        )
    )
    log.after = after
    store = await open_store(tmp_path)
    await store.apply(log.committed)
    with pytest.raises(StorageError):
        await Eraser.offline(log, store).erase_log_batch()
    await store.close()

    survivor, whole = await open_store(tmp_path), MemoryLog(log.committed)
    assert not await survivor.is_log_clean(3)
    await Eraser.offline(whole, survivor).erase_log_batch()

    assert remaining_events(whole)[:2] == [["SessionCreated", "MessageDeleted", "MessageAppended"], ["FactUnpinned"]]
    assert remaining_events(whole)[4] == []
    assert await survivor.is_log_clean(3)
    await survivor.close()


class RecordingLongTermStore(LanceFeed):
    """A long-term store that forgets when it is let."""

    def __init__(self) -> None:
        self.erasures: list[tuple[str, str, str | None, int, str | None]] = []
        self.may_forget = asyncio.Event()
        self.was_called = asyncio.Event()

    async def forget(
        self, session_id: str, tenant: str, message_id: str | None, up_to_index: int, record: str | None = None
    ) -> None:
        self.erasures.append((session_id, tenant, message_id, up_to_index, record))
        self.was_called.set()
        await self.may_forget.wait()


async def test_a_deletion_is_answered_without_the_long_term_store(store: PrimaryStore) -> None:
    log, long_term = (
        MemoryLog(to_entries([appended("m1"), deleted("m1"), session_deleted(), session_deleted("never there")])),
        RecordingLongTermStore(),
    )
    eraser = Eraser.offline(log, store, long_term)
    await store.apply(log.committed)

    async with running(eraser):
        for index in (1, 2, 3, 4):
            await eraser.wait_erased(index)
        await long_term.was_called.wait()

        assert remaining_events(log) == [[], [], ["SessionDeleted"], ["SessionDeleted"]]
        assert len(await store.pending_erasures(limit=9, log_is_clean=True)) == 3


async def test_long_term_erasure_is_requested_until_it_is_done(store: PrimaryStore) -> None:
    log, stuck, good = (
        MemoryLog(to_entries([appended("m1"), deleted("m1"), session_deleted()])),
        RecordingLongTermStore(),
        RecordingLongTermStore(),
    )
    await store.apply(log.committed)
    async with running(Eraser.offline(log, store, stuck)):
        await stuck.was_called.wait()

    good.may_forget.set()
    eraser = Eraser.offline(log, store, good)
    await eraser.erase_long_term_batch()

    assert good.erasures == [("s", "default", "m1", 2, None), ("s", "default", None, 3, None)]
    assert await store.pending_erasures(limit=9, log_is_clean=True) == []


async def test_an_erasure_wakes_a_sleeping_eraser(store: PrimaryStore) -> None:
    log = MemoryLog(to_entries([appended("m1")]))
    eraser = Eraser.offline(log, store)
    await store.apply(log.committed)

    async with running(eraser):
        await eraser.wait_erased(1)
        await store.apply([log.append(deleted("m1"))])
        await eraser.wait_erased(2)

        assert remaining_events(log)[0] == ["SessionCreated", "MessageDeleted"]


async def test_session_known_only_to_the_long_term_store_is_erased_there(store: PrimaryStore) -> None:
    log, long_term = MemoryLog(), RecordingLongTermStore()

    async with running(Eraser.offline(log, store, long_term)):
        await store.pending_erasures(limit=1, log_is_clean=True)  # the eraser has asked before, and sleeps
        await store.apply([log.append(session_deleted("never there"))])
        await long_term.was_called.wait()

    assert long_term.erasures == [("never there", "default", None, 1, None)]


async def test_nothing_is_erased_before_the_log_knows_that_it_is_committed(store: PrimaryStore) -> None:
    entries = to_entries([appended("m1"), session_deleted()])
    await store.apply(entries)
    log = MemoryLog()  # as right after a start
    eraser = Eraser.offline(log, store)

    async with running(eraser):
        assert not await store.is_log_clean(2)
        log.append(appended("m1"))
        log.append(session_deleted())
        await eraser.wait_erased(2)

    assert remaining_events(log) == [[], ["SessionDeleted"]]


def bytes_of(folder: Path) -> bytes:
    return b"".join(path.read_bytes() for path in folder.iterdir())


SECRET_SESSIONS = [f"s{n}" for n in range(8)]


def secret_entries(seed: int) -> list[list[Event]]:
    """Return entries of secret and other sessions, in a random order and of very different sizes, some deleted again.

    Rows of every size that come and go make SQLite move other rows between pages, and leave copies of them behind.
    """
    rng = random.Random(seed)
    entries: list[list[Event]] = []
    for n in range(800):
        is_secret = rng.random() < 0.5
        session_id = rng.choice(SECRET_SESSIONS) if is_secret else f"t{rng.randrange(8)}"
        text = ("MARK" if is_secret else "kept") * rng.choice([1, 5, 50, 500]) + str(n)
        if rng.random() < 0.1:
            entries.append([pinned(f"f{n}", text, session_id=session_id)])
        elif rng.random() < 0.1:
            entries.append([deleted(f"m{rng.randrange(n + 1)}", session_id=session_id)])
        else:
            entries.append([appended(f"m{n}", text, session_id=session_id), embedded(f"m{n}", session_id=session_id)])
    return entries


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(3))
async def test_no_byte_of_a_deleted_text_stays_in_the_files(tmp_path: Path, seed: int) -> None:
    entries = secret_entries(seed)
    log = MemoryLog(to_entries([*entries, *(session_deleted(session_id) for session_id in SECRET_SESSIONS)]))
    store = await open_store(tmp_path)
    await apply(store, log.committed[: len(entries)], batch=7)
    await store.conversation("s1", TENANT_DEFAULT, 20)
    before = bytes_of(tmp_path)

    await apply(store, log.committed[len(entries) :], batch=3)
    eraser = Eraser.offline(log, store)
    async with running(eraser):
        await eraser.wait_erased(len(log.committed))
        after = bytes_of(tmp_path)
    await store.close()

    assert b"MARK" in before
    assert b"MARK" not in after
    assert b"kept" in after
    assert not any(b"MARK" in entry.data for entry in log.committed)


@pytest.mark.slow
async def test_no_byte_of_a_deleted_message_stays_in_the_files(tmp_path: Path) -> None:
    rng = random.Random(1)
    messages = [appended(f"m{n}", f"MARK{n:03d} " * rng.choice([1, 5, 30, 150])) for n in range(600)]
    doomed = rng.sample(range(600), 500)
    log = MemoryLog(to_entries(messages))
    store = await open_store(tmp_path)
    await apply(store, log.committed, batch=5)

    deleted_numbers, leaked = set[int](), set[int]()
    for start in range(0, len(doomed), 50):
        for n in doomed[start : start + 50]:
            await store.apply([log.append(deleted(f"m{n}"))])
        deleted_numbers.update(doomed[start : start + 50])
        await Eraser.offline(log, store).erase_log_batch()
        leaked |= deleted_numbers.intersection(map(int, re.findall(rb"MARK(\d{3})", bytes_of(tmp_path))))
    await store.close()

    assert leaked == set()


@pytest.mark.slow
async def test_no_byte_of_an_unpinned_fact_stays_in_the_files(tmp_path: Path) -> None:
    """Facts of all sizes, some in overflow pages; some unpinned in the batch that pinned them, and some in one entry."""
    rng = random.Random(1)
    log = MemoryLog(to_entries([created()]))
    store = await open_store(tmp_path)
    await apply(store, log.committed)
    pinned_numbers, unpinned_numbers, leaked, seen = list[int](), set[int](), set[int](), b""

    for round_number in range(40):
        new = range(round_number * 10, round_number * 10 + 10)
        texts = {n: f"MARK{n:03d} " * rng.choice([1, 5, 30, 700]) for n in new}
        pins = [pinned(f"f{n}", text) for n, text in texts.items()]
        pinned_numbers += new
        rng.shuffle(pinned_numbers)
        going = [pinned_numbers.pop() for _ in range(min(len(pinned_numbers), rng.choice([3, 8, 15])))]
        entries = [log.append(pin) for pin in pins[:4]]
        entries.append(log.append(*pins[4:], unpinned(f"f{going[0]}")))
        entries += [log.append(unpinned(f"f{n}")) for n in going[1:]]
        await apply(store, entries, batch=rng.choice([1, 7, 100]))
        unpinned_numbers.update(going)
        seen += bytes_of(tmp_path)
        while await Eraser.offline(log, store).erase_log_batch():
            pass
        leaked |= unpinned_numbers.intersection(map(int, re.findall(rb"MARK(\d{3})", bytes_of(tmp_path))))
    left_in_log = re.findall(rb"MARK(\d{3})", b"".join(entry.data for entry in log.committed))
    facts = await store.facts(1)
    await store.close()

    assert leaked == set()
    assert set(map(int, left_in_log)) == set(pinned_numbers) == {int(fact.fact_id[1:]) for fact in facts}
    assert unpinned_numbers <= set(map(int, re.findall(rb"MARK(\d{3})", seen)))


async def test_an_unpinned_fact_takes_nothing_else_with_it(store: PrimaryStore) -> None:
    log = await erased(
        store,
        [
            [pinned("f1", "a"), pinned("f2", "b")],
            [appended("m1"), pinned("f2", "a"), pinned("f3", "b")],
            [unpinned("f2"), pinned("f4", "b")],
        ],
    )

    assert remaining_events(log) == [
        ["FactPinned", "FactUnpinned"],
        ["MessageAppended", "FactPinned", "FactUnpinned"],
        ["FactUnpinned", "FactPinned"],
    ]


async def test_an_entry_that_contradicts_itself_is_erased_at_once(store: PrimaryStore) -> None:
    log = await erased(store, [created(), [pinned("f1", "a"), pinned("f1", "b")]])

    assert remaining_events(log) == [["SessionCreated"], []]


@pytest.mark.parametrize("batch", [1, 2, 3])
async def test_a_fact_of_a_session_that_ends_with_it_is_erased_whatever_the_batches(tmp_path: Path, batch: int) -> None:
    log = MemoryLog(to_entries([pinned("f1", "MARK"), unpinned("f1"), session_deleted()]))
    store = await open_store(tmp_path)
    await apply(store, log.committed, batch=batch)

    while await Eraser.offline(log, store).erase_log_batch():
        pass

    assert b"MARK" not in bytes_of(tmp_path)
    await store.close()
    assert remaining_events(log)[0] == []


async def test_vectors_of_a_deleted_session_are_erased_whichever_entry_gave_them(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(erase_messages, "PART_ROWS", 3)
    monkeypatch.setattr(erase_messages, "STEP_ROWS", 2)
    messages = [appended(f"m{n}") for n in range(9)]
    vectors = [
        [embedded(f"m{n}", 1, chunks=[vector()] * 3) for n in numbers] for numbers in ((8, 0, 7, 6, 5), (3,), (1, 4))
    ]
    log = MemoryLog(to_entries([messages, *vectors, session_deleted()]))
    store = await open_store(tmp_path)
    await apply(store, log.committed, batch=1)

    while await Eraser.offline(log, store).erase_log_batch():
        pass

    query = "SELECT count(*), sum(length(vector)) FROM vectors"
    assert await store.run_query(lambda connection: connection.execute(query).fetchone()) == (24, 0)
    await store.close()


async def test_a_fold_leaves_most_of_a_large_deletion_to_the_eraser(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(erase_messages, "PART_ROWS", 10)
    monkeypatch.setattr(erase_messages, "STEP_ROWS", 4)
    sessions = {"small": 6, "large": 23, "other": 5}
    history = [
        [event for n in range(count) for event in (appended(f"m{n}", f"secret {n}", session_id=name), embedded(f"m{n}", 0, session_id=name))]
        for name, count in sessions.items()
    ]  # fmt: skip
    log = MemoryLog(to_entries([*history, appended("m", "kept", session_id="t"), *map(session_deleted, sessions)]))
    store = await open_store(tmp_path)
    await apply(store, log.committed, batch=1)

    def rows(connection: Connection) -> tuple[int, int]:
        tables = ("messages", "vectors WHERE session_key > 0")
        messages, vectors = (connection.execute(f"SELECT count(*) FROM {table}").fetchone()[0] for table in tables)
        return messages, vectors

    left_by_fold = await store.run_query(rows)
    seen = await store.digest()
    while await Eraser.offline(log, store).erase_log_batch():
        pass

    assert left_by_fold[0] >= sessions["large"] + 1
    assert await store.run_query(rows) == (1, 0)
    assert await store.digest() == seen
    await store.close()
    assert b"secret" not in (tmp_path / "projections.db").read_bytes()


@pytest.mark.parametrize(
    "late_work",
    [
        RecallVectorsAdded(session_id="ottoline", at_ms=1, message_id="ottoline-1", source_index=1, vectors=b"v"),
        embedded("ottoline-1", 1, session_id="ottoline"),
        summarized("ottoline-1", source_index=1, session_id="ottoline"),
    ],
)
async def test_work_for_a_forgotten_session_leaves_no_id_on_disk(store: PrimaryStore, late_work: Event) -> None:
    log = await erased(store, [late_work])

    assert remaining_events(log) == [[]]
    for path in (store.path, get_wal_path(store.path)):
        assert b"ottoline" not in await asyncio.to_thread(path.read_bytes)


@pytest.mark.parametrize(
    "deletion",
    [
        RecordDeleted(session_id=NAMESPACE, at_ms=9, name=record_name("", "k")),
        MessageDeleted(session_id=NAMESPACE, at_ms=9, message_id="m1"),
        SessionDeleted(session_id=NAMESPACE, at_ms=9),
        SessionExpired(session_id=NAMESPACE, at_ms=9, last_index=4),
        UserForgotten(
            session_id="", at_ms=9, user_hash=owner_hash("default", "ann"), user_digest=user_digest("default", "ann")
        ),
    ],
    ids=lambda event: type(event).__name__,
)
async def test_no_version_of_a_deleted_document_stays(store: PrimaryStore, tmp_path: Path, deletion: Event) -> None:
    put = partial(RecordPut, session_id=NAMESPACE, at_ms=1, key="k")
    if isinstance(deletion, MessageDeleted):
        put = partial(put, message_id="m1", source_index=2)
    history = [
        SessionCreated(session_id=NAMESPACE, at_ms=1, user_id="ann"),
        appended("m1", session_id=NAMESPACE),
        put(value='{"is":"SECRET"}'),
        put(value='{"is":"still SECRET"}'),
        RecordPut(session_id=namespace_session_id(["others"]), at_ms=1, key="k", value='{"is":"KEPT"}'),
        deletion,
    ]

    log = await erased(store, history)

    payloads = b"".join(entry.data for entry in log.committed)
    assert (b"SECRET" in payloads, files_with(tmp_path, "SECRET")) == (False, [])
    assert b"KEPT" in payloads
    assert files_with(tmp_path, "KEPT")
