"""A browser for the tests of the console, and pages in it."""

import shutil
from collections.abc import Iterator
from typing import TYPE_CHECKING

import pytest

from tests.server_process import ServerProcess

if TYPE_CHECKING:
    from playwright.sync_api import Browser, Page, Request


LOOK_MS = 30_000
"""How long a page may take to show what is expected. A busy machine is slow, and the console's speed is measured elsewhere."""


@pytest.fixture(scope="session")
def browser() -> Iterator[Browser]:
    """Launch the system's Chromium."""
    playing = pytest.importorskip(
        "playwright.sync_api", reason="NOT CHECKED: the console in a browser; `make console` does"
    )
    # The headless shell needs half the processor time, as it has no windows and tabs to set up for each test.
    path = shutil.which("chromium-headless-shell") or shutil.which("chromium") or shutil.which("google-chrome")
    if path is None:
        pytest.skip("NOT CHECKED: the console in a browser; needs chromium (Debian: apt-get install chromium)")
    playing.expect.set_options(timeout=LOOK_MS)
    with playing.sync_playwright() as playwright:
        yield playwright.chromium.launch(executable_path=path, args=["--no-sandbox"])


@pytest.fixture
def page(browser: Browser, node: ServerProcess) -> Iterator[Page]:
    """Yield a page that fails the test on script errors, dialogs, and requests to anything but the node.

    Each test module provides its own `node` fixture.
    """
    context = browser.new_context(viewport={"width": 1280, "height": 900}, base_url=node.url)
    page = context.new_page()
    faults: list[str] = []
    page.on("pageerror", lambda error: faults.append(str(error)))
    page.on("dialog", lambda dialog: faults.append(f"a dialog: {dialog.message}"))

    def look(request: Request) -> None:
        if not request.url.startswith((node.url, "data:", f"blob:{node.url}")):
            faults.append(f"a request to {request.url}")

    page.on("request", look)
    page.on("requestfailed", lambda request: print(request.failure, request.url))  # noqa: T201 - shown if the test fails
    yield page
    context.close()
    assert faults == []
