"""What an upload reports as unread, and how a file of an earlier reader gains from a new one."""

from hashlib import sha256
from typing import Any

import pytest
from aiohttp import ClientSession

from engram.api.handlers.files import EXTRACTED_TYPE
from tests.api.handlers.test_files import ANN, file_items, file_url, get_json, put, read_context

pytestmark = pytest.mark.slow

OPS = "# Backups\n~~~\n# remove all\nrm old\n~~~\nBackups run at two.\n"


async def put_as_first_reader(http: ClientSession, name: str, text: str, **fields: Any) -> dict[str, Any]:
    """Send what a follower of the first release with files sends."""
    content = {"text": text, "format": "markdown", "size_bytes": len(text), "sha256": sha256(text.encode()).hexdigest()}
    response = await http.put(file_url(name), json=content | fields, headers={"Content-Type": EXTRACTED_TYPE})
    return dict(await response.json())


async def list_passages(http: ClientSession, **params: Any) -> list[tuple[str, list[str]]]:
    return [(item["id"], item["headings"]) for item in file_items(await read_context(http, "ops.md", **params))]


async def test_the_same_bytes_are_read_anew_once_and_the_past_keeps_its_passages(http: ClientSession) -> None:
    old = await put_as_first_reader(http, "ops.md", OPS)
    [listed] = (await get_json(http, f"/files?{ANN}"))["files"]
    old_passages = await list_passages(http)

    uploads = [await put(http, "ops.md", OPS), await put(http, "ops.md", OPS)]

    assert (listed["reader_version"], listed["outdated"]) == (1, True)
    assert [(each["status"], each["outdated"]) for each in uploads] == [("replaced", False), ("unchanged", False)]
    assert [headings for _, headings in old_passages] == [["Backups"], ["remove all"]]
    assert await list_passages(http) == old_passages[:1]
    assert await list_passages(http, as_of=old["index"]) == old_passages


async def test_an_older_follower_does_not_undo_a_better_reading(http: ClientSession) -> None:
    await put(http, "ops.md", OPS)

    stored = await put_as_first_reader(http, "ops.md", OPS)

    assert (stored["status"], stored["outdated"]) == ("unchanged", False)


async def test_a_picture_in_base64_is_counted_and_is_no_text(http: ClientSession) -> None:
    stored = await put(http, "plan.md", f"The plan: ![floor](data:image/png;base64,{'QUJD' * 2_000_000})")

    read = await get_json(http, file_url("plan.md"))

    assert stored["unread"] == read["unread"] == {"pictures": 1}
    assert read["text"] == "The plan: ![floor](data:)"


@pytest.mark.parametrize(
    ("file_format", "text", "is_outdated"),
    [
        ("markdown", "| Shelf | $3 | $3 |", False),
        ("html", "| Shelf | 3 | 3 | $9 | 5% |", False),
        ("html", "| Shelf | $3 | $3 | 9 |", True),
        ("excel", "| Fat | 12% | 12% |", True),
        ("word", "| Shelf | 900 | €3 |", True),
        ("pdf", "A highimpact plan", True),
        ("mail", "# Keys", True),
    ],
)
async def test_a_file_of_the_second_reader_is_outdated_only_if_its_text_may_change(
    http: ClientSession, file_format: str, text: str, *, is_outdated: bool
) -> None:
    await put_as_first_reader(http, "a.txt", text, format=file_format, reader_version=2)
    [listed] = (await get_json(http, f"/files?{ANN}"))["files"]

    again = await put(http, "a.txt", text)

    assert listed["outdated"] is is_outdated
    assert (again["status"], again["outdated"]) == ("replaced" if is_outdated else "unchanged", False)
