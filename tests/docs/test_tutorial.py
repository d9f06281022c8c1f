"""The programs of the README, the tutorial and the page on files print what these pages show."""

from pathlib import Path

import pytest

from tests.docs.pages import PAGES, check_page


@pytest.mark.node
@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_program_prints_what_the_page_shows(page: Path, tmp_path: Path) -> None:
    check_page(page, tmp_path)
