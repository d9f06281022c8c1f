"""Which uploads count as a new version of the stored file of their name."""

import asyncio

import pytest
from aiohttp import ClientSession

from engram.api.handlers import files as file_handlers
from engram.api.memory import files as memory_files
from tests.api.handlers.test_file_names import COMPOSED, DECOMPOSED, build_entry, create_keys
from tests.api.handlers.test_files import ANN, file_url, get_json, put
from tests.api.handlers.test_imports import build_export, import_export
from tests.api.node import Node
from tests.file_formats.samples import build_docx, build_pdf

pytestmark = pytest.mark.slow

FROM_A, FROM_B = (f"{ANN}&replaces=false&path_hash={path_hash}" for path_hash in "ab")
FROM_NOWHERE = f"{ANN}&replaces=false"

ERROR_PAGE = "<!DOCTYPE html><html><h1>404 Not Found</h1></html>"


async def upload_all(http: ClientSession, *uploads: tuple[str, str]) -> list[str]:
    """Upload texts as one name, each with its query, and return each status or problem code."""
    results = [await put(http, "invoice.txt", text, query) for text, query in uploads]
    return [each.get("code") or each["status"] for each in results]


async def read_text(http: ClientSession, name: str = "invoice.txt") -> str:
    return str((await get_json(http, file_url(name)))["text"])


@pytest.mark.parametrize(
    ("first", "second"), [(FROM_A, FROM_B), (FROM_A, FROM_NOWHERE), (ANN, FROM_A), (FROM_NOWHERE, FROM_NOWHERE)]
)
async def test_a_file_from_another_place_replaces_nothing(http: ClientSession, first: str, second: str) -> None:
    results = await upload_all(http, ("120 euros", first), ("450 euros", second))

    assert (results, await read_text(http)) == (["created", "file_conflict"], "120 euros")


async def test_the_same_path_updates_its_file_and_a_copy_does_not_take_it_over(node: Node, http: ClientSession) -> None:
    results = await upload_all(http, ("One", FROM_A), ("One", FROM_B), ("Two", FROM_B), ("Three", FROM_A))

    assert (results, len(node.log.stored_entries)) == (["created", "unchanged", "file_conflict", "replaced"], 2)


async def test_a_replacement_brings_its_own_path(http: ClientSession) -> None:
    await upload_all(http, ("One", FROM_A), ("Two", f"{ANN}&path_hash=b"))

    results = await upload_all(http, ("Three", FROM_A), ("Four", FROM_B), ("Five", ANN), ("Six", FROM_B))

    assert results == ["file_conflict", "replaced", "replaced", "file_conflict"]


@pytest.mark.parametrize(("text", "status"), [("Old", "unchanged"), ("New", "replaced")])
async def test_a_file_of_an_earlier_release_belongs_to_the_first_path(
    http: ClientSession, text: str, status: str
) -> None:
    await import_export(http, build_export(build_entry("invoice.txt", "Old", reader_version=3)))

    results = await upload_all(http, ("Any", FROM_NOWHERE), (text, FROM_A), ("Other", FROM_B), ("Newer", FROM_A))

    assert results == ["file_conflict", status, "file_conflict", "replaced"]


async def test_a_file_that_is_read_anew_keeps_its_path(http: ClientSession, monkeypatch: pytest.MonkeyPatch) -> None:
    await put(http, "a.pdf", build_pdf(["Cats"]), FROM_A)
    for module in (file_handlers, memory_files):
        monkeypatch.setattr(module, "READER_VERSION", 99)

    stored = await put(http, "a.pdf", build_pdf(["Cats"]), FROM_B)

    assert (stored["reader_version"], stored["path_hash"]) == (99, "a")


async def test_another_spelling_is_the_same_name(http: ClientSession) -> None:
    await put(http, COMPOSED, "One", FROM_A)

    assert (await put(http, DECOMPOSED, "Two", FROM_B))["code"] == "file_conflict"


async def test_a_forgotten_file_frees_its_name(http: ClientSession) -> None:
    await upload_all(http, ("One", FROM_A))
    await http.delete(file_url("invoice.txt"))

    assert await upload_all(http, ("Two", FROM_B)) == ["created"]


async def test_of_concurrent_uploads_from_two_paths_one_is_refused(http: ClientSession) -> None:
    results = await asyncio.gather(upload_all(http, ("One", FROM_A)), upload_all(http, ("Two", FROM_B)))

    assert sorted(results) == [["created"], ["file_conflict"]]


async def test_a_late_retry_is_not_refused_and_changes_nothing(http: ClientSession) -> None:
    url, headers = file_url("invoice.txt", FROM_A), {"Idempotency-Key": "k" * 20}
    await http.put(url, data="One", headers=headers)
    await upload_all(http, ("Two", ANN))

    retry = await http.put(url, data="One", headers=headers)

    assert (retry.status, await read_text(http)) == (200, "Two")


async def test_a_key_that_may_only_write_cannot_test_a_guess_of_the_content(http: ClientSession) -> None:
    await upload_all(http, ("Right", FROM_A))
    _, writer = await create_keys(http)

    responses = [
        await http.put(file_url("invoice.txt", query), data=text, headers=writer)
        for text, query in (("Right", FROM_B), ("Wrong", FROM_B), ("Right", ANN))
    ]

    assert [response.status for response in responses] == [409, 409, 200]
    assert (await responses[2].json())["path_hash"] == ""


@pytest.mark.node
@pytest.mark.parametrize(
    ("name", "stored", "upload"),
    [
        ("contract.pdf", build_pdf(["Cats"]), ERROR_PAGE),
        ("lease.pdf", build_pdf(["Cats"]), build_docx(["Dogs"])),
        ("contract.docx", build_docx(["Cats"]), "Access denied"),
        ("contract.docm", build_docx(["Cats"]), "Access denied"),
        ("contract.doc", build_docx(["Cats"]), ERROR_PAGE),
        ("pets.csv", "pet\nCats", ERROR_PAGE),
        ("pets.md", "# Cats", ERROR_PAGE),
    ],
    ids=lambda value: value if isinstance(value, str) and "." in value else "",
)
async def test_content_that_contradicts_its_extension_replaces_nothing(
    http: ClientSession, name: str, stored: str | bytes, upload: str | bytes
) -> None:
    await put(http, name, stored)

    problem = await put(http, name, upload)

    assert (problem["code"], "Cats" in await read_text(http, name)) == ("unreadable_file", True)


@pytest.mark.node
@pytest.mark.parametrize(
    ("name", "stored", "upload"),
    [
        ("pets.csv", ERROR_PAGE, "pet\nCats"),
        ("bank.xls", "<html><p>Dogs", "<html><p>Cats"),
        ("pets", "Dogs", "<html><p>Cats"),
    ],
)
async def test_the_right_format_and_the_stored_one_do_replace(
    http: ClientSession, name: str, stored: str, upload: str
) -> None:
    await put(http, name, stored)

    result = await put(http, name, upload)

    assert (result["status"], "Cats" in await read_text(http, name)) == ("replaced", True)
