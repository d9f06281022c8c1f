"""Shared test setup: hypothesis profiles, detection of blocking calls on the event loop, and free ports."""

import asyncio
import gc
import itertools
import logging
import os
import socket
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import coverage
import pytest
from blockbuster import BlockBuster, blockbuster_ctx
from hypothesis import HealthCheck, is_hypothesis_test, settings

import engram  # noqa: F401  first of all: it sets what C libraries read from the environment when they are imported
from engram.observability import analysis_failures
from engram.settings.folder_models import apply_folder_models
from tests.deadlines import DEADLINE_S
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
"""Timeout of property tests. hypothesis shrinks a counterexample for up to five minutes; a shorter timeout would hide it."""


def pytest_xdist_auto_num_workers() -> int:
    """Use one more worker than there are cores, at most four: many tests wait for a server that they started."""
    return min((os.cpu_count() or 1) + 1, 4)


def pytest_collection() -> None:
    """Disable the cyclic garbage collector during test collection: rescanning new objects took a fifth of that time."""
    gc.disable()


def pytest_configure(config: pytest.Config) -> None:
    """Run only the quick tests unless a path or `-m` is given."""
    if not config.option.markexpr and not config.option.file_or_dir:
        config.option.markexpr = "not (slow or node or drill)"


@pytest.hookimpl(tryfirst=True)  # before `-m` selects
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Give property tests time to shrink, mark client tests that use the `node` fixture, and skip what needs Linux elsewhere."""
    client_tests = Path(__file__).parent / "client"
    for item in items:
        if is_hypothesis_test(getattr(item, "obj", None)) and item.get_closest_marker("timeout") is None:
            item.add_marker(pytest.mark.timeout(SHRINK_S))
        if "node" in getattr(item, "fixturenames", ()) and item.path.is_relative_to(client_tests):
            item.add_marker(pytest.mark.node)
        if sys.platform != "linux" and (marker := item.get_closest_marker("linux")):
            item.add_marker(pytest.mark.skip(reason=f"it needs Linux: {marker.args[0]}"))


MEASURED_EXAMPLES = 10


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Iterator[None]:
    """Measure coverage only for a property's first examples: the rest take the same paths, and measuring doubles their time."""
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
    """Exclude long-lived objects (thousands of tests, all modules) from later garbage collections, and re-enable them."""
    gc.collect()
    gc.freeze()
    gc.enable()


@pytest.fixture(scope="module", autouse=True)
def small_heap() -> None:
    """Exclude what earlier modules have left for good (imports, caches, reports) from garbage collections, too."""
    gc.collect()
    gc.freeze()


@pytest.fixture(scope="session", autouse=True)
def blockbuster() -> Iterator[BlockBuster]:
    """Fail a test in which engram's code blocks the event loop: sleeps, files, sockets, locks, SQLite.

    Calls made by the tests themselves are exempt. So are calls that cannot wait for a device: imports, which happen once,
    the metrics' reads of /proc, which is in memory, and coverage measurement, which records lines under a lock. Small
    SQLite queries may run on the loop within their limits.
    """
    with blockbuster_ctx("engram") as watch:
        for function in watch.functions.values():
            function.can_block_in("<frozen importlib._bootstrap>", "_find_and_load")
            function.can_block_in("prometheus_client/process_collector.py", {"__init__", "collect"})
            function.can_block_in("coverage/collector.py", "lock_data")
            function.can_block_in("engram/util/system.py", "exceeds_memory")  # asks the kernel
            function.can_block_in("asyncio/runners.py", {"close"})  # of a loop that has ended, for its threads
            function.can_block_in("benchmarks/measurement/random_conversations.py", "common_words")
            function.can_block_in("engram/disk/inline_queries.py", {"try_query_inline", "_transact_inline"})
        yield watch


@pytest.fixture(scope="session", autouse=True)
def poller() -> None:
    """Keep gRPC's poller thread alive for the whole run.

    Otherwise it exits whenever the last channel or server is garbage-collected, and the event loop waits for it. In the
    middle of a test, that counts as a blocking call by engram.
    """
    from grpc import aio  # noqa: PLC0415  after engram, which sets what it reads from the environment

    async def start() -> None:
        aio.init_grpc_aio()

    asyncio.run(start())


@pytest.fixture(scope="session", autouse=True)
def long_search_timeout() -> Iterator[None]:
    """Let searches in this process wait for LanceDB: on a busy machine they would time out, and search only the latest sessions."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("engram.projections.lance.feed.SEARCH_TIMEOUT_S", DEADLINE_S)
        yield


@pytest.fixture(scope="session", autouse=True)
def ignore_checkout_data(pytestconfig: pytest.Config) -> Iterator[None]:
    """Keep the models that `make serve` has left in the checkout's ./data out of the settings under test."""

    def apply_unless_checkout(reader, folder, **options) -> None:
        if folder.absolute() != pytestconfig.rootpath / "data":
            apply_folder_models(reader, folder, **options)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("engram.settings.config.apply_folder_models", apply_unless_checkout)
        yield


@pytest.fixture(autouse=True)
def no_analysis_failures() -> Iterator[None]:
    """Fail a test in which a rule has raised: a node only logs that, and goes on."""
    records: list[logging.LogRecord] = []
    logger = logging.getLogger(analysis_failures.__name__)
    logger.addFilter(records.append)
    yield
    logger.removeFilter(records.append)
    assert [f"{record.error} at {record.place}" for record in records] == []


@pytest.fixture
def free_port() -> int:
    """Return a TCP port of 127.0.0.1 that was free a moment ago."""
    return find_free_port()


@pytest.fixture
def closed_port() -> Iterator[int]:
    """Return a local TCP port that refuses connections: it stays bound during the test, but nothing listens on it."""
    is_dual = socket.has_dualstack_ipv6()
    with socket.socket(socket.AF_INET6 if is_dual else socket.AF_INET) as bound_socket:
        if is_dual:
            bound_socket.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
        bound_socket.bind(("::" if is_dual else "127.0.0.1", 0))
        yield bound_socket.getsockname()[1]
