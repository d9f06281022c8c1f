"""Files are added, read, found and forgotten in the console: `make console`."""

import json
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.parse import quote

import pytest

pytest.importorskip("playwright", reason="NOT CHECKED: the console in a browser; `make console` does, as CI does")

from playwright.sync_api import Browser, Locator, Page, expect

from tests.console.looking import HOSTILE, call_api, check_looks, open_screen
from tests.file_formats.samples import build_pdf
from tests.server_process import ServerProcess, find_free_port

PETS = "Cats are allowed in the flat. Dogs need the written consent of the landlord."
LEASE = ["The rent is 900 euros a month.", "", PETS]
QUESTION = "Are cats allowed in the flat?"


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    """A node where Ann has a lease, whose second page has no text, and a session with the agent `bot`."""
    with ServerProcess(tmp_path_factory.mktemp("node"), find_free_port(), {"ENGRAM_FRONTS": "0"}) as server:
        message = {"role": "user", "content": "Hello.", "session": {"user_id": "ann", "agent_id": "bot"}}
        call_api(server, "POST", "/sessions/s/messages", message)
        put_file(server, "lease.pdf", build_pdf(LEASE), "user_id=ann")
        yield server


def put_file(node: ServerProcess, name: str, data: bytes, owner: str) -> dict[str, Any]:
    request = urllib.request.Request(f"{node.url}/files/{quote(name, safe='')}?{owner}", data, method="PUT")
    with urllib.request.urlopen(request, timeout=120) as response:
        return json.load(response)


def list_names(node: ServerProcess, owner: str) -> list[str]:
    return [file["name"] for file in call_api(node, "GET", f"/files?{owner}")["files"]]


def locate_rows(page: Page) -> Locator:
    return page.get_by_role("list", name="Files").get_by_role("listitem")


def drop(page: Page, selector: str, *paths: Path) -> None:
    """Drop files as the desktop does; a script's own drop event can neither have a folder nor navigate."""
    box = page.locator(selector).bounding_box()
    data = {"items": [], "files": list(map(str, paths)), "dragOperationsMask": 1}
    session = page.context.new_cdp_session(page)
    for step in ("dragEnter", "dragOver", "drop"):
        session.send("Input.dispatchDragEvent", {"type": step, "x": box["x"] + 9, "y": box["y"] + 9, "data": data})


def test_each_dropped_file_gets_its_result(page: Page, node: ServerProcess, tmp_path: Path) -> None:
    put_file(node, "changed.md", b"Old.", "user_id=dora")
    put_file(node, "same.md", b"The same.", "user_id=dora")
    files = {
        "changed.md": b"New.",
        "broken.pdf": b"%PDF-1.4 cut",
        "same.md": b"The same.",
        "scan.pdf": build_pdf(LEASE),
    }
    for name, data in files.items():
        (tmp_path / name).write_bytes(data)
    (tmp_path / "folder").mkdir()
    open_screen(page, "#/users/dora")

    drop(page, ".drop", tmp_path / "folder", *(tmp_path / name for name in files))

    results = [
        "this is a folder",
        "another file is named",
        "damaged",
        "unchanged",
        "created; no text was found on 1 page",
    ]
    expect(page.locator(".uploads p")).to_contain_text(results)
    expect(locate_rows(page).get_by_role("link")).to_have_text(["changed.md", "same.md", "scan.pdf"])
    expect(locate_rows(page).nth(2)).to_contain_text("pdf · 3 pages (1 without text) · ")
    assert call_api(node, "GET", "/files/changed.md?user_id=dora")["text"].strip() == "Old."
    check_looks(page, "files-dropped")


def test_a_file_whose_name_is_taken_is_renamed_or_replaces_the_other(page: Page, node: ServerProcess) -> None:
    put_file(node, "invoice.txt", b"2025", "user_id=finn")
    open_screen(page, "#/users/finn")

    for text in (b"2026", b"2025, corrected"):
        page.locator("[type=file]").set_input_files({"name": "invoice.txt", "mimeType": "text/plain", "buffer": text})
    first, second = page.locator(".uploads p").all()
    first.get_by_label("Another name for invoice.txt").fill("invoice-2026.txt")
    first.get_by_role("button", name="Add under this name").click()
    second.get_by_role("button", name="Replace the stored file").click()

    expect(page.locator(".uploads p")).to_contain_text(["created", "replaced"])
    texts = [call_api(node, "GET", f"/files/{name}?user_id=finn")["text"] for name in list_names(node, "user_id=finn")]
    assert texts == ["2026", "2025, corrected"]


def test_a_file_that_is_too_large_gets_the_limit(page: Page, tmp_path: Path) -> None:
    with (tmp_path / "film.txt").open("wb") as file:
        file.truncate(60 * 2**20)
    open_screen(page, "#/agents/bot")

    with page.expect_file_chooser() as chooser:
        page.get_by_role("button", name="Choose files").press("Enter")
    chooser.value.set_files(tmp_path / "film.txt")

    expect(page.get_by_role("alert")).to_contain_text("the limit is 52428800 bytes")


def test_a_drop_beside_the_zone_does_nothing(page: Page, node: ServerProcess, tmp_path: Path) -> None:
    (tmp_path / "stray.md").write_text("Stray.")
    open_screen(page, "#/users/ann")
    page.evaluate("addEventListener('drop', (event) => (window.stays = event.defaultPrevented))")

    drop(page, "h1", tmp_path / "stray.md")

    expect(page.locator("h1")).to_have_text("ann")
    assert page.evaluate("window.stays") is True
    assert list_names(node, "user_id=ann") == ["lease.pdf"]


def test_a_passage_of_a_context_leads_to_its_page(page: Page) -> None:
    open_screen(page, f"#/users/ann/context?q={quote(QUESTION)}")
    expect(page.locator(".composition li").filter(has=page.locator(".files"))).to_contain_text("files")
    piece = page.locator(".part.files .piece", has_text="[lease.pdf, page 3]")
    expect(piece.locator(".note")).to_contain_text("shares “cats”")
    piece.locator("summary").click()
    check_looks(page, "files-context")

    piece.get_by_role("link", name="lease.pdf, page 3").click()

    expect(page.locator(".file mark")).to_have_text(PETS)
    check_looks(page, "files-page")
    page.get_by_role("link", name="Previous").click()
    expect(page.locator(".sheet")).to_have_text("This page has no text.")
    page.get_by_label("Page").fill("1")
    page.keyboard.press("Enter")
    expect(page.locator(".sheet")).to_have_text(LEASE[0])


def test_a_comparison_names_the_page_of_a_passage(page: Page) -> None:
    open_screen(page, f"#/users/ann/context?q={quote(QUESTION)}&other-files=off")

    expect(page.locator(".part.files li.minus", has_text="Cats")).to_contain_text("lease.pdf, page 3: Cats are allowed")


def test_a_hit_in_a_file_without_pages_leads_to_its_place(page: Page, node: ServerProcess) -> None:
    filler = "".join(f"## Rule {number}\n\nKeep shelf {number} tidy.\n\n" for number in range(80))
    text = f"{filler}## Music\n\nThe   [oboe](https://example.org/reeds) is\nin the attic.\n\n{filler}"
    put_file(node, "house.md", text.encode(), "agent_id=butler")
    open_screen(page, "#/search?q=oboe&agent=butler")
    page.get_by_role("link", name="Files", exact=True).click()
    hit = page.locator(".hit[data-kind=files]", has_text="oboe")
    expect(hit.locator(".last")).to_have_text("File · house.md · of butler")
    check_looks(page, "files-search")

    hit.click()

    expect(page.locator(".file mark")).to_contain_text("The [oboe](https://example.org/reeds) is in the attic.")
    expect(page.locator(".file mark")).to_be_in_viewport()


def test_a_search_of_files_needs_an_owner_and_keeps_it(page: Page) -> None:
    expect(open_screen(page, "#/search?q=cats").locator("main")).to_contain_text("To search files, too, name a user")
    open_screen(page, "#/users/ann").get_by_role("link", name="Search in the files").click()
    expect(page.locator("h1")).to_have_text("Search")

    page.get_by_role("searchbox").fill(QUESTION)

    expect(page.locator(".hit", has_text="Cats").locator(".last")).to_have_text("File · lease.pdf, page 3 · of ann")


@pytest.mark.parametrize("name", [f"{HOSTILE}.md", "חוזה שכירות.md", "x" * 200, "a/../b?c=%2F#d.md"])
def test_a_name_and_a_text_stay_text_until_the_file_is_forgotten(page: Page, node: ServerProcess, name: str) -> None:
    put_file(node, name, f"Odd {HOSTILE}".encode(), "agent_id=odd")
    open_screen(page, "#/agents/odd")
    if len(name) == 200:
        check_looks(page, "files-long-name")

    locate_rows(page).get_by_role("link").click()
    expect(page.locator("h1")).to_have_text(name)
    expect(page.locator(".sheet")).to_contain_text("<script>document.title=2</script>")
    expect(page.locator("main img")).to_have_count(0)
    if len(name) == 200:
        check_looks(page, "files-long-text")
    page.get_by_role("link", name="The agent odd").click()
    locate_rows(page).get_by_role("button", name="Forget").click()
    assert list_names(node, "agent_id=odd") == [name]
    page.get_by_role("dialog").get_by_role("button", name="Forget").click()

    expect(page.locator("main")).to_contain_text("No files.")
    assert list_names(node, "agent_id=odd") == []


def test_a_long_list_goes_on(page: Page, node: ServerProcess) -> None:
    names = [f"{number:02}.md" for number in range(23)]
    for name in names:
        put_file(node, name, b"Text.", "agent_id=many")
    open_screen(page, "#/?agent=many").get_by_role("link", name="Files of this agent").click()

    page.get_by_role("button", name="More: Files").click()

    expect(locate_rows(page).get_by_role("link")).to_have_text(names)


def test_a_context_of_the_past_leads_to_the_old_version(page: Page, node: ServerProcess) -> None:
    index = put_file(node, "pets.md", PETS.encode(), "user_id=eve")["index"]
    put_file(node, "pets.md", b"No animals.", "user_id=eve")
    put_file(node, "later.md", b"Later.", "user_id=eve")
    open_screen(page, f"#/users/eve/context?q={quote(QUESTION)}&at={index}")

    page.locator(".part.files summary").click()
    page.get_by_role("link", name="pets.md").click()

    expect(page.locator(".file mark")).to_have_text(PETS)
    page.get_by_role("link", name="Show it now").click()
    expect(page.locator(".file")).to_contain_text("The passage is not here.")
    page.go_back()
    expect(page.locator(".then")).to_be_visible()
    page.get_by_role("link", name="The user eve").click()
    expect(locate_rows(page).get_by_role("link")).to_have_text(["pets.md"])
    expect(page.locator("main button")).to_have_count(0)


def test_a_users_timeline_shows_the_files_of_that_day(page: Page, node: ServerProcess) -> None:
    message = {"role": "user", "content": "Hi.", "timestamp": "2020-01-01T00:00:00Z", "session": {"user_id": "old"}}
    call_api(node, "POST", "/sessions/old/messages", message)
    put_file(node, "today.md", b"Today.", "user_id=old")
    open_screen(page, "#/users/old")
    expect(locate_rows(page)).to_have_count(1)

    page.get_by_role("slider").fill("1")

    expect(page.locator("main")).to_contain_text("No files.")
    expect(page.locator(".drop")).to_have_count(0)


def test_storing_and_forgetting_a_file_are_one_event_each(page: Page, node: ServerProcess) -> None:
    put_file(node, "draft.md", b"A draft.", "user_id=reporter")
    call_api(node, "DELETE", "/files/draft.md?user_id=reporter")
    open_screen(page, "#/live")

    put_file(node, "news.md", b"A long text. " * 20_000, "user_id=reporter")

    rows = page.locator(".event", has_text="reporter")
    expect(rows.locator(".text")).to_have_text(["news.md", "a statement or a file"])
    expect(rows.locator(".kind")).to_have_text(["file", "forgotten"])
    rows.first.click()
    expect(page.locator("h1")).to_have_text("news.md")


@pytest.mark.parametrize(
    ("limits", "user_buttons"),
    [
        ({"rights": ["read"]}, []),
        ({"rights": ["read", "write", "forget"], "user_id": "ann"}, ["Choose files", "Forget"]),
    ],
)
def test_a_key_can_change_only_the_files_that_it_may(
    browser: Browser, tmp_path: Path, limits: dict[str, Any], user_buttons: list[str]
) -> None:
    operator = "k" * 32
    with (
        ServerProcess(tmp_path, find_free_port(), {"ENGRAM_OPERATOR_KEY": operator}) as node,
        browser.new_context(base_url=node.url) as context,
    ):
        headers = {"Authorization": f"Bearer {operator}", "Engram-Tenant": "default"}
        for owner in ("user_id=ann", "agent_id=bot"):
            context.request.put(f"/files/a.md?{owner}", data=b"Text.", headers=headers)
        created = context.request.post("/keys", data={"name": "limited", **limits}, headers=headers)
        page = context.new_page()
        page.goto("/#/agents/bot")
        page.get_by_label("API key").fill(created.json()["key"])
        page.keyboard.press("Enter")
        expect(page.locator("#who")).to_contain_text("limited")

        expect(locate_rows(page)).to_have_count(1)
        expect(page.locator("main").get_by_role("button")).to_have_count(0)
        page.goto("/#/users/ann/files")
        expect(page.locator("h1")).to_have_text("The user ann")
        expect(page.locator("main").get_by_role("button")).to_have_text(user_buttons)
        if user_buttons:  # the login's cookie must count for an upload
            page.locator("[type=file]").set_input_files({"name": "b.md", "mimeType": "text/markdown", "buffer": b"B."})
            expect(page.locator(".uploads")).to_have_text("b.md: created")
