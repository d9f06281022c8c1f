import pytest

from tests.cli.conftest import folder, run
from tests.golden.releases import HERE, RELEASES

__all__ = ["folder", "run"]

MANUAL_TESTS = (HERE / "test_programs.py", HERE / "test_recipes.py")


@pytest.hookimpl(tryfirst=True)  # before `-m` selects
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Leave the manuals of all but the oldest and the newest release to `make long-checks`: they mostly repeat those two."""
    for item in items:
        if item.path in MANUAL_TESTS and any(commit in item.name for commit in RELEASES[1:-1]):
            item.add_marker(pytest.mark.long)
