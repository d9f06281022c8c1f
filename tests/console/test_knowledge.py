"""Statements on the pages of a person and of a conversation, and among the events: `make console`."""

from collections.abc import Iterator

import pytest

pytest.importorskip("playwright", reason="NOT CHECKED: the console in a browser; `make console` does, as CI does")

from playwright.sync_api import Page, expect

from tests.console.looking import HOSTILE, call_api, open_screen
from tests.server_process import ServerProcess, find_free_port


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    """A node with a plan that changed, and a person of whom something is stated."""
    with ServerProcess(tmp_path_factory.mktemp("node"), find_free_port(), {"ENGRAM_FRONTS": "0"}) as server:
        for number, (text, city) in enumerate((("To Faro, please.", "Faro"), ("No, Braga. I live in Gaia.", "Braga"))):
            message = {
                "role": "user",
                "content": text,
                "id": f"m{number}",
                "timestamp": f"2020-05-0{number + 1}T12:00:00Z",
            }
            call_api(server, "POST", "/sessions/plan/messages", {**message, "session": {"user_id": "ann"}})
            state(server, "sessions/plan", relation="goes_to", object=city, replaces=True, message_id=f"m{number}")
        state(server, "users/ann", relation="likes", object=HOSTILE, session_id="plan", message_id="m1")
        state(server, "users/ann", relation="works_at", object="the harbour", valid_from="2999-01-01T12:00:00Z")
        yield server


def state(node: ServerProcess, owner: str, **statement: object) -> None:
    """State one thing of a user, or in a conversation."""
    call_api(node, "POST", f"/{owner}/knowledge", {"statements": [statement]})


def test_a_statement_links_to_its_source_quote(page: Page) -> None:
    open_screen(page, "#/users/ann")
    page.locator(".statements li", has_text="Likes: <img src=x").get_by_role("link", name="No, Braga.").click()

    expect(page.locator(".message.here")).to_contain_text("No, Braga.")


def test_a_future_statement_does_not_count_as_known(page: Page) -> None:
    open_screen(page, "#/users/ann")

    expect(page.locator(".statements li", has_text="the harbour")).to_contain_text("not before 1 Jan 2999")
    expect(page.get_by_role("heading", name="Facts and statements")).to_have_text("Facts and statements 1")


def test_a_conversation_shows_its_statements_with_their_past(page: Page) -> None:
    open_screen(page, "#/sessions/plan")
    page.get_by_text("Statements of this session").click()

    expect(page.locator(".known .own")).to_have_text("Goes to: Bragalearned here, 2 May 2020")
    expect(page.locator(".statements > li", has_text="Goes to: Braga")).to_contain_text("before: Faro")
    expect(page.locator(".statements > li", has_text="Lives in: Gaia")).to_contain_text("Found by rules")


def test_a_statement_is_forgotten_however_often_it_was_made(page: Page, node: ServerProcess) -> None:
    for number in range(2):
        call_api(
            node, "POST", "/sessions/twice/messages", {"role": "user", "content": "Tea, please.", "id": f"m{number}"}
        )
        state(node, "sessions/twice", relation="likes", object="tea", message_id=f"m{number}")
    open_screen(page, "#/sessions/twice")
    page.get_by_text("Statements of this session").click()
    page.locator(".statements li").hover()
    page.get_by_role("button", name="Forget this: Likes: tea").click()

    expect(page.locator("aside")).to_contain_text("No fact yet.")
    assert call_api(node, "GET", "/sessions/twice/knowledge")["edges"] == []


def test_a_person_with_many_statements_shows_the_latest_first(page: Page, node: ServerProcess) -> None:
    for first in range(0, 600, 100):
        many = [{"relation": "owns", "object": f"book {number}"} for number in range(first, first + 100)]
        call_api(node, "POST", "/users/bea/knowledge", {"statements": many})
    open_screen(page, "#/users/bea")
    expect(page.locator(".statements")).to_contain_text("book 599")
    page.get_by_role("button", name="More").click()

    expect(page.get_by_role("heading", name="Facts and statements")).to_have_text("Facts and statements 600")
    expect(page.locator(".statements p")).to_have_count(500)


def test_the_live_screen_shows_events_without_a_session(page: Page, node: ServerProcess) -> None:
    open_screen(page, "#/live")
    call_api(node, "PUT", "/documents/settings/colour", {"value": {"name": "green"}})
    state(node, "users/cai", relation="lives_in", object="Graz")
    call_api(node, "PUT", "/users/cai/core-memory", {"fact": "Eats no meat."})

    expect(page.locator(".row", has_text='colour: {"name":"green"}')).to_contain_text("settings")
    expect(page.locator(".row", has_text="Lives in: Graz")).to_contain_text("cai")
    page.locator(".row", has_text="Eats no meat.").click()
    expect(page.locator("h1")).to_have_text("cai")
