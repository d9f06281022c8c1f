"""A pytest plugin that ends a worker which hangs after its last test, and prints the stacks of its threads.

The timeout of tests does not cover the end of a session, and cannot interrupt a C library. The run would wait for ever.
"""

import faulthandler
import os
import sys
from typing import Final

import pytest

_STDERR: Final = pytest.StashKey[int]()


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the limit. It exceeds the timeout of a test, whose report says more."""
    parser.addini("worker_exit_timeout", "seconds from a worker's last test to its exit", type="float", default=180.0)


def pytest_configure(config: pytest.Config) -> None:
    """Keep a worker's standard error, which is captured while tests run."""
    if hasattr(config, "workerinput"):
        config.stash[_STDERR] = os.dup(sys.stderr.fileno())


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_teardown(item: pytest.Item, nextitem: pytest.Item | None) -> None:
    """Watch the teardown of the session's fixtures."""
    if nextitem is None:
        _start_timer(item.config)


@pytest.hookimpl(tryfirst=True)
def pytest_sessionfinish(session: pytest.Session) -> None:
    """Watch the rest. pytest cancels the timer if a teardown fails."""
    _start_timer(session.config)


def pytest_unconfigure(config: pytest.Config) -> None:
    """A worker that has reported its end may wait long for the others."""
    if _STDERR in config.stash:
        faulthandler.cancel_dump_traceback_later()


def _start_timer(config: pytest.Config) -> None:
    if _STDERR in config.stash:
        faulthandler.dump_traceback_later(config.getini("worker_exit_timeout"), exit=True, file=config.stash[_STDERR])
