"""The packed client, by itself and beside the frameworks."""

import shutil
import sys
from pathlib import Path

import pytest

from tests.client.typescript.runtimes import CLIENT, DENO, FRAMEWORKS, run


@pytest.fixture(scope="session")
def package() -> Path:
    """Return the packed client; packing it also checks its types."""
    run(sys.executable, CLIENT / "package.py", DENO)
    return CLIENT / "dist" / "engram-js.tgz"


@pytest.fixture(scope="session")
def frameworks(package: Path) -> Path:
    """Return the folder in which the frameworks and the client are installed."""
    installed = FRAMEWORKS / "node_modules" / "engram-js"
    shutil.rmtree(installed, ignore_errors=True)
    shutil.copytree(package.parent / "package", installed)
    return FRAMEWORKS
