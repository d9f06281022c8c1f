"""What programs did, as the console shows it: a user's latest messages, traces by user, and the charts of usage."""

from collections.abc import Iterator
from pathlib import Path

import pytest

pytest.importorskip("playwright", reason="NOT CHECKED: the console in a browser; `make console` does, as CI does")

from playwright.sync_api import Browser, Page, expect

from tests.cli.test_demo import start_demo
from tests.console.looking import call_api, check_looks, open_screen
from tests.fake_note_taker import FakeNoteTaker
from tests.server_process import ServerProcess, find_free_port

MESSAGES = 60


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    """A node where Ann wrote to two sessions in turn, and a model has read Bob's one message."""
    with FakeNoteTaker() as model:
        settings = {**model.environment, "KNOWLEDGE_DELAY_S": "3600", "SUMMARIZER": "off", "ENGRAM_FRONTS": "0"}
        with ServerProcess(tmp_path_factory.mktemp("node"), find_free_port(), settings) as server:
            for number in range(MESSAGES):
                message = {"role": "user", "content": f"Line {number}.", "timestamp": f"2026-03-01T10:{number:02}:00Z"}
                owner = {"user_id": "ann", "metadata": {"learn": False}}
                call_api(server, "POST", f"/sessions/s{number % 2}/messages", {**message, "session": owner})
            message = {"role": "user", "content": "[home] I live in Bern", "session": {"user_id": "bob"}}
            call_api(server, "POST", "/sessions/of-bob/messages", message)
            while call_api(server, "POST", "/users/bob/learn")["pending_messages"]:
                pass
            for path in ("/sessions/s0/context?query=first", "/context?user_id=ann&query=second"):
                call_api(server, "GET", path)
            call_api(server, "GET", "/sessions/of-bob/context?query=third")
            yield server


def test_a_users_page_lists_the_latest_messages_of_all_sessions(page: Page) -> None:
    rows = open_screen(page, "#/users/ann").get_by_role("list", name="Latest messages").get_by_role("listitem")

    expect(rows).to_contain_text([f"Line {number}." for number in range(59, 49, -1)])
    expect(rows).to_have_count(10)
    expect(page.locator("main h2").first).to_have_text("Messages 60")
    check_looks(page, "latest-messages")

    page.get_by_role("button", name="More: Latest messages").click()
    expect(rows).to_have_count(50)
    expect(rows.nth(10).get_by_role("link")).to_be_focused()
    rows.last.get_by_role("link").click()
    expect(page.locator(".message.here")).to_contain_text("Line 10.")


def test_the_latest_messages_are_hidden_in_the_past(page: Page) -> None:
    open_screen(page, "#/users/ann").get_by_label("The day", exact=True).focus()

    page.keyboard.press("Home")

    expect(page.get_by_role("list", name="Latest messages")).to_be_hidden()


def test_traces_are_filtered_by_user(page: Page) -> None:
    open_screen(page, "#/users/ann").get_by_role("link", name="Traces of this user").click()
    expect(page.locator("a.recall .title")).to_have_text(["second", "first"])

    page.get_by_label("User", exact=True).fill("bob")
    page.keyboard.press("Enter")

    expect(page.locator("a.recall .title")).to_have_text(["third"])


@pytest.mark.parametrize(("period", "bars"), [("60 minutes", 60), ("24 hours", 24), ("30 days", 30)])
def test_the_charts_have_the_nodes_counts(page: Page, node: ServerProcess, period: str, bars: int) -> None:
    steps = call_api(node, "GET", "/usage")["steps"]
    tokens = sum(step["input_tokens"] + step["output_tokens"] for step in steps)

    open_screen(page, "#/usage").get_by_role("link", name=period).click()

    expect(page.get_by_role("img", name="Writes over time").locator("i")).to_have_count(bars)
    expect(page.locator(".chart h2")).to_have_text([f"{MESSAGES + 1} Writes", "3 Recalls", f"{tokens:,} Model tokens"])
    assert tokens > 0
    # In one step, since the click replaces the screen, also with an equal one.
    page.wait_for_function(
        "() => [...document.querySelectorAll('.writes .used')].some((bar) => getComputedStyle(bar, '::after').height === '95px')"
    )


def test_the_numbers_of_the_charts_can_be_read_by_pointing_and_as_a_table(page: Page) -> None:
    open_screen(page, "#/usage").locator(".writes i").first.hover()
    expect(page.locator(".writes")).to_contain_text("Not counted")

    page.get_by_text("As a table").click()

    assert sum(map(int, page.locator("table td:nth-of-type(1)").all_inner_texts())) == MESSAGES + 1


def test_the_demos_profile_and_traces_are_labelled_as_samples(browser: Browser, page: Page, tmp_path: Path) -> None:
    with start_demo(tmp_path) as demo, browser.new_context(base_url=demo.url) as context:
        sample = open_screen(context.new_page(), "#/users/kenji")
        expect(sample.locator(".user-profile")).to_contain_text("Sample data")
        check_looks(sample, "demo-user")
        sample.get_by_role("link", name="Traces of this user").click()
        expect(sample.locator("a.recall")).to_contain_text(["Sample data"] * 3)
        check_looks(sample, "demo-traces")

    for fragment in ("#/users/bob", "#/recalls"):
        expect(open_screen(page, fragment).locator("main")).not_to_contain_text("Sample data")
