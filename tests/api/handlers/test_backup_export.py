"""Copies over HTTP: whole or cut off, bounded in number, and not before what was deleted is erased."""

import re
from collections.abc import Awaitable, Callable, Sequence

import aiohttp
import pytest

from engram.api.server import HttpServer
from engram.errors import NoLeaderError, StorageError
from engram.events import MessageDeleted
from engram.import_export import dump
from engram.import_export.backup_format import BackupReader
from engram.import_export.export_format import ExportReader
from tests.api.fake_cluster import FakeCluster
from tests.api.node import Entry, Node, StoppedClock


async def add_message(http: aiohttp.ClientSession, text: str, message_id: str, session_id: str = "s") -> None:
    message = {"role": "user", "content": text, "id": message_id}
    async with http.post(f"/sessions/{session_id}/messages", json=message) as response:
        assert response.status == 204


async def download(http: aiohttp.ClientSession, path: str) -> tuple[int, bytes]:
    async with http.get(path) as response:
        return response.status, await response.read()


async def test_a_backup_has_every_row(http: aiohttp.ClientSession, node: Node) -> None:
    await add_message(http, "hello", "m1")
    await add_message(http, "there", "m2")

    async with http.get("/backup") as response:
        content = await response.read()
        assert response.headers["Content-Type"] == "application/octet-stream"
        assert response.headers["Engram-Index"] == "2"

    reader = BackupReader()
    rows = [row for part in reader.feed(content) for row in part.rows]
    assert reader.finish().index == 2
    assert [row[3] for row in rows] == [entry.data for entry in node.log.stored_entries]
    assert reader.head is not None
    assert reader.head.store_id == "a-store"


async def test_a_completed_backup_is_recorded(http: aiohttp.ClientSession) -> None:
    noted_s = []
    for _ in range(2):
        _, metrics = await download(http, "/metrics")
        noted_s += re.findall(rb"^engram_last_backup_timestamp_seconds (.*)$", metrics, re.MULTILINE)
        await download(http, "/backup")

    assert [float(each) for each in noted_s] == [0, StoppedClock().now_ms() / 1000]


async def test_an_export_is_lines_of_json(http: aiohttp.ClientSession) -> None:
    await add_message(http, "hello", "m1")
    await add_message(http, "there", "m1", session_id="s2")

    status, whole = await download(http, "/export")
    _, one = await download(http, "/export?session_id=s2")
    _, later = await download(http, "/export?after=1")

    assert status == 200
    assert [entry.index for entry in ExportReader().feed(whole)] == [1, 2]
    assert [entry.index for entry in ExportReader().feed(one)] == [2]
    assert [entry.index for entry in ExportReader().feed(later)] == [2]


async def test_an_export_of_deletions_has_no_message_text(http: aiohttp.ClientSession) -> None:
    await add_message(http, "hello", "m1")
    await add_message(http, "there", "m2")
    async with http.delete("/sessions/s/messages/m1") as response:
        assert response.status == 204

    _, lines = await download(http, "/export?only=deletions")

    events = [event for entry in ExportReader().feed(lines) for event in entry.events]
    assert {type(event) for event in events} == {MessageDeleted}
    assert b"m1" in lines
    assert b"hello" not in lines


@pytest.mark.parametrize("query", ["only=facts", "after=-1", "after=x", "session_id=", "format=csv"])
async def test_a_wrong_parameter_is_named(http: aiohttp.ClientSession, query: str) -> None:
    async with http.get(f"/export?{query}") as response:
        assert response.status == 400
        assert query.partition("=")[0] in (await response.json())["detail"]


async def test_too_many_concurrent_downloads_are_refused(
    http: aiohttp.ClientSession, node: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(dump, "CONCURRENT_DUMPS_MAX", 0)

    async with http.get("/backup") as response:
        assert response.status == 503
        assert (await response.json())["code"] == "overloaded"
        assert response.headers["Retry-After"] == "1"


async def test_a_finished_download_frees_its_slot(http: aiohttp.ClientSession) -> None:
    await add_message(http, "hello", "m1")

    statuses = [(await download(http, path))[0] for path in ("/backup", "/export") * 3]

    assert statuses == [200] * 6


def failing_after_the_first(rows: Sequence[Entry]) -> Callable[[int, int], Awaitable[Sequence[Entry]]]:
    async def read(after: int, limit: int) -> Sequence[Entry]:
        if after > 0:
            raise StorageError("the disk failed")
        return rows[:1]

    return read


async def test_a_download_that_fails_midway_does_not_look_complete(
    http: aiohttp.ClientSession, node: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    for number in range(4):
        await add_message(http, "hello", f"m{number}")
    monkeypatch.setattr(node.log, "read", failing_after_the_first(node.log.stored_entries))

    with pytest.raises(aiohttp.ClientPayloadError):
        await download(http, "/backup")


@pytest.mark.slow
@pytest.mark.usefixtures("impatient")
async def test_a_follower_asks_the_leader_for_the_read_index(
    node: Node, cluster: FakeCluster, server: HttpServer
) -> None:
    async with aiohttp.ClientSession(server.url) as http:
        await add_message(http, "hello", "m1")
        cluster.readable_at = 2
        status, body = await download(http, "/backup")

    assert status == 503
    assert b"entry 2 was not applied here" in body


async def test_a_node_without_a_leader_allows_a_stale_backup(cluster: FakeCluster, http: aiohttp.ClientSession) -> None:
    await add_message(http, "hello", "m1")
    cluster.refuse_with = NoLeaderError("no leader is known")

    refused, why = await download(http, "/backup")
    stale_status, content = await download(http, "/backup?stale=true")
    exported, lines = await download(http, "/export?stale=true")

    assert (refused, stale_status, exported) == (503, 200, 200)
    assert b"with `--stale`, or ?stale=true, this node is copied as it is, up to entry 1" in why
    reader = BackupReader()
    assert [part.rows for part in reader.feed(content)]
    assert reader.finish().index == 1
    assert [entry.index for entry in ExportReader().feed(lines)] == [1]
