"""Going through a conversation: by the strip and by keys, as it grows, and what is forgotten in it: `make console`."""

from collections.abc import Iterator

import pytest

pytest.importorskip("playwright", reason="NOT CHECKED: the console in a browser; `make console` does, as CI does")

from playwright.sync_api import Page, Route, expect

from tests.console.looking import call_api, check_looks, open_screen
from tests.server_process import ServerProcess, find_free_port

BATCH = 64


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    """A node with a trip that was written by and by, and one that was written at once."""
    with ServerProcess(tmp_path_factory.mktemp("node"), find_free_port(), {"ENGRAM_FRONTS": "0"}) as server:
        messages = [
            {"role": ("user", "assistant")[at % 2], "content": f"Day {at}.", "id": f"m{at}"} for at in range(120)
        ]
        owner = {"user_id": "ann", "agent_id": "planner"}
        for first in range(0, 120, 4):
            call_api(
                server, "POST", "/sessions/trip/messages", {"messages": messages[first : first + 4], "session": owner}
            )
        call_api(server, "PUT", "/sessions/trip/core-memory", {"fact": "Prefers trains to planes.", "id": "f1"})
        call_api(server, "POST", "/sessions/batch/messages", {"messages": messages[:BATCH], "session": owner})
        yield server


def test_the_timeline_goes_to_the_past_and_browser_back_returns(page: Page) -> None:
    open_screen(page, "#/sessions/trip")
    expect(page.locator("aside")).to_contain_text("Prefers trains to planes.")
    page.get_by_label("The moment").focus()
    page.keyboard.press("Home")

    expect(page.locator("html")).to_have_class("past")
    expect(page.locator("aside")).to_contain_text("No fact yet.")
    expect(page.locator(".message.here")).to_contain_text("Day 0.")
    expect(page.locator(".cut")).to_be_visible()
    page.go_back()
    expect(page.locator("html")).not_to_have_class("past")
    expect(page.locator("aside")).to_contain_text("Prefers trains to planes.")


def test_messages_that_were_written_at_once_are_gone_through_one_by_one(page: Page) -> None:
    open_screen(page, "#/sessions/batch")
    for number in range(BATCH - 2, BATCH - 5, -1):
        page.keyboard.press("[")
        expect(page.locator(".message.here")).to_contain_text(f"Day {number}.")
        expect(page.locator(".moment output")).to_contain_text(f"after message {number + 1} of {BATCH}")

    page.keyboard.press("]")
    expect(page.locator(".message.here")).to_contain_text(f"Day {BATCH - 3}.")
    page.keyboard.press(".")
    expect(page.locator("html")).not_to_have_class("past")


def test_earlier_messages_come_as_one_scrolls_up(page: Page) -> None:
    open_screen(page, "#/sessions/trip")
    expect(page.locator("main .message")).not_to_have_count(120)

    for _ in range(4):
        page.keyboard.press("Home")
        page.wait_for_timeout(200)

    expect(page.locator("main .message")).to_have_count(120)
    expect(page.locator("main .message").first).to_contain_text("Day 0.")


def test_keys_alone_reach_a_conversation_a_comparison_and_each_screen(page: Page) -> None:
    open_screen(page, "")
    page.keyboard.press("j")
    page.keyboard.press("Enter")
    expect(page.locator(".message").last).to_be_visible()
    page.keyboard.press("?")
    expect(page.get_by_role("dialog")).to_be_visible()
    page.keyboard.press("Escape")
    for key, title in zip(
        "utlhsprc", ["Users", "Traces", "Live", "Healthy", "Sessions", "Users", "Traces", "Sessions"], strict=True
    ):
        page.keyboard.press("g")
        page.keyboard.press(key)
        expect(page.locator("h1")).to_have_text(title)
    open_screen(page, "#/sessions/trip/context")
    page.keyboard.press("c")
    expect(page.locator("main")).to_contain_text("As asked")
    page.keyboard.press("c")
    expect(page.locator("main")).to_contain_text("What if")


def test_the_link_to_the_content_stays_on_its_screen(page: Page) -> None:
    open_screen(page, "#/users")
    page.keyboard.press("Tab")
    page.keyboard.press("Enter")

    expect(page.locator("main")).to_be_focused()
    assert page.url.endswith("#/users")


def test_returning_to_now_during_a_refresh_shows_the_new_messages(page: Page, node: ServerProcess) -> None:
    for text in ("One.", "Two."):
        call_api(node, "POST", "/sessions/hurry/messages", {"role": "user", "content": text})
    open_screen(page, "#/sessions/hurry")
    page.keyboard.press("[")
    expect(page.locator(".message.here")).to_contain_text("One.")
    paused_routes: list[Route] = []
    page.route("**/sessions/hurry/outline*", lambda route: paused_routes.append(route), times=1)  # noqa: PLW0108 - it counts the parameters
    call_api(node, "POST", "/sessions/hurry/messages", {"role": "user", "content": "Three."})
    expect(page.get_by_role("button", name="Back to now 1 new")).to_be_visible()

    page.keyboard.press(".")
    expect(page.locator(".message.here")).to_have_count(0)
    while not paused_routes:
        page.wait_for_timeout(10)
    paused_routes[0].continue_()

    expect(page.locator("main .message").last).to_contain_text("Three.")


def test_new_messages_appear_without_a_reload(page: Page, node: ServerProcess) -> None:
    call_api(node, "POST", "/sessions/talk/messages", {"role": "user", "content": "One."})
    call_api(node, "POST", "/sessions/talk/messages", {"role": "assistant", "content": "Two."})
    open_screen(page, "#/sessions/talk")
    page.wait_for_timeout(500)  # the page follows once it is drawn
    call_api(node, "POST", "/sessions/talk/messages", {"role": "user", "content": "Three."})
    expect(page.locator("main .message").last).to_contain_text("Three.")
    call_api(node, "PUT", "/sessions/talk/core-memory", {"fact": "Counts."})
    expect(page.locator("aside")).to_contain_text("Counts.")

    page.keyboard.press("[")
    expect(page.locator(".message.here")).to_contain_text("Two.")
    call_api(node, "POST", "/sessions/talk/messages", {"role": "assistant", "content": "Four."})

    expect(page.get_by_role("button", name="Back to now 1 new")).to_be_visible()
    expect(page.locator("main")).not_to_contain_text("Four.")
    page.keyboard.press(".")
    expect(page.locator("main .message").last).to_contain_text("Four.")


def test_an_open_conversation_follows_from_its_first_message_to_its_last_deletion(
    page: Page, node: ServerProcess
) -> None:
    call_api(node, "POST", "/sessions", {"session_id": "open"})
    open_screen(page, "#/sessions/open")
    messages = [{"role": "user", "content": f"Word {number}.", "id": f"m{number}"} for number in range(3)]
    call_api(node, "POST", "/sessions/open/messages", {"messages": messages})
    expect(page.locator("main .message")).to_have_count(3)
    expect(page.locator(".bars b")).to_have_count(3)

    call_api(node, "DELETE", "/sessions/open/messages/m2")
    expect(page.locator("main")).not_to_contain_text("Word 2.")
    call_api(node, "DELETE", "/sessions/open/messages")
    expect(page.locator("main .message")).to_have_count(0)
    call_api(node, "POST", "/sessions/open/messages", {"role": "user", "content": "Again."})
    expect(page.locator("main .message")).to_contain_text("Again.")


def test_an_omitted_message_with_the_same_id_in_another_conversation_is_listed(page: Page, node: ServerProcess) -> None:
    for session_id, text in (("before", "My boat is green. " * 40), ("after", "Which colour has my boat?")):
        message = {"role": "user", "content": text, "id": "m1", "session": {"user_id": "dan"}}
        call_api(node, "POST", f"/sessions/{session_id}/messages", message)

    open_screen(page, "#/sessions/after/context?budget=30")

    expect(page.locator(".left-out")).to_contain_text("My boat is green.")


def test_a_fact_is_added_and_forgotten_unless_undone(page: Page, node: ServerProcess) -> None:
    call_api(node, "POST", "/sessions/acts/messages", {"role": "user", "content": "Hello."})
    open_screen(page, "#/sessions/acts")
    page.get_by_label("A new fact").fill("Likes tea.")
    page.get_by_role("button", name="Add").click()
    fact = page.locator("aside li", has_text="Likes tea.")
    forget = page.get_by_role("button", name="Forget this: Likes tea.")

    fact.hover()
    forget.click()
    page.get_by_role("button", name="Undo").click()
    expect(forget).to_be_focused()
    forget.click()

    expect(fact).to_have_count(0)
    assert call_api(node, "GET", "/sessions/acts/core-memory") == {"facts": []}


def test_a_message_a_conversation_and_a_person_are_forgotten(page: Page, node: ServerProcess) -> None:
    owner = {"user_id": "bob"}
    for number in range(2):
        message = {"role": "user", "content": f"text {number}", "id": f"x{number}", "session": owner}
        call_api(node, "POST", "/sessions/gone/messages", message)
    call_api(node, "POST", "/sessions/other/messages", {"role": "user", "content": "more", "session": owner})

    open_screen(page, "#/sessions/gone")
    page.locator(".message", has_text="text 1").hover()
    page.locator(".message", has_text="text 1").get_by_label("Details of this message").click()
    page.get_by_role("button", name="Forget: text 1").click()
    menu = page.get_by_label("More about this session").element_handle()
    page.get_by_role("dialog").get_by_role("button", name="Forget").click()
    menu.wait_for_element_state("hidden")  # the screen is drawn anew, which would close a menu that was opened sooner
    expect(page.locator("main .message")).to_have_count(1)
    page.get_by_label("More about this session").click()
    check_looks(page, "session-menu")
    page.get_by_role("button", name="Forget …").click()
    page.get_by_role("button", name="Forget it").click()
    expect(page.locator("h1")).to_have_text("Sessions")

    open_screen(page, "#/users/bob")
    everything = page.get_by_role("button", name="Forget everything")
    expect(everything).to_be_disabled()
    page.get_by_label("Type bob to forget everything").fill("bob")
    everything.click()
    expect(page.locator("#toast")).to_have_text("The user “\u2068bob\u2069” was forgotten.")
    expect(page.locator("h1")).to_have_text("Users")

    assert call_api(node, "GET", "/sessions?user_id=bob")["sessions"] == []


def test_all_data_of_a_person_can_be_exported(page: Page) -> None:
    open_screen(page, "#/users/ann")
    with page.expect_download() as saving:
        page.get_by_role("button", name="Export everything").click()

    assert saving.value.suggested_filename == "ann.jsonl"
    assert "Prefers trains to planes." in saving.value.path().read_text()
