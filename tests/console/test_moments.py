"""Going through a conversation: by the strip and by keys, as it grows, and what is forgotten in it: `make console`."""

from collections.abc import Iterator

import pytest

pytest.importorskip("playwright", reason="NOT CHECKED: the console in a browser; `make console` does, as CI does")

from playwright.sync_api import Page, Route, expect

from tests.console.looking import ask, opened
from tests.server_process import ServerProcess, find_free_port

BATCH = 64


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    """A node with a trip that was written by and by, and one that was written at once."""
    with ServerProcess(tmp_path_factory.mktemp("node"), find_free_port(), {"ENGRAM_FRONTS": "0"}) as server:
        said = [{"role": ("user", "assistant")[at % 2], "content": f"Day {at}.", "id": f"m{at}"} for at in range(120)]
        owner = {"user_id": "ann", "agent_id": "planner"}
        for first in range(0, 120, 4):
            ask(server, "POST", "/sessions/trip/messages", {"messages": said[first : first + 4], "session": owner})
        ask(server, "PUT", "/sessions/trip/core-memory", {"fact": "Prefers trains to planes.", "id": "f1"})
        ask(server, "POST", "/sessions/batch/messages", {"messages": said[:BATCH], "session": owner})
        yield server


def test_the_past_is_reached_by_the_strip_and_left_by_the_browsers_way_back(page: Page) -> None:
    opened(page, "#/sessions/trip")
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
    opened(page, "#/sessions/batch")
    for number in range(BATCH - 2, BATCH - 5, -1):
        page.keyboard.press("[")
        expect(page.locator(".message.here")).to_contain_text(f"Day {number}.")
        expect(page.locator(".moment output")).to_contain_text(f"after message {number + 1} of {BATCH}")

    page.keyboard.press("]")
    expect(page.locator(".message.here")).to_contain_text(f"Day {BATCH - 3}.")
    page.keyboard.press(".")
    expect(page.locator("html")).not_to_have_class("past")


def test_earlier_messages_come_as_one_scrolls_up(page: Page) -> None:
    opened(page, "#/sessions/trip")
    expect(page.locator("main .message")).not_to_have_count(120)

    for _ in range(4):
        page.keyboard.press("Home")
        page.wait_for_timeout(200)

    expect(page.locator("main .message")).to_have_count(120)
    expect(page.locator("main .message").first).to_contain_text("Day 0.")


def test_keys_alone_reach_a_conversation_a_comparison_and_each_screen(page: Page) -> None:
    opened(page, "")
    page.keyboard.press("j")
    page.keyboard.press("Enter")
    expect(page.locator(".message").last).to_be_visible()
    page.keyboard.press("?")
    expect(page.get_by_role("dialog")).to_be_visible()
    page.keyboard.press("Escape")
    for key, title in (("p", "People"), ("r", "Recalls"), ("l", "Live"), ("h", "All is well"), ("c", "Conversations")):
        page.keyboard.press("g")
        page.keyboard.press(key)
        expect(page.locator("h1")).to_have_text(title)
    opened(page, "#/sessions/trip/context")
    page.keyboard.press("c")
    expect(page.locator("main")).to_contain_text("As asked")
    page.keyboard.press("c")
    expect(page.locator("main")).to_contain_text("What if")


def test_the_link_to_the_content_stays_on_its_screen(page: Page) -> None:
    opened(page, "#/users")
    page.keyboard.press("Tab")
    page.keyboard.press("Enter")

    expect(page.locator("main")).to_be_focused()
    assert page.url.endswith("#/users")


def test_who_goes_back_to_now_while_the_page_asks_what_is_new_sees_it(page: Page, node: ServerProcess) -> None:
    for text in ("One.", "Two."):
        ask(node, "POST", "/sessions/hurry/messages", {"role": "user", "content": text})
    opened(page, "#/sessions/hurry")
    page.keyboard.press("[")
    expect(page.locator(".message.here")).to_contain_text("One.")
    held: list[Route] = []
    page.route("**/sessions/hurry/outline*", lambda route: held.append(route), times=1)  # noqa: PLW0108 - it counts the parameters
    ask(node, "POST", "/sessions/hurry/messages", {"role": "user", "content": "Three."})
    expect(page.get_by_role("button", name="Back to now 1 new")).to_be_visible()

    page.keyboard.press(".")
    expect(page.locator(".message.here")).to_have_count(0)
    while not held:
        page.wait_for_timeout(10)
    held[0].continue_()

    expect(page.locator("main .message").last).to_contain_text("Three.")


def test_what_is_said_meanwhile_appears_by_itself(page: Page, node: ServerProcess) -> None:
    ask(node, "POST", "/sessions/talk/messages", {"role": "user", "content": "One."})
    ask(node, "POST", "/sessions/talk/messages", {"role": "assistant", "content": "Two."})
    opened(page, "#/sessions/talk")
    page.wait_for_timeout(500)  # the page follows once it is drawn
    ask(node, "POST", "/sessions/talk/messages", {"role": "user", "content": "Three."})
    expect(page.locator("main .message").last).to_contain_text("Three.")
    ask(node, "PUT", "/sessions/talk/core-memory", {"fact": "Counts."})
    expect(page.locator("aside")).to_contain_text("Counts.")

    page.keyboard.press("[")
    expect(page.locator(".message.here")).to_contain_text("Two.")
    ask(node, "POST", "/sessions/talk/messages", {"role": "assistant", "content": "Four."})

    expect(page.get_by_role("button", name="Back to now 1 new")).to_be_visible()
    expect(page.locator("main")).not_to_contain_text("Four.")
    page.keyboard.press(".")
    expect(page.locator("main .message").last).to_contain_text("Four.")


def test_an_open_conversation_follows_from_its_first_message_to_its_last_deletion(
    page: Page, node: ServerProcess
) -> None:
    ask(node, "POST", "/sessions", {"session_id": "open"})
    opened(page, "#/sessions/open")
    said = [{"role": "user", "content": f"Word {number}.", "id": f"m{number}"} for number in range(3)]
    ask(node, "POST", "/sessions/open/messages", {"messages": said})
    expect(page.locator("main .message")).to_have_count(3)
    expect(page.locator(".bars b")).to_have_count(3)

    ask(node, "DELETE", "/sessions/open/messages/m2")
    expect(page.locator("main")).not_to_contain_text("Word 2.")
    ask(node, "DELETE", "/sessions/open/messages")
    expect(page.locator("main .message")).to_have_count(0)
    ask(node, "POST", "/sessions/open/messages", {"role": "user", "content": "Again."})
    expect(page.locator("main .message")).to_contain_text("Again.")


def test_what_another_conversation_has_under_the_same_id_can_be_left_out(page: Page, node: ServerProcess) -> None:
    for session_id, text in (("before", "My boat is green. " * 40), ("after", "Which colour has my boat?")):
        said = {"role": "user", "content": text, "id": "m1", "session": {"user_id": "dan"}}
        ask(node, "POST", f"/sessions/{session_id}/messages", said)

    opened(page, "#/sessions/after/context?budget=30")

    expect(page.locator(".left-out")).to_contain_text("My boat is green.")


def test_a_fact_is_added_and_forgotten_unless_that_is_taken_back(page: Page, node: ServerProcess) -> None:
    ask(node, "POST", "/sessions/acts/messages", {"role": "user", "content": "Hello."})
    opened(page, "#/sessions/acts")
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
    assert ask(node, "GET", "/sessions/acts/core-memory") == {"facts": []}


def test_a_message_a_conversation_and_a_person_are_forgotten(page: Page, node: ServerProcess) -> None:
    owner = {"user_id": "bob"}
    for number in range(2):
        message = {"role": "user", "content": f"text {number}", "id": f"x{number}", "session": owner}
        ask(node, "POST", "/sessions/gone/messages", message)
    ask(node, "POST", "/sessions/other/messages", {"role": "user", "content": "more", "session": owner})

    opened(page, "#/sessions/gone")
    page.locator(".message", has_text="text 1").hover()
    page.locator(".message", has_text="text 1").get_by_label("Details of this message").click()
    page.get_by_role("button", name="Forget this message").click()
    expect(page.locator("main .message")).to_have_count(1)
    page.get_by_label("More about this conversation").click()
    page.get_by_role("button", name="Forget …").click()
    page.get_by_role("button", name="Forget it").click()
    expect(page.locator("h1")).to_have_text("Conversations")

    opened(page, "#/users/bob")
    everything = page.get_by_role("button", name="Forget everything")
    expect(everything).to_be_disabled()
    page.get_by_label("Type bob to forget everything").fill("bob")
    everything.click()
    expect(page.locator("h1")).to_have_text("Nothing here")

    assert ask(node, "GET", "/sessions?user_id=bob")["sessions"] == []


def test_all_that_is_kept_of_a_person_can_be_taken_along(page: Page) -> None:
    opened(page, "#/users/ann")
    with page.expect_download() as saving:
        page.get_by_role("button", name="Export everything").click()

    assert saving.value.suggested_filename == "ann.jsonl"
    assert "Prefers trains to planes." in saving.value.path().read_text()
