"""The lists of sessions and users, after old sessions were imported: `make console`."""

from collections.abc import Iterator

import pytest

pytest.importorskip("playwright", reason="NOT CHECKED: the console in a browser; `make console` does, as CI does")

from playwright.sync_api import Page, expect

from tests.console.looking import call_api, check_looks, open_screen
from tests.server_process import ServerProcess, find_free_port

IMPORTED = 70
"""More than the API's first page."""


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    """A node with a session of today, then old ones, and more users without a session than fit on a page."""
    with ServerProcess(tmp_path_factory.mktemp("node"), find_free_port(), {"ENGRAM_FRONTS": "0"}) as server:
        call_api(
            server,
            "POST",
            "/sessions/new/messages",
            {"role": "user", "content": "Said today.", "session": {"user_id": "ann"}},
        )
        for number in range(IMPORTED):
            month = ("2024-01", "2023-11")[number % 2]
            messages = [
                {"role": "user", "content": f"Old {number}.", "timestamp": f"{month}-{day}T12:00:00Z"}
                for day in (20, 28)
            ]
            call_api(
                server,
                "POST",
                f"/sessions/old-{number}/messages",
                {"messages": messages, "session": {"user_id": "kevin" if number else "Emi.K"}},
            )
        for number in range(210):
            call_api(server, "PUT", f"/documents/n{number}/k", {"value": {}, "user_id": f"writer-{number}"})
        yield server


def test_sessions_are_listed_by_the_dates_of_their_messages(page: Page) -> None:
    open_screen(page, "")
    page.keyboard.press("End")

    expect(page.locator("a.talk")).to_have_count(IMPORTED + 1)
    expect(page.locator("h2.day")).to_have_text(["Today", "January 2024", "November 2023"])


@pytest.mark.parametrize("tab", ["", "/context", "/changes"])
def test_the_header_of_a_session_has_the_dates_of_its_messages(page: Page, tab: str) -> None:
    expect(open_screen(page, f"#/sessions/old-1{tab}").locator(".about")).to_contain_text("20 Nov 2023 to 28 Nov 2023")


def test_the_header_of_a_user_has_the_dates_of_their_messages(page: Page) -> None:
    header = open_screen(page, "#/users/kevin").locator(".portrait")

    expect(header).to_contain_text("Known since 20 Nov 2023 · last message 28 Jan 2024")


@pytest.mark.parametrize(
    ("name", "fragment"), [("sessions", "#/?user=Emi.K"), ("users", "#/users?q=k"), ("search", "#/search?q=old&top=3")]
)
def test_dates_with_a_year_fit_their_column(page: Page, name: str, fragment: str) -> None:
    open_screen(page, fragment)

    check_looks(page, f"imported-{name}")
    assert page.locator(".row time").evaluate_all(
        "all => all.length && all.every((each) => each.scrollWidth <= each.clientWidth)"
    )


def test_users_are_found_by_any_part_of_their_id(page: Page) -> None:
    open_screen(page, "#/users").get_by_label("User id").fill(" mi.k")
    page.keyboard.press("Enter")
    expect(page.locator("a.row .title")).to_have_text(["Emi.K"])

    expect(open_screen(page, "#/users?q=r-20").locator("a.row")).to_have_count(11)
    expect(open_screen(page, "#/users?q=writer-1").locator("a.row .title").first).to_have_text("writer-1")
    expect(open_screen(page, "#/users?q=..").locator("main .empty")).to_contain_text("No user")


def test_users_beyond_the_latest_sessions_have_a_date_and_a_preview(page: Page, node: ServerProcess) -> None:
    for number in range(50):
        call_api(
            node,
            "POST",
            f"/sessions/busy-{number}/messages",
            {"role": "user", "content": "Hi", "session": {"user_id": "busy"}},
        )
    try:
        row = open_screen(page, "#/users?q=mi.k").locator("a.row")
        expect(row.locator("time")).to_have_text("28 Jan 2024")
        expect(row.locator(".last")).to_have_text("“Old 0”")
    finally:
        call_api(node, "DELETE", "/users/busy")

    expect(open_screen(page, "#/users?q=writer-209").locator("a.row .last")).to_have_text("1 document")
    expect(page.locator("a.row time")).not_to_be_empty()
