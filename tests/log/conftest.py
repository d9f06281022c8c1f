"""Fixtures for tests that run several nodes in one process."""

import gc
from collections.abc import Iterator

import pytest


@pytest.fixture
def channels_end_here() -> Iterator[None]:
    """Collect gRPC channels after the test, so that a later test does not find their sockets open."""
    yield
    gc.collect()
