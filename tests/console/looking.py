"""Helpers that call a node's API and wait for the console to render."""

import json
import os
import urllib.request
from typing import Any

from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import Page, expect

from tests.server_process import ServerProcess

HOSTILE = '<img src=x onerror="document.title=1"><script>document.title=2</script>\u202e'
"""Malicious markup that a user could send to an agent."""

LOOKS = [("dark", 390), ("light", 1280), *([("light", 390), ("dark", 1280)] if os.environ.get("ALL_LOOKS") else [])]
"""Each colour scheme and each width once; with ALL_LOOKS=1 each scheme in each width."""


def call_api(node: ServerProcess, method: str, path: str, body: Any = None, request_id: str = "r") -> Any:
    """Send a request to the node and return the JSON response."""
    headers = {"Content-Type": "application/json", "X-Request-ID": request_id}
    request = urllib.request.Request(
        node.url + path, method=method, data=None if body is None else json.dumps(body).encode(), headers=headers
    )
    with urllib.request.urlopen(request, timeout=30) as response:
        text = response.read()
    return json.loads(text) if text else None


def open_screen(page: Page, fragment: str) -> Page:
    """Open the screen at `fragment` and return the page once it has fully loaded."""
    page.goto(f"/{fragment}")
    wait_until_idle(page)
    return page


def wait_until_idle(page: Page) -> None:
    """Return once nothing is being loaded or drawn."""
    expect(page.locator("main:not([aria-busy]):not(:has([aria-busy])) h1")).to_be_visible()


def check_looks(page: Page, name: str) -> None:
    """Fail on an accessibility violation or sideways scrolling, on a phone or a desktop. With STEPS=FOLDER, take pictures."""
    for scheme, width in LOOKS:
        page.emulate_media(color_scheme=scheme, reduced_motion="reduce")  # a toast that is fading lacks contrast
        page.set_viewport_size({"width": width, "height": 900})
        report = Axe().run(page)
        if folder := os.environ.get("STEPS"):
            page.evaluate("scrollTo(0, 0)")
            page.screenshot(path=f"{folder}/{name}-{width}-{scheme}.png", full_page=True)
        assert report.violations_count == 0, (scheme, width, report.generate_report())
        assert page.evaluate("document.documentElement.scrollWidth") <= width, "it scrolls sideways"
