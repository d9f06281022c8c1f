"""Documents in exports and imports: all versions move, and what is newer wins, whichever node it is on."""

from collections.abc import Sequence
from typing import Any

import pytest
from aiohttp import ClientSession

from engram.events import Event, RecordDeleted, RecordPut, record_name
from engram.session_ids import namespace_session_id
from tests.api.handlers.test_imports import THEN_MS, build_export, import_export
from tests.api.node import Node

HOME = "/documents/users.ann/home"
ANN = namespace_session_id(["users", "ann"])


def put(city: str, at_ms: int = THEN_MS) -> Sequence[Event]:
    value = f'{{"city":"{city}"}}' if city else ""
    return [RecordPut(session_id=ANN, at_ms=at_ms, key="home", value=value)]


def deleted(at_ms: int) -> Sequence[Event]:
    return [RecordDeleted(session_id=ANN, at_ms=at_ms, name=record_name("", "home"))]


async def city(http: ClientSession, **query: str) -> Any:
    response = await http.get(HOME, params=query)
    return (await response.json())["value"]["city"] if response.status == 200 else None


async def test_every_version_is_imported_with_its_time(http: ClientSession, node: Node) -> None:
    export = build_export(put("Porto"), put("Rome", THEN_MS + 1000))

    await import_export(http, export)
    await import_export(http, export)

    assert [await city(http, as_of="1"), await city(http, as_of="2")] == ["Porto", "Rome"]
    assert len(node.entries) == 2
    document = await (await http.get(HOME)).json()
    assert (document["created_at"], document["updated_at"]) == ("2026-04-30T00:00:00.000Z", "2026-04-30T00:00:01.000Z")


async def test_an_import_can_undo_a_deletion(http: ClientSession) -> None:
    """Also where both versions are of one millisecond, as here, where the clock stands."""
    await http.put(HOME, json={"value": {"city": "Porto"}})
    await http.put(HOME, json={"value": {"city": "Rome"}, "index": ["city"], "expires_in_s": 3600})
    before = await (await http.get(HOME)).json()
    export = await (await http.get("/export")).read()
    await http.delete(HOME)

    await import_export(http, export, "?deletions=undo")
    report = await import_export(http, export, "?deletions=undo")

    after = await (await http.get(HOME)).json()
    assert report["recorded"] == 0
    assert {**after, "index": 0} == {**before, "index": 0}


async def test_a_newer_local_document_is_kept(http: ClientSession) -> None:
    await http.put(HOME, json={"value": {"city": "Oslo"}})

    await import_export(http, build_export(put("Porto"), deleted(THEN_MS + 1), put("Rome", THEN_MS + 2)))

    assert await city(http) == "Oslo"


@pytest.mark.slow
async def test_a_newer_imported_document_replaces_the_local_one(http: ClientSession) -> None:
    await import_export(http, build_export(put("Oslo")))

    await import_export(http, build_export(put("Porto", THEN_MS + 1)))
    replaced = await city(http)
    await import_export(http, build_export(deleted(THEN_MS + 2)))

    assert replaced == "Porto"
    assert await city(http) is None


@pytest.mark.slow
async def test_a_document_deleted_locally_since_the_export_stays_deleted(http: ClientSession) -> None:
    await import_export(http, build_export(put("Porto")))
    await http.delete(HOME)

    await import_export(http, build_export(put("Porto")))

    assert await city(http) is None


async def test_an_old_version_that_is_not_kept_any_more_is_left_out(http: ClientSession) -> None:
    await import_export(http, build_export(put(""), put("Rome", THEN_MS + 1)))

    assert await city(http) == "Rome"
    assert await city(http, as_of="1") == "Rome"
