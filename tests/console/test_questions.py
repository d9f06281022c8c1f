"""What a person wants to know, answered in the console from its first page, by somebody who never saw it: `make console`.

With PICTURES=1 the pictures of the README and the manual are taken, and with STEPS=FOLDER one of each step.
"""

import os
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

pytest.importorskip("playwright", reason="NOT CHECKED: the console in a browser; `make console` does, as CI does")

from playwright.sync_api import Browser, Locator, Page, expect

from tests.cli.test_demo import start_demo
from tests.console.looking import call_api, open_screen, wait_until_idle
from tests.console.stories import import_stories
from tests.server_process import PROJECT, ServerProcess, find_free_port

PICTURES = PROJECT / "docs" / "pictures" if os.environ.get("PICTURES") else None
STEPS = Path(os.environ["STEPS"]) if os.environ.get("STEPS") else None

SETTLE_MS = 500
"""For a picture: until what comes late is there, too."""


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    """A node that knows the stories, and an agent that asked it something."""
    with ServerProcess(tmp_path_factory.mktemp("node"), find_free_port(), {"ENGRAM_FRONTS": "0"}) as server:
        import_stories(server.url)
        call_api(server, "GET", "/sessions/new-year/context?scope=user&max_tokens=250", request_id="agent-42")
        yield server


class Walk:
    """Counts clicks, and takes a picture of each step if that is wanted."""

    def __init__(self, page: Page, name: str) -> None:
        self.clicks = 0
        self._page = open_screen(page, "")
        self._name = name
        self._take()

    def click(self, target: Locator) -> None:
        """Click on something that is seen."""
        expect(target).to_be_in_viewport()
        target.click()
        self.clicks += 1
        wait_until_idle(self._page)
        self._take()

    def _take(self) -> None:
        if STEPS is not None:
            STEPS.mkdir(exist_ok=True, parents=True)
            self._page.wait_for_timeout(SETTLE_MS)
            self._page.screenshot(path=STEPS / f"{self._name}-{self.clicks}.png")


def test_what_does_the_agent_know_about_ann(page: Page) -> None:
    walk = Walk(page, "know")
    walk.click(page.locator("#recent").get_by_role("link", name="ann"))

    statements = page.locator(".statements")
    expect(statements).to_contain_text("Allergic to walnuts.")
    home = statements.locator("li", has_text="Lives in: Porto")
    expect(home).to_contain_text(re.compile(r"since \d+ \w+( \d+)?, from “I got the job! I'm moving to Porto"))
    expect(home).to_contain_text("before: Lisbon")
    assert walk.clicks == 1


def test_why_did_it_say_that_yesterday(page: Page) -> None:
    walk = Walk(page, "why")
    walk.click(page.locator("main a.row", has_text="Can we plan something for New Year?"))
    assistant_message = page.locator(".message", has_text="That was Casa do Largo")
    walk.click(assistant_message.get_by_role("link", name="Why this answer?"))

    expect(page.locator(".then")).to_contain_text("before the answer “That was Casa do Largo")
    memories = page.locator(".sheet .part.memories")
    expect(memories).to_contain_text("Casa do Largo has a room for 98 euros, and they bake without nuts on request.")
    expect(memories).to_contain_text("shares “hotel”")
    assert walk.clicks == 2


def test_what_was_left_out_and_why(page: Page) -> None:
    walk = Walk(page, "left")
    walk.click(page.locator("#nav").get_by_role("link", name="Traces"))
    walk.click(page.locator("main a.recall", has_text="New Year"))

    expect(page.locator("main")).to_contain_text("of 250 tokens")
    walk.click(page.get_by_role("button", name="left out"))
    left = page.locator(".left-out")
    expect(left).to_be_in_viewport()
    expect(left).to_contain_text("No room in the budget, which had")
    included_texts = page.locator(".sheet .text").all_text_contents()
    for missing in left.locator("li bdi").all_text_contents():
        assert not any(missing in text for text in included_texts), "what is shown is not left out"
    assert walk.clicks == 3


def test_what_was_known_of_ann_weeks_ago_is_seen_by_dragging(page: Page) -> None:
    open_screen(page, "#/users/ann")
    page.get_by_label("The day", exact=True).focus()
    page.keyboard.press("Home")

    expect(page.locator("html")).to_have_class("past")
    expect(page.locator(".statements")).to_contain_text("Lives in: Lisbon")
    expect(page.locator(".statements")).not_to_contain_text("Porto")
    page.get_by_role("button", name="Back to now").click()
    expect(page.locator(".statements")).to_contain_text("Lives in: Porto")


SCREENSHOTS = {
    "home": ("", 1280, 840),
    "person": ("#/users/ann", 1280, 840),
    "past": ("#/sessions/weekend?m=weekend-7", 1280, 840),
}
"""Pictures of the README and the manual: where each is taken, and how large it is."""


@pytest.mark.parametrize("name", SCREENSHOTS)
def test_pictures_are_taken(page: Page, name: str, tmp_path: Path) -> None:
    fragment, width, height = SCREENSHOTS[name]
    picture = (PICTURES or tmp_path) / f"{name}.png"
    page.set_viewport_size({"width": width, "height": height})
    open_screen(page, fragment)
    page.wait_for_timeout(SETTLE_MS)

    page.screenshot(path=picture)

    assert picture.stat().st_size > 0


def test_the_demos_prompt_fits_the_first_screen_of_a_laptop_and_of_the_readme(browser: Browser, tmp_path: Path) -> None:
    with start_demo(tmp_path) as demo, browser.new_context(viewport={"width": 1280, "height": 720}) as context:
        page = context.new_page()

        page.goto(demo.prompt_link)

        expect(page.locator(".fidelity b")).to_have_text("This is what the model got.")
        expect(page.locator(".memories .piece", has_text="cashews, not peanuts")).to_be_in_viewport(ratio=1)
        page.set_viewport_size({"width": 1154, "height": 1200})
        box = page.locator(".paper").bounding_box()
        clip = {"x": box["x"] - 12, "y": box["y"] - 12, "width": box["width"] + 24, "height": box["height"] + 24}
        page.screenshot(path=(PICTURES or tmp_path) / "context.png", clip=clip)
        assert clip["height"] < clip["width"] <= 900
