"""Names of files in several spellings, renames, and what an upload tells a key that may not read."""

import sys
from collections.abc import Sequence
from hashlib import sha256
from typing import Any

import pytest
from aiohttp import ClientSession
from yarl import URL

from engram import commands
from engram.api.memory import files as memory_files
from engram.events import Event, SessionCreated
from engram.files.names import has_one_spelling, normalize_name
from engram.files.records import FileContent, build_file_drafts
from tests.api.auth.keyed import KeyedClient
from tests.api.handlers.test_file_imports import SESSION_ID, has_zebras
from tests.api.handlers.test_files import (
    ANN,
    LEASE,
    build_long_text,
    file_items,
    file_url,
    find,
    get_json,
    put,
    read_context,
)
from tests.api.handlers.test_imports import THEN_MS, build_export, import_export
from tests.api.node import Node

pytestmark = pytest.mark.slow

COMPOSED, DECOMPOSED, MIXED = "B\xfcro/K\xfcche.md", "Bu\u0308ro/Ku\u0308che.md", "B\xfcro/Ku\u0308che.md"


def build_entry(name: str, text: str, reader_version: int = 1) -> Sequence[Event]:
    content = FileContent(
        text=text,
        format="text",
        size_bytes=len(text),
        sha256=sha256(text.encode()).hexdigest(),
        reader_version=reader_version,
    )
    drafts = build_file_drafts(name, content)
    return [
        SessionCreated(session_id=SESSION_ID, at_ms=THEN_MS, user_id="ann"),
        *commands.put_records(tenant="default", session_id=SESSION_ID, drafts=drafts, at_ms=THEN_MS),
    ]


async def list_names(http: ClientSession, **params: Any) -> list[str]:
    return [file["name"] for file in (await get_json(http, "/files", user_id="ann", **params))["files"]]


@pytest.fixture
async def two_spellings(http: ClientSession) -> int:
    export = build_export(build_entry(DECOMPOSED, "One zebra."), build_entry(MIXED, "Two zebras."))
    return int((await import_export(http, export))["index"])


def test_every_character_that_normalizes_to_ascii_is_known() -> None:
    assert not any(has_one_spelling(normalize_name(chr(code))) for code in range(128, sys.maxunicode))


def test_a_name_in_a_long_question_is_normalized() -> None:
    assert normalize_name(f"{DECOMPOSED} " * 500) == f"{COMPOSED} " * 500


@pytest.mark.parametrize(("saved", "typed"), [(DECOMPOSED, COMPOSED), (COMPOSED, DECOMPOSED), (MIXED, DECOMPOSED)])
async def test_a_name_matches_in_any_spelling(node: Node, http: ClientSession, saved: str, typed: str) -> None:
    first = await put(http, saved, "One zebra.")

    statuses = [(await put(http, typed, text))["status"] for text in ("One zebra.", LEASE)]

    assert statuses == ["unchanged", "replaced"]
    assert await list_names(http, prefix=typed.removesuffix(".md")) == [saved]
    assert (await get_json(http, file_url(typed)))["text"] == LEASE
    assert (await get_json(http, file_url(typed, f"{ANN}&as_of={first['index']}")))["text"] == "One zebra."
    await put(http, typed, build_long_text("box", 20_000))
    named = file_items(await read_context(http, f"Summarize {typed}", max_tokens=6000))
    assert sum(item["tokens"] for item in named) > 4000
    assert (await http.delete(file_url(typed))).headers["Engram-Deleted"] == "true"
    assert not has_zebras(node)


@pytest.mark.usefixtures("two_spellings")
async def test_two_stored_spellings_are_both_read_and_both_erased(node: Node, http: ClientSession) -> None:
    texts = [(await get_json(http, file_url(name)))["text"] for name in (DECOMPOSED, MIXED, COMPOSED)]

    await http.delete(file_url(COMPOSED))

    assert texts == ["One zebra.", "Two zebras.", "Two zebras."]
    assert (await list_names(http), has_zebras(node)) == ([], False)


async def test_an_upload_replaces_both_spellings_and_keeps_their_past(
    node: Node, http: ClientSession, two_spellings: int
) -> None:
    await put(http, MIXED, "Two zebras.")

    assert await list_names(http) == [MIXED]
    assert [hit["text"] for hit in await find(http, "zebra")] == ["Two zebras."]
    assert "degraded" not in await read_context(http, "zebra")
    assert (await get_json(http, file_url(DECOMPOSED, f"{ANN}&as_of={two_spellings}")))["text"] == "One zebra."
    assert (await put(http, DECOMPOSED, "Two zebras."))["status"] == "unchanged"
    await http.delete(file_url(MIXED))
    assert not has_zebras(node)


async def test_a_rename_needs_no_room_and_can_be_repeated(
    node: Node, http: ClientSession, monkeypatch: pytest.MonkeyPatch
) -> None:
    await put(http, "zebra.md", LEASE, f"{ANN}&origin=laptop")
    monkeypatch.setattr(memory_files, "OWNER_FILES_BYTES_MAX", 1)
    monkeypatch.setattr(memory_files, "OWNER_PASSAGES_MAX", 3)

    results = [await put(http, "lease.md", LEASE, f"{ANN}&old_name=zebra.md") for _ in range(2)]

    assert [(each["status"], each["origin"]) for each in results] == [("created", "laptop"), ("unchanged", "laptop")]
    assert (await list_names(http), has_zebras(node)) == (["lease.md"], False)
    assert (await get_json(http, file_url("lease.md")))["text"] == LEASE


async def test_a_renamed_file_is_restored_from_an_export(http: ClientSession) -> None:
    await put(http, "old.md", LEASE)
    await put(http, "new.md", LEASE, f"{ANN}&old_name=old.md")
    export = await (await http.get("/export", params={"user_id": "ann"})).read()
    await http.delete(file_url("new.md"))

    await import_export(http, export, "?deletions=undo")

    assert (await list_names(http), (await get_json(http, file_url("new.md")))["text"]) == (["new.md"], LEASE)


@pytest.mark.parametrize(("name", "text"), [("new.md", " "), ("old.md", "Other text.")])
async def test_a_refused_rename_erases_nothing(http: ClientSession, name: str, text: str) -> None:
    await put(http, "old.md", LEASE)

    problem = await put(http, name, text, f"{ANN}&old_name=old.md")

    assert (problem["status"], (await get_json(http, file_url("old.md")))["text"]) == (400, LEASE)


async def create_keys(http: ClientSession) -> tuple[dict[str, str], dict[str, str]]:
    """Return the headers of an operator, and of a key that may only write."""
    keyed = KeyedClient(http, {})
    operator = (await keyed.create_key(None, rights=["operator"]))[1]["key"]
    return {"X-API-Key": operator}, {"X-API-Key": (await keyed.create_key(operator, rights=["write"]))[1]["key"]}


@pytest.mark.parametrize("text", ["One zebra.", "A wrong guess."])
async def test_a_key_that_may_only_write_cannot_tell_that_a_file_was_there(http: ClientSession, text: str) -> None:
    await import_export(http, build_export(build_entry(DECOMPOSED, "No zebra.")))
    await put(http, DECOMPOSED, "One zebra.", f"{ANN}&origin=laptop")
    _, writer = await create_keys(http)

    responses = [await http.put(file_url(COMPOSED, owner), data=text, headers=writer) for owner in ("user_id=bob", ANN)]

    new, existing = [await response.json() for response in responses]
    assert existing == new | {"user_id": "ann", "index": new["index"] + 1}
    assert [int(response.headers["Engram-Index"]) for response in responses] == [new["index"], existing["index"]]
    assert (await http.put(file_url("a", f"{ANN}&old_name=b"), data=text, headers=writer)).status == 403


@pytest.mark.parametrize("limit", ["OWNER_FILES_BYTES_MAX", "OWNER_PASSAGES_MAX", "quota"])
async def test_errors_tell_such_a_key_no_stored_sizes(
    http: ClientSession, monkeypatch: pytest.MonkeyPatch, limit: str
) -> None:
    await put(http, "lease.md", LEASE)
    operator, writer = await create_keys(http)
    if limit == "quota":
        await http.put("/tenants/default", json={"bytes": 1}, headers=operator, raise_for_status=True)
    else:
        monkeypatch.setattr(memory_files, limit, 1)

    problem = await (await http.put(file_url("new.md"), data=LEASE, headers=writer)).json()

    assert problem["code"] == ("quota_reached" if limit == "quota" else "too_large")
    assert "".join(filter(str.isdigit, problem["detail"])) in {"", "1"}


@pytest.mark.parametrize("path", ["/files/search", "/files/%73earch"])
async def test_a_file_may_be_called_search(http: ClientSession, path: str) -> None:
    url = URL(f"{path}?{ANN}", encoded=True)

    stored = await (await http.put(url, data=b"One zebra.")).json()
    read, hits = await get_json(http, url), await find(http, "zebra")
    await http.delete(url)

    assert (stored["name"], read["text"], len(hits)) == ("search", "One zebra.", 1)
    assert await list_names(http) == []
