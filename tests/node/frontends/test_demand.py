"""When a node that may have frontends starts them."""

import itertools
from collections.abc import Iterable
from types import SimpleNamespace

import pytest

from engram.node.frontends import autoscale


async def looks(monkeypatch: pytest.MonkeyPatch, shares: Iterable[float], connections: int) -> int:
    """Return after how many looks frontends are started, when the loop took these shares of a core, and none from then on."""
    taken = itertools.chain([0.0], shares, itertools.repeat(0.0))
    spent = itertools.accumulate(share * autoscale.LOOK_S for share in taken)
    passed = (number * autoscale.LOOK_S for number in itertools.count())
    monkeypatch.setattr(autoscale, "time", SimpleNamespace(thread_time=spent.__next__, perf_counter=passed.__next__))
    count = 0

    async def sleep(_: float) -> None:
        nonlocal count
        count += 1
        if count > 100:
            raise TimeoutError

    monkeypatch.setattr(autoscale, "asyncio", SimpleNamespace(sleep=sleep))
    try:
        await autoscale.wait_needed(lambda: connections)
    except TimeoutError:
        return 0
    return count


async def test_clients_that_keep_the_loop_busy_get_fronts(monkeypatch: pytest.MonkeyPatch) -> None:
    assert await looks(monkeypatch, [0.2, 0.9, 0.95, 0.9], connections=8) == 4


async def test_a_moment_of_work_and_a_single_client_get_none(monkeypatch: pytest.MonkeyPatch) -> None:
    assert await looks(monkeypatch, [0.9, 0.9, 0.1, 0.9, 0.9], connections=8) == 0
    assert await looks(monkeypatch, [1.0] * 50, connections=1) == 0
