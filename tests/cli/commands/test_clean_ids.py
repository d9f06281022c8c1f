"""Users' ids in the ids of sessions that an earlier version made."""

import asyncio

import pytest

from engram.cli.commands import rebuild
from engram.errors import StorageError
from engram.events import Event, SessionCreated
from engram.projections.primary.store import PrimaryStore
from tests.cli.conftest import Run
from tests.cli.data_folder import AT_MS, DataFolder, conversation, deletion

pytestmark = pytest.mark.slow

ANN, BEN = "ann.quist@example.com", "ben.quist@example.com"


def created(session_id: str, user_id: str, *, agent_id: str | None = None, source: str | None = None) -> list[Event]:
    metadata = {} if source is None else {"source": source}
    event = SessionCreated(session_id=session_id, at_ms=AT_MS, user_id=user_id, agent_id=agent_id, metadata=metadata)
    return [event]


async def sessions(folder: DataFolder) -> dict[str, tuple[str | None, int]]:
    """Return whose each session is and how many messages it has."""
    store = await PrimaryStore.open(folder.projections_path)
    try:
        return {
            row.session_id: (row.user_id, row.message_count) for row in await store.sessions(tenant="default", limit=99)
        }
    finally:
        await store.close()


@pytest.fixture
def filled(folder: DataFolder) -> DataFolder:
    """Two sessions of Ann, one that she named herself, and two of Ben, who is forgotten."""
    entries = [
        *([created(f"mem0-{ANN}", ANN, source="mem0"), *conversation(f"mem0-{ANN}")]),
        *([created(f"adk:trips:{ANN}:s1", ANN, agent_id="trips"), *conversation(f"adk:trips:{ANN}:s1")]),
        *([created(f"mem0-notes-{ANN}", ANN), *conversation(f"mem0-notes-{ANN}")]),
        *([created(f"mem0-{BEN}", BEN, source="mem0"), *conversation(f"mem0-{BEN}"), deletion(f"mem0-{BEN}")]),
        *([*conversation(f"adk:trips:{BEN}"), deletion(f"adk:trips:{BEN}")]),
    ]
    asyncio.run(folder.write(entries))
    return folder


def files_containing(folder: DataFolder, text: str) -> list[str]:
    return [path.name for path in folder.path.rglob("*") if path.is_file() and text.encode() in path.read_bytes()]


def test_without_yes_sessions_are_only_listed(filled: DataFolder, run: Run) -> None:
    before = asyncio.run(sessions(filled))

    result = run("clean-ids")

    assert result.code == 0
    assert "4 sessions to rename" in result.err
    assert f"mem0-{ANN} -> mem0-" in result.err
    assert asyncio.run(sessions(filled)) == before


@pytest.mark.slow
def test_sessions_are_renamed_and_forgotten_user_ids_are_in_no_file(filled: DataFolder, run: Run) -> None:
    assert files_containing(filled, BEN)

    result = run("clean-ids", "--yes")

    assert result.code == 0, result.err
    assert files_containing(filled, BEN) == []
    by_id = asyncio.run(sessions(filled))
    assert list(by_id.values()) == [(ANN, 3)] * 3
    assert [session_id for session_id in by_id if ANN in session_id] == [f"mem0-notes-{ANN}"]
    assert run("verify").code == 0
    assert "no generated session id" in run("clean-ids").err


def test_interrupted_renaming_resumes(filled: DataFolder, run: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    async def fail(*_: object) -> int:
        raise StorageError("the disk is gone")

    with monkeypatch.context() as patch:
        patch.setattr(rebuild, "run", fail)
        assert run("clean-ids", "--yes").code == 1
    result = run("clean-ids", "--yes")

    assert result.code == 0, result.err
    assert files_containing(filled, BEN) == []
    assert list(asyncio.run(sessions(filled)).values()) == [(ANN, 3)] * 3


def test_log_survives_if_lancedb_shares_its_folder(
    filled: DataFolder, run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("LANCE_DB_PATH", str(filled.path))

    result = run("clean-ids", "--yes")

    assert result.code == 0, result.err
    assert len(asyncio.run(sessions(filled))) == 3
