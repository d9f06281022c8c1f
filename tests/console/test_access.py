"""The console of a node that a program started, and Live when its right ends: `make console`."""

from pathlib import Path

import pytest

pytest.importorskip("playwright", reason="NOT CHECKED: the console in a browser; `make console` does, as CI does")

from playwright.sync_api import Browser, expect

from engram_client import Engram
from tests.console.looking import call_api
from tests.server_process import ServerProcess, find_free_port


def test_the_address_of_a_local_node_logs_in_and_its_port_alone_says_what_is_needed(
    browser: Browser, tmp_path: Path
) -> None:
    with (
        ServerProcess(tmp_path, find_free_port(), {"FOLDER_ENGRAM_KEY": "f" * 48}) as node,
        Engram(f"{node.url}/#key={'f' * 48}") as engram,
        browser.new_context() as context,
    ):
        engram.user("ann").add("I keep bees.")
        page = context.new_page()
        page.goto(node.url)
        expect(page.locator("main")).to_contain_text("the key in the file local-key of its data folder")

        for tab in (page, context.new_page()):
            context.clear_cookies()
            tab.goto(engram.console_url)

            expect(tab.locator("main")).to_contain_text("I keep bees.")
            assert tab.url == f"{node.url}/#/"


def test_live_asks_for_a_login_once_the_first_key_is_made(browser: Browser, tmp_path: Path) -> None:
    with ServerProcess(tmp_path, find_free_port()) as node, browser.new_context(base_url=node.url) as context:
        page = context.new_page()
        with page.expect_response(lambda response: "text/event-stream" in response.headers.get("content-type", "")):
            page.goto("/#/live")

        call_api(node, "POST", "/keys", {"name": "admin", "rights": ["operator"]})

        expect(page.locator("h1")).to_have_text("Log in")
