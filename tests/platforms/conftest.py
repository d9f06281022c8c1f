from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from tests.platforms.wine import USER_FOLDER, Windows, find_missing_programs, run_wine


@pytest.fixture(scope="session")
def wine() -> Iterator[None]:
    if missing := find_missing_programs():
        pytest.skip(f"NOT CHECKED: Windows needs {', '.join(missing)}")
    with run_wine():
        yield


@pytest.fixture
def windows(wine: None, tmp_path: Path) -> Iterator[Windows]:
    with closing(Windows(tmp_path / USER_FOLDER)) as user:
        yield user
