"""An export loses nothing of an event, and says where it is damaged."""

import asyncio
import hashlib
from collections.abc import Sequence
from pathlib import Path

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from engram.errors import CorruptionError
from engram.events import TENANT_DEFAULT, Event, MessageAppended, SessionCreated, decode, encode
from engram.import_export.dump import stream_export
from engram.import_export.export_format import ExportEntry, ExportHeader, ExportReader, ExportWriter
from tests.projections.histories import (
    Entry,
    MemoryLog,
    appended,
    apply,
    deleted,
    embedded,
    open_store,
    pinned,
    scratch_folder,
    session_deleted,
    stamped,
    to_entries,
    unpinned,
)
from tests.test_events import GOLDEN

HEAD = ExportHeader(engram="0", created_at_ms=1, store_id="a-store", cluster_id="", after=0, session_id=None)

TEXTS = st.text(st.characters(exclude_categories=["Cs"]), max_size=20)
SCALARS = st.one_of(
    TEXTS, st.integers(-(2**63), 2**63 - 1), st.floats(allow_nan=False, allow_infinity=False), st.booleans(), st.none()
)
EVENTS = st.one_of(
    st.builds(
        MessageAppended,
        session_id=TEXTS,
        at_ms=st.integers(0, 2**50),
        message_id=TEXTS,
        role=st.sampled_from(["user", "tool"]),
        text=TEXTS,
        name=st.none() | TEXTS,
        occurred_at_ms=st.none() | st.integers(-(2**50), 2**50),
        tokens=st.integers(0, 2**40),
        metadata=st.dictionaries(TEXTS, SCALARS, max_size=3),
    ),
    st.builds(SessionCreated, session_id=TEXTS, at_ms=st.integers(0, 2**50), metadata=st.dictionaries(TEXTS, SCALARS)),
    st.sampled_from([event for event, _ in GOLDEN.values()]),
)


class QuietLog(MemoryLog):
    """A log of which nothing is erased."""

    rewrite_count = 0

    @property
    def applied_index(self) -> int:
        return len(self.committed)


def exported(entries: Sequence[Entry], head: ExportHeader = HEAD, log: QuietLog | None = None) -> bytes:
    """Return the export of a node that has folded `entries`."""

    async def collect() -> bytes:
        with scratch_folder() as folder:
            store = await open_store(Path(folder))
            await apply(store, entries)
            parts = stream_export(log or QuietLog(entries), store, head, TENANT_DEFAULT)
            content = b"".join([part async for part in parts])
            await store.close()
            return content

    return asyncio.run(collect())


def written(entries: Sequence[Entry]) -> bytes:
    """Return the lines of `entries`, whatever they did."""
    writer = ExportWriter()
    lines = [writer.encode_header(HEAD), *(writer.encode_entry(entry.index, decode(entry.data)) for entry in entries)]
    return b"".join(lines) + writer.encode_trailer(len(entries))


def read(content: bytes, size: int = 1 << 20) -> tuple[list[ExportEntry], ExportReader]:
    """Read `content`, so many bytes at a time, to its end."""
    reader = ExportReader()
    read_entries = [entry for at in range(0, len(content), size) for entry in reader.feed(content[at : at + size])]
    reader.finish()
    return read_entries, reader


@pytest.mark.slow
@given(st.lists(EVENTS, min_size=1, max_size=5), st.integers(1, 200))
def test_export_round_trips_to_the_same_log_bytes(events: list[Event], size: int) -> None:
    entries = to_entries([[event] for event in events])

    read_entries, _ = read(written(entries), size)

    assert [(entry.index, encode(entry.events)) for entry in read_entries] == [
        (entry.index, entry.data) for entry in entries
    ]


def test_every_event_ever_released_can_be_exported() -> None:
    entries = to_entries([[event] for event, _ in GOLDEN.values()])

    read_entries, _ = read(written(entries))

    assert [entry.events[0] for entry in read_entries] == [event for event, _ in GOLDEN.values()]


def test_empty_entries_are_omitted_and_the_trailer_has_the_last_index() -> None:
    entries = [
        *to_entries([appended("m1"), stamped([appended("m2"), embedded("m2")], 5)]),
        Entry(3, b""),
        Entry(4, b"x", kind=2),
    ]

    read_entries, reader = read(exported(entries))

    assert [entry.index for entry in read_entries] == [1, 2]
    assert reader.end is not None
    assert (reader.end.index, reader.end.entries, reader.end.events) == (4, 2, 3)


def test_export_can_be_filtered_by_index_and_session() -> None:
    entries = to_entries(
        [
            appended("m1"),
            appended("m1", session_id="other"),
            appended("m2"),
            pinned("f1", session_id="other"),
            deleted("m1"),
        ]
    )

    read_entries, _ = read(exported(entries, msgspec.structs.replace(HEAD, after=1, session_id="s")))

    assert [entry.index for entry in read_entries] == [3, 5]


def test_the_last_line_has_the_checksum_of_those_before_it() -> None:
    content = exported(to_entries([appended("m1")]))
    *lines, last = content.splitlines(keepends=True)

    assert msgspec.json.decode(last)["sha256"] == hashlib.sha256(b"".join(lines)).hexdigest()


CONTENT = exported(to_entries([appended("m1", "hello"), appended("m2", "there")]))
LINES = CONTENT.splitlines(keepends=True)


@pytest.mark.parametrize(
    ("content", "expected_message"),
    [
        (CONTENT.replace(b"hello", b"hullo"), "line 4 of the export has a SHA-256 that does not match"),
        (b"".join([LINES[0], LINES[2], LINES[3]]), "line 3 of the export has a SHA-256 that does not match"),
        (b"".join(LINES[:3]), "the export ends too early, after line 3: it was cut off"),
        (b"".join(LINES[:3])[:-9], "line 3 of the export ends too early: it was cut off"),
        (b"", "this is not an engram export: it is empty"),
        (CONTENT + LINES[2], "line 5 of the export follows the end"),
        (b"".join([LINES[0], LINES[2], LINES[1], LINES[3]]), "line 3 of the export has entry 1, after entry 2"),
        (b"not json\n", "this is not an engram export: it begins with 'not json'"),
        (CONTENT.replace(b"engram-export", b"somebody-else"), "this is not an engram export: it begins with"),
        (LINES[0].replace(b'"after"', b'"before"'), "line 1 of the export cannot be read"),
        (CONTENT.replace(b'"version":1', b'"version":2'), "is of version 2; this engram reads version 1"),
        (CONTENT.replace(b'"MessageAppended"', b'"MessageImagined"'), "line 2 of the export cannot be read"),
    ],
)
def test_damaged_export_is_reported_with_its_reason(content: bytes, expected_message: str) -> None:
    with pytest.raises(CorruptionError, match=expected_message.replace(".", r"\.")):
        read(content)


def test_entry_with_two_sessions_is_rejected() -> None:
    writer = ExportWriter()
    content = writer.encode_header(HEAD) + writer.encode_entry(1, [appended("m1"), appended("m1", session_id="other")])

    with pytest.raises(CorruptionError, match="line 2 of the export does not have exactly one session"):
        list(ExportReader().feed(content))


def test_entry_with_two_times_is_rejected() -> None:
    writer = ExportWriter()
    content = writer.encode_header(HEAD) + writer.encode_entry(1, [appended("m1", at_ms=1), appended("m2", at_ms=2)])

    with pytest.raises(CorruptionError, match="line 2 of the export does not have exactly one time"):
        list(ExportReader().feed(content))


@pytest.mark.parametrize(
    "idle",
    [
        appended("m1", "something else"),
        appended("m1"),
        pinned("f2", "a fact"),
        pinned("f1", "another fact"),
        SessionCreated(session_id="s", at_ms=9, agent_id="somebody"),
        embedded("m9"),
    ],
)
def test_rejected_and_duplicate_entries_are_omitted(idle: Event) -> None:
    entries = to_entries([appended("m1"), pinned("f1"), idle, appended("m2")])

    read_entries, reader = read(exported(entries))

    assert [entry.index for entry in read_entries] == [1, 2, 4]
    assert reader.end is not None
    assert (reader.end.index, reader.end.entries) == (4, 3)


def test_deletions_and_entries_of_deleted_sessions_are_never_omitted() -> None:
    first = [
        appended("m1"),
        appended("m1"),
        session_deleted("s"),
        session_deleted("unknown"),
        deleted("m1"),
        unpinned("f1"),
    ]
    entries = to_entries([*first, appended("m1"), appended("m1")])

    read_entries, _ = read(exported(entries))

    assert [entry.index for entry in read_entries] == [1, 2, 3, 4, 5, 6, 7]


@pytest.mark.parametrize(("after", "indexes"), [(0, [2, 4, 5, 6, 7, 10]), (5, [6, 7, 10])])
def test_the_export_of_a_session_has_the_earlier_deletions_under_its_id(after: int, indexes: list[int]) -> None:
    earlier = [appended("m1"), session_deleted("s"), session_deleted("other"), deleted("m1"), unpinned("f1")]
    since = [session_deleted("s"), appended("m1"), appended("m1"), appended("m2", session_id="other"), pinned("f2")]
    entries = to_entries([*earlier, *since, appended("m3", session_id="other")])

    read_entries, reader = read(exported(entries, replace(HEAD, session_id="s", after=after)))

    assert [entry.index for entry in read_entries] == indexes
    assert reader.end is not None
    assert reader.end.index == len(entries)


class CountingLog(QuietLog):
    """Counts the entries that are read."""

    read_count = 0

    async def read(self, after: int, limit: int) -> Sequence[Entry]:
        entries = await super().read(after, limit)
        self.read_count += len(entries)
        return entries


@pytest.mark.slow
@pytest.mark.parametrize("other_count", [20, 200])
def test_the_export_of_a_session_reads_no_entry_of_another(other_count: int) -> None:
    history: list[Event] = []
    for own in session_deleted("s"), appended("m1"), appended("m2"):
        history += [own, *(appended(f"m{len(history)}-{n}", session_id="other") for n in range(other_count))]
    log = CountingLog(entries := to_entries(history))

    read_entries, _ = read(exported(entries, replace(HEAD, session_id="s"), log))

    assert (len(read_entries), log.read_count) == (3, 3)


async def test_unfolded_entries_are_not_exported() -> None:
    entries = to_entries([appended("m1"), appended("m1", "something else"), appended("m2")])
    with scratch_folder() as folder:
        store = await open_store(Path(folder))
        await store.apply(entries[:1])

        content = b"".join([part async for part in stream_export(QuietLog(entries), store, HEAD, TENANT_DEFAULT)])

        await store.close()
    read_entries, reader = read(content)
    assert [entry.index for entry in read_entries] == [1]
    assert reader.end is not None
    assert reader.end.index == 1


def test_endless_line_is_rejected(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("engram.import_export.line_reader.LINE_BYTES_MAX", 1000)

    with pytest.raises(CorruptionError, match="is longer than 1000 bytes"):
        list(ExportReader().feed(b"{" * 1001))
