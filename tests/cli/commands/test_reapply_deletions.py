"""A restored node has forgotten again what was forgotten since the backup, and nothing else."""

import asyncio
import json
from collections.abc import Callable, Sequence
from pathlib import Path

import msgspec
import pytest

from engram.events import Event, FactPinned, FactUnpinned, MessageDeleted, SessionDeleted
from engram.import_export.export_format import ExportHeader, ExportWriter
from tests.cli.conftest import Run
from tests.cli.data_folder import AT_MS, DataFolder, message
from tests.drills.subjects import find_marker_locations

pytestmark = pytest.mark.slow

SECRET, KEPT = "the-vault-opens-with-4711", "the-kettle-is-blue"


def pinned(fact_id: str, text: str, session_id: str = "s") -> list[Event]:
    return [FactPinned(session_id=session_id, at_ms=AT_MS, fact_id=fact_id, text=text, tokens=3)]


def of(tenant: str, events: Sequence[Event]) -> list[Event]:
    return [msgspec.structs.replace(event, tenant=tenant) for event in events]


def ended(session_id: str) -> list[Event]:
    return [SessionDeleted(session_id=session_id, at_ms=AT_MS)]


BEFORE = [
    message("again", "m1", "something that was deleted before the backup"),
    ended("again"),
    message("again", "m1", f"again: {KEPT}"),
    message("gone", "m1", f"a session: {SECRET}"),
    message("s", "m1", f"a message: {SECRET}"),
    message("s", "m2", f"a message: {KEPT}"),
    pinned("f1", f"a fact: {SECRET}"),
    pinned("f2", f"a fact: {KEPT}"),
    of("acme", message("s", "m2", f"a tenant's: {SECRET}")),
    of("acme", message("gone", "m1", f"a tenant's: {KEPT}")),
]
SINCE: list[list[Event]] = [
    message("s", "m3", "later than the backup"),
    ended("gone"),
    [MessageDeleted(session_id="s", at_ms=AT_MS, message_id="m1")],
    [FactUnpinned(session_id="s", at_ms=AT_MS, fact_id="f1")],
    of("acme", [MessageDeleted(session_id="s", at_ms=AT_MS, message_id="m2")]),
    message("gone", "m1", "a session made again later than the backup"),
]


class Past:
    """A backup, and what was exported later from the same node."""

    def __init__(self, folder: DataFolder, run: Run, monkeypatch: pytest.MonkeyPatch) -> None:
        self.run = run
        self.top = folder.path.parent
        self.backup = self.top / "monday.backup"
        self.copy = self.top / "copy"
        self.deletions: list[str] = []
        asyncio.run(folder.write(BEFORE))
        assert run("backup", str(self.backup)).code == 0
        later = DataFolder(self.top / "later")
        asyncio.run(later.write([*BEFORE, *SINCE]))
        monkeypatch.setenv("ENGRAM_DATA_DIR", str(later.path))
        for tenant in ("default", "acme"):
            path = self.top / f"{tenant}.jsonl"
            assert run("export", "--only", "deletions", "--tenant", tenant, str(path)).code == 0
            self.deletions += ["--forgotten", str(path)]
        monkeypatch.setenv("ENGRAM_DATA_DIR", str(self.copy))

    def restore(self, *forgotten: str) -> tuple[int, str]:
        result = self.run("restore", str(self.backup), *forgotten)
        return result.code, result.err


@pytest.fixture
def past(folder: DataFolder, run: Run, monkeypatch: pytest.MonkeyPatch) -> Past:
    return Past(folder, run, monkeypatch)


@pytest.mark.slow
def test_restored_node_has_no_data_deleted_since_the_backup(past: Past) -> None:
    code, stderr = past.restore(*past.deletions)

    assert code == 0, stderr
    assert find_marker_locations(past.copy, SECRET) == set()
    assert find_marker_locations(past.copy, KEPT) == {"raft", "projections.db"}
    assert "default.jsonl has 3 deletions later than the backup" in stderr


@pytest.mark.slow
def test_data_not_deleted_since_the_backup_is_restored(past: Past) -> None:
    past.restore(*past.deletions)

    def replayed(session_id: str, tenant: str = "default") -> str:
        result = past.run("replay", "--to", "15", "--session", session_id, "--tenant", tenant)
        return result.out if result.code == 0 else result.err

    assert f"again: {KEPT}" in replayed("again")
    assert f"a message: {KEPT}" in replayed("s")
    assert f"a fact: {KEPT}" in replayed("s")
    assert f"a tenant's: {KEPT}" in replayed("gone", "acme")
    assert "unknown" in replayed("gone")


def test_without_the_deletions_of_a_tenant_its_memory_is_as_in_the_backup(past: Past) -> None:
    past.restore(*past.deletions[:2])

    files = [path.read_bytes() for path in past.copy.rglob("*") if path.is_file()]
    assert any(f"a tenant's: {SECRET}".encode() in content for content in files)
    assert not any(f"a message: {SECRET}".encode() in content for content in files)


def test_deletions_are_exported_without_content(past: Past) -> None:
    lines = [json.loads(line) for line in (past.top / "default.jsonl").read_text().splitlines()]

    events = [event for line in lines[1:-1] for event in line["events"]]

    assert {event["type"] for event in events} == {"SessionDeleted", "MessageDeleted", "FactUnpinned"}
    fields = {name for event in events for name in event}
    assert fields == {"type", "session_id", "at_ms", "message_id", "role", "fact_id"}


def edited(path: Path, change: Callable[[ExportHeader], ExportHeader], events: Sequence[Event]) -> None:
    """Write an export of one entry, whose head is that of `path` with a change."""
    head = change(msgspec.json.decode(path.read_bytes().splitlines()[0], type=ExportHeader))
    writer = ExportWriter()
    path.write_bytes(
        writer.encode_header(head) + writer.encode_entry(head.after + 1, events) + writer.encode_trailer(head.after + 1)
    )


def test_deletions_of_another_log_are_selected_by_time(past: Past) -> None:
    """The node was restored before, and went on with a log of its own: its entry 2 is another one."""
    file = past.top / "default.jsonl"
    at_ms = msgspec.json.decode(file.read_bytes().splitlines()[0], type=ExportHeader).created_at_ms
    events: list[Event] = [MessageDeleted(session_id="s", at_ms=at_ms, message_id="m1")]
    edited(file, lambda head: msgspec.structs.replace(head, store_id="another"), events)

    code, stderr = past.restore("--forgotten", str(file))

    assert code == 0, stderr
    content = (past.copy / "raft" / "engram.db").read_bytes()
    assert f"a message: {SECRET}".encode() not in content
    assert f"a session: {SECRET}".encode() in content


def test_deletions_that_begin_too_late_are_refused_and_nothing_is_written(past: Past) -> None:
    file = past.top / "default.jsonl"
    edited(file, lambda head: msgspec.structs.replace(head, after=14), ended("gone"))

    code, stderr = past.restore("--forgotten", str(file))

    assert code == 2
    assert f"{file} begins after log entry 14, and the backup ends with entry 11" in stderr
    assert not past.copy.exists()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("content", "code", "expected_message"),
    [
        (None, 2, "cannot be read"),
        (b"", 1, "this is not an engram export: it is empty"),
        (b"engram backup 1\n", 1, "it is a backup"),
    ],
)
def test_file_that_is_not_an_export_is_reported_and_nothing_is_written(
    past: Past, content: bytes | None, code: int, expected_message: str
) -> None:
    file = past.top / "other.jsonl"
    if content is not None:
        file.write_bytes(content)

    exit_code, stderr = past.restore("--forgotten", str(file))

    assert (exit_code, expected_message in stderr) == (code, True), stderr
    assert not past.copy.exists()


@pytest.mark.parametrize(
    ("change", "warning"),
    [
        ({"created_at_ms": 1}, "is older than the backup"),
        ({"store_id": "another"}, "is of another store"),
        ({"engram": "0.8.0"}, "is of engram 0.8.0, which listed no keys"),
        ({"user_id": "ann"}, "covers only one user or session"),
    ],
)
def test_list_that_may_be_the_wrong_one_is_pointed_out(past: Past, change: dict[str, object], warning: str) -> None:
    file = past.top / "default.jsonl"
    edited(file, lambda head: msgspec.structs.replace(head, **change), ended("gone"))

    _, stderr = past.restore(*past.deletions)

    assert f"warning: {file} {warning}" in stderr
    assert stderr.count("warning:") == 1
