"""The saved indexes of files on a real node: after a crash, and with frontends."""

import sqlite3
from contextlib import closing
from pathlib import Path

import pytest

from tests.deadlines import wait_until
from tests.node.frontends.test_frontends import FRONTENDS, Client, client_per_frontend, start
from tests.server_process import ServerProcess, find_free_port

pytestmark = [pytest.mark.node, pytest.mark.linux("frontends run only there")]

SECRET = "Zebras graze behind the mill."
QUESTION = "/context?user_id=ann&query=Where+do+zebras+graze"


def execute(data: Path, sql: str) -> list:
    [path] = data.rglob("projections.db")
    with closing(sqlite3.connect(path)) as connection, connection:
        return connection.execute(sql).fetchall()


def list_saved(data: Path) -> list[int]:
    return [key for (key,) in execute(data, "SELECT blob_key FROM file_indexes WHERE length(data)")]


def test_an_index_outlives_a_crash_is_saved_by_frontends_too_and_goes_with_its_user(tmp_path: Path) -> None:
    with ServerProcess(tmp_path, find_free_port(), {"ENGRAM_FRONTS": str(FRONTENDS)}) as node:
        for number, name in enumerate(("a.txt", "b.txt"), 1):
            with closing(Client(node.port)) as client:
                assert client.request("PUT", f"/files/{name}?user_id=ann", SECRET).status == 200
            wait_until(lambda number=number: len(list_saved(node.data)) == number)
        node.kill()
        execute(node.data, "UPDATE file_indexes SET data = x'00' WHERE blob_key = 2")
        start(node)

        with client_per_frontend(node) as clients:
            wait_until(lambda: SECRET.encode() in clients[0].request("GET", QUESTION).body)
            wait_until(lambda: sorted(list_saved(node.data)) == [1, 3])
            assert clients[1].request("DELETE", "/users/ann").status < 300

            assert [path for path in node.data.rglob("*.db*") if SECRET.encode() in path.read_bytes()] == []
            assert list_saved(node.data) == []
            assert not any(SECRET.encode() in client.request("GET", QUESTION).body for client in clients)
