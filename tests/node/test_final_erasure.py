"""A node that ends without an error leaves no deleted text, also where the usual way to erase is lost or blocked."""

import fcntl  # noqa: TID251 - this never runs on Windows
import os
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from engram.events import STATEMENTS_COLLECTION, RecordPut, SessionCreated
from engram.session_ids import home_session_id
from engram_client import Engram
from tests.data_folder import find_texts, wait_for_lance
from tests.import_export.exports import build_export
from tests.node.test_server import request_in_thread
from tests.projections.embedded import write_documents_table
from tests.server_process import ServerProcess, find_free_port

pytestmark = [pytest.mark.node, pytest.mark.timeout(300)]

TEXTS = {"ann-message", "ann-statement", "bob-message", "bob-statement"}
LONG_AGO_MS = 1_700_000_000_000


def import_statement(engram: Engram, user_id: str, text: str, at_ms: int = LONG_AGO_MS) -> None:
    """Only an import can write a version that is old enough to expire."""
    home, value = home_session_id(user_id), f'{{"relation":"likes","object":"{text}"}}'
    events = [
        SessionCreated(session_id=home, at_ms=at_ms, user_id=user_id),
        RecordPut(session_id=home, at_ms=at_ms, collection=STATEMENTS_COLLECTION, key="k", value=value),
    ]
    engram.import_events(build_export([events]))


@pytest.fixture(scope="module")
def used_folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    with ServerProcess(tmp_path_factory.mktemp("used"), find_free_port()) as node, Engram(node.url) as engram:
        for user_id in ("ann", "bob"):
            engram.user(user_id).add(f"{user_id}-message")
            import_statement(engram, user_id, f"{user_id}-statement")
        node.stop()
        node.start()
        for text in TEXTS:
            wait_for_lance(node, text)
        node.stop()
    return node.data


@pytest.fixture
def node(tmp_path: Path, used_folder: Path, free_port: int) -> Iterator[ServerProcess]:
    node = ServerProcess(tmp_path, free_port)
    shutil.copytree(used_folder, node.data)
    yield node
    node.end()


@pytest.fixture
def lance_lock(node: ServerProcess) -> Iterator[int]:
    """Keep the node's process for LanceDB waiting."""
    descriptor = os.open(node.data, os.O_RDONLY)
    fcntl.flock(descriptor, fcntl.LOCK_EX)
    yield descriptor
    os.close(descriptor)


def test_erasures_survive_the_loss_of_the_read_models(node: ServerProcess, lance_lock: int) -> None:
    node.start()
    with Engram(node.url) as engram:
        engram.user("ann").forget()
        engram.user("ann").add("a new ann")
        engram.user("bob").knowledge.forget(engram.user("bob").knowledge.history("likes")[0])
    node.end()
    for path in node.data.glob("projections.db*"):
        path.unlink()
    fcntl.flock(lance_lock, fcntl.LOCK_UN)
    node.start()
    wait_for_lance(node, "a new ann")

    assert node.stop() == 0
    assert find_texts(node.data, TEXTS).keys() == {"bob-message"}
    assert len(find_texts(node.data / "lancedb", ["bob-message", "a new ann"])) == 2


def test_tables_that_do_not_erase_in_time_are_deleted_and_written_again(node: ServerProcess, lance_lock: int) -> None:
    (node.data / "lancedb" / "other.lance").mkdir()
    node.start()
    with Engram(node.url) as engram:
        engram.user("ann").forget()

    assert node.stop() == 0
    assert find_texts(node.data, TEXTS).keys() == {"bob-message", "bob-statement"}
    assert "its tables are deleted" in node.log
    assert [path.name for path in (node.data / "lancedb").iterdir()] == ["other.lance"]

    fcntl.flock(lance_lock, fcntl.LOCK_UN)
    node.start()
    wait_for_lance(node, "bob-message")


@pytest.mark.parametrize("is_lance_blocked", [False, True])
def test_a_deleted_document_does_not_stay_in_the_table_of_a_released_version(
    node: ServerProcess, lance_lock: int, *, is_lance_blocked: bool
) -> None:
    write_documents_table(node.data / "lancedb", "ann-document")
    if not is_lance_blocked:
        fcntl.flock(lance_lock, fcntl.LOCK_UN)
    node.start()
    with Engram(node.url) as engram:
        engram.documents("ann").put("k", {"text": "ann-document"})
        engram.documents("ann").delete("k")

    assert node.stop() == 0
    assert find_texts(node.data, ["ann-document"]) == {}


@pytest.mark.usefixtures("lance_lock")
def test_a_run_that_erases_nothing_does_not_need_lance(node: ServerProcess) -> None:
    node.start()

    assert node.stop() == 0
    assert find_texts(node.data / "lancedb", TEXTS).keys() == TEXTS


@pytest.mark.usefixtures("lance_lock")
def test_a_stop_fails_if_tables_that_are_not_local_did_not_erase(tmp_path: Path, free_port: int) -> None:
    with ServerProcess(tmp_path, free_port, {"LANCE_DB_PATH": "memory://tables"}) as node, Engram(node.url) as engram:
        engram.user("ann").forget()

        assert node.stop() == 1
        assert "LanceDB may still have deleted data" in node.log


def test_a_short_run_expires_old_versions(node: ServerProcess) -> None:
    node.start()
    with Engram(node.url) as engram:
        import_statement(engram, "ann", "replaced long ago", LONG_AGO_MS + 1)

    assert node.stop() == 0
    assert find_texts(node.data, TEXTS).keys() == TEXTS - {"ann-statement"}


async def test_a_stop_finishes_the_deletion_of_a_tenant(tmp_path: Path, free_port: int) -> None:
    with ServerProcess(tmp_path, free_port) as node:
        await request_in_thread(f"{node.url}/tenants/shop", "PUT", {})
        with Engram(node.url, tenant="shop") as engram:
            engram.user("ann").add("ann-message")
        await request_in_thread(f"{node.url}/tenants/shop", "DELETE")

        assert node.stop() == 0
        assert find_texts(node.data, TEXTS) == {}
