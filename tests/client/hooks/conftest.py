from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.client.hooks.home import Home
from tests.server_process import ServerProcess


@pytest.fixture
def home(tmp_path: Path) -> Iterator[Home]:
    """Return an empty home; a node that a hook starts in it ends with the test."""
    empty = Home(tmp_path)
    yield empty
    empty.stop_node()


@pytest.fixture
def connected(home: Home, node: ServerProcess) -> Home:
    """Return a home whose hooks use the shared node, as a user of their own."""
    home.environ |= {"ENGRAM_URL": node.url, "ENGRAM_USER": home.path.name}
    return home
