"""What every test gets: hypothesis profiles, a watch for blocking calls on the loop, and free ports."""

import asyncio
import gc
import itertools
import os
import socket
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import coverage
import pytest
from blockbuster import BlockBuster, blockbuster_ctx
from hypothesis import HealthCheck, is_hypothesis_test, settings

import engram  # noqa: F401  first of all: it sets what C libraries read from the environment when they are imported
from tests.server_process import ServerProcess, find_free_port

# A property is judged by what it finds, not by how busy the machine is: no deadline.
# On a desk random examples and few of them, as the next run has others; in CI and `make verify` more, in CI always the same.
settings.register_profile(
    "dev",
    max_examples=50 if os.environ.get("THOROUGH") else 20,
    deadline=None,
    suppress_health_check=[HealthCheck.too_slow],
)
settings.register_profile(
    "ci", settings.get_profile("dev"), max_examples=50, derandomize=True, print_blob=True, database=None
)
settings.register_profile("deep", settings.get_profile("dev"), max_examples=5_000)
settings.load_profile(os.environ.get("HYPOTHESIS_PROFILE", "ci" if os.environ.get("CI") else "dev"))

ServerProcess.is_forked = True

SHRINK_S = 400
"""hypothesis makes a counterexample smaller for up to five minutes: a limit that ends it before would hide what it found."""


def pytest_xdist_auto_num_workers() -> int:
    """Let one process more than there are cores run tests, four at most: many a test waits for a server that it started."""
    return min((os.cpu_count() or 1) + 1, 4)


def pytest_collection() -> None:
    """Let no search for cycles read again and again what is only made: it took a fifth of the collection."""
    gc.disable()


def pytest_configure(config: pytest.Config) -> None:
    """Run only the quick tests if neither a path nor `-m` says which."""
    if not config.option.markexpr and not config.option.file_or_dir:
        config.option.markexpr = "not (slow or node or drill)"


@pytest.hookimpl(tryfirst=True)  # before `-m` selects
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Give properties time to report what they found, and mark the tests that use the node of the client's tests."""
    client_tests = Path(__file__).parent / "client"
    for item in items:
        if is_hypothesis_test(getattr(item, "obj", None)) and item.get_closest_marker("timeout") is None:
            item.add_marker(pytest.mark.timeout(SHRINK_S))
        if "node" in getattr(item, "fixturenames", ()) and item.path.is_relative_to(client_tests):
            item.add_marker(pytest.mark.node)


MEASURED_EXAMPLES = 10


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Iterator[None]:
    """Measure the coverage of a property's first examples only: the others go the same ways, and take twice as long measured."""
    measuring = coverage.Coverage.current()
    handle = getattr(getattr(item, "obj", None), "hypothesis", None)
    if measuring is None or handle is None:
        return (yield)
    inner_test, examples = handle.inner_test, itertools.count(1)

    def counted(*args: Any, **kwargs: Any) -> Any:
        if next(examples) == MEASURED_EXAMPLES:
            measuring.stop()
        return inner_test(*args, **kwargs)

    handle.inner_test = counted
    try:
        return (yield)
    finally:
        handle.inner_test = inner_test
        if next(examples) > MEASURED_EXAMPLES:
            measuring.start()


def pytest_collection_finish() -> None:
    """Keep what stays for the whole run, thousands of tests and all modules, out of every later search for cycles."""
    gc.collect()
    gc.freeze()
    gc.enable()


@pytest.fixture(scope="session", autouse=True)
def blockbuster() -> Iterator[BlockBuster]:
    """Fail a test whose code of ours blocks the event loop: sleeps, files, sockets, locks, SQLite.

    Calls that the tests themselves make are left alone, and so are those that cannot wait for a device: imports, which
    happen once, the metrics' reads of /proc, which is memory, and the measuring of coverage, which notes lines under a lock. Small
    questions to SQLite may run there within their limits.
    """
    with blockbuster_ctx("engram") as watch:
        for function in watch.functions.values():
            function.can_block_in("<frozen importlib._bootstrap>", "_find_and_load")
            function.can_block_in("prometheus_client/process_collector.py", {"__init__", "collect"})
            function.can_block_in("coverage/collector.py", "lock_data")
            function.can_block_in("asyncio/runners.py", {"close"})  # of a loop that has ended, for its threads
            function.can_block_in("benchmarks/measurement/random_conversations.py", "common_words")
            function.can_block_in("engram/disk/inline_queries.py", {"_run_inline", "_transact_inline"})
        yield watch


@pytest.fixture(scope="session", autouse=True)
def poller() -> None:
    """Keep gRPC's poller thread for the whole run.

    Else it ends with the last channel or server, whenever that is collected, and the loop waits for it: in the middle of a
    test, that is a call of ours that blocks.
    """
    from grpc import aio  # noqa: PLC0415  after engram, which sets what it reads from the environment

    async def start() -> None:
        aio.init_grpc_aio()

    asyncio.run(start())


@pytest.fixture
def free_port() -> int:
    """Return a TCP port of 127.0.0.1 that was free a moment ago."""
    return find_free_port()


@pytest.fixture
def closed_port() -> Iterator[int]:
    """Return a TCP port of this machine that refuses connections: the test holds it, and nothing listens there."""
    is_dual = socket.has_dualstack_ipv6()
    with socket.socket(socket.AF_INET6 if is_dual else socket.AF_INET) as bound_socket:
        if is_dual:
            bound_socket.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
        bound_socket.bind(("::" if is_dual else "127.0.0.1", 0))
        yield bound_socket.getsockname()[1]
