"""Files in exports, imports and quotas."""

from collections.abc import Sequence

import pytest
from aiohttp import ClientSession

from engram import commands
from engram.events import Event, SessionCreated
from engram.files.records import PART_BYTES, FileContent, FileOwner, build_file_drafts, list_record_names
from tests.api.auth.keyed import KeyedClient
from tests.api.handlers.test_files import ANN, CATS, LEASE, build_long_text, file_url, get_json, put, read_context
from tests.api.handlers.test_imports import THEN_MS, build_export, import_export
from tests.api.node import Node

pytestmark = pytest.mark.slow

SESSION_ID = FileOwner("user", "ann").session_id
ZEBRAS = build_long_text("zebra", 3 * PART_BYTES)


def stored(text: str, at_ms: int = THEN_MS) -> Sequence[Event]:
    drafts = build_file_drafts("lease.md", FileContent(text=text, format="markdown", size_bytes=1, sha256="0" * 64))
    return [
        SessionCreated(session_id=SESSION_ID, at_ms=at_ms, user_id="ann"),
        *commands.put_records(tenant="default", session_id=SESSION_ID, drafts=drafts, at_ms=at_ms),
    ]


def deleted(at_ms: int) -> Sequence[Event]:
    names = dict.fromkeys(list_record_names("lease.md"))
    return commands.delete_records(tenant="default", session_id=SESSION_ID, names=names, at_ms=at_ms)


def has_zebras(node: Node) -> bool:
    return any(b"zebra" in entry.data for entry in node.log.stored_entries)


async def test_the_export_of_a_user_restores_the_files(http: ClientSession) -> None:
    await put(http, "lease.md", ZEBRAS)
    await put(http, "lease.md", LEASE)
    await put(http, "lease.md", "Bob has a file, too.", "user_id=bob")
    export = await (await http.get("/export", params={"user_id": "ann"})).read()
    await http.delete(file_url("lease.md"))

    await import_export(http, export, "?deletions=undo")

    assert b"Bob" not in export
    assert (await get_json(http, file_url("lease.md")))["text"] == LEASE
    assert CATS in (await read_context(http, "Can I keep a cat?"))["context"]


async def test_the_newer_version_wins_as_a_whole(http: ClientSession) -> None:
    await import_export(http, build_export(stored(LEASE, THEN_MS + 1)))

    await import_export(http, build_export(stored(ZEBRAS)))
    kept = await read_context(http, "Is a zebra or a cat allowed?", files="always")
    await import_export(http, build_export(stored(ZEBRAS, THEN_MS + 2)))

    assert (CATS in kept["context"], "zebra" in kept["context"]) == (True, False)
    assert (await get_json(http, file_url("lease.md")))["text"] == ZEBRAS


async def test_an_imported_deletion_erases_a_longer_version_here(node: Node, http: ClientSession) -> None:
    await import_export(http, build_export(stored(ZEBRAS)))

    report = await import_export(http, build_export(stored(LEASE, THEN_MS - 1), deleted(THEN_MS + 1)))
    await node.eraser.wait_erased(report["index"])

    assert not has_zebras(node)


async def test_no_part_of_an_older_version_returns_after_a_deletion(node: Node, http: ClientSession) -> None:
    await put(http, "lease.md", LEASE)
    await http.delete(file_url("lease.md"))

    await import_export(http, build_export(stored(ZEBRAS)))

    assert not has_zebras(node)


async def test_a_file_with_a_missing_part_is_reported(http: ClientSession) -> None:
    await import_export(http, build_export(stored(ZEBRAS)[:-1]))

    context = await read_context(http, "Where is the zebra stored?")

    assert (context["context"], context["degraded"]) == ("", True)
    assert (await get_json(http, file_url("lease.md")))["code"] == "file_not_found"


async def test_files_count_as_text_in_the_quota_of_a_tenant(http: ClientSession) -> None:
    keyed = KeyedClient(http, {})
    operator = (await keyed.create_key(None, rights=["operator"]))[1]["key"]
    await keyed.request("PUT", "/tenants/default", operator, json={"bytes": 1000})
    key = (await keyed.create_key(operator, rights=["write"], tenant="default"))[1]["key"]

    first, _ = await keyed.request("PUT", f"/files/a.md?{ANN}", key, data=LEASE.encode())
    _, second = await keyed.request("PUT", f"/files/b.md?{ANN}", key, data=5 * LEASE.encode())

    assert (first, second["code"]) == (200, "quota_reached")
