"""A console that was opened on an empty node shows the first chat by itself: `make console`."""

import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

pytest.importorskip("playwright", reason="NOT CHECKED: the console in a browser; `make console` does, as CI does")

from playwright.sync_api import Page, expect

from tests.console.looking import open_screen
from tests.server_process import ServerProcess, find_free_port


@pytest.fixture
def node(tmp_path: Path) -> Iterator[ServerProcess]:
    with ServerProcess(tmp_path, find_free_port()) as server:
        yield server


@pytest.mark.parametrize("clicked", ["Copy", "Users"])
def test_the_suggested_program_runs_and_its_user_appears_without_a_reload(page: Page, clicked: str) -> None:
    page.context.grant_permissions(["clipboard-write"])
    program = open_screen(page, "").locator("main pre").inner_text()
    page.get_by_text(clicked, exact=True).click()
    expect(page.locator("main:not([aria-busy]):focus-within")).to_be_visible()

    printed = subprocess.check_output([sys.executable, "-c", program], text=True)

    assert "user: I moved to Oslo" in printed
    expect(page.locator("main a.row").first).to_contain_text("eva")
