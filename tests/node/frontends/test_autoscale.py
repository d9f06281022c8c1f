"""When a node that may have frontends starts them."""

import asyncio
import itertools
from collections.abc import Iterable
from types import SimpleNamespace

import pytest

from engram.node.frontends import autoscale


async def samples_until_start(
    monkeypatch: pytest.MonkeyPatch,
    shares: Iterable[float],
    connections: int,
    *,
    loop_share: float = 1.0,
    requests: int = 0,
    has_queue: bool = False,
) -> int:
    """Return after how many looks frontends are started, when the process took these shares of a core, and none from then on."""
    cpu_shares = itertools.chain([0.0], shares, itertools.repeat(0.0))
    spent, copy = itertools.tee(itertools.accumulate(share * autoscale.SAMPLE_INTERVAL_S for share in cpu_shares))
    on_loop = (loop_share * seconds for seconds in copy)
    passed = (number * autoscale.SAMPLE_INTERVAL_S for number in itertools.count())
    clocks = SimpleNamespace(process_time=spent.__next__, thread_time=on_loop.__next__, perf_counter=passed.__next__)
    monkeypatch.setattr(autoscale, "time", clocks)
    count = 0

    async def sleep(_: float) -> None:
        nonlocal count
        count += 1
        if count > 100:
            raise TimeoutError

    monkeypatch.setattr(autoscale, "asyncio", SimpleNamespace(sleep=sleep, get_running_loop=asyncio.get_running_loop))
    try:
        await autoscale.wait_until_busy(lambda _: connections, lambda: requests, lambda: has_queue)
    except TimeoutError:
        return 0
    return count


async def test_busy_event_loop_starts_frontends(monkeypatch: pytest.MonkeyPatch) -> None:
    assert await samples_until_start(monkeypatch, [0.2, 0.9, 0.95, 0.9], connections=8) == 4


async def test_waiting_reads_start_frontends_where_the_node_gets_little_of_a_core(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    assert await samples_until_start(monkeypatch, [0.3] * 9, connections=8, has_queue=True) == 3


async def test_short_burst_or_single_client_starts_no_frontends(monkeypatch: pytest.MonkeyPatch) -> None:
    assert await samples_until_start(monkeypatch, [0.9, 0.9, 0.1, 0.9, 0.9], connections=8) == 0
    assert await samples_until_start(monkeypatch, [1.0] * 50, connections=1) == 0


async def test_busy_threads_start_frontends_only_while_requests_overlap(monkeypatch: pytest.MonkeyPatch) -> None:
    assert await samples_until_start(monkeypatch, [1.0] * 50, connections=8, loop_share=0.5, requests=8) == 3
    assert await samples_until_start(monkeypatch, [1.0] * 50, connections=8, loop_share=0.5, requests=1) == 0
    assert await samples_until_start(monkeypatch, [0.3] * 50, connections=8, loop_share=0.5, requests=8) == 0
